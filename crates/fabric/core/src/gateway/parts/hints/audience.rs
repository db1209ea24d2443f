//! Detects requests that many nodes may answer before this gateway knows them.
//!
//! Until a monitor was read, a gateway learns of nodes from their answers. A discovery of all nodes shows them
//! in time, with small answers. If the client has its nodes from elsewhere, the first answers may be a burst.

use std::time::Duration;

use antiphon_wire::{Filter, Transport};

use super::{Hinting, lookups::MANY_NODES};
use crate::{RequestBody, Target, gateway::parts::view::FabricView};

/// The time after a request in which a burst of its answers is expected.
const ANSWER_TIME: Duration = Duration::from_secs(300);
/// The time for which a discovery of all nodes counts as showing the size of their collective.
const CENSUS_TIME: Duration = Duration::from_secs(3600);

/// The deadlines that follow from the discoveries and requests that this gateway has published.
#[derive(Debug, Default)]
pub(super) struct Audience {
    /// The collective of the last discovery of all nodes, and until when that counts.
    census: Option<(String, Duration)>,
    /// The time until which many unknown nodes may answer.
    unknown_until: Duration,
}

impl Hinting {
    /// Returns true if this gateway or a sibling has read the region's nodes from a monitor.
    pub(crate) fn has_reading(&self, view: FabricView<'_>) -> bool {
        let advertised = view.adverts.hints().of_region(view.region());
        let mut advertised = advertised.flat_map(|(_, hints)| hints.collectives());
        !self.local.last_poll_date().is_zero()
            || advertised.any(|(_, index)| !index.hints.read.is_zero())
    }

    /// Notes messages of a request that are published here. `messages` includes its earlier ones.
    pub(crate) fn note_audience(&mut self, request: &RequestBody, messages: u64, now: Duration) {
        self.audience.on_published(request, messages, now);
    }

    /// Returns true while many unknown nodes may answer a request.
    pub(crate) fn may_get_many_answers(&self, now: Duration) -> bool {
        self.audience.may_be_many(now)
    }
}

impl Audience {
    /// Forgets the last discovery, because the next server may have other nodes.
    pub(super) fn on_broker_down(&mut self) {
        self.census = None;
    }

    fn on_published(&mut self, request: &RequestBody, messages: u64, now: Duration) {
        let may_be_many = match &request.target {
            target if target.is_discovery() => {
                if selects_all(request) {
                    self.census = Some((request.collective.clone(), now + CENSUS_TIME));
                }
                false
            }
            Target::Broadcast { .. } => true,
            Target::Directed { .. } => messages >= MANY_NODES,
            Target::Service { .. } => false,
        };
        let is_counted = |(collective, until): &(String, Duration)| {
            *collective == request.collective && now < *until
        };
        if may_be_many && !self.census.as_ref().is_some_and(is_counted) {
            self.unknown_until = now + ANSWER_TIME;
        }
    }

    fn may_be_many(&self, now: Duration) -> bool {
        now < self.unknown_until
    }
}

/// Returns true if every node matches the request's filter.
fn selects_all(request: &RequestBody) -> bool {
    let Ok(transport) = Transport::decode(request.payload.clone()) else { return false };
    transport.request().is_ok_and(|request| matches_all(request.filter))
}

fn matches_all(mut filter: Filter) -> bool {
    filter.agent.retain(|agent| !Filter::COMMON_AGENTS.contains(&agent.as_str()));
    filter.is_empty()
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;

    use super::*;

    const NOW: Duration = Duration::from_secs(5);

    fn request(target: Target) -> RequestBody {
        RequestBody {
            request: "0".repeat(32).parse().unwrap(),
            collective: "mcollective".to_owned(),
            target,
            reply_to: String::new(),
            federated: None,
            payload: Bytes::new(),
        }
    }

    fn broadcast(agent: &str) -> RequestBody {
        request(Target::Broadcast { agent: agent.to_owned() })
    }

    #[test]
    fn broadcast_or_many_names_may_bring_many_answers_for_a_while() {
        let directed = || request(Target::Directed { identities: vec!["web1".to_owned()] });
        for (request, messages, expected) in [
            (broadcast("rpcutil"), 1, true),
            (broadcast("discovery"), 1, false),
            (directed(), MANY_NODES, true),
            (directed(), MANY_NODES - 1, false),
            (request(Target::Service { agent: "registry".to_owned() }), MANY_NODES, false),
        ] {
            let mut audience = Audience::default();
            audience.on_published(&request, messages, NOW);
            assert_eq!(audience.may_be_many(NOW), expected, "{request:?}, {messages}");
            assert!(!audience.may_be_many(NOW + ANSWER_TIME));
        }
    }

    #[test]
    fn census_counts_for_its_collective_until_it_is_old() {
        for (collective, until, expected) in
            [("mcollective", 2 * NOW, false), ("other", 2 * NOW, true), ("mcollective", NOW, true)]
        {
            let census = Some((collective.to_owned(), until));
            let mut audience = Audience { census, ..Audience::default() };
            audience.on_published(&broadcast("rpcutil"), 1, NOW);
            assert_eq!(audience.may_be_many(NOW), expected, "{collective}, {until:?}");
        }
    }

    #[test]
    fn census_ends_with_the_broker_connection() {
        let census = Some(("mcollective".to_owned(), 2 * NOW));
        let mut audience = Audience { census, ..Audience::default() };
        audience.on_broker_down();
        audience.on_published(&broadcast("rpcutil"), 1, NOW);
        assert!(audience.may_be_many(NOW));
    }

    #[test]
    fn filter_matches_all_only_with_common_agents() {
        let names = |name: &str| vec![name.to_owned()];
        assert!(matches_all(Filter { agent: names("rpcutil"), ..Filter::default() }));
        assert!(!matches_all(Filter { agent: names("puppet"), ..Filter::default() }));
        assert!(!matches_all(Filter { identity: names("web1"), ..Filter::default() }));
    }
}
