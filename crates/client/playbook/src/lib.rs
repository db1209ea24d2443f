//! Playbooks: the file format, and the state machine that runs a playbook region by region and
//! stops if too many nodes fail.
//!
//! - [`Playbook`]: a parsed and checked file. Each [`Problem`] names its line and key.
//! - [`Fleet`]: the nodes of a run and their regions. [`waves`] divides them for a [`Rollout`].
//! - [`Run`]: the state machine, `handle(event, now) -> actions`. It has no clock, no sockets and no
//!   randomness, so the events of a [`journal`] lead to the same state again.
//! - [`Debts`]: the checks and steps that a run which ends early leaves to the next run of its job.
//! - [`Trial`]: the same state machine with simulated nodes and their faults, [`Trouble`].
//! - [`ActionRules`]: the table that decides when a node has succeeded. The client reads it too.

mod action_rules;
mod condition;
mod count;
mod debts;
mod fleet;
mod inputs;
pub mod journal;
mod literal_inputs;
mod mask;
mod natural;
mod playbook;
mod problem;
mod read;
mod reading_actions;
mod request;
mod rules;
mod run;
mod script;
mod simulate;
mod template;
mod url;
mod waves;
mod yaml;

pub use action_rules::{
    ActionRules, FollowedKind, PUPPET_DISABLED, is_already_so_refusal, timeout_input,
};
pub use condition::{Condition, Operator};
pub use count::Count;
pub use debts::{Debts, FinalSteps, OwedWave};
pub use fleet::{Fleet, Name};
pub use inputs::{Input, InputKind, Origin};
pub use mask::{MASK, Mask};
pub use playbook::{
    AfterCrash, Confirm, Grouping, NodeSet, NodeSource, Playbook, Retry, Rollout, Step, Steps,
    Wanted, Work,
};
pub use problem::{Problem, Problems, suggestion};
pub use reading_actions::changes_nothing;
pub use request::Request;
pub use rules::{Revision, Rules};
pub use run::{
    Action, Answer, AskId, Asked, Decision, Event, HERE, Judged, Left, Midway, News, NodeProgress,
    Outcome, Purpose, Region, Run, Secrets, Setup, Verdict,
};
pub use simulate::{ANSWER, Reach, Simulated, Trial, Trouble};
pub use template::{BATCH_NODES, BATCH_STARTED, Values, as_text};
pub use url::url_forms;
pub use waves::{Group, Wave, check_regions_have_waves, place, remaining_waves, waves};
