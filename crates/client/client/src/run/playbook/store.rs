//! Stores runs in `$XDG_STATE_HOME/antiphon/playbooks/<run>/`, readable only by their user.

mod lock;
mod overview;

use std::collections::{BTreeMap, BTreeSet};
use std::fs::{self, DirBuilder, File, OpenOptions};
use std::io::{self, Write as _};
use std::os::unix::fs::{DirBuilderExt as _, OpenOptionsExt as _};
use std::path::{Path, PathBuf};
use std::time::Duration;

use antiphon_playbook::journal::{self, JournalError, Record};
use antiphon_playbook::{Name, Setup};
use rustix::fs::{FlockOperation, flock};
use serde::{Deserialize, Serialize};

pub(crate) use self::lock::Lock;
pub(crate) use self::overview::RunOverview;
use crate::environment::Environment;
use crate::environment::fabric::MissingRegion;
use crate::shortfall::Shortfall;

/// The maximum number of ended runs to keep. The oldest ones are removed first.
const ENDED_MAX: usize = 200;
/// The maximum number of older runs to keep because they have steps left to undo.
const NOT_UNDONE_MAX: usize = 200;

/// The file with the position of a run among all, so that they can be sorted without reading their nodes.
const RANK: &str = "rank";

/// The maximum number of attempts to lock a journal.
const LOOKS: usize = 10;
/// The pause between two attempts.
const LOOK: Duration = Duration::from_millis(10);

/// The data with which a run started.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Begun {
    /// The start time, in milliseconds since 1970.
    pub at_ms: u64,
    /// The name of the playbook.
    pub playbook: String,
    /// The options for reaching the broker.
    #[serde(default)]
    pub way: Way,
    /// The folder of the playbook, in which its programs run.
    #[serde(default)]
    pub folder: PathBuf,
    /// The input of the state machine, without secret inputs.
    pub setup: Setup,
    /// The collectives of nodes that are not asked in the main collective.
    #[serde(default)]
    pub collectives: BTreeMap<Name, String>,
    /// The first 20 hexadecimal digits of the ids of the run's tasks.
    pub task_prefix: String,
}

/// The nodes and regions without which a run started.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(crate) struct Omitted {
    /// The nodes that a list or a source named, and that did not answer.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub(crate) skipped: BTreeSet<Name>,
    /// The regions that were not reached, which the user accepted.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(crate) missing_regions: Vec<MissingRegion>,
    /// The sites that were away.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(crate) away_regions: Vec<MissingRegion>,
    /// The known nodes that the discovery has missed. Runs of 0.5.0 have `disconnected` instead.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) shortfall: Option<Shortfall>,
    /// The numbers of known nodes that were not connected, by region.
    #[serde(default, skip_serializing)]
    pub(crate) disconnected: BTreeMap<String, u64>,
    /// The stored file of the job, which contains the nodes of this run.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) job_file: Option<PathBuf>,
    /// True if `--job` has named that job.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(crate) is_job_named: bool,
    /// True if the job has taken its nodes from another one, with `--from-job`.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(crate) is_reversal: bool,
    /// True if nodes were missed, and another run with that file would finish the same job.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(crate) can_be_finished: bool,
}

impl Omitted {
    /// Returns the known nodes that the discovery has missed, in a run of any release.
    pub(crate) fn shortfall(&self) -> Shortfall {
        self.shortfall.clone().unwrap_or_else(|| Shortfall::of_numbers(&self.disconnected))
    }
}

/// The content of `run.json`.
#[derive(Serialize)]
struct Start<'a> {
    #[serde(flatten)]
    begun: &'a Begun,
    #[serde(flatten)]
    omitted: &'a Omitted,
}

/// The command-line options with which the broker was reached.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Way {
    /// `--config`
    pub config: Option<PathBuf>,
    /// `--lab`
    pub lab: Option<PathBuf>,
    /// `--region`
    pub region: Option<String>,
    /// `--protocol`
    pub protocol: Option<String>,
    /// `--federations`
    pub federations: Vec<String>,
    /// `--server`, the source of tasks.
    pub server: Option<String>,
    /// `--modules`
    pub modules: Vec<PathBuf>,
}

