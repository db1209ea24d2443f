//! Reader for `key = value` files (go-choria `config/util.go`).

use std::collections::BTreeMap;
use std::io;
use std::path::{Path, PathBuf};

use antiphon_text::{FileKind, read_text_of};

use crate::TrustedOwners;

/// Characters that other file formats put around or after a name. A name that still contains one is
/// a mistake: no node has such a name, so a request to it would reach no node.
pub const LIST_SYNTAX: [char; 4] = ['"', '\'', '`', ';'];

/// The keys whose values Choria collects. They are joined by line feeds.
const COLLECTED: [&str; 1] = ["default_discovery_options"];

/// A value with the place where it is set.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Setting {
    /// The value without surrounding white space, quotes and comment. Never empty.
    pub value: String,
    /// The file that sets it.
    pub file: PathBuf,
    /// The line number, starting at 1.
    pub line: usize,
}

/// The settings of one or more files. Values of later files override those of earlier ones.
#[derive(Clone, Debug, Default)]
pub struct Settings {
    values: BTreeMap<String, Setting>,
    files: Vec<PathBuf>,
    invalid_lines: Vec<(PathBuf, usize)>,
}

/// A file that exists but cannot be read.
#[derive(Debug, thiserror::Error)]
#[error("cannot read {}", path.display())]
pub struct ReadError {
    /// The file.
    pub path: PathBuf,
    /// The cause.
    pub source: io::Error,
}

impl Settings {
    /// Reads the settings of a file and puts `prefix` before each key.
    ///
    /// Ignores a key with an empty value, as Choria does: the value of an earlier file stays in
    /// effect.
    pub fn read(&mut self, path: &Path, prefix: &str) -> Result<(), ReadError> {
        let text = read_text_of(path, FileKind::Settings)
            .map_err(|source| ReadError { path: path.to_owned(), source })?;
        self.files.push(path.to_owned());
        for (line, content) in (1..).zip(text.content.lines()) {
            let content = content.trim();
            if content.is_empty() || content.starts_with('#') {
                continue;
            }
            match content.split_once('=').map(|(key, value)| (key.trim(), value.trim())) {
                None | Some(("", _)) => self.invalid_lines.push((path.to_owned(), line)),
                Some((_, "")) => {}
                Some((key, value)) => {
                    let key = format!("{prefix}{key}");
                    let value = clean_value(&key, value).to_owned();
                    let before = self.text(&key).filter(|_| COLLECTED.contains(&&*key));
                    let value = before.map_or(value.clone(), |before| format!("{before}\n{value}"));
                    self.values.insert(key, Setting { value, file: path.to_owned(), line });
                }
            }
        }
        Ok(())
    }

    /// Reads every `plugin.d/NAME.cfg` beside `path` and puts `plugin.NAME.` before the keys.
    ///
    /// Returns an error if a file exists but cannot be read.
    pub fn read_plugins(&mut self, path: &Path) -> Result<(), ReadError> {
        let folder = path.parent().unwrap_or(Path::new("")).join("plugin.d");
        let entries = match std::fs::read_dir(&folder) {
            Ok(entries) => entries,
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(()),
            Err(error) if error.kind() == io::ErrorKind::NotADirectory => return Ok(()),
            Err(source) => return Err(ReadError { path: folder, source }),
        };
        let mut files: Vec<_> = entries.flatten().map(|entry| entry.path()).collect();
        files.sort();
        for file in files.iter().filter(|file| file.extension().is_some_and(|end| end == "cfg")) {
            let name = file.file_stem().unwrap_or_default().to_string_lossy();
            self.read(file, &format!("plugin.{name}."))?;
        }
        Ok(())
    }

