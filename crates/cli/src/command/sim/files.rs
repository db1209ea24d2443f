//! Scenario files, and folders of them.

use std::{
    fs,
    path::{Path, PathBuf},
};

use antiphon_sim::Scenario;
use antiphon_text::{FileKind, read_sound_text_of};
use anyhow::{Context, ensure};

use crate::{Failure, simulation::EXAMPLE};

/// A scenario and its file.
pub(super) struct File {
    /// The path as the user typed it, for messages.
    pub(super) name: String,
    pub(super) text: String,
    pub(super) scenario: Scenario,
}

/// Reads the given files, and every `*.toml` of the given folders in the order of their names.
pub(super) fn read(paths: &[PathBuf]) -> Result<Vec<File>, Failure> {
    let mut files = Vec::new();
    for path in paths {
        for path in scenarios(path).map_err(Failure::usage)? {
            files.push(file(&path).map_err(Failure::usage)?);
        }
    }
    Ok(files)
}

/// Returns the scenario that runs if the user names none. It is built in, because the folder
/// `simulations` is not installed everywhere.
pub(super) fn example() -> File {
    let text = include_str!("../../../../../simulations/three-regions.toml");
    let scenario = Scenario::parse(EXAMPLE, text).expect("the built-in scenario is valid");
    File { name: EXAMPLE.to_owned(), text: text.to_owned(), scenario }
}

/// Reads one file.
pub(super) fn file(path: &Path) -> anyhow::Result<File> {
    let name = path.display().to_string();
    let text = read_sound_text_of(path, FileKind::Settings).with_context(|| name.clone())?;
    let scenario = Scenario::parse(&name, &text)?;
    scenario.plan(&name, &text)?;
    ensure!(!scenario.seeds.is_empty(), "{name}: seeds: expected at least one");
    Ok(File { name, text, scenario })
}

fn scenarios(path: &Path) -> anyhow::Result<Vec<PathBuf>> {
    let name = || path.display().to_string();
    if !path.is_dir() {
        return Ok(vec![path.to_owned()]);
    }
    let mut found = Vec::new();
    for entry in fs::read_dir(path).with_context(name)? {
        let path = entry.with_context(name)?.path();
        if path.extension().is_some_and(|extension| extension == "toml") {
            found.push(path);
        }
    }
    ensure!(!found.is_empty(), "{}: no scenario (*.toml) in this folder", name());
    found.sort();
    Ok(found)
}
