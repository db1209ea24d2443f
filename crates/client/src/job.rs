//! A job: one action on a fleet, which may take several commands to reach all nodes.
//!
//! A [`Job`] knows the nodes that must not be asked any more. If it has a stored [`mod@file`], each
//! node is written there before its request is published. [`folder`] limits these files.

mod file;
mod folder;

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::path::{Path, PathBuf};

use antiphon_wire::{Identity, RequestId};

pub(crate) use file::{Access, is_stored};
use file::{JobFile, Record};

use crate::environment::Environment;

/// The settings of a command for its job.
#[derive(Clone, Debug, Default)]
pub(crate) struct JobSettings {
    /// The files of `--except`.
    pub(crate) except: Vec<PathBuf>,
    /// The folder for stored files. `None` without a home directory.
    pub(crate) folder: Option<PathBuf>,
}

impl JobSettings {
    pub(crate) fn of(environment: &Environment) -> Self {
        let state = environment.state_folder().map(|state| environment.folder.join(state));
        Self {
            except: environment.except.clone(),
            folder: state.map(|state| state.join(folder::NAME)),
        }
    }
}

/// The nodes that a job has asked, or leaves out. Limit: those of its files and of one discovery.
#[derive(Debug, Default)]
pub(crate) struct Job {
    /// The action without its inputs, such as `req puppet disable`. `None` for a search, which accepts
    /// the file of any action.
    action: Option<String>,
    nodes: BTreeMap<Identity, State>,
    /// The nodes for which the current command is meant.
    current: BTreeSet<Identity>,
    acting: Acting,
    /// The nodes that have become done since the file was last written.
    unsaved: Vec<Identity>,
    file: Option<JobFile>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum State {
    /// The node was asked and has not answered. It may have acted.
    Silent,
    /// The node has answered, or the user leaves it out.
    Done,
}

/// The requests of a command that make nodes act.
#[derive(Debug, Default)]
pub(crate) enum Acting {
    #[default]
    None,
    All,
    /// The start of a task. A node that has only downloaded its files may be asked again.
    Request(RequestId),
}

/// The reason why the stored file of a job cannot be used.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum JobError {
    /// The system has refused an operation.
    #[error("cannot {operation} {}", path.display())]
    File {
        /// The operation, as a verb.
        operation: &'static str,
        /// The file or its folder.
        path: PathBuf,
        /// The cause.
        source: io::Error,
    },
    /// The content is invalid.
    #[error("--except {}: the stored file is damaged", path.display())]
    Damaged {
        /// The file.
        path: PathBuf,
        /// The position and the cause.
        source: serde_json::Error,
    },
    /// The file belongs to another action.
    #[error("--except {}: it was stored by {stored:?}, not by {wanted:?}", path.display())]
    OtherAction {
        /// The file.
        path: PathBuf,
        /// The action in the file.
        stored: String,
        /// The action of the command.
        wanted: String,
    },
    /// Another command is using the file.
    #[error("--except {}: another command is using it; try again when that has ended", path.display())]
    InUse {
        /// The file.
        path: PathBuf,
    },
    /// Neither `XDG_STATE_HOME` nor `HOME` is set.
    #[error("neither HOME nor XDG_STATE_HOME is set")]
    NoFolder,
}

impl Job {
    pub(crate) fn new(action: Option<String>) -> Self {
        Self { action, ..Self::default() }
    }

    /// Continues from a stored file. It must be read before any list is added.
    pub(crate) fn load(&mut self, path: &Path, access: Access) -> Result<(), JobError> {
        let (file, records) = JobFile::open(path, self.action.as_deref(), access)?;
        records.into_iter().for_each(|record| self.apply(record));
        self.file = (access == Access::Append).then_some(file);
        Ok(())
    }

    /// Creates a stored file, unless the job has one. Returns its path.
    pub(crate) fn store(&mut self, folder: Option<&Path>) -> Result<PathBuf, JobError> {
        if let Some(path) = self.path() {
            return Ok(path.to_owned());
        }
        let action = self.action.as_deref().unwrap_or_default();
        let path = folder::new_path(folder.ok_or(JobError::NoFolder)?, action)?;
        let records = [
            Record::Asked(self.in_state(State::Silent).cloned().collect()),
            Record::Done(self.in_state(State::Done).cloned().collect()),
        ];
        self.file = Some(JobFile::create(&path, action, &records)?);
        self.unsaved.clear();
        Ok(path)
    }

