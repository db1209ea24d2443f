//! The inventory of the machine: facts and classes, read from the files that configuration
//! management writes.
//!
//! An invalid value affects only itself, and not the rest of its file. Values that could not be
//! read are reported in the log, in the status file and in replies that contain the inventory.
//! [`UnknownValues`] lets policies handle them as unknown.

mod classes;
mod facts;
mod json;
mod yaml;

use std::fmt;
use std::io::ErrorKind;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::SystemTime;

use antiphon_filter::Rest;
pub use antiphon_filter::UnknownValues;
use antiphon_host::LastRead;
use antiphon_text::Text;
use serde::Serialize;
use serde_json::{Map, Value};
use tracing::warn;

use facts::{Facts, Reading};

/// The limit in bytes for files with facts or classes. Larger files are not read.
const FILE_BYTES_MAX: u64 = 16 << 20;

/// The limit for the list of unreadable values. One more entry then states the number of the
/// others.
const NAMED_MAX: usize = 50;

/// Facts and classes at one moment.
#[derive(Clone, Debug, Default)]
pub struct Inventory {
    /// All facts, as an object. Empty if there are none.
    pub facts: Arc<Value>,
    /// All classes.
    pub classes: Arc<Vec<String>>,
    /// The facts and classes that the machine may have, although they could not be read.
    pub unknown: Arc<UnknownValues>,
    /// The values that could not be read, with the reasons.
    pub unreadable: Arc<Vec<Unreadable>>,
}

/// A part of a file that could not be read.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Unreadable {
    /// The file.
    pub file: PathBuf,
    /// The line in the file, starting at 1, if it is known.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub line: Option<usize>,
    /// The fact or class. `None` if the whole file or line is meant.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub name: Option<String>,
    /// A description of the problem.
    pub reason: String,
}

impl fmt::Display for Unreadable {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}:", self.file.display())?;
        if let Some(line) = self.line {
            write!(f, "{line}:")?;
        }
        if let Some(name) = &self.name {
            write!(f, " {name}:")?;
        }
        write!(f, " {}", self.reason)
    }
}

/// The files with facts and classes, which are read again when they change.
#[derive(Debug)]
pub struct InventoryFiles {
    facts: Vec<PathBuf>,
    classes: Option<PathBuf>,
    known: Mutex<Option<(Vec<Stamp>, Inventory)>>,
    last: LastRead<Inventory>,
}

/// The time and size of a file, which show if it has changed. `None` if the file cannot be read.
pub(crate) type Stamp = Option<(SystemTime, u64)>;

impl InventoryFiles {
    /// Creates an inventory of these files. They are not read yet.
    pub fn new(facts: Vec<PathBuf>, classes: Option<PathBuf>) -> Self {
        Self { facts, classes, known: Mutex::new(None), last: LastRead::new(None) }
    }

    /// Returns the content of the files. Reads them again if their time or size has changed, which
    /// may block.
    ///
    /// Logs the values that cannot be read, except those that were logged the last time.
    pub fn load(&self) -> Inventory {
        let stamps: Vec<Stamp> = self.facts.iter().chain(&self.classes).map(|p| stamp(p)).collect();
        let mut known = self.known.lock().unwrap_or_else(PoisonError::into_inner);
        let named = match &*known {
            Some((seen, inventory)) if *seen == stamps => return inventory.clone(),
            Some((_, inventory)) => inventory.unreadable.clone(),
            None => Arc::default(),
        };
        let inventory = self.read();
        for unreadable in inventory.unreadable.iter().filter(|entry| !named.contains(entry)) {
            warn!("{unreadable}");
        }
        *known = Some((stamps, inventory.clone()));
        inventory
    }

    /// Does the same as [`Self::load`], but returns the last content while the disk does not respond.
    pub(crate) fn latest(self: &Arc<Self>) -> Inventory {
        let Some(first) = self.facts.first().or(self.classes.as_ref()) else { return self.load() };
        let files = Arc::clone(self);
        self.last.refresh(first, move || files.load())
    }

