//! Whether a request may have reached many nodes that this gateway does not know.
//!
//! Without monitors, a gateway learns of nodes from their answers. A discovery shows them in time, with
//! small answers. If the client has its nodes from elsewhere, the first answers may be a burst.

use std::time::Duration;

use super::lookups::MANY_NODES;
use crate::Target;

/// The time after a request in which its answers are expected, and after a discovery in which the
/// requests to its nodes are.
const WINDOW: Duration = Duration::from_secs(60);

/// The ends of the windows of the last discovery, and of the last request to many unknown nodes.
#[derive(Debug, Default)]
pub(crate) struct Audience {
    discovered_until: Duration,
    unknown_until: Duration,
}

impl Audience {
    /// Notes messages of a request that are published here. `messages` includes its earlier ones.
    pub(crate) fn on_published(&mut self, target: &Target, messages: u64, now: Duration) {
        let may_be_many = match target {
            Target::Broadcast { agent } if agent == "discovery" => {
                self.discovered_until = now + WINDOW;
                false
            }
            Target::Broadcast { .. } => true,
            Target::Directed { .. } => messages >= MANY_NODES,
            Target::Service { .. } => false,
        };
        if may_be_many && now >= self.discovered_until {
            self.unknown_until = now + WINDOW;
        }
    }

    pub(crate) fn may_be_many(&self, now: Duration) -> bool {
        now < self.unknown_until
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const NOW: Duration = Duration::from_secs(5);

    fn broadcast(agent: &str) -> Target {
        Target::Broadcast { agent: agent.to_owned() }
    }

    fn directed() -> Target {
        Target::Directed { identities: vec!["web1".to_owned()] }
    }

    #[test]
    fn broadcast_or_many_names_may_bring_many_answers_for_a_while() {
        for (target, messages, expected) in [
            (broadcast("rpcutil"), 1, true),
            (broadcast("discovery"), 1, false),
            (directed(), MANY_NODES, true),
            (directed(), MANY_NODES - 1, false),
            (Target::Service { agent: "registry".to_owned() }, MANY_NODES, false),
        ] {
            let mut audience = Audience::default();
            audience.on_published(&target, messages, NOW);
            assert_eq!(audience.may_be_many(NOW), expected, "{target:?}, {messages}");
            assert!(!audience.may_be_many(NOW + WINDOW));
        }
    }

    #[test]
    fn recent_discovery_has_shown_the_nodes() {
        let mut audience = Audience::default();
        audience.on_published(&broadcast("discovery"), 1, NOW);
        audience.on_published(&directed(), 1000, NOW);
        assert!(!audience.may_be_many(NOW));

        audience.on_published(&directed(), 1000, NOW + WINDOW);
        assert!(audience.may_be_many(NOW + WINDOW));
    }
}
