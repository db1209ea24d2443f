//! Tasks in a module path, found by the same rules as in Puppet (`lib/puppet/module/task.rb`).

use std::io;
use std::path::{Path, PathBuf};

use antiphon_text::read_text;

use crate::digest::Sha256;
use crate::file::{FileUri, TaskFile};
use crate::metadata::Metadata;
use crate::name::{TaskName, is_word};
use crate::task::Task;

/// Extensions of files in `tasks/` that are not programs.
const NO_PROGRAMS: [&str; 3] = ["json", "md", "conf"];

/// The limit for the files of one task. A task with more has probably listed a folder by mistake.
const FILES_MAX: usize = 1000;

/// A module path: folders that hold modules. If several folders hold the same module, the first one
/// is used.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Modules(Vec<PathBuf>);

/// The reason why a task cannot be read from a module path.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum ModuleError {
    /// The module does not exist, or it has no such task.
    #[error("no task {task} in {searched}")]
    NotFound {
        /// The task.
        task: TaskName,
        /// The folders that were searched.
        searched: String,
    },
    /// A file or folder cannot be read.
    #[error("cannot read {}", path.display())]
    Read {
        /// The file or folder.
        path: PathBuf,
        /// The I/O error.
        source: io::Error,
    },
    /// The metadata is invalid.
    #[error("{} is not valid task metadata", path.display())]
    Metadata {
        /// The file.
        path: PathBuf,
        /// The error and its position.
        source: serde_json::Error,
    },
    /// A program or file of the task is missing, ambiguous or not allowed.
    #[error("task {task}: {problem}")]
    Task {
        /// The task.
        task: TaskName,
        /// A description of the problem.
        problem: String,
    },
}

impl Modules {
    /// Creates a module path from folders, in order of precedence.
    pub fn new(folders: Vec<PathBuf>) -> Self {
        Self(folders)
    }

    /// Returns the names of all tasks, sorted and without private ones.
    pub fn tasks(&self) -> Result<Vec<TaskName>, ModuleError> {
        let mut names = Vec::new();
        for folder in &self.0 {
            for module in list(folder)? {
                let module = file_name(&module);
                // If two folders hold a module of this name, the first one is used.
                if self.module(module).is_some_and(|found| found.starts_with(folder)) {
                    let programs = list_if_there(&folder.join(module).join("tasks"))?;
                    let names_of = programs.iter().filter_map(|path| name_of(module, path));
                    names.extend(names_of);
                }
            }
        }
        names.sort();
        names.dedup();
        names.retain(|name| !self.is_private(name));
        Ok(names)
    }

    /// Returns true if the metadata of a task marks it as private. Invalid metadata does not hide a
    /// task.
    fn is_private(&self, name: &TaskName) -> bool {
        let metadata = self.module(name.module()).map(|module| read_metadata(&module, name));
        matches!(metadata, Some(Ok(Some(metadata))) if metadata.private)
    }

    /// Returns a task with its files. Each file has the address under which a Puppet Server with
    /// these modules would serve it.
    pub fn task(&self, name: &TaskName, environment: &str) -> Result<Task, ModuleError> {
        let not_found = || ModuleError::NotFound { task: name.clone(), searched: self.searched() };
        let module = self.module(name.module()).ok_or_else(not_found)?;
        let metadata = read_metadata(&module, name)?;
        let programs = programs(name, &module.join("tasks"), metadata.as_ref())?;
        if programs.is_empty() && metadata.is_none() {
            return Err(not_found());
        }
        let metadata = metadata.unwrap_or_default();
        let mut files = Vec::new();
        for path in programs {
            let (module, file) = (name.module(), file_name(&path));
            files.push(described(&path, file.to_owned(), (module, "tasks", file), environment)?);
        }
        for wanted in metadata.all_files() {
            self.add_needed(name, wanted, environment, &mut files)?;
        }
        Ok(Task { name: name.clone(), metadata, files })
    }

    /// Returns the path of a task's file by its [`TaskFile::filename`], or `None` if there is no
    /// such file.
    pub fn find(&self, task: &TaskName, filename: &str) -> Option<PathBuf> {
        let path = match filename.split_once('/') {
            None => self.module(task.module())?.join("tasks").join(file_name(Path::new(filename))),
            Some((module, path)) if is_below(path) => self.module(module)?.join(path),
            Some(_) => return None,
        };
        path.is_file().then_some(path)
    }

