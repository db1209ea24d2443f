//! The regions that other gateways link with, and this one does not admit.
//!
//! A gateway that is rebuilt with the command of its first installation lacks all later regions.

use std::collections::{BTreeMap, BTreeSet};

use antiphon_core::{Endpoint, RegionId};

use super::commands::with_port;
use crate::{
    installer::{AGAIN, apply::Running, read::peering::Peering},
    output::{CommandLine, human},
};

/// Limit for the regions that get a note, and for the hosts in each. Further ones are left out.
const NAMED_MAX: usize = 16;

/// A region that this gateway does not admit.
#[derive(Default)]
struct Unadmitted<'a> {
    /// The regions whose gateways link with it.
    peers: BTreeSet<&'a RegionId>,
    addresses: BTreeSet<Endpoint>,
}

/// Returns a note for each such region. Sites are left out, because only their hubs need to admit them.
pub(crate) fn notes(peering: &Peering, Running { report, others, .. }: &Running) -> Vec<String> {
    let is_intended = |region: &RegionId| {
        report.daemon.settings.named_regions.contains(region)
            || report.core.regions.iter().any(|view| view.region == *region)
            || peering.options.removed.iter().any(|name| name == region.as_str())
    };
    let mut regions = BTreeMap::<&RegionId, Unadmitted<'_>>::new();
    for core in others.values().map(|other| &other.core) {
        let sites = core.regions.iter().filter(|view| view.spoke);
        let sites: BTreeSet<_> = sites.map(|view| &view.region).collect();
        let is_site = |region| sites.contains(region) || core.spokes.contains(region);
        for link in core.links.iter().filter(|link| !is_site(&link.region)) {
            let region = regions.entry(&link.region).or_default();
            region.peers.insert(&core.region);
            region.addresses.extend(link.endpoint.parse::<Endpoint>());
        }
    }
    let lacking = regions.iter().filter(|(region, _)| !is_intended(region)).take(NAMED_MAX);
    let notes = lacking.map(|(region, Unadmitted { peers, addresses })| {
        let addresses = addresses.iter().take(NAMED_MAX);
        let hosts: Vec<_> = addresses.map(|address| with_port(address.host(), address)).collect();
        let command =
            CommandLine::new(AGAIN).option("--peer", format_args!("{region}={}", hosts.join(",")));
        format!(
            "note: gateways of {} link with region {region}, which this gateway does not admit. If it \
             belongs to your fabric, run this, with --peer-ca if it has its own CA, and with the hosts as \
             their certificates name them: {command}",
            human::list(peers)
        )
    });
    notes.collect()
}
