//! Output of `antiphon check` for people.

mod brief;
mod healthy;

use std::{collections::BTreeMap, time::Duration};

use antiphon_admin::Severity;

use super::{Advice, Answer, Finding, State, facts::Pair, order};
use crate::output::{
    human, render,
    screen::Screen,
    summary::Detail,
    table::{Cell, Column, Table, Tone},
};

/// The most codes in one line about checks without a result. A healthy cluster without monitors has
/// more than twenty.
const CODES_MAX: usize = 32;
/// The most findings of one check in the short form of a summary.
const SHORT_FINDINGS_MAX: usize = 3;

/// The results of all checks, with the fabric and gateway that they are about.
#[derive(Clone, Debug)]
pub struct Checked {
    /// Time of the checks, since 1970-01-01 UTC.
    pub at: Duration,
    /// Name of the fabric.
    pub fabric: String,
    /// Region of the gateway that was asked, or that is to be started.
    pub region: String,
    /// Name of that gateway.
    pub gateway: String,
    /// True if the checks ran before the gateway's first start.
    pub preflight: bool,
    /// Gateways that were asked, each with the error if it did not answer.
    pub asked: BTreeMap<String, Option<String>>,
    /// The regions that are not reached.
    pub absent: Vec<crate::source::absence::AbsentRegion>,
    /// The lines for people about those of them that no check reports, and other advice.
    pub notes: Vec<String>,
    /// Test results for each pair of regions.
    pub pairs: Vec<Pair>,
    /// Results of the checks.
    pub answers: Vec<Answer>,
    /// The amount of detail for people.
    pub detail: Detail,
}

impl Checked {
    /// Returns the number of checks that ended in this state.
    #[must_use]
    pub fn count(&self, state: State) -> u64 {
        self.answers.iter().filter(|answer| answer.outcome.state() == state).count() as u64
    }

    /// Returns the number of checks that do not apply. Their state is unknown.
    #[must_use]
    pub fn skipped(&self) -> u64 {
        self.answers.iter().filter(|answer| answer.outcome.inapplicable).count() as u64
    }

    /// Returns the number of warnings that the operator accepts.
    #[must_use]
    pub fn accepted(&self) -> u64 {
        self.answers.iter().map(|answer| answer.outcome.accepted.len() as u64).sum()
    }

    /// Returns the answers with findings: the most severe first, and among equals the causes before
    /// their consequences.
    #[must_use]
    pub fn faults(&self) -> Vec<&Answer> {
        order::faults(&self.answers)
    }

    /// Returns true if no check has found a fault.
    #[must_use]
    pub fn is_healthy(&self) -> bool {
        self.answers.iter().all(|answer| answer.outcome.findings.is_empty())
    }

    /// Returns the line that reports a healthy fabric, or nothing.
    fn verdict(&self) -> String {
        if self.is_healthy() { format!("{}.\n", healthy::VERDICT) } else { String::new() }
    }

    /// Returns the last line: the number of checks without findings, and the number of findings.
    #[must_use]
    pub fn summary(&self) -> String {
        let findings = || self.answers.iter().flat_map(|answer| &answer.outcome.findings);
        let count = |severity, word: &str| {
            let found = findings().filter(|finding| finding.severity == severity).count();
            human::count(found as u64, word)
        };
        let accepted = match self.accepted() {
            0 => String::new(),
            warnings => format!(", {warnings} accepted"),
        };
        // A check can have several findings, and the numbers of checks should add up.
        let failed = self.count(State::Problem) + self.count(State::Warning);
        let within = if findings().count() as u64 == failed {
            String::new()
        } else {
            format!(" in {}", human::count(failed, "check"))
        };
        format!(
            "{}: {} good, {} unknown, {} skipped; {}, {}{within}{accepted}\n",
            human::count(self.answers.len() as u64, "check"),
            self.count(State::Good),
            self.count(State::Unknown) - self.skipped(),
            self.skipped(),
            count(Severity::Problem, "problem"),
            count(Severity::Warning, "warning"),
        )
    }

    /// Returns the results of all checks as a table, with advice for each fault, and the summary.
    /// Faults come first. The table of a large fabric has only the faults.
    #[must_use]
    pub fn table(&self, screen: Screen) -> String {
        if self.detail == Detail::Summary {
            return self.table_of_faults(screen);
        }
        let others = self.answers.iter().filter(|answer| answer.outcome.findings.is_empty());
        let answers = self.faults().into_iter().chain(others);
        let table = Table::new(columns()).with_rows(answers.flat_map(rows));
        format!("{}\n{}{}", render::table(&table, screen), self.verdict(), self.summary())
    }

