//! Keeps the signatures of our region's orders valid. Hundreds of RSA signatures take seconds, so this
//! has a task of its own.

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use antiphon_core::{Event, GatewayId, Order, OrderEntry, SignatureState, SignatureWork};
use antiphon_identity::UnixTime;
use bytes::Bytes;
use tokio::{
    task::spawn_blocking,
    time::{sleep, timeout},
};

use crate::{
    clock::Clock,
    credentials::notary::Notary,
    link::port::Notary as _,
    shell::{Shell, ShellHandle},
};

/// The pause after a round. Peers send orders one by one, and each round visits all.
const PAUSE: Duration = Duration::from_millis(250);
/// The least time between two signatures for one order, unless certificate or trust change. Two
/// gateways with one name would otherwise replace each other's signatures without end.
const SPACING: Duration = Duration::from_secs(3600);

/// The state between two rounds. The orders of our region limit its collections.
struct Renewer {
    notary: Arc<Notary>,
    gateway: GatewayId,
    /// The value of [`Notary::renewals`] for which the following fields hold.
    renewals: u64,
    /// The signatures that the last round has examined.
    examined: BTreeMap<Bytes, SignatureState>,
    /// The orders that were recently signed, with the time from which they may be signed again.
    resting: BTreeMap<Order, Duration>,
    /// The time until the next signature is due.
    wait: Duration,
}

impl Shell {
    /// Returns the task that signs orders again. It ends with the shell.
    pub(crate) fn renew_orders(
        &self,
        shell: ShellHandle,
    ) -> impl Future<Output = ()> + Send + use<> {
        let changes = self.orders.changes();
        let mut renewer = Renewer::new(Arc::clone(&self.notary), self.config.gateway.clone());
        async move {
            loop {
                // A timeout means that a signature is due.
                timeout(renewer.wait, changes.notified()).await.unwrap_or_default();
                let Ok(own) = shell.call(|shell| shell.core.own_orders()).await else { return };
                let round = spawn_blocking(move || {
                    // Certificates are always judged by the system's clock.
                    let orders = renewer.round(own, Clock::system().now().unix);
                    (renewer, orders)
                });
                let Ok((returned, orders)) = round.await else { return };
                renewer = returned;
                if !orders.is_empty() {
                    tracing::info!(
                        orders = orders.len(),
                        "updated the signatures of halts and lifts"
                    );
                    let event = Event::OrdersRenewed { orders };
                    if shell.call(|shell| shell.drive(event)).await.is_err() {
                        return;
                    }
                }
                sleep(PAUSE).await;
            }
        }
    }
}

impl Renewer {
    fn new(notary: Arc<Notary>, gateway: GatewayId) -> Self {
        Self {
            renewals: notary.renewals(),
            notary,
            gateway,
            examined: BTreeMap::new(),
            resting: BTreeMap::new(),
            wait: Duration::MAX,
        }
    }

    /// Does the work that is due. Returns the orders whose signatures have changed.
    fn round(&mut self, orders: Vec<OrderEntry>, unix: Duration) -> Vec<OrderEntry> {
        if self.renewals != self.notary.renewals() {
            *self = Self::new(Arc::clone(&self.notary), self.gateway.clone());
        }
        self.resting.retain(|_, until| *until > unix);
        self.wait = Duration::MAX;
        let own = self.notary.own_span(self.gateway.clone());
        let mut known = std::mem::take(&mut self.examined);
        let mut changed = Vec::new();
        for entry in orders {
            let state = known.remove(&entry.sealed).unwrap_or_else(|| {
                self.notary.examine_order(&entry.sealed, UnixTime::since_unix_epoch(unix))
            });
            let work = entry.signature_work(&state, &own);
            self.examined.insert(entry.sealed.clone(), state);
            match work {
                SignatureWork::Keep => {}
                SignatureWork::SignAt(due) => changed.extend(self.sign(entry, due, unix)),
                SignatureWork::Discard => {
                    let Order { stop, by, .. } = &entry.order;
                    tracing::warn!(%stop, %by, "a revoked key has signed this order: lift it, or give it again");
                    changed.push(OrderEntry { signer: None, sealed: Bytes::new(), ..entry });
                }
            }
        }
        changed
    }

    /// Returns the order with a new signature, or `None` if that is not due yet or has failed.
    fn sign(&mut self, mut entry: OrderEntry, due: Duration, unix: Duration) -> Option<OrderEntry> {
        let due = self.resting.get(&entry.order).map_or(due, |until| due.max(*until));
        if unix < due {
            self.wait = self.wait.min(due - unix);
            return None;
        }
        self.resting.insert(entry.order.clone(), unix + SPACING);
        entry.date_renewal(unix);
        if let Err(error) = self.notary.sign_order(&mut entry, self.gateway.clone()) {
            tracing::error!(%error, "cannot sign an order again");
            return None;
        }
        // Our own certificate may be revoked or expired, and its successor not here yet.
        self.notary.signer_of_order(&entry.sealed).is_some().then_some(entry)
    }
}

#[cfg(test)]
mod tests;
