//! A hash of everything that happens in a run. The same seed gives the same hash on every machine.

use std::{fmt::Debug, time::Duration};

use antiphon_core::{Action, Event, LinkFact, LinkOrder, Sequenced};

use crate::{watch::FinishedSearch, world::Slot};

const PRIME: u64 = 0x0000_0100_0000_01b3;

/// An FNV-1a hash of all events, actions and verdicts, calculated word by word.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Trace(u64);

impl Default for Trace {
    fn default() -> Self {
        Self(0xcbf2_9ce4_8422_2325)
    }
}

impl Trace {
    /// Returns the hash so far.
    #[must_use]
    pub(crate) fn hash(self) -> u64 {
        self.0
    }

    pub(crate) fn event(&mut self, at: Duration, slot: Slot, event: &Event) {
        let nanos = u64::try_from(at.as_nanos()).unwrap_or(u64::MAX);
        let (kind, number) = event_words(event);
        for word in [nanos, slot.0 as u64, kind, number] {
            self.word(word);
        }
    }

    pub(crate) fn action(&mut self, action: &Action) {
        let (kind, number) = action_words(action);
        self.word(kind);
        self.word(number);
    }

    /// Adds the time of a search's verdict, and everything in it that a command can read.
    pub(crate) fn verdict(&mut self, search: &FinishedSearch) {
        let FinishedSearch { period, found, judgement, .. } = search;
        let parts: [&dyn Debug; 15] = [
            period,
            found,
            &judgement.missing(),
            &judgement.notes(),
            &judgement.known_regions(),
            &judgement.open_regions(),
            &judgement.has_obstacle(),
            &judgement.own_region(),
            &judgement.local_regions(),
            &judgement.excluded_regions(),
            &judgement.missed(),
            &judgement.unlisted(),
            judgement.unmatched(),
            &judgement.is_predicted(),
            &judgement.has_mute_gateway(),
        ];
        self.word(text(&format!("{parts:?}")));
    }

    fn word(&mut self, word: u64) {
        self.0 = (self.0 ^ word).wrapping_mul(PRIME).rotate_left(17);
    }
}

fn text(text: &str) -> u64 {
    text.bytes()
        .fold(0xcbf2_9ce4_8422_2325, |hash, byte| (hash ^ u64::from(byte)).wrapping_mul(PRIME))
}

fn event_words(event: &Event) -> (u64, u64) {
    match event {
        Event::Tick => (1, 0),
        Event::Drain { .. } => (2, 0),
        Event::BrokerUp(info) => (3, text(&info.url)),
        Event::BrokerMoved(info) => (30, text(&info.url)),
        Event::BrokerDown => (4, 0),
        Event::ReaderLost => (4, 1),
        Event::FromBroker(message) => (5, text(&message.subject) ^ message.payload.len() as u64),
        Event::Unsubscribed { subscription } => (6, subscription.0),
        Event::BarrierPassed { barrier } => (7, barrier.0),
        Event::PublishRefused { subject, .. } => (8, text(subject)),
        Event::BeaconHeard(beacon) => (9, text(beacon.gateway.as_str())),
        Event::LinkUp { link, .. } => (10, link.0),
        Event::LinkDown { link, .. } => (11, link.0),
        Event::Link(LinkFact::Heard { link, .. }) => (12, link.0),
        Event::Link(LinkFact::Segments { repeated, .. }) => (60, *repeated),
        Event::Link(LinkFact::Ping { nonce, .. }) => (13, *nonce),
        Event::Link(LinkFact::Pong { nonce, .. }) => (14, *nonce),
        Event::Link(LinkFact::FromPeer { link, .. }) => (15, link.0),
        Event::Link(LinkFact::Frame { arrived: Sequenced { epoch, number, .. }, .. }) => {
            (16, epoch.0 << 32 | number)
        }
        Event::Link(LinkFact::Compressed { frames, .. }) => (40, frames.next),
        Event::MemberSeen(member) => (17, text(member.gateway.as_str())),
        Event::MemberGone { gateway } => (18, text(gateway.as_str())),
        Event::DialFailed { .. } => (19, 0),
        Event::Trace { asked, .. } => (28, asked.number),
        Event::Originated { advert } => (20, advert.draft.stamp.version),
        Event::Verified { ticket, .. } => (21, ticket.0),
        Event::PolicyApplied { .. } => (22, 0),
        Event::Ordered { order } => (29, u64::from(order.is_stop)),
        Event::OrderSigned { entry } => (90, u64::from(entry.order.is_stop)),
        Event::OrdersRenewed { orders } => (191, orders.len() as u64),
        Event::OrdersRestored { orders } => (70, orders.len() as u64),
        Event::RegionsRestored { regions } => (151, regions.len() as u64),
        Event::RegionRefused { region } => (152, text(region.as_str())),
        Event::Forget { region } => (153, text(region.as_str())),
        Event::ForgetNodes => (234, 0),
        Event::NodeStopped { node } => (232, node.0),
        Event::ShutdownsDenied => (233, 0),
        Event::ForgetGateway { gateway, .. } => (158, text(gateway.as_str())),
        Event::Reconfigured { .. } => (71, 0),
        Event::Distrusted { gateways } => (72, gateways.len() as u64),
        Event::CredentialsChanged { is_renewed } => (85, u64::from(*is_renewed)),
        Event::Unverified { gateways } => (86, gateways.len() as u64),
        Event::DisputesReplaced { entries } => (192, entries.len() as u64),
        Event::Disputed { gateways } => (187, gateways.len() as u64),
        Event::Listed { entries, .. } => (73, entries.len() as u64),
        Event::TrustChanged { is_revoked, .. } => (74, u64::from(*is_revoked)),
        Event::Ask { ticket, .. } => (23, *ticket),
        Event::Answer { asked, .. } => (24, asked.number),
        Event::ClientAsked { question, .. } => (229, text(question.request.as_str())),
        Event::CountWanted { request, .. } => (230, text(request.as_str())),
        Event::VouchCertificate { until } => (231, until.unwrap_or_default().as_secs()),
        Event::Undrain => (25, 0),
        Event::AboutBucket { message, .. } => (80, message.payload.len() as u64),
        Event::InterestRead(reading) => (26, reading.servers),
        Event::BrokerLag(lag) => (200, *lag as u64),
        Event::BrokerPing(_) => (170, 0),
        Event::ServersSplit(servers) => (171, servers.len() as u64),
        Event::ServicesFound(services) => (28, services.len() as u64),
        Event::NodesListed(list) => (239, list.as_ref().map_or(0, |list| list.connected)),
        Event::DisconnectedCounted(counts) => (194, counts.len() as u64),
        Event::AttendanceChecked { check, .. } => (240, check.0),
        Event::InterestAnswered(answer) => (27, answer.question.0),
    }
}