    /// Returns only the faults as a table, with their advice, and the summary.
    #[must_use]
    pub fn table_of_faults(&self, screen: Screen) -> String {
        if self.is_healthy() {
            return healthy::screen(self);
        }
        if self.detail == Detail::Summary {
            return brief::table(self, screen);
        }
        let table = Table::new(columns()).with_rows(self.faults().into_iter().flat_map(rows));
        brief::with_totals(self, table, screen)
    }

    /// Returns one line for each fault, then the checks that could not be made, and the summary.
    #[must_use]
    pub fn short(&self) -> String {
        let mut text = self.verdict();
        for answer in self.faults() {
            let (code, all) = (answer.check.code, &answer.outcome.findings);
            let listed = match self.detail {
                Detail::Whole => all.len(),
                Detail::Summary => SHORT_FINDINGS_MAX,
            };
            for finding in all.iter().take(listed) {
                let (state, next) = (state_of(finding.severity).label(), next_of(answer, finding));
                let found = self.detail.text(&finding.text);
                let line = Cell::from(format!("{code} {state}: {found} -> {next}"));
                text += &format!("{}\n", line.text);
            }
            if let Some(next) = all.get(listed) {
                let (state, more) = (state_of(next.severity).label(), all.len() - listed);
                text += &format!(
                    "{code} {state}: {more} more of this kind -> antiphon check -o wide\n"
                );
            }
        }
        text + &self.unknown() + &self.summary()
    }

    /// Returns one line about the checks that could not be made, if there are any.
    fn unknown(&self) -> String {
        let gaps = self
            .answers
            .iter()
            // The summary counts a check with findings as a warning or a problem.
            .filter(|answer| answer.outcome.findings.is_empty())
            .filter_map(|answer| Some((answer.check.code, answer.outcome.gap()?)));
        let (codes, reasons): (Vec<&str>, Vec<&str>) = gaps.unzip();
        let count = |reason: &str| reasons.iter().filter(|other| **other == reason).count();
        let reason = match reasons.iter().copied().max_by_key(|reason| count(reason)) {
            None => return String::new(),
            Some(only) if count(only) == codes.len() => only.to_owned(),
            // One cause, such as a silent gateway, can leave nearly all checks without a result.
            Some(main) if count(main) > codes.len() / 2 => {
                format!("{main}; antiphon check -o wide shows the other reasons")
            }
            Some(_) => "antiphon check -o wide shows why".to_owned(),
        };
        let codes = match codes.len() {
            ..=CODES_MAX => codes.join(", "),
            many => format!("{many} checks"),
        };
        format!("{}\n", Cell::from(format!("{codes} unknown: {reason}")).text)
    }
}

fn columns() -> Vec<Column> {
    vec![Column::words("CHECK"), Column::words("STATE"), Column::words("RESULT")]
}

/// Returns the advice of the finding, or else that of the check.
pub(crate) fn next_of<'a>(answer: &'a Answer, finding: &'a Finding) -> &'a Advice {
    finding.next.as_ref().unwrap_or(&answer.check.next)
}

fn state_of(severity: Severity) -> State {
    match severity {
        Severity::Warning => State::Warning,
        Severity::Problem => State::Problem,
    }
}

fn cell(state: State) -> Cell {
    Cell::from(state.label()).tone(match state {
        State::Good => Tone::Good,
        State::Unknown => Tone::Plain,
        State::Warning => Tone::Warning,
        State::Problem => Tone::Problem,
    })
}

/// Returns one row if the check found no fault. Otherwise returns a row for each finding, and rows
/// with advice.
fn rows(answer: &Answer) -> Vec<Vec<Cell>> {
    let (check, outcome) = (answer.check, &answer.outcome);
    if outcome.findings.is_empty() {
        let line = format!("{}: {}", check.title, outcome.line());
        let state = if outcome.inapplicable { "skipped".into() } else { cell(outcome.state()) };
        return vec![vec![check.code.into(), state, line.into()]];
    }
    let mut rows = Vec::new();
    let mut shown = None;
    for finding in &outcome.findings {
        let state = cell(state_of(finding.severity));
        rows.push(vec![check.code.into(), state, finding.text.clone().into()]);
        let next = next_of(answer, finding);
        if shown != Some(next) && finding.next.is_some() {
            rows.push(vec!["".into(), "".into(), format!("-> {next}").into()]);
            shown = Some(next);
        }
    }
    if shown.is_none() {
        rows.push(vec!["".into(), "".into(), format!("-> {}", check.next).into()]);
    }
    rows.push(vec![
        "".into(),
        "".into(),
        format!("   antiphon check --explain {}", check.code).into(),
    ]);
    rows
}