/// The folder that contains all stored runs.
#[derive(Clone, Debug)]
pub struct Store(PathBuf);

/// A stored run.
#[derive(Clone, Debug)]
pub struct Folder {
    path: PathBuf,
    /// The id of the run.
    pub id: String,
}

/// The journal of a run, opened for writing. Only one process can have it open.
#[derive(Debug)]
pub(crate) struct Journal {
    file: File,
    path: PathBuf,
}

/// The reason why a run cannot be stored or found.
#[derive(Debug, thiserror::Error)]
pub enum StoreError {
    /// Neither `XDG_STATE_HOME` nor `HOME` is set.
    #[error("no folder for runs: set HOME or XDG_STATE_HOME")]
    NoPlace,
    /// A file or folder cannot be used.
    #[error("cannot {what} {}", path.display())]
    File {
        /// The operation that failed.
        what: &'static str,
        /// The file or folder.
        path: PathBuf,
        /// The cause.
        source: io::Error,
    },
    /// A stored file is damaged.
    #[error("{} is damaged", path.display())]
    Damaged {
        /// The file.
        path: PathBuf,
        /// The position and the cause.
        source: serde_json::Error,
    },
    /// The journal of a run cannot be used.
    #[error("run {run}")]
    Journal {
        /// The run.
        run: String,
        /// The cause.
        source: JournalError,
    },
    /// No run has this name.
    #[error("there is no run {name:?}; to list all runs: antiphon playbook list")]
    Unknown {
        /// The requested name.
        name: String,
    },
    /// There are no runs.
    #[error("there are no runs")]
    None,
    /// The names of several runs start with this text.
    #[error("{name:?} is ambiguous: it could be {}", runs.join(" or "))]
    Ambiguous {
        /// The requested name.
        name: String,
        /// The matching runs.
        runs: Vec<String>,
    },
    /// Another process is executing the run.
    #[error("run {run} is running; to stop it: antiphon playbook stop {run}")]
    Running {
        /// The run.
        run: String,
    },
    /// Another run holds the playbook's lock.
    #[error("another run on this host holds the lock {lock:?}")]
    Locked {
        /// The lock.
        lock: String,
    },
    /// A run that is paused or was killed keeps the playbook's lock.
    #[error(
        "run {run} has not ended, and keeps the lock {lock:?}; to continue it: antiphon playbook resume {run}; to end it instead: antiphon playbook undo {run}"
    )]
    LockKept {
        /// The lock.
        lock: String,
        /// The run.
        run: String,
    },
}

impl Store {
    /// Returns the store of the user.
    pub fn of(environment: &Environment) -> Result<Self, StoreError> {
        environment.state_folder().map(Self).ok_or(StoreError::NoPlace)
    }

    fn runs(&self) -> PathBuf {
        self.0.join("playbooks")
    }

    /// Stores a new run.
    pub fn create(&self, begun: &Begun, text: &str) -> Result<Folder, StoreError> {
        self.create_with(begun, &Omitted::default(), text)
    }

    /// Stores a new run that may lack nodes or regions.
    pub(crate) fn create_with(
        &self,
        begun: &Begun,
        omitted: &Omitted,
        text: &str,
    ) -> Result<Folder, StoreError> {
        self.remove_old();
        let folder = self.folder(&begun.setup.id);
        let latest = self.list().unwrap_or_default().first().and_then(Folder::rank);
        make_folder(&folder.path)?;
        // Commands act on the latest run by default, so the order must not depend on the clock.
        let rank = latest.map_or(0, |latest| latest.saturating_add(1)).max(begun.at_ms);
        write(&folder.path.join(RANK), rank.to_string().as_bytes())?;
        write(&folder.path.join("playbook.yaml"), text.as_bytes())?;
        let path = folder.path.join("run.json");
        let json = serde_json::to_vec(&Start { begun, omitted })
            .map_err(|source| StoreError::Damaged { path: path.clone(), source })?;
        write(&path, &json)?;
        Ok(folder)
    }

