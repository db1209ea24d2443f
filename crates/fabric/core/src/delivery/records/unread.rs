//! Reads the content of requests after their messages have been sent on.
//!
//! Only operators need the content, so no message waits for it: a record first keeps the message,
//! and its content is read at the next tick.

use bytes::Bytes;

use super::{ParsedMessage, RecordId, Records, RequestContent, RequestMessage};
use crate::{RegionId, Target, model::policy::CallerProof};

/// Limit on the messages that wait for the next tick. When it is reached, all are read at once.
const MESSAGES_MAX: usize = 64;
/// The same limit for their sizes, in bytes.
const BYTES_MAX: usize = 1 << 20;

/// The content of a request, or the message that it can be read from.
#[derive(Debug)]
pub(super) enum Content {
    /// No valid message of the request passed this gateway.
    Unknown,
    /// The first message, which is not read yet.
    Unread(Box<FirstMessage>),
    /// The content.
    Known(RequestContent),
}

/// The parts of a message that its content is read from.
#[derive(Debug)]
pub(super) struct FirstMessage {
    from: RegionId,
    target: Target,
    payload: Bytes,
    is_federated: bool,
}

/// The records whose first message is not read yet. Limits: [`MESSAGES_MAX`] and [`BYTES_MAX`],
/// which one message may exceed.
#[derive(Debug, Default)]
pub(super) struct Unread {
    records: Vec<RecordId>,
    bytes: usize,
}

impl Unread {
    #[cfg(test)]
    pub(super) fn len(&self) -> usize {
        self.records.len()
    }
}

impl Content {
    /// Returns the content, and reads the message for it if necessary.
    pub(super) fn get(&self) -> Option<RequestContent> {
        match self {
            Self::Unknown => None,
            Self::Unread(message) => message.read(),
            Self::Known(content) => Some(content.clone()),
        }
    }
}

impl FirstMessage {
    fn new(message: &RequestMessage<'_>) -> Self {
        let target = match message.target {
            // The content names only the first node.
            Target::Directed { identities } => {
                Target::Directed { identities: identities.first().cloned().into_iter().collect() }
            }
            other @ (Target::Broadcast { .. } | Target::Service { .. }) => other.clone(),
        };
        let (from, payload) = (message.from.clone(), message.payload.clone());
        Self { from, target, payload, is_federated: message.is_federated }
    }

    fn read(&self) -> Option<RequestContent> {
        let message = RequestMessage {
            from: &self.from,
            target: &self.target,
            payload: &self.payload,
            is_federated: self.is_federated,
            proof: CallerProof::Unasked,
        };
        RequestContent::read(&ParsedMessage::new(message))
    }
}

impl Records {
    /// Notes the message of a request, unless its record has one already. With an audit log, the
    /// message is read at once, because its entry needs it parsed too.
    pub(super) fn describe(&mut self, id: RecordId, message: &ParsedMessage<'_>) {
        let Some(record) = self.records.get_mut(&id) else { return };
        if !matches!(record.content, Content::Unknown) {
            return;
        }
        if self.audit.is_some() {
            return self.set_content(id, RequestContent::read(message));
        }
        record.content = Content::Unread(Box::new(FirstMessage::new(&message.message)));
        self.unread.records.push(id);
        self.unread.bytes += message.message.payload.len();
        if self.unread.records.len() >= MESSAGES_MAX || self.unread.bytes >= BYTES_MAX {
            self.read_contents();
        }
    }

    /// Reads the messages that were noted since the last call.
    pub(crate) fn read_contents(&mut self) {
        for id in std::mem::take(&mut self.unread).records {
            let record = self.records.get(&id);
            let Some(Content::Unread(message)) = record.map(|record| &record.content) else {
                continue;
            };
            let content = message.read();
            self.set_content(id, content);
        }
    }

    fn set_content(&mut self, id: RecordId, content: Option<RequestContent>) {
        let Some(record) = self.records.get_mut(&id) else { return };
        let grown = content.as_ref().map_or(0, RequestContent::bytes);
        record.content = content.map_or(Content::Unknown, Content::Known);
        self.grow(id, grown);
    }
}
