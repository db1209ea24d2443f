//! The tests for the subjects that a gateway will use. No agent, node or client reacts to them.
//!
//! Subscriptions are tested in the gateway's own queue groups, because permissions may depend on
//! the group. Wildcards are replaced by names that do not exist, because a subscription to the real
//! subject would take messages away from other gateways of the region. Subjects without wildcards
//! are tested without a group, where every subscriber gets a copy. They are tested in their group
//! ([`SubscriptionTest::exclusive_group`]) only if no other gateway of the region is running.
//!
//! Requests are published for an agent and a node that do not exist, with the mark that makes
//! gateways ignore them. Replies are published on a subject without subscribers. Events have a type
//! that does not exist, and Choria's tools ignore them. There is no test for
//! `choria.machine.transition`, because programs would take any message there for an event.
//!
//! One result can be wrong: if the permissions allow exactly the real wildcard, but none of the
//! subjects that it matches, the test reports a denial.

use std::collections::BTreeSet;

use antiphon_core::STARTUP_SUBJECT;
use antiphon_wire::Collective;

use crate::config::Config;

/// A name that no agent, node or client has.
const UNUSED_NAME: &str = "antiphon_check";
/// The end of a reply subject that no client has: the digest of a caller and a request id.
const UNUSED_REPLY: &str = "00000000000000000000000000000000.00000000000000000000000000000000";

/// A subscription to test.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct SubscriptionTest {
    /// The subject to subscribe to.
    pub subject: String,
    /// The queue group.
    pub group: Option<String>,
    /// The queue group that the gateway will use, if it may be tested only while no other gateway
    /// of the region is running. Permissions may allow the subject only in this group.
    pub exclusive_group: Option<String>,
    /// The subject that the gateway will subscribe to.
    pub real_subject: String,
}

/// A publication to test.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct PublicationTest {
    /// The subject to publish on.
    pub subject: String,
    /// The subjects that the gateway will publish on.
    pub real_subject: String,
}

/// Returns a test for each subscription of the gateway.
pub fn subscriptions(config: &Config) -> BTreeSet<SubscriptionTest> {
    let ours = format!("antiphon_{}", config.fabric);
    let mut tries = BTreeSet::new();
    let mut add = |subject: String, group: Option<&str>, real_subject: String| {
        let group = group.map(str::to_owned);
        tries.insert(SubscriptionTest { subject, group, exclusive_group: None, real_subject });
    };
    let mut exact = Vec::new();
    for collective in &config.export {
        // Observed requests are taken from no other subscriber, so they need no group.
        let is_observed =
            config.observe.as_ref().is_some_and(|observed| observed.contains(collective));
        let group = (!is_observed).then_some(ours.as_str());
        for kind in ["broadcast.agent", "broadcast.service"] {
            let (subject, all) =
                (format!("{collective}.{kind}.{UNUSED_NAME}"), format!("{collective}.{kind}.*"));
            add(subject, group, all);
        }
        // Two tokens, because identities are host names.
        let subject = format!("{collective}.node.{UNUSED_NAME}.{UNUSED_NAME}");
        add(subject, group, format!("{collective}.node.>"));
        exact.push((reply_subject(config, collective), Some(ours.clone())));
    }
    for subject in config.events.send.iter().flat_map(|kind| kind.subjects()) {
        match subject.strip_suffix('>') {
            Some(start) => {
                add(format!("{start}{UNUSED_NAME}"), Some(&ours), (*subject).to_owned());
            }
            None => exact.push(((*subject).to_owned(), Some(ours.clone()))),
        }
    }
    let names = config.federation.keys();
    // Choria's Federation Broker may be in that group, and it sends no beacons.
    exact.extend(names.map(|name| (format!("choria.federation.{name}.federation"), None)));
    let beacons = format!("antiphon.beacon.{}.*.*", config.fabric);
    add(beacons.clone(), None, beacons);
    if config.hints.lifecycle {
        add(STARTUP_SUBJECT.to_owned(), None, STARTUP_SUBJECT.to_owned());
    }
    tries.extend(exact.into_iter().map(|(subject, exclusive_group)| SubscriptionTest {
        real_subject: subject.clone(),
        subject,
        group: None,
        exclusive_group,
    }));
    tries
}

