//! The check of a node's files, without running the node.

use std::fmt::Display;
use std::path::{Path, PathBuf};

use antiphon_identity::TrustBundle;

use crate::agent::{input_problems, ruby_problems};
use crate::config::{Authorization, ConfigError, NodeConfig, SecurityConfig, TasksConfig};
use crate::inventory::InventoryFiles;
use crate::policy;

/// The results of a check.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Findings {
    /// Problems that prevent a node from starting, each with its file.
    pub errors: Vec<String>,
    /// Text that is invalid or misleading, with file and line.
    pub problems: Vec<String>,
    /// Settings that are valid, but unsafe or limiting in some places.
    pub notes: Vec<String>,
}

/// Checks a file. Its name decides how: as a policy, as groups, or as a folder of both; as facts
/// (`.yaml`, `.json`); as classes (`.txt`); otherwise as a configuration, together with all files
/// that it names.
pub fn check(path: &Path) -> Findings {
    let mut findings = Findings::default();
    if let Err(error) = std::fs::metadata(path) {
        findings.errors.push(format!("{}: {error}", path.display()));
        return findings;
    }
    let ending = path.extension().unwrap_or_default().to_string_lossy().to_lowercase();
    match ending.as_str() {
        _ if path.is_dir() => findings.add(policy::check_folder(path)),
        _ if path.ends_with("groups") => findings.add(policy::check_file(path)),
        "policy" => findings.add(policy::check_file(path)),
        "yaml" | "yml" | "json" => findings.inventory(vec![path.to_owned()], None),
        "txt" => findings.inventory(Vec::new(), Some(path.to_owned())),
        _ => findings.configuration(path),
    }
    findings
}

/// Returns a message for each file of facts that is configured but does not exist.
pub(crate) fn missing_facts(config: &NodeConfig) -> impl Iterator<Item = String> {
    let missing = config.facts_files.iter().filter(|file| !file.exists());
    missing.map(|file| format!("{}: this file of facts does not exist", file.display()))
}

/// Returns a message for each root below which CAs that the file does not list prove callers.
fn open_roots(config: &NodeConfig) -> Vec<String> {
    let SecurityConfig::V1(v1) = &config.security else { return Vec::new() };
    let bundle = TrustBundle::for_callers(&v1.ca, v1.other_cas);
    let note = |root| {
        format!(
            "{}: every CA below {root} can issue certificates of callers; to accept only the CAs in \
             this file, set other_cas = false in [security.v1], or plugin.antiphon.other_cas = no",
            v1.ca.display()
        )
    };
    bundle.iter().flat_map(TrustBundle::open_roots).map(note).collect()
}

impl Findings {
    fn configuration(&mut self, path: &Path) {
        let config = match NodeConfig::load(path) {
            Ok(config) => config,
            Err(ConfigError(problems)) => {
                self.errors.extend(problems.iter().map(ToString::to_string));
                return;
            }
        };
        self.notes.extend(open_roots(&config));
        self.problems.extend(config.misread_patterns());
        self.problems.extend(missing_facts(&config));
        self.problems.extend(ruby_problems(&config.agents));
        // A word such as `prod` is also a valid regular expression, so the agent may work as intended.
        self.notes.extend(input_problems(&config.agents));
        let tasks = config.agents.tasks.as_ref().and_then(TasksConfig::problem);
        self.problems.extend(tasks.map(|problem| format!("{}: {problem}", path.display())));
        self.inventory(config.facts_files, config.classes_file);
        if let Authorization::ActionPolicy { folder, .. } = &config.authorization {
            self.add(policy::check_folder(folder));
        }
    }

    fn inventory(&mut self, facts: Vec<PathBuf>, classes: Option<PathBuf>) {
        self.add(InventoryFiles::new(facts, classes).read().unreadable.iter());
    }

    fn add(&mut self, problems: impl IntoIterator<Item = impl Display>) {
        self.problems.extend(problems.into_iter().map(|problem| problem.to_string()));
    }
}

#[cfg(test)]
mod tests {
    use antiphon_testkit::pki::Authority;

    use super::*;

    const TOML: &str = "identity = 'n1'\ncollectives = ['mcollective']\n[broker]\n\
        servers = ['nats://localhost:4222']\ninsecure_plain_tcp = true\n[security.v1]\nca = 'FILE'\n";
    const CHORIA: &str = "identity = n1\nplugin.choria.use_srv = false\nrpcauthorization = false\n\
        plugin.choria.middleware_hosts = localhost:4222\nplugin.security.provider = file\n\
        plugin.security.file.certificate = n1.pem\nplugin.security.file.key = n1-key.pem\n\
        plugin.security.file.ca = FILE\n";

    #[test]
    fn a_root_above_the_ca_of_callers_is_noted_until_other_cas_are_rejected() {
        let root = Authority::new("root");
        let ca = root.folder().join("callers.pem");
        std::fs::write(&ca, root.intermediate("own").pem() + &root.pem()).unwrap();
        for (name, text, strict) in [
            ("node.toml", TOML, "other_cas = false"),
            ("server.conf", CHORIA, "plugin.antiphon.other_cas = no"),
        ] {
            let (path, text) =
                (root.folder().join(name), text.replace("FILE", ca.to_str().unwrap()));
            std::fs::write(&path, &text).unwrap();
            let found = check(&path);
            assert!(found.notes.concat().contains("every CA below CN=root"), "{found:?}");
            std::fs::write(&path, text + strict).unwrap();
            assert_eq!(check(&path), Findings { notes: Vec::new(), ..found });
        }
    }
}
