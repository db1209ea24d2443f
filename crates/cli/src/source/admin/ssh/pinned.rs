//! Connects root to a socket in a folder that the gateway's user can change. A link there could
//! otherwise give the user of `sudo` access to any other service as root.

use std::{
    ffi::OsStr,
    io,
    os::{
        fd::{AsFd, AsRawFd, OwnedFd},
        unix::ffi::OsStrExt,
    },
    path::Path,
};

use rustix::{
    fs::{CWD, FileType, Mode, OFlags, fstat, openat, readlinkat},
    io::Errno,
};
use socket2::{SockAddr, Socket};

/// The most links that lead to further ones. A longer chain is taken for a loop.
const DEPTH_MAX: u8 = 8;

/// Connects to the socket at `path`. Follows only the links that root has made, such as `/var/run`.
pub(super) fn connect(socket: &Socket, path: &Path) -> io::Result<()> {
    let path = std::path::absolute(path)?;
    let file = resolve(open(CWD, OsStr::new("/"))?, &path, DEPTH_MAX)?;
    // A name may have been replaced since its check, but the open file cannot be.
    socket.connect(&SockAddr::unix(format!("/proc/self/fd/{}", file.as_raw_fd()))?)
}

fn resolve(start: OwnedFd, path: &Path, depth: u8) -> io::Result<OwnedFd> {
    path.iter().try_fold(start, |folder, name| {
        let entry = open(&folder, name)?;
        let found = fstat(&entry)?;
        let kind = FileType::from_raw_mode(found.st_mode);
        // A hard link does not show who has made it.
        let is_hard_link = kind != FileType::Directory && found.st_nlink > 1;
        if is_hard_link || (kind == FileType::Symlink && found.st_uid != 0) {
            let name = name.display();
            return Err(io::Error::other(format!("{name} is a link that another user than root may have made: name the gateway's socket itself")));
        }
        if kind != FileType::Symlink {
            return Ok(entry);
        }
        let target = readlinkat(&entry, "", Vec::new())?;
        let depth = depth.checked_sub(1).ok_or(Errno::LOOP)?;
        resolve(folder, Path::new(OsStr::from_bytes(target.as_bytes())), depth)
    })
}

fn open(folder: impl AsFd, name: &OsStr) -> io::Result<OwnedFd> {
    Ok(openat(folder, name, OFlags::PATH | OFlags::NOFOLLOW | OFlags::CLOEXEC, Mode::empty())?)
}

#[cfg(test)]
mod tests {
    use std::{
        fs,
        os::unix::{
            fs::{lchown, symlink},
            net::UnixListener,
        },
    };

    use socket2::{Domain, Type};

    use super::*;

    #[test]
    fn socket_is_reached_by_its_name_but_through_no_link_of_a_user() {
        let folder = tempfile::tempdir().unwrap();
        let path = |name: &str| folder.path().join(name);
        let _listener = UnixListener::bind(path("other.sock")).unwrap();
        let reach = |name: &str| {
            connect(&Socket::new(Domain::UNIX, Type::STREAM, None).unwrap(), &path(name))
        };
        let is_refused = |name: &str| reach(name).unwrap_err().to_string().contains("is a link");
        reach("other.sock").unwrap();

        symlink("other.sock", path("soft.sock")).unwrap();
        symlink(".", path("folder")).unwrap();
        symlink("soft.sock", path("outer.sock")).unwrap();
        if rustix::process::geteuid().is_root() {
            reach("folder/outer.sock").unwrap();
            for name in ["soft.sock", "folder"] {
                lchown(path(name), Some(65534), None).unwrap();
            }
        }

        assert!(is_refused("soft.sock") && is_refused("outer.sock"));
        assert!(is_refused("folder/other.sock"));
        fs::hard_link(path("other.sock"), path("hard.sock")).unwrap();
        assert!(is_refused("hard.sock"));
    }
}
