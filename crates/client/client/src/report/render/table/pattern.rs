//! Finds the lines on which most nodes agree, and the few nodes that do not.
//!
//! If each node has its own `ListenAddress` in `sshd_config`, each has its own row, and the size of a row
//! no longer shows whether it is odd. But most nodes still agree on `PermitRootLogin no`. So a column gets a
//! *pattern*: the lines of a typical value, with a blank for each line on which the fleet does not agree.
//! A row is odd if it departs from the pattern at a position where few nodes do.
//!
//! The pattern is learned from a sample of the nodes. Comparing all other values with it needs no hashing.

use std::collections::{BTreeSet, HashMap};

use super::layout::Layout;
use super::lines::width_of;
use super::row::Row;
use super::shape::wording_of_column;

/// The number of nodes from which a pattern is learned.
const SAMPLE_NODES: u64 = 64;
/// The number of consecutive lines that a value may lack, and still be matched with the rest of the pattern.
const LACKED_LINES_MAX: usize = 32;
/// A departure is odd if at most one in this many nodes has one at the same position.
const ODD_ONE_IN: u64 = 4;

/// The patterns of the columns that have one, each with the name of its column.
#[derive(Default)]
pub(super) struct Patterns<'g>(Vec<(String, Pattern<'g>)>);

struct Pattern<'g> {
    /// `None` for a line on which the nodes do not agree.
    lines: Vec<Option<&'g str>>,
    /// The number of nodes that depart from the pattern at each line, and after the last.
    departures: Vec<u64>,
}

/// The rarest departure of a row. The order begins with the rarest.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(super) struct Oddity {
    /// The number of nodes that depart from the pattern at this position.
    nodes: u64,
    pattern: usize,
    position: usize,
}

/// The extent to which the fleet agrees on a line. The order begins with the lines that matter most.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Agreement {
    AllBut(u64),
    None,
    All,
}

/// The result of comparing one line with a pattern. The numbers are positions in the pattern.
#[derive(Clone, Copy)]
enum Step {
    Same(usize),
    /// The line fills a blank.
    Free,
    /// The line is added before this position, or replaces it.
    Other(usize),
    Lacks(usize),
}

impl<'g> Patterns<'g> {
    /// Learns the patterns of the values, and marks the odd ones among `rows`.
    pub(super) fn of_values(layout: &Layout<'_>, rows: &mut [Row<'g>]) -> Self {
        let (patterns, oddities) = Self::learn(layout, rows, Row::value);
        for (row, oddity) in oddities {
            if let Some(row) = rows.get_mut(row) {
                row.oddity = Some(row.oddity.map_or(oddity, |other| other.min(oddity)));
            }
        }
        patterns
    }

    /// Learns the patterns of the wordings. Most nodes may agree on the words of a line that has a time.
    pub(super) fn of_wordings(layout: &Layout<'_>, rows: &[Row<'g>]) -> Self {
        Self::learn(layout, rows, |row, column| wording_of_column(row.wording, column)).0
    }

    /// Returns the patterns of the texts in each column, and the index of the row of each odd departure.
    fn learn(
        layout: &Layout<'_>,
        rows: &[Row<'g>],
        text: fn(&Row<'g>, usize) -> &'g str,
    ) -> (Self, Vec<(usize, Oddity)>) {
        let (mut patterns, mut oddities) = (Self::default(), Vec::new());
        let sizes: Vec<_> = rows.iter().map(|row| row.members.count()).collect();
        let all: u64 = sizes.iter().sum();
        for (index, column) in layout.columns.iter().enumerate() {
            let values = rows.iter().zip(&sizes).map(|(row, nodes)| (text(row, index), *nodes));
            let Some(mut pattern) = Pattern::of(&sample(values.clone(), all)) else { continue };
            for (row, position) in pattern.count_departures(values) {
                let nodes = pattern.departures_at(position);
                if nodes <= all / ODD_ONE_IN {
                    oddities.push((row, Oddity { nodes, pattern: patterns.0.len(), position }));
                }
            }
            patterns.0.push((column.name.clone(), pattern));
        }
        (patterns, oddities)
    }

    /// Returns the agreement on each line of a value, or nothing if its column has no pattern.
    pub(super) fn agreements(&self, column: &str, text: &str) -> Vec<Agreement> {
        let mut agreements = Vec::new();
        let Some((_, pattern)) = self.0.iter().find(|(name, _)| name == column) else {
            return agreements;
        };
        pattern.compare(text, |step| match step {
            Step::Same(position) | Step::Other(position) => {
                let nodes = pattern.departures_at(position);
                agreements.push(if nodes == 0 { Agreement::All } else { Agreement::AllBut(nodes) });
            }
            Step::Free => agreements.push(Agreement::None),
            Step::Lacks(_) => {}
        });
        agreements
    }

    /// Returns the line that counts the odd nodes, because a screen may have no room for all their rows.
    pub(super) fn totals(&self, rows: &[Row<'_>], width: usize) -> Option<String> {
        const LEAD: &str = "Nodes that differ from most:";
        let oddities: BTreeSet<_> = rows.iter().filter_map(|row| row.oddity).collect();
        let mut line = LEAD.to_owned();
        for Oddity { nodes, pattern, position } in oddities {
            let (column, _) = self.0.get(pattern)?;
            let comma = if line == LEAD { "" } else { "," };
            let longer = format!("{line}{comma} {nodes} at line {} of {column}", position + 1);
            if width_of(&longer) + ", ...".len() > width {
                return (line != LEAD).then(|| line + ", ...");
            }
            line = longer;
        }
        (line != LEAD).then_some(line)
    }
}

/// Returns the values of evenly spaced nodes among `all`, each with the number of those that have it.
fn sample<'g>(values: impl Iterator<Item = (&'g str, u64)>, all: u64) -> Vec<(&'g str, u64)> {
    let distance = all.div_ceil(SAMPLE_NODES).max(1);
    let mut passed = 0;
    let weigh = |(text, nodes): (&'g str, u64)| {
        let before = passed / distance;
        passed += nodes;
        (text, passed / distance - before)
    };
    values.map(weigh).filter(|(_, weight)| *weight > 0).collect()
}

