//! The policy where requests leave, enter and pass through a region, and requests that wait for a
//! signature.

use super::*;
use crate::{
    FromBroker, TicketId,
    model::policy::{CallerProof, Direction, Effect, Pattern, Policy, Rate, Rule},
};

fn pattern(text: &str) -> Pattern {
    text.parse().unwrap()
}

fn deny(name: &str) -> Rule {
    Rule { name: name.to_owned(), effect: Effect::Deny, ..Rule::default() }
}

pub(super) fn callers(name: &str) -> Rule {
    Rule { callers: vec![pattern("choria=*")], effect: Effect::Allow, ..deny(name) }
}

pub(super) fn apply(bench: &mut Bench, policy: Policy) {
    bench.handle(Event::PolicyApplied { policy: Box::new(policy) });
}

fn ordered(actions: &[Action]) -> Vec<TicketId> {
    let tickets = actions.iter().filter_map(|action| match action {
        Action::Verify { ticket, .. } => Some(*ticket),
        _ => None,
    });
    tickets.collect()
}

fn ping(bench: &mut Bench) -> Vec<Action> {
    let (subject, payload) = golden("v1-ping.json", 0);
    bench.publish(&subject, payload)
}

fn hits(bench: &Bench) -> Vec<(Direction, Option<String>, u64)> {
    let view = bench.gateway.snapshot(at(bench.seconds)).policy;
    view.hits.into_iter().map(|hit| (hit.direction, hit.rule, hit.count)).collect()
}

#[test]
fn a_request_that_export_rules_deny_does_not_become_a_unit() {
    let mut bench = Bench::new();
    let mut policy = Policy::default();
    policy.export.rules = vec![Rule { agents: vec![pattern("disco*")], ..deny("no-discovery") }];
    apply(&mut bench, policy);
    assert_eq!(dropped(&ping(&mut bench)), [DropReason::PolicyExport]);
    assert_eq!(bench.created().created, 0);
    assert_eq!(hits(&bench), [(Direction::Export, Some("no-discovery".to_owned()), 1)]);
    apply(&mut bench, Policy::default());
    assert!(dropped(&ping(&mut bench)).is_empty());
    assert_eq!(bench.sent.len(), 1);
    assert_eq!(
        hits(&bench),
        [(Direction::Export, None, 1)],
        "the count of a removed rule is removed too"
    );
}

#[test]
fn a_request_that_accept_rules_deny_is_dropped_with_a_receipt() {
    let mut bench = Bench::new();
    let mut policy = Policy::default();
    policy.accept.otherwise = Effect::Deny;
    let ap = ["ap".parse().unwrap()].into();
    policy.accept.rules = vec![Rule { from: ap, effect: Effect::Allow, ..deny("ap") }];
    apply(&mut bench, policy);
    let actions = bench.frame(0, request_frame(9, broadcast(), None));
    assert_eq!(dropped(&actions), [DropReason::PolicyAccept]);
    assert!(published(&actions).is_empty());
    let receipts = bench.wait(1).into_iter().find_map(|action| match action {
        Action::Link(LinkOrder::Control { message: Control::Receipts(receipts), .. }) => {
            Some(receipts.receipts)
        }
        _ => None,
    });
    let outcome = Outcome::Dropped(DropReason::PolicyAccept);
    assert_eq!(receipts.unwrap(), [Receipt { unit: UnitId(9), count: 1, outcome }]);
}

#[test]
fn policies_do_not_apply_to_replies() {
    let mut bench = Bench::new();
    let mut policy = Policy::default();
    policy.export.otherwise = Effect::Deny;
    policy.accept.otherwise = Effect::Deny;
    policy.transit.otherwise = Effect::Deny;
    apply(&mut bench, policy);
    let (_, payload) = golden("v1-ping.json", 1);
    let mut frame = reply_frame("us", "eu", 1);
    let Body::Reply(reply) = &mut frame.end.body else { panic!() };
    reply.payload = Transport::decode(payload).unwrap().edit().federation(None).finish();
    let actions = bench.frame(0, frame);
    assert_eq!(published(&actions).len(), 1, "{actions:?}");
}

