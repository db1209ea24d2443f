//! Builds the documents of a text from the parser's events, within limits.

use std::collections::BTreeMap;

use saphyr_parser::{Event, ScalarStyle, Tag};

use super::events::Events;
use super::{TOO_LARGE, Yaml, YamlError, YamlKey, YamlNode, plain_value};

/// The limit for nested lists and maps.
const DEPTH_MAX: usize = 100;
/// The limit for values that a document repeats with aliases (`*name`).
const COPIES_MAX: usize = 1_000_000;
/// The limit for the texts that a document repeats with aliases, or with the prefixes of tags.
const COPIED_BYTES_MAX: usize = 32 << 20;

/// The limits on the size of one document. Copies by aliases count too.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct YamlLimits {
    /// The number of keys and values.
    pub items: usize,
    /// The number of maps. An anchor or a tag counts as one too, because it takes as much memory.
    pub maps: usize,
}

/// Reads the documents in a text. An empty text has no documents. The first error is the last item.
pub fn yaml_documents(text: &str) -> impl Iterator<Item = Result<YamlNode, YamlError>> {
    yaml_documents_within(text, YamlLimits { items: usize::MAX, maps: usize::MAX })
}

/// Reads documents like [`yaml_documents`], and stops as soon as one exceeds the limits.
pub fn yaml_documents_within(
    text: &str,
    limits: YamlLimits,
) -> impl Iterator<Item = Result<YamlNode, YamlError>> {
    Documents { events: Some(Events::new(text)), limits }
}

/// Reads the only document that has content, or returns `None` if there is none. A second one is an
/// error, but empty documents are allowed, because some programs end their output with `---`.
pub fn only_yaml_document(text: &str, limits: YamlLimits) -> Result<Option<YamlNode>, YamlError> {
    let is_empty = |document: &YamlNode| matches!(&document.kind, Yaml::Plain(text) if plain_value(text).is_null());
    let mut documents = yaml_documents_within(text, limits)
        .filter(|document| !document.as_ref().is_ok_and(is_empty));
    let first = documents.next().transpose()?;
    match documents.next().transpose()? {
        Some(YamlNode { line, .. }) => {
            let reason =
                "a second YAML document begins here: remove the --- before it, or split the file";
            Err(YamlError { line, reason: reason.to_owned() })
        }
        None => Ok(first),
    }
}

struct Documents<'t> {
    /// `None` after an error.
    events: Option<Events<'t>>,
    limits: YamlLimits,
}

impl Iterator for Documents<'_> {
    type Item = Result<YamlNode, YamlError>;

    fn next(&mut self) -> Option<Self::Item> {
        let document = read_document(self.events.as_mut()?, self.limits);
        if document.is_err() {
            self.events = None;
        }
        document.transpose()
    }
}

fn read_document(
    events: &mut Events<'_>,
    limits: YamlLimits,
) -> Result<Option<YamlNode>, YamlError> {
    let mut builder = Builder::default();
    for event in events {
        let (event, start) = event?;
        let line = start.line().max(1);
        let error = |reason: &str| YamlError { line, reason: reason.to_owned() };
        let document = builder.add(event, line).map_err(error)?;
        if builder.items > limits.items || builder.maps > limits.maps {
            return Err(error(TOO_LARGE));
        }
        if document.is_some() {
            return Ok(document);
        }
    }
    Ok(None)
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
    copied_bytes: usize,
    items: usize,
    maps: usize,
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

/// The content of a value, and how deeply it is nested.
#[derive(Clone, Copy, Default)]
struct Size {
    values: usize,
    keys: usize,
    maps: usize,
    bytes: usize,
    depth: usize,
}

impl Builder {
    /// Adds an event. Returns the document if this is its end.
    fn add(&mut self, event: Event<'_>, line: usize) -> Result<Option<YamlNode>, &'static str> {
        match event {
            Event::Scalar(text, style, anchor, tag) => {
                // The parser reserves several times the length of a usual text.
                let text = String::from(&*text);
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
                self.maps += 1;
                self.open(Open { line, parts, anchor, tag: tag.as_deref().map(tag_name) })?;
            }
            Event::SequenceEnd | Event::MappingEnd => {
                if let Some(Open { line, parts, anchor, tag }) = self.open.pop() {
                    let value = match parts {
                        Parts::List(elements) => Yaml::List(shrunk(elements)),
                        Parts::Map { entries, .. } => Yaml::Map(shrunk(entries)),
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
            Some(tag) => {
                self.count_copy(Size { maps: 1, bytes: tag.len(), ..Size::default() })?;
                Yaml::Tagged(tag, Box::new(value))
            }
            None => value,
        };
        if anchor != 0 {
            let size = size(&value);
            self.maps += 1;
            self.count_copy(size)?;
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
        self.count_copy(size)?;
        Ok(value)
    }

    fn count_copy(&mut self, size: Size) -> Result<(), &'static str> {
        self.copies += size.values;
        self.copied_bytes += size.bytes;
        self.items += size.keys + size.values;
        self.maps += size.maps;
        if self.copies > COPIES_MAX || self.copied_bytes > COPIED_BYTES_MAX {
            Err("aliases (*name) repeat too many values")
        } else {
            Ok(())
        }
    }

    /// Adds a value to the list or map that contains it.
    fn place(&mut self, value: YamlNode) -> Result<(), &'static str> {
        self.items += 1;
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

fn shrunk<T>(mut parts: Vec<T>) -> Vec<T> {
    parts.shrink_to_fit();
    parts
}

fn size(value: &Yaml) -> Size {
    let own = Size { values: 1, depth: 1, ..Size::default() };
    let with_part = |whole: Size, part: &YamlNode| {
        let part = size(&part.kind);
        Size {
            values: whole.values + part.values,
            keys: whole.keys + part.keys,
            maps: whole.maps + part.maps,
            bytes: whole.bytes + part.bytes,
            depth: whole.depth.max(part.depth + 1),
        }
    };
    match value {
        Yaml::Plain(text) | Yaml::Quoted(text) => Size { bytes: text.len(), ..own },
        Yaml::List(elements) => elements.iter().fold(own, with_part),
        Yaml::Map(entries) => {
            let bytes = entries.iter().map(|(key, _)| key.text.len()).sum();
            let own = Size { keys: entries.len(), maps: 1, bytes, ..own };
            entries.iter().map(|(_, value)| value).fold(own, with_part)
        }
        Yaml::Tagged(tag, value) => {
            let size = size(value);
            Size { maps: size.maps + 1, bytes: size.bytes + tag.len(), ..size }
        }
    }
}
