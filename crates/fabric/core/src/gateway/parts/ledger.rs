//! The outcome of each message: the account of our units, receipts, drops and the records of requests.

pub(crate) mod drops;
pub(crate) mod fallbacks;
mod receipts;
mod recent_receipts;
mod records;
mod rejections;

use std::time::Duration;

use self::{
    drops::Drops,
    fallbacks::{Fallback, Fallbacks},
    receipts::PendingReceipts,
    recent_receipts::RecentReceipts,
};
use crate::{
    Action, Config, Creator, Outcome, RegionId, TallyKey, UnitId,
    delivery::{
        account::Account, observations::Observations, records::RecordId, request_batches::CopyId,
    },
    gateway::parts::view::FabricView,
};

/// The books of this gateway. Every unit that it creates, delivers or drops is entered here once.
#[derive(Debug)]
pub(crate) struct Ledger {
    me: Creator,
    /// The units that this gateway created, and how they ended.
    account: Account,
    /// Receipts for other gateways, about units that they created.
    receipts: PendingReceipts,
    recent_receipts: RecentReceipts,
    drops: Drops,
    /// The requests that this gateway only observed.
    observations: Observations,
    /// Requests that hints kept from some regions, until the others have reported.
    fallbacks: Fallbacks,
}

impl Ledger {
    pub(crate) fn new(me: Creator, config: &Config) -> Self {
        let mut account = Account::new(config.limits.accounts_max, config.periods.doubt_memory);
        account.records_mut().set_audit(config.audit);
        Self {
            me,
            account,
            receipts: PendingReceipts::default(),
            recent_receipts: RecentReceipts::default(),
            drops: Drops::default(),
            observations: Observations::default(),
            fallbacks: Fallbacks::new(config),
        }
    }

    pub(crate) fn account(&self) -> &Account {
        &self.account
    }

    pub(crate) fn drops(&self) -> &Drops {
        &self.drops
    }

    pub(crate) fn fallbacks(&self) -> &Fallbacks {
        &self.fallbacks
    }

    /// Returns true if all our units have ended, and no receipt waits to be sent.
    pub(crate) fn is_settled(&self) -> bool {
        self.account.pending() == 0 && self.receipts.is_empty()
    }

    /// Gives up the units and the kept requests whose receipts are overdue.
    pub(crate) fn expire(&mut self, now: Duration) {
        self.account.expire(now);
        self.fallbacks.expire(now);
    }

    pub(crate) fn next_expiry(&self) -> Option<Duration> {
        self.account.next_deadline().into_iter().chain(self.fallbacks.next_deadline()).min()
    }

    pub(crate) fn reconfigure(
        &mut self,
        before: &Config,
        view: FabricView<'_>,
        actions: &mut Vec<Action>,
    ) {
        self.fallbacks.set_limit(view.config.limits.queue_bytes_max);
        if view.config.audit != before.audit {
            // The open entries belong in the log as it was configured when they began.
            self.write_audit(Duration::MAX, view.now, actions);
            self.account.records_mut().set_audit(view.config.audit);
        }
    }

    pub(crate) fn units_in_doubt(&self) -> u64 {
        self.account.tallies().values().map(|tally| tally.in_doubt).sum()
    }

    /// Notes the units in which kept requests go to a region: their positions in the next frame.
    pub(crate) fn assign_next_units(&mut self, kept: &[(u64, CopyId)], region: &RegionId) {
        let first = self.account.next_unit();
        for (position, copy) in kept {
            self.fallbacks.on_sent(*copy, region, UnitId(first.0 + position));
        }
    }

    /// Creates `count` units for one frame and returns the first.
    ///
    /// A full account counts the units as dropped and returns `None`.
    pub(crate) fn create_units(
        &mut self,
        key: TallyKey,
        count: u64,
        deadline: Duration,
        record: Option<RecordId>,
    ) -> Option<UnitId> {
        self.account.create(key, count, deadline, record)
    }

    /// Changes the time until which the units of a frame wait for their receipt.
    pub(crate) fn await_receipt(&mut self, first: UnitId, deadline: Duration) {
        self.account.await_receipt(first, deadline);
    }

    /// Removes and returns the units of events that have ended, with their outcomes. An event has a
    /// single unit.
    pub(crate) fn take_ended_events(&mut self) -> Vec<(UnitId, Outcome)> {
        self.account.take_ended_events()
    }

    /// Keeps a message. Returns `None` if no region is expected to report, or there is no room.
    pub(crate) fn keep_fallback(&mut self, fallback: Fallback, now: Duration) -> Option<CopyId> {
        self.fallbacks.keep(fallback, now)
    }

    /// Forgets a message that has reached its target, or whose record shows why it has not.
    pub(crate) fn discard_fallback(&mut self, copy: CopyId) {
        self.fallbacks.discard(copy);
    }

    pub(crate) fn take_ready_fallbacks(&mut self) -> Vec<Fallback> {
        self.fallbacks.take_ready()
    }
}