#[test]
fn a_request_that_transit_rules_deny_is_dropped_on_its_path() {
    let mut bench = Bench::new();
    let mut policy = Policy::default();
    let to = ["ap".parse().unwrap()].into();
    policy.transit.rules = vec![Rule { to, ..deny("not-to-ap") }];
    apply(&mut bench, policy);
    let mut frame = request_frame(9, broadcast(), None);
    frame.end.to = "ap".parse().unwrap();
    assert_eq!(dropped(&bench.frame(0, frame)), [DropReason::PolicyTransit]);
}

/// Returns what this gateway advertises about transit: whether it carries any, and whether it
/// refuses some.
fn carried(bench: &Bench) -> (bool, bool) {
    let (_, topology) =
        bench.gateway.adverts.database().topology(&bench.gateway.me.gateway).unwrap();
    (topology.transit, topology.transit_ruled)
}

#[test]
fn a_region_whose_rules_deny_all_transit_advertises_none() {
    let mut bench = Bench::new();
    bench.wait(1);
    assert_eq!(carried(&bench), (true, false));
    let mut policy = Policy::default();
    policy.transit.otherwise = Effect::Deny;
    apply(&mut bench, policy.clone());
    bench.wait(1);
    assert_eq!(carried(&bench), (false, false));
    assert!(!bench.gateway.fabric.routes.graph().allows_transit(&"eu".parse().unwrap()));
    let from = ["us".parse().unwrap()].into();
    policy.transit.rules = vec![Rule { from, effect: Effect::Allow, ..deny("us") }];
    apply(&mut bench, policy);
    bench.wait(1);
    assert_eq!(carried(&bench), (true, true));
    apply(&mut bench, Policy::default());
    bench.wait(1);
    assert_eq!(carried(&bench), (true, false));
}

#[test]
fn rules_can_depend_on_the_action() {
    let mut policy = Policy::default();
    policy.export.rules = vec![Rule { actions: vec![pattern("*")], ..deny("no-actions") }];
    let mut bench = Bench::new();
    apply(&mut bench, policy);
    assert!(dropped(&ping(&mut bench)).is_empty(), "a discovery ping has no action");
    let (subject, payload) = golden("v1-rpc-directed.json", 0);
    assert_eq!(dropped(&bench.publish(&subject, payload)), [DropReason::PolicyExport]);
}

#[test]
fn a_request_waits_for_verification_if_a_rule_names_callers() {
    let mut policy = Policy::default();
    policy.export.rules = vec![callers("somebody")];
    policy.export.otherwise = Effect::Deny;
    let mut bench = Bench::new();
    apply(&mut bench, policy);
    let tickets = ordered(&ping(&mut bench));
    assert_eq!(tickets.len(), 1);
    assert!(ordered(&ping(&mut bench)).is_empty(), "a copy waits behind it");
    assert!(bench.sent.is_empty());
    let verified =
        Event::Verified { ticket: tickets[0], proof: CallerProof::Verified, signed: None };
    let actions = bench.handle(verified.clone());
    assert!(ordered(&actions).is_empty(), "the copy has the same bytes");
    assert_eq!(bench.sent.len(), 2);
    assert!(ordered(&ping(&mut bench)).is_empty(), "later copies are not verified again");
    assert_eq!(bench.sent.len(), 3);
    assert!(bench.handle(verified).is_empty(), "a result is used only once");
}

#[test]
fn a_request_with_an_invalid_signature_is_dropped() {
    let mut policy = Policy::default();
    policy.export.rules = vec![callers("somebody")];
    let mut bench = Bench::new();
    apply(&mut bench, policy);
    let ticket = ordered(&ping(&mut bench))[0];
    let actions =
        bench.handle(Event::Verified { ticket, proof: CallerProof::Refused, signed: None });
    assert_eq!(dropped(&actions), [DropReason::CallerUnproved]);
    assert!(bench.sent.is_empty());
}

