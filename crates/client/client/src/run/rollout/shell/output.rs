//! Finds the end of what a command has printed. Pure.
//!
//! The agent's `status` returns an output from an offset onwards, and does not report its length. If that is
//! too much, Choria's node loses the reply, and it fails if the text is not UTF-8. Both show that the offset is
//! *too early*, while an empty text shows that it is beyond the end. So the search first tries offset 0, which
//! nearly always works, and then halves the range between the two kinds of offset. For 3 MB, that takes about a
//! dozen polls.
//!
//! Antiphon's node instead returns as much as fits into a message, without a note. So a long text counts as the
//! end only if another poll finds nothing after it.

use serde_json::{Map, Value};

use crate::replies::results::RpcReply;
use crate::run::rollout::result::NOTE;

/// An offset for which the agent returns no output.
pub(in crate::run::rollout) const BEYOND_THE_END: u64 = 1 << 40;
/// The length of the longest output whose end is found.
const LENGTH_MAX: u64 = 1 << 30;
/// Limit on the bytes that are kept from the end of each output.
const KEPT_MAX: usize = 64 << 10;
/// The length from which a text is long: it may have been cut, and is otherwise enough of the end.
const LONG: usize = 4 << 10;
/// The number of lost replies after which the search ends, because the node may be gone.
const LOSSES_MAX: u8 = 8;

/// The search for both outputs of a command. Standard error goes first, because it explains a failure.
#[derive(Debug)]
pub(super) struct OutputSearch {
    stderr: EndSearch,
    stdout: EndSearch,
    losses: u8,
}

/// The search for the end of one output.
#[derive(Debug)]
struct EndSearch {
    /// The next offset to try, or `None` once the search is over.
    next: Option<u64>,
    /// The last offset that was too early.
    low: u64,
    /// The first offset that was not.
    high: u64,
    /// The output from `high` onwards.
    end: String,
    /// The long text from `low` onwards, while the next poll checks whether it is the end.
    unchecked: Option<String>,
}

impl OutputSearch {
    pub(super) fn new() -> Self {
        Self { stderr: EndSearch::new(), stdout: EndSearch::new(), losses: 0 }
    }

    /// Returns the offsets for the next poll: that in standard output, and that in standard error.
    pub(super) fn offsets(&self) -> [u64; 2] {
        match self.stderr.next {
            Some(offset) => [BEYOND_THE_END, offset],
            None => [self.stdout.next.unwrap_or(BEYOND_THE_END), BEYOND_THE_END],
        }
    }

    /// Handles the reply to that poll, or its loss. Returns the outputs for the result once the search is over.
    pub(super) fn advance(&mut self, reply: Option<&RpcReply>) -> Option<Map<String, Value>> {
        self.losses += u8::from(reply.is_none());
        let (name, search) = if self.stderr.next.is_some() {
            ("stderr", &mut self.stderr)
        } else {
            ("stdout", &mut self.stdout)
        };
        let reply = reply.filter(|reply| reply.status.is_ok());
        search.advance(reply.and_then(|reply| reply.data.get(name)?.as_str()));
        (self.stdout.next.is_none() || self.losses >= LOSSES_MAX).then(|| self.outputs())
    }

    fn outputs(&self) -> Map<String, Value> {
        let (mut outputs, mut notes) = (Map::new(), Vec::new());
        for (name, search) in [("stdout", &self.stdout), ("stderr", &self.stderr)] {
            let kept = search.kept();
            if search.high > 0 && kept.is_empty() {
                notes.push(format!("{name} could not be fetched"));
            } else if search.high > 0 || kept.len() < search.end.len() {
                notes.push(format!("only the end of {name} was fetched"));
            }
            outputs.insert(name.to_owned(), kept.into());
        }
        if !notes.is_empty() {
            outputs.insert(NOTE.to_owned(), notes.join("; ").into());
        }
        outputs
    }
}

impl EndSearch {
    fn new() -> Self {
        Self { next: Some(0), low: 0, high: LENGTH_MAX, end: String::new(), unchecked: None }
    }

    /// Handles the text from the next offset onwards, or the failure to get it.
    fn advance(&mut self, text: Option<&str>) {
        let Some(offset) = self.next else { return };
        match (text, self.unchecked.take()) {
            (Some(""), Some(long)) => (self.high, self.end) = (self.low, long),
            (Some(text), _) if text.len() < LONG => {
                (self.high, self.end) = (offset, text.to_owned())
            }
            (Some(long), None) => {
                // A replacement character has three bytes, and may stand for only one.
                let length = long.len() - 2 * long.matches(char::REPLACEMENT_CHARACTER).count();
                (self.low, self.unchecked) = (offset, Some(long.to_owned()));
                self.next = Some(offset + length as u64);
                return;
            }
            (Some(_), Some(_)) | (None, None) => self.low = offset,
            (None, Some(_)) => {}
        }
        let is_over = self.end.len() >= LONG || self.high <= self.low + 1;
        self.next = (!is_over).then(|| self.low.midpoint(self.high));
    }

    /// Returns the end within its limit. It omits a first line that is cut, which may be part of a secret.
    fn kept(&self) -> &str {
        let start = self.end.ceil_char_boundary(self.end.len().saturating_sub(KEPT_MAX));
        let kept = self.end.get(start..).unwrap_or_default();
        let is_whole = self.high == 0 && start == 0;
        match kept.split_once('\n') {
            Some((_, lines)) if !is_whole && !lines.is_empty() => lines,
            Some(_) | None => kept,
        }
    }
}
