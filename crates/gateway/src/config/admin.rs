//! The section `[admin]`: where operators ask this gateway, and which regions get answers.

use std::collections::{BTreeMap, BTreeSet};

use antiphon_admin::{Audience, Right, Rights, Topic};
use antiphon_config::Table;
use antiphon_core::{GatewayId, RegionId};
use serde::Deserialize;

use super::{ADMIN_FOLDER_DEFAULT, Admin, files::Files, link::address};
use crate::users;

/// Longest path of a Unix socket, in bytes. The limit in `unix(7)` is 108 with the terminating
/// zero.
const SOCKET_PATH_BYTES_MAX: usize = 107;

#[derive(Deserialize)]
#[serde(untagged, expecting = "must be \"all\", \"own\" or a list of regions")]
enum RawAudience {
    Word(AudienceWord),
    Regions(Vec<String>),
}

#[derive(Deserialize)]
#[serde(rename_all = "lowercase")]
enum AudienceWord {
    All,
    Own,
}

pub(super) fn admin(
    table: &Table<'_>,
    gateway: Option<&GatewayId>,
    files: &Files,
) -> Option<Admin> {
    let tls = files.tls(table);
    let allow = table.texts("allow").or_default();
    let rights: BTreeMap<String, Vec<Right>> = table.get("rights").or_default();
    let mut operators: BTreeMap<String, Rights> =
        rights.into_iter().map(|(name, rights)| (name, rights.into_iter().collect())).collect();
    let listen = match table.text("listen").optional() {
        Some(listen) => listen,
        None => format!("unix:{ADMIN_FOLDER_DEFAULT}/{}.sock", gateway?),
    };
    if let Some(path) = listen.strip_prefix("unix:") {
        let path = table.resolve(path);
        if path.as_os_str().len() > SOCKET_PATH_BYTES_MAX {
            table.problem("listen", "is longer than the 107 bytes that a socket path may have");
        }
        if table.has("tls") {
            table.warn("tls", "has no effect, because admin.listen is a socket");
        }
        if !allow.is_empty() {
            let reason = "has no effect, because admin.listen is a socket: use admin.rights, with \
                          the names of users of this machine";
            table.warn("allow", reason);
        }
        warn_of_unknown_users(&operators, table);
        return Some(Admin::Unix { path, users: operators });
    }
    if !table.has("tls") {
        table.problem("tls", "is missing: an admin address on TCP needs certificates");
    }
    for name in allow {
        if operators.insert(name.clone(), Rights::all()).is_some() {
            let reason = "is also in admin.allow, which gives all rights: remove it there or here";
            table.problem(&format!("rights.{name}"), reason);
        }
    }
    if operators.is_empty() {
        let reason = "is missing: list the names of the certificates that may connect over TCP";
        table.problem("allow", reason);
    }
    Some(Admin::Tcp { listen: table.keep("listen", address(listen))?, tls: tls?, operators })
}

/// Warns of names that match no user. It is not an error, because the configuration may be checked on
/// another machine.
fn warn_of_unknown_users(operators: &BTreeMap<String, Rights>, table: &Table<'_>) {
    let is_user = |name: &str| name.parse::<u32>().is_ok() || users::is_known(name);
    for name in operators.keys().filter(|name| !is_user(name)) {
        let reason = "matches no user, because /etc/passwd does not contain this name: use the \
                      user's number, which `id -u` prints";
        table.warn(&format!("rights.{name}"), reason);
    }
}

/// Returns the regions besides ours that get answers, by topic. Topics without an entry are
/// answered to all regions. Only the audit log is kept from other regions by default, because it
/// shows everything that the callers of our region do.
pub(super) fn answer(table: &Table<'_>) -> BTreeMap<String, BTreeSet<RegionId>> {
    let audience = |key, default| match table.get(key).or(RawAudience::Word(default)) {
        RawAudience::Word(AudienceWord::All) => None,
        RawAudience::Word(AudienceWord::Own) => Some(BTreeSet::new()),
        RawAudience::Regions(regions) => Some(table.parse_all(key, &regions)),
    };
    let regions = |topic: Topic| match topic.audience() {
        Audience::Report => audience("report", AudienceWord::All),
        Audience::Requests => audience("requests", AudienceWord::All),
        Audience::Explain => audience("explain", AudienceWord::All),
        Audience::Nodes => audience("nodes", AudienceWord::All),
        Audience::Audit => audience("audit", AudienceWord::Own),
        Audience::Siblings => Some(BTreeSet::new()),
        Audience::Fabric => None,
    };
    let answered = |topic: Topic| Some((topic.as_str().to_owned(), regions(topic)?));
    Topic::ALL.iter().copied().filter_map(answered).collect()
}
