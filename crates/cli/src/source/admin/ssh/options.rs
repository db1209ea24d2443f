//! The command lines of `ssh`, which depend on the user's configuration.

use std::{
    io,
    path::Path,
    process::{Command, Stdio},
};

use antiphon_admin::SshAddress;

use super::SshError;

/// Settings for interactive logins, with the values that carry a connection instead. Each is set only
/// if `ssh` lists it, because older versions reject keys that they do not know.
const OVERRIDES: [(&str, &str); 4] = [
    ("remotecommand", "none"),
    ("sessiontype", "default"),
    ("stdinnull", "no"),
    ("forkafterauthentication", "no"),
];

/// The access of a login to the user.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Prompts {
    /// The login may ask for passwords, and print messages.
    Allowed,
    /// The login must leave the terminal alone, because the command is using it.
    Forbidden,
}

/// The inputs of one login.
#[derive(Clone)]
pub(super) struct Options {
    pub(super) address: SshAddress,
    prompts: Prompts,
    /// The user's settings for this address, as `ssh -G` prints them.
    settings: String,
}

impl Options {
    /// Reads the user's settings, without connecting. The login reports any error in them.
    pub(super) async fn read(address: &SshAddress, prompts: Prompts) -> Result<Self, SshError> {
        let mut ssh = tokio::process::Command::new("ssh");
        ssh.arg("-G").args(address.destination()).stdin(Stdio::null()).kill_on_drop(true);
        let output = ssh.output().await;
        let output = output.map_err(|error| SshError::Final(format!("cannot run ssh: {error}")))?;
        let settings = String::from_utf8_lossy(&output.stdout).into_owned();
        Ok(Self { address: address.clone(), prompts, settings })
    }

    /// Returns a command that logs in. `arguments` take precedence over the common options.
    pub(super) fn command(&self, arguments: &[&str]) -> Command {
        // As the master of a shared connection, this process would deny agent and display to the
        // user's later logins, and its end might close them.
        self.login(&[arguments, &["-a", "-x", "-oControlMaster=no"]].concat())
    }

    /// Returns a command that only starts the shared connection, if the user's own login would leave
    /// one running.
    pub(super) fn master(&self) -> Option<Command> {
        let is_wanted = self.setting("controlpath").is_some()
            && self.setting("controlpersist").is_some_and(|time| time != "no")
            && match self.setting("controlmaster") {
                Some("auto" | "autoask") => true,
                // These modes do not replace a socket that a dead master has left.
                Some("true" | "yes" | "ask") => !self.has_control_socket(),
                Some(_) | None => false,
            };
        is_wanted
            .then(|| self.login(&["-N", "-oClearAllForwardings=yes", "-oPermitLocalCommand=no"]))
    }

    fn login(&self, arguments: &[&str]) -> Command {
        let mut ssh = Command::new("ssh");
        ssh.args(arguments).arg("-T");
        for (key, value) in OVERRIDES {
            if self.setting(key).is_some() {
                ssh.arg(format!("-o{key}={value}"));
            }
        }
        if self.setting("serveraliveinterval") == Some("0") {
            ssh.arg("-oServerAliveInterval=10");
        }
        // Only its messages distinguish a refusal from a network failure.
        if matches!(self.setting("loglevel"), Some("SILENT" | "QUIET" | "FATAL")) {
            ssh.arg("-oLogLevel=ERROR");
        }
        if self.prompts == Prompts::Forbidden {
            // The `ssh` for a jump host inherits the variable, but not the option.
            ssh.arg("-oBatchMode=yes").env("SSH_ASKPASS_REQUIRE", "force");
        }
        ssh.args(self.address.destination());
        ssh
    }

    pub(super) fn prompts(&self) -> Prompts {
        self.prompts
    }

    /// Returns true if a shared connection to the machine is running.
    pub(super) async fn is_shared(&self) -> bool {
        self.control(&["check"]).await.is_ok()
    }

    /// Returns true if the socket of the shared connection exists. Its master may be dead.
    pub(super) fn has_control_socket(&self) -> bool {
        self.setting("controlpath").is_some_and(|path| Path::new(path).exists())
    }

    /// Sends a request to the master of the shared connection.
    pub(super) async fn control(&self, request: &[&str]) -> io::Result<()> {
        let path = self.setting("controlpath").ok_or(io::ErrorKind::NotFound)?;
        let mut ssh = tokio::process::Command::new("ssh");
        // With the user's configuration, `cancel` would end the forwardings in it too.
        ssh.args(["-F", "/dev/null", "-S", &path.replace('%', "%%"), "-O"]).args(request);
        ssh.args(self.address.destination()).stdin(Stdio::null()).kill_on_drop(true);
        let output = ssh.output().await?;
        if output.status.success() {
            Ok(())
        } else {
            Err(io::Error::other(String::from_utf8_lossy(&output.stderr).trim()))
        }
    }

    fn setting(&self, key: &str) -> Option<&str> {
        self.settings.lines().find_map(|line| line.strip_prefix(key)?.strip_prefix(' '))
    }
}
