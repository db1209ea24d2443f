//! The subjects of events: messages that nodes publish on their own and that need no answer.

use serde::{Deserialize, Serialize};

use super::legal_publish_subject;
use crate::id::Collective;
use crate::token_id;

/// The kind of an event.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum EventKind {
    /// A program has started, has stopped or is still alive (go-choria `lifecycle/`).
    Lifecycle,
    /// An autonomous agent or one of its watchers has another state (go-choria `aagent/`).
    Machine,
    /// The facts and other data that a node publishes at regular intervals (go-choria
    /// `server/registration/`).
    Registration,
}

token_id!(
    /// The subject of an event. Its [`kind`](Self::kind) is known.
    EventSubject,
    "the subject of an event",
    |text| kind_of(text).map(drop).ok_or("a subject of lifecycle, machine or registration events")
);

impl EventKind {
    /// All kinds.
    pub const ALL: [Self; 3] = [Self::Lifecycle, Self::Machine, Self::Registration];

    /// Returns the word that configurations and gateways use.
    pub const fn label(self) -> &'static str {
        match self {
            Self::Lifecycle => "lifecycle",
            Self::Machine => "machine",
            Self::Registration => "registration",
        }
    }

    /// Returns the kind with this label, or `None` for a label that only a newer release knows.
    pub fn from_label(label: &str) -> Option<Self> {
        Self::ALL.into_iter().find(|kind| kind.label() == label)
    }

    /// Returns the NATS subjects of all events of this kind, with wildcards. There are none for
    /// registration data, because its subject is that of a request to an agent.
    pub const fn subjects(self) -> &'static [&'static str] {
        match self {
            Self::Lifecycle => &["choria.lifecycle.event.>"],
            Self::Machine => &["choria.machine.transition", "choria.machine.watcher.>"],
            Self::Registration => &[],
        }
    }
}

impl EventSubject {
    /// Returns the kind of the event.
    pub fn kind(&self) -> EventKind {
        kind_of(self.as_str()).expect("a subject without a kind is not legal")
    }

    /// Returns the collective of registration data. Other events belong to none.
    pub fn collective(&self) -> Option<&str> {
        self.as_str().strip_suffix(REGISTRATION)
    }
}

/// The end of the subject of registration data, after the collective.
const REGISTRATION: &str = ".broadcast.agent.registration";

fn kind_of(subject: &str) -> Option<EventKind> {
    let kind = if subject.starts_with("choria.lifecycle.event.") {
        EventKind::Lifecycle
    } else if subject == "choria.machine.transition"
        || subject.starts_with("choria.machine.watcher.")
    {
        EventKind::Machine
    } else {
        let collective = subject.strip_suffix(REGISTRATION)?;
        Collective::is_legal(collective).then_some(EventKind::Registration)?
    };
    legal_publish_subject(subject).is_ok().then_some(kind)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn events_are_known_by_their_subjects() {
        for (subject, kind, collective) in [
            ("choria.lifecycle.event.startup.server", EventKind::Lifecycle, None),
            ("choria.lifecycle.event.governor.backup.done", EventKind::Lifecycle, None),
            ("choria.machine.transition", EventKind::Machine, None),
            ("choria.machine.watcher.exec.state", EventKind::Machine, None),
            ("choria.broadcast.agent.registration", EventKind::Registration, Some("choria")),
            ("ops.broadcast.agent.registration", EventKind::Registration, Some("ops")),
        ] {
            let event = EventSubject::try_from(subject).unwrap();
            assert_eq!((event.kind(), event.collective()), (kind, collective), "{subject}");
        }
    }

    #[test]
    fn other_subjects_are_no_events() {
        for subject in [
            "",
            "choria.lifecycle.event.",
            "choria.lifecycle.event.>",
            "choria.lifecycle.event.a b",
            "choria.machine.transition.x",
            "choria.machine.watcher",
            "acme.machine.transition",
            "a.b.broadcast.agent.registration",
            ".broadcast.agent.registration",
            "*.broadcast.agent.registration",
            "mcollective.broadcast.agent.registrations",
            "mcollective.node.registration",
        ] {
            assert!(EventSubject::try_from(subject).is_err(), "{subject:?}");
        }
    }

    #[test]
    fn labels_can_be_parsed() {
        for kind in EventKind::ALL {
            assert_eq!(EventKind::from_label(kind.label()), Some(kind));
        }
        assert_eq!(EventKind::from_label("executor"), None);
    }
}
