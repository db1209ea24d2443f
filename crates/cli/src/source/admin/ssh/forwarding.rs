//! Lets `ssh` forward the socket, for accounts that may run no command.

use std::{
    fs::{self, Permissions},
    os::unix::fs::PermissionsExt,
    path::PathBuf,
    process::Stdio,
};

use tempfile::TempDir;
use tokio::{net::UnixStream, time::sleep};

use super::{
    SshError,
    options::Options,
    process::{POLL, Process},
};

/// A local socket that leads to the gateway's. It serves any number of connections.
pub(super) struct Forwarding {
    carrier: Carrier,
    local: PathBuf,
    /// The argument of `ssh -L`.
    route: String,
    /// The folder of the local socket, which only the user can enter.
    _folder: TempDir,
}

enum Carrier {
    Own(Process),
    /// The user's shared connection.
    Shared(Options),
}

impl Forwarding {
    /// Logs in, unless a shared connection is running. `socket` is the path on the other machine.
    pub(super) async fn start(options: &Options, socket: &str) -> Result<Self, SshError> {
        let private = Permissions::from_mode(0o700);
        let folder = tempfile::Builder::new().prefix("antiphon-").permissions(private).tempdir()?;
        let local = folder.path().join("socket");
        let route = format!("{}:{socket}", local.display());
        if options.is_shared().await {
            let carrier = Carrier::Shared(options.clone());
            return Ok(Self { carrier, local, route, _folder: folder });
        }
        // A new master (-S) would keep the forwarding after this process has ended. The ports in the
        // user's configuration may be in use by another login.
        let mut ssh = options.command(&[
            "-N",
            "-Snone",
            "-oClearAllForwardings=no",
            "-oExitOnForwardFailure=no",
            "-oPermitLocalCommand=no",
            "-L",
            &route,
        ]);
        ssh.stdin(Stdio::null()).stdout(Stdio::null());
        let mut process = Process::start(ssh, options.prompts())?;
        while UnixStream::connect(&local).await.is_err() {
            if process.status().is_some() {
                return Err(process.failure().await);
            }
            sleep(POLL).await;
        }
        process.mark_logged_in();
        Ok(Self { carrier: Carrier::Own(process), local, route, _folder: folder })
    }

    /// Opens a connection. `ssh` accepts it before it knows whether it can open the remote socket.
    pub(super) async fn open(&mut self) -> Result<UnixStream, SshError> {
        match &mut self.carrier {
            Carrier::Own(process) => match UnixStream::connect(&self.local).await {
                Ok(stream) => Ok(stream),
                Err(_) => Err(process.failure().await),
            },
            Carrier::Shared(options) => {
                options.control(&["forward", "-L", &self.route]).await?;
                let stream = UnixStream::connect(&self.local).await;
                // The connection outlasts the forwarding, so the master has nothing to clean up later.
                options.control(&["cancel", "-L", &self.route]).await?;
                fs::remove_file(&self.local).ok();
                Ok(stream?)
            }
        }
    }
}
