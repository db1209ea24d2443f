//! The Unix socket for operators.

use std::{
    collections::BTreeMap,
    fs::Permissions,
    io,
    os::unix::{
        fs::{FileTypeExt, PermissionsExt},
        net::UnixStream,
    },
    path::{Path, PathBuf},
};

use rustix::fs::{Mode, fchmod};
use tokio::net::{UnixListener, UnixSocket};

/// Most connections that wait to be accepted.
const BACKLOG: u32 = 64;

/// The reason why a socket could not be opened.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum SocketError {
    /// Another process is listening on the socket.
    #[error("{}: another process is listening on this socket", path.display())]
    Taken {
        /// The socket.
        path: PathBuf,
    },
    /// The path exists, but is not a socket.
    #[error("{}: exists, but is not a socket", path.display())]
    NoSocket {
        /// The path.
        path: PathBuf,
    },
    /// The system reported an error.
    #[error("{}: cannot open the socket", path.display())]
    Open {
        /// The socket.
        path: PathBuf,
        /// The error of the system.
        source: io::Error,
    },
}

/// The users that may open the socket. The listener checks each of them again.
#[derive(Clone, Copy, Debug)]
pub(super) enum Access {
    /// Root and the gateway's own user.
    Owner,
    /// All users of this machine.
    AllUsers,
}

impl Access {
    /// Returns the access that is needed if these further users have rights.
    pub(super) fn of<T>(users: &BTreeMap<String, T>) -> Self {
        if users.is_empty() { Self::Owner } else { Self::AllUsers }
    }
}

/// Changes the mode of a socket's file.
pub(super) fn set_access(path: &Path, access: Access) -> io::Result<()> {
    let mode = match access {
        Access::Owner => 0o600,
        Access::AllUsers => 0o666,
    };
    std::fs::set_permissions(path, Permissions::from_mode(mode))
}

/// Listens at `path`. Sets the mode of the file before it accepts connections. Replaces a socket
/// that an earlier process left behind, but not one that is in use.
pub(super) fn listen_at(path: &Path, access: Access) -> Result<UnixListener, SocketError> {
    remove_stale(path)?;
    open(path, access).map_err(|source| SocketError::Open { path: path.into(), source })
}

fn remove_stale(path: &Path) -> Result<(), SocketError> {
    let Ok(metadata) = path.symlink_metadata() else { return Ok(()) };
    if !metadata.file_type().is_socket() {
        return Err(SocketError::NoSocket { path: path.into() });
    }
    match UnixStream::connect(path) {
        Err(error) if error.kind() == io::ErrorKind::ConnectionRefused => {
            std::fs::remove_file(path)
                .map_err(|source| SocketError::Open { path: path.into(), source })
        }
        Err(source) => Err(SocketError::Open { path: path.into(), source }),
        Ok(_) => Err(SocketError::Taken { path: path.into() }),
    }
}

fn open(path: &Path, access: Access) -> io::Result<UnixListener> {
    let socket = UnixSocket::new_stream()?;
    // On Linux, the file gets the mode of the socket. So without a later change of the mode, other
    // users can never open it.
    fchmod(&socket, Mode::RUSR | Mode::WUSR)?;
    socket.bind(path)?;
    match access {
        Access::Owner => {}
        Access::AllUsers => set_access(path, access)?,
    }
    socket.listen(BACKLOG)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn only_the_owner_may_open_the_socket_unless_others_have_rights() {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("a.sock");
        for (access, mode) in [(Access::Owner, 0o600), (Access::AllUsers, 0o666)] {
            let _listener = listen_at(&path, access).unwrap();
            assert_eq!(path.metadata().unwrap().permissions().mode() & 0o777, mode);
        }
    }

    #[tokio::test]
    async fn a_socket_that_was_left_behind_is_replaced() {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("a.sock");
        drop(listen_at(&path, Access::Owner).unwrap());
        assert!(path.exists());
        assert!(listen_at(&path, Access::Owner).is_ok());
    }

    #[tokio::test]
    async fn a_socket_in_use_and_a_file_are_left_alone() {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("a.sock");
        let _listener = listen_at(&path, Access::Owner).unwrap();
        assert!(matches!(listen_at(&path, Access::Owner), Err(SocketError::Taken { .. })));
        let file = folder.path().join("file");
        std::fs::write(&file, "kept").unwrap();
        assert!(matches!(listen_at(&file, Access::Owner), Err(SocketError::NoSocket { .. })));
        assert_eq!(std::fs::read_to_string(&file).unwrap(), "kept");
    }

    #[tokio::test]
    async fn a_folder_that_is_not_there_names_the_path() {
        let error = listen_at(Path::new("/no/such/folder/a.sock"), Access::Owner).unwrap_err();
        assert!(error.to_string().starts_with("/no/such/folder/a.sock"));
    }
}
