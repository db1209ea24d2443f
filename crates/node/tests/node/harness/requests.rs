//! Recorded requests, checked as a node checks them.

use std::sync::Arc;
use std::time::Duration;

use antiphon_identity::OtherCas;
use antiphon_identity::v1::CallerLists;
use antiphon_node::inventory::Inventory;
use antiphon_node::processor::{Accepted, Rules, Verdict};
use antiphon_node::security::{Callers, Security};
use bytes::Bytes;
use serde_json::json;

use super::vectors::{self, Message};

pub(crate) fn rules(identity: &str, collective: &str, security: Security) -> Rules {
    Rules {
        identity: identity.to_owned(),
        collectives: vec![collective.try_into().unwrap()],
        agents: ["bolt_tasks", "choria_util", "discovery", "rpcutil", "shell"]
            .map(str::to_owned)
            .to_vec(),
        security,
    }
}

pub(crate) fn v1_security() -> Security {
    let callers =
        Callers::load(&vectors::key("ca.pem"), OtherCas::Trusted, CallerLists::default()).unwrap();
    Security::V1(Arc::new(callers))
}

/// Returns the requests in a recording that the node accepts.
pub(crate) fn accepted(rules: &Rules, messages: &[Message]) -> Vec<Accepted> {
    let inventory = Inventory { facts: Arc::new(json!({})), ..Inventory::default() };
    let requests = messages.iter().filter(|message| {
        message.subject.contains(".broadcast.agent.") || message.subject.contains(".node.")
    });
    let checked = requests.map(|message| {
        let now = Duration::from_millis(message.at_ms);
        match rules.check(Bytes::from(message.payload.clone()), &inventory, now) {
            Verdict::Run(accepted) => *accepted,
            Verdict::Refuse { reason, detail } => {
                panic!("{}: {reason}: {detail}", message.subject)
            }
        }
    });
    checked.collect()
}