    /// Reads `choria.conf` in the working folder and in every folder above it. The nearest file
    /// overrides the others. Skips `except`, the main file, which may have the same name.
    ///
    /// `logical` is the folder's path with its symbolic links, which Choria uses. Its files override
    /// those that are only above `resolved`.
    ///
    /// Returns an error if a file exists but cannot be read, or if its owner is not trusted.
    pub fn read_projects(
        &mut self,
        logical: &Path,
        resolved: &Path,
        except: &Path,
        owners: TrustedOwners,
    ) -> Result<(), ReadError> {
        for folder in project_folders(logical, resolved) {
            let path = folder.join("choria.conf");
            if !(path.is_file() || path.is_symlink()) || is_same(&path, except) {
                continue;
            }
            match owners.check(&path) {
                Ok(true) => self.read(&path, "")?,
                // A file that appears after the check may belong to any user.
                Ok(false) => {}
                Err(source) => return Err(ReadError { path, source }),
            }
        }
        Ok(())
    }

    /// Removes the settings for whose keys `keep` returns false.
    pub fn retain(&mut self, keep: impl Fn(&str) -> bool) {
        self.values.retain(|key, _| keep(key));
    }

    /// Returns the value of a key.
    pub fn text(&self, key: &str) -> Option<&str> {
        self.values.get(key).map(|setting| setting.value.as_str())
    }

    /// Returns the value of a key, with its file and line.
    pub fn setting(&self, key: &str) -> Option<&Setting> {
        self.values.get(key)
    }

    /// Returns all settings, sorted by key.
    pub fn iter(&self) -> impl Iterator<Item = (&str, &Setting)> {
        self.values.iter().map(|(key, setting)| (key.as_str(), setting))
    }

    /// Returns the files that were read, in order.
    pub fn files(&self) -> &[PathBuf] {
        &self.files
    }

    /// Returns the file and number of each line that is neither a setting nor a comment. Choria
    /// ignores such lines.
    pub fn invalid_lines(&self) -> &[(PathBuf, usize)] {
        &self.invalid_lines
    }
}

/// Returns the folders at and above both paths of one folder, each once, starting with the farthest.
/// Those of `logical` come last from the first one that `resolved` lacks.
fn project_folders<'p>(logical: &'p Path, resolved: &'p Path) -> Vec<&'p Path> {
    let from_root = |folder: &'p Path| folder.ancestors().collect::<Vec<_>>().into_iter().rev();
    let is_shared = |folder: &&Path| resolved.ancestors().any(|other| is_same(folder, other));
    let own: Vec<_> = from_root(logical).skip_while(is_shared).collect();
    let is_own = |folder: &&Path| own.iter().any(|other| is_same(folder, other));
    from_root(resolved).filter(|folder| !is_own(folder)).chain(own.iter().copied()).collect()
}

fn is_same(first: &Path, second: &Path) -> bool {
    first == second
        || first.canonicalize().is_ok_and(|first| second.canonicalize().is_ok_and(|it| it == first))
}