#[test]
fn a_request_is_dropped_if_its_verification_takes_too_long() {
    let mut policy = Policy::default();
    policy.export.rules = vec![callers("somebody")];
    let mut bench = Bench::new();
    apply(&mut bench, policy);
    assert_eq!(ordered(&ping(&mut bench)).len(), 1);
    assert_eq!(dropped(&bench.wait(5)), [DropReason::VerifierBusy]);
    assert!(bench.sent.is_empty());
}

#[test]
fn requests_that_wait_for_verification_keep_their_order() {
    let mut policy = Policy::default();
    policy.accept.rules = vec![callers("somebody")];
    policy.accept.otherwise = Effect::Deny;
    let mut bench = Bench::new();
    apply(&mut bench, policy);
    let directed = |name: &str| Target::Directed { identities: vec![name.to_owned()] };
    let actions = bench.frame(0, request_frame(1, directed("n1.us.example.net"), None));
    let tickets = ordered(&actions);
    assert_eq!((tickets.len(), published(&actions).len()), (1, 0));
    let mut behind = request_frame(1, directed("n2.us.example.net"), None);
    behind.end.unit = UnitId(2);
    assert!(published(&bench.frame(1, behind)).is_empty());
    let actions = bench.handle(Event::Verified {
        ticket: tickets[0],
        proof: CallerProof::Verified,
        signed: None,
    });
    let subjects: Vec<_> = published(&actions).into_iter().map(|(subject, _)| subject).collect();
    assert_eq!(
        subjects,
        ["mcollective.node.n1.us.example.net", "mcollective.node.n2.us.example.net"]
    );
}

#[test]
fn requests_are_dropped_if_too_many_wait_for_verification() {
    let mut policy = Policy::default();
    policy.export.rules = vec![callers("somebody")];
    let mut bench = Bench::new();
    apply(&mut bench, policy);
    let (subject, payload) = golden("v1-ping.json", 0);
    let text = std::str::from_utf8(&payload).unwrap();
    let reply_to = Transport::decode(payload.clone()).unwrap().reply_to().unwrap().to_owned();
    let (stem, _) = reply_to.rsplit_once('.').unwrap();
    let mut refused = Vec::new();
    for number in 0..=crate::gateway::parts::rules::verification::TICKETS_MAX / 4 * 3 {
        let other = text.replace(&reply_to, &format!("{stem}.{number:032x}"));
        let message = FromBroker {
            subject: subject.clone(),
            mark: None,
            payload: other.into(),
            more: false,
            subscription: None,
        };
        refused.extend(dropped(&bench.handle(Event::FromBroker(message))));
    }
    assert_eq!(refused, [DropReason::VerifierBusy]);
}

#[test]
fn rate_limits_apply_to_callers_and_regions() {
    let mut policy = Policy::default();
    policy.limits.caller = Some(Rate { per_second: 1, burst: 2 });
    policy.limits.region = Some(Rate { per_second: 1, burst: 1 });
    let mut bench = Bench::new();
    apply(&mut bench, policy);
    let out: Vec<_> = (0..3).map(|_| dropped(&ping(&mut bench))).collect();
    assert_eq!(out, [vec![], vec![], vec![DropReason::RateLimited]]);
    let frame = |unit| request_frame(unit, broadcast(), None);
    assert!(dropped(&bench.frame(0, frame(1))).is_empty());
    assert_eq!(dropped(&bench.frame(1, frame(2))), [DropReason::RateLimited]);
    bench.wait(1);
    assert!(dropped(&ping(&mut bench)).is_empty());
    assert!(dropped(&bench.frame(2, frame(3))).is_empty());
}

