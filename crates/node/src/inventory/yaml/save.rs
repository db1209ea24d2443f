//! The recovery of a mapping that is not valid YAML as a whole. Its entries are read one by one.

use antiphon_text::{Yaml, YamlKey, YamlNode};
use serde_json::{Map, Value};

use super::{members, parse};
use crate::inventory::facts::Reading;

/// The limit for nested mappings that are searched for readable entries.
const DEPTH_MAX: usize = 8;

/// The limit in bytes for entries with anchors, which are kept for the entries that refer to them.
const ANCHORS_BYTES_MAX: usize = 64 << 10;

/// Returns the entries that can be read.
pub(super) fn entries(text: &str, reading: &mut Reading) -> Map<String, Value> {
    // Each entry is read at most a few times. But earlier entries with anchors may be read again
    // for each later entry, which needs a limit.
    let budget = text.len().saturating_mul(4).saturating_add(16 * ANCHORS_BYTES_MAX);
    let mut saver = Saver { anchors: String::new(), budget, path: Vec::new(), reading };
    saver.save(text, 1)
}

struct Saver<'a> {
    /// Entries with anchors, as text.
    anchors: String,
    /// The number of bytes that may still be read again together with anchors.
    budget: usize,
    path: Vec<String>,
    reading: &'a mut Reading,
}

/// The text of an entry. Its first line is not indented.
struct Entry {
    key: String,
    line: usize,
    text: String,
}

impl Saver<'_> {
    fn save(&mut self, text: &str, line: usize) -> Map<String, Value> {
        let mut saved = Map::new();
        for entry in split(text, line) {
            self.path.push(entry.key.clone());
            match self.parse(&entry) {
                Ok(tree) => {
                    self.path.pop();
                    saved.extend(members(tree, &mut self.path, self.reading));
                    continue;
                }
                Err(reason) => match body(&entry.text).filter(|_| self.path.len() < DEPTH_MAX) {
                    Some(within) => {
                        let within = self.save(&within, entry.line + 1);
                        saved.insert(entry.key, Value::Object(within));
                    }
                    None => self.reading.lose(&self.path, Some(entry.line), reason),
                },
            }
            self.path.pop();
        }
        saved
    }

    /// Parses an entry. If that fails, parses it again after the entries whose anchors it may refer
    /// to.
    fn parse(&mut self, entry: &Entry) -> Result<Vec<(YamlKey, YamlNode)>, String> {
        let alone = match parse(&entry.text) {
            Ok(Yaml::Map(entries)) => {
                if entry.text.contains('&')
                    && self.anchors.len() + entry.text.len() <= ANCHORS_BYTES_MAX
                {
                    self.anchors.push_str(&entry.text);
                }
                return Ok(entries);
            }
            Ok(_) => return Err("is not a fact: expected a name, a colon and a value".to_owned()),
            Err(error) => error.reason,
        };
        let together = self.anchors.len() + entry.text.len();
        if entry.text.contains('*') && self.budget >= together {
            self.budget -= together;
            if let Ok(Yaml::Map(mut entries)) = parse(&format!("{}{}", self.anchors, entry.text)) {
                return Ok(entries.pop().into_iter().collect());
            }
        }
        Err(format!("is not YAML: {alone}"))
    }
}

/// Splits the first document into its entries.
fn split(text: &str, first: usize) -> Vec<Entry> {
    let mut entries = Vec::<Entry>::new();
    for (line, text) in (first..).zip(text.lines()) {
        if text.starts_with("---") || text.starts_with("...") {
            if entries.is_empty() { continue } else { break }
        }
        let continues = text.starts_with(|c: char| c.is_whitespace() || "#-]}%".contains(c));
        match entries.last_mut() {
            Some(entry) if continues || text.is_empty() => {
                entry.text.push_str(text);
                entry.text.push('\n');
            }
            None if continues || text.is_empty() => {}
            Some(_) | None => {
                entries.push(Entry { key: key(text), line, text: format!("{text}\n") });
            }
        }
    }
    entries
}

/// Returns the key on a line, or its first word if there is none.
fn key(line: &str) -> String {
    let quote = line.chars().next().filter(|c| matches!(c, '"' | '\''));
    let key = match quote.and_then(|quote| line.get(1..)?.split_once(quote)) {
        Some((key, _)) => key,
        None => line.split_once(": ").map_or(line, |(key, _)| key).trim_end_matches(':'),
    };
    match quote {
        None if !line.contains(':') => key.split_whitespace().next().unwrap_or_default().to_owned(),
        Some(_) | None => key.trim().trim_start_matches(['"', '\'']).to_owned(),
    }
}

/// Returns the mapping below the first line of an entry, without its indentation.
fn body(entry: &str) -> Option<String> {
    let (first, rest) = entry.split_once('\n')?;
    let begins = rest.lines().find(|line| !line.trim().is_empty())?;
    let margin = begins.len() - begins.trim_start_matches(' ').len();
    let is_mapping = margin > 0 && begins.contains(':') && !begins.trim_start().starts_with('-');
    if !first.trim_end().ends_with(':') || !is_mapping {
        return None;
    }
    let lines = rest.lines().map(|line| line.get(margin..).unwrap_or_default());
    Some(lines.map(|line| format!("{line}\n")).collect())
}
