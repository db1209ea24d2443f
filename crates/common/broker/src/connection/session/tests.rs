use std::sync::Arc;

use bytes::Bytes;

use super::*;
use crate::{servers::Servers, stats::Stats};

const ONE: SubscriptionId = SubscriptionId(1);

/// A session with everything that it needs.
struct TestSession {
    session: Session,
    state: AdapterState,
}

impl TestSession {
    fn new() -> Self {
        let servers = ["a:1", "b:2"].map(|url| url.parse().unwrap());
        let mut state =
            AdapterState::new(Servers::new(servers.into(), true, 0), Arc::new(Stats::default()));
        let server = state.servers.take_turn().unwrap();
        let session = Session::new(server, &info(""), None, &mut state);
        Self { session, state }
    }

    fn execute(&mut self, command: BrokerCommand) -> String {
        self.session.execute(command, &mut self.state).unwrap();
        self.written()
    }

    /// Subscribes, and confirms it as the server would.
    fn subscribe(&mut self, id: SubscriptionId) -> String {
        let written = self.execute(subscribe(id));
        self.op(ServerOp::Pong).unwrap();
        written
    }

    /// Returns everything that was written since the last call, with `|` for line ends.
    fn written(&mut self) -> String {
        let written = String::from_utf8(self.session.out.chunk().to_vec()).unwrap();
        self.session.out.advance(written.len());
        written.replace("\r\n", "|")
    }

    fn op(&mut self, op: ServerOp) -> Result<(), Ended> {
        self.session.on_op(op, &mut self.state)
    }

    fn error(&mut self, text: &str) -> Result<(), Ended> {
        self.op(ServerOp::Error(text.to_owned()))
    }

    fn events(&mut self) -> Vec<String> {
        self.state.events.drain(..).map(|event| format!("{event:?}")).collect()
    }
}