#[test]
fn a_new_policy_is_tried_on_requests_that_passed_recently() {
    let mut bench = Bench::new();
    ping(&mut bench);
    bench.frame(0, request_frame(1, broadcast(), None));
    let mut policy = Policy::default();
    policy.accept.rules = vec![Rule { agents: vec![pattern("discovery")], ..deny("quiet") }];
    let trial = bench.gateway.try_policy(&policy, at(1));
    assert_eq!((trial.requests, trial.others), (2, 0));
    let [change] = trial.changes.as_slice() else { panic!("{trial:?}") };
    assert_eq!((change.direction, change.count), (Direction::Accept, 1));
    assert_eq!(change.caller, "choria=alice.mcollective");
    assert_eq!(change.after.rule.as_deref(), Some("quiet"));
    assert!(dropped(&ping(&mut bench)).is_empty(), "nothing has changed");
}

/// Seconds for which a request of [`of_us`] is still valid at the start. The link stays up for
/// longer.
const LEFT: u64 = 2;

/// Returns a request of a caller of `us`.
fn of_us(unit: u64) -> Frame {
    let mut frame = request_frame(unit, broadcast(), None);
    let Body::Request(request) = &mut frame.end.body else { panic!() };
    let head = Transport::decode(request.payload.clone()).unwrap().request_head().unwrap();
    let made = at(LEFT).unix - head.ttl;
    let [recorded, made] = [head.time, made].map(|time| time.as_secs().to_string());
    request.payload = rewritten(&request.payload, &recorded, &made);
    frame
}

/// Returns `eu-1`, whose region vouches for callers of `us`, and its actions for a request of such
/// a caller.
fn vouching(policy: Policy) -> (Bench, Vec<Action>) {
    let vouch_for = ["us", "ap"].map(|region| region.parse().unwrap()).into();
    let mut bench = Bench::with(Config { vouch_for, ..config("eu", "eu-1") });
    apply(&mut bench, policy);
    let actions = bench.frame(0, of_us(1));
    (bench, actions)
}

/// Signs the request in these actions, with the name by which our nodes know the caller.
fn sign(bench: &mut Bench, actions: &[Action]) -> Vec<Action> {
    let Some(Action::Verify { ticket, payload, vouch_for }) =
        actions.iter().find(|action| matches!(action, Action::Verify { .. }))
    else {
        panic!("{actions:?}")
    };
    assert_eq!(vouch_for.as_ref().map(RegionId::as_str), Some("us"));
    let head = Transport::decode(payload.clone()).unwrap().request_head().unwrap();
    let signed = Some(rewritten(payload, head.caller.as_str(), &format!("{}.us", head.caller)));
    bench.handle(Event::Verified { ticket: *ticket, proof: CallerProof::Verified, signed })
}

#[test]
fn a_vouched_request_is_published_with_the_new_signature() {
    let (mut bench, actions) = vouching(Policy::default());
    assert!(published(&actions).is_empty());
    let published_now = published(&sign(&mut bench, &actions));
    let [(_, payload)] = published_now.as_slice() else { panic!("{published_now:?}") };
    let head = Transport::decode(payload.clone()).unwrap().request_head().unwrap();
    assert_eq!(head.caller.as_str(), "choria=alice.mcollective.us");
    let mut copy = of_us(2);
    copy.end.flow = 1;
    let again = bench.frame(1, copy);
    assert_eq!(published(&again).len(), 1, "one signature serves for all copies");

    let wanted = crate::RequestsQuery { request: None, after: 0, limit: 9 };
    let view = bench.gateway.requests(&wanted, at(1)).requests.remove(0);
    assert_eq!(view.caller(), Some("choria=alice.mcollective"), "before");
    assert_eq!(view.vouched[0].seen_as, "choria=alice.mcollective.us", "and after");
}

