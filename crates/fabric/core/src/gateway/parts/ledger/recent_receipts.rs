//! The recent receipts for deliveries. They are sent again if a link may have lost them, because a
//! client would otherwise doubt a request that has arrived.

use std::{
    collections::{BTreeSet, VecDeque},
    time::Duration,
};

use super::Ledger;
use crate::{Creator, GatewayId, Outcome, RECEIPTS_MAX, Receipt, gateway::parts::view::FabricView};

/// The time for which a receipt is kept: until a silent link has been closed.
const KEPT: Duration = Duration::from_secs(60);
/// The age up to which a receipt may have been lost by a change of the routes.
const AT_RISK: Duration = Duration::from_secs(10);
/// The time for the changes of routes that follow the first one.
const SETTLING: Duration = Duration::from_millis(500);

/// The receipts, the oldest first. Limit: [`RECEIPTS_MAX`]; a further one displaces the oldest.
#[derive(Debug, Default)]
pub(crate) struct RecentReceipts {
    entries: VecDeque<Entry>,
    /// When the receipts that other gateways relay are sent again.
    due: Option<Duration>,
}

#[derive(Clone, Debug)]
struct Entry {
    made: Duration,
    creator: Creator,
    receipt: Receipt,
}

impl RecentReceipts {
    pub(crate) fn next_deadline(&self) -> Option<Duration> {
        self.due
    }

    /// Keeps a receipt if it reports a delivery. Accounts recognise only copies of those.
    pub(crate) fn add(&mut self, creator: &Creator, receipt: Receipt, now: Duration) {
        if !matches!(receipt.outcome, Outcome::Delivered | Outcome::Unlisted) {
            return;
        }
        if self.entries.len() == RECEIPTS_MAX {
            self.entries.pop_front();
        }
        self.entries.push_back(Entry { made: now, creator: creator.clone(), receipt });
    }

    pub(crate) fn on_routes_changed(&mut self, now: Duration) {
        if self.entries.back().is_some_and(|entry| now < entry.made + AT_RISK) {
            self.due.get_or_insert(now + SETTLING);
        }
    }
}

impl Ledger {
    /// Sends the receipts again that were made since this time for the chosen creators.
    pub(crate) fn repeat_receipts(
        &mut self,
        since: Duration,
        chosen: impl Fn(&GatewayId) -> bool,
        view: FabricView<'_>,
    ) {
        let since = since.max(view.now.mono.saturating_sub(KEPT));
        let is_wanted = |entry: &&Entry| entry.made >= since && chosen(&entry.creator.gateway);
        let entries = self.recent_receipts.entries.iter();
        let repeated: Vec<Entry> = entries.filter(is_wanted).cloned().collect();
        for Entry { creator, receipt, .. } in repeated {
            self.queue_receipt(&creator, receipt, view);
        }
    }

    /// Repeats the receipts for creators without a working link, after the routes have changed.
    pub(crate) fn repeat_relayed_receipts(&mut self, view: FabricView<'_>) {
        let now = view.now.mono;
        if self.recent_receipts.due.take_if(|due| *due <= now).is_none() {
            return;
        }
        let linked = view.peers.iter().filter(|(_, peer)| peer.works());
        let linked: BTreeSet<GatewayId> = linked.map(|(gateway, _)| gateway.clone()).collect();
        self.repeat_receipts(
            now.saturating_sub(AT_RISK),
            |creator| !linked.contains(creator),
            view,
        );
    }

    pub(crate) fn on_routes_changed(&mut self, now: Duration) {
        self.recent_receipts.on_routes_changed(now);
    }

    pub(crate) fn repetition_deadline(&self) -> Option<Duration> {
        self.recent_receipts.next_deadline()
    }
}
