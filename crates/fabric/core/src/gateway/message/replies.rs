//! Replies that enter the fabric here, for clients of other regions.

use std::time::Duration;

use antiphon_wire::{Collective, Transport};
use bytes::Bytes;

use crate::{
    Body, Config, Gateway, Lag, Priority, ReplyBody, UnitKind,
    delivery::{
        records::MessageOutcome,
        reply_batches::{BatchLimits, ReplyBatch},
    },
    gateway::{
        message::{
            Traffic,
            create::{Draft, flow_of},
            read::{EchoedAddress, MessageRejection},
        },
        parts::{broker::Broker, ledger::drops::Undelivered, view::FabricView},
        view,
    },
    model::return_address::ClientKind,
};

/// The parsed destination that all replies of a batch share.
#[derive(Clone, Debug)]
pub(crate) struct ReplyDestination {
    echoed: EchoedAddress,
    collective: Option<Collective>,
    /// For a client of Choria Federation: the URL of our broker, where the nodes are.
    federated: Option<String>,
}

impl ReplyDestination {
    fn new(echoed: EchoedAddress, config: &Config, broker: &Broker) -> Self {
        let federated = match echoed.address.client {
            ClientKind::Federated => Some(broker.url().to_owned()),
            ClientKind::Plain => None,
        };
        // Accounts are kept only for the collectives that we export.
        let first = echoed.address.reply_to.split('.').next();
        let collective = first.and_then(|first| config.export.get(first)).cloned();
        Self { echoed, collective, federated }
    }
}

impl Gateway {
    /// Handles a message on one of our region's reply subjects.
    pub(crate) fn on_reply(&mut self, subject: &str, payload: Bytes) {
        let size = payload.len() as u64;
        if let Err(MessageRejection { reason, request, .. }) = self.collect_reply(payload) {
            let request = request.as_deref();
            self.drop_message(Undelivered::Message { subject, request, size }, reason);
        }
    }

    /// Parses a reply and collects it with others that have the same destination. The destination
    /// is parsed only from the first of them.
    fn collect_reply(&mut self, payload: Bytes) -> Result<(), MessageRejection> {
        let transport = self.traffic.reader(self.view()).reply(payload)?;
        // The count comes first, so that it includes the replies which this gateway drops.
        self.counting.on_reply_taken(&transport, self.now.mono);
        let Some(mut batch) = self.traffic.batch_of(&transport, view!(self), &self.broker)? else {
            self.ledger.on_foreign_reply();
            return Ok(());
        };
        if let Some(sender) = transport.sender() {
            if let Some(collective) = &batch.read.collective {
                self.nodes.on_reply(collective, sender, &self.config, self.now.mono);
            }
            self.hints.on_node_seen(
                batch.read.collective.as_ref(),
                sender,
                self.adverts.hints(),
                &self.config,
                self.now,
            );
        }
        let wait = self.traffic.streaks.on_reply(batch.request(), self.now.mono);
        // A gateway that is behind has no wake-ups to save, and its queues must see each frame at once.
        batch.wait = wait.filter(|_| self.traffic.queues.of(Priority::Message).lag() == Lag::None);
        let room = BatchLimits::for_several(self.config.limits.frame_bytes_max);
        batch.add(transport.without_federation(), room);
        let since = batch.since;
        for payloads in batch.take_full(room) {
            self.send_reply_frame(batch.read.clone(), payloads, since);
            batch.since = self.now.mono;
        }
        if !batch.frames.is_empty()
            && let Some(displaced) = self.traffic.reply_batches.keep(batch)
        {
            self.send_replies(*displaced);
        }
        Ok(())
    }

    /// Sends the collected replies, except those that wait for further ones.
    pub(crate) fn send_reply_batches(&mut self) {
        while let Some(batch) = self.traffic.reply_batches.close_next() {
            self.send_replies(*batch);
        }
    }

    /// Sends the replies that have been collected for long enough.
    pub(crate) fn send_due_reply_batches(&mut self) {
        while let Some(batch) = self.traffic.reply_batches.close_due(self.now.mono) {
            if batch.replies() == 1 {
                self.traffic.streaks.end(batch.request());
            }
            self.send_replies(*batch);
        }
    }

    fn send_replies(&mut self, batch: ReplyBatch<ReplyDestination>) {
        let destinations = std::iter::repeat_n(batch.read, batch.frames.len());
        for (destination, payloads) in destinations.zip(batch.frames) {
            self.send_reply_frame(destination, payloads, batch.since);
        }
    }

    fn send_reply_frame(
        &mut self,
        destination: ReplyDestination,
        payloads: Vec<Bytes>,
        since: Duration,
    ) {
        let ReplyDestination { echoed: EchoedAddress { request, address }, collective, federated } =
            destination;
        let mut payloads = payloads.into_iter();
        let Some(payload) = payloads.next() else { return };
        let draft = Draft {
            kind: UnitKind::Reply,
            collective,
            prefer: Some(address.gateway),
            flow: flow_of(&self.me.gateway, &address.reply_to),
            lifetime: self.config.periods.lifetime_max,
            since,
            record: Some(self.ledger.record(&request, MessageOutcome::Answered, self.now)),
            body: Body::Reply(ReplyBody {
                request,
                subject: address.reply_to,
                federated,
                payload,
                more: payloads.collect(),
            }),
        };
        self.create(draft, address.region);
    }
}

impl Traffic {
    /// Returns the batch that a reply travels in, or `None` if no gateway sent the request.
    fn batch_of(
        &mut self,
        transport: &Transport,
        view: FabricView<'_>,
        broker: &Broker,
    ) -> Result<Option<Box<ReplyBatch<ReplyDestination>>>, MessageRejection> {
        let Some(echoed) = transport.federation() else { return Ok(None) };
        if let Some(batch) = self.reply_batches.take(echoed) {
            return Ok(Some(batch));
        }
        let read = EchoedAddress::read(echoed, view.region(), view.adverts.database())?;
        let destination = read.map(|read| ReplyDestination::new(read, view.config, broker));
        Ok(destination.map(|destination| ReplyBatch::new(echoed, destination, view.now.mono)))
    }
}
