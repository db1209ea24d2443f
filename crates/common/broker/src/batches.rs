//! A receiver that takes many items out of its channel at once.

use tokio::sync::mpsc;

/// Limit on the items that have left the channel, and wait in the receiver.
const BATCH_MAX: usize = 128;

/// A receiver for a busy channel. Each access to a channel takes a lock, and contends with the senders
/// on other processors. [`Self::recv`] pays that once for a batch of the items that are waiting.
#[derive(Debug)]
pub struct BatchReceiver<T> {
    channel: mpsc::Receiver<T>,
    /// The rest of the last batch, with the next item at the end.
    batch: Vec<T>,
}

impl<T> From<mpsc::Receiver<T>> for BatchReceiver<T> {
    fn from(channel: mpsc::Receiver<T>) -> Self {
        Self { channel, batch: Vec::new() }
    }
}

impl<T> BatchReceiver<T> {
    /// Waits for the next item. Returns `None` if none is left and all senders are gone. Cancel-safe.
    pub async fn recv(&mut self) -> Option<T> {
        if self.batch.is_empty() {
            self.channel.recv_many(&mut self.batch, BATCH_MAX).await;
            self.batch.reverse();
        }
        self.batch.pop()
    }

    /// Returns the next item, if there is one already.
    pub fn try_recv(&mut self) -> Option<T> {
        self.batch.pop().or_else(|| self.channel.try_recv().ok())
    }

    /// Returns true if no item is waiting.
    pub fn is_empty(&self) -> bool {
        self.batch.is_empty() && self.channel.is_empty()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn items_keep_their_order_across_batches_and_outlast_the_sender() {
        let count = 3 * BATCH_MAX;
        let (sender, channel) = mpsc::channel(count);
        let mut receiver = BatchReceiver::from(channel);
        (0..count).for_each(|item| sender.try_send(item).unwrap());
        drop(sender);

        for item in 0..count {
            assert!(!receiver.is_empty());
            let next = if item % 3 == 0 { receiver.recv().await } else { receiver.try_recv() };
            assert_eq!(next, Some(item));
        }

        assert!(receiver.is_empty());
        assert_eq!(receiver.recv().await, None);
    }
}