    /// Returns the path of the stored file to which the job adds its nodes.
    pub(crate) fn path(&self) -> Option<&Path> {
        self.file.as_ref().map(JobFile::path)
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.nodes.is_empty()
    }

    pub(crate) fn excludes(&self, node: &Identity) -> bool {
        self.nodes.contains_key(node)
    }

    /// Removes the nodes that must not be asked, and returns them.
    pub(crate) fn take_excluded(&self, nodes: &mut Vec<Identity>) -> Vec<Identity> {
        nodes.extract_if(.., |node| self.excludes(node)).collect()
    }

    /// Sets the nodes of the current command, and the requests that count as asking them.
    pub(crate) fn begin(&mut self, nodes: &[Identity], acting: Acting) {
        self.current = nodes.iter().cloned().collect();
        self.acting = acting;
    }

    /// Returns true if the current command has not asked all of its nodes.
    pub(crate) fn has_unasked(&self) -> bool {
        self.current.iter().any(|node| !self.excludes(node))
    }

    /// Returns the nodes that earlier commands have asked without an answer.
    pub(crate) fn silent_before(&self) -> impl Iterator<Item = &Identity> {
        self.in_state(State::Silent).filter(|node| !self.current.contains(*node))
    }

    /// Notes a request that is about to be published. It must not be published after an error.
    pub(crate) fn on_send(&mut self, id: &RequestId, nodes: &[Identity]) -> Result<(), JobError> {
        if self.is_acting(id) { self.add_asked(nodes) } else { Ok(()) }
    }

    pub(crate) fn on_reply(&mut self, id: &RequestId, sender: &str) {
        if self.is_acting(id) {
            self.mark_answered(sender);
        }
    }

    /// Notes that nodes may have acted, and waits until that is on the disk.
    pub(crate) fn add_asked(&mut self, nodes: &[Identity]) -> Result<(), JobError> {
        let new = nodes.iter().filter(|node| !self.excludes(node)).cloned().collect();
        self.write(Record::Asked(new))
    }

    /// Notes that nodes need nothing more. The next write includes them.
    pub(crate) fn add_done(&mut self, nodes: impl IntoIterator<Item = Identity>) {
        for node in nodes {
            if self.nodes.insert(node.clone(), State::Done) != Some(State::Done) {
                self.unsaved.push(node);
            }
        }
    }

    /// Notes the answer of a node. It counts only if the current command has asked that node, because
    /// names in replies are not verified.
    pub(crate) fn mark_answered(&mut self, node: &str) {
        let asked = self.current.get(node).filter(|node| self.excludes(node)).cloned();
        self.add_done(asked);
    }

    /// Lets later commands ask those nodes of the current one that were added ahead of their requests,
    /// and then got none.
    pub(crate) fn release_all_but(&mut self, asked: &BTreeSet<&str>) -> Result<(), JobError> {
        let unasked = self.current.iter().filter(|node| !asked.contains(node.as_str()));
        self.write(Record::NotAsked(unasked.cloned().collect()))
    }

    /// Writes the latest answers to the stored file, if there is one.
    pub(crate) fn save(&mut self) -> Result<(), JobError> {
        self.write(Record::Asked(Vec::new()))
    }

    fn write(&mut self, record: Record) -> Result<(), JobError> {
        if let Some(file) = &mut self.file {
            file.append([&Record::Done(self.unsaved.clone()), &record])?;
        }
        self.unsaved.clear();
        self.apply(record);
        Ok(())
    }

    fn apply(&mut self, record: Record) {
        match record {
            Record::Asked(nodes) => {
                self.nodes.extend(nodes.into_iter().map(|node| (node, State::Silent)));
            }
            Record::Done(nodes) => {
                self.nodes.extend(nodes.into_iter().map(|node| (node, State::Done)));
            }
            Record::NotAsked(nodes) => {
                for node in &nodes {
                    self.nodes.remove(node);
                }
            }
        }
    }

    fn is_acting(&self, id: &RequestId) -> bool {
        match &self.acting {
            Acting::None => false,
            Acting::All => true,
            Acting::Request(acting) => acting == id,
        }
    }

    fn in_state(&self, wanted: State) -> impl Iterator<Item = &Identity> {
        self.nodes.iter().filter(move |(_, state)| **state == wanted).map(|(node, _)| node)
    }
}

/// Returns the function that adds the operation and its file to an error.
fn failed(operation: &'static str, path: &Path) -> impl FnOnce(io::Error) -> JobError {
    move |source| JobError::File { operation, path: path.to_owned(), source }
}
