//! Prints the values that fit in no cell, and chooses the lines to keep if they are too long for a screen.
//!
//! People run `cat sshd_config` on a fleet to find the nodes that differ, and the first lines of that file
//! are the same everywhere. So each long value is compared with the first one in its column, which most
//! nodes have. The lines that differ are kept with their numbers, and the shared ones are only counted:
//!
//! ```text
//!     stdout: (27 shared lines not shown)
//!   24| PermitRootLogin yes
//! ```
//!
//! Values are compared after they are wrapped, so that a difference at the end of a long line is found too.
//! Only the rows on the screen are compared. What the rest of the fleet has is known from [`Patterns`].

use std::cmp::Reverse;
use std::collections::{BTreeMap, HashMap, HashSet};

use antiphon_output::human;

use super::lines::{self, INDENT, Text, width_of};
use super::pattern::{Agreement, Patterns};

/// The start of the further lines of a value. It keeps a node's text from passing for a row.
const QUOTE: &str = "    | ";
/// The same for the rest of a wrapped line or a message whose beginning is left out.
const QUOTE_REST: &str = " ...| ";
/// The start of a line that the first value has, and this one lacks.
const LACKS: &str = "    lacks | ";
const RESPACED: &str = "(differs only in spaces or line endings)";
const ELLIPSIS: &str = "...";
/// The highest line number that fits before the `|`.
const NUMBER_MAX: usize = 9999;
/// The number of lines that are shown of a first value if the others have all its lines too.
const SHARED_LINES_MAX: usize = 3;

/// A value that is printed below its row.
#[derive(Clone, Copy, Debug)]
pub(super) struct LongValue<'a> {
    /// `None` for the further lines of a message that begins in the row's label.
    pub(super) name: Option<&'a str>,
    pub(super) text: &'a str,
    /// The text without its names, times and numbers. Empty unless rows were merged by their shapes.
    pub(super) wording: &'a str,
}

/// The lines on which most nodes agree: exactly, and apart from names, times and numbers.
#[derive(Clone, Copy)]
pub(super) struct Agreements<'p> {
    pub(super) texts: &'p Patterns<'p>,
    pub(super) wordings: &'p Patterns<'p>,
}

/// A long value that has been compared with the others in its column.
pub(super) struct Excerpt<'a> {
    value: LongValue<'a>,
    pieces: Vec<Piece>,
    role: Role,
    /// The rarest come first.
    differences: Vec<Difference>,
}

/// A line of a value, or the part of a long one that fits the table.
struct Piece {
    /// The number of its line, from 1.
    number: usize,
    agreement: Agreement,
    text: String,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Role {
    /// No other row has a long value in this column.
    Alone,
    /// The value with which the others are compared.
    First,
    Later,
    /// The value differs from the first one only in spaces or line endings.
    Respaced,
}

struct Difference {
    /// The index of the piece that differs, or before which one is missing.
    position: usize,
    missing: Option<String>,
    agreement: Agreement,
}

/// The pieces of one text that another lacks, each with its index and the number of shared pieces before it.
type Unshared = Vec<(usize, usize)>;

impl LongValue<'_> {
    /// Returns all lines of the value.
    pub(super) fn lines(self, width: usize) -> Vec<String> {
        if let Some(line) = self.on_one_line(width) {
            return vec![line];
        }
        let mut wrapped = Vec::new();
        for line in self.text.trim_end().lines() {
            lines::wrap(line, text_width(width), &mut wrapped);
        }
        let quoted = wrapped.iter().map(|line| quote(QUOTE, line));
        self.name.map(|name| format!("{INDENT}{name}:")).into_iter().chain(quoted).collect()
    }

    /// Returns the number of lines that an excerpt with `lines_max` lines needs at most.
    pub(super) fn height(self, width: usize, lines_max: usize) -> usize {
        if self.on_one_line(width).is_some() {
            return 1;
        }
        // The usual case needs no wrapping.
        if self.name.is_some() && lines_max == 1 {
            return 2;
        }
        self.lines(width).len().min(1 + lines_max)
    }

