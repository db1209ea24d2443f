//! Messages about key-value buckets. They travel as events do: see [`super::node_events`].
//!
//! Rules see every such message as one from the home region to the region of the copy, also if it
//! travels the other way. So one rule decides about both a question and its answer.

use std::time::Duration;

use crate::{
    Action, BUCKETS_AGENT, Body, BucketMessage, BucketName, BucketSource, CopiedBuckets, Creator,
    Frame, Gateway, GatewayId, GatewayState, Outcome, Receipt, UnitKind,
    gateway::{
        message::create::{Draft, flow_of},
        parts::{ledger::drops::Undelivered, rules::node_events::to_agent},
        view,
    },
    model::{
        advert::AdvertKind,
        policy::{Direction, Effect, Verdict},
    },
};

/// The time that a message may spend in the fabric. Its sender repeats it if that is still needed.
const LIFETIME: Duration = Duration::from_secs(30);

impl Gateway {
    /// Returns the gateways from which this one can update its copy of a bucket.
    ///
    /// Of the gateways of a region, the first by name updates the copy. If they do not agree on
    /// that, several do, which costs only traffic.
    #[must_use]
    pub fn bucket_source(&self, bucket: &BucketName) -> BucketSource {
        let Some(home) = self.config.buckets.receive.get(bucket) else {
            return BucketSource::Standby;
        };
        let precedes = |(gateway, buckets, is_suspect): (&GatewayId, &CopiedBuckets, bool)| {
            *gateway < self.me.gateway && !is_suspect && buckets.receive.get(bucket) == Some(home)
        };
        let is_able = self.state == GatewayState::Active && self.broker.is_up();
        if !is_able
            || self.rules.observes_any(&self.config)
            || self.view().copying_gateways(self.region()).any(precedes)
        {
            return BucketSource::Standby;
        }
        if self.rules.check_halts_between(home, self.region()).is_err() {
            return BucketSource::Halted;
        }
        let asked = to_agent(Direction::Accept, home, self.region(), BUCKETS_AGENT);
        let is_allowed = matches!(self.policy().judge(&asked), Verdict::Ruled(Effect::Allow, _));
        if !is_allowed || self.rules.shuts_out(home) {
            return BucketSource::Denied;
        }
        let sending = || {
            self.view()
                .copying_gateways(home)
                .filter(|(_, buckets, _)| buckets.send.contains(bucket))
        };
        let are_all_suspect = sending().all(|(.., is_suspect)| is_suspect);
        let best = sending().filter(|(.., is_suspect)| *is_suspect == are_all_suspect);
        let gateways: Vec<Creator> = best
            .filter_map(|(gateway, ..)| {
                let incarnation =
                    self.adverts.database().stamp(gateway, AdvertKind::Offer)?.incarnation;
                Some(Creator { region: home.clone(), gateway: gateway.clone(), incarnation })
            })
            .collect();
        if !gateways.is_empty() {
            BucketSource::Gateways(gateways)
        } else if self.view().copying_gateways(home).next().is_some() {
            BucketSource::NotSent
        } else {
            BucketSource::Unreachable
        }
    }

    /// Sends a message about a bucket, if it can arrive. Otherwise nothing is lost, because the
    /// driver repeats what is not answered.
    pub(crate) fn send_about_bucket(&mut self, to: Creator, message: BucketMessage) {
        let table = self.fabric.routes.cached_table(self.region());
        let ours = self.me.region.clone();
        if table.is_none_or(|table| table.route_to_gateway(&to.gateway).is_none())
            || self.rules.check_halts_between(&ours, &to.region).is_err()
            || self.rules.check_bucket(&message, &ours, &to.region, view!(self)).is_err()
        {
            return;
        }
        let draft = Draft {
            kind: UnitKind::Event,
            collective: None,
            prefer: Some(to.gateway),
            flow: flow_of(&self.me.gateway, message.bucket.as_str()),
            lifetime: LIFETIME.min(self.config.periods.lifetime_max),
            since: self.now.mono,
            record: None,
            body: Body::Bucket(message),
        };
        self.create(draft, to.region);
    }

    /// Hands a message of another region to the driver.
    pub(crate) fn deliver_about_bucket(&mut self, frame: &Frame, message: &BucketMessage) {
        let (end, from) = (&frame.end, &frame.end.creator);
        // A halt may have been given while the frame waited.
        let allowed = self.rules.check_halts_of_frame(end);
        if let Err(reason) = allowed
            .and_then(|()| self.rules.check_bucket(message, &from.region, &end.to, view!(self)))
        {
            return self.drop_message(Undelivered::Frame(frame), reason);
        }
        self.ledger.report_outcome(
            from,
            Receipt { unit: end.unit, count: 1, outcome: Outcome::Delivered },
            view!(self),
        );
        // The driver knows a gateway by the incarnation of its adverts. After a wrong clock, that of
        // its frames is another one.
        let advertised = self.adverts.database().stamp(&from.gateway, AdvertKind::Offer);
        let incarnation = advertised.map_or(from.incarnation, |stamp| stamp.incarnation);
        let from = Creator { incarnation, ..from.clone() };
        self.actions.push(Action::AboutBucket { from, message: message.clone() });
    }
}
