//! Keeps the file of orders up to date.

use std::sync::Arc;

use antiphon_core::{Gateway, OrderEntry};
use tokio::sync::Notify;

use super::file::{OrdersFile, OrdersFileError};
use crate::shell::stored::Stored;

/// The shell's handle for the stored orders.
#[derive(Debug)]
pub(crate) struct OrderStorage {
    /// The orders that were read at the start, until the core has them.
    restored: Option<Vec<OrderEntry>>,
    /// The core's count of reviews when its orders were last compared.
    reviews: u64,
    /// The signal for the task that keeps signatures valid.
    changes: Arc<Notify>,
    pub(in crate::shell) stored: Stored<Vec<OrderEntry>>,
}

impl OrderStorage {
    /// Reads the file, and returns the handle and the task that writes. Without a file, orders are
    /// only kept in memory.
    pub(crate) fn open(
        file: Option<OrdersFile>,
    ) -> Result<(Self, impl Future<Output = ()> + Send + use<>), OrdersFileError> {
        let restored = file.as_ref().map(OrdersFile::read).transpose()?.unwrap_or_default();
        let (stored, writing) = Stored::new(file.map(|file| file.0), restored.clone());
        Ok((
            Self { restored: Some(restored), reviews: 0, changes: Arc::default(), stored },
            writing,
        ))
    }

    /// Returns the orders that were read at the start. From now on, those of the core are stored.
    pub(super) fn take_restored(&mut self) -> Vec<OrderEntry> {
        self.restored.take().unwrap_or_default()
    }

    pub(super) fn changes(&self) -> Arc<Notify> {
        Arc::clone(&self.changes)
    }

    /// Has the signatures examined, because the orders, our certificate or trust have changed.
    pub(in crate::shell) fn review_signatures(&self) {
        self.changes.notify_one();
    }

    /// Has the orders of the core written, if they have changed.
    pub(in crate::shell) fn follow(&mut self, core: &Gateway) {
        if self.reviews != core.order_reviews() && self.restored.is_none() {
            self.reviews = core.order_reviews();
            self.stored.set(core.stored_orders());
            self.review_signatures();
        }
    }
}
