use super::*;
use crate::{
    Accept, Connection, Open,
    testing::{config, hello},
};

const FIRST: LinkId = LinkId(1);
const SECOND: LinkId = LinkId(2);
const START: Duration = Duration::ZERO;

impl Peer {
    /// Gives the peer an open link, without a handshake.
    pub(crate) fn connect(&mut self, link: LinkId, now: Duration) {
        self.link = Some(Link { phase: Phase::Open, ..Link::new(link, None, now) });
    }

    pub(crate) fn assume_round_trip(&mut self, trip: Duration) {
        self.window.on_round_trip(trip);
    }
}

fn link_up(peer: &mut Peer, link: LinkId, incarnation: u64, now: Duration) -> Vec<Action> {
    let hello = hello("us", "us-1", incarnation);
    peer.on_link_up(Link::new(link, None, now), hello, &Periods::default())
}

fn accept(peer: &mut Peer, now: Duration) -> Vec<Action> {
    let accept = Accept { epoch: Epoch(1), next: Some(0), granted: 1000 };
    peer.on_accept(accept, &config("eu", "eu-1"), now).unwrap().unwrap()
}

fn linked() -> Peer {
    let mut peer = Peer::new(hello("us", "us-1", 1), Epoch(1), START);
    link_up(&mut peer, FIRST, 1, START);
    accept(&mut peer, START);
    peer
}

#[test]
fn handover_keeps_the_old_link_until_the_new_one_is_open() {
    let mut peer = linked();

    let actions = link_up(&mut peer, SECOND, 1, START);

    assert_eq!(actions, [send(SECOND, Control::Open(peer.outbox().open_message()))]);
    assert!(peer.takes_frames() && peer.open_link().is_none());
    assert_eq!(accept(&mut peer, START), [close(FIRST, REPLACED)]);
    assert_eq!(peer.open_link(), Some(SECOND));
    assert!(peer.had_link(FIRST));
}

#[test]
fn handover_after_a_silence_waits_for_late_receipts() {
    let mut peer = linked();
    let periods = Periods::default();
    let now = Duration::from_secs(30);
    assert!(peer.review_health(None, &periods, now));

    link_up(&mut peer, SECOND, 1, now);

    assert_eq!(accept(&mut peer, now), []);
    assert_eq!(peer.end_handover(now + periods.link_close), Some(close(FIRST, REPLACED)));
}

#[test]
fn restart_ends_the_link_the_drain_and_the_epoch_of_the_old_process() {
    let mut peer = linked();
    let resumed = Open { epoch: Epoch(7), base: 0, fresh: false };
    peer.on_open(Open { fresh: true, ..resumed }, 1000);
    assert_eq!(peer.on_open(resumed, 1000).next, Some(0));
    peer.on_drain();

    let actions = link_up(&mut peer, SECOND, 2, START);

    assert_eq!(actions.first(), Some(&close(FIRST, REPLACED)));
    assert!(!peer.is_adjacent() && !peer.is_draining());
    assert_eq!(peer.on_open(resumed, 1000).next, None);
}

#[test]
fn rival_counts_only_if_the_current_link_is_still_heard() {
    let mut peer = linked();
    let later = IN_FLIGHT * 2;
    assert!(!peer.note_rival(Incarnation(0), START));
    assert!(!peer.note_rival(Incarnation(0), later));

    peer.on_heard(Connection::Control, later);

    assert!(peer.note_rival(Incarnation(0), later));
}

#[test]
fn lost_link_is_dated_from_its_silence() {
    let mut peer = linked();
    let periods = Periods::default();
    let [silent, closed] = [30, 60].map(Duration::from_secs);
    peer.review_health(None, &periods, silent);

    peer.on_link_down("reset".to_owned(), closed);

    assert_eq!(peer.given_up(&periods, closed), None);
    let due = peer.next_deadline(&periods).unwrap();
    assert_eq!(peer.given_up(&periods, due), Some((silent, "reset".to_owned())));
}
