//! Runs the parser, and limits how far it reads ahead.
//!
//! A list or map in brackets may turn out to be a key. So the parser keeps all of it in memory, at
//! several hundred bytes for each element, before it returns the first event.

use std::borrow::Cow;
use std::cell::Cell;
use std::rc::Rc;

use saphyr_parser::{Event, Marker, Parser, ScanError, Span};

use super::{TOO_LARGE, YamlError};

/// The limit for the separators that the parser reads between two events. It allows a million
/// elements in one pair of brackets.
const AHEAD_MAX: usize = 1_040_000;

/// A part of a text, in the order in which it is written.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum YamlToken<'t> {
    /// The start of a map, in which keys and values take turns.
    Map,
    /// The start of a list.
    List,
    /// The end of a map or list.
    End,
    /// A key or value that is neither a map nor a list.
    Scalar {
        /// Its characters. An alias (`*name`) has none.
        text: Cow<'t, str>,
        /// The line on which it starts, from 1.
        line: usize,
        /// The character of that line at which it starts, from 1.
        column: usize,
    },
}

/// Returns the parts of a text up to its first error, without keeping a document in memory.
pub fn yaml_tokens(text: &str) -> impl Iterator<Item = YamlToken<'_>> {
    Events::new(text).map_while(Result::ok).filter_map(|(event, start)| {
        let scalar = |text| YamlToken::Scalar { text, line: start.line(), column: start.col() + 1 };
        match event {
            Event::MappingStart(..) => Some(YamlToken::Map),
            Event::SequenceStart(..) => Some(YamlToken::List),
            Event::MappingEnd | Event::SequenceEnd => Some(YamlToken::End),
            Event::Scalar(text, ..) => Some(scalar(text)),
            Event::Alias(_) => Some(scalar(Cow::Borrowed(""))),
            Event::Nothing
            | Event::StreamStart
            | Event::StreamEnd
            | Event::DocumentStart(_)
            | Event::DocumentEnd => None,
        }
    })
}

type Parsed<'t> = Result<(Event<'t>, Span), ScanError>;

/// The events of a text, each with its start.
pub(super) struct Events<'t> {
    text: &'t str,
    parser: Box<dyn Iterator<Item = Parsed<'t>> + 't>,
    /// The separators that the parser has read since its last event.
    ahead: Rc<Cell<usize>>,
}

impl<'t> Events<'t> {
    pub(super) fn new(text: &'t str) -> Self {
        let ahead = Rc::new(Cell::new(0));
        // The parser is faster if it has the whole text.
        let may_exceed = text.len() > AHEAD_MAX && (text.contains('[') || text.contains('{'));
        let parser: Box<dyn Iterator<Item = Parsed<'t>> + 't> = if may_exceed {
            Box::new(Parser::new_from_iter(counted(text, ahead.clone())))
        } else {
            Box::new(Parser::new_from_str(text))
        };
        Self { text, parser, ahead }
    }
}

impl<'t> Iterator for Events<'t> {
    type Item = Result<(Event<'t>, Marker), YamlError>;

    fn next(&mut self) -> Option<Self::Item> {
        let parsed = self.parser.next()?;
        let start = parsed.as_ref().map_or_else(|error| *error.marker(), |(_, span)| span.start);
        let line = start.line().max(1);
        if self.ahead.take() > AHEAD_MAX {
            return Some(Err(YamlError { line, reason: TOO_LARGE.to_owned() }));
        }
        Some(match parsed {
            Ok((event, _)) => Ok((event, start)),
            Err(error) => Err(YamlError::in_text(self.text, line, error.info())),
        })
    }
}

/// Returns the characters of a text, and adds its separators to `ahead`. Ends early at the limit.
fn counted(text: &str, ahead: Rc<Cell<usize>>) -> impl Iterator<Item = char> {
    let mut is_after_value = false;
    text.chars().take_while(move |character| {
        let separators = match character {
            ' ' | '\t' => return true,
            // The parser also notes the start of the key.
            ':' => 2,
            ',' | '[' | ']' | '{' | '}' | '?' | '&' | '*' | '!' => 1,
            '\n' | '\r' => usize::from(is_after_value),
            _ => {
                is_after_value = true;
                return true;
            }
        };
        is_after_value = false;
        ahead.set(ahead.get() + separators);
        ahead.get() <= AHEAD_MAX
    })
}
