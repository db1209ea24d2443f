//! The section `[admin]`: where operators ask this gateway, and which regions get answers.

use std::collections::{BTreeMap, BTreeSet};

use antiphon_admin::{Audience, Right, Rights, Topic};
use antiphon_config::Table;
use antiphon_core::{Config as Core, GatewayId};
use serde::Deserialize;

use super::{ADMIN_FOLDER_DEFAULT, Admin, Teams, files::Files, link::address};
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
#[serde(untagged, expecting = "must be an address, or a list of a socket and a port")]
enum RawListen {
    One(String),
    Several(Vec<String>),
}

#[derive(Clone, Copy, Deserialize)]
#[serde(rename_all = "lowercase")]
enum AudienceWord {
    All,
    Own,
    Involved,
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
    let default = gateway.map(|gateway| format!("unix:{ADMIN_FOLDER_DEFAULT}/{gateway}.sock"));
    let addresses = match table.get("listen").optional().or(default.map(RawListen::One))? {
        RawListen::One(address) => vec![address],
        RawListen::Several(addresses) => addresses,
    };
    let (mut sockets, mut ports): (Vec<_>, Vec<_>) =
        addresses.into_iter().partition(|address| address.starts_with("unix:"));
    if sockets.len().max(ports.len()) != 1 {
        table.problem("listen", "must name a socket, a port, or one of each");
        return None;
    }
    let socket = sockets.pop().and_then(|it| Some(table.resolve(it.strip_prefix("unix:")?)));
    if socket.as_ref().is_some_and(|path| path.as_os_str().len() > SOCKET_PATH_BYTES_MAX) {
        table.problem("listen", "is longer than the 107 bytes that a socket path may have");
    }
    let Some(listen) = ports.pop() else {
        if table.has("tls") {
            table.warn("tls", "has no effect, because admin.listen is a socket");
        }
        if !allow.is_empty() {
            let reason = "has no effect, because admin.listen is a socket: use admin.rights, with \
                          the names of users of this machine";
            table.warn("allow", reason);
        }
        warn_of_unknown_users(&operators, table);
        return Some(Admin::Unix { path: socket?, users: operators });
    };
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
    Some(Admin::Tcp {
        socket,
        listen: table.keep("listen", address(listen))?,
        tls: tls?,
        operators,
    })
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

/// Reads the regions besides ours that get answers, by topic. Topics without an entry are answered
/// to all regions. The audit log is kept from other regions by default, because it shows everything
/// that the callers of our region do.
pub(super) fn answer(table: &Table<'_>, teams: Teams, core: &mut Core) {
    let (requests, nodes) = match teams {
        Teams::One => (AudienceWord::All, AudienceWord::All),
        Teams::Separate => (AudienceWord::Involved, AudienceWord::Own),
    };
    for topic in Topic::ALL {
        let (key, default) = match topic.audience() {
            Audience::Report => ("report", AudienceWord::All),
            Audience::Requests => ("requests", requests),
            Audience::Explain => ("explain", AudienceWord::All),
            Audience::Nodes => ("nodes", nodes),
            Audience::Audit => ("audit", AudienceWord::Own),
            Audience::Siblings => {
                core.answer.insert(topic.as_str().to_owned(), BTreeSet::new());
                continue;
            }
            Audience::Fabric => continue,
        };
        let regions = match table.get(key).or(RawAudience::Word(default)) {
            RawAudience::Word(AudienceWord::All) => continue,
            RawAudience::Word(AudienceWord::Involved) if key == "requests" => {
                core.shows_only_involved = true;
                continue;
            }
            RawAudience::Word(AudienceWord::Involved) => {
                table.problem(key, "must be \"all\", \"own\" or a list of regions");
                continue;
            }
            RawAudience::Word(AudienceWord::Own) => BTreeSet::new(),
            RawAudience::Regions(regions) => table.parse_all(key, &regions),
        };
        core.answer.insert(topic.as_str().to_owned(), regions);
    }
}