/// Returns a test for each publication of the gateway, except for its beacon.
pub fn publications(config: &Config) -> BTreeSet<PublicationTest> {
    let mut tries = BTreeSet::new();
    let mut add = |subject: String, real_subject: String| {
        tries.insert(PublicationTest { subject, real_subject });
    };
    for collective in &config.export {
        for kind in ["broadcast.agent", "broadcast.service"] {
            let all = format!("{collective}.{kind}.*");
            add(format!("{collective}.{kind}.{UNUSED_NAME}"), all);
        }
        add(
            format!("{collective}.node.{UNUSED_NAME}.{UNUSED_NAME}"),
            format!("{collective}.node.>"),
        );
        add(format!("{collective}.reply.{UNUSED_REPLY}"), format!("{collective}.reply.>"));
    }
    let received = config.events.receive.kinds.iter().flat_map(|kind| kind.subjects());
    for subject in received.filter(|subject| subject.ends_with('>')) {
        add(concrete(subject), (*subject).to_owned());
    }
    for pattern in &config.reply_subjects {
        add(concrete(pattern), pattern.clone());
    }
    tries
}

fn reply_subject(config: &Config, collective: &Collective) -> String {
    let template = config.reply_template.replace("{region}", config.region.as_str());
    template.replace("{collective}", collective.as_str())
}

/// Returns a subject that the pattern matches.
fn concrete(pattern: &str) -> String {
    let tokens = pattern
        .split('.')
        .map(|token| if matches!(token, "*" | ">") { UNUSED_NAME } else { token });
    tokens.collect::<Vec<_>>().join(".")
}

#[cfg(test)]
mod tests {
    use antiphon_core::{Action, BrokerInfo, Event, Gateway, Incarnation, Now};

    use super::*;
    use crate::testing::Authority;

    fn config() -> Config {
        let authority = Authority::new();
        let tls = authority.issue("gw", &["antiphon://acme/eu/eu-1"], &[]);
        let path = |path: &std::path::Path| format!("{:?}", path.display().to_string());
        let tls = format!(
            "{{ certificate = {}, key = {}, ca = {} }}",
            path(&tls.certificate),
            path(&tls.key),
            path(&tls.ca)
        );
        let text = format!(
            "fabric = \"acme\"\nregion = \"eu\"\n[broker]\nservers = [\"nats://localhost\"]\n\
             [link]\nlisten = \"127.0.0.1:0\"\nadvertise = \"eu-1.example.net:7440\"\ntls = {tls}\n\
             [export]\ncollectives = [\"mcollective\", \"choria\"]\nreply_subjects = [\"r.*.>\"]\n\
             [federation]\nnames = {{ london = \"eu\" }}\n\
             [events]\nsend = [\"lifecycle\", \"machine\", \"registration\"]\n\
             [events.receive]\nkinds = [\"lifecycle\", \"machine\", \"registration\"]\n"
        );
        let file = authority.folder().join("gateway.toml");
        std::fs::write(&file, text).unwrap();
        crate::config::check(&file).unwrap()
    }

    #[test]
    fn every_subscription_of_the_state_machine_is_tested() {
        let config = config();
        let mut gateway = Gateway::new(config.core(Incarnation(1)), 1, Now::default());
        let later = Now { mono: std::time::Duration::from_secs(60), ..Now::default() };
        let mut actions = gateway.handle(Event::BrokerUp(BrokerInfo::default()), Now::default());
        actions.extend(gateway.handle(Event::Tick, later));
        let wanted: BTreeSet<String> = actions
            .into_iter()
            .filter_map(|action| {
                let Action::Subscribe { subject, .. } = action else { return None };
                Some(subject)
            })
            .collect();
        assert!(wanted.len() > 6, "{wanted:?}");
        let tried: BTreeSet<String> =
            subscriptions(&config).into_iter().map(|test| test.real_subject).collect();
        assert_eq!(tried, wanted);
    }

    #[test]
    fn publications_of_received_events_are_tested() {
        let tried: BTreeSet<String> =
            publications(&config()).into_iter().map(|test| test.real_subject).collect();
        for subject in ["choria.lifecycle.event.>", "choria.machine.watcher.>"] {
            assert!(tried.contains(subject), "{subject}: {tried:?}");
        }
    }

    #[test]
    fn no_test_uses_a_subject_that_has_a_receiver() {
        let config = config();
        for test in subscriptions(&config).iter().filter(|test| test.group.is_some()) {
            assert!(test.subject.contains(UNUSED_NAME), "{test:?}");
        }
        for test in publications(&config) {
            let unused = test.subject.contains(UNUSED_NAME) || test.subject.ends_with(UNUSED_REPLY);
            assert!(unused && !test.subject.contains(['*', '>']), "{test:?}");
        }
    }
}