    /// Adds the file that `wanted` names, or all files below the folder that it names.
    fn add_needed(
        &self,
        task: &TaskName,
        wanted: &str,
        environment: &str,
        files: &mut Vec<TaskFile>,
    ) -> Result<(), ModuleError> {
        let wrong = |problem: String| ModuleError::Task { task: task.clone(), problem };
        let mut parts = wanted.splitn(3, '/');
        let (module, mount, rest) = (parts.next(), parts.next(), parts.next().unwrap_or_default());
        let (Some(module), Some(mount)) = (module, mount) else {
            return Err(wrong(format!("{wanted:?} is not <module>/<folder>/<path>")));
        };
        if FileUri::of(module, mount, "", environment).is_none() {
            return Err(wrong(format!("{wanted:?} is not in files, lib, scripts or tasks")));
        }
        let root = self.module(module).filter(|_| rest.is_empty() || is_below(rest));
        let root = root.ok_or_else(|| wrong(format!("{wanted:?} does not exist")))?.join(mount);
        let path = root.join(rest);
        let paths = match (path.is_dir(), wanted.ends_with('/')) {
            (true, true) => below(&path)?,
            (false, false) => vec![path],
            (true, false) => {
                return Err(wrong(format!("{wanted:?} is a folder and must end in /")));
            }
            (false, true) => return Err(wrong(format!("folder {wanted:?} does not exist"))),
        };
        for path in paths {
            let place = path.strip_prefix(&root).unwrap_or(&path).to_string_lossy().into_owned();
            let filename = format!("{module}/{mount}/{place}");
            if !files.iter().any(|known| known.filename == filename) {
                files.push(described(&path, filename, (module, mount, &place), environment)?);
            }
            if files.len() > FILES_MAX {
                return Err(wrong(format!("more than {FILES_MAX} files, including {wanted:?}")));
            }
        }
        Ok(())
    }

    /// Returns the folder of a module.
    fn module(&self, name: &str) -> Option<PathBuf> {
        let mut folders = self.0.iter().map(|folder| folder.join(name));
        is_word(name).then(|| folders.find(|folder| folder.is_dir())).flatten()
    }

    fn searched(&self) -> String {
        self.0.iter().map(|folder| folder.display().to_string()).collect::<Vec<_>>().join(", ")
    }
}

/// Returns the programs of a task: those that its metadata lists, or else the one with the task's
/// name.
fn programs(
    name: &TaskName,
    folder: &Path,
    metadata: Option<&Metadata>,
) -> Result<Vec<PathBuf>, ModuleError> {
    let wrong = |problem: String| ModuleError::Task { task: name.clone(), problem };
    let all: Vec<_> = list_if_there(folder)?.into_iter().filter(|path| is_program(path)).collect();
    if let Some(implementations) =
        metadata.and_then(|description| description.implementations.as_ref())
    {
        let found = implementations.iter().map(|implementation| {
            let path = all.iter().find(|path| file_name(path) == implementation.name).cloned();
            path.ok_or_else(|| {
                wrong(format!("its program {:?} does not exist", implementation.name))
            })
        });
        return found.collect();
    }
    let own: Vec<_> = all.into_iter().filter(|path| stem(path) == name.task()).collect();
    match (own.len(), metadata) {
        (0, Some(_)) => Err(wrong("it has metadata but no program".to_owned())),
        (0 | 1, _) => Ok(own),
        (_, _) => {
            let names: Vec<_> = own.iter().map(|path| file_name(path)).collect();
            Err(wrong(format!(
                "several programs have its name: {}; list them in `implementations`",
                names.join(", ")
            )))
        }
    }
}

/// Reads the metadata of a task. Returns `None` if it has none.
fn read_metadata(module: &Path, task: &TaskName) -> Result<Option<Metadata>, ModuleError> {
    let path = module.join("tasks").join(format!("{}.json", task.task()));
    let text = match read_text(&path) {
        Ok(text) => text.content,
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(None),
        Err(source) => return Err(ModuleError::Read { path, source }),
    };
    if text.trim().is_empty() {
        return Ok(Some(Metadata::default()));
    }
    Metadata::parse(&text).map(Some).map_err(|source| ModuleError::Metadata { path, source })
}

