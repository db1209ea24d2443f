//! The keys of `[link]` for sockets and certificates. Its other keys reach the state machine.

use std::{collections::BTreeMap, net::SocketAddr, path::PathBuf};

use antiphon_config::Table;
use antiphon_core::RegionId;
use antiphon_errors::with_sources;
use antiphon_identity::{CredentialFiles, TrustBundle};

use super::{Link, files::Files, proxy::proxy};
use crate::link::AddressPattern;

pub(super) fn link(root: &Table<'_>, files: &Files) -> Option<Link> {
    let table = root.section("link");
    let listen = table.text("listen").try_map(address).required();
    let advertise = table.parsed("advertise").required();
    let dial = table.texts_by_name("dial").parse_keys().parse_values().or_default();
    let dial_only = table.each::<AddressPattern, _>("dial_only").optional();
    let proxy = proxy(&table);
    let region_cas = region_cas(&root.section("identity"), files);
    if !table.has("tls") {
        table.problem("tls", "is missing: links always use TLS");
    }
    let tls = table.table("tls").optional()?;
    let own = files.credentials(&tls)?;
    let tls = files.load(&tls, CredentialFiles { region_cas: region_cas?, ..own });
    Some(Link { listen: listen?, advertise: advertise?, tls, proxy, dial, dial_only })
}

/// Parses an address to listen on.
pub(super) fn address(text: String) -> Result<SocketAddr, String> {
    let hint = "is not address:port, such as 0.0.0.0:7440 or [::]:7440";
    text.parse().map_err(|_| format!("{text:?} {hint}"))
}

/// Returns the CAs that may issue certificates for one region only, by region. Returns `None` if
/// one is unusable, because our own certificate cannot be judged without it.
fn region_cas(identity: &Table<'_>, files: &Files) -> Option<BTreeMap<String, PathBuf>> {
    let cas = identity.section("cas");
    let ca = |name: &str| {
        let path = files.file(&cas, name);
        let region: RegionId = identity.keep("cas", name.parse())?;
        let load = |path: PathBuf| TrustBundle::from_file(&path).map(|_| path.clone());
        let path = path.try_load(|path| load(path).map_err(|error| with_sources(&error)));
        Some((region.to_string(), path.optional()?))
    };
    let all: Vec<_> = cas.names().into_iter().map(ca).collect();
    all.into_iter().collect()
}
