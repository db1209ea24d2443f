//! Runs playbooks: connects the state machine of `antiphon-playbook` to a broker, a clock and a
//! journal.
//!
//! ```text
//! // Stores the playbook, its nodes and its inputs.
//! let folder = store.create(&begun, &text)?;
//! // Replays the journal, if the run was interrupted.
//! let (mut driver, taken) = Driver::new(playbook, folder, begun, inputs, stop)?;
//! let outcome = driver.drive(&mut client, &mut watcher, [Event::Started]).await?;
//! ```

mod check;
mod collective;
mod describe;
mod drive;
mod inputs;
mod local;
mod page;
mod report;
mod store;
mod task;
mod warnings;
mod webhook;

pub use antiphon_playbook::{
    ANSWER, Decision, Event, Fleet, News, Outcome, Playbook, Problems, Reach, Run, Secrets, Setup,
    Verdict,
};
pub(crate) use antiphon_playbook::{Name, Problem, Purpose, Region, Work};
pub use check::check;
pub(crate) use check::timeouts;
pub(crate) use collective::by_collective;
pub(crate) use describe::told;
pub(crate) use describe::unfinished_nodes;
pub(crate) use drive::DriveError;
pub(crate) use drive::since;
pub use drive::{Driver, Question, Taken, Watcher};
pub(crate) use inputs::{OriginError, find_inputs};
pub use page::page;
pub(crate) use report::Answered;
pub use report::{Report, State};
pub use store::{Begun, Folder, Store, Way};
pub(crate) use store::{Lock, StoreError};
pub(crate) use store::{Omitted, RunOverview};
pub use task::check_tasks;
pub(crate) use task::has_tasks;
pub(crate) use warnings::warnings;

pub(crate) use crate::text::some_nodes;
