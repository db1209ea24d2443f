//! The consequences of an installation, and the command for the other regions.

use antiphon_core::{Endpoint, RegionId};
use antiphon_gateway::config::Config;

use super::{
    peer_ca::{EXPORT, PeerCa, ca_name, crl_name},
    plan::{FABRIC_DEFAULT, Plan},
};
use crate::{
    identity::holder::LINK_PORT,
    output::{CommandLine, human},
};

/// The command that changes an installed gateway, before its options.
const AGAIN: &str = "antiphon config new --install";

/// Returns the paragraphs that explain what has changed for the region.
pub(super) fn consequences(plan: &Plan<'_>, config: &Config) -> Vec<String> {
    let mut paragraphs = Vec::new();
    if config.broker.monitors.is_empty() {
        paragraphs.push(format!(
            "The gateway has no monitors. So requests for single nodes of other regions come here too, \
             requests to service agents stay in their region, and antiphon nodes and check see less. \
             Monitoring has no login: to use it, limit its port to this cluster with a firewall, set \
             choria::broker::stats_listen_address and stats_port in Hiera, and run: {AGAIN}"
        ));
    }
    if config.vouch.is_some() {
        paragraphs.extend(plan.peer_cas.iter().map(|peer| callers(plan, peer)));
    }
    if plan.site.choria.has_federation_broker() {
        paragraphs.push(
            "This machine runs a Federation Broker, so federated clients are left to it. Their \
             requests pass no halt or policy: see docs/migration.md"
                .to_owned(),
        );
    }
    paragraphs.push(reach(plan, config));
    paragraphs.extend(unlisted_crls(plan));
    paragraphs
}

/// Returns a warning for each CRL on this command line, if the gateway uses a list of regions.
pub(super) fn unlisted_crls(plan: &Plan<'_>) -> Vec<String> {
    if !plan.has_list() {
        return Vec::new();
    }
    // The CRL of an earlier run is in a file of its own.
    let given = plan.peer_cas.iter().filter(|peer| peer.crl.as_ref() == Some(&peer.ca));
    let warnings = given.map(|PeerCa { region, .. }| {
        format!(
            "--peer-ca {region}: this CRL revokes no caller whose CA comes from the list of regions \
             (warning). To put it into the list, run:\n  antiphon region revoke {region} --crl {}",
            plan.folder.file(&crl_name(region)).display()
        )
    });
    warnings.collect()
}

fn callers(plan: &Plan<'_>, PeerCa { region, crl, .. }: &PeerCa) -> String {
    let mut text = if plan.options.separate_teams {
        format!(
            "Callers of {region} are renamed: the nodes here see alice as choria=alice.mcollective.{region}. \
             To allow her, add this line to mcollective::site_policies in Hiera:\n  \
             - {{action: allow, callers: \"choria=alice.mcollective.{region}\", actions: \"*\", facts: \"*\", classes: \"*\"}}"
        )
    } else {
        format!(
            "Callers of {region} keep their names, so the nodes' policies need no change. Namesakes in \
             both regions are one caller: alice of {region} may do all that alice of {} may. If they \
             can be different people, run: {AGAIN} --separate-teams",
            plan.region
        )
    };
    if crl.is_none() && plan.has_list() {
        text += &format!("\nTo revoke callers, run: antiphon region revoke {region} --crl FILE");
    } else if crl.is_none() {
        text += &format!(
            "\nThe file of --peer-ca has no CRL, so certificates that {region} has revoked are accepted \
             here. This prints a file with it there: {EXPORT}"
        );
    }
    text
}

fn reach(plan: &Plan<'_>, config: &Config) -> String {
    let regions = if plan.options.peers.len() == 1 { "both regions" } else { "all regions" };
    if config.observe.as_ref().is_some_and(|observed| config.export.is_subset(observed)) {
        return format!(
            "The gateway only observes: antiphon observe shows what would cross. To let requests \
             without a filter run in {regions}, run on each broker:\n  {AGAIN} --forward"
        );
    }
    let mut text = format!(
        "While the regions are linked, requests without a filter run in {regions}.\n  \
         To observe first or go back, on each broker:  {AGAIN} --observe\n  \
         To stop the gateway:  systemctl disable --now antiphon-gateway"
    );
    if config.federation.contains_key(plan.region.as_str()) {
        text += &format!(
            "\n  To ask one region:  choria req --federations {}, with the client's own brokers in \
             plugin.choria.federation_middleware_hosts",
            plan.region
        );
    }
    text
}

/// Returns the steps that make the brokers of a peer link with this region.
pub(super) fn for_peer(plan: &Plan<'_>, peer: &RegionId) -> String {
    let mut text = String::new();
    if plan.options.own_cas.contains(peer) {
        text = format!(
            "Make this public file on this region's Puppet Server, and copy it to the brokers of {peer}:\n  {EXPORT} > {}\n",
            ca_name(&plan.region)
        );
    }
    let command = peer_command(plan, peer);
    text += &format!("As root on each broker machine of {peer}, run:\n  {command}");
    for (region, gateway) in plan.options.gateways() {
        if region == peer && gateway.port() != LINK_PORT {
            text += &format!("\nOn {}, add: --advertise {gateway}", gateway.host());
        }
    }
    text
}

pub(super) fn peer_command(plan: &Plan<'_>, peer: &RegionId) -> CommandLine {
    let options = &plan.options;
    let mut line = CommandLine::new(AGAIN).option("--region", peer);
    for region in plan.regions().filter(|region| *region != peer) {
        let hosts: Vec<_> = match options.peers.get(region) {
            Some(gateways) => {
                gateways.iter().map(|gateway| with_port(gateway.host(), gateway)).collect()
            }
            None => plan.site.hosts().iter().map(|host| with_port(host, &plan.advertise)).collect(),
        };
        line = line.option("--peer", format_args!("{region}={}", hosts.join(",")));
        if authorities(plan, region) != authorities(plan, peer) {
            line = line.option("--peer-ca", format_args!("{region}={}", ca_name(region)));
        }
    }
    if plan.fabric() != FABRIC_DEFAULT {
        line = line.option("--fabric", plan.fabric());
    }
    for collective in options.collectives.iter().flatten() {
        line = line.option("--collective", collective);
    }
    for (is_set, flag) in [
        (options.separate_teams, "--separate-teams"),
        (options.no_crl, "--no-crl"),
        (options.observe, "--observe"),
    ] {
        if is_set {
            line = line.words(flag);
        }
    }
    line
}

/// Returns the fingerprints of a region's CAs; `None` if it has the CA of this machine.
fn authorities(plan: &Plan<'_>, region: &RegionId) -> Option<String> {
    let peer = plan.peer_cas.iter().find(|peer| peer.region == *region)?;
    Some(human::list(peer.bundle.authorities().map(|ca| ca.fingerprint)))
}

/// Returns a host with the port of `address`, unless that is the default.
fn with_port(host: &str, address: &Endpoint) -> String {
    match address.port() {
        LINK_PORT => host.to_owned(),
        port => format!("{host}:{port}"),
    }
}
