//! Output of `antiphon check` for programs.

use antiphon_admin::Severity;
use schemars::JsonSchema;
use serde::Serialize;

use super::{
    Answer, State,
    facts::{self, Proof},
    show::{Checked, next_of},
};
use crate::resource::{document::Timestamp, millis};

/// The results of `antiphon check`.
#[derive(Debug, Serialize, JsonSchema)]
#[serde(tag = "schema", rename = "antiphon.check.v1")]
pub struct Document<'a> {
    /// The time, RFC 3339 in UTC.
    at: Timestamp,
    /// The name of the fabric; empty if the configuration cannot be read.
    fabric: &'a str,
    /// The region of the gateway that was asked. With --pre: of the gateway that will start.
    region: &'a str,
    /// The name of the gateway that was asked. With --pre: of the gateway that will start.
    gateway: &'a str,
    /// True if the command checked a configuration before the first start (--pre).
    before_start: bool,
    /// The worst state of all checks. Unknown ones do not count.
    #[schemars(extend("enum" = [State::Good, State::Warning, State::Problem]))]
    verdict: State,
    /// True if every check that applies has looked at everything. Otherwise the verdict covers only
    /// a part of the fabric: see `not_checked` of the checks.
    #[schemars(extend("$comment" = "since 0.2.0"))]
    complete: bool,
    /// The number of checks that are good.
    good: u64,
    /// The number of checks without a result.
    unknown: u64,
    /// The number of checks with warnings only.
    warnings: u64,
    /// The number of checks with a problem.
    problems: u64,
    /// The number of warnings that `[check] accept` accepts. They count for no state.
    #[schemars(extend("$comment" = "since 0.3.0"))]
    accepted: u64,
    /// The gateways that were asked.
    asked: Vec<Asked<'a>>,
    /// The regions that are away, lost or have never joined. Left out if there are none.
    #[serde(skip_serializing_if = "<[_]>::is_empty")]
    #[schemars(extend("$comment" = "since 0.3.0"))]
    absent: &'a [crate::source::absence::AbsentRegion],
    /// Ordered pairs of regions, and how the route between them was tested.
    pairs: Vec<Pair<'a>>,
    /// All checks.
    checks: Vec<Check<'a>>,
}

/// One gateway.
#[derive(Debug, Serialize, JsonSchema)]
struct Asked<'a> {
    /// The name.
    gateway: &'a str,
    /// True if it answered.
    answered: bool,
    /// The reason why it did not answer, for people.
    error: Option<&'a str>,
}

/// One pair of regions.
#[derive(Debug, Serialize, JsonSchema)]
struct Pair<'a> {
    /// The region of the client.
    from: &'a str,
    /// The region of the nodes.
    to: &'a str,
    /// The kind of test: a real discovery ping, or a probe between gateways. Null if none was
    /// possible.
    by: Option<Test>,
    /// True if the test was answered; null if there was no test.
    answered: Option<bool>,
    /// The reason why there was no answer or no test, for people.
    reason: Option<&'a str>,
    /// The number of nodes that answered the ping.
    nodes: Option<u64>,
    /// The number of known nodes in the region; null if it is not known.
    nodes_known: Option<u64>,
    /// The time until the last answer.
    took_ms: Option<u64>,
}

/// The kind of test for a pair of regions.
#[derive(Debug, Serialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
enum Test {
    Ping,
    Probe,
}

/// One check.
#[derive(Debug, Serialize, JsonSchema)]
struct Check<'a> {
    /// The stable code, such as LINK-003.
    code: &'a str,
    /// The group of checks that it belongs to.
    category: &'a str,
    /// The expected state, for people.
    title: &'a str,
    /// The result.
    state: State,
    /// The result in one line, for people: what was found or checked, or why the result is unknown.
    result: String,
    /// The part that the check could not look at, for people. Null if nothing is missing: then the state
    /// `unknown` means that the check does not apply.
    #[schemars(extend("$comment" = "since 0.2.0"))]
    not_checked: Option<&'a str>,
    /// The findings, the worst first; empty if there are none.
    findings: Vec<Finding<'a>>,
    /// The warnings that `[check] accept` accepts. They are not among the findings.
    #[schemars(extend("$comment" = "since 0.3.0"))]
    accepted: Vec<Finding<'a>>,
    /// The place in the manual that explains the check: a file, # and a heading.
    anchor: String,
}

/// One finding.
#[derive(Debug, Serialize, JsonSchema)]
struct Finding<'a> {
    /// The severity.
    severity: Severity,
    /// The problem and its place, for people.
    text: &'a str,
    /// The next command or setting, for people.
    next: String,
}

/// Returns the results of all checks for programs.
#[must_use]
pub fn document(checked: &Checked) -> Document<'_> {
    let states = checked.answers.iter().map(|answer| answer.outcome.state());
    let asked = checked.asked.iter().map(|(gateway, error)| Asked {
        gateway,
        answered: error.is_none(),
        error: error.as_deref(),
    });
    Document {
        at: checked.at.into(),
        fabric: &checked.fabric,
        region: &checked.region,
        gateway: &checked.gateway,
        absent: &checked.absent,
        before_start: checked.preflight,
        verdict: states.filter(|state| *state != State::Unknown).max().unwrap_or(State::Good),
        complete: checked.answers.iter().all(|answer| answer.outcome.gap().is_none()),
        good: checked.count(State::Good),
        unknown: checked.count(State::Unknown),
        warnings: checked.count(State::Warning),
        problems: checked.count(State::Problem),
        accepted: checked.accepted(),
        asked: asked.collect(),
        pairs: checked.pairs.iter().map(pair).collect(),
        checks: checked.answers.iter().map(check).collect(),
    }
}

fn check<'a>(answer: &'a Answer) -> Check<'a> {
    let Answer { check, outcome } = answer;
    let entry = |finding: &'a super::Finding| Finding {
        severity: finding.severity,
        text: &finding.text,
        next: next_of(answer, finding).to_string(),
    };
    Check {
        code: check.code,
        category: check.category(),
        title: check.title,
        state: outcome.state(),
        result: outcome.line(),
        not_checked: outcome.gap(),
        findings: outcome.findings.iter().map(entry).collect(),
        accepted: outcome.accepted.iter().map(entry).collect(),
        anchor: check.anchor(),
    }
}

fn pair(facts::Pair { from, to, proof }: &facts::Pair) -> Pair<'_> {
    let (by, answered, reason) = match proof {
        Proof::Ping { .. } => (Some(Test::Ping), Some(true), None),
        Proof::Silence { .. } => (Some(Test::Ping), Some(false), None),
        Proof::Probe { .. } => (Some(Test::Probe), Some(true), None),
        Proof::ProbeLost { reason } => (Some(Test::Probe), Some(false), Some(reason.as_str())),
        Proof::Nothing { reason } => (None, None, Some(reason.as_str())),
    };
    let (nodes, nodes_known, took) = match proof {
        Proof::Ping { nodes, known, slowest } => (Some(*nodes), *known, Some(*slowest)),
        Proof::Silence { known } => (Some(0), Some(*known), None),
        Proof::Probe { took } => (None, None, Some(*took)),
        Proof::ProbeLost { .. } | Proof::Nothing { .. } => (None, None, None),
    };
    Pair { from, to, by, answered, reason, nodes, nodes_known, took_ms: took.map(millis) }
}
