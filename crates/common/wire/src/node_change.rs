//! Changes of nodes, read from their events and described for operators.

use crate::fault::Layer;
use crate::id::Identity;
use crate::json::Scanner;
use crate::lifecycle::lifecycle_identity;
use crate::subject::EventSubject;

/// Length of the longest word that is kept, in characters.
const WORD_MAX: usize = 64;

/// A start or stop of a program on a node, or a new state of one of its autonomous agents.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NodeChange {
    /// The node.
    pub node: Identity,
    /// The change, such as "server started". It contains texts of the node.
    pub text: String,
    /// True if a program has stopped.
    pub is_stop: bool,
    /// True for a new state of an agent or a slot of a governor. A node may have many of these.
    pub is_state: bool,
}

impl NodeChange {
    /// Reads an event. Returns `None` for events that are repeated while nothing changes, and for
    /// those without a valid identity.
    pub fn read(subject: &EventSubject, payload: &[u8]) -> Option<Self> {
        let mut tokens = subject.as_str().split('.').skip(1);
        let (text, is_stop) = match (tokens.next()?, tokens.next()?) {
            ("lifecycle", "event") => match (tokens.next()?, tokens.next()?) {
                ("alive", _) => return None,
                ("governor", _) => (governor(payload)?, false),
                ("startup", program) => (format!("{} started", cut(program)), false),
                ("shutdown", program) => (format!("{} stopped", cut(program)), true),
                (other, program) => (format!("{}: {}", cut(program), cut(other)), false),
            },
            ("machine", "transition") => (transition(payload)?, false),
            _ => return None,
        };
        // Events of autonomous agents name their node in the same way.
        let is_state = !subject.as_str().starts_with("choria.lifecycle.")
            || subject.as_str().starts_with("choria.lifecycle.event.governor.");
        Some(Self { node: lifecycle_identity(payload)?, text, is_stop, is_state })
    }
}

/// Returns the new state of an autonomous agent (go-choria `aagent/machine/notifications.go`).
fn transition(payload: &[u8]) -> Option<String> {
    let [agent, from, to] = words(payload, &["machine", "from_state", "to_state"])?;
    Some(format!("{}: {} → {}", agent?, from?, to?))
}

/// Returns what a node did with a slot of a governor (go-choria `lifecycle/governor.go`).
fn governor(payload: &[u8]) -> Option<String> {
    let [name, stage] = words(payload, &["governor", "event_type"])?;
    Some(format!("governor {} of its region: {}", name?, stage?))
}

/// Returns the texts of these keys in the data of an event.
fn words<const N: usize>(
    payload: &[u8],
    keys: &'static [&'static str; N],
) -> Option<[Option<String>; N]> {
    let mut words = [const { None }; N];
    let mut scanner = Scanner::new(Layer::Body, std::str::from_utf8(payload).ok()?);
    let read = scanner.object(&["data"], |_, data| {
        data.object(keys, |key, value| {
            let text = value.text(key)?.map(|word| cut(&word.into_string()));
            if let Some((_, word)) = keys.iter().zip(&mut words).find(|(name, _)| **name == key) {
                *word = text;
            }
            Ok(())
        })?;
        Ok(())
    });
    read.ok().map(|_| words)
}

fn cut(word: &str) -> String {
    word.chars().take(WORD_MAX).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn text(subject: &str, payload: &str) -> Option<String> {
        let subject = EventSubject::try_from(subject).unwrap();
        NodeChange::read(&subject, payload.as_bytes()).map(|change| change.text)
    }

    #[test]
    fn changes_are_described_in_words() {
        let node = r#"{"data":{"identity":"n1.example.net"}}"#;
        let moved = r#"{"data":{"identity":"n1","machine":"backup","transition":"run","from_state":"idle","to_state":"running"}}"#;
        for (subject, payload, expected) in [
            ("choria.lifecycle.event.startup.server", node, "server started"),
            ("choria.lifecycle.event.shutdown.server", node, "server stopped"),
            ("choria.lifecycle.event.upgraded.server", node, "server: upgraded"),
            ("choria.machine.transition", moved, "backup: idle → running"),
            (
                "choria.lifecycle.event.governor.backup",
                r#"{"data":{"identity":"n1","governor":"backup","sequence":3,"event_type":"enter"}}"#,
                "governor backup of its region: enter",
            ),
        ] {
            assert_eq!(text(subject, payload).as_deref(), Some(expected), "{subject}");
        }
    }

    #[test]
    fn repeated_and_unreadable_events_are_no_changes() {
        let node = r#"{"data":{"identity":"n1"}}"#;
        for (subject, payload) in [
            ("choria.lifecycle.event.alive.server", node),
            ("choria.lifecycle.event.governor.backup", node),
            ("choria.machine.watcher.exec.state", node),
            ("choria.machine.transition", node),
            ("mcollective.broadcast.agent.registration", node),
            ("choria.lifecycle.event.startup.server", "{}"),
            ("choria.lifecycle.event.startup.server", "\u{7f}"),
        ] {
            assert_eq!(text(subject, payload), None, "{subject} {payload}");
        }
    }
}
