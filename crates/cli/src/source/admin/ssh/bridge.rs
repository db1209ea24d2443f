//! `antiphon gateway stdio`, which `ssh` runs on the gateway's machine.
//!
//! The bridge prints [`READY`]. The command answers with a line that names the socket that it prefers
//! among several. The bridge prints [`CONNECTED`], and then copies bytes in both directions. Or it
//! prints [`DENIED`] or [`FAILED`] with the reason, and waits for the next attempt. Different releases
//! exchange these lines, so they must not change.

use std::{
    env,
    io::{self, BufRead, ErrorKind, Read, Write},
    net::Shutdown,
    path::{Path, PathBuf},
    process, thread,
};

use antiphon_admin::SUDO_NAME_PREFIX;
use antiphon_gateway::config::ADMIN_FOLDER_DEFAULT;
use socket2::{Domain, SockAddr, Socket, Type};

use crate::{output::human, source::admin::address::sockets};

pub(super) const READY: &str = "antiphon-stdio: ready";
pub(super) const CONNECTED: &str = "antiphon-stdio: connected";
pub(super) const DENIED: &str = "antiphon-stdio: denied: ";
pub(super) const FAILED: &str = "antiphon-stdio: failed: ";

/// The longest line from the command. A longer one is split.
const LINE_BYTES_MAX: u64 = 1024;
/// The most bytes of a user's name that fit into the name of a socket. The rest is cut off.
const USER_BYTES_MAX: usize = 80;

/// Connects standard input and output to `socket`, or to the socket of this machine's gateway.
pub(crate) fn serve(socket: Option<&Path>) -> io::Result<()> {
    let mut output = io::stdout();
    writeln!(output, "{READY}")?;
    loop {
        let mut preferred = String::new();
        if io::stdin().lock().take(LINE_BYTES_MAX).read_line(&mut preferred)? == 0 {
            return Ok(());
        }
        match open(socket, preferred.trim()) {
            Ok(stream) => {
                writeln!(output, "{CONNECTED}")?;
                return relay(&stream);
            }
            Err(error) if error.kind() == ErrorKind::PermissionDenied => {
                writeln!(output, "{DENIED}{error}")?;
            }
            Err(error) => writeln!(output, "{FAILED}{error}")?,
        }
    }
}

/// Returns the only socket, or the one with the preferred file name. The result is always one of
/// `sockets`, so that a rule of `sudo` for the bridge gives no access to other services.
pub(super) fn choose(sockets: &[PathBuf], preferred: &str) -> io::Result<PathBuf> {
    let named = sockets.iter().find(|path| path.file_name().is_some_and(|name| name == preferred));
    let problem = match (sockets, named) {
        (_, Some(path)) | ([path], None) => return Ok(path.clone()),
        ([], None) => format!("no gateway has a socket in {ADMIN_FOLDER_DEFAULT} there"),
        (several, None) => {
            let paths = human::list(several.iter().map(|path| path.display()));
            format!("several gateways run there ({paths})")
        }
    };
    Err(io::Error::other(format!("{problem}; the address may end with the path of a socket")))
}

fn open(socket: Option<&Path>, preferred: &str) -> io::Result<Socket> {
    let failed = |path: &Path, error: io::Error| {
        io::Error::new(error.kind(), format!("cannot open {} there: {error}", path.display()))
    };
    let folder = Path::new(ADMIN_FOLDER_DEFAULT);
    let path = match socket {
        Some(path) => path.to_owned(),
        None => choose(&sockets(folder).map_err(|error| failed(folder, error))?, preferred)?,
    };
    connect(&path).map_err(|error| failed(&path, error))
}

fn connect(path: &Path) -> io::Result<Socket> {
    let socket = Socket::new(Domain::UNIX, Type::STREAM, None)?;
    if let Ok(mut user) = env::var("SUDO_USER") {
        user.truncate(user.floor_char_boundary(USER_BYTES_MAX));
        socket.bind(&SockAddr::unix(format!("\0{SUDO_NAME_PREFIX}{}/{user}", process::id()))?)?;
    }
    #[cfg(target_os = "linux")]
    if rustix::process::geteuid().is_root() || env::var_os("SUDO_USER").is_some() {
        super::pinned::connect(&socket, path)?;
        return Ok(socket);
    }
    socket.connect(&SockAddr::unix(path)?)?;
    Ok(socket)
}

/// Copies bytes until either side closes. Reports no error about that, because the text would become
/// part of the connection.
fn relay(gateway: &Socket) -> io::Result<()> {
    let requests = gateway.try_clone()?;
    thread::Builder::new().spawn(move || {
        copy(io::stdin(), &requests).ok();
        requests.shutdown(Shutdown::Both).ok();
    })?;
    copy(gateway, io::stdout()).ok();
    Ok(())
}

/// Copies like [`io::copy`], but flushes each piece, because standard output waits for a line break.
fn copy(mut from: impl Read, mut to: impl Write) -> io::Result<()> {
    let mut buffer = vec![0; 1 << 16];
    loop {
        let length = from.read(&mut buffer)?;
        if length == 0 {
            return Ok(());
        }
        to.write_all(buffer.split_at(length).0)?;
        to.flush()?;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn socket_is_the_only_one_or_that_of_the_host() {
        let sockets = ["/run/antiphon/eu-1.sock", "/run/antiphon/eu-2.sock"].map(PathBuf::from);

        assert_eq!(choose(&sockets[..1], "host.sock").unwrap(), sockets[0]);
        assert_eq!(choose(&sockets, "eu-2.sock").unwrap(), sockets[1]);
        let error = choose(&sockets, "../other.sock").unwrap_err().to_string();
        assert!(error.contains("eu-1.sock") && error.contains("eu-2.sock"), "{error}");
    }
}
