//! The changes of a job, as they are stored.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

use antiphon_playbook::Debts;
use antiphon_wire::Identity;
use serde::de::{Error as _, SeqAccess, Visitor};
use serde::{Deserialize, Deserializer, Serialize};

use super::inheritance::Origin;
use super::labels::by_value;
use super::remark::Remark;
use super::scope::Gap;
use super::starts::Start;
use super::state::{NodeCounts, Reason, State};
use super::undos::NotUndone;

/// Limit on the nodes of a job. Beyond it, the job is refused.
pub(super) const NODES_MAX: usize = 1_000_000;

/// A line after the header. The last record with a node's name decides its state.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum Record {
    Done(Names),
    Failed(Names),
    /// Nodes that have not run Puppet because it is disabled. They count as failed, but not as asked.
    Disabled(Names),
    Undone(Names),
    Passed(Names),
    /// Nodes that may get the request from now on.
    Asked(Names),
    Running(Names),
    #[serde(alias = "not_asked")]
    Missed(Names),
    /// Nodes that a person wants to be asked once more. They count as missed.
    Retried(Names),
    Absent(Names),
    LeftOut(Names),
    Dismissed(Names),
    Unmatched(Names),
    Unexported(Names),
    /// Missed nodes that 0.6.0 has removed, because they do not match or are behind an export rule.
    #[serde(rename = "unmeant")]
    Removed(Names),
    /// Entries of the user's lists that no search has found yet, so that they may be misspelt.
    Unchecked(Names),
    /// Such entries that a search has found, or whose mistake was reported.
    Checked(Names),
    /// The lists that later runs may need again. They replace those of earlier records.
    NeededLists(Vec<NeededList>),
    /// Further nodes on which the job of `--from-job` has succeeded.
    Inherited {
        origin: Origin,
        nodes: Names,
    },
    /// The reason why nodes have failed or could not be asked, or the steps that they have passed. It is untrusted text.
    Message(Label),
    /// The lines that explain a failure beyond its message, such as further failed resources. It is untrusted text.
    Details(Label),
    /// A fact that decides how the results of nodes count.
    Remarked {
        remark: Remark,
        nodes: Names,
    },
    /// The id of the task that silent, running or failed nodes have got.
    Task(Label),
    /// The start of the work that `--wait` follows on silent or running nodes.
    Started {
        start: Start,
        nodes: Names,
    },
    /// The digest of the Puppet lock that a freeze has set on nodes.
    Lock(Label),
    /// The region of nodes.
    Located(Label),
    /// The regions whose gap has changed, with `None` for one whose nodes are now fixed. The first such
    /// record also fixes the nodes of all regions that it does not name.
    Regions(BTreeMap<String, Option<Gap>>),
    /// Further regions that the job has reached.
    Covered(BTreeSet<String>),
    /// A region that a person has dismissed.
    RegionDismissed(String),
    /// No gateway has answered the search that fixes the job's nodes.
    Blind,
    /// The job searches all regions again, after a search without a gateway.
    Reopened,
    /// An action that may change nodes has taken the job's nodes with `--from-job`.
    Sealed,
    Held(Hold),
    HoldEnded,
    /// The time after which nodes refuse all requests that were sent so far.
    RequestsExpireMs(u64),
    /// The run of a playbook that holds the nodes of the next record, until it ends.
    RunBegun(String),
    RunEnded(String),
    /// The debts of a playbook's job. They replace those of earlier records. Before a run, they include all that
    /// it could leave.
    Debts(Debts),
    /// The steps that an ended run has left behind. It replaces earlier records for that run.
    NotUndone(NotUndone),
    /// The time at which the job was finished. It counts only as the last record.
    FinishedMs(u64),
    /// The numbers by which 0.6.0 and 0.7.0 have replaced the names of a finished job that had expired.
    Shrunk(NodeCounts),
}

/// A list of nodes to spare that has further host names than its entries.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct NeededList {
    /// `None` for a pipe.
    pub(crate) path: Option<String>,
    /// Its first few entries, by which it is recognised in another place.
    pub(crate) marks: Vec<Identity>,
    /// The first host name in its other cells.
    pub(crate) further_host: String,
    /// True if the list was also searched for the nodes that the job waits for.
    pub(crate) covers_missed: bool,
}

/// The nodes of a record. Reading stops beyond [`NODES_MAX`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub(super) struct Names(pub(super) Vec<Identity>);

/// A text that several nodes share.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Label {
    pub(super) text: String,
    pub(super) nodes: Names,
}