    /// Reads the files even if they have not changed. Logs nothing.
    pub(crate) fn read(&self) -> Inventory {
        let (mut unknown, mut unreadable) = (UnknownValues::default(), Vec::new());
        let facts = self.read_facts(&mut unknown, &mut unreadable);
        let classes = match &self.classes {
            Some(file) => classes::read(file, &mut unknown, &mut unreadable),
            None => {
                unknown.other_classes = Rest::NoFile;
                Vec::new()
            }
        };
        shorten(&mut unreadable);
        Inventory {
            facts: Arc::new(Value::Object(facts)),
            classes: Arc::new(classes),
            unknown: Arc::new(unknown),
            unreadable: Arc::new(unreadable),
        }
    }

    /// Reads all facts. The keys of later files override those of earlier ones, as in Choria
    /// (go-choria `filter/facts/facts.go`).
    fn read_facts(
        &self,
        unknown: &mut UnknownValues,
        unreadable: &mut Vec<Unreadable>,
    ) -> Map<String, Value> {
        let mut all = Map::new();
        if self.facts.is_empty() {
            unknown.other_facts = Rest::NoFile;
        }
        for file in &self.facts {
            let Facts { facts, unknown: more, rest } = facts::read(file, unreadable);
            unknown.facts.retain(|gap| gap.first().is_none_or(|key| !facts.contains_key(key)));
            if rest == Rest::Unreadable {
                // This file may contain another value for each of the facts so far.
                unknown.facts.extend(all.keys().map(|key: &String| vec![key.clone()]));
            }
            for key in more.iter().filter(|gap| gap.len() == 1).flatten() {
                all.remove(key);
            }
            unknown.facts.extend(more);
            unknown.other_facts = unknown.other_facts.max(rest);
            all.extend(facts);
        }
        all
    }
}

/// Keeps the first entries, and replaces the others by their number.
fn shorten(unreadable: &mut Vec<Unreadable>) {
    let more = unreadable.len().saturating_sub(NAMED_MAX);
    if let Some(last) = unreadable.get_mut(NAMED_MAX).filter(|_| more > 1) {
        let reason = format!("{more} more facts or classes cannot be read");
        *last = Unreadable { file: last.file.clone(), line: None, name: None, reason };
        unreadable.truncate(NAMED_MAX + 1);
    }
}

pub(crate) fn stamp(file: &Path) -> Stamp {
    let metadata = std::fs::metadata(file).ok()?;
    Some((metadata.modified().ok()?, metadata.len()))
}

/// Returns the text of a file, or records the problem. A missing file is not a problem, because
/// configuration management may not have written it yet.
fn read_text(file: &Path, unreadable: &mut Vec<Unreadable>) -> Result<Text, Rest> {
    let mut whole = |reason: String| {
        unreadable.push(Unreadable { file: file.to_owned(), line: None, name: None, reason });
    };
    match std::fs::metadata(file) {
        Ok(about) if about.len() > FILE_BYTES_MAX => {
            whole(format!("is larger than {FILE_BYTES_MAX} bytes"));
            return Err(Rest::Unreadable);
        }
        Ok(_) | Err(_) => {}
    }
    antiphon_text::read_text(file).map_err(|error| {
        if error.kind() == ErrorKind::NotFound {
            return Rest::NoFile;
        }
        whole(format!("cannot be read: {error}"));
        Rest::Unreadable
    })
}

/// Returns the readable members of a mapping in YAML, and a description of the first problem.
pub(crate) fn read_yaml(text: &str) -> (Map<String, Value>, Option<String>) {
    let mut reading = Reading::default();
    yaml::read(text, &mut reading);
    let fault = reading.losses.first().map(|loss| match loss.path.as_slice() {
        [] => loss.reason.clone(),
        path => format!("{} {}", path.join("."), loss.reason),
    });
    (reading.facts, fault)
}

#[cfg(test)]
mod tests;