/// Describes a file in the same way as a Puppet Server.
fn described(
    path: &Path,
    filename: String,
    (module, mount, place): (&str, &str, &str),
    environment: &str,
) -> Result<TaskFile, ModuleError> {
    let (size_bytes, sha256) = Sha256::of_file(path)
        .map_err(|source| ModuleError::Read { path: path.to_owned(), source })?;
    let uri = FileUri::of(module, mount, place, environment)
        .expect("only files in folders that a Puppet Server serves are described");
    Ok(TaskFile { filename, sha256, size_bytes, uri })
}

/// Returns all files below a folder, sorted and without hidden ones, like Ruby's `**/*`.
fn below(folder: &Path) -> Result<Vec<PathBuf>, ModuleError> {
    let mut files = Vec::new();
    let mut folders = vec![folder.to_owned()];
    while let Some(folder) = folders.pop() {
        for path in list(&folder)? {
            // Links to folders are not followed, because they could form a loop.
            match path.is_dir() && !path.is_symlink() {
                true => folders.push(path),
                false if path.is_file() => files.push(path),
                false => {}
            }
        }
        if files.len() > FILES_MAX {
            break;
        }
    }
    files.sort();
    Ok(files)
}

/// Returns the entries of a folder, sorted and without hidden ones.
fn list(folder: &Path) -> Result<Vec<PathBuf>, ModuleError> {
    let failed = |source| ModuleError::Read { path: folder.to_owned(), source };
    let paths = std::fs::read_dir(folder).map_err(failed)?.map(|entry| Ok(entry?.path()));
    let mut paths = paths.collect::<Result<Vec<_>, _>>().map_err(failed)?;
    paths.retain(|path| !file_name(path).starts_with('.'));
    paths.sort();
    Ok(paths)
}

fn list_if_there(folder: &Path) -> Result<Vec<PathBuf>, ModuleError> {
    if folder.is_dir() { list(folder) } else { Ok(Vec::new()) }
}

/// Returns the name of the task that a file in `tasks/` belongs to. The file may be a program or
/// metadata.
fn name_of(module: &str, path: &Path) -> Option<TaskName> {
    let legal = path.is_file() && !matches!(extension(path), "md" | "conf");
    legal.then(|| TaskName::new(module, stem(path)).ok()).flatten()
}

fn is_program(path: &Path) -> bool {
    path.is_file() && is_word(stem(path)) && !NO_PROGRAMS.contains(&extension(path))
}

/// Returns true if a relative path cannot leave its folder.
fn is_below(path: &str) -> bool {
    path.split('/').all(|part| !matches!(part, "." | "..")) && !path.starts_with('/')
}

fn file_name(path: &Path) -> &str {
    path.file_name().and_then(|name| name.to_str()).unwrap_or_default()
}

fn stem(path: &Path) -> &str {
    path.file_stem().and_then(|name| name.to_str()).unwrap_or_default()
}

