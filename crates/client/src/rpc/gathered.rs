//! The results of a request, with the region of each reply.

use std::collections::BTreeSet;

use crate::regions::ReplyOrigin;
use crate::results::{Results, RpcReply};

/// The results of a request, with what the released type [`Results`] has no fields for.
#[derive(Clone, Debug)]
pub(crate) struct Gathered {
    pub(crate) results: Results,
    /// The origin of each reply, in the same order.
    pub(crate) origins: Vec<ReplyOrigin>,
    /// The asked nodes that have not replied, among those whose name a node of another region has too.
    pub(crate) silent_namesakes: BTreeSet<(String, ReplyOrigin)>,
    /// True if the client has made each reply from a node's result, for `--wait`.
    pub(crate) is_followed: bool,
}

impl Gathered {
    /// Begins with results that have no replies yet.
    pub(crate) fn new(results: Results) -> Self {
        Self { results, origins: Vec::new(), silent_namesakes: BTreeSet::new(), is_followed: false }
    }

    pub(crate) fn replies(&self) -> impl Iterator<Item = (&RpcReply, &ReplyOrigin)> {
        self.results.replies.iter().zip(&self.origins)
    }

    /// Sorts the replies by the names of their nodes.
    pub(crate) fn sort(&mut self) {
        let mut pairs: Vec<_> =
            self.results.replies.drain(..).zip(self.origins.drain(..)).collect();
        pairs.sort_by(|(a, _), (b, _)| a.sender.cmp(&b.sender));
        (self.results.replies, self.origins) = pairs.into_iter().unzip();
    }

    /// Returns some of the replies, with the statistics of all.
    pub(crate) fn select<'a>(&'a self, mut is_selected: impl FnMut(&'a RpcReply) -> bool) -> Self {
        let selected = self.replies().filter(|(reply, _)| is_selected(reply));
        let (replies, origins) =
            selected.map(|(reply, origin)| (reply.clone(), origin.clone())).unzip();
        let Results { agent, action, stats, .. } = &self.results;
        let results =
            Results { agent: agent.clone(), action: action.clone(), replies, stats: stats.clone() };
        Self { results, origins, silent_namesakes: self.silent_namesakes.clone(), ..*self }
    }
}
