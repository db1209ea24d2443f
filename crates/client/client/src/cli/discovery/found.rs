//! The result of a command's discovery.

use std::collections::BTreeSet;
use std::time::Duration;

use antiphon_errors::Exit;
use antiphon_wire::Identity;

use crate::cli::answering::alive;
use crate::cli::console::Console;
use crate::cli::judgement::{Purpose, Reach};
use crate::cli::session::Session;
use crate::cli::{CommandError, Verdict, end};
use crate::connection::client::{Client, ExchangeError};
use crate::gateways::Audience;
use crate::report::outcome::JobUse;
use crate::report::render::Context;

/// The nodes that were found.
#[derive(Default)]
pub(in crate::cli) struct Found {
    /// The name of the discovery method.
    pub(in crate::cli) method: String,
    pub(in crate::cli) nodes: Vec<Identity>,
    pub(in crate::cli) reach: Reach,
    /// True if the nodes answered. Otherwise they were only named.
    pub(in crate::cli) have_answered: bool,
    /// Those of the named nodes that have just replied to a ping.
    pub(in crate::cli) pinged: BTreeSet<Identity>,
    /// True if a list or another source named the nodes, and no broadcast has confirmed them.
    pub(in crate::cli) is_listed: bool,
    /// True if the user has listed the nodes in this order, in a file or with `-I`.
    pub(in crate::cli) has_users_order: bool,
    pub(in crate::cli) duration: Duration,
    /// The names that answered a broadcast more than once. `None` if not every machine with one of
    /// the nodes' names was asked to answer.
    pub(in crate::cli) duplicates: Option<Vec<Identity>>,
}

impl Found {
    /// Adds the regions that did not get the client's last request, to which these nodes have not
    /// replied. If all nodes reply, no region is missing.
    pub(in crate::cli) async fn explain_silence(
        &mut self,
        silent: Vec<&str>,
        purpose: Purpose<'_>,
        session: &mut Session<'_>,
    ) {
        let regions: BTreeSet<_> = silent
            .iter()
            .filter_map(|node| session.client.region(node))
            .map(str::to_owned)
            .collect();
        // Nodes that answered the search without a gateway are in the client's own region.
        if silent.is_empty() || (self.have_answered && regions.is_empty()) {
            return;
        }
        let audience =
            if self.have_answered { Audience::InRegions(regions) } else { Audience::Selected };
        self.reach.examine_last_request(audience, purpose, session).await;
    }

    /// Notes that nodes do not match if a search that is complete in their region has neither found nor
    /// missed them, and they were alive before and after it. `returned` has those that were alive before.
    pub(super) async fn note_unmatched(
        &mut self,
        returned: &[Identity],
        purpose: Purpose<'_>,
        client: &mut Client,
    ) -> Result<(), ExchangeError> {
        if returned.is_empty() {
            return Ok(());
        }
        let found = self.nodes.iter().map(Identity::as_str);
        let may_match: BTreeSet<_> = found.chain(self.reach.shortfall.missed.names()).collect();
        let unexplained = returned.iter().filter(|node| {
            !may_match.contains(node.as_str())
                && !self.reach.unmatched.contains(node.as_str())
                && self.reach.coverage.is_complete_in(client.region(node.as_str()))
        });
        // A region without a list does not report a node that has died since the first ping.
        let unmatched = alive(&unexplained.cloned().collect::<Vec<_>>(), purpose, client).await?;
        self.reach.unmatched.extend(unmatched.iter().map(ToString::to_string));
        Ok(())
    }

    /// Returns the keys that a document has besides the nodes' results.
    pub(in crate::cli) fn context(&self, client: &Client) -> Context {
        let shortfall = &self.reach.shortfall;
        let missed = shortfall.missed.clone();
        let missing = shortfall.missing();
        let allowed_missing_regions = shortfall.allowed_among(&missing);
        Context { missing, allowed_missing_regions, missed, job: client.job.summary() }
    }

    /// Ends a command without a job, whose nodes have this result. Returns its exit code.
    pub(in crate::cli) fn end(&self, nodes: Verdict, console: &mut Console) -> Exit {
        end::with_result(nodes, &self.reach.shortfall, JobUse::None, console)
    }

    /// Ends a command without a job that has found nothing. Returns its error.
    pub(in crate::cli) fn fail(&self, error: CommandError, console: &mut Console) -> CommandError {
        end::without_nodes(error, &self.reach.shortfall, JobUse::None, console)
    }
}
