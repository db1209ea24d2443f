//! An entry of the audit log that is not written yet, and what it keeps of a request's messages.

use std::time::Duration;

use antiphon_wire::{FaultKind, Request, RequestHead, Transport};
use bytes::Bytes;

use crate::{
    AuditSettings, AuditedContent, AuditedRequest, AuditedTarget, BodyFault, RequestContent,
    RequestedNodes, Target,
    delivery::records::{ParsedMessage, RequestMessage},
    model::{audit_names::node_name, policy::CallerProof},
};

/// Limit on the inputs in an entry, in bytes.
const INPUT_BYTES_MAX: usize = 64 << 10;
/// Limit on the memory of an entry, in bytes. Further messages get another entry.
const BYTES_MAX: usize = 4 << 20;
/// The agent whose requests have no action.
const DISCOVERY: &str = "discovery";
/// The actions of `bolt_tasks` that name a task.
const TASK_ACTIONS: [&str; 3] = ["download", "run_and_wait", "run_no_wait"];

/// An entry that still gathers messages and outcomes.
#[derive(Debug, Default)]
pub(in crate::delivery::records) struct OpenEntry {
    pub(super) entry: AuditedRequest,
    pub(super) due: Option<Duration>,
    /// The message that was added last.
    latest: Option<Latest>,
    names: Vec<String>,
    /// The size of the names in memory, in bytes.
    name_bytes: usize,
}

#[derive(Debug)]
struct Latest {
    payload: Bytes,
    /// The agent's payload, if the request could be read.
    body: Option<Bytes>,
    is_directed: bool,
}

impl OpenEntry {
    pub(super) fn new(request: &str) -> Self {
        let entry = AuditedRequest { request: request.to_owned(), ..AuditedRequest::default() };
        Self { entry, ..Self::default() }
    }

    /// Returns true if a message has been added.
    pub(super) fn has_message(&self) -> bool {
        self.latest.is_some()
    }

    /// Returns the size in memory, in bytes.
    pub(super) fn bytes(&self) -> usize {
        let size = |Latest { payload, body, .. }: &Latest| {
            payload.len() + body.as_ref().map_or(0, Bytes::len)
        };
        let first = self.entry.first_message.as_ref().map_or(0, Bytes::len);
        self.name_bytes + first + self.latest.as_ref().map_or(0, size)
    }

    /// Returns true if the message belongs in this entry. Clients may use an id more than once.
    pub(super) fn takes(&self, message: &ParsedMessage<'_>, settings: AuditSettings) -> bool {
        let Some(latest) = &self.latest else { return true };
        let RequestMessage { payload, target, .. } = message.message;
        if latest.is_directed != is_directed(target) || self.name_bytes > BYTES_MAX {
            return false;
        }
        if latest.payload == *payload {
            return true;
        }
        // A client signs each batch or group of nodes again, with another time or filter.
        let reply_to = |payload: &Bytes| {
            Transport::decode(payload.clone()).ok()?.reply_to().map(str::to_owned)
        };
        let is_same = |request: &Request| {
            latest.body.as_ref() == Some(&request.message)
                && request.head.id.as_str() == self.entry.request
        };
        let is_same_content = |(ours, other): (&AuditedContent, AuditedContent)| {
            *ours == AuditedContent { request_time: ours.request_time, ..other }
        };
        let ours = self.entry.content.as_ref();
        latest.is_directed
            && message.request().is_some_and(is_same)
            && reply_to(&latest.payload) == reply_to(payload)
            && ours.zip(describe(message, settings).map(|all| all.1)).is_some_and(is_same_content)
    }

    /// Adds the content and the nodes of a message, without counting it.
    pub(super) fn add(&mut self, message: &ParsedMessage<'_>, settings: AuditSettings) {
        let RequestMessage { payload, target, .. } = message.message;
        match &mut self.latest {
            Some(latest) => latest.payload = payload.clone(),
            None => self.begin(message, settings),
        }
        if let Target::Directed { identities } = target {
            self.add_names(identities);
        }
    }

    /// Returns the entry for the log.
    pub(super) fn finish(self) -> AuditedRequest {
        let Self { mut entry, names, .. } = self;
        let count = names.len() as u64;
        entry.add_nodes(names, count);
        entry
    }

