//! Shows what a CRL contains, and which running gateways its revocations would shut out.

use std::{collections::BTreeSet, path::Path, time::Duration};

use antiphon_admin::regions::{RegionList, SignedEntry};
use antiphon_core::{GatewayId, Snapshot};
use antiphon_identity::{Revocation, UnixTime};
use anyhow::anyhow;

use crate::{
    Failure,
    output::{human, screen::message, text::clean_line},
};

/// Prints the date and the size of each CRL in a file, so that the operator notices a stale copy.
pub(super) fn show(file: &Path, text: &[u8]) {
    let file = file.display();
    let lists = Revocation::all_in(text);
    for list in &lists {
        let is_overdue = list.next_update.is_some_and(|due| due < UnixTime::now());
        message(format_args!(
            "{file}: the CRL of {}, made {}, lists {}{}",
            clean_line(&list.issuer),
            human::moment(Duration::from_secs(list.this_update.as_secs())),
            human::count(list.revoked as u64, "certificate"),
            if is_overdue { "; a newer one is overdue (warning)" } else { "" }
        ));
    }
    if lists.iter().all(|list| list.revoked == 0) {
        message(format_args!(
            "{file} may be a stale copy, like crl.pem of a Puppet agent: on the CA's machine, \
             puppet config print cacrl names the current one (warning)"
        ));
    }
}

/// Returns true if one of the entries is new to the list, and comes from a CRL.
pub(super) fn is_among(entries: &[SignedEntry], list: &RegionList) -> bool {
    let new =
        entries.iter().filter(|signed| !signed.is_merger() && !list.has_entry_or_successor(signed));
    new.filter_map(|signed| signed.entry.content.revoked())
        .any(|revoked| !revoked.serials.is_empty())
}

/// Fails if the connected gateway is among the `running` ones that a CRL revokes. It would close its
/// links before it has passed the change on.
pub(super) fn require_bystander(
    core: &Snapshot,
    running: &BTreeSet<GatewayId>,
) -> Result<(), Failure> {
    let gateway = &core.gateway;
    if !running.contains(gateway) {
        return Ok(());
    }
    Err(Failure::usage(anyhow!(
        "nothing has changed and nobody was revoked, because {gateway} would shut itself out: the CRL \
         revokes the certificates in use at {}. Renew these certificates, and repeat the command. To \
         shut these gateways out, give the change to another gateway with --admin. To revoke one \
         user now, use --certificate",
        human::list(running)
    )))
}

/// Names the running gateways that a CRL has revoked.
pub(super) fn show_revoked(running: &BTreeSet<GatewayId>) {
    if !running.is_empty() {
        message(format_args!(
            "the CRL revokes the certificates in use at {}: these running gateways are blocked \
             until they have new ones (warning)",
            human::list(running)
        ));
    }
}
