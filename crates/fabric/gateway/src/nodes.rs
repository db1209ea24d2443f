//! Shares the list of the region's nodes between tasks, and keeps it in a file while all gateways of
//! the region restart. The decisions are in `antiphon-node-list`.

mod file;
mod first_copy;

use std::{
    path::{Path, PathBuf},
    sync::{Arc, Mutex, MutexGuard, PoisonError},
    time::Duration,
};

use antiphon_core::{Config, GatewayId, NodeSummary, Now, RegionId, Snapshot};
use antiphon_errors::with_sources;
use antiphon_host::disk;
use antiphon_node_list::{NodeCounts, NodeList, NodesQuery, NodesView};
use antiphon_text::replace_file;
use antiphon_wire::reach::{NamesPage, NamesQuery, Scope, Senders};
use tokio::{
    sync::watch,
    task::spawn_blocking,
    time::{Instant, Sleep, sleep},
};

use self::first_copy::FirstCopy;
use crate::clock::Clock;

pub(crate) use first_copy::{Copied, reachable_siblings};

/// The pause after work on the whole list, as a multiple of its duration.
const PAUSE_FACTOR: u32 = 10;
/// The least such pause, in which a flood of events is gathered.
const PAUSE_MIN: Duration = Duration::from_millis(50);
/// The longest such pause, for example after a disk has hung.
const PAUSE_MAX: Duration = Duration::from_secs(5);
/// The time for which changes are gathered for the file, for each node in the list: 20 s for 50,000.
/// Even one change costs a whole new file, and in a large region some node changes all the time.
const GATHERING_PER_NODE: Duration = Duration::from_micros(400);
/// Longest time between two versions of the file. If nothing has changed, only the time of the last
/// reading is out of date.
const WRITE_INTERVAL: Duration = Duration::from_secs(600);

/// The list of the region's nodes, which several tasks share.
#[derive(Debug)]
pub(crate) struct Nodes {
    clock: Clock,
    list: Mutex<NodeList>,
    file: Option<NodesFile>,
    first_copy: Mutex<FirstCopy>,
    /// See [`NodeList::summary_revision`].
    revision: watch::Sender<u64>,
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
    pub(crate) fn open(clock: Clock, folder: Option<&Path>, config: &Config) -> Self {
        let mut nodes = Self::unused(clock, config);
        nodes.file = folder.map(|folder| NodesFile {
            path: folder.join(format!("{}.nodes", config.gateway)),
            region: config.region.clone(),
            written: Mutex::default(),
        });
        if !nodes.file.as_ref().is_some_and(|file| file.restore(&mut nodes.list(), clock)) {
            *nodes.first_copy() = FirstCopy::begin(clock.now().mono);
        }
        nodes
    }

    /// Creates the list of a gateway without monitors, which stays empty.
    pub(crate) fn unused(clock: Clock, config: &Config) -> Self {
        let mut list = NodeList::new(config.gateway.clone(), config.hints.poll, clock.now());
        list.set_offline_node_retention(config.known_for());
        Self {
            clock,
            list: Mutex::new(list),
            file: None,
            first_copy: Mutex::default(),
            revision: watch::Sender::default(),
        }
    }

    /// Returns true if the gateway has just started, and has neither a stored list nor a copy.
    pub(crate) fn lacks_first_copy(&self) -> bool {
        self.first_copy().is_pending(self.clock.now().mono)
    }

    /// Notes the end of a whole copy.
    pub(crate) fn on_copied(&self, sibling: &GatewayId, copied: Copied) {
        self.first_copy().on_copied(sibling, copied);
    }

    /// See [`FirstCopy::delays_readiness`].
    pub(crate) fn delays_readiness(&self, core: &Snapshot) -> bool {
        self.first_copy().delays_readiness(core, self.clock.now().mono)
    }

