//! Reaches the admin socket of another machine through the user's `ssh`.
//!
//! `ssh` forwards a local socket, and runs no command on that machine. The local socket exists only
//! until the one connection is made.

use std::{
    fmt, fs, io,
    os::unix::fs::DirBuilderExt,
    path::PathBuf,
    process::Stdio,
    str::FromStr,
    sync::atomic::{AtomicU64, Ordering},
    time::{Duration, SystemTime},
};

use tokio::{
    net::UnixStream,
    process::{Child, Command},
    time::sleep,
};

/// The folder of a gateway's socket, unless its configuration names another.
const FOLDER_DEFAULT: &str = "/run/antiphon";
/// The interval at which the local socket is tried while `ssh` logs in.
const POLL: Duration = Duration::from_millis(20);

/// An address of the form `ssh://[USER@]HOST[:PORT][/SOCKET]`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SshAddress {
    user: Option<String>,
    /// A name, or an IP address without brackets.
    host: String,
    port: Option<u16>,
    socket: Option<String>,
}

/// A folder that only the user can enter. It is removed when it is dropped.
struct PrivateFolder(PathBuf);

impl SshAddress {
    /// Returns the path of the socket on the other machine. By default, the gateway is named like
    /// the first part of its host.
    pub(super) fn socket(&self) -> String {
        let gateway = self.host.split('.').next().unwrap_or_default();
        self.socket.clone().unwrap_or_else(|| format!("{FOLDER_DEFAULT}/{gateway}.sock"))
    }

    /// Starts `ssh`, and waits until it has logged in. The connection ends with the returned process.
    pub(super) async fn connect(&self) -> io::Result<(UnixStream, Child)> {
        let folder = PrivateFolder::create()?;
        let local = folder.0.join("socket");
        let mut command = Command::new("ssh");
        // A shared connection (-S) would keep the forwarding after this process has ended.
        command.args(["-N", "-T", "-a", "-x", "-S", "none", "-L"]);
        command.arg(format!("{}:{}", local.display(), self.socket()));
        command.args(self.user.iter().flat_map(|user| ["-l", user]));
        command.args(self.port.iter().flat_map(|port| ["-p".to_owned(), port.to_string()]));
        command.args(["--", &self.host]).stdin(Stdio::null()).stdout(Stdio::null());
        let spawned = command.kill_on_drop(true).spawn();
        let mut ssh =
            spawned.map_err(|error| io::Error::other(format!("cannot run ssh: {error}")))?;
        loop {
            if let Ok(stream) = UnixStream::connect(&local).await {
                return Ok((stream, ssh));
            }
            if let Some(status) = ssh.try_wait()? {
                return Err(io::Error::other(format!("ssh has ended with {status}")));
            }
            sleep(POLL).await;
        }
    }
}

impl FromStr for SshAddress {
    type Err = ();

    /// Parses the text after `ssh://`. No part can pass for an option of `ssh`, and none contains
    /// a character that `ssh` expands, or that the shell of a `ProxyCommand` would interpret.
    fn from_str(text: &str) -> Result<Self, ()> {
        let checked = |part: &str, signs: &str| {
            let is_allowed = |c: char| c.is_ascii_alphanumeric() || signs.contains(c);
            let is_valid =
                !part.is_empty() && !part.starts_with('-') && part.chars().all(is_allowed);
            is_valid.then(|| part.to_owned()).ok_or(())
        };
        let (login, socket) = text.split_at(text.find('/').unwrap_or(text.len()));
        let (user, place) = login.rsplit_once('@').map_or((None, login), |(u, p)| (Some(u), p));
        let (host, port) = match place.rsplit_once(':').filter(|_| !place.ends_with(']')) {
            Some((host, port)) => (host, Some(port.parse::<u16>().map_err(drop)?)),
            None => (place, None),
        };
        let host = match host.strip_prefix('[').and_then(|host| host.strip_suffix(']')) {
            Some(ip) => ip.parse::<std::net::Ipv6Addr>().map_err(drop)?.to_string(),
            None => checked(host, "-._")?,
        };
        Ok(Self {
            user: user.map(|user| checked(user, "-._@")).transpose()?,
            host,
            port,
            socket: (socket.len() > 1).then(|| checked(socket, "-._/+@")).transpose()?,
        })
    }
}

impl fmt::Display for SshAddress {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { user, host, port, socket } = self;
        let user = user.as_ref().map(|user| format!("{user}@")).unwrap_or_default();
        let host = if host.contains(':') { &format!("[{host}]") } else { host };
        let port = port.map(|port| format!(":{port}")).unwrap_or_default();
        write!(f, "ssh://{user}{host}{port}{}", socket.as_deref().unwrap_or_default())
    }
}

impl PrivateFolder {
    /// Creates the folder. Fails if it exists, because another user may have prepared it.
    fn create() -> io::Result<Self> {
        static COUNT: AtomicU64 = AtomicU64::new(0);
        let nanos = SystemTime::UNIX_EPOCH.elapsed().unwrap_or_default().subsec_nanos();
        let count = COUNT.fetch_add(1, Ordering::Relaxed);
        let name = format!("antiphon-{}-{count}-{nanos:x}", std::process::id());
        let path = std::env::temp_dir().join(name);
        fs::DirBuilder::new().mode(0o700).create(&path)?;
        Ok(Self(path))
    }
}

impl Drop for PrivateFolder {
    fn drop(&mut self) {
        fs::remove_dir_all(&self.0).ok();
    }
}

#[cfg(test)]
mod tests {
    use crate::Address;

    #[test]
    fn ssh_address_keeps_its_text_and_defaults_to_the_socket_of_its_host() {
        for (text, socket) in [
            ("ssh://eu-1.example.net", "/run/antiphon/eu-1.sock"),
            ("ssh://root@eu-1:2222/run/gw.sock", "/run/gw.sock"),
            ("ssh://[::1]:22/s", "/s"),
        ] {
            let Ok(Address::Ssh(address)) = text.parse() else { panic!("{text}") };
            assert_eq!([address.to_string(), address.socket()], [text, socket]);
        }
    }

    #[test]
    fn ssh_address_cannot_pass_for_an_option_or_a_command() {
        for text in
            ["", "-v", "-l@h", "u@-h", "h;x", "$(x)@h", "h:x", "h/a:b", "h/%d", "h x", "::1"]
        {
            assert!(format!("ssh://{text}").parse::<Address>().is_err(), "{text}");
        }
    }
}