fn extension(path: &Path) -> &str {
    path.extension().and_then(|name| name.to_str()).unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use std::fs;

    use super::*;

    /// Creates a module path with these files.
    fn modules(files: &[(&str, &str)]) -> (tempfile::TempDir, Modules) {
        let folder = tempfile::tempdir().unwrap();
        for (name, text) in files {
            let path = folder.path().join(name);
            fs::create_dir_all(path.parent().unwrap()).unwrap();
            fs::write(path, text).unwrap();
        }
        let modules = Modules::new(vec![folder.path().to_owned()]);
        (folder, modules)
    }

    fn task(modules: &Modules, name: &str) -> Result<Task, String> {
        modules.task(&name.parse().unwrap(), "production").map_err(|error| error.to_string())
    }

    #[test]
    fn tasks_are_found_by_the_names_of_their_files() {
        let (_folder, modules) = modules(&[
            ("shop/tasks/init.sh", ""),
            ("shop/tasks/deploy.rb", ""),
            ("shop/tasks/deploy.json", "{}"),
            ("shop/tasks/README.md", ""),
            ("shop/tasks/Upper.sh", ""),
            ("shop/tasks/notes.md", ""),
            ("shop/tasks/helper.sh", ""),
            ("shop/tasks/helper.json", r#"{"private": true}"#),
            ("other/manifests/init.pp", ""),
        ]);
        let names: Vec<_> = modules.tasks().unwrap().iter().map(ToString::to_string).collect();
        assert_eq!(names, ["shop::deploy", "shop"]);
    }

    #[test]
    fn a_task_has_its_program_first_then_the_files_that_it_needs() {
        let metadata = r#"{"files": ["shop/files/sh/", "lib/lib/x/y.rb"]}"#;
        let (_folder, modules) = modules(&[
            ("shop/tasks/deploy.sh", "abc"),
            ("shop/tasks/deploy.json", metadata),
            ("shop/files/sh/b/c", ""),
            ("shop/files/sh/a", ""),
            ("lib/lib/x/y.rb", ""),
        ]);
        let task = task(&modules, "shop::deploy").unwrap();
        let files: Vec<_> = task
            .files
            .iter()
            .map(|file| (file.filename.as_str(), file.uri.path.as_str()))
            .collect();
        assert_eq!(
            files,
            [
                ("deploy.sh", "/puppet/v3/file_content/tasks/shop/deploy.sh"),
                ("shop/files/sh/a", "/puppet/v3/file_content/modules/shop/sh/a"),
                ("shop/files/sh/b/c", "/puppet/v3/file_content/modules/shop/sh/b/c"),
                ("lib/lib/x/y.rb", "/puppet/v3/file_content/plugins/x/y.rb"),
            ]
        );
        let program = task.files.first().unwrap();
        assert_eq!(program.size_bytes, 3);
        // The SHA-256 of "abc" (FIPS 180-2, appendix B.1).
        let abc = "ba7816bf8f01cfea414140de5dae2223b00361a396177a9cb410ff61f20015ad";
        assert_eq!(program.sha256, abc);
        for file in &task.files {
            assert!(modules.find(&task.name, &file.filename).is_some(), "{}", file.filename);
        }
    }

    #[test]
    fn metadata_may_come_from_an_editor_of_windows() {
        let text = "{\r\n\"description\": \"Zoë\"\r\n}\r\n";
        let utf16: Vec<u8> = text.encode_utf16().flat_map(u16::to_le_bytes).collect();
        for (mark, text) in [(&b"\xef\xbb\xbf"[..], text.as_bytes()), (b"\xff\xfe", &utf16)] {
            let bytes = [mark, text].concat();
            let (folder, modules) = modules(&[("shop/tasks/deploy.sh", "")]);
            fs::write(folder.path().join("shop/tasks/deploy.json"), bytes).unwrap();
            assert_eq!(task(&modules, "shop::deploy").unwrap().metadata.description, "Zoë");
        }
    }

    #[test]
    fn what_is_wrong_with_a_task_is_named() {
        let (_folder, modules) = modules(&[
            ("shop/tasks/two.sh", ""),
            ("shop/tasks/two.rb", ""),
            ("shop/tasks/none.json", "{}"),
            ("shop/tasks/bad.json", "{"),
            ("shop/tasks/up.sh", ""),
            ("shop/tasks/up.json", r#"{"files": ["shop/files/../../x"]}"#),
            ("shop/tasks/far.sh", ""),
            ("shop/tasks/far.json", r#"{"files": ["shop/manifests/x"]}"#),
            ("shop/tasks/impl.json", r#"{"implementations": [{"name": "gone.sh"}]}"#),
        ]);
        for (name, problem) in [
            ("shop::two", "several programs have its name: two.rb, two.sh"),
            ("shop::none", "metadata but no program"),
            ("shop::bad", "is not valid task metadata"),
            ("shop::up", "\"shop/files/../../x\" does not exist"),
            ("shop::far", "is not in files, lib, scripts or tasks"),
            ("shop::impl", "its program \"gone.sh\" does not exist"),
            ("shop::nothing", "no task shop::nothing in "),
            ("nothing", "no task nothing in "),
        ] {
            let error = task(&modules, name).unwrap_err();
            assert!(error.contains(problem), "{name}: {error}");
        }
    }

    #[test]
    fn files_outside_of_modules_are_not_found() {
        let (_folder, modules) = modules(&[("shop/tasks/a.sh", ""), ("secret", "")]);
        let shop = "shop".parse().unwrap();
        for bad in ["shop/../secret", "../secret", "shop//secret", "shop/tasks/b.sh", ".."] {
            assert_eq!(modules.find(&shop, bad), None, "{bad}");
        }
    }
}
