//! A TOML file while a program reads it.

use std::{
    cell::RefCell,
    collections::{BTreeMap, BTreeSet},
    path::{Path, PathBuf},
};

use antiphon_text::{FileKind, PATTERNS_IN_TOML, UNDECODABLE, control_character, line_at};
use toml::de::DeTable;

use crate::{
    Problem, Problems, Program, Table,
    lines::{entries, syntax_error},
    mistake::Mistake,
};

/// A parsed file. It records which keys the program asks for, and the mistakes in them. Both grow
/// only with the size of the file.
pub struct File<'t> {
    path: &'t Path,
    /// The folder at which relative paths start.
    pub(crate) folder: PathBuf,
    pub(crate) text: &'t str,
    pub(crate) program: Program,
    root: DeTable<'t>,
    /// The position in the text of each dotted key.
    offsets: BTreeMap<String, usize>,
    pub(crate) notes: RefCell<Notes>,
}

#[derive(Default)]
pub(crate) struct Notes {
    /// The names that the program asked for, by table.
    pub(crate) asked: BTreeMap<String, Vec<String>>,
    pub(crate) mistakes: Vec<(String, Mistake)>,
    pub(crate) warnings: Vec<(String, Mistake)>,
    /// The findings in other files that this one names.
    pub(crate) adopted: Findings,
    /// The folders of the files that this one names.
    pub(crate) folders: BTreeSet<PathBuf>,
}

/// The findings in a file, sorted by line. Those without a line follow, then those in other files.
#[derive(Debug, Default)]
pub struct Findings {
    /// The reasons why the file cannot be used.
    pub problems: Vec<Problem>,
    /// Settings that are valid but probably not intended.
    pub warnings: Vec<Problem>,
}

/// Reads the text of a file, in UTF-8 or UTF-16.
///
/// Returns a problem if the file cannot be read, or one for each line with invalid bytes.
pub fn read_text(path: &Path) -> Result<String, Problems> {
    let text = antiphon_text::read_text_of(path, FileKind::Settings)
        .map_err(|error| Problems::single(path, format_args!("cannot be read: {error}")))?;
    if text.damaged.is_empty() {
        return Ok(text.content);
    }
    let damaged = |line| Problem { line: Some(line), ..Problem::new(path, "", UNDECODABLE) };
    Err(Problems(text.damaged.into_iter().map(damaged).collect()))
}

impl<'t> File<'t> {
    /// Parses the text of a file. Relative paths in it start at the folder of `path`.
    pub fn parse(path: &'t Path, text: &'t str, program: Program) -> Result<Self, Problems> {
        // A policy may also arrive as text from a command.
        FileKind::Settings
            .check_size(text.len() as u64)
            .map_err(|error| Problems::single(path, error))?;
        let (root, errors) = DeTable::parse_recoverable(text);
        if !errors.is_empty() {
            let errors = errors.iter().map(|error| syntax_error(error, text));
            let problem = |(line, reason)| Problem { line, ..Problem::new(path, "", reason) };
            return Err(Problems(sorted(errors.map(problem).collect())));
        }
        let root = root.into_inner();
        let offsets = entries("", &root).iter().map(|entry| (entry.key(), entry.offset)).collect();
        // Nodes and clients give paths to programs that they run in other folders.
        let absolute = std::path::absolute(path).ok().filter(|_| program != Program::Gateway);
        let folder = absolute.as_deref().unwrap_or(path).parent().unwrap_or(Path::new("")).into();
        Ok(Self { path, folder, text, program, root, offsets, notes: RefCell::default() })
    }

