//! Established links. Each has two ends and two connections.

use std::{collections::VecDeque, time::Duration};

use antiphon_core::{Connection, Control, Event, LinkFact, LinkId, Sequenced};

use crate::{network::Timeout, process::Generation, world::Slot};

/// A link between two gateways, from the view of the network.
#[derive(Debug)]
pub(crate) struct Link {
    /// The end that dialled, then the end that accepted the connection.
    pub(crate) ends: [End; 2],
}

/// One end of a link.
#[derive(Debug)]
pub(crate) struct End {
    pub(crate) slot: Slot,
    pub(crate) generation: Generation,
    /// False if the gateway has closed its end, or if the link was reset.
    pub(crate) open: bool,
    control: Lane,
    data: Lane,
}

/// The messages that one end sends on one connection, in order.
#[derive(Debug)]
pub(crate) struct Lane {
    /// The arrival time of the latest message.
    pub(crate) last_arrival: Duration,
    /// The time from which the bandwidth is available for the next message.
    pub(crate) free_at: Duration,
    /// The messages that wait in the sender's socket while the path is a black hole.
    ///
    /// They are limited by the sender's credit, and to the pings until it closes the link.
    pub(crate) held: VecDeque<LinkMessage>,
    /// The retransmission timeout of the held messages.
    pub(crate) timeout: Timeout,
    /// The number of segments that were sent, including repetitions.
    pub(crate) segments: u64,
    /// The number of repetitions.
    pub(crate) repeated: u64,
}

/// A message on a link. Most messages are pings, so they are stored in a compact form.
#[derive(Clone, Debug)]
pub(crate) enum LinkMessage {
    Ping(Connection, u64),
    Pong(Connection, u64),
    /// A part of a message that takes long to arrive.
    Part(Connection),
    Event(Box<Event>),
}

impl End {
    pub(crate) fn new(slot: Slot, generation: Generation, since: Duration) -> Self {
        let lane = || Lane {
            last_arrival: since,
            free_at: since,
            held: VecDeque::new(),
            timeout: Timeout::INITIAL,
            segments: 0,
            repeated: 0,
        };
        Self { slot, generation, open: true, control: lane(), data: lane() }
    }

    /// Returns the counts of TCP for both connections.
    pub(crate) fn segments(&self, link: LinkId) -> LinkFact {
        let sent = self.control.segments + self.data.segments;
        LinkFact::Segments { link, sent, repeated: self.control.repeated + self.data.repeated }
    }

    pub(crate) fn lane(&mut self, connection: Connection) -> &mut Lane {
        match connection {
            Connection::Control => &mut self.control,
            Connection::Data => &mut self.data,
        }
    }
}

impl Link {
    /// Returns the index of the end that belongs to this gateway.
    pub(crate) fn side(&self, slot: Slot) -> Option<usize> {
        self.ends.iter().position(|end| end.slot == slot)
    }

    pub(crate) fn end(&mut self, side: usize) -> &mut End {
        let [first, second] = &mut self.ends;
        if side == 0 { first } else { second }
    }

    pub(crate) fn other(&mut self, side: usize) -> &mut End {
        self.end(1 - side)
    }

    fn is_over(&self) -> bool {
        self.ends.iter().all(|end| !end.open)
    }
}

/// All links, by id.
#[derive(Debug, Default)]
pub(crate) struct Links {
    /// The links, in the order of their ids, which start at 1. `None` for a link that was removed.
    all: Vec<Option<Link>>,
}

impl Links {
    pub(crate) fn open(&mut self, ends: [End; 2]) -> LinkId {
        self.all.push(Some(Link { ends }));
        LinkId(self.all.len() as u64)
    }

    pub(crate) fn get(&mut self, id: LinkId) -> Option<&mut Link> {
        self.all.get_mut(index(id)?)?.as_mut()
    }

    /// Removes a link if both of its ends are closed.
    pub(crate) fn tidy(&mut self, id: LinkId) {
        if let Some(place) = index(id).and_then(|at| self.all.get_mut(at)) {
            place.take_if(|link| link.is_over());
        }
    }

    /// Returns the links with an end at this gateway.
    pub(crate) fn of(&self, slot: Slot) -> Vec<LinkId> {
        self.those(|link| link.side(slot).is_some())
    }

    /// Returns the links between two gateways.
    pub(crate) fn between(&self, a: Slot, b: Slot) -> Vec<LinkId> {
        self.those(|link| link.side(a).is_some() && link.side(b).is_some())
    }

    fn those(&self, meant: impl Fn(&Link) -> bool) -> Vec<LinkId> {
        let standing = (1..).zip(&self.all).filter_map(|(id, link)| Some((id, link.as_ref()?)));
        standing.filter(|(_, link)| meant(link)).map(|(id, _)| LinkId(id)).collect()
    }
}

fn index(id: LinkId) -> Option<usize> {
    usize::try_from(id.0.checked_sub(1)?).ok()
}

impl LinkMessage {
    /// Returns the event for the machine at the other end.
    pub(crate) fn into_event(self, link: LinkId) -> Event {
        match self {
            Self::Ping(connection, nonce) => {
                Event::Link(LinkFact::Ping { link, connection, nonce })
            }
            Self::Pong(connection, nonce) => {
                Event::Link(LinkFact::Pong { link, connection, nonce })
            }
            Self::Part(connection) => Event::Link(LinkFact::Heard { link, connection }),
            Self::Event(event) => *event,
        }
    }

    /// Returns the approximate size on the wire, in bytes, including headers.
    pub(crate) fn size(&self) -> u64 {
        const HEADERS: u64 = 64;
        let Self::Event(event) = self else { return HEADERS + 32 };
        if let Event::Link(LinkFact::Frame { arrived: Sequenced { weight, .. }, .. }) = **event {
            HEADERS + weight
        } else if let Event::Link(LinkFact::FromPeer { message: Control::Ack(_), .. }) = **event {
            HEADERS + 32
        } else {
            HEADERS + 512
        }
    }

    pub(crate) fn is_frame(&self) -> bool {
        matches!(self, Self::Event(event) if matches!(**event, Event::Link(LinkFact::Frame { .. })))
    }
}