fn info(extra: &str) -> Info {
    let json = format!(r#"{{"max_payload":10,"headers":true{extra}}}"#);
    serde_json::from_str(&json).unwrap()
}

fn subscribe(id: SubscriptionId) -> BrokerCommand {
    BrokerCommand::Subscribe { id, subject: "a.>".to_owned(), group: Some("g".to_owned()) }
}

fn publish(subject: &str, payload: &'static str) -> BrokerCommand {
    let payload = Bytes::from_static(payload.as_bytes());
    BrokerCommand::Publish(Publication {
        subject: subject.to_owned(),
        headers: Default::default(),
        payload,
    })
}

fn message(sid: u64) -> ServerOp {
    let (subject, headers) = ("a.b".to_owned(), Bytes::new());
    let payload = Bytes::from_static(b"x");
    ServerOp::Message(ServerMessage { sid, subject, reply: None, headers, payload })
}

fn barrier(id: u64) -> BrokerCommand {
    BrokerCommand::Barrier { id: BarrierId(id) }
}

#[test]
fn a_leave_delivers_until_its_pong() {
    let mut test = TestSession::new();
    assert_eq!(test.subscribe(ONE), "SUB a.> g 1|PING|");
    assert_eq!(test.execute(BrokerCommand::Unsubscribe { id: ONE }), "UNSUB 1|PING|");
    test.op(message(1)).unwrap();
    test.op(ServerOp::Pong).unwrap();
    let events = test.events();
    assert!(events[0].starts_with("Message("), "{events:?}");
    assert_eq!(events[1..], ["Unsubscribed { id: SubscriptionId(1) }"]);
}

#[test]
fn a_leave_of_what_is_not_subscribed_is_done_at_once_and_a_second_one_not_twice() {
    let mut test = TestSession::new();
    assert_eq!(test.execute(BrokerCommand::Unsubscribe { id: ONE }), "");
    assert_eq!(test.events(), ["Unsubscribed { id: SubscriptionId(1) }"]);
    test.subscribe(ONE);
    test.execute(BrokerCommand::Unsubscribe { id: ONE });
    assert_eq!(test.execute(BrokerCommand::Unsubscribe { id: ONE }), "");
    test.op(ServerOp::Pong).unwrap();
    assert_eq!(test.events(), ["Unsubscribed { id: SubscriptionId(1) }"]);
}

#[test]
fn pongs_answer_pings_in_order() {
    let mut test = TestSession::new();
    assert_eq!(test.execute(publish("x", "1")), "PUB x 1|1|");
    assert_eq!(test.execute(barrier(7)), "PING|");
    test.session.on_tick(ServerActivity::Active, &mut test.state).unwrap();
    assert_eq!(test.execute(barrier(8)), "PING|PING|");
    test.op(ServerOp::Pong).unwrap();
    assert_eq!(test.events(), ["BarrierPassed { id: BarrierId(7) }"]);
    test.op(ServerOp::Pong).unwrap();
    assert_eq!(test.events(), [""; 0]);
    test.op(ServerOp::Pong).unwrap();
    assert_eq!(test.events(), ["BarrierPassed { id: BarrierId(8) }"]);
    let surplus = test.op(ServerOp::Pong).unwrap_err();
    assert_eq!(surplus, Ended::Lost("unexpected PONG from the server".to_owned()));
}

#[test]
fn what_cannot_be_published_is_refused_with_its_reason() {
    let mut test = TestSession::new();
    let with_header = |name: &str, value: &str| {
        let headers = [(name.to_owned(), value.to_owned())].into();
        let subject = "x".to_owned();
        BrokerCommand::Publish(Publication { subject, headers, payload: Bytes::new() })
    };
    assert_eq!(test.execute(publish("x.*", "")), "");
    assert_eq!(test.execute(publish("x", "12345678901")), "");
    assert_eq!(test.execute(with_header("a", "b\r\nc: d")), "");
    assert_eq!(test.execute(with_header("a", "b")), "", "headers count as payload");
    let reasons = ["BadSubject", "TooLarge { max_payload: 10 }", "BadHeaders", "TooLarge"];
    for (event, reason) in test.events().iter().zip(reasons) {
        assert!(event.starts_with("PublishRefused") && event.contains(reason), "{event}");
    }
}

#[test]
fn a_server_without_headers_gets_none() {
    let mut test = TestSession::new();
    let plain = serde_json::from_str(r#"{"max_payload":100}"#).unwrap();
    test.op(ServerOp::Info(Box::new(plain))).unwrap();
    let headers = [("a".to_owned(), "b".to_owned())].into();
    let (subject, payload) = ("x".to_owned(), Bytes::new());
    test.execute(BrokerCommand::Publish(Publication { subject, headers, payload }));
    assert_eq!(test.events(), [r#"PublishRefused { subject: "x", reason: NoHeaders }"#]);
}

#[test]
fn what_was_denied_is_asked_for_again_until_it_is_allowed() {
    const DENIED: &str = r#"Permissions Violation for Subscription to "a.>" using queue "g""#;
    let mut test = TestSession::new();
    let written = test.execute(subscribe(ONE));
    test.error(DENIED).unwrap();
    test.op(ServerOp::Pong).unwrap();
    let denied = [r#"PermissionDenied { operation: Subscribe, subject: "a.>" }"#];
    assert_eq!(test.events(), denied);
    // Each PING is answered before the next one is sent.
    let attempts = |test: &mut TestSession, answer: Option<&str>| {
        let mut attempts = 0;
        for _ in 0..30 {
            test.session.on_tick(ServerActivity::Active, &mut test.state).unwrap();
            let output = test.written();
            if output.contains(&written) {
                attempts += 1;
                answer.into_iter().for_each(|error| test.error(error).unwrap());
            }
            output.matches("PING|").for_each(|_| test.op(ServerOp::Pong).unwrap());
        }
        attempts
    };
    assert_eq!(attempts(&mut test, Some(DENIED)), 2);
    assert!(test.events().is_empty(), "it is known");
    assert_eq!(attempts(&mut test, None), 1, "once is enough");
    assert_eq!(test.events(), [r#"SubscriptionAllowed { subject: "a.>" }"#]);
    test.execute(BrokerCommand::Unsubscribe { id: ONE });
    assert_eq!(attempts(&mut test, None), 0);
}

#[test]
fn an_illegal_subscription_never_reaches_the_server() {
    let mut test = TestSession::new();
    let subject = "a\r\nUNSUB 1".to_owned();
    assert_eq!(test.execute(BrokerCommand::Subscribe { id: ONE, subject, group: None }), "");
    let events = test.events();
    assert!(events[0].starts_with("PermissionDenied { operation: Subscribe"), "{events:?}");
}

#[test]
fn errors_of_the_server_end_the_connection_unless_they_name_a_subject() {
    let mut test = TestSession::new();
    test.error(r#"Permissions Violation for Publish to "x""#).unwrap();
    assert_eq!(test.events(), [r#"PermissionDenied { operation: Publish, subject: "x" }"#]);
    let stale = test.error("Stale Connection").unwrap_err();
    assert_eq!(stale, Ended::Lost("server error: Stale Connection".to_owned()));
    assert!(!test.session.is_behind());
    test.error("Slow Consumer").unwrap_err();
    assert!(test.session.is_behind());
}

#[test]
fn a_pause_in_reading_ends_when_a_later_ping_is_answered() {
    let mut test = TestSession::new();
    test.session.on_read_paused(&test.state);
    test.session.on_read_resumed();
    test.session.on_read_paused(&test.state);
    test.session.on_read_resumed();
    assert_eq!(test.written(), "PING|", "one question at a time");
    test.op(ServerOp::Pong).unwrap();
    assert!(test.session.is_behind(), "the answer is to the first pause");
    assert_eq!(test.written(), "PING|");
    test.op(ServerOp::Pong).unwrap();
    assert!(!test.session.is_behind());
}

#[test]
fn two_pings_without_any_answer_end_the_connection_but_not_while_held() {
    let mut test = TestSession::new();
    test.session.on_tick(ServerActivity::Silent, &mut test.state).unwrap();
    test.session.on_tick(ServerActivity::Silent, &mut test.state).unwrap();
    assert_eq!(test.written(), "PING|PING|");
    test.session.on_tick(ServerActivity::Unread, &mut test.state).unwrap();
    assert_eq!(test.written(), "PONG|", "what the server may have asked while we did not read");
    let ended = test.session.on_tick(ServerActivity::Silent, &mut test.state).unwrap_err();
    assert_eq!(ended, Ended::Lost("the server stopped responding".to_owned()));
}

#[test]
fn a_connection_publishes_until_the_next_one_takes_over() {
    let mut test = TestSession::new();
    test.subscribe(ONE);
    test.session.leave_all(&test.state);
    assert_eq!(test.written(), "UNSUB 1|PING|");
    assert_eq!(test.execute(publish("x", "1")), "PUB x 1|1|");
    test.op(message(1)).unwrap();
    assert!(!test.session.has_left(), "messages may still arrive");
    test.op(ServerOp::Pong).unwrap();
    assert!(test.session.has_left());
    assert_eq!(test.execute(publish("x", "2")), "PUB x 1|2|");
    assert_eq!(test.execute(barrier(7)), "PING|");
    test.session.part();
    assert_eq!(test.written(), "PING|");
    assert!(!test.session.accepts_commands(&test.state));
    test.op(ServerOp::Pong).unwrap();
    assert_eq!(test.op(ServerOp::Pong), Err(Ended::Moved));
    assert_eq!(test.state.subscriptions.live().count(), 1, "for the next connection");
    assert_eq!(test.events().len(), 2, "the message and the barrier");
}

#[test]
fn a_lame_duck_is_kept_until_another_server_answers() {
    let mut test = TestSession::new();
    test.op(ServerOp::Info(Box::new(info(r#","ldm":true"#)))).unwrap();
    assert_eq!(test.written(), "");
    assert_eq!(test.session.take_wanted(), Some(Purpose::LameDuck));
    assert_eq!(test.session.take_wanted(), None);
    let is_successor = |extra| test.session.is_successor(Purpose::LameDuck, &info(extra));
    assert!(!is_successor(""), "itself");
    assert!(!is_successor(r#","server_id":"b","ldm":true"#));
    assert!(is_successor(r#","server_id":"b""#));
}

#[test]
fn changed_limits_of_a_server_are_reported() {
    let mut test = TestSession::new();
    test.op(ServerOp::Info(Box::new(info("")))).unwrap();
    assert_eq!(test.session.take_wanted(), None);
    let larger: Info = serde_json::from_str(r#"{"max_payload":11,"headers":true}"#).unwrap();
    test.op(ServerOp::Info(Box::new(larger.clone()))).unwrap();
    assert_eq!(test.session.take_wanted(), Some(Purpose::Limits));
    assert!(test.session.is_successor(Purpose::Limits, &larger));
    assert!(!test.session.is_successor(Purpose::Limits, &info("")), "what the caller knows");
    assert_eq!(test.execute(publish("x", "12345678901")), "PUB x 11|12345678901|", "at once");
}

#[test]
fn a_subscription_beyond_the_servers_limit_is_refused_alone() {
    const LIMIT: &str = "maximum subscriptions exceeded";
    let mut test = TestSession::new();
    test.subscribe(ONE);
    test.execute(barrier(1));
    test.execute(subscribe(SubscriptionId(2)));
    test.execute(barrier(2));
    test.op(ServerOp::Pong).unwrap();
    test.error(LIMIT).unwrap();
    test.op(ServerOp::Pong).unwrap();
    test.op(ServerOp::Pong).unwrap();
    let refused = r#"PermissionDenied { operation: Subscribe, subject: "a.>" }"#;
    let barriers = [1, 2].map(|id| format!("BarrierPassed {{ id: BarrierId({id}) }}"));
    assert_eq!(test.events(), [barriers[0].as_str(), refused, barriers[1].as_str()]);
    assert_eq!(test.state.stats.over_limit(), 1);
    let closed = test.error(LIMIT).unwrap_err();
    assert_eq!(closed, Ended::Lost(format!("server error: {LIMIT}")), "of none in particular");
}

#[test]
fn a_connection_that_ends_while_much_waited_in_the_server_was_a_slow_one() {
    let large = |bytes: usize| {
        let ServerOp::Message(message) = message(1) else { unreachable!() };
        ServerMessage { payload: Bytes::from(vec![0; bytes]), ..message }
    };
    let end = |bytes: usize, answers: usize, unwaited: u64| {
        let mut test = TestSession::new();
        test.subscribe(ONE);
        test.execute(barrier(1));
        test.session.on_message(large(bytes), MemoryPermit::none(), &mut test.state);
        (0..answers).for_each(|_| test.op(ServerOp::Pong).unwrap());
        test.session.on_end("the server closed the connection".to_owned(), unwaited);
        test.session.is_behind()
    };
    assert!(end(1 << 20, 0, 0), "it waited before the answer");
    assert!(!end(1 << 20, 1, 0), "all was read that had waited");
    assert!(!end(1 << 17, 0, 1 << 17), "under way to a prompt reader");
    assert!(end(1 << 20, 1, 1 << 20), "it was there to read each time");
}

#[test]
fn after_a_failed_write_commands_are_handled_as_without_a_connection() {
    let mut test = TestSession::new();
    test.subscribe(ONE);
    test.execute(BrokerCommand::Unsubscribe { id: ONE });
    test.session.on_write_failed("cannot write: broken pipe".to_owned());
    assert_eq!(test.execute(publish("x", "1")), "");
    assert_eq!(test.execute(barrier(1)), "");
    test.op(message(1)).unwrap();
    let events = test.events();
    assert_eq!(events[0], r#"PublishRefused { subject: "x", reason: Disconnected }"#);
    assert!(events[1].starts_with("Message("), "what was sent to us is still read: {events:?}");
    let ended = test.session.on_end("the server closed the connection".to_owned(), 0);
    assert_eq!(ended, Ended::Lost("cannot write: broken pipe".to_owned()));
    test.state.end_connection("lost".to_owned());
    assert_eq!(test.events()[1..], ["Unsubscribed { id: SubscriptionId(1) }"]);
}

#[test]
fn closing_waits_for_the_server_to_have_processed_everything() {
    let mut test = TestSession::new();
    test.execute(publish("x", "1"));
    assert_eq!(test.execute(BrokerCommand::Close), "PING|");
    assert!(test.session.is_closing() && !test.session.accepts_commands(&test.state));
    assert_eq!(test.op(ServerOp::Pong), Err(Ended::Closed));
}

#[test]
fn too_many_open_barriers_or_unread_events_stop_the_intake_of_commands() {
    let mut test = TestSession::new();
    for id in 0..PENDING_PONGS_MAX as u64 {
        assert!(test.session.accepts_commands(&test.state));
        test.execute(barrier(id));
    }
    assert!(!test.session.accepts_commands(&test.state));
    let mut test = TestSession::new();
    while test.session.accepts_commands(&test.state) {
        test.execute(publish("*", ""));
    }
    assert_eq!(test.events().len(), 1024);
}

#[test]
fn a_new_connection_starts_with_every_live_subscription() {
    let mut test = TestSession::new();
    test.execute(subscribe(ONE));
    test.execute(subscribe(SubscriptionId(2)));
    test.execute(BrokerCommand::Unsubscribe { id: ONE });
    let server = test.state.servers.take_turn().unwrap();
    test.session = Session::new(server, &info(""), None, &mut test.state);
    assert_eq!(test.written(), "SUB a.> g 2|PING|");
}
