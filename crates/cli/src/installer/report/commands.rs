//! The commands that the operator must run on other machines.

use antiphon_core::{Endpoint, RegionId};

use crate::{
    identity::holder::LINK_PORT,
    installer::{
        AGAIN,
        folder::ca_name,
        plan::Plan,
        read::peering::{FABRIC_DEFAULT, Peering},
    },
    output::{CommandLine, human},
};

pub(super) const SEPARATE_TEAMS: &str = "--separate-teams";

/// Returns the steps that make peers and siblings accept the gateway's own certificate.
pub(crate) fn for_own_certificate(plan: &Plan<'_>, peering: &Peering) -> String {
    let Peering { region, site, options, advertise, .. } = peering;
    let name = options.certname(&site.host);
    if plan.has_list() {
        return format!(
            "The list of regions must have the name {name}:\n  antiphon region update {region} --name {name}"
        );
    }
    let mut text = format!(
        "Other gateways must accept the name {name}. They still dial {}, so DNS needs no change.",
        site.host
    );
    let address = with_port(&name, advertise);
    if options.peers.is_empty() {
        text += &format!("\nA region that joins later needs --peer {region}={address}");
    } else {
        text += &format!(
            "\nOn each broker of the other regions that already has a gateway:\n  {AGAIN} --peer {region}={address}"
        );
    }
    if !site.siblings.is_empty() {
        text += &format!(
            "\nOn each other broker of {region} that already has a gateway:\n  {AGAIN} --sibling {name}"
        );
    }
    text
}

/// Returns the command that installs the gateways of a peer.
pub(crate) fn peer_command(peering: &Peering, peer: &RegionId) -> CommandLine {
    let options = &peering.options;
    let mut line = CommandLine::new(AGAIN).option("--region", peer);
    for region in peering.regions().filter(|region| *region != peer) {
        line = admit(line, peering, region, peer);
    }
    if peering.fabric() != FABRIC_DEFAULT {
        line = line.option("--fabric", peering.fabric());
    }
    for collective in options.collectives.iter().flatten() {
        line = line.option("--collective", collective);
    }
    let adds_ca = peering.regions().any(|region| !have_one_ca(peering, region, peer));
    for (is_set, flag) in [
        (adds_ca || peering.has_separate_teams, teams_option(peering)),
        (options.no_crl, "--no-crl"),
        (options.observe, "--observe"),
    ] {
        if is_set {
            line = line.words(flag);
        }
    }
    line
}

/// Returns the option that repeats this gateway's choice about the callers of other CAs.
pub(super) fn teams_option(peering: &Peering) -> &'static str {
    if peering.has_separate_teams { SEPARATE_TEAMS } else { "--same-team" }
}

/// Adds the options with which a gateway of the region `at` admits another region.
pub(super) fn admit(
    line: CommandLine,
    peering: &Peering,
    region: &RegionId,
    at: &RegionId,
) -> CommandLine {
    let options = &peering.options;
    let hosts: Vec<_> = match options.peers.get(region) {
        // The region is left only with hosts that the operator has added by hand.
        Some(gateways) if gateways.is_empty() => return line,
        Some(gateways) => gateways
            .iter()
            .map(|gateway| with_port(&options.certname(gateway.host()), gateway))
            .collect(),
        None => peering
            .site
            .hosts()
            .iter()
            .map(|host| with_port(&options.certname(host), &peering.advertise))
            .collect(),
    };
    let line = line.option("--peer", format_args!("{region}={}", hosts.join(",")));
    if have_one_ca(peering, region, at) {
        return line;
    }
    line.option("--peer-ca", format_args!("{region}={}", ca_name(region)))
}

pub(super) fn have_one_ca(peering: &Peering, region: &RegionId, other: &RegionId) -> bool {
    authorities(peering, region) == authorities(peering, other)
}

/// Returns the fingerprints of a region's CAs; `None` if it has the CA of this machine.
fn authorities(peering: &Peering, region: &RegionId) -> Option<String> {
    let peer = peering.peer_cas.iter().find(|peer| peer.region == *region)?;
    Some(human::list(peer.bundle.authorities().map(|ca| ca.fingerprint)))
}

/// Returns a host with the port of `address`, unless that is the default.
pub(super) fn with_port(host: &str, address: &Endpoint) -> String {
    match address.port() {
        LINK_PORT => host.to_owned(),
        port => format!("{host}:{port}"),
    }
}
