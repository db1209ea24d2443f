//! The spool, which has a folder for each run with the task, its output and its exit code.
//!
//! | in `<spool>/<id>/` | content |
//! |---|---|
//! | `files/<module>/tasks/<program>`, `files/<module>/<folder>/<path>` | the task's files |
//! | `choria.json` | the name of the task, the caller, and the time |
//! | `input` `starting` `lock` `stdout` `stderr` `exitcode` | the files of a [`job`](crate::backend::job) |
//!
//! A folder gets its name only when it is complete. If an id has a folder, its task was started,
//! and otherwise it was not, even if the node stopped in between.

use std::fs::{self, File};
use std::io::{self, Write as _};
use std::os::unix::fs::PermissionsExt as _;
use std::path::{Component, Path, PathBuf};
use std::process::Command;

use antiphon_puppet::TaskFile;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use tempfile::{NamedTempFile, TempDir};

use super::cache::Cache;
use super::machine::search_path;
use super::script::{self, ScriptError};
use super::{InputMethod, TaskRequest};
use crate::backend::job::{self, Job, User, UserError};

/// The folder that contains the runs.
#[derive(Clone, Debug)]
pub(crate) struct Spool(PathBuf);

/// The reason why a task is not run.
#[derive(Debug, thiserror::Error)]
pub(crate) enum SpoolError {
    /// There is already a run with this id.
    #[error("task {0} has already been run")]
    RanBefore(String),
    /// The id cannot be the name of a folder.
    #[error("{0:?} is not a valid task id: use letters and digits")]
    Id(String),
    /// A file of the task is missing from the cache.
    #[error("{0} is not available or does not match the specification")]
    Missing(String),
    /// The name of a file leads out of the folder.
    #[error("{0:?} is not a valid file name")]
    Filename(String),
    /// This machine cannot run the program.
    #[error(transparent)]
    Script(#[from] ScriptError),
    /// The user does not exist.
    #[error(transparent)]
    User(#[from] UserError),
    /// An input cannot be the value of a variable.
    #[error("input {0:?} contains a NUL character")]
    Nul(String),
    /// The folder cannot be written.
    #[error("cannot write to the spool {}", path.display())]
    Write { path: PathBuf, source: io::Error },
    /// A defect in the node.
    #[error("internal error: {0}")]
    Panic(String),
}

/// The content of `choria.json`.
#[derive(Debug, Deserialize, Serialize)]
pub(super) struct About {
    pub(super) start_time: u64,
    pub(super) caller: String,
    pub(super) task: String,
}

impl Spool {
    pub(super) fn new(folder: &Path) -> Self {
        Self(std::path::absolute(folder).unwrap_or_else(|_| folder.to_owned()))
    }

    pub(super) fn folder(&self) -> &Path {
        &self.0
    }

    /// Returns the folder of a run, even if it does not exist.
    pub(super) fn of(&self, id: &str) -> Option<PathBuf> {
        let legal = !id.is_empty() && id.bytes().all(|b| b.is_ascii_alphanumeric());
        legal.then(|| self.0.join(id))
    }

    /// Creates the folder of a run that is ready to start.
    pub(super) fn prepare(&self, request: &TaskRequest, cache: &Cache) -> Result<Job, SpoolError> {
        let folder = self.of(&request.id).ok_or_else(|| SpoolError::Id(request.id.clone()))?;
        if folder.exists() {
            return Err(SpoolError::RanBefore(request.id.clone()));
        }
        let failed = |source| SpoolError::Write { path: folder.clone(), source };
        let environment = environment(request, &folder)?;
        let user = request.run_as.as_deref().map(User::find).transpose()?;
        let new = job::new_folder(&self.0).map_err(failed)?;
        let program = copy_files(request, cache, new.path())?;
        let lock = self.write(request, &folder, &new).map_err(failed)?;
        // If two requests have the same id, the second finds a folder that is not empty.
        job::finish_folder(new, &folder, user.as_ref()).map_err(|error| match folder.exists() {
            true => SpoolError::RanBefore(request.id.clone()),
            false => failed(error),
        })?;
        let program = vec![folder.join(program).into()];
        let environment = environment.into_iter().map(|(name, value)| (name.into(), value.into()));
        let environment = [("PATH".into(), search_path())].into_iter().chain(environment).collect();
        Ok(Job { folder, lock, program, environment, user })
    }

    /// Writes the files that are known before the start of a run, and locks it.
    fn write(&self, request: &TaskRequest, folder: &Path, new: &TempDir) -> io::Result<File> {
        let file = |name: &str| new.path().join(name);
        let about = About {
            start_time: request.now.as_secs(),
            caller: request.caller.clone(),
            task: request.task.to_string(),
        };
        fs::write(file("choria.json"), serde_json::to_vec(&about)?)?;
        let input = match request.method {
            InputMethod::Environment => String::new(),
            InputMethod::Stdin | InputMethod::Both => {
                let mut input = request.input.clone();
                input.insert("_task".to_owned(), json!(request.task));
                input.insert("_installdir".to_owned(), json!(folder.join("files")));
                Value::Object(input).to_string()
            }
        };
        job::write_files(new.path(), input.as_bytes())
    }
}

/// Copies the files of the task into `files/`. Returns the path of its program in the folder of the
/// run.
fn copy_files(request: &TaskRequest, cache: &Cache, folder: &Path) -> Result<PathBuf, SpoolError> {
    let mut program = None;
    for file in &request.files {
        let place = place(request.task.module(), file)?;
        let target = folder.join(&place);
        let failed = |source| SpoolError::Write { path: target.clone(), source };
        let cached = cache.find(file).ok_or_else(|| SpoolError::Missing(file.filename.clone()))?;
        fs::create_dir_all(target.parent().unwrap_or(folder)).map_err(failed)?;
        if program.is_none() {
            script::check(&cached, &file.filename)?;
        }
        copy_script(&cached, &target, &file.filename).map_err(failed)?;
        fs::set_permissions(&target, fs::Permissions::from_mode(0o750)).map_err(failed)?;
        program.get_or_insert(place);
    }
    program.ok_or_else(|| SpoolError::Missing(format!("the program of {}", request.task)))
}

/// Copies a file. Scripts from Windows are converted.
fn copy_script(from: &Path, to: &Path, name: &str) -> io::Result<()> {
    let Some(text) = script::converted(from, name)? else { return copy(from, to) };
    let mut converted = NamedTempFile::new()?;
    converted.write_all(&text)?;
    copy(converted.path(), to)
}

/// Copies a file in a separate process. If this process had the program open for writing while
/// another thread starts a process, that process would also keep it open for a moment, and the
/// program could not be run.
fn copy(from: &Path, to: &Path) -> io::Result<()> {
    let output = Command::new("cp").arg("--").arg(from).arg(to).output()?;
    match output.status.success() {
        true => Ok(()),
        false => Err(io::Error::other(String::from_utf8_lossy(&output.stderr).trim().to_owned())),
    }
}

/// Returns the path of a file in the folder of its run.
fn place(module: &str, file: &TaskFile) -> Result<PathBuf, SpoolError> {
    let name = Path::new(&file.filename);
    let legal = name.components().all(|part| matches!(part, Component::Normal(_)));
    if !legal || file.filename.is_empty() || file.filename.contains('\0') {
        return Err(SpoolError::Filename(file.filename.clone()));
    }
    let files = Path::new("files");
    Ok(match file.is_program() {
        true => files.join(module).join("tasks").join(name),
        false => files.join(name),
    })
}

/// Returns the variables that a task gets in addition to the node's own. Structures are in JSON, as
/// the specification requires.
fn environment(request: &TaskRequest, folder: &Path) -> Result<Vec<(String, String)>, SpoolError> {
    let own = [
        ("_task", request.task.to_string()),
        ("_choria_task_id", request.id.clone()),
        ("_choria_task_caller", request.caller.clone()),
    ];
    let mut environment = own.map(|(name, value)| (name.to_owned(), value)).to_vec();
    if request.method == InputMethod::Stdin {
        return Ok(environment);
    }
    for (name, value) in &request.input {
        let text = value.as_str().map_or_else(|| value.to_string(), str::to_owned);
        if text.contains('\0') {
            return Err(SpoolError::Nul(name.clone()));
        }
        // Variables cannot have a name with `=` or NUL. Such an input is still on standard input.
        if !name.contains(['=', '\0']) {
            environment.push((format!("PT_{name}"), text));
        }
    }
    environment.push(("PT__task".to_owned(), request.task.to_string()));
    let files = folder.join("files").display().to_string();
    environment.push(("PT__installdir".to_owned(), files));
    Ok(environment)
}