    fn begin(&mut self, message: &ParsedMessage<'_>, settings: AuditSettings) {
        let RequestMessage { payload, target, .. } = message.message;
        let (request, is_directed) = (message.request(), is_directed(target));
        let body = request.map(|request| request.message.clone());
        self.latest = Some(Latest { payload: payload.clone(), body, is_directed });
        let Some((head, content)) = describe(message, settings) else { return };
        // Nodes log the id in the signed request. A frame of another region may state another one.
        self.entry.request = head.id.to_string();
        if let Some(request) = request
            && content.target == AuditedTarget::Named
            && !is_directed
        {
            self.add_names(&request.filter.identity);
        }
        self.entry.content = Some(content);
        self.entry.first_message = Some(payload.clone());
    }

    fn add_names(&mut self, names: &[String]) {
        for name in names.iter().map(|name| node_name(name)) {
            self.name_bytes += size_of::<String>() + name.len();
            self.names.push(name);
        }
    }
}

fn is_directed(target: &Target) -> bool {
    matches!(target, Target::Directed { .. })
}

/// Returns the head and the content of a request, or `None` if not even its head is valid.
fn describe(
    message: &ParsedMessage<'_>,
    settings: AuditSettings,
) -> Option<(RequestHead, AuditedContent)> {
    let RequestMessage { target, payload, proof, .. } = message.message;
    let of_head = |head: &RequestHead| AuditedContent {
        caller: head.caller.to_string(),
        signature: Some(proof).filter(|proof| *proof != CallerProof::Unasked),
        request_time: head.time.as_secs(),
        collective: head.collective.to_string(),
        agent: head.agent.to_string(),
        ..AuditedContent::default()
    };
    let Some((request, content)) = message.request().zip(RequestContent::read(message)) else {
        let head = Transport::decode(payload.clone()).ok()?.request_head().ok()?;
        let target = match target {
            Target::Broadcast { .. } => AuditedTarget::All,
            Target::Service { .. } => AuditedTarget::Service,
            Target::Directed { .. } => AuditedTarget::Named,
        };
        let body = if message.is_too_large() { BodyFault::TooLarge } else { BodyFault::Unreadable };
        let content = AuditedContent { target, body: Some(body), ..of_head(&head) };
        return Some((head, content));
    };
    let body = body_fault(request, &content);
    let (inputs, data_bytes) = if settings.inputs { inputs(request) } else { (None, 0) };
    let content = AuditedContent {
        sender: Some(node_name(&request.sender)),
        action: content.action,
        task: content.task,
        body,
        target: match content.nodes {
            RequestedNodes::All => AuditedTarget::All,
            RequestedNodes::Service => AuditedTarget::Service,
            RequestedNodes::Named { .. } => AuditedTarget::Named,
        },
        conditions: content.conditions,
        inputs,
        data_bytes,
        ..of_head(&request.head)
    };
    Some((request.head.clone(), content))
}

/// Returns the reason why the action or the task of a request is unknown. Nodes may still run it.
fn body_fault(request: &Request, content: &RequestContent) -> Option<BodyFault> {
    match &content.action {
        Some(action) => {
            let names_task = content.is_for_tasks() && TASK_ACTIONS.contains(&action.as_str());
            (names_task && content.task.is_none()).then_some(BodyFault::Unreadable)
        }
        None if request.action().is_err_and(|error| error.kind() == FaultKind::AmbiguousKey) => {
            Some(BodyFault::Ambiguous)
        }
        None => (content.agent != DISCOVERY).then_some(BodyFault::Unreadable),
    }
}

/// Returns the inputs. If they are too large or cannot be parsed, returns the beginning of their
/// text, and their size.
fn inputs(request: &Request) -> (Option<serde_json::Value>, u64) {
    let Some(mut text) = request.inputs() else { return (None, 0) };
    let size = text.len();
    if size <= INPUT_BYTES_MAX
        && let Ok(inputs) = serde_json::from_str(&text)
    {
        return (Some(inputs), 0);
    }
    let end = (0..=INPUT_BYTES_MAX.min(size)).rev().find(|at| text.is_char_boundary(*at));
    text.truncate(end.unwrap_or(0));
    (Some(text.into()), size as u64)
}