#[test]
fn request_goes_to_a_sibling_while_the_certificate_to_vouch_with_is_expired() {
    let (mut bench, _) = vouching(Policy::default());
    bench.greet_over(LinkId(2), hello("eu", "eu-2", 2), vec![topology_of("eu-2", "eu", "eu-1")]);
    bench.handle(Event::VouchCertificate { until: Some(at(0).unix) });

    assert!(ordered(&bench.frame(1, of_us(2))).is_empty());
    assert_eq!(bench.sent.len(), 1);

    let mut tried = of_us(3);
    tried.hop.leave(&"eu-2".parse().unwrap());
    assert_eq!(ordered(&bench.frame(2, tried)).len(), 1, "no sibling is left");
    bench.handle(Event::VouchCertificate { until: Some(at(1000).unix) });
    assert_eq!(ordered(&bench.frame(3, of_us(4))).len(), 1, "it is renewed");
    assert_eq!(bench.sent.len(), 1);
}

#[test]
fn a_new_signature_is_used_only_for_its_region_and_while_the_request_is_valid() {
    let (mut bench, actions) = vouching(Policy::default());
    sign(&mut bench, &actions);
    let copy = |unit, region: &str| {
        let mut copy = of_us(unit);
        (copy.end.flow, copy.end.creator.region) = (1, region.parse().unwrap());
        copy
    };
    bench.learn_of_ap();
    let disguised = bench.frame(1, signed_by_ap(copy(2, "ap")));
    assert!(published(&disguised).is_empty());
    assert_eq!(
        ordered(&disguised).len(),
        1,
        "a gateway of ap that uses the name us-1 has to prove its own callers"
    );
    bench.wait(LEFT);
    assert_eq!(dropped(&bench.frame(2, copy(3, "us"))), [DropReason::CallerUnproved]);
}

#[test]
fn requests_that_rules_deny_or_without_a_valid_signature_are_not_signed() {
    let mut policy = Policy::default();
    policy.accept.otherwise = Effect::Deny;
    let (bench, actions) = vouching(policy);
    assert_eq!(dropped(&actions), [DropReason::PolicyAccept]);
    assert_eq!(hits(&bench), [(Direction::Accept, None, 1)]);
    let trial = bench.gateway.try_policy(&Policy::default(), at(1));
    assert_eq!(trial.changes.len(), 1, "the operator sees which caller the rule locks out");
    assert!(!actions.iter().any(|action| matches!(action, Action::Verify { .. })));
    let (mut bench, actions) = vouching(Policy::default());
    let ticket = actions.iter().find_map(|action| match action {
        Action::Verify { ticket, .. } => Some(*ticket),
        _ => None,
    });
    let refused =
        Event::Verified { ticket: ticket.unwrap(), proof: CallerProof::Refused, signed: None };
    assert_eq!(dropped(&bench.handle(refused)), [DropReason::CallerUnproved]);
}

/// Returns a request of a caller of `us`, with an id of its own.
fn of_caller(unit: u64, caller: &str) -> Frame {
    let mut frame = of_us(unit);
    let Body::Request(request) = &mut frame.end.body else { panic!() };
    let head = Transport::decode(request.payload.clone()).unwrap().request_head().unwrap();
    let payload = rewritten(&request.payload, head.id.as_str(), &format!("{unit:032x}"));
    request.payload = rewritten(&payload, "alice.mcollective", caller);
    frame
}

