//! DDLs, which describe agents. They are found among the built-in ones and in library folders.

mod extend;

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

pub use antiphon_ddl::Action;
pub(crate) use antiphon_ddl::{AgentDdl, Aggregate, DdlError, Display, Input, InputError, Output};
pub(crate) use antiphon_playbook::changes_nothing;
use antiphon_playbook::suggestion;
use antiphon_text::read_sound_text;
use serde_json::Value;

use crate::text::error_line::one_line;

const BUILTIN: [(&str, &str); 7] = [
    ("bolt_tasks", include_str!("ddl/builtin/bolt_tasks.json")),
    ("choria_util", include_str!("ddl/builtin/choria_util.json")),
    ("package", include_str!("ddl/builtin/package.json")),
    ("puppet", include_str!("ddl/builtin/puppet.json")),
    ("rpcutil", include_str!("ddl/builtin/rpcutil.json")),
    ("service", include_str!("ddl/builtin/service.json")),
    ("shell", include_str!("ddl/builtin/shell.json")),
];

/// The built-in DDLs that a site's file does not extend. Choria's client also has them built in, and
/// ignores the files that its Ruby client installs for them.
const FIXED: [&str; 2] = ["choria_util", "rpcutil"];

/// The agents whose DDL is built into Choria's client, but not into this one.
const BUILT_INTO_CHORIA: [&str; 5] =
    ["aaa_signer", "choria_provision", "choria_registry", "executor", "scout"];

/// The outputs of built-in actions that are versions, by agent.
const VERSIONS: [(&str, &[&str]); 3] = [
    ("choria_util", &["choria_version", "client_version", "version"]),
    ("package", &["ensure", "release", "version"]),
    ("rpcutil", &["version"]),
];

/// The DDL of an agent, with the texts from which it was read.
pub(crate) struct Loaded {
    pub(crate) ddl: AgentDdl,
    /// The reason why the site's file does not extend the built-in DDL.
    damage: Option<DdlError>,
    /// The JSON texts, the built-in one first.
    texts: Vec<String>,
}

impl Loaded {
    /// Returns a message about the site's file, if it was ignored because it is damaged.
    pub(crate) fn warning(&self) -> Option<String> {
        let damage = one_line(self.damage.as_ref()?);
        Some(format!("{damage}; only the built-in DDL is used"))
    }

    /// Returns the descriptions of an action's inputs, by name. [`Input`] does not keep them.
    pub(crate) fn input_descriptions(&self, action: &str) -> BTreeMap<String, String> {
        let mut descriptions = BTreeMap::new();
        for document in self.texts.iter().filter_map(|text| text.parse::<Value>().ok()) {
            let mut actions =
                document.get("actions").and_then(Value::as_array).into_iter().flatten();
            let action = actions.find(|own| own.get("action").is_some_and(|name| name == action));
            let inputs = action.and_then(|action| action.get("input")?.as_object());
            for (name, input) in inputs.into_iter().flatten() {
                if let Some(text) = input.get("description").and_then(Value::as_str) {
                    descriptions.entry(name.clone()).or_insert_with(|| text.to_owned());
                }
            }
        }
        descriptions
    }
}

/// Returns the names of the agents whose DDL is built in.
pub fn builtin_agents() -> impl Iterator<Item = &'static str> {
    BUILTIN.iter().map(|(name, _)| *name)
}

/// Finds the DDL of an agent: a built-in one, or `<folder>/{choria,mcollective}/agent/<agent>.json`
/// in the first library folder that contains it.
///
/// If there are both, the file adds its further actions, inputs and outputs to the built-in DDL, and
/// may raise its timeout. A damaged file is then ignored.
pub fn find(agent: &str, folders: &[PathBuf]) -> Result<AgentDdl, DdlError> {
    load(agent, folders).map(|loaded| loaded.ddl)
}

/// Finds the DDL of an agent, as [`find`] does.
pub(crate) fn load(agent: &str, folders: &[PathBuf]) -> Result<Loaded, DdlError> {
    let Some((name, text)) = BUILTIN.iter().find(|(name, _)| *name == agent) else {
        let (path, loaded) = site_file(agent, folders)?.ok_or_else(|| unknown(agent, folders))?;
        if loaded.ddl.metadata.name != agent {
            let (agent, name) = (agent.to_owned(), loaded.ddl.metadata.name);
            return Err(DdlError::OtherAgent { path, agent, name });
        }
        return Ok(loaded);
    };
    let mut loaded = parse((*text).to_owned(), Path::new(name))?;
    if FIXED.contains(&agent) {
        return Ok(loaded);
    }
    match site_file(agent, folders) {
        Ok(Some((_, site))) => {
            extend::agent(&mut loaded.ddl, site.ddl);
            loaded.texts.extend(site.texts);
        }
        Ok(None) => {}
        Err(damage) => loaded.damage = Some(damage),
    }
    Ok(loaded)
}