    /// Returns all runs, latest first.
    ///
    /// # Errors
    /// Returns an error if the folder cannot be read. Folders that contain no run are ignored.
    pub fn list(&self) -> Result<Vec<Folder>, StoreError> {
        let path = self.runs();
        let entries = match fs::read_dir(&path) {
            Ok(entries) => entries,
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(Vec::new()),
            Err(source) => return Err(StoreError::File { what: "read", path, source }),
        };
        let folder = |entry: io::Result<fs::DirEntry>| {
            let entry = entry.ok()?;
            let folder = Folder { path: entry.path(), id: entry.file_name().into_string().ok()? };
            Some((folder.rank()?, folder))
        };
        let mut runs: Vec<_> = entries.filter_map(folder).collect();
        runs.sort_by_key(|(rank, _)| std::cmp::Reverse(*rank));
        Ok(runs.into_iter().map(|(_, folder)| folder).collect())
    }

    /// Returns the run with this name, or the only run whose name starts with it. Without a name,
    /// returns the latest run.
    pub fn find(&self, name: Option<&str>) -> Result<(Folder, Begun), StoreError> {
        let folder = self.find_folder(name)?;
        let begun = folder.begun()?;
        Ok((folder, begun))
    }

    fn find_folder(&self, name: Option<&str>) -> Result<Folder, StoreError> {
        let mut runs = self.list()?;
        let Some(name) = name else { return runs.into_iter().next().ok_or(StoreError::None) };
        if let Some(exact) = runs.iter().position(|folder| folder.id == name) {
            return Ok(runs.swap_remove(exact));
        }
        runs.retain(|folder| folder.id.starts_with(name));
        match runs.len() {
            0 => Err(StoreError::Unknown { name: name.to_owned() }),
            1 => Ok(runs.swap_remove(0)),
            _ => {
                let runs = runs.into_iter().map(|folder| folder.id).collect();
                Err(StoreError::Ambiguous { name: name.to_owned(), runs })
            }
        }
    }

    /// Returns the folder of the run with exactly this id, which may no longer exist.
    pub(crate) fn folder(&self, id: &str) -> Folder {
        Folder { path: self.runs().join(id), id: id.to_owned() }
    }

    /// Removes old runs. Ignores errors, because old runs do no harm.
    fn remove_old(&self) {
        let ended = |folder: &Folder| folder.path.join("report.json").exists();
        let runs = self.list().unwrap_or_default().into_iter();
        let mut spared = 0;
        for folder in runs.filter(ended).skip(ENDED_MAX) {
            if spared < NOT_UNDONE_MAX && folder.has_steps_to_undo() {
                spared += 1;
            } else {
                fs::remove_dir_all(&folder.path).ok();
            }
        }
    }
}

impl Folder {
    /// Returns the store that contains this run.
    pub(crate) fn store(&self) -> Store {
        Store(self.path.ancestors().nth(2).unwrap_or(&self.path).to_owned())
    }

    /// Returns true if the stored report lists steps that were not undone.
    fn has_steps_to_undo(&self) -> bool {
        #[derive(Deserialize)]
        struct Report {
            left: Vec<serde::de::IgnoredAny>,
        }
        let text = fs::read_to_string(self.path.join("report.json")).unwrap_or_default();
        serde_json::from_str::<Report>(&text).is_ok_and(|report| !report.left.is_empty())
    }

    /// Returns a number that is higher for each later run. Returns `None` if the folder has no run.
    fn rank(&self) -> Option<u64> {
        /// The part of [`Begun`] that does not grow with the nodes.
        #[derive(Deserialize)]
        struct StartTime {
            at_ms: u64,
        }
        let path = self.path.join(RANK);
        let stored = fs::read_to_string(&path).ok().and_then(|text| text.parse().ok());
        stored.filter(|_| self.path.join("run.json").exists()).or_else(|| {
            // Earlier releases stored a rank only if it differed from the start time.
            let StartTime { at_ms } = self.read_start().ok()?;
            write(&path, at_ms.to_string().as_bytes()).ok();
            Some(at_ms)
        })
    }

    /// Returns the data with which the run started.
    pub fn begun(&self) -> Result<Begun, StoreError> {
        self.read_start()
    }

    pub(crate) fn omitted(&self) -> Result<Omitted, StoreError> {
        self.read_start()
    }

