//! The operators that may connect, and their rights. A reload replaces them.

use std::{
    collections::BTreeMap,
    io,
    sync::{Arc, PoisonError, RwLock},
};

use antiphon_admin::Rights;

use super::{
    Operator, WHO_MAX,
    socket::{self, Access},
};
use crate::config::Admin;

/// The rights of operators, by the name in a certificate, or by the name or number of a user.
type Table = BTreeMap<String, Rights>;

/// The rights in force. Clones share them.
#[derive(Clone, Debug)]
pub(crate) struct Operators(Arc<RwLock<Table>>);

/// The other end of a connection, as the system or a certificate has identified it.
#[derive(Debug)]
pub(super) enum Peer {
    /// A user of this machine, with a description for logs.
    User { uid: u32, name: Option<String>, description: String },
    /// The holder of a certificate with these names.
    Certificate(Vec<String>),
}

impl Operators {
    pub(super) fn new(admin: &Admin) -> Self {
        Self(Arc::new(RwLock::new(table(admin).clone())))
    }

    /// Replaces all rights, also on connections that are open.
    ///
    /// Returns an error if the mode of the socket cannot be changed. The rights apply nevertheless.
    pub(crate) fn replace(&self, admin: &Admin) -> io::Result<()> {
        let mut rights = self.0.write().unwrap_or_else(PoisonError::into_inner);
        let before = std::mem::replace(&mut *rights, table(admin).clone());
        match admin {
            Admin::Unix { path, users } if users.is_empty() != before.is_empty() => {
                socket::set_access(path, Access::of(users))
            }
            Admin::Unix { .. } | Admin::Tcp { .. } => Ok(()),
        }
    }

    /// Returns the operator with the rights that it has now, which may be none.
    pub(super) fn find(&self, peer: &Peer) -> Operator {
        let table = self.0.read().unwrap_or_else(PoisonError::into_inner);
        match peer {
            Peer::User { uid, name, description } => {
                let is_owner = *uid == 0 || *uid == rustix::process::geteuid().as_raw();
                let rights =
                    if is_owner { Rights::all() } else { rights_of(*uid, name.as_deref(), &table) };
                Operator { name: description.clone(), rights }
            }
            // The CA may have issued certificates to many users and machines, so only those with a
            // configured name have rights.
            Peer::Certificate(names) => {
                let known = names.iter().find_map(|name| Some((name, table.get(name)?)));
                let (name, rights) = match known {
                    Some((name, rights)) => (name.to_owned(), rights.clone()),
                    None => (names.join(", ").chars().take(WHO_MAX).collect(), Rights::default()),
                };
                Operator { name: format!("{name} (certificate)"), rights }
            }
        }
    }
}

const fn table(admin: &Admin) -> &Table {
    match admin {
        Admin::Unix { users, .. } => users,
        Admin::Tcp { operators, .. } => operators,
    }
}

/// Returns the rights that the configuration gives to a user of this machine. The number takes
/// precedence over the name.
fn rights_of(uid: u32, name: Option<&str>, users: &Table) -> Rights {
    let by_name = || users.get(name?);
    users.get(&uid.to_string()).or_else(by_name).cloned().unwrap_or_default()
}

#[cfg(test)]
mod tests {

    use antiphon_admin::Right;

    use super::*;

    #[test]
    fn users_have_the_rights_of_their_number_or_name() {
        let rights = |right: Right| Rights::from_iter([right]);
        let users: Table =
            [("ops".to_owned(), rights(Right::Change)), ("1004".to_owned(), rights(Right::Read))]
                .into();
        assert_eq!(rights_of(1001, Some("ops"), &users), rights(Right::Change));
        assert_eq!(rights_of(1004, None, &users), rights(Right::Read));
        assert_eq!(rights_of(1004, Some("ops"), &users), rights(Right::Read));
        assert!(rights_of(1005, Some("alice"), &users).is_empty());
        assert!(rights_of(1005, None, &users).is_empty());
    }
}
