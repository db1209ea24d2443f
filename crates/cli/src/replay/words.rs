//! Short descriptions of events and actions.

use antiphon_core::{Action, DialTarget, Event, LinkFact, LinkOrder, Sequenced};
use antiphon_gateway::json::{to_value, variant_name};
use antiphon_gateway::record::Step;
use serde::Serialize;
use serde_json::{Value, json};

/// The greatest number of bytes that are shown. Longer lists are replaced by their length.
const BYTES_SHOWN_MAX: usize = 16;

/// Describes an event.
#[allow(clippy::wildcard_enum_match_arm, reason = "other variants are described by their names")]
pub(super) fn event(event: &Event) -> String {
    match event {
        Event::FromBroker(message) => {
            format!("from the broker: {} ({} bytes)", message.subject, message.payload.len())
        }
        Event::Link(LinkFact::Frame {
            arrived: Sequenced { frame: Ok(frame), number, .. },
            ..
        }) => {
            let from = &frame.end.creator.gateway;
            format!("frame {number} from {from}: {}", frame.end.body.describe())
        }
        Event::LinkUp { peer, .. } => format!("the link to {} is up", peer.gateway),
        Event::LinkDown { link, reason } => format!("link {} is down: {reason}", link.0),
        Event::MemberSeen(member) => format!("gossip found {}", member.gateway),
        Event::MemberGone { gateway } => format!("gossip lost {gateway}"),
        Event::BrokerUp(info) => format!("connected to broker {}", info.url),
        Event::BrokerMoved(info) => format!("broker connection moved to {}", info.url),
        Event::PublishRefused { subject, reason } => {
            format!("publish to {subject} refused: {reason}")
        }
        Event::BeaconHeard(beacon) => format!("beacon from {}", beacon.gateway),
        Event::DialFailed { target, .. } => format!("cannot connect to {}", place(target)),
        other => kind(other),
    }
}

/// Describes an action. Returns `None` for actions that only keep links alive.
#[allow(clippy::wildcard_enum_match_arm, reason = "other variants are described by their names")]
pub(super) fn action(action: &Action) -> Option<String> {
    let words = match action {
        Action::Publish { subject, .. } => format!("publish {subject}"),
        Action::Link(LinkOrder::Send { link, sequenced: Sequenced { frame, .. } }) => {
            format!("send {} on link {}", frame.end.body.describe(), link.0)
        }
        Action::Dropped(dropped) => match &dropped.to {
            Some(to) => format!("drop {} for {to}: {}", dropped.subject, dropped.reason),
            None => format!("drop {}: {}", dropped.subject, dropped.reason),
        },
        Action::StaysLocal(request) => {
            format!("{} stays in the region: {}", request.subject, request.reason)
        }
        Action::Subscribe { subject, .. } => format!("subscribe {subject}"),
        Action::Dial { target } => format!("dial {}", place(target)),
        Action::AbandonDial { target } => format!("stop dialling {}", place(target)),
        Action::GossipWith { partners } => format!("gossip with {} peers", partners.len()),
        Action::MemberLost { gateway } => format!("no links lead to {gateway}"),
        Action::Suspect { gateway, suspect: true } => format!("the link to {gateway} is suspect"),
        Action::Suspect { gateway, suspect: false } => format!("the link to {gateway} works again"),
        Action::Link(LinkOrder::CloseLink { link, reason }) => {
            format!("close link {}: {reason}", link.0)
        }
        Action::Alarm { alarm, raised } => {
            format!("{} {}", if *raised { "alarm" } else { "alarm cleared" }, inner(alarm))
        }
        Action::Ready { ready } => format!("ready {ready}"),
        Action::Link(LinkOrder::Ping { .. })
        | Action::Link(LinkOrder::Pong { .. })
        | Action::Link(LinkOrder::Control { .. }) => return None,
        other => kind(other),
    };
    Some(words)
}

/// Returns true if a turn has any actions other than routine ones, such as pings and beacons.
pub(super) fn is_decision(step: &Step) -> bool {
    let quiet = |action: &Action| {
        matches!(
            action,
            Action::Link(LinkOrder::Ping { .. })
                | Action::Link(LinkOrder::Pong { .. })
                | Action::Link(LinkOrder::Control { .. })
                | Action::Barrier { .. }
                | Action::PublishBeacon { .. }
        )
    };
    !step.actions.iter().all(quiet)
}

/// Returns true if an event or action contains the id of a request outside of payloads.
pub(super) fn mentions(what: &impl Serialize, request: &str) -> bool {
    fn holds(value: &Value, request: &str) -> bool {
        if let Some(text) = value.as_str() {
            return text.contains(request);
        }
        if let Some(list) = value.as_array() {
            return list.iter().any(|item| holds(item, request));
        }
        value.as_object().is_some_and(|map| map.values().any(|item| holds(item, request)))
    }
    holds(&without_payloads(what), request)
}

/// Converts an event or action to JSON, with the number of bytes instead of payloads.
pub(super) fn without_payloads(what: &impl Serialize) -> Value {
    fn shorten(value: &mut Value) {
        if let Some(list) = value.as_array_mut() {
            let bytes = list.iter().all(|item| item.as_u64().is_some_and(|byte| byte < 256));
            if bytes && list.len() > BYTES_SHOWN_MAX {
                *value = json!({ "bytes": list.len() });
            } else {
                list.iter_mut().for_each(shorten);
            }
        } else if let Some(map) = value.as_object_mut() {
            map.values_mut().for_each(shorten);
        }
    }
    let mut value = to_value(what).unwrap_or_default();
    shorten(&mut value);
    value
}

fn place(target: &DialTarget) -> String {
    let (DialTarget::Seed { endpoint } | DialTarget::Member { endpoint, .. }) = target;
    endpoint.to_string()
}

/// Returns the name of the variant as words in lower case.
fn kind(what: &impl Serialize) -> String {
    let mut words = String::new();
    for letter in variant_name(what).chars() {
        if letter.is_uppercase() && !words.is_empty() {
            words.push(' ');
        }
        words.extend(letter.to_lowercase());
    }
    words
}

fn inner(what: &impl Serialize) -> String {
    let value = without_payloads(what);
    value.get("alarm").and_then(Value::as_str).map_or_else(|| value.to_string(), str::to_owned)
}
