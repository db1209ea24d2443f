//! DDLs, which describe agents. They are found among the built-in ones and in library folders.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

pub use antiphon_ddl::{
    Action, AgentDdl, Aggregate, DdlError, Display, Input, InputError, Metadata, Output,
};
use antiphon_playbook::suggestion;
use antiphon_text::read_sound_text;

const BUILTIN: [(&str, &str); 7] = [
    ("bolt_tasks", include_str!("ddl/builtin/bolt_tasks.json")),
    ("choria_util", include_str!("ddl/builtin/choria_util.json")),
    ("package", include_str!("ddl/builtin/package.json")),
    ("puppet", include_str!("ddl/builtin/puppet.json")),
    ("rpcutil", include_str!("ddl/builtin/rpcutil.json")),
    ("service", include_str!("ddl/builtin/service.json")),
    ("shell", include_str!("ddl/builtin/shell.json")),
];

/// Finds the DDL of an agent: a built-in one, or `<folder>/{choria,mcollective}/agent/<agent>.json`
/// in the first library folder that contains it.
///
/// # Errors
/// Returns [`DdlError::UnknownAgent`], or an error if a file cannot be used.
pub fn find(agent: &str, folders: &[PathBuf]) -> Result<AgentDdl, DdlError> {
    if let Some((name, text)) = BUILTIN.iter().find(|(name, _)| *name == agent) {
        return parse(text, Path::new(name));
    }
    // A name with a path separator could lead out of the folder.
    if !agent.contains(['/', '\\']) {
        for path in agent_folders(folders).map(|folder| folder.join(format!("{agent}.json"))) {
            match read_sound_text(&path) {
                Ok(text) => return parse(&text, &path),
                Err(error) if error.kind() == std::io::ErrorKind::NotFound => {}
                Err(source) => return Err(DdlError::Read { path, source }),
            }
        }
    }
    let mut searched = match folders {
        [] => "any folder, because libdir is not set".to_owned(),
        folders => folders.iter().map(|f| f.display().to_string()).collect::<Vec<_>>().join(", "),
    };
    if let Some(similar) = suggestion(agent, known(folders).iter().map(String::as_str)) {
        searched.extend(["; did you mean ", similar, "?"]);
    }
    Err(DdlError::UnknownAgent { agent: agent.to_owned(), searched })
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

fn parse(text: &str, path: &Path) -> Result<AgentDdl, DdlError> {
    serde_json::from_str(text)
        .map_err(|source| DdlError::Malformed { path: path.to_owned(), source })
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
