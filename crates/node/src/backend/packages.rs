//! The packages of a machine, with any of the supported package managers.

use std::collections::BTreeMap;
use std::ffi::OsString;
use std::sync::{Mutex, PoisonError};

use serde::Serialize;

use super::jobs::{Jobs, NewJob, Started};
use super::{ProgramError, Programs, apt, dnf};

/// The state of a package. The fields are the outputs of Choria's `package` agent.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
pub(crate) struct Package {
    /// Its name.
    pub(crate) name: String,
    /// `<version>-<release>`; `purged` if the package is not installed, or `absent` if only its
    /// configuration files are left.
    pub(crate) ensure: String,
    /// The version of the upstream project.
    pub(crate) version: Option<String>,
    /// The release of the distribution.
    pub(crate) release: Option<String>,
    /// The epoch. It is increased when the numbering of versions starts again.
    pub(crate) epoch: Option<String>,
    /// The architecture.
    pub(crate) arch: Option<String>,
    /// The package manager.
    pub(crate) provider: &'static str,
    /// The state in dpkg's words, such as `installed` or `config-files`.
    pub(crate) status: Option<String>,
    /// The state that the administrator wants, in dpkg's words, such as `install` or `hold`.
    pub(crate) desired: Option<String>,
    /// `hold` if the package is held, otherwise `none`.
    pub(crate) mark: Option<&'static str>,
    /// The output of a program, if it contains anything useful.
    pub(crate) output: Option<String>,
}

/// A package for which there is a newer version.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub(crate) struct Outdated {
    /// Its name.
    pub(crate) package: String,
    /// The newer version.
    pub(crate) version: String,
    /// The repository of the newer version.
    pub(crate) repo: String,
}

/// A change to a package.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Change<'a> {
    /// Installs the package, in this version if one is given.
    Install(Option<&'a str>),
    /// Updates the package.
    Update,
    /// Removes the package.
    Uninstall,
}

/// The package manager of a machine, or a simulation.
#[derive(Debug)]
pub(crate) enum Packages {
    /// `dpkg` and `apt-get`, or `rpm` and `dnf`, depending on what is installed. Changes run as
    /// jobs.
    Machine(Programs, Jobs),
    /// A simulation with a list in memory.
    Simulated(Mutex<BTreeMap<String, String>>),
}

/// A change that a package manager makes. It continues when this value is dropped.
#[derive(Debug)]
pub(crate) struct RunningChange {
    program: &'static str,
    job: Started,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Manager {
    Apt,
    Dnf,
}

impl Package {
    /// Creates the state of a package of which nothing is installed.
    pub(crate) fn purged(name: &str, provider: &'static str) -> Self {
        Self { ensure: "purged".to_owned(), ..Self::absent(name, provider) }
    }

    /// Creates the state of a package that is not installed, but has left something behind.
    pub(crate) fn absent(name: &str, provider: &'static str) -> Self {
        Self { name: name.to_owned(), ensure: "absent".to_owned(), provider, ..Self::default() }
    }

    /// Returns true if the package is installed.
    pub(crate) fn is_installed(&self) -> bool {
        self.version.is_some()
    }
}

impl Change<'_> {
    /// Returns the reason why there is nothing to change, in the words of Choria's agent.
    pub(crate) fn nothing_to_do(self, package: &Package) -> Option<&'static str> {
        match (self, package.is_installed()) {
            (Self::Install(None), true) => Some("Package is already installed"),
            (Self::Update | Self::Uninstall, false) => Some("Package is not present on the system"),
            (Self::Install(_), _) | (Self::Update | Self::Uninstall, true) => None,
        }
    }
}

impl Packages {
    /// Creates a simulation with a few installed packages.
    pub(crate) fn simulated() -> Self {
        let installed =
            [("bash", "5.2.37-2"), ("openssl", "3.5.1-1"), ("puppet-agent", "8.10.0-1")];
        let installed = installed.map(|(name, version)| (name.to_owned(), version.to_owned()));
        Self::Simulated(Mutex::new(installed.into()))
    }

    /// Returns true for a simulation.
    pub(crate) fn is_simulated(&self) -> bool {
        matches!(self, Self::Simulated(_))
    }

