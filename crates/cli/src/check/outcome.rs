//! Results of checks.

use antiphon_admin::Severity;
use schemars::JsonSchema;
use serde::Serialize;

use super::Finding;

/// The result of a check.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Outcome {
    /// The faults; empty if there are none.
    pub findings: Vec<Finding>,
    /// The warnings that the operator accepts. They are not among the faults.
    pub accepted: Vec<Finding>,
    /// One line about what was checked, shown if there are no faults.
    pub good: String,
    /// The part that could not be checked, and why. Without faults, it has no result then.
    pub unknown: Option<String>,
    /// True if there is no result because the check concerns other fabrics, or because an option
    /// for it was not given. Nothing is missing then.
    pub inapplicable: bool,
    /// True if the result does not need the report of every gateway.
    pub(super) independent: bool,
}

/// The state in which a check ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
pub enum State {
    /// No fault was found.
    Good,
    /// The check could not look at everything, or does not apply.
    Unknown,
    /// A fault that is worth a look.
    Warning,
    /// A fault that needs a repair.
    Problem,
}

impl Outcome {
    /// Creates the result of a check that found no fault.
    pub(super) fn good(looked_at: impl Into<String>) -> Self {
        Self { good: looked_at.into(), ..Self::default() }
    }

    /// Creates the result of a check that could not be made.
    pub(super) fn unknown(why: impl Into<String>) -> Self {
        Self { unknown: Some(why.into()), ..Self::default() }
    }

    /// Creates the result of a check that does not apply to this fabric, or to this command.
    pub(super) fn inapplicable(why: impl Into<String>) -> Self {
        Self { inapplicable: true, ..Self::unknown(why) }
    }

    /// Creates a result from these findings, without duplicates and sorted by severity. `looked_at`
    /// is shown if there are none.
    pub(super) fn of(
        findings: impl IntoIterator<Item = Finding>,
        looked_at: impl Into<String>,
    ) -> Self {
        Self::sorted(findings.into_iter().collect(), looked_at.into())
    }

    /// Does the work of [`Self::of`]. It is not generic, or each check would get its own copy of the sort.
    fn sorted(mut findings: Vec<Finding>, good: String) -> Self {
        findings.sort_by(|finding, other| {
            other.severity.cmp(&finding.severity).then_with(|| finding.text.cmp(&other.text))
        });
        findings.dedup();
        Self { findings, good, ..Self::default() }
    }

    /// Adds what the check could not look at, if anything.
    pub(super) fn lacking(self, gap: Option<String>) -> Self {
        let Some(gap) = gap else { return self };
        let unknown = match self.gap() {
            Some(known) => format!("{known}; {gap}"),
            None => gap,
        };
        Self { unknown: Some(unknown), inapplicable: false, ..self }
    }

    /// Marks a result that holds even if some gateways did not answer.
    pub(super) fn independent(self) -> Self {
        Self { independent: true, ..self }
    }

    /// Returns what the check should have looked at, and could not.
    pub fn gap(&self) -> Option<&str> {
        self.unknown.as_deref().filter(|_| !self.inapplicable)
    }

    /// Returns the state in which the check ended.
    pub fn state(&self) -> State {
        match self.findings.iter().map(|finding| finding.severity).max() {
            Some(Severity::Problem) => State::Problem,
            Some(Severity::Warning) => State::Warning,
            None if self.unknown.is_some() => State::Unknown,
            None => State::Good,
        }
    }

    /// Returns one line: the worst finding and the number of others, the reason why the result is
    /// unknown, or what was checked.
    pub fn line(&self) -> String {
        let accepted = first_of(&self.accepted).map(|text| format!("accepted: {text}"));
        let good = accepted.unwrap_or_else(|| self.good.clone());
        first_of(&self.findings).unwrap_or_else(|| match &self.unknown {
            Some(why) if good.is_empty() => why.clone(),
            Some(why) => format!("{why} (the rest: {good})"),
            None => good,
        })
    }
}

/// Returns the text of the first finding, with the number of the others.
fn first_of(findings: &[Finding]) -> Option<String> {
    Some(match findings.split_first()? {
        (only, []) => only.text.clone(),
        (first, rest) => format!("{} (and {} more)", first.text, rest.len()),
    })
}

impl State {
    /// Returns the name of the state in tables and JSON.
    #[must_use]
    pub const fn label(self) -> &'static str {
        match self {
            Self::Good => "good",
            Self::Unknown => "unknown",
            Self::Warning => "warning",
            Self::Problem => "problem",
        }
    }
}