    fn on_one_line(self, width: usize) -> Option<String> {
        let lead = format!("{INDENT}{}: ", self.name?);
        lines::cell(self.text, width.saturating_sub(width_of(&lead))).map(|text| lead + &text)
    }

    fn pieces(self, agreements: Agreements<'_>, width: usize) -> Vec<Piece> {
        let name = self.name.unwrap_or_default();
        let mut exact = agreements.texts.agreements(name, self.text).into_iter();
        let mut in_words = agreements.wordings.agreements(name, self.wording).into_iter();
        let mut pieces = Vec::new();
        let mut wrapped = Vec::new();
        for (number, line) in (1..).zip(self.text.trim_end().lines()) {
            lines::wrap(line, text_width(width), &mut wrapped);
            let agreement = match (exact.next(), in_words.next()) {
                (None | Some(Agreement::None), Some(odd @ Agreement::AllBut(_))) => odd,
                (None, Some(_)) => Agreement::None,
                (exact, _) => exact.unwrap_or(Agreement::All),
            };
            pieces.extend(wrapped.drain(..).map(|text| Piece { number, agreement, text }));
        }
        pieces
    }
}

/// Returns the width that a table leaves for the lines of a long value.
pub(super) fn text_width(width: usize) -> usize {
    width - QUOTE.len()
}

/// Compares the long values of all rows on a screen, column by column. Returns an excerpt for each.
pub(super) fn compare<'a>(
    rows: Vec<Vec<LongValue<'a>>>,
    agreements: Agreements<'_>,
    width: usize,
) -> Vec<Vec<Excerpt<'a>>> {
    let excerpt = |value: LongValue<'a>| Excerpt {
        value,
        pieces: value.pieces(agreements, width),
        role: Role::Alone,
        differences: Vec::new(),
    };
    let mut rows: Vec<Vec<_>> =
        rows.into_iter().map(|values| values.into_iter().map(excerpt).collect()).collect();
    let mut columns = BTreeMap::<_, Vec<_>>::new();
    for excerpt in rows.iter_mut().flatten() {
        if let Some(name) = excerpt.value.name {
            columns.entry(name).or_default().push(excerpt);
        }
    }
    columns.values_mut().for_each(|column| compare_column(column));
    rows
}

