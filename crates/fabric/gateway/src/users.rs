//! The users of this machine, as far as `/etc/passwd` lists them.

use std::{path::Path, sync::LazyLock};

use antiphon_host::LastRead;
use antiphon_text::read_text;

const PASSWD: &str = "/etc/passwd";

/// Reads the file once, so that operators can connect even if its disk hangs later.
pub(crate) fn preload() {
    drop(passwd());
}

/// Returns the name of the user with this number.
pub(crate) async fn name_of(uid: u32) -> Option<String> {
    let passwd = tokio::task::spawn_blocking(passwd).await.ok()?;
    entries(&passwd).find(|(_, number)| *number == uid).map(|(name, _)| name.to_owned())
}

/// Returns true if there is a user with this name.
pub(crate) fn is_known(name: &str) -> bool {
    entries(&passwd()).any(|(known, _)| known == name)
}

/// Returns the content of the file. Full names in it may have any encoding.
fn passwd() -> String {
    static LAST: LazyLock<LastRead<String>> = LazyLock::new(|| LastRead::new(None));
    let file = Path::new(PASSWD);
    LAST.refresh(file, move || read_text(file).unwrap_or_default().content)
}

/// Returns the names and numbers of users. In `passwd(5)`, the fields are name, password, number,
/// and so on.
fn entries(passwd: &str) -> impl Iterator<Item = (&str, u32)> {
    passwd.lines().filter_map(|line| {
        let mut fields = line.split(':');
        let name = fields.next().filter(|name| !name.is_empty())?;
        Some((name, fields.nth(1)?.parse().ok()?))
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn users_have_the_names_and_numbers_that_the_file_gives_them() {
        let passwd =
            "# a comment\nroot:x:0:0::/root:/bin/sh\n:x:7:7::/:\nops:x:1001:1001::/:/bin/sh\n";
        assert_eq!(entries(passwd).collect::<Vec<_>>(), [("root", 0), ("ops", 1001)]);
    }

    #[tokio::test]
    async fn root_is_a_user_of_every_machine() {
        assert!(is_known("root") && !is_known("no such user"));
        assert_eq!(name_of(0).await.as_deref(), Some("root"));
    }
}