fn action_words(action: &Action) -> (u64, u64) {
    match action {
        Action::Subscribe { subscription, .. } => (31, subscription.0),
        Action::Unsubscribe { subscription } => (32, subscription.0),
        Action::Publish { subject, payload, .. } => (33, text(subject) ^ payload.len() as u64),
        Action::Barrier { barrier, .. } => (34, barrier.0),
        Action::AnswerClient { answer, .. } => (228, answer.sequence.into()),
        Action::PublishBeacon { .. } => (35, 0),
        Action::PingOnBroker { gateway } => (172, text(gateway.as_str())),
        Action::Dial { .. } => (36, 0),
        Action::GossipWith { partners } => (162, partners.len() as u64),
        Action::MemberLost { gateway } => (163, text(gateway.as_str())),
        Action::AbandonDial { .. } => (61, 0),
        Action::Suspect { suspect, .. } => (62, u64::from(*suspect)),
        Action::Link(LinkOrder::CloseLink { link, .. }) => (37, link.0),
        Action::Link(LinkOrder::Ping { nonce, .. }) => (38, *nonce),
        Action::Link(LinkOrder::Pong { nonce, .. }) => (39, *nonce),
        Action::Link(LinkOrder::Control { link, .. }) => (40, link.0),
        Action::Link(LinkOrder::Send { sequenced: Sequenced { epoch, number, .. }, .. }) => {
            (41, epoch.0 << 32 | number)
        }
        Action::Originate { draft } => (42, draft.stamp.version),
        Action::Dropped(dropped) | Action::StaysLocal(dropped) => {
            (43, text(dropped.reason.label()))
        }
        Action::Audit(entry) => (54, text(&entry.request)),
        Action::SignOrder { entry } => (91, u64::from(entry.order.is_stop)),
        Action::AuditOrder(view) => (54, text(view.region.as_str())),
        Action::ListChanged { regions } => (75, regions.len() as u64),
        Action::EntryRefused { .. } => (76, 0),
        Action::Alarm { raised, .. } => (44, u64::from(*raised)),
        Action::Ready { ready } => (45, u64::from(*ready)),
        Action::Traced { asked, .. } => (53, asked.number),
        Action::Stop => (46, 0),
        Action::Verify { ticket, .. } => (47, ticket.0),
        Action::Answer { asked, .. } => (48, asked.number),
        Action::AboutBucket { message, .. } => (81, message.payload.len() as u64),
        Action::Answered { ticket, .. } => (49, *ticket),
        Action::ReadInterest { collectives, .. } => (51, collectives.len() as u64),
        Action::CheckAttendance { check, .. } => (241, check.0),
        Action::AskInterest { question, .. } => (52, question.0),
    }
}