    /// Returns the table of the whole file.
    pub fn root(&self) -> Table<'_> {
        Table::new(self, String::new(), Some(&self.root))
    }

    /// Returns the folder of the file, and those of all paths that were read from it.
    pub fn folders(&self) -> BTreeSet<PathBuf> {
        self.notes.borrow().folders.iter().cloned().chain([self.folder.clone()]).collect()
    }

    /// Returns the dotted keys that the program asked for, whether they are set or not.
    pub fn known_keys(&self) -> BTreeSet<String> {
        let asked = &self.notes.borrow().asked;
        let keys =
            asked.iter().flat_map(|(table, names)| names.iter().map(move |name| (table, name)));
        keys.map(|(table, name)| crate::lines::dotted(table, name)).collect()
    }

    /// Returns a warning for each text with control characters. No setting needs them: they come
    /// from regular expressions in double quotes, where TOML reads `\b` as a backspace.
    pub fn escapes(&self) -> Vec<Problem> {
        let mut found = Vec::new();
        for entry in entries("", &self.root) {
            let elements = entry.value.get_ref().as_array().into_iter().flatten();
            for value in elements.chain([entry.value]) {
                if let Some(character) = value.get_ref().as_str().and_then(control_character) {
                    let reason = format!("contains {character}: {PATTERNS_IN_TOML}");
                    let line = Some(line_at(self.text, value.span().start));
                    found.push(Problem { line, ..Problem::new(self.path, entry.key(), reason) });
                }
            }
        }
        sorted(found)
    }

    /// Returns the first key that is unknown or has the wrong type, else the first missing one, which
    /// a mistyped key would also cause.
    pub fn malformed(&self) -> Option<Problem> {
        let ranked = self.mistakes().into_iter().filter_map(|(key, mistake)| {
            let problem = self.problem(&key, &mistake);
            match mistake {
                Mistake::Unknown { .. } => Some((0, problem)),
                Mistake::Type { line, .. } => Some((0, Problem { line: Some(line), ..problem })),
                Mistake::Missing => Some((1, problem)),
                Mistake::Temporary(_) | Mistake::Invalid(_) => None,
            }
        });
        ranked.min_by_key(|(rank, problem)| (*rank, problem.line)).map(|(_, problem)| problem)
    }

    /// Returns the findings. Keys that the program has not asked for by now are unknown.
    pub fn findings(&self) -> Findings {
        let located = |own: &[(String, Mistake)], adopted: &[Problem]| {
            let own = own.iter().map(|(key, mistake)| self.problem(key, mistake));
            [sorted(own.collect()), adopted.to_vec()].concat()
        };
        let notes = self.notes.borrow();
        Findings {
            problems: located(&self.mistakes(), &notes.adopted.problems),
            warnings: located(&notes.warnings, &notes.adopted.warnings),
        }
    }

    fn mistakes(&self) -> Vec<(String, Mistake)> {
        let notes = self.notes.borrow();
        let unknown = entries("", &self.root).into_iter().filter_map(|entry| {
            let known = notes.asked.get(&entry.parent).filter(|known| !known.contains(&entry.name));
            Some((entry.key(), Mistake::Unknown { known: known?.clone() }))
        });
        unknown.chain(notes.mistakes.iter().cloned()).collect()
    }

    fn problem(&self, key: &str, mistake: &Mistake) -> Problem {
        let reason = mistake.reason(key, self.program);
        let is_temporary = matches!(mistake, Mistake::Temporary(_));
        Problem { line: self.line_of(key), is_temporary, ..Problem::new(self.path, key, reason) }
    }

    /// Returns the line of a dotted key. A key that is not set gets the line of its table, but in a
    /// gateway's file only if the key does not identify that table: in a `[[list]]`.
    fn line_of(&self, key: &str) -> Option<usize> {
        if let Some(offset) = self.offsets.get(key) {
            return Some(line_at(self.text, *offset));
        }
        let (table, _) = key.rsplit_once('.')?;
        let is_element = table.rsplit('.').next().is_some_and(|name| name.parse::<usize>().is_ok());
        if is_element || self.program != Program::Gateway { self.line_of(table) } else { None }
    }
}

impl Findings {
    /// Returns the value that was read and the warnings, if there are no problems.
    ///
    /// Returns the problems. A value may only be `None` if a problem explains it.
    pub fn accept<T>(self, value: Option<T>) -> Result<(T, Vec<Problem>), Problems> {
        match value {
            Some(value) if self.problems.is_empty() => Ok((value, self.warnings)),
            Some(_) | None => Err(Problems(self.problems)),
        }
    }
}

fn sorted(mut problems: Vec<Problem>) -> Vec<Problem> {
    problems.sort_by_key(|problem| problem.line.unwrap_or(usize::MAX));
    problems
}

#[cfg(test)]
mod tests;
