//! The facts about a node's result that decide how it counts, beyond its state. Pure.
//!
//! The message of a result is for people. A node may choose it, and a job drops messages beyond a limit, so
//! no decision may depend on its wording.

use std::collections::BTreeMap;

use antiphon_playbook::{ActionRules, PUPPET_DISABLED};
use antiphon_wire::Identity;
use serde::{Deserialize, Serialize};

use super::labels::by_value;
use super::record::{Names, Record};
use super::{Job, Progress};

/// The beginnings of the messages with which Choria's agent refuses `puppet runonce` and `puppet disable` if
/// Puppet is disabled. Its reply has no other sign of the lock.
const LOCK_REFUSALS: [&str; 2] = [PUPPET_DISABLED, "Could not disable Puppet: Already disabled"];

/// The message with which that agent refuses inputs such as `noop`.
const DAEMON_REFUSAL: &str = "Cannot specify any custom puppet options when the daemon is running";

/// A fact about the present result of a node. It ends with the node's next state.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum Remark {
    /// The Puppet run of a done node only looks successful, because its log was missing.
    Unconfirmed,
    /// A node has failed only because its Puppet run has not asked for a catalog.
    CachedCatalog,
    /// A node has refused the action only because it is in the desired state.
    AlreadySo,
    /// A node has refused to update a package that it does not have.
    NotApplicable,
    /// A node has refused the inputs of a Puppet run, because Puppet's daemon is running.
    RefusedByDaemon,
    /// A node has refused a request without `--wait`, because Puppet is disabled.
    PuppetLocked,
    /// The action of the job of `--from-job` may have followed that of this job.
    Overtaken,
    /// An interrupted run has reserved a node, and has not changed it. This is shown, but never stored.
    Untouched,
}

impl Remark {
    /// Returns the remark on a node that has refused an action with these rules. Choria's agents give the
    /// reason only as text.
    pub(crate) fn of_refusal(rules: &ActionRules, refusal: &str) -> Option<Self> {
        if rules.reports_already_so(refusal) {
            return Some(Self::AlreadySo);
        }
        if rules.reports_not_applicable(refusal) {
            return Some(Self::NotApplicable);
        }
        if refusal.contains(DAEMON_REFUSAL) {
            return Some(Self::RefusedByDaemon);
        }
        LOCK_REFUSALS.iter().any(|text| refusal.starts_with(text)).then_some(Self::PuppetLocked)
    }

    /// Returns true if a failure with this remark does not show that the action fails.
    pub(super) fn excuses_failure(self) -> bool {
        matches!(self, Self::CachedCatalog | Self::AlreadySo | Self::NotApplicable)
    }
}

/// Returns one record for each remark that these nodes have.
pub(super) fn records(remarks: &BTreeMap<Identity, Remark>) -> impl Iterator<Item = Record> {
    let by_remark = by_value(remarks.iter().map(|(node, remark)| (node.clone(), *remark)));
    by_remark.into_iter().map(|(remark, nodes)| Record::Remarked { remark, nodes: Names(nodes) })
}

impl Progress {
    pub(crate) fn nodes_with(&self, wanted: Remark) -> impl Iterator<Item = &Identity> {
        self.remarks.iter().filter(move |(_, remark)| **remark == wanted).map(|(node, _)| node)
    }

    /// Returns the done nodes whose Puppet run only looks successful.
    pub(crate) fn unconfirmed(&self) -> impl Iterator<Item = &Identity> {
        self.nodes_with(Remark::Unconfirmed)
    }

    /// Returns the number of nodes that have failed only because they keep their cached catalog.
    pub(crate) fn cached(&self) -> usize {
        self.nodes_with(Remark::CachedCatalog).count()
    }
}

impl Job {
    /// Returns true if this command has obtained an unconfirmed result.
    pub(crate) fn has_new_unconfirmed_nodes(&self) -> bool {
        self.progress.unconfirmed().any(|node| self.current.contains(node))
    }

    /// Returns the nodes for which earlier commands have obtained one.
    pub(crate) fn earlier_unconfirmed_nodes(&self) -> impl Iterator<Item = &Identity> {
        self.progress.unconfirmed().filter(|node| !self.current.contains(*node))
    }
}
