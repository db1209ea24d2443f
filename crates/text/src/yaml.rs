//! YAML as people write it: each value keeps its characters until a type is known.
//!
//! Other libraries convert values while they read. That changes texts that look like numbers: the git
//! hash `1234e5` becomes 123400000, and the version `1.10` becomes 1.1.

mod typed;

use std::collections::BTreeMap;

use saphyr_parser::{Event, Parser, ScalarStyle, StrInput, Tag};
use serde_json::{Map, Value};

use crate::untyped_value;

/// The limit for nested lists and maps.
const DEPTH_MAX: usize = 100;
/// The limit for values that a document repeats with aliases (`*name`).
const COPIES_MAX: usize = 1_000_000;
/// The key that adds the entries of other maps (<https://yaml.org/type/merge.html>).
const MERGE: &str = "<<";

/// A value, with the line on which it starts.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct YamlNode {
    /// The line in the text, starting at 1.
    pub line: usize,
    /// The value.
    pub kind: Yaml,
}

/// A key of a map, with its line.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct YamlKey {
    /// The line in the text, starting at 1.
    pub line: usize,
    /// The characters of the key.
    pub text: String,
}

/// A value in YAML.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Yaml {
    /// A text without quotes, which may also be a number, a boolean or null.
    Plain(String),
    /// A text in quotes or in a block (`|`, `>`).
    Quoted(String),
    /// The elements of a list.
    List(Vec<YamlNode>),
    /// The entries of a map, in the order of the document. A key may occur more than once.
    Map(Vec<(YamlKey, YamlNode)>),
    /// A tag without its `!`, and the value after it.
    Tagged(String, Box<Self>),
}

/// The reason why a text is not YAML.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct YamlError {
    /// The line in the text, starting at 1.
    pub line: usize,
    /// A description of the problem.
    pub reason: String,
}

impl std::fmt::Display for YamlError {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "line {}: {}", self.line, self.reason)
    }
}

impl std::error::Error for YamlError {}

/// Reads the documents in a text. An empty text has no documents. The first error is the last item.
pub fn yaml_documents(text: &str) -> impl Iterator<Item = Result<YamlNode, YamlError>> {
    Documents { text, parser: Some(Parser::new_from_str(text)) }
}

impl YamlError {
    /// Returns the error of a parser, or its cause: texts from web pages have no-break spaces, which
    /// do not separate a key from its value. The parser only notices a line after that.
    pub fn in_text(text: &str, line: usize, reason: &str) -> Self {
        let mut lines = (1..=line).zip(text.lines());
        match lines.find(|(_, content)| content.contains(":\u{a0}")) {
            Some((line, _)) => {
                let reason = "the character after the colon is a no-break space: type a space";
                Self { line, reason: reason.to_owned() }
            }
            None => Self { line, reason: reason.to_owned() },
        }
    }
}

impl YamlNode {
    /// Converts the value to JSON, like [`Yaml::into_value`].
    pub fn into_value(self) -> Value {
        self.kind.into_value()
    }
}

impl Yaml {
    /// Converts the value to JSON. Plain texts are converted only if no character is lost, as by
    /// [`untyped_value`]. If a key occurs more than once, its last value counts.
    pub fn into_value(self) -> Value {
        match self {
            Self::Plain(text) => plain_value(&text),
            Self::Quoted(text) => Value::String(text),
            Self::List(elements) => elements.into_iter().map(YamlNode::into_value).collect(),
            Self::Map(entries) => {
                let entries = merged(entries).into_iter();
                let entries = entries.map(|(key, value)| (key.text, value.into_value()));
                Value::Object(entries.collect::<Map<_, _>>())
            }
            Self::Tagged(tag, value) => match (tag.as_str(), *value) {
                ("str", Self::Plain(text)) => Value::String(text),
                (_, value) => value.into_value(),
            },
        }
    }
}

fn plain_value(text: &str) -> Value {
    match text {
        "" | "~" | "null" | "Null" | "NULL" => Value::Null,
        "True" | "TRUE" => Value::Bool(true),
        "False" | "FALSE" => Value::Bool(false),
        _ => untyped_value(text),
    }
}

/// Returns the entries of a map, with those of its merge keys (`<<`) first. The map's own entries
/// override them, and earlier maps in a list override later ones. A merge key whose value is not a
/// map stays an entry.
pub fn merged(entries: Vec<(YamlKey, YamlNode)>) -> Vec<(YamlKey, YamlNode)> {
    let (merge_keys, own): (Vec<_>, Vec<_>) =
        entries.into_iter().partition(|(key, _)| key.text == MERGE);
    let mut all = Vec::new();
    for (key, value) in merge_keys {
        let maps = if let Yaml::List(maps) = value.kind { maps } else { vec![value] };
        // The last value of a key counts, so the map with the lowest priority comes first.
        for map in maps.into_iter().rev() {
            if let Yaml::Map(entries) = map.kind {
                all.extend(merged(entries));
            } else {
                all.push((key.clone(), map));
            }
        }
    }
    all.extend(own);
    all
}