/// Removes quotes and a trailing comment from a value. Choria keeps both as part of the value, and
/// then looks for files and names that do not exist. Passwords stay as they are, because they may
/// contain these characters.
fn clean_value<'v>(key: &str, value: &'v str) -> &'v str {
    if key.contains("pass") {
        return value;
    }
    let comment = value.match_indices('#').find(|(at, _)| {
        let before = value.get(..*at).unwrap_or_default();
        let after = value.get(at + 1..).unwrap_or_default();
        before.ends_with(char::is_whitespace) && !after.starts_with(|c: char| !c.is_whitespace())
    });
    let value = comment.and_then(|(at, _)| value.get(..at)).unwrap_or(value).trim_end();
    let within = |quote| value.strip_prefix(quote)?.strip_suffix(quote);
    let within = within('"').or_else(|| within('\''));
    within.filter(|text| !text.is_empty() && !text.contains(['"', '\''])).unwrap_or(value)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn write(folder: &Path, name: &str, content: impl AsRef<[u8]>) -> PathBuf {
        let path = folder.join(name);
        std::fs::create_dir_all(path.parent().unwrap()).unwrap();
        std::fs::write(&path, content).unwrap();
        path
    }

    fn owner(folder: &Path) -> TrustedOwners {
        TrustedOwners::new(std::os::unix::fs::MetadataExt::uid(&folder.metadata().unwrap()), None)
    }

    #[test]
    fn lines_are_read_as_choria_reads_them() {
        let folder = tempfile::tempdir().unwrap();
        let text =
            "\u{feff}identity=n1\r\n\t# no = 1\n\n  ttl  =  60\na = b = c\nempty =\nstray\n= x\n";
        let path = write(folder.path(), "client.conf", text);

        let mut settings = Settings::default();
        settings.read(&path, "").unwrap();

        let found: Vec<_> = settings.iter().map(|(key, setting)| (key, &*setting.value)).collect();
        assert_eq!(found, [("a", "b = c"), ("identity", "n1"), ("ttl", "60")]);
        assert_eq!(settings.setting("ttl").unwrap().line, 4);
        assert_eq!(settings.invalid_lines(), [(path.clone(), 7), (path, 8)]);
    }

    #[test]
    fn quotes_and_comments_are_no_part_of_a_value() {
        for (written, value) in [
            ("\"/etc/facts.yaml\"", "/etc/facts.yaml"),
            ("'n1.example.net'", "n1.example.net"),
            ("n1 # the first", "n1"),
            ("\"n1\"\t#", "n1"),
            ("/a#b/, /c #d/", "/a#b/, /c #d/"),
            ("\"a\", \"b\"", "\"a\", \"b\""),
            ("\"\"", "\"\""),
            ("\"", "\""),
        ] {
            assert_eq!(clean_value("identity", written), value, "{written}");
        }
        assert_eq!(clean_value("plugin.nats.pass", "'a # b'"), "'a # b'");
    }

    #[test]
    fn files_beside_and_above_are_merged_and_the_nearest_wins() {
        let folder = tempfile::tempdir().unwrap();
        let main = write(
            folder.path(),
            "etc/client.conf",
            "ttl = 1\nplugin.nats.user = a\nidentity = x\n",
        );
        write(folder.path(), "etc/plugin.d/nats.cfg", "user = b\npass = c\n");
        write(folder.path(), "etc/plugin.d/readme.txt", "user = d\n");
        write(folder.path(), "work/choria.conf", "ttl = 2\nidentity = y\n");
        write(folder.path(), "work/app/choria.conf", "ttl = 3\nidentity =\n");

        let mut settings = Settings::default();
        settings.read(&main, "").unwrap();
        settings.read_plugins(&main).unwrap();
        let deep = folder.path().join("work/app/deep");
        settings.read_projects(&deep, &deep, &main, owner(folder.path())).unwrap();

        for (key, value) in
            [("ttl", "3"), ("identity", "y"), ("plugin.nats.user", "b"), ("plugin.nats.pass", "c")]
        {
            assert_eq!(settings.text(key), Some(value), "{key}");
        }
        assert_eq!(settings.files().len(), 4);
    }

    #[test]
    fn projects_above_a_symbolic_link_override_those_above_its_target() {
        let folder = tempfile::tempdir().unwrap();
        write(folder.path(), "choria.conf", "a = top\nb = top\nc = top\nd = top\n");
        write(folder.path(), "shared/choria.conf", "a = shared\nb = shared\nc = shared\n");
        write(folder.path(), "staging/choria.conf", "a = staging\nb = staging\n");
        write(folder.path(), "shared/scripts/choria.conf", "a = scripts\n");
        let [logical, resolved] =
            ["staging", "shared"].map(|it| folder.path().join(it).join("scripts"));
        std::os::unix::fs::symlink(&resolved, &logical).unwrap();

        let mut settings = Settings::default();
        settings
            .read_projects(&logical, &resolved, Path::new("client.conf"), owner(folder.path()))
            .unwrap();

        let values: Vec<_> = settings.iter().map(|(_, setting)| &*setting.value).collect();
        assert_eq!(values, ["scripts", "staging", "shared", "top"]);
        assert_eq!(settings.files().len(), 4);
    }

    #[test]
    fn file_above_the_limit_is_refused() {
        let folder = tempfile::tempdir().unwrap();
        let path = write(folder.path(), "client.conf", "#".repeat(3 << 20));
        let error = Settings::default().read(&path, "").unwrap_err();
        assert_eq!(error.source.to_string(), "it is larger than the limit of 2 MiB");
    }
}