impl<'g> Pattern<'g> {
    /// Returns `None` unless a typical value has several lines, and most nodes agree on one of them.
    fn of(sample: &[(&'g str, u64)]) -> Option<Self> {
        let lines_of = |text: &'g str| text.lines().map(str::trim_end);
        let mut holders = HashMap::<&str, u64>::new();
        let mut lengths = HashMap::<usize, u64>::new();
        for &(text, weight) in sample {
            *lengths.entry(text.lines().count()).or_default() += weight;
            for line in lines_of(text).collect::<BTreeSet<_>>() {
                *holders.entry(line).or_default() += weight;
            }
        }
        let all: u64 = sample.iter().map(|(_, weight)| weight).sum();
        let is_agreed = |line: &&str| holders.get(*line).is_some_and(|nodes| nodes * 2 > all);
        let candidates = sample.iter().map(|&(text, _)| {
            lines_of(text).map(|line| Some(line).filter(is_agreed)).collect::<Vec<_>>()
        });
        let lines = candidates
            .max_by_key(|lines| (lengths.get(&lines.len()), lines.iter().flatten().count()))?;
        let is_useful = lines.len() > 1 && lines.iter().any(Option::is_some);
        is_useful.then(|| Self { departures: vec![0; lines.len() + 1], lines })
    }

    /// Counts the nodes that depart at each position. Returns the row and the position of each departure.
    fn count_departures<'v>(
        &mut self,
        values: impl Iterator<Item = (&'v str, u64)>,
    ) -> Vec<(usize, usize)> {
        let mut found = Vec::new();
        let mut departures = std::mem::take(&mut self.departures);
        for (row, (text, nodes)) in values.enumerate() {
            self.compare(text, |step| {
                if let Step::Other(position) | Step::Lacks(position) = step
                    && found.last() != Some(&(row, position))
                    && let Some(count) = departures.get_mut(position)
                {
                    found.push((row, position));
                    *count += nodes;
                }
            });
        }
        self.departures = departures;
        found
    }

    fn departures_at(&self, position: usize) -> u64 {
        self.departures.get(position).copied().unwrap_or(0)
    }

    /// Calls `visit` for each line of a value, and for the lines that it lacks.
    fn compare(&self, text: &str, mut visit: impl FnMut(Step)) {
        let is_blank = |position: usize| self.lines.get(position) == Some(&None);
        let (mut rest, mut position) = (text, 0);
        while !rest.is_empty() {
            let expected = self.lines.get(position).copied().flatten();
            // Nearly all lines are the expected ones, so this saves the search for their ends.
            if let Some(after) = expected.and_then(|it| rest.strip_prefix(it)?.strip_prefix('\n')) {
                visit(Step::Same(position));
                rest = after;
                position += 1;
                continue;
            }
            let (line, after) = rest.split_once('\n').unwrap_or((rest, ""));
            let line = line.trim_end();
            rest = after;
            // An empty line further down is no sign that the lines before it are missing.
            let reach = if line.is_empty() || is_blank(position) { 1 } else { LACKED_LINES_MAX };
            let mut ahead = self.lines.iter().skip(position).take(reach + 1);
            if let Some(lacked) = ahead.position(|it| *it == Some(line)) {
                (position..position + lacked).for_each(|position| visit(Step::Lacks(position)));
                visit(Step::Same(position + lacked));
                position += lacked + 1;
            } else if is_blank(position) {
                visit(Step::Free);
                position += 1;
            } else {
                visit(Step::Other(position));
                // The next line usually shows whether this one was added, or replaces another. A line
                // that fills a blank cannot, because it is not found in the pattern.
                if is_blank(position + 1) && rest.lines().next().map(str::trim_end) != expected {
                    position += 1;
                }
            }
        }
        if position < self.lines.len() {
            visit(Step::Lacks(position));
        }
    }
}