    fn first_copy(&self) -> MutexGuard<'_, FirstCopy> {
        self.first_copy.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Changes the list, and wakes the tasks that follow it.
    pub(crate) fn change<T>(&self, change: impl FnOnce(&mut NodeList, Now) -> T) -> T {
        let mut list = self.list();
        let before = list.summary_revision();
        let result = change(&mut list, self.clock.now());
        if list.summary_revision() != before {
            self.revision.send_replace(list.summary_revision());
        }
        result
    }

    /// Returns a receiver that wakes when the list may have changed.
    pub(crate) fn changes(&self) -> watch::Receiver<u64> {
        let mut changes = self.revision.subscribe();
        changes.mark_changed();
        changes
    }

    /// Returns a page of the list.
    pub(crate) fn page(&self, query: &NodesQuery) -> NodesView {
        self.list().page(query, self.clock.now())
    }

    /// Returns the number of nodes, or `None` if the servers were never all read.
    pub(crate) fn counts(&self) -> Option<NodeCounts> {
        self.list().counts()
    }

    /// Returns the known nodes that a discovery may have missed. This takes milliseconds.
    pub(crate) fn names(&self, query: &NamesQuery) -> NamesPage {
        self.list().names(query, self.clock.now())
    }

    /// See [`NodeList::confirm`]. This takes milliseconds.
    pub(crate) fn confirm(
        &self,
        server: &str,
        scope: &Scope,
        subscribers: &[Vec<u64>],
    ) -> Option<Senders> {
        self.list().confirm(server, scope, subscribers, self.clock.now())
    }

    /// Returns the summary of the known nodes. This takes milliseconds.
    pub(crate) fn summary(&self) -> Option<NodeSummary> {
        self.list().summary(self.clock.now())
    }

    /// Writes the file after changes, one version at a time. Never returns.
    pub(crate) async fn keep_saved(self: Arc<Self>) {
        let mut changes = self.changes();
        while changes.changed().await.is_ok() {
            let NodeCounts { connected, left, silent, .. } = self.counts().unwrap_or_default();
            let nodes = u32::try_from(connected + left + silent).unwrap_or(u32::MAX);
            sleep(GATHERING_PER_NODE * nodes).await;
            changes.mark_unchanged();
            let begun = Instant::now();
            self.save().await;
            rest(begun).await;
        }
    }

    /// Writes the file if the list has changed or if the file is old.
    pub(crate) async fn save(self: &Arc<Self>) {
        let nodes = Arc::clone(self);
        let saved = spawn_blocking(move || {
            if let Some(file) = &nodes.file {
                nodes.write(file);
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
        let is_empty = current.read_secs == 0 && !current.more;
        if is_empty || (current.version == written.version && now < written.at + WRITE_INTERVAL) {
            return;
        }
        let packed = file::pack(&file.region, |query| self.page(query));
        // Packing stays outside `disk::access`, because a slow processor is not a stalled disk.
        let result = packed
            .and_then(|packed| disk::access(&file.path, || replace_file(&file.path, &packed)));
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

    /// Locks the list. Changes go through [`Self::change`].
    pub(crate) fn list(&self) -> MutexGuard<'_, NodeList> {
        self.list.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl NodesFile {
    /// Adds the content of the file to a list. Returns true if the file exists, and was read whole.
    fn restore(&self, list: &mut NodeList, clock: Clock) -> bool {
        let mut has_page = false;
        let read = file::read(&self.path, &self.region, |page| {
            has_page = true;
            list.restore(page, clock.now());
        });
        if let Err(error) = &read {
            tracing::warn!(
                file = %self.path.display(),
                error = with_sources(error),
                "cannot read the saved list of nodes: nodes that have left may be missing from it"
            );
        }
        has_page && read.is_ok()
    }
}

/// Returns the pause after work on the whole list that began at this time.
pub(crate) fn rest(begun: Instant) -> Sleep {
    sleep((begun.elapsed() * PAUSE_FACTOR).clamp(PAUSE_MIN, PAUSE_MAX))
}

#[cfg(test)]
mod tests;