/// The run of a playbook that has failed or was stopped. The job asks no node until a person decides.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Hold {
    pub(crate) run: String,
    /// The nodes that have failed in that run, and are neither retried nor dismissed yet. The hold ends
    /// with the last of them.
    pub(crate) failed: BTreeSet<Identity>,
}

impl Record {
    /// Returns the record that gives nodes a state.
    pub(super) fn of(state: State, nodes: Vec<Identity>) -> Self {
        let names = Names(nodes);
        match state {
            State::Done => Self::Done(names),
            State::Failed => Self::Failed(names),
            State::Undone => Self::Undone(names),
            State::Passed => Self::Passed(names),
            State::Silent => Self::Asked(names),
            State::Running => Self::Running(names),
            State::Missed => Self::Missed(names),
            State::Absent => Self::Absent(names),
            State::LeftOut(Reason::Listed) => Self::LeftOut(names),
            State::LeftOut(Reason::Dismissed) => Self::Dismissed(names),
            State::LeftOut(Reason::Unmatched) => Self::Unmatched(names),
            State::LeftOut(Reason::Unexported) => Self::Unexported(names),
        }
    }

    /// Returns one record for each state that these nodes have.
    pub(super) fn for_all(nodes: impl Iterator<Item = (Identity, State)>) -> Vec<Self> {
        by_value(nodes).into_iter().map(|(state, nodes)| Self::of(state, nodes)).collect()
    }

    /// Returns the nodes of this record with their state, if it gives them one.
    pub(super) fn nodes(&self) -> Option<(State, &[Identity])> {
        let (state, Names(nodes)) = match self {
            Self::Done(names) => (State::Done, names),
            Self::Failed(names) | Self::Disabled(names) => (State::Failed, names),
            Self::Undone(names) => (State::Undone, names),
            Self::Passed(names) => (State::Passed, names),
            Self::Asked(names) => (State::Silent, names),
            Self::Running(names) => (State::Running, names),
            Self::Missed(names) | Self::Retried(names) => (State::Missed, names),
            Self::Absent(names) => (State::Absent, names),
            Self::LeftOut(names) => (State::LeftOut(Reason::Listed), names),
            Self::Dismissed(names) => (State::LeftOut(Reason::Dismissed), names),
            Self::Unmatched(names) => (State::LeftOut(Reason::Unmatched), names),
            Self::Unexported(names) => (State::LeftOut(Reason::Unexported), names),
            Self::Removed(_)
            | Self::Unchecked(_)
            | Self::Checked(_)
            | Self::NeededLists(_)
            | Self::Inherited { .. }
            | Self::Message(_)
            | Self::Details(_)
            | Self::Remarked { .. }
            | Self::Task(_)
            | Self::Started { .. }
            | Self::Located(_)
            | Self::Regions(_)
            | Self::Covered(_)
            | Self::RegionDismissed(_)
            | Self::Blind
            | Self::Reopened
            | Self::Sealed
            | Self::Held(_)
            | Self::HoldEnded
            | Self::RequestsExpireMs(_)
            | Self::RunBegun(_)
            | Self::RunEnded(_)
            | Self::Debts(_)
            | Self::Lock(_)
            | Self::NotUndone(_)
            | Self::FinishedMs(_)
            | Self::Shrunk(_) => return None,
        };
        Some((state, nodes))
    }
}

impl Label {
    /// Returns one label for each text that these nodes have.
    pub(super) fn for_all<'a>(
        nodes: impl Iterator<Item = (&'a Identity, &'a str)>,
    ) -> impl Iterator<Item = Self> {
        let by_text = by_value(nodes.map(|(node, text)| (node.clone(), text)));
        by_text.into_iter().map(|(text, nodes)| Self { text: text.to_owned(), nodes: Names(nodes) })
    }
}

impl<'de> Deserialize<'de> for Names {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        deserializer.deserialize_seq(NamesVisitor)
    }
}

struct NamesVisitor;

impl<'de> Visitor<'de> for NamesVisitor {
    type Value = Names;

    fn expecting(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str("a list of nodes")
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut list: A) -> Result<Names, A::Error> {
        let mut nodes = Vec::new();
        while let Some(node) = list.next_element()? {
            if nodes.len() == NODES_MAX {
                return Err(A::Error::custom(format!("it has more than {NODES_MAX} nodes")));
            }
            nodes.push(node);
        }
        Ok(Names(nodes))
    }
}
