//! The services of a machine, managed with `systemctl`.

use std::collections::BTreeMap;
use std::sync::{Mutex, PoisonError};
use std::time::Duration;

use super::{ProgramError, Programs};

const SYSTEMCTL: &str = "systemctl";

/// The time that a service gets to crash after its start, as with Choria's agent. For most units,
/// `systemctl` succeeds as soon as the process exists.
const SETTLING_TIME: Duration = Duration::from_millis(500);

/// The state of a service.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ServiceState {
    Running,
    Stopped,
    /// The service has exited, and systemd is about to start it again.
    AwaitingRestart,
    Unknown,
}

impl ServiceState {
    /// Returns the value of the output `status`.
    pub(crate) fn word(self) -> &'static str {
        match self {
            Self::Running => "running",
            Self::Stopped | Self::AwaitingRestart => "stopped",
            Self::Unknown => "unknown",
        }
    }
}

/// A change to a service.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Verb {
    /// Starts the service.
    Start,
    /// Stops the service.
    Stop,
    /// Stops and starts the service.
    Restart,
}

impl Verb {
    /// Returns the command of `systemctl`.
    pub(crate) fn name(self) -> &'static str {
        match self {
            Self::Start => "start",
            Self::Stop => "stop",
            Self::Restart => "restart",
        }
    }
}

/// The service manager of a machine, or a simulation.
#[derive(Debug)]
pub(crate) enum Services {
    /// systemd.
    Machine(Programs),
    /// A simulation with a list in memory. True means that the service is running.
    Simulated(Mutex<BTreeMap<&'static str, bool>>),
}

impl Services {
    /// Creates a simulation with a few services.
    pub(crate) fn simulated() -> Self {
        Self::Simulated(Mutex::new([("cron", true), ("nginx", false), ("sshd", true)].into()))
    }

    /// Returns true for a simulation.
    pub(crate) fn is_simulated(&self) -> bool {
        matches!(self, Self::Simulated(_))
    }

    /// Returns the state of a service.
    pub(crate) async fn state(&self, name: &str) -> Result<ServiceState, ProgramError> {
        match self {
            Self::Machine(programs) => {
                let properties = "--property=LoadState,ActiveState,SubState";
                let output = programs.run(SYSTEMCTL, &["show", properties, "--", name]).await?;
                Ok(read_state(&output.success(SYSTEMCTL)?.stdout))
            }
            Self::Simulated(services) => {
                let services = services.lock().unwrap_or_else(PoisonError::into_inner);
                Ok(match services.get(name) {
                    Some(true) => ServiceState::Running,
                    Some(false) => ServiceState::Stopped,
                    None => ServiceState::Unknown,
                })
            }
        }
    }

    /// Changes a service, and gives it time to crash, or to be started again.
    pub(crate) async fn change(&self, name: &str, verb: Verb) -> Result<(), ProgramError> {
        match self {
            Self::Machine(programs) => {
                programs.run(SYSTEMCTL, &[verb.name(), "--", name]).await?.success(SYSTEMCTL)?;
                tokio::time::sleep(SETTLING_TIME).await;
                Ok(())
            }
            Self::Simulated(services) => {
                let mut services = services.lock().unwrap_or_else(PoisonError::into_inner);
                let Some(running) = services.get_mut(name) else {
                    let reason = format!("Unit {name}.service not found.");
                    let program = SYSTEMCTL.to_owned();
                    return Err(ProgramError::Failed {
                        program,
                        code: 5,
                        reason,
                        output: String::new(),
                    });
                };
                *running = verb != Verb::Stop;
                Ok(())
            }
        }
    }
}

fn read_state(properties: &str) -> ServiceState {
    let value = |key: &str| properties.lines().find_map(|line| line.strip_prefix(key));
    // systemd counts such a service as `activating`. Newer versions also have `auto-restart-queued`.
    let awaits_restart = value("SubState=").is_some_and(|state| state.contains("auto-restart"));
    match (value("LoadState="), value("ActiveState=")) {
        (Some("not-found"), _) | (_, None) => ServiceState::Unknown,
        _ if awaits_restart => ServiceState::AwaitingRestart,
        (_, Some("active" | "reloading" | "activating")) => ServiceState::Running,
        (_, Some(_)) => ServiceState::Stopped,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_systemd_says_becomes_what_choria_says() {
        let read_status = |properties| read_state(properties).word();
        assert_eq!(read_status("ActiveState=activating\nSubState=start\n"), "running");
        assert_eq!(read_status("ActiveState=activating\nSubState=auto-restart\n"), "stopped");
        assert_eq!(read_status("LoadState=loaded\nActiveState=active\n"), "running");
        assert_eq!(read_status("LoadState=loaded\nActiveState=failed\n"), "stopped");
        assert_eq!(read_status("LoadState=not-found\nActiveState=inactive\n"), "unknown");
        assert_eq!(read_status(""), "unknown");
    }
}