struct Documents<'t> {
    text: &'t str,
    /// The parser. `None` after an error.
    parser: Option<Parser<'t, StrInput<'t>>>,
}

impl Iterator for Documents<'_> {
    type Item = Result<YamlNode, YamlError>;

    fn next(&mut self) -> Option<Self::Item> {
        let parser = self.parser.as_mut()?;
        let mut builder = Builder::default();
        loop {
            let (event, span) = match parser.next_event()? {
                Ok(next) => next,
                Err(error) => {
                    self.parser = None;
                    let line = error.marker().line().max(1);
                    return Some(Err(YamlError::in_text(self.text, line, error.info())));
                }
            };
            let line = span.start.line().max(1);
            match builder.add(event, line) {
                Ok(None) => {}
                Ok(Some(document)) => return Some(Ok(document)),
                Err(reason) => {
                    self.parser = None;
                    return Some(Err(YamlError { line, reason: reason.to_owned() }));
                }
            }
        }
    }
}

/// The part of a document that was read so far.
#[derive(Default)]
struct Builder {
    /// The lists and maps whose end was not reached, starting with the outermost.
    open: Vec<Open>,
    root: Option<YamlNode>,
    /// The values with an anchor (`&name`), by the number of the anchor.
    anchors: BTreeMap<usize, Anchored>,
    copies: usize,
}

struct Open {
    line: usize,
    parts: Parts,
    anchor: usize,
    tag: Option<String>,
}

enum Parts {
    List(Vec<YamlNode>),
    Map { entries: Vec<(YamlKey, YamlNode)>, key: Option<YamlKey> },
}

struct Anchored {
    value: Yaml,
    size: Size,
}

/// The number of values in a value, and how deeply they are nested.
#[derive(Clone, Copy)]
struct Size {
    values: usize,
    depth: usize,
}

impl Builder {
    /// Adds an event. Returns the document if this is its end.
    fn add(&mut self, event: Event<'_>, line: usize) -> Result<Option<YamlNode>, &'static str> {
        match event {
            Event::Scalar(text, style, anchor, tag) => {
                let text = text.into_owned();
                let value = match style {
                    ScalarStyle::Plain => Yaml::Plain(text),
                    ScalarStyle::SingleQuoted
                    | ScalarStyle::DoubleQuoted
                    | ScalarStyle::Literal
                    | ScalarStyle::Folded => Yaml::Quoted(text),
                };
                self.finish(YamlNode { line, kind: value }, anchor, tag.as_deref().map(tag_name))?;
            }
            Event::SequenceStart(anchor, tag) => {
                let parts = Parts::List(Vec::new());
                self.open(Open { line, parts, anchor, tag: tag.as_deref().map(tag_name) })?;
            }
            Event::MappingStart(anchor, tag) => {
                let parts = Parts::Map { entries: Vec::new(), key: None };
                self.open(Open { line, parts, anchor, tag: tag.as_deref().map(tag_name) })?;
            }
            Event::SequenceEnd | Event::MappingEnd => {
                if let Some(Open { line, parts, anchor, tag }) = self.open.pop() {
                    let value = match parts {
                        Parts::List(elements) => Yaml::List(elements),
                        Parts::Map { entries, .. } => Yaml::Map(entries),
                    };
                    self.finish(YamlNode { line, kind: value }, anchor, tag)?;
                }
            }
            Event::Alias(anchor) => {
                let kind = self.copy(anchor)?;
                self.place(YamlNode { line, kind })?;
            }
            Event::DocumentEnd => return Ok(self.root.take()),
            Event::Nothing | Event::StreamStart | Event::StreamEnd | Event::DocumentStart(_) => {}
        }
        Ok(None)
    }

    fn open(&mut self, open: Open) -> Result<(), &'static str> {
        if self.open.len() >= DEPTH_MAX {
            return Err("lists and maps are nested too deeply");
        }
        self.open.push(open);
        Ok(())
    }

    /// Adds a complete value, and keeps a copy if aliases may refer to it.
    fn finish(
        &mut self,
        YamlNode { line, kind: value }: YamlNode,
        anchor: usize,
        tag: Option<String>,
    ) -> Result<(), &'static str> {
        let value = match tag {
            Some(tag) => Yaml::Tagged(tag, Box::new(value)),
            None => value,
        };
        if anchor != 0 {
            let size = size(&value);
            self.count(size)?;
            self.anchors.insert(anchor, Anchored { value: value.clone(), size });
        }
        self.place(YamlNode { line, kind: value })
    }

    fn copy(&mut self, anchor: usize) -> Result<Yaml, &'static str> {
        let anchored = self.anchors.get(&anchor).ok_or("a value contains itself")?;
        let (value, size) = (anchored.value.clone(), anchored.size);
        if self.open.len() + size.depth > DEPTH_MAX {
            return Err("lists and maps are nested too deeply");
        }
        self.count(size)?;
        Ok(value)
    }

    fn count(&mut self, size: Size) -> Result<(), &'static str> {
        self.copies += size.values;
        if self.copies > COPIES_MAX {
            Err("aliases (*name) repeat too many values")
        } else {
            Ok(())
        }
    }

    /// Adds a value to the list or map that contains it.
    fn place(&mut self, value: YamlNode) -> Result<(), &'static str> {
        match self.open.last_mut().map(|open| &mut open.parts) {
            None => self.root = Some(value),
            Some(Parts::List(elements)) => elements.push(value),
            Some(Parts::Map { entries, key }) => match key.take() {
                Some(key) => entries.push((key, value)),
                None => *key = Some(YamlKey { line: value.line, text: key_text(value.kind)? }),
            },
        }
        Ok(())
    }
}

