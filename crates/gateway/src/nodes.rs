//! The list of the region's nodes: their names, since when they are connected, and which of them
//! have left.
//!
//! One gateway of the region reads the names from the brokers' monitoring ports. The others copy
//! its changes, so that the list survives any gateway. A file keeps it while all gateways of the
//! region restart.
//!
//! This is the only state that grows with the number of nodes. Limits: [`list::NODES_MAX`] nodes, and
//! [`list::KEPT_FOR`] for those that have left.

mod calendar;
mod file;
mod list;
mod node;

use std::{
    collections::BTreeMap,
    path::{Path, PathBuf},
    sync::{Arc, Mutex, MutexGuard, PoisonError},
    time::Duration,
};

use antiphon_admin::nodes::{NodeCounts, NodesQuery, NodesView};
use antiphon_core::RegionId;
use antiphon_errors::with_sources;
use antiphon_host::disk;
use antiphon_wire::Collective;
use tokio::{
    sync::{Notify, watch},
    time::Instant,
};

use self::list::NodeList;
use crate::clock::Clock;

pub(crate) use list::FoundNode;

/// Longest time between two versions of the file. If nothing has changed, only the time of the last
/// reading is out of date.
const WRITE_INTERVAL: Duration = Duration::from_secs(600);

/// The list of the region's nodes, which several tasks share.
#[derive(Debug)]
pub(crate) struct Nodes {
    clock: Clock,
    list: Mutex<NodeList>,
    file: Option<NodesFile>,
    /// When a node last announced its start or its stop.
    announced: watch::Sender<Option<Instant>>,
    /// Wakes the task that writes the file.
    save_wanted: Notify,
}

/// The file that keeps the list.
#[derive(Debug)]
struct NodesFile {
    path: PathBuf,
    region: RegionId,
    /// The state of the last attempt to write. Locked while the file is being written.
    written: Mutex<Written>,
}

/// The last attempt to write the file.
#[derive(Clone, Copy, Debug, Default)]
struct Written {
    /// The version of the list.
    version: u64,
    /// The time, on the monotonic clock.
    at: Duration,
    /// True if it failed.
    failed: bool,
}

impl Nodes {
    /// Creates the list, with the content of its file in this folder. Without a folder, the list is
    /// only kept in memory.
    pub(crate) fn open(clock: Clock, folder: Option<&Path>, name: &str, region: &RegionId) -> Self {
        let mut list = NodeList::new(clock.now());
        let file = folder.map(|folder| NodesFile {
            path: folder.join(format!("{name}.nodes")),
            region: region.clone(),
            written: Mutex::default(),
        });
        if let Some(NodesFile { path, region, .. }) = &file
            && let Err(error) = file::read(path, region, |nodes| list.merge(nodes, clock.now()))
        {
            tracing::warn!(
                file = %path.display(),
                error = with_sources(&error),
                "cannot read the saved list of nodes: nodes that have left may be missing from it"
            );
        }
        Self {
            clock,
            list: Mutex::new(list),
            file,
            announced: watch::Sender::new(None),
            save_wanted: Notify::new(),
        }
    }

    /// Notes the startup event of a node.
    pub(crate) fn starting(&self) {
        self.announced.send_replace(Some(Instant::now()));
    }

    /// Notes the shutdown event of a node.
    pub(crate) fn stopping(&self, name: &str) {
        self.list().stopping(name, self.clock.now());
        self.announced.send_replace(Some(Instant::now()));
    }

    /// Returns the time of the latest startup or shutdown event, and its changes.
    pub(crate) fn announcements(&self) -> watch::Receiver<Option<Instant>> {
        self.announced.subscribe()
    }

    /// Begins a reading of the brokers.
    pub(crate) fn begin(&self) {
        self.list().begin(self.clock.now());
    }

    /// Adds the nodes that a connection of a broker shows.
    pub(crate) fn found<'a>(&self, nodes: impl Iterator<Item = FoundNode<'a>>) {
        let mut list = self.list();
        nodes.for_each(|node| list.found(&node));
    }

    /// Ends a reading. `problem` is the reason why it is incomplete. `return_time` is the time for
    /// which a node may be away before it has left.
    pub(crate) fn end(&self, problem: Option<&str>, return_time: Duration) {
        self.list().end(problem, return_time, self.clock.now());
    }

    /// Returns true if the last reading missed nodes, and it is unknown how their connections ended.
    pub(crate) fn has_unexplained(&self) -> bool {
        self.list().has_unexplained()
    }

    /// Notes when and how a connection of these nodes ended: `silent` is true if its server closed it because
    /// they did not answer. Returns true if the end of other nodes' connections is still unknown.
    pub(crate) fn closed<'a>(
        &self,
        nodes: impl Iterator<Item = FoundNode<'a>>,
        until: Duration,
        silent: bool,
    ) -> bool {
        let mut list = self.list();
        nodes.for_each(|node| list.closed(&node, until, silent));
        list.has_unexplained()
    }

    /// Takes over the changes that another gateway of the region has reported.
    pub(crate) fn merge(&self, view: NodesView) {
        self.list().merge(view, self.clock.now());
    }

    /// Returns a page of the list.
    pub(crate) fn page(&self, query: &NodesQuery) -> NodesView {
        self.list().page(query, self.clock.now())
    }

    /// Returns the number of nodes, or `None` if no gateway of the region has read them yet.
    pub(crate) fn counts(&self) -> Option<NodeCounts> {
        self.list().counts()
    }

    /// Returns the numbers of nodes that were connected recently and are not now, by collective.
    pub(crate) fn disconnected(&self) -> BTreeMap<Collective, u64> {
        self.list().disconnected()
    }

    /// Has the file brought up to date, without waiting for the disk.
    pub(crate) fn request_save(&self) {
        self.save_wanted.notify_one();
    }

    /// Writes the file on request, one version at a time. Never returns.
    pub(crate) async fn keep_saved(self: Arc<Self>) {
        loop {
            self.save_wanted.notified().await;
            self.save().await;
        }
    }

    /// Writes the file if the list has changed or if the file is old.
    async fn save(self: &Arc<Self>) {
        let nodes = Arc::clone(self);
        let saved = tokio::task::spawn_blocking(move || {
            if let Some(file) = &nodes.file {
                disk::access(&file.path, || nodes.write(file));
            }
        });
        if let Err(error) = saved.await {
            tracing::error!(%error, "the task that writes the list of nodes failed");
        }
    }

    fn write(&self, file: &NodesFile) {
        let mut written = file.written.lock().unwrap_or_else(PoisonError::into_inner);
        let now = self.clock.now().mono;
        let current = self.page(&NodesQuery { limit: Some(0), ..NodesQuery::default() });
        if current.read_secs == 0
            || (current.version == written.version && now < written.at + WRITE_INTERVAL)
        {
            return;
        }
        let result = file::write(&file.path, &file.region, |query| self.page(query));
        if let (Err(error), false) = (&result, written.failed) {
            tracing::warn!(
                file = %file.path.display(),
                error = with_sources(error),
                "cannot write the list of nodes: it will not survive a restart of all gateways of \
                 the region"
            );
        }
        *written = Written { version: current.version, at: now, failed: result.is_err() };
    }

    fn list(&self) -> MutexGuard<'_, NodeList> {
        self.list.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

#[cfg(test)]
mod tests;