#[test]
fn a_client_without_a_valid_signature_does_not_use_up_the_rate_of_its_region() {
    let vouch_for = ["us".parse().unwrap()].into();
    let vouch_rate = Rate { per_second: 1, burst: 1 };
    let mut bench = Bench::with(Config { vouch_for, vouch_rate, ..config("eu", "eu-1") });
    for unit in 0..5 {
        let actions = bench.frame(unit, of_caller(unit + 1, "mallory.mcollective"));
        let (ticket, proof) = (ordered(&actions)[0], CallerProof::Refused);
        let refused = bench.handle(Event::Verified { ticket, proof, signed: None });
        assert_eq!(dropped(&refused), [DropReason::CallerUnproved]);
    }
    let more = bench.frame(5, of_caller(6, "mallory.mcollective"));
    assert_eq!(dropped(&more), [DropReason::RateLimited], "verifying takes time too");
    let actions = bench.frame(6, of_caller(7, "alice.mcollective"));
    assert_eq!(published(&sign(&mut bench, &actions)).len(), 1);
    let more = bench.frame(7, of_caller(8, "alice.mcollective"));
    assert_eq!(dropped(&more), [DropReason::RateLimited], "one signature a second");
}

#[test]
fn a_caller_with_a_recent_valid_signature_keeps_its_share_of_the_rate() {
    let vouch_for = ["us".parse().unwrap()].into();
    let vouch_rate = Rate { per_second: 1, burst: 3 };
    let mut bench = Bench::with(Config { vouch_for, vouch_rate, ..config("eu", "eu-1") });
    let mut units = 0..;
    let mut send = |bench: &mut Bench, caller: &str| {
        let unit = units.next().unwrap();
        bench.frame(unit, of_caller(unit + 1, caller))
    };
    for caller in ["alice.mcollective", "bob.mcollective"] {
        let actions = send(&mut bench, caller);
        sign(&mut bench, &actions);
    }
    // A node invents two names, and then claims one that was proved.
    for caller in ["x.mcollective", "y.mcollective", "bob.mcollective"] {
        let verified = (0..20).flat_map(|_| ordered(&send(&mut bench, caller))).count();
        assert!(verified <= 15, "{caller}: {verified}");
    }
    assert_eq!(dropped(&send(&mut bench, "z.mcollective")), [DropReason::RateLimited]);
    let actions = send(&mut bench, "alice.mcollective");
    assert_eq!(published(&sign(&mut bench, &actions)).len(), 1);
}

/// Returns a request that names another caller than its certificate does. Nothing is verified here.
fn called(id: &str) -> (String, Bytes) {
    let (subject, payload) = golden("v1-ping.json", 0);
    let caller = Transport::decode(payload.clone()).unwrap().request_head().unwrap().caller;
    (subject, rewritten(&payload, caller.as_str(), id))
}

/// Returns the same request with a change in its signed text.
fn rewritten(payload: &Bytes, from: &str, to: &str) -> Bytes {
    let transport = Transport::decode(payload.clone()).unwrap();
    let text = String::from_utf8(transport.request().unwrap().proof.signed.to_vec()).unwrap();
    assert!(text.contains(from), "{from} is not in {text}");
    let message = text.replace(from, to);
    let secure = antiphon_wire::NewSecureRequest::X509 {
        request: message.as_bytes(),
        signature: b"x",
        pubcert: "x",
    };
    transport.with_request(&secure).unwrap()
}

#[test]
fn a_halted_caller_is_stopped_under_each_of_its_names() {
    let caller: crate::Stop =
        crate::Stop::Caller { caller: "choria=mallory.mcollective".parse().unwrap() };
    let (by, reason) = ("root".to_owned(), "leak".to_owned());
    let order = crate::OrderGiven {
        stop: caller,
        is_stop: true,
        by,
        reason,
        lasts: None,
        terms: Default::default(),
    };
    for (id, reason) in [
        ("choria=mallory.mcollective", DropReason::Halted),
        ("x=mallory.mcollective", DropReason::Halted),
        ("choria=mallory.mcollective/x.ops", DropReason::CallerUnproved),
    ] {
        let mut bench = Bench::new();
        bench.handle(Event::Ordered { order: Box::new(order.clone()) });
        let (subject, payload) = called(id);
        assert_eq!(dropped(&bench.publish(&subject, payload)), [reason], "{id}");
        let (subject, payload) = called("okta=alice");
        assert!(dropped(&bench.publish(&subject, payload)).is_empty());
    }
}