/// Returns true if an output of a built-in agent is known to be a version.
pub(crate) fn is_version(agent: &str, output: &str) -> bool {
    VERSIONS.iter().any(|(known, outputs)| *known == agent && outputs.contains(&output))
}

/// Reads the first file for an agent in the library folders, if there is one.
fn site_file(agent: &str, folders: &[PathBuf]) -> Result<Option<(PathBuf, Loaded)>, DdlError> {
    // A name with a path separator could lead out of the folder.
    if agent.contains(['/', '\\']) {
        return Ok(None);
    }
    for path in agent_folders(folders).map(|folder| folder.join(format!("{agent}.json"))) {
        match read_sound_text(&path) {
            Ok(text) => return parse(text, &path).map(|loaded| Some((path, loaded))),
            Err(error) if error.kind() == std::io::ErrorKind::NotFound => {}
            Err(source) => return Err(DdlError::Read { path, source }),
        }
    }
    Ok(None)
}

/// Returns the error for an agent without a DDL, with advice.
fn unknown(agent: &str, folders: &[PathBuf]) -> DdlError {
    let mut searched = match folders {
        [] => "any folder, because libdir is not set".to_owned(),
        folders => folders.iter().map(|f| f.display().to_string()).collect::<Vec<_>>().join(", "),
    };
    if BUILT_INTO_CHORIA.contains(&agent) {
        searched += &format!(
            "; Choria has this DDL built in: save the output of 'choria plugin doc {agent} --json' \
             as mcollective/agent/{agent}.json in a libdir directory"
        );
    } else if let Some(similar) = suggestion(agent, known(folders).iter().map(String::as_str)) {
        searched.extend(["; did you mean ", similar, "?"]);
    }
    DdlError::UnknownAgent { agent: agent.to_owned(), searched }
}

/// Returns the names of all agents that have a DDL.
fn known(folders: &[PathBuf]) -> BTreeSet<String> {
    let files = agent_folders(folders).filter_map(|folder| folder.read_dir().ok()).flatten();
    let names = files.filter_map(|file| {
        Some(file.ok()?.file_name().to_str()?.strip_suffix(".json")?.to_owned())
    });
    names.chain(BUILTIN.map(|(name, _)| name.to_owned())).collect()
}

fn agent_folders(folders: &[PathBuf]) -> impl Iterator<Item = PathBuf> {
    folders
        .iter()
        .flat_map(|folder| ["choria", "mcollective"].map(|kind| folder.join(kind).join("agent")))
}

fn parse(text: String, path: &Path) -> Result<Loaded, DdlError> {
    let ddl = serde_json::from_str(&text)
        .map_err(|source| DdlError::Malformed { path: path.to_owned(), source })?;
    Ok(Loaded { ddl, damage: None, texts: vec![text] })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_built_in_description_is_well_formed_and_under_its_own_name() {
        for (name, _) in BUILTIN {
            let ddl = find(name, &[]).unwrap();
            assert_eq!(ddl.metadata.name, name);
            for action in &ddl.actions {
                for aggregate in &action.aggregate {
                    let output = aggregate.args[0].as_str().unwrap();
                    assert!(action.output.contains_key(output), "{name} {}", action.name);
                }
            }
        }
    }

    #[test]
    fn actions_that_change_nothing_are_built_in() {
        let count = |agent: &str| {
            let actions = find(agent, &[]).unwrap().actions;
            actions.iter().filter(|action| changes_nothing(agent, &action.name)).count()
        };
        let agents = ["bolt_tasks", "choria_util", "package", "puppet", "service", "shell"];
        assert_eq!(agents.map(count), [1, 3, 7, 2, 1, 3]);
    }

    #[test]
    fn descriptions_are_found_in_library_folders() {
        let folder = tempfile::tempdir().unwrap();
        let agents = folder.path().join("mcollective/agent");
        std::fs::create_dir_all(&agents).unwrap();
        let text = r#"{"metadata":{"name":"echo","timeout":3},"actions":[{"action":"say"}]}"#;
        std::fs::write(agents.join("echo.json"), text).unwrap();
        std::fs::write(agents.join("bad.json"), "{").unwrap();
        let folders = [folder.path().to_owned()];

        let echo = find("echo", &folders).unwrap();

        assert_eq!(echo.timeout().as_secs(), 3);
        assert!(echo.action("say").is_ok());
        let unknown = echo.action("sing").unwrap_err().to_string();
        assert_eq!(unknown, "agent echo has no action \"sing\"; it has say");
        assert!(matches!(find("bad", &folders), Err(DdlError::Malformed { .. })));
        assert!(matches!(find("nosuch", &folders), Err(DdlError::UnknownAgent { .. })));
        for (typed, meant) in [("pupet", "puppet"), ("ecko", "echo")] {
            let error = find(typed, &folders).unwrap_err().to_string();
            assert!(error.ends_with(&format!("; did you mean {meant}?")), "{error}");
        }
        assert!(matches!(find("../agent/echo", &folders), Err(DdlError::UnknownAgent { .. })));
    }
}
