//! Removes the folders of files from reports and errors for other regions. They name the files of
//! settings, certificates and policies, and other regions need not know where these are, nor the
//! keys beside them.

use std::{
    borrow::Cow,
    cmp::Reverse,
    path::{Path, PathBuf},
};

use antiphon_admin::PolicyFacts;
use serde_json::Value;

use crate::config::Config;

/// The folders of files that reports and errors may name, the longest first.
#[derive(Debug, Default)]
pub(super) struct Folders(Vec<String>);

impl Folders {
    /// Returns the folders of all files that the configuration names.
    pub(super) fn of(config: &Config) -> Self {
        Self(Vec::new()).with(config.folders.iter().map(PathBuf::as_path))
    }

    /// Adds the folders of the policies that operators have applied. These files can be anywhere.
    pub(super) fn with_policies(&self, policies: &PolicyFacts) -> Self {
        let refused = policies.refused.as_ref().map(|policy| &policy.source);
        let files = [Some(&policies.source), refused].into_iter().flatten();
        self.with(files.filter_map(|file| Path::new(file).parent()))
    }

    /// Adds folders. A relative path does not show where a file is, so it is left as it is.
    fn with<'a>(&self, more: impl Iterator<Item = &'a Path>) -> Self {
        let absolute = more.filter(|folder| folder.is_absolute());
        let named = absolute.filter(|folder| folder.parent().is_some());
        let named = named.map(|folder| folder.display().to_string());
        let mut folders: Vec<String> = self.0.iter().cloned().chain(named).collect();
        folders.sort_by_key(|folder| Reverse(folder.len()));
        Self(folders)
    }

    /// Removes the folders from all texts of a JSON document.
    pub(super) fn hide_in(&self, document: &mut Value) {
        match document {
            Value::String(text) => self.hide(text),
            Value::Array(list) => list.iter_mut().for_each(|value| self.hide_in(value)),
            Value::Object(fields) => fields.values_mut().for_each(|value| self.hide_in(value)),
            Value::Null | Value::Bool(_) | Value::Number(_) => {}
        }
    }

    /// Removes the folders from a text.
    pub(super) fn hide(&self, text: &mut String) {
        for folder in &self.0 {
            if text.contains(folder) {
                *text = without(text, folder);
            }
        }
    }
}

/// Shortens each path in a folder to the part after the folder, and the folder's own path to its
/// name.
fn without(text: &str, folder: &str) -> String {
    let name =
        Path::new(folder).file_name().map_or(Cow::Borrowed(".."), |name| name.to_string_lossy());
    let mut parts = text.split(folder);
    let mut short = parts.next().unwrap_or_default().to_owned();
    for rest in parts {
        let is_part_of_a_name = |c: char| c.is_alphanumeric() || "._-".contains(c);
        if short.ends_with(is_part_of_a_name) || rest.starts_with(is_part_of_a_name) {
            // Another path, which only contains this one.
            short.push_str(folder);
            short.push_str(rest);
        } else if rest.starts_with('/') {
            short.push_str(rest.trim_start_matches('/'));
        } else {
            short.push_str(&name);
            short.push_str(rest);
        }
    }
    short
}

#[cfg(test)]
mod tests {

    use antiphon_admin::RefusedPolicy;

    use super::*;

    fn folders() -> Folders {
        Folders(["/etc/antiphon/..", "/etc/antiphon", "/srv/my keys"].map(str::to_owned).into())
    }

    #[test]
    fn paths_are_shortened_to_the_names_of_files() {
        for (text, short) in [
            (
                "key file /etc/antiphon/gw-key.pem: cannot be read",
                "key file gw-key.pem: cannot be read",
            ),
            ("/etc/antiphon/../gw-key.pem", "gw-key.pem"),
            ("\"/srv/my keys/a.pem\" and /srv/my keys/b.pem", "\"a.pem\" and b.pem"),
            ("file:///etc/antiphon/gw.pem", "file://gw.pem"),
            ("cannot write to /etc/antiphon", "cannot write to antiphon"),
        ] {
            let mut found = text.to_owned();
            folders().hide(&mut found);
            assert_eq!(found, short);
        }
    }

    #[test]
    fn the_folders_of_applied_policies_are_hidden_too() {
        let source = "/home/bob/new.toml".to_owned();
        let refused = Some(RefusedPolicy { source, ..RefusedPolicy::default() });
        let source = "/home/alice/policy.toml".to_owned();
        let policies = PolicyFacts { source, refused, ..PolicyFacts::default() };
        let mut text = "/home/alice/policy.toml, /home/bob/new.toml:1, /etc/antiphon/a".to_owned();
        folders().with_policies(&policies).hide(&mut text);
        assert_eq!(text, "policy.toml, new.toml:1, a");
    }

    #[test]
    fn other_texts_stay_as_they_are() {
        for text in [
            "https://vault.example.net/etc/antiphon/pki",
            "/etc/antiphon.d/gw.pem",
            "/etc/antiphon-2",
            "eu/us",
            "",
        ] {
            let mut found = text.to_owned();
            folders().hide(&mut found);
            assert_eq!(found, text);
        }
    }
}
