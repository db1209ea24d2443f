//! A cache for the files of tasks, which are named by their SHA-256 digests. Files are checked
//! before they are added.

use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::SystemTime;

use antiphon_puppet::{Server, ServerError, Sha256, TaskFile, TaskName};
use tempfile::NamedTempFile;
use tokio::task::spawn_blocking;
use tokio::time::Instant;

use super::script::{self, ScriptError};
use super::{Connector, NOT_CANCELLED};
use crate::backend::job::UNFINISHED;
use crate::config::TaskFiles;

/// The number of attempts to download a file.
const TRIES: usize = 2;

/// The folder of the cache, and the source of missing files.
#[derive(Debug)]
pub(crate) struct Cache {
    folder: PathBuf,
    origin: TaskFiles,
    connector: Arc<Connector>,
}

/// The reason why a file is not available.
#[derive(Debug, thiserror::Error)]
pub(crate) enum CacheError {
    #[error("cannot download {filename}")]
    Server { filename: String, source: ServerError },
    #[error("the node's modules do not contain this version of {filename}")]
    Modules { filename: String },
    #[error("cannot write to the cache {}", folder.display())]
    Write { folder: PathBuf, source: io::Error },
    #[error("cannot download the files of {0} in time")]
    Late(TaskName),
    #[error(transparent)]
    Script(#[from] ScriptError),
}

impl CacheError {
    /// Returns true if the server wants to be asked again much later.
    fn is_busy_server(&self) -> bool {
        matches!(self, Self::Server { source: ServerError::Busy { .. }, .. })
    }
}

impl Cache {
    pub(super) fn new(folder: PathBuf, origin: TaskFiles, connector: Arc<Connector>) -> Self {
        Self { folder, origin, connector }
    }

    pub(super) fn folder(&self) -> &Path {
        &self.folder
    }

    /// Returns the path of a file if it is complete. Blocks. Also updates the time of the file, so that it
    /// is not removed soon.
    pub(super) fn find(&self, file: &TaskFile) -> Option<PathBuf> {
        // The name comes from another host, and must not lead out of the folder.
        let path = is_digest(&file.sha256).then(|| self.folder.join(&file.sha256))?;
        let found = Sha256::of_file(&path).ok()?;
        if found != (file.size_bytes, file.sha256.clone()) {
            return None;
        }
        let opened = std::fs::File::options().append(true).open(&path);
        opened.and_then(|opened| opened.set_modified(SystemTime::now())).ok();
        Some(path)
    }

    /// Returns the files that are not complete. The digests are computed on the blocking pool.
    pub(crate) async fn missing(self: &Arc<Self>, files: &[TaskFile]) -> Vec<TaskFile> {
        let (cache, files) = (self.clone(), files.to_vec());
        let missing = move || files.into_iter().filter(|file| cache.find(file).is_none()).collect();
        spawn_blocking(missing).await.expect(NOT_CANCELLED)
    }

    /// Checks whether this machine can run a program, if it is complete.
    pub(crate) async fn check_program(
        self: &Arc<Self>,
        program: &TaskFile,
    ) -> Result<(), CacheError> {
        let (cache, program) = (self.clone(), program.clone());
        let check = move || {
            cache.find(&program).map_or(Ok(()), |path| script::check(&path, &program.filename))
        };
        Ok(spawn_blocking(check).await.expect(NOT_CANCELLED)?)
    }

    /// Fetches missing files. A busy server is asked again until `deadline`.
    pub(crate) async fn fetch(
        self: &Arc<Self>,
        task: &TaskName,
        files: &[TaskFile],
        deadline: Instant,
    ) -> Result<(), CacheError> {
        let Some(first) = files.first() else { return Ok(()) };
        match &self.origin {
            TaskFiles::Server(server) => {
                let filename = first.filename.clone();
                let server = self.connector.connect(server).await;
                let server = server.map_err(|source| CacheError::Server { filename, source })?;
                for file in files {
                    let patience = deadline.saturating_duration_since(Instant::now());
                    self.fetch_one(&server.clone().with_patience(patience), file).await?;
                }
            }
            TaskFiles::Modules(modules) => {
                for file in files {
                    let missing = || CacheError::Modules { filename: file.filename.clone() };
                    let path = modules.find(task, &file.filename).ok_or_else(missing)?;
                    let (cache, file) = (self.clone(), file.clone());
                    let copied = spawn_blocking(move || cache.copy(&path, &file));
                    copied.await.expect(NOT_CANCELLED)?;
                }
            }
        }
        Ok(())
    }

    async fn fetch_one(&self, server: &Server, file: &TaskFile) -> Result<(), CacheError> {
        let mut tries = 1;
        loop {
            match self.download(server, file).await {
                Err(error) if tries < TRIES && !error.is_busy_server() => tries += 1,
                result => return result,
            }
        }
    }

    /// Copies a file of the node's modules, if it is the wanted version. Blocks.
    fn copy(&self, path: &Path, file: &TaskFile) -> Result<(), CacheError> {
        let missing = || CacheError::Modules { filename: file.filename.clone() };
        let bytes = std::fs::read(path).map_err(|_| missing())?;
        let mut digest = Sha256::default();
        digest.update(&bytes);
        if digest.hex() != file.sha256 {
            return Err(missing());
        }
        let mut beside = self.beside()?;
        io::Write::write_all(&mut beside, &bytes).map_err(|error| self.unwritten(error))?;
        self.keep(beside, file)
    }

    async fn download(&self, server: &Server, file: &TaskFile) -> Result<(), CacheError> {
        let beside = self.beside()?;
        let opened = beside.reopen().map_err(|error| self.unwritten(error))?;
        let filename = file.filename.clone();
        server
            .download(file, &mut tokio::fs::File::from_std(opened))
            .await
            .map_err(|source| CacheError::Server { filename, source })?;
        self.keep(beside, file)
    }

    /// Creates a temporary file in the folder. The file gets its final name when it is complete.
    fn beside(&self) -> Result<NamedTempFile, CacheError> {
        let made = std::fs::create_dir_all(&self.folder);
        let file = made
            .and_then(|()| tempfile::Builder::new().prefix(UNFINISHED).tempfile_in(&self.folder));
        file.map_err(|error| self.unwritten(error))
    }

    fn keep(&self, beside: NamedTempFile, file: &TaskFile) -> Result<(), CacheError> {
        let kept = beside.persist(self.folder.join(&file.sha256));
        kept.map(drop).map_err(|error| self.unwritten(error.error))
    }

    fn unwritten(&self, source: io::Error) -> CacheError {
        CacheError::Write { folder: self.folder.clone(), source }
    }
}

fn is_digest(text: &str) -> bool {
    text.len() == 64 && text.bytes().all(|b| b.is_ascii_digit() || (b'a'..=b'f').contains(&b))
}