    fn read_start<T: serde::de::DeserializeOwned>(&self) -> Result<T, StoreError> {
        let path = self.path.join("run.json");
        let text = read(&path)?;
        serde_json::from_str(&text).map_err(|source| StoreError::Damaged { path, source })
    }

    /// Returns the text of the playbook as it was when the run started.
    pub fn playbook(&self) -> Result<String, StoreError> {
        read(&self.path.join("playbook.yaml"))
    }

    /// Returns all records in the journal.
    pub fn records(&self) -> Result<Vec<Record>, StoreError> {
        let path = self.path.join("journal.jsonl");
        let text = if path.exists() { read(&path)? } else { String::new() };
        let run = self.id.clone();
        journal::read(&text).map_err(|source| StoreError::Journal { run, source })
    }

    /// Opens the journal for writing.
    pub(crate) fn open_journal(&self) -> Result<Journal, StoreError> {
        let path = self.path.join("journal.jsonl");
        let file = OpenOptions::new().create(true).read(true).append(true).mode(0o600).open(&path);
        let file = file.map_err(failed("open", &path))?;
        // A process that lists runs takes the lock for a moment.
        let taken = (0..LOOKS).any(|_| {
            let taken = flock(&file, FlockOperation::NonBlockingLockExclusive).is_ok();
            if !taken {
                std::thread::sleep(LOOK);
            }
            taken
        });
        if !taken {
            return Err(StoreError::Running { run: self.id.clone() });
        }
        // If the run was killed while it wrote a line, removes the incomplete line. Otherwise the
        // next record would continue it.
        let text = read(&path)?;
        let whole = text.rfind('\n').map_or(0, |end| end + 1);
        if whole < text.len() {
            let length = u64::try_from(whole).unwrap_or(u64::MAX);
            file.set_len(length).map_err(failed("repair", &path))?;
        }
        Ok(Journal { file, path })
    }

    /// Returns true if a process executes the run.
    pub fn is_running(&self) -> bool {
        let Ok(file) = File::open(self.path.join("journal.jsonl")) else { return false };
        flock(&file, FlockOperation::NonBlockingLockShared).is_err()
    }

    /// Asks the process that executes the run to stop it.
    pub(crate) fn ask_to_stop(&self, reason: &str) -> Result<(), StoreError> {
        write(&self.path.join("stop"), reason.as_bytes())
    }

    /// Returns the reason of a stop request. `None` if there is no request.
    pub(crate) fn stop_reason(&self) -> Option<String> {
        fs::read_to_string(self.path.join("stop")).ok()
    }

    /// Removes a stop request.
    pub(crate) fn clear_stop(&self) {
        fs::remove_file(self.path.join("stop")).ok();
    }

    /// Stores the report of the run.
    pub(crate) fn write_report(&self, json: &str) -> Result<(), StoreError> {
        write(&self.path.join("report.json"), json.as_bytes())
    }
}

impl Journal {
    /// Adds a record.
    pub(crate) fn write(&mut self, record: &Record) -> Result<(), StoreError> {
        let line = journal::line(record)
            .map_err(|source| StoreError::Damaged { path: self.path.clone(), source })?;
        self.file.write_all(line.as_bytes()).map_err(failed("write", &self.path))
    }

    /// Waits until all records are on the disk.
    pub(crate) fn sync(&mut self) -> Result<(), StoreError> {
        self.file.sync_data().map_err(failed("write", &self.path))
    }
}

fn make_folder(path: &Path) -> Result<(), StoreError> {
    DirBuilder::new().recursive(true).mode(0o700).create(path).map_err(failed("create", path))
}

fn read(path: &Path) -> Result<String, StoreError> {
    fs::read_to_string(path).map_err(failed("read", path))
}

fn write(path: &Path, content: &[u8]) -> Result<(), StoreError> {
    let mut options = OpenOptions::new();
    let options = options.create(true).write(true).truncate(true).mode(0o600);
    let mut file = options.open(path).map_err(failed("write", path))?;
    file.write_all(content).and_then(|()| file.sync_all()).map_err(failed("write", path))
}

/// Returns the function that adds the operation and its file to an error.
fn failed(what: &'static str, path: &Path) -> impl FnOnce(io::Error) -> StoreError {
    move |source| StoreError::File { what, path: path.to_owned(), source }
}
