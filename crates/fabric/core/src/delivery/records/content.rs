//! The content of a request, in words that operators understand. Values of inputs are left out,
//! because they may be secret.

use std::cell::OnceCell;

use antiphon_wire::{FactFilter, Filter, Request, Transport};
use serde::{Deserialize, Serialize};

use super::RequestMessage;
use crate::{RegionId, Target};

/// A message that is parsed when its content is first needed.
pub(super) struct ParsedMessage<'a> {
    pub(super) message: RequestMessage<'a>,
    request: OnceCell<Option<Request>>,
}

impl<'a> ParsedMessage<'a> {
    pub(super) fn new(message: RequestMessage<'a>) -> Self {
        Self { message, request: OnceCell::new() }
    }

    /// Returns true if the message is too large to be parsed.
    pub(super) fn is_too_large(&self) -> bool {
        self.message.payload.len() > PAYLOAD_MAX
    }

    /// Returns the request, or `None` if the message is not a valid request, or too large.
    pub(super) fn request(&self) -> Option<&Request> {
        let payload = self.message.payload;
        let parse = || Transport::decode(payload.clone()).ok()?.request().ok();
        let request = || (!self.is_too_large()).then(parse).flatten();
        self.request.get_or_init(request).as_ref()
    }
}

/// Size of the largest message that is read, in bytes.
const PAYLOAD_MAX: usize = 1 << 20;
/// Limit on the conditions of a filter that are kept.
const CONDITIONS_MAX: usize = 8;
/// Longest text that is kept, in characters.
const TEXT_MAX: usize = 80;
/// The agent that runs Puppet tasks.
const TASKS: &str = "bolt_tasks";

/// The content of a request, as its client states it. It is not verified.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct RequestContent {
    /// The region of the client.
    pub from: RegionId,
    /// True if the client speaks to Choria's Federation Broker. Nodes of its own region then get
    /// the request only if the client names that region.
    #[serde(default)]
    pub is_federated: bool,
    /// The caller.
    pub caller: String,
    /// The collective.
    pub collective: String,
    /// The agent.
    pub agent: String,
    /// The action; `None` for agents without actions, such as `discovery`.
    pub action: Option<String>,
    /// The Puppet task that the request runs, if any.
    pub task: Option<String>,
    /// The nodes.
    pub nodes: RequestedNodes,
    /// The conditions that the nodes must satisfy, such as `country=uk`.
    pub conditions: Vec<String>,
}

/// The nodes that a request is for.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum RequestedNodes {
    /// All nodes that satisfy the conditions.
    All,
    /// Nodes by name.
    Named {
        /// The name of the first node.
        first: String,
        /// The number of nodes. `None` if each node gets a message of its own: then it is the
        /// number of messages.
        count: Option<u64>,
    },
    /// One node that runs the service.
    Service,
}

impl RequestContent {
    /// Reads a message. Returns `None` if it is not a valid request, or too large.
    pub(super) fn read(message: &ParsedMessage<'_>) -> Option<Self> {
        let RequestMessage { from, target, is_federated, .. } = message.message;
        let request = message.request()?;
        let head = &request.head;
        let task = if head.agent.as_str() == TASKS { request.task() } else { None };
        Some(Self {
            from: from.clone(),
            is_federated,
            caller: head.caller.to_string(),
            collective: head.collective.to_string(),
            agent: head.agent.to_string(),
            action: request.action().ok().map(|action| cut(&action)),
            task: task.map(|task| cut(&task)),
            nodes: nodes(target, request),
            conditions: conditions(request),
        })
    }

    /// Returns true if the request is for the agent that runs Puppet tasks.
    pub(super) fn is_for_tasks(&self) -> bool {
        self.agent == TASKS
    }

    /// Returns the estimated size in bytes.
    pub(super) fn bytes(&self) -> usize {
        let texts = [&self.caller, &self.collective, &self.agent].into_iter();
        let texts = texts.chain(&self.action).chain(&self.task).chain(&self.conditions);
        size_of::<Self>() + texts.map(|text| size_of::<String>() + text.len()).sum::<usize>()
    }
}

fn nodes(target: &Target, request: &Request) -> RequestedNodes {
    let names = &request.filter.identity;
    match target {
        Target::Directed { identities } => {
            let first = identities.first().map(|name| cut(name)).unwrap_or_default();
            RequestedNodes::Named { first, count: None }
        }
        Target::Service { .. } => RequestedNodes::Service,
        Target::Broadcast { .. } => match names.first() {
            Some(first) if !names.iter().any(|name| is_pattern(name)) => {
                RequestedNodes::Named { first: cut(first), count: Some(names.len() as u64) }
            }
            Some(_) | None => RequestedNodes::All,
        },
    }
}

/// Returns the conditions of the filter, without the names that [`nodes`] returns and without the
/// agent itself, which every client adds.
fn conditions(request: &Request) -> Vec<String> {
    let Filter { fact, class, agent, identity, compound } = &request.filter;
    let own_agent = request.head.agent.as_str();
    let patterns = identity.iter().any(|name| is_pattern(name));
    let names = identity.iter().filter(|_| patterns).map(|name| format!("name {name}"));
    let facts = fact.iter().map(condition);
    let classes = class.iter().map(|class| format!("class {class}"));
    let agents = agent.iter().filter(|agent| *agent != own_agent);
    let agents = agents.map(|agent| format!("agent {agent}"));
    let expressions = compound.iter().map(|group| format!("({})", group.join(" ")));
    let mut all = names.chain(facts).chain(classes).chain(agents).chain(expressions);
    let mut shown: Vec<String> = all.by_ref().take(CONDITIONS_MAX).map(|text| cut(&text)).collect();
    let more = all.count();
    if more > 0 {
        shown.push(format!("{more} more conditions"));
    }
    shown
}

