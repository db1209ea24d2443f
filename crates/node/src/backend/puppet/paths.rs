//! The files and folders of Puppet. They differ between packages and can be changed in
//! `puppet.conf`, so Puppet itself is asked for them.

use std::io::ErrorKind;
use std::path::{Path, PathBuf};
use std::time::{Duration, SystemTime};

use rustix::process::{Pid, test_kill_process};
use tokio::sync::OnceCell;
use tokio::task::spawn_blocking;
use tracing::debug;

use super::{PUPPET, Programs, puppet_command};
use crate::backend::{output_of, start};

/// The timeout for Puppet to report its folders. It is long, because Ruby starts slowly.
const ASK_TIMEOUT: Duration = Duration::from_secs(15);

/// Variables that systemd sets for the node. Puppet would use these folders as its own.
pub(super) const FOREIGN_VARIABLES: [&str; 5] = [
    "RUNTIME_DIRECTORY",
    "STATE_DIRECTORY",
    "CACHE_DIRECTORY",
    "LOGS_DIRECTORY",
    "CONFIGURATION_DIRECTORY",
];

/// The folders of one kind of installation of Puppet.
#[derive(Debug)]
pub(crate) struct Layout {
    program: &'static str,
    state: &'static str,
    public: &'static str,
    run: &'static str,
    /// The folder with certificates and keys.
    pub(crate) ssl: &'static str,
}

/// The layouts of Puppet's own packages and gems, of Debian's packages
/// (`lib/puppet/util/run_mode.rb` with Debian's patches), and of FreeBSD's port
/// (`sysutils/puppet8/Makefile`).
const LAYOUTS: [Layout; 4] = [
    Layout {
        program: "/opt/puppetlabs/bin/puppet",
        state: "/opt/puppetlabs/puppet/cache/state",
        public: "/opt/puppetlabs/puppet/public",
        run: "/var/run/puppetlabs",
        ssl: "/etc/puppetlabs/puppet/ssl",
    },
    Layout {
        program: "/usr/bin/puppet",
        state: "/var/cache/puppet/state",
        public: "/var/cache/puppet/public",
        run: "/run/puppet",
        ssl: "/var/lib/puppet/ssl",
    },
    Layout {
        program: "/usr/bin/puppet",
        state: "/var/lib/puppet/state",
        public: "/var/cache/puppet/public",
        run: "/run/puppet",
        ssl: "/var/lib/puppet/ssl",
    },
    Layout {
        program: "/usr/local/bin/puppet",
        state: "/var/puppet/state",
        public: "/var/puppet/state",
        run: "/var/run/puppet",
        ssl: "/var/puppet/ssl",
    },
];

impl Layout {
    /// Returns the layout of this machine, based on the folders and programs that exist. The
    /// default is the layout of Puppet's own packages.
    pub(crate) fn installed() -> &'static Self {
        let [own, ..] = &LAYOUTS;
        let has = |path: fn(&Self) -> &str| {
            LAYOUTS.iter().find(|layout| Path::new(path(layout)).exists())
        };
        has(|layout| layout.state).or_else(|| has(|layout| layout.program)).unwrap_or(own)
    }

    /// Returns the file that lists the classes of the machine.
    pub(crate) fn classes(&self) -> PathBuf {
        Path::new(self.state).join("classes.txt")
    }
}

/// The files of Puppet's agent.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Paths {
    /// A file that exists while Puppet is disabled.
    pub(super) disabled_lock: PathBuf,
    /// A file with the id of the process that applies a catalog.
    pub(super) run_lock: PathBuf,
    /// A file that lists the resources that Puppet manages.
    pub(super) resources: PathBuf,
    /// The report of the last run, which contains its log.
    pub(super) report: PathBuf,
    /// The files that may contain the id of the daemon's process.
    daemon_ids: Vec<PathBuf>,
    /// The files that may contain the summary of the last run.
    summaries: Vec<PathBuf>,
}

impl Paths {
    /// Returns the files for a folder of Puppet's state. The summary may also be in a public
    /// folder, where Puppet 7 and later write it.
    pub(super) fn around(state: &Path) -> Self {
        let above = |levels| state.ancestors().nth(levels).map(|folder| folder.join("public"));
        let known = LAYOUTS.iter().filter(|layout| Path::new(layout.state) == state);
        let public =
            known.map(|layout| PathBuf::from(layout.public)).chain(above(1)).chain(above(2));
        let folders = std::iter::once(state.to_owned()).chain(public);
        Self {
            disabled_lock: state.join("agent_disabled.lock"),
            run_lock: state.join("agent_catalog_run.lock"),
            resources: state.join("resources.txt"),
            report: state.join("last_run_report.yaml"),
            daemon_ids: LAYOUTS
                .iter()
                .map(|layout| Path::new(layout.run).join("agent.pid"))
                .collect(),
            summaries: folders.map(|folder| folder.join("last_run_summary.yaml")).collect(),
        }
    }

    /// Parses the output of `puppet config print`, which has one line for each setting.
    fn parse(output: &str) -> Option<Self> {
        let setting = |name: &str| {
            let lines = output.lines().filter_map(|line| line.split_once('='));
            let value = lines.into_iter().find(|(key, _)| key.trim() == name)?.1.trim();
            value.starts_with('/').then(|| PathBuf::from(value))
        };
        let mut paths = Self::around(&setting("statedir")?);
        paths.disabled_lock = setting("agent_disabled_lockfile").unwrap_or(paths.disabled_lock);
        paths.run_lock = setting("agent_catalog_run_lockfile").unwrap_or(paths.run_lock);
        paths.resources = setting("resourcefile").unwrap_or(paths.resources);
        paths.report = setting("lastrunreport").unwrap_or(paths.report);
        if let Some(folder) = setting("rundir") {
            paths.daemon_ids = vec![folder.join("agent.pid")];
        }
        if let Some(summary) = setting("lastrunfile") {
            paths.summaries = vec![summary];
        }
        Some(paths)
    }