    /// Returns the state of a package.
    pub(crate) async fn status(&self, name: &str) -> Result<Package, ProgramError> {
        match self {
            Self::Machine(programs, _) => match manager(programs)? {
                Manager::Apt => apt::status(programs, name).await,
                Manager::Dnf => dnf::status(programs, name).await,
            },
            Self::Simulated(installed) => {
                let installed = installed.lock().unwrap_or_else(PoisonError::into_inner);
                Ok(simulated_package(name, installed.get(name)))
            }
        }
    }

    /// Starts to change a package. Returns `None` if the change is already complete.
    pub(crate) async fn change(
        &self,
        package: &Package,
        change: Change<'_>,
        caller: &str,
    ) -> Result<Option<RunningChange>, ProgramError> {
        match self {
            Self::Machine(programs, jobs) => {
                let (program, arguments) = match manager(programs)? {
                    Manager::Apt => apt::change(programs, package, change).await?,
                    Manager::Dnf => dnf::change(package, change),
                };
                let path = programs.path(program)?.into_os_string();
                let new = NewJob {
                    caller: caller.to_owned(),
                    command: format!("{program} {}", arguments.join(" ")),
                    program: std::iter::once(path)
                        .chain(arguments.into_iter().map(OsString::from))
                        .collect(),
                    environment: programs.environment(),
                    run_as: None,
                };
                let failed = |source| ProgramError::Job { program: program.to_owned(), source };
                let job = jobs.start(new).await.map_err(failed)?;
                Ok(Some(RunningChange { program, job }))
            }
            Self::Simulated(installed) => {
                let mut installed = installed.lock().unwrap_or_else(PoisonError::into_inner);
                simulated_change(&mut installed, &package.name, change);
                Ok(None)
            }
        }
    }

    /// Returns the name of the package manager, and the packages for which there are newer
    /// versions.
    pub(crate) async fn outdated(&self) -> Result<(&'static str, Vec<Outdated>), ProgramError> {
        match self {
            Self::Machine(programs, _) => match manager(programs)? {
                Manager::Apt => Ok(("apt", apt::outdated(programs).await?)),
                Manager::Dnf => Ok(("dnf", dnf::outdated(programs).await?)),
            },
            Self::Simulated(_) => Ok(("simulated", Vec::new())),
        }
    }
}

impl RunningChange {
    /// Waits until the package manager has ended.
    pub(crate) async fn wait(&mut self) -> Result<(), ProgramError> {
        let failed = |source| ProgramError::Run { program: self.program.to_owned(), source };
        self.job.output().await.map_err(failed)?.success(self.program).map(drop)
    }
}

fn manager(programs: &Programs) -> Result<Manager, ProgramError> {
    if programs.find("dpkg-query").is_some() {
        return Ok(Manager::Apt);
    }
    match programs.find("rpm") {
        Some(_) => Ok(Manager::Dnf),
        None => Err(ProgramError::Missing { program: "dpkg-query (or rpm)".to_owned() }),
    }
}

fn simulated_package(name: &str, version: Option<&String>) -> Package {
    let absent = Package::purged(name, "simulated");
    let Some(ensure) = version else { return absent };
    let (version, release) = ensure.split_once('-').unwrap_or((ensure, "1"));
    Package {
        ensure: ensure.clone(),
        version: Some(version.to_owned()),
        release: Some(release.to_owned()),
        epoch: Some("0".to_owned()),
        arch: Some("amd64".to_owned()),
        ..absent
    }
}

/// Changes a simulated package. The list is limited, because a caller could otherwise fill the
/// memory with names.
fn simulated_change(installed: &mut BTreeMap<String, String>, name: &str, change: Change<'_>) {
    const PACKAGES_MAX: usize = 1000;
    match change {
        Change::Install(version)
            if installed.len() < PACKAGES_MAX || installed.contains_key(name) =>
        {
            let version = version.unwrap_or("1.0.0-1").to_owned();
            installed.insert(name.to_owned(), version);
        }
        // There is never a newer version in the simulation.
        Change::Install(_) | Change::Update => {}
        Change::Uninstall => drop(installed.remove(name)),
    }
}
