//! Identifies the user behind a connection that root opened for `ssh+sudo://`.

use antiphon_admin::SUDO_NAME_PREFIX;
use socket2::SockRef;
use tokio::net::UnixStream;

/// Returns the user who ran `sudo`, if the other end of the connection has one in its name. `uid` is
/// the user of that end.
pub(super) fn invoking_user(stream: &UnixStream, uid: u32) -> Option<String> {
    let address = SockRef::from(stream).peer_addr().ok()?;
    user_in(address.as_abstract_namespace()?, uid)
}

fn user_in(name: &[u8], uid: u32) -> Option<String> {
    // Every process can choose such a name, so only root's is trusted.
    if uid != 0 {
        return None;
    }
    let (_pid, user) =
        str::from_utf8(name).ok()?.strip_prefix(SUDO_NAME_PREFIX)?.split_once('/')?;
    Some(user.replace(char::is_control, ""))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn sudo_user_is_accepted_only_from_root() {
        assert_eq!(user_in(b"antiphon-sudo/7/alice\n", 0).as_deref(), Some("alice"));
        assert_eq!(user_in(b"antiphon-sudo/7/alice", 1000), None);
        assert_eq!(user_in(b"other/7/alice", 0), None);
    }
}