fn key_text(key: Yaml) -> Result<String, &'static str> {
    match key {
        Yaml::Plain(text) | Yaml::Quoted(text) => Ok(text),
        Yaml::Tagged(_, key) => key_text(*key),
        Yaml::List(_) | Yaml::Map(_) => Err("a key must be a text, not a list or map"),
    }
}

fn tag_name(tag: &Tag) -> String {
    let is_short = tag.is_yaml_core_schema() || matches!(tag.handle.as_str(), "" | "!");
    if is_short { tag.suffix.clone() } else { format!("{}{}", tag.handle, tag.suffix) }
}

fn size(value: &Yaml) -> Size {
    let parts: Vec<_> = match value {
        Yaml::Plain(_) | Yaml::Quoted(_) => Vec::new(),
        Yaml::List(elements) => elements.iter().map(|element| size(&element.kind)).collect(),
        Yaml::Map(entries) => entries.iter().map(|(_, value)| size(&value.kind)).collect(),
        Yaml::Tagged(_, value) => return size(value),
    };
    Size {
        values: 1 + parts.iter().map(|part| part.values).sum::<usize>(),
        depth: 1 + parts.iter().map(|part| part.depth).max().unwrap_or(0),
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn value(text: &str) -> Value {
        let document = yaml_documents(text).next().expect("there is a document");
        document.unwrap_or_else(|error| panic!("{text:?}: {error}")).into_value()
    }

    fn reason(text: &str) -> String {
        let error = yaml_documents(text).find_map(Result::err);
        error.unwrap_or_else(|| panic!("{text:?} is valid")).to_string()
    }

    #[test]
    fn values_keep_their_characters() {
        let text = "commit: 1234e5\nversion: 1.10\nzip: 00123\nsize: 5\nratio: 0.5\nup: yes\non: True\n\
            none:\nquoted: '5'\nblock: |\n  5\n1.10: key\ninch: 5\"\n";
        let expected = json!({"commit": "1234e5", "version": "1.10", "zip": "00123", "size": 5,
            "ratio": 0.5, "up": "yes", "on": true, "none": null, "quoted": "5", "block": "5\n",
            "1.10": "key", "inch": "5\""});
        assert_eq!(value(text), expected);
    }

    #[test]
    fn a_tag_can_make_a_text_of_a_number() {
        assert_eq!(value("[!!str 5, !other 5]"), json!(["5", 5]));
    }

    #[test]
    fn aliases_and_merge_keys_repeat_values() {
        let text = "base: &b {port: 5432, name: y}\nmore: &m {port: 1, user: z}\n\
            db:\n  <<: [*b, *m]\n  name: x\nport: *b\n";
        let value = value(text);
        assert_eq!(value["db"], json!({"port": 5432, "name": "x", "user": "z"}));
        assert_eq!(value["port"], value["base"]);
    }

    #[test]
    fn a_text_may_contain_several_documents_or_none() {
        assert_eq!(yaml_documents("--- 1\n--- 2\n").count(), 2);
        assert_eq!(yaml_documents("").count(), 0);
        assert_eq!(yaml_documents("# only a comment\n").count(), 0);
    }

    #[test]
    fn a_mistake_is_named_with_its_line() {
        assert!(reason("a: 1\nb: [1\n").starts_with("line "));
        assert_eq!(reason("a: 1\n? [b]\n: 2\n"), "line 2: a key must be a text, not a list or map");
        assert!(
            reason("a: 1\nb:\u{a0}2\nc: 3\n").starts_with("line 2: the character after the colon")
        );
    }

    #[test]
    fn small_texts_cannot_grow_without_limit() {
        let mut text = "a0: &a0 [x, x, x, x, x, x, x, x, x, x]\n".to_owned();
        for n in 1..12 {
            let copies = vec![format!("*a{}", n - 1); 10].join(", ");
            text.push_str(&format!("a{n}: &a{n} [{copies}]\n"));
        }
        assert!(reason(&text).contains("aliases (*name) repeat too many values"));
        assert!(reason(&"- ".repeat(200)).contains("nested too deeply"));
        let mut text = "a0: &a0 [x]\n".to_owned();
        for n in 1..200 {
            text.push_str(&format!("a{n}: &a{n} [*a{}]\n", n - 1));
        }
        assert!(reason(&text).contains("nested too deeply"));
    }
}
