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
    ANSWER, Decision, Event, Fleet, Group, Left, Name, News, Outcome, Playbook, Problem, Problems,
    Purpose, Reach, Region, Run, Secrets, Setup, Verdict, Wave, Work, place, waves,
};
pub use check::{check, timeouts};
pub(crate) use collective::by_collective;
pub use describe::told;
pub(crate) use describe::unfinished_nodes;
pub(crate) use drive::since;
pub use drive::{DriveError, Driver, Question, Taken, Watcher};
pub use inputs::{OriginError, find_inputs};
pub use page::page;
pub use report::{Answered, Report, Requested, State, Told};
pub use store::{Begun, Folder, Journal, Lock, Store, StoreError, Way};
pub(crate) use store::{Omitted, RunOverview};
pub use task::{check_tasks, has_tasks};
pub(crate) use warnings::warnings;

pub use crate::text::some_nodes;