    /// Returns the newest summary, because an older version of Puppet may have left one in another
    /// folder.
    pub(super) fn summary(&self) -> &Path {
        let written =
            |file: &&PathBuf| -> Option<SystemTime> { file.metadata().ok()?.modified().ok() };
        let newest = self.summaries.iter().max_by_key(written).filter(|file| file.exists());
        newest.or(self.summaries.first()).map_or(Path::new(""), PathBuf::as_path)
    }

    pub(super) fn is_applying(&self) -> bool {
        is_running(&self.run_lock)
    }

    pub(super) fn has_daemon(&self) -> bool {
        self.daemon_ids.iter().any(|file| is_running(file))
    }
}

/// Returns true if the process whose id is in the file is Puppet. After a crash, the file stays, and
/// another process may get the id.
fn is_running(file: &Path) -> bool {
    let id = std::fs::read_to_string(file).ok().and_then(|text| text.trim().parse().ok());
    let Some(id) = id.filter(|id| *id > 0).and_then(Pid::from_raw) else { return false };
    let exists = match test_kill_process(id) {
        Ok(()) => true,
        Err(error) => std::io::Error::from(error).kind() == ErrorKind::PermissionDenied,
    };
    // Not every system has this file.
    let command = std::fs::read(format!("/proc/{}/cmdline", id.as_raw_nonzero()));
    exists && command.map_or(true, |command| String::from_utf8_lossy(&command).contains(PUPPET))
}

/// The locator for the files of the machine's Puppet, which is asked only once.
#[derive(Debug)]
pub(super) struct Locator {
    state: Option<PathBuf>,
    asked: OnceCell<Paths>,
}

impl Locator {
    /// Creates a locator. If the configuration names the folder `state`, Puppet is not asked.
    pub(super) fn new(state: Option<PathBuf>) -> Self {
        Self { state, asked: OnceCell::new() }
    }

    /// Asks Puppet, unless it has answered before. If it does not answer, it is asked again the next
    /// time.
    pub(super) async fn ask(&self, programs: &Programs) {
        if self.state.is_none() {
            self.asked.get_or_try_init(|| ask(programs)).await.ok();
        }
    }

    /// Returns the files. If Puppet has not answered, the existing folders decide.
    pub(super) fn paths(&self) -> Paths {
        match (&self.state, self.asked.get()) {
            (Some(state), _) => Paths::around(state),
            (None, Some(asked)) => asked.clone(),
            (None, None) => Paths::around(Path::new(Layout::installed().state)),
        }
    }
}

async fn ask(programs: &Programs) -> Result<Paths, ()> {
    const SETTINGS: [&str; 7] = [
        "statedir",
        "rundir",
        "lastrunfile",
        "lastrunreport",
        "agent_disabled_lockfile",
        "agent_catalog_run_lockfile",
        "resourcefile",
    ];
    let programs = programs.clone();
    // Finding and starting the program waits for its disk.
    let starting = spawn_blocking(move || {
        let mut command = puppet_command(&programs)?;
        command.args(["config", "print", "--section", "agent"]).args(SETTINGS);
        start(PUPPET, command)
    });
    let child = starting.await.map_err(drop)?.map_err(drop)?;
    let output = tokio::time::timeout(ASK_TIMEOUT, output_of(PUPPET, child)).await;
    let paths = output.ok().and_then(Result::ok).and_then(|output| Paths::parse(&output.stdout));
    debug!(?paths, "asked Puppet for its folders");
    paths.ok_or(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn puppets_own_word_counts() {
        let paths = Paths::parse(
            "statedir = /srv/p/state\nrundir = /run/p\nlastrunfile = /srv/pub/last.yaml\n\
             agent_disabled_lockfile = /srv/p/off\nagent_catalog_run_lockfile = /srv/p/on\n\
             lastrunreport = /srv/p/report.yaml\n",
        );
        let paths = paths.unwrap();
        assert_eq!(paths.summary(), Path::new("/srv/pub/last.yaml"));
        assert_eq!(paths.disabled_lock, Path::new("/srv/p/off"));
        assert_eq!(paths.run_lock, Path::new("/srv/p/on"));
        assert_eq!(paths.report, Path::new("/srv/p/report.yaml"));
        assert_eq!(paths.daemon_ids, [Path::new("/run/p/agent.pid")]);
        assert_eq!(Paths::parse("Error: no such subcommand\n"), None);
    }

    #[test]
    fn the_newest_summary_counts_wherever_a_packaging_puts_it() {
        let folder = tempfile::tempdir().unwrap();
        let state = folder.path().join("cache/state");
        let file = |name: &str, hour: u64| {
            let file = folder.path().join(name);
            std::fs::create_dir_all(file.parent().unwrap()).unwrap();
            let written = std::fs::File::create(&file).unwrap();
            written
                .set_modified(SystemTime::UNIX_EPOCH + Duration::from_secs(hour * 3600))
                .unwrap();
            file
        };
        let paths = Paths::around(&state);
        assert_eq!(paths.summary(), state.join("last_run_summary.yaml"), "nothing is there");
        for (place, hour) in [("cache/state", 1), ("cache/public", 2), ("public", 3)] {
            let newest = file(&format!("{place}/last_run_summary.yaml"), hour);
            assert_eq!(paths.summary(), newest);
        }
    }
}