/// Returns a condition on a fact as users write it.
fn condition(FactFilter { fact, operator, value }: &FactFilter) -> String {
    let operator = if operator == "==" { "=" } else { operator };
    format!("{fact}{operator}{value}")
}

/// Returns true for a regular expression.
fn is_pattern(name: &str) -> bool {
    name.starts_with('/')
}

fn cut(text: &str) -> String {
    text.chars().take(TEXT_MAX).collect()
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use antiphon_wire::{
        Agent, CallerId, Collective, NewRequest, NewSecureRequest, NewTransport, RequestId, Version,
    };

    use super::*;
    use crate::model::policy::CallerProof;

    /// Returns the content of a request of region `eu`.
    fn read(agent: &str, target: &Target, filter: &Filter, body: &str) -> RequestContent {
        let request = NewRequest {
            version: Version::V1,
            id: &RequestId::try_from("0".repeat(32)).unwrap(),
            caller: &CallerId::try_from("choria=alice.mcollective").unwrap(),
            sender: "shell.example.net",
            collective: &Collective::try_from("mcollective").unwrap(),
            agent: &Agent::try_from(agent).unwrap(),
            ttl: Duration::from_secs(60),
            time: Duration::ZERO,
            filter,
            message: body.as_bytes(),
        };
        let request = request.encode().unwrap();
        let secure = NewSecureRequest::X509 { request: &request, signature: b"", pubcert: "" };
        let transport = NewTransport {
            version: Version::V1,
            data: &secure.encode().unwrap(),
            reply_to: Some("mcollective.reply.a.b"),
            sender: "shell.example.net",
            seen_by: &[],
            federation: None,
        };
        let (from, payload) = ("eu".parse().unwrap(), transport.encode());
        let message = RequestMessage {
            from: &from,
            target,
            payload: &payload,
            is_federated: false,
            proof: CallerProof::Unasked,
        };
        RequestContent::read(&ParsedMessage::new(message)).unwrap()
    }

    fn broadcast() -> Target {
        Target::Broadcast { agent: "rpcutil".to_owned() }
    }

    #[test]
    fn the_content_has_the_task_and_no_values_of_inputs() {
        let body = r#"{"agent":"bolt_tasks","action":"run_no_wait",
            "data":{"task":"app::restart","input":"{\"password\":\"hunter2\"}"}}"#;
        let target = Target::Directed { identities: vec!["web1".to_owned(), "web2".to_owned()] };
        let content = read("bolt_tasks", &target, &Filter::default(), body);
        assert_eq!(content.task.as_deref(), Some("app::restart"));
        assert_eq!(content.action.as_deref(), Some("run_no_wait"));
        let named = RequestedNodes::Named { first: "web1".to_owned(), count: None };
        assert_eq!(content.nodes, named);
        assert!(!format!("{content:?}").contains("hunter2"));
    }

    #[test]
    fn the_conditions_are_written_as_users_write_them() {
        let fact = |fact: &str, operator: &str, value: &str| FactFilter {
            fact: fact.to_owned(),
            operator: operator.to_owned(),
            value: value.to_owned(),
        };
        let filter = Filter {
            fact: vec![fact("country", "==", "uk"), fact("uptime_days", ">", "30")],
            class: vec!["apache".to_owned()],
            agent: vec!["rpcutil".to_owned(), "puppet".to_owned()],
            identity: vec!["/^web/".to_owned()],
            compound: vec![vec!["os=debian or os=ubuntu".to_owned()]],
        };
        let content = read("rpcutil", &broadcast(), &filter, "ping");
        assert_eq!((content.action, content.nodes), (None, RequestedNodes::All));
        let conditions = [
            "name /^web/",
            "country=uk",
            "uptime_days>30",
            "class apache",
            "agent puppet",
            "(os=debian or os=ubuntu)",
        ];
        assert_eq!(content.conditions, conditions);
    }

    #[test]
    fn a_broadcast_with_names_is_for_named_nodes() {
        let identity = (1..=32).map(|number| format!("web{number}")).collect();
        let filter = Filter { identity, ..Filter::default() };
        let content = read("rpcutil", &broadcast(), &filter, "ping");
        let named = RequestedNodes::Named { first: "web1".to_owned(), count: Some(32) };
        assert_eq!((content.nodes, content.conditions), (named, Vec::new()));
    }

    #[test]
    fn long_filters_are_shortened() {
        let class = vec!["x".repeat(500); CONDITIONS_MAX + 3];
        let content = read("rpcutil", &broadcast(), &Filter { class, ..Filter::default() }, "ping");
        assert_eq!(content.conditions.len(), CONDITIONS_MAX + 1);
        assert_eq!(content.conditions.last().unwrap(), "3 more conditions");
        assert!(content.conditions.iter().all(|text| text.len() <= TEXT_MAX));
    }
}
