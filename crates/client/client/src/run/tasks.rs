//! Runs Puppet tasks on nodes, through their agent `bolt_tasks`.
//!
//! ```text
//! // The source is a Puppet Server or a module path.
//! let task = source.task(&"shop::deploy".parse()?, "production").await?;
//! // Checks the inputs and adds default values.
//! let inputs = task.inputs(given, Noop::No)?;
//! let run = Run { id: TaskId::random()?, task: &task, inputs: &inputs, .. };
//! let outcomes = tasks::run(&mut client, &run, &nodes, &mut |event| ..).await?;
//! ```
//!
//! [`run()`] lets the nodes download the task, starts it, and follows it to its end.
//!
//! A `TaskId` identifies a run. A node never runs the same id twice. So if it is unknown
//! whether a task was started, the caller can safely start it again. A caller that has lost the
//! connection can follow the run again, under the same caller id.

mod ask;
mod follow;
mod id;
mod outcome;
mod polls;
mod request;
mod run;
mod source;

pub(crate) use antiphon_puppet::{
    Inputs, Metadata, Noop, Parameter, Server, ServerError, Task, TaskName,
};
pub use antiphon_puppet::{Modules, TlsFiles};
pub(crate) use follow::look_at;
pub(crate) use follow::{follow, look};
pub(crate) use id::TaskId;
pub use outcome::{Outcome, State};
pub(crate) use outcome::{ResultGap, UNREPORTED};
pub use request::Run;
pub(crate) use run::secrets;
pub use run::{Event, run};
pub(crate) use run::{TaskError, run_in_batches, start_all};
pub use source::Source;
pub(crate) use source::SourceError;

/// The agent that runs tasks.
pub(crate) const AGENT: &str = "bolt_tasks";
