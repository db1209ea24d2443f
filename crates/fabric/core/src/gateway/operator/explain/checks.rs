//! The checks of an explanation, and their texts.

use antiphon_wire::{Collective, Subject, Transport};
use bytes::Bytes;

use crate::{
    Check, CheckResult, DropReason, NodeHint, Rejection, Target,
    gateway::{
        message::{decide::DecisionInput, read::MessageRejection},
        parts::rules::start::Start,
    },
};

pub(super) fn check(name: &str, result: CheckResult, detail: String) -> Check {
    Check { name: name.to_owned(), result, detail, reason: String::new() }
}

/// Returns a failed check. `dropped` is the reason for which the message would be dropped. It is
/// `None` if `reason` already explains that.
pub(super) fn failure(name: &str, reason: String, dropped: Option<DropReason>) -> Check {
    let detail = match dropped {
        None => reason.clone(),
        Some(dropped) if reason.is_empty() => format!("it would be dropped as {dropped}"),
        Some(dropped) => format!("{reason}: it would be dropped as {dropped}"),
    };
    Check { name: name.to_owned(), result: CheckResult::Failed, detail, reason }
}

pub(super) fn passed(checks: &mut Vec<Check>, name: &str, detail: String) {
    checks.push(check(name, CheckResult::Passed, detail));
}

/// Adds a failed check with the reason for which the message would be dropped, and returns that
/// reason.
pub(super) fn failed(
    checks: &mut Vec<Check>,
    name: &str,
    detail: &str,
    reason: DropReason,
) -> DropReason {
    checks.push(failure(name, detail.to_owned(), Some(reason)));
    reason
}

pub(super) fn describe(collective: &Collective, target: &Target) -> String {
    match target {
        Target::Broadcast { agent } => {
            format!("a request for every node of {collective} with the agent {agent}")
        }
        Target::Service { agent } => {
            format!("a request for one node of {collective} that serves {agent}")
        }
        Target::Directed { identities } => {
            format!("a request for {} in {collective}", identities.join(", "))
        }
    }
}

/// Returns why no gateway takes messages on a subject.
pub(super) const fn unheard(subject: &Subject) -> &'static str {
    match subject {
        Subject::Broadcast { .. } => "registrations stay in their region",
        Subject::Reply(_) => "a client waits for answers there, and no gateway listens",
        Subject::FederationReply { .. } => "not the subject on which nodes of this region answer",
        Subject::Lifecycle { .. } => "events of nodes stay in their region",
        Subject::Service { .. }
        | Subject::Node { .. }
        | Subject::FederationRequest { .. }
        | Subject::Other(_) => "no gateway listens there",
    }
}

/// Returns the check for an explanation without a message.
pub(super) fn no_message() -> Check {
    let detail = "no message was given: assumed to be well formed".to_owned();
    check("message", CheckResult::Unknown, detail)
}

/// Adds a failed check for a request that cannot be parsed.
pub(super) fn malformed(
    checks: &mut Vec<Check>,
    payload: &Bytes,
    bytes_max: u64,
    rejection: &MessageRejection,
) -> DropReason {
    failed(checks, "message", &what_is_wrong(payload, bytes_max), rejection.reason)
}

/// Returns what is wrong with a message: its size, a parse error, or what its envelope names.
pub(super) fn what_is_wrong(payload: &Bytes, bytes_max: u64) -> String {
    if payload.len() as u64 > bytes_max {
        return format!("{} bytes, where {bytes_max} may be", payload.len());
    }
    let transport = match Transport::decode(payload.clone()) {
        Ok(transport) => transport,
        Err(error) => return error.to_string(),
    };
    match transport.request_head() {
        Ok(head) => format!("its envelope is for agent {} of {}", head.agent, head.collective),
        Err(error) => error.to_string(),
    }
}

/// Returns the text for a region that hints have ruled out.
pub(super) fn hint_detail(hint: Option<NodeHint>) -> String {
    let age = hint.and_then(|hint| hint.age).unwrap_or_default().as_secs();
    format!("its hints, read {age} s ago, are complete and do not list the node")
}

/// Returns the checks of the request itself. `start` is that of the gateway where it enters. It is
/// `None` for another region, whose results are unknown.
pub(super) fn rules(
    rejected: Option<&Rejection>,
    asked: &DecisionInput<'_>,
    start: Option<Start>,
) -> Vec<Check> {
    let Some(start) = start else {
        let detail = "only that region knows which halts it follows";
        let halts = check("halts", CheckResult::Unknown, detail.to_owned());
        let detail = "only that region knows its rules: ask one of its gateways";
        return vec![halts, check("rules", CheckResult::Unknown, detail.to_owned())];
    };
    let fails = |rejection: &Rejection, name| failure(name, rejection.to_string(), None);
    let mut checks = Vec::new();
    if let Some(rejection @ Rejection::Halted { .. }) = rejected {
        return vec![fails(rejection, "halts")];
    }
    if start.is_uncompared() {
        let detail = "no known halt applies, but this gateway has reached no other yet";
        checks.push(check("halts", CheckResult::Unknown, detail.to_owned()));
    } else {
        passed(&mut checks, "halts", check_halts(asked.intent.orders.halts()));
    }
    if let Some(rejection @ Rejection::RateLimited) = rejected {
        checks.push(fails(rejection, "rate"));
        return checks;
    }
    if let Some(rate) = asked.intent.policy.limits.caller {
        let caller = &asked.head.caller;
        let detail = format!("{caller} is below its limit of {} a second", rate.per_second);
        passed(&mut checks, "rate", detail);
    }
    match rejected {
        Some(rejection) => checks.push(fails(rejection, "service")),
        None => {
            let detail = "no rule of this region denies the request itself";
            passed(&mut checks, "rules", detail.to_owned());
        }
    }
    checks
}

fn check_halts(halts: usize) -> String {
    match halts {
        0 => "nothing is halted".to_owned(),
        1 => "the halt in force does not concern every such request".to_owned(),
        halts => format!("none of the {halts} halts in force concerns every such request"),
    }
}