fn compare_column(column: &mut [&mut Excerpt<'_>]) {
    let [first, later @ ..] = column else { return };
    if later.is_empty() {
        // In a merged row, the lines with marks matter more than the first ones.
        let varying =
            first.pieces.iter().enumerate().filter(|(_, it)| it.agreement != Agreement::All);
        let varying = varying.filter_map(|(position, _)| Difference::at(position, &first.pieces));
        if !first.value.wording.is_empty() {
            first.differences = varying.collect();
            first.role = if first.differences.is_empty() { Role::Alone } else { Role::First };
        }
        return;
    }
    let mut holders = HashMap::<_, usize>::new();
    for excerpt in later.iter() {
        let texts = excerpt.pieces.iter().map(|piece| piece.text.as_str());
        let mut seen = HashSet::new();
        texts.filter(|text| seen.insert(*text)).for_each(|text| {
            *holders.entry(text.to_owned()).or_default() += 1;
        });
    }
    let holders_of = |text: &str| holders.get(text).copied().unwrap_or(0);
    let count = later.len();
    let mut lacked_by = vec![0_usize; first.pieces.len()];
    for excerpt in later {
        let (added, removed) = unshared(&excerpt.pieces, &first.pieces);
        removed.iter().for_each(|(index, _)| {
            lacked_by.get_mut(*index).into_iter().for_each(|count| *count += 1);
        });
        let mut differences = differences(&added, &removed, &excerpt.pieces, &first.pieces);
        // Two rows may differ from the first in the same line, which then does not tell them apart.
        differences.sort_by_cached_key(|Difference { position, missing, agreement }| {
            let rows = match missing {
                Some(text) => count - holders_of(text),
                None => excerpt.pieces.get(*position).map_or(0, |piece| holders_of(&piece.text)),
            };
            (*agreement, rows)
        });
        let (own, usual) = (excerpt.value.text, first.value.text);
        let is_respaced = differences.is_empty()
            && own != usual
            && own.split_whitespace().eq(usual.split_whitespace());
        excerpt.differences = differences;
        excerpt.role = if is_respaced { Role::Respaced } else { Role::Later };
    }
    let mut lacked: Vec<_> = lacked_by.into_iter().enumerate().filter(|(_, by)| *by > 0).collect();
    lacked.sort_by_key(|(_, by)| Reverse(*by));
    let lacked =
        lacked.into_iter().filter_map(|(position, _)| Difference::at(position, &first.pieces));
    first.differences = lacked.collect();
    first.differences.sort_by_key(|difference| difference.agreement);
    first.role = Role::First;
}

/// Returns the pieces that only `own` has, and those that only `first` has.
fn unshared(own: &[Piece], first: &[Piece]) -> (Unshared, Unshared) {
    // A file may have the same line many times. Without its equal ends, the one that has changed is found.
    let is_equal = |(own, first): &(&Piece, &Piece)| own.text == first.text;
    let start = own.iter().zip(first).take_while(is_equal).count();
    let (own, first) = (own.split_at(start).1, first.split_at(start).1);
    let end = own.iter().rev().zip(first.iter().rev()).take_while(is_equal).count();
    let (own, first) = (own.split_at(own.len() - end).0, first.split_at(first.len() - end).0);
    let (added, removed) = (only_in(own, first, start), only_in(first, own, start));
    if !added.is_empty() || !removed.is_empty() {
        return (added, removed);
    }
    // The lines are the same, but their order is not.
    let moved = (start..).zip(own.iter().zip(first)).filter(|(_, pair)| !is_equal(pair));
    let moved: Unshared = moved.map(|(index, _)| (index, index)).collect();
    (moved.clone(), moved)
}

/// Returns the pieces that `other` lacks. Both texts have `start` equal pieces before these.
fn only_in(pieces: &[Piece], other: &[Piece], start: usize) -> Unshared {
    let mut unmatched = HashMap::<&str, usize>::new();
    other.iter().for_each(|piece| *unmatched.entry(&piece.text).or_default() += 1);
    let mut unshared = Unshared::new();
    for (index, piece) in (start..).zip(pieces) {
        match unmatched.get_mut(piece.text.as_str()).filter(|count| **count > 0) {
            Some(count) => *count -= 1,
            None => unshared.push((index, index - unshared.len())),
        }
    }
    unshared
}

/// Returns the added pieces, and the removed ones that nothing has replaced.
fn differences(
    added: &Unshared,
    removed: &Unshared,
    pieces: &[Piece],
    first: &[Piece],
) -> Vec<Difference> {
    let own = added.iter().filter_map(|(position, _)| Difference::at(*position, pieces));
    let missing = removed.iter().filter_map(|(index, shared)| {
        let added_before = added.binary_search_by_key(shared, |(_, shared)| *shared).err()?;
        let Piece { text, agreement, .. } = first.get(*index)?;
        let missing = Some(text.clone());
        Some(Difference { position: shared + added_before, missing, agreement: *agreement })
    });
    own.chain(missing).collect()
}

impl Difference {
    fn at(position: usize, pieces: &[Piece]) -> Option<Self> {
        Some(Self { position, missing: None, agreement: pieces.get(position)?.agreement })
    }
}

impl Excerpt<'_> {
    /// Returns the name of the value, and at most `lines_max` of its lines.
    pub(super) fn text(&self, width: usize, lines_max: usize) -> Text {
        let Some(name) = self.value.name else { return self.last_lines(1 + lines_max) };
        if self.role == Role::Respaced {
            let mut lines = Vec::new();
            lines::wrap(&format!("{INDENT}{name}: {RESPACED}"), width, &mut lines);
            return Text { lines, is_cut: true };
        }
        if self.pieces.len() <= lines_max || self.value.on_one_line(width).is_some() {
            return Text { lines: self.value.lines(width), is_cut: false };
        }
        let mut shown: Vec<_> = self.differences.iter().take(lines_max).collect();
        shown.sort_by_key(|difference| (difference.position, difference.missing.is_none()));
        let beginning = match self.role {
            Role::Alone => lines_max,
            Role::First if shown.is_empty() => lines_max.min(SHARED_LINES_MAX),
            Role::First | Role::Later | Role::Respaced => 0,
        };
        let own = self.differences.iter().filter(|difference| difference.missing.is_none());
        let own: HashSet<_> = own.map(|difference| difference.position).collect();
        // A line that the rows on the screen share may still differ in those that are summed up.
        let others = self.pieces.iter().enumerate().skip(beginning);
        let (shared, unshared): (Vec<_>, Vec<_>) = others
            .filter(|(position, _)| !own.contains(position))
            .partition(|(_, piece)| piece.agreement == Agreement::All);
        let differing = self.differences.len() - shown.len() + unshared.len();
        let mut lines = vec![self.heading(differing, shared.len(), width)];
        lines.extend(self.pieces.iter().take(beginning).map(|piece| quote(QUOTE, &piece.text)));
        let mut previous = None;
        for Difference { position, missing, .. } in shown {
            match missing {
                Some(text) => lines.push(missing_line(text, width)),
                None => lines.extend(self.numbered(*position, previous.replace(*position))),
            }
        }
        Text { lines, is_cut: true }
    }

    /// Returns the last lines that fit, because a program prints the reason for its failure last.
    fn last_lines(&self, lines_max: usize) -> Text {
        let mut pieces = self.pieces.as_slice();
        while let [first, .., last] = pieces
            && pieces.len() > lines_max
            && first.number < last.number
        {
            pieces = pieces.split_at(pieces.partition_point(|it| it.number == first.number)).1;
        }
        let starts = [if pieces.len() < self.pieces.len() { QUOTE_REST } else { QUOTE }];
        let starts = starts.into_iter().chain(std::iter::repeat(QUOTE));
        let lines = starts.zip(pieces).take(lines_max).map(|(start, it)| quote(start, &it.text));
        Text { lines: lines.collect(), is_cut: self.pieces.len() > lines_max }
    }

    /// Returns the line with the name of the value, and the numbers of lines that are left out.
    fn heading(&self, differing: usize, others: usize, width: usize) -> String {
        let name = self.value.name.unwrap_or_default();
        let heading = |lines: String| format!("{INDENT}{name}: ({lines} not shown)");
        let shared = human::count(others as u64, "shared line");
        let exact = match differing {
            _ if self.role == Role::Alone || others == 0 => None,
            0 => Some(heading(shared)),
            _ => Some(heading(format!("{differing} differing and {shared}"))),
        };
        exact
            .filter(|line| width_of(line) <= width)
            .unwrap_or_else(|| heading(human::count((differing + others) as u64, "more line")))
    }

    /// Returns a piece with the number of its line. `previous` is the index of the piece printed before it.
    fn numbered(&self, index: usize, previous: Option<usize>) -> Option<String> {
        let Piece { number, text, .. } = self.pieces.get(index)?;
        let before = index.checked_sub(1);
        let is_rest =
            before.and_then(|at| self.pieces.get(at)).is_some_and(|it| it.number == *number);
        let is_only_line = self.pieces.last().is_some_and(|last| last.number == 1);
        Some(if is_rest && previous != before {
            quote(QUOTE_REST, text)
        } else if is_rest || is_only_line || *number > NUMBER_MAX {
            quote(QUOTE, text)
        } else {
            quote(&format!("{number:>4}| "), text)
        })
    }
}

fn missing_line(text: &str, width: usize) -> String {
    let mut wrapped = Vec::new();
    lines::wrap(text, width - LACKS.len() - ELLIPSIS.len(), &mut wrapped);
    let end = if wrapped.len() > 1 { ELLIPSIS } else { "" };
    quote(LACKS, wrapped.first().map_or("", String::as_str)) + end
}

fn quote(start: &str, text: &str) -> String {
    format!("{start}{text}").trim_end().to_owned()
}
