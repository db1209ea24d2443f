//! A subscription whose replies arrive over several connections, in a queue group.

use antiphon_broker::{BrokerCommand, SubscriptionId};
use tokio::time::Instant;

use super::{Connection, ConnectionError};

/// The number of nodes from which one connection may not be enough. Their replies fill the 64 MB that
/// Choria's broker holds for it if each has 500 kB.
const MANY_NODES: usize = 128;
/// The name of the queue group. Each request has its own subject, so no other client is in it.
const GROUP: &str = "replies";

/// The shared subscription of the current exchange.
#[derive(Debug)]
pub(super) struct Shared {
    id: SubscriptionId,
    subject: String,
    state: State,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum State {
    InGroup,
    /// A connection was lost. The broker may keep it in the group for minutes, and give it replies.
    Broken,
    /// A subscription without a group gets every reply since this time.
    Replaced {
        by: SubscriptionId,
        since: Instant,
    },
}

impl Connection {
    /// Subscribes to the replies of this many nodes, which may all answer at once.
    pub(crate) async fn subscribe_for(
        &mut self,
        subject: String,
        nodes: usize,
    ) -> Result<SubscriptionId, ConnectionError> {
        if nodes < MANY_NODES {
            return self.subscribe(subject).await;
        }
        let id = SubscriptionId(self.fresh_id());
        // The request does not wait for the readers. They join while it is signed and on its way.
        self.readers.share(id, subject.clone(), GROUP.to_owned());
        self.readers.open(None);
        self.shared = Some(Shared { id, subject: subject.clone(), state: State::InGroup });
        self.send(BrokerCommand::Subscribe { id, subject, group: Some(GROUP.to_owned()) }).await?;
        self.flush().await?;
        Ok(id)
    }

    pub(super) fn on_member_lost(&mut self) {
        if let Some(Shared { state: state @ State::InGroup, .. }) = &mut self.shared {
            *state = State::Broken;
        }
    }

    /// Replaces a broken group by a plain subscription. If the channel is full, the next call does it.
    pub(super) fn replace_broken_group(&mut self) {
        let Some(mut shared) = self.shared.take_if(|shared| shared.state == State::Broken) else {
            return;
        };
        let by = SubscriptionId(self.fresh_id());
        if let Ok(permits) = self.commands.try_reserve_many(2) {
            shared.state = State::Replaced { by, since: Instant::now() };
            let plain =
                BrokerCommand::Subscribe { id: by, subject: shared.subject.clone(), group: None };
            let commands = std::iter::once(plain).chain(self.readers.unsubscribe(shared.id));
            permits.zip(commands).for_each(|(permit, command)| permit.send(command));
        }
        self.shared = Some(shared);
    }

    /// Returns the id under which the caller knows a message's subscription. Returns `None` for a
    /// message that may also arrive on the plain subscription.
    pub(super) fn known_id(&self, of: SubscriptionId, at: Instant) -> Option<SubscriptionId> {
        let Some(Shared { id, state: State::Replaced { by, since }, .. }) = self.shared else {
            return Some(of);
        };
        if of == by { Some(id) } else { (of != id || at < since).then_some(of) }
    }

    /// Forgets a subscription that ends. Returns the id that it has at the broker.
    pub(super) fn end_sharing(&mut self, id: SubscriptionId) -> SubscriptionId {
        match self.shared.take_if(|shared| shared.id == id).map(|shared| shared.state) {
            Some(State::Replaced { by, .. }) => by,
            Some(State::InGroup | State::Broken) | None => id,
        }
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use antiphon_broker::{BrokerEvent, MemoryBroker};

    use super::*;
    use crate::connection::ConnectionEvent;

    async fn connect(broker: &MemoryBroker, name: &str) -> Connection {
        let port = broker.connect(name);
        Connection::establish(port.commands, port.events, &[], Duration::from_secs(60))
            .await
            .unwrap()
    }

    #[tokio::test(start_paused = true)]
    async fn dead_member_of_the_group_takes_no_further_replies() {
        let broker = MemoryBroker::new("eu", 1);
        let mut client = connect(&broker, "client").await;
        let mut dead = connect(&broker, "dead").await;
        let id = client.subscribe_for("a".to_owned(), MANY_NODES).await.unwrap();
        dead.subscribe_for("a".to_owned(), MANY_NODES).await.unwrap();

        broker.report(|| BrokerEvent::ReaderLost {
            number: 1,
            reason: String::new(),
            lagged: false,
        });
        assert!(matches!(client.next().await.unwrap(), ConnectionEvent::Trouble(_)));
        client.flush().await.unwrap();

        let mut node = connect(&broker, "node").await;
        for number in 0..20_u8 {
            node.publish("a".to_owned(), vec![number].into()).await.unwrap();
            let next = tokio::time::timeout(Duration::from_secs(60), client.next()).await;
            let Ok(Ok(ConnectionEvent::Message { subscription, payload, .. })) = next else {
                panic!("{next:?}");
            };
            assert_eq!((subscription, payload.to_vec()), (id, vec![number]));
        }
    }
}
