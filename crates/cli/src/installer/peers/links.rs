//! Finds out whether the peers are linked, and what the operator must do if not.

use std::{
    collections::BTreeSet,
    time::{Duration, Instant},
};

use antiphon_admin::{Fault, Report};
use antiphon_core::{Endpoint, RegionId};
use antiphon_gateway::{
    config::Config,
    link::reasons,
    preflight::{self, SeedResult},
};
use tokio::time::sleep;

use super::{
    advice,
    peer_ca::{EXPORT, ca_name},
    plan::Plan,
    running::Running,
    stop,
};
use crate::{
    Exit, Failure,
    output::{screen::message, text::clean_line},
    resource::finding::Finding,
};

/// The time for a link to a peer that answers. It covers the gateway's pause after failed dials.
const LINK_TIMEOUT: Duration = Duration::from_secs(45);
const POLL: Duration = Duration::from_millis(250);

/// The reason why there is no link with a gateway.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Cause {
    UnknownHost,
    /// The host refuses the connection. That is normal until its gateway is installed.
    NotListening,
    Unreachable,
    NotAGateway,
    /// This gateway does not trust the CA of the peer.
    OtherCa,
    /// The peer's certificate lacks the name in `--peer`.
    OtherName,
    /// The peer does not trust the CA of this gateway.
    OurCaRejected,
    /// The peer does not list this host.
    OurNameRejected,
    RegionNames,
    FabricNames,
    Other,
}

/// A gateway of another region with which there is no link.
struct Unlinked<'a> {
    region: &'a RegionId,
    address: &'a Endpoint,
    cause: Cause,
    reason: String,
}

impl Cause {
    /// Classifies a failed test of a seed. Returns `None` if both ends accept the certificates.
    fn of_seed(seed: &SeedResult) -> Option<(Self, String)> {
        if let Some(reason) = &seed.unresolved {
            return Some((Self::UnknownHost, reason.clone()));
        }
        let reason = seed.answer.clone()?.err()?;
        let cause = if !seed.silent {
            Self::of_refusal(&reason)
        } else if reason.contains("refused") {
            Self::NotListening
        } else {
            Self::Unreachable
        };
        Some((cause, reason))
    }

    /// Classifies the reason for which one end has refused the other, by its stable words.
    fn of_refusal(reason: &str) -> Self {
        match reason.split(':').next().unwrap_or_default() {
            "untrusted" | "foreign-ca" => Self::OtherCa,
            "unknown-region" => Self::OtherName,
            "tls" => Self::NotAGateway,
            _ if reason.contains(reasons::CERTIFICATE_REJECTED) => Self::OurCaRejected,
            _ if reason.contains(reasons::NAME_REJECTED) => Self::OurNameRejected,
            _ if reason.contains("region-mismatch") => Self::RegionNames,
            _ if reason.contains("wrong-fabric") => Self::FabricNames,
            _ => Self::Other,
        }
    }

    /// Returns true if only another command line on this machine can help.
    fn is_wrong_option(self) -> bool {
        matches!(self, Self::UnknownHost | Self::NotAGateway | Self::OtherCa | Self::OtherName)
    }

    /// Returns true if the command for the peer's machines helps.
    fn needs_peer_command(self) -> bool {
        matches!(
            self,
            Self::NotListening | Self::Unreachable | Self::OurCaRejected | Self::OurNameRejected
        )
    }
}

impl Unlinked<'_> {
    /// Returns the reason with its cure.
    fn describe(&self, plan: &Plan<'_>) -> String {
        let Self { region, address, .. } = self;
        let own = &plan.region;
        let port = address.port();
        let cure = match self.cause {
            Cause::UnknownHost => "Correct the spelling in --peer, or add the host to DNS".to_owned(),
            Cause::NotListening => format!("No gateway runs there yet. If one does, open port {port} in the firewall"),
            Cause::Unreachable => format!("Check that the host is up, and open port {port} between the broker machines in the firewall"),
            Cause::NotAGateway => "Another program answers there: correct the port in --peer, or leave it out".to_owned(),
            Cause::OtherCa => {
                let file = ca_name(region);
                let fact = if plan.options.own_cas.contains(*region) {
                    format!("The file of --peer-ca is not the CA of {region}")
                } else {
                    format!("Region {region} has another CA")
                };
                format!("{fact}: run {EXPORT} > {file} there, copy the file here, and give --peer-ca {region}={file}")
            }
            Cause::OtherName => "In --peer, name the host as its certificate does".to_owned(),
            Cause::OurCaRejected => format!("That gateway lacks --peer-ca {own}=FILE, or has the wrong file"),
            Cause::OurNameRejected => format!("Its --peer {own} does not name {}", plan.site.host),
            Cause::RegionNames => "The two ends disagree on the names of the regions. Each data centre needs its own \
                --region, which the other names in --peer: run the corrected command with --force where it was wrong".to_owned(),
            Cause::FabricNames => "Give the same --fabric in all regions".to_owned(),
            Cause::Other => "Run antiphon check for advice".to_owned(),
        };
        format!("{address}: {}. {cure}", clean_line(&self.reason))
    }
}

/// Fails if a gateway that this run adds shows that an option is wrong. Earlier ones are not tested,
/// so that a region in trouble does not prevent other changes.
pub(super) async fn require_new_peers(plan: &Plan<'_>, draft: &Config) -> Result<(), Failure> {
    let new: Vec<_> =
        plan.options.gateways().filter(|(region, address)| plan.is_new(region, address)).collect();
    for unlinked in probe(draft, &new).await {
        if unlinked.cause.is_wrong_option() {
            let text = unlinked.describe(plan);
            return Err(stop(format_args!(
                "--peer {}: {text}. Nothing was changed",
                unlinked.region
            )));
        }
    }
    Ok(())
}

/// Makes a TLS handshake with each gateway, and returns those with which it fails.
async fn probe<'a>(
    config: &Config,
    gateways: &[(&'a RegionId, &'a Endpoint)],
) -> Vec<Unlinked<'a>> {
    let mut config = Box::new(config.clone());
    config.core.seeds = gateways.iter().map(|(_, address)| (*address).clone()).collect();
    let results = preflight::try_seeds(&config).await;
    let failed = gateways.iter().zip(&results).filter_map(|(&(region, address), result)| {
        let (cause, reason) = Cause::of_seed(result)?;
        Some(Unlinked { region, address, cause, reason })
    });
    failed.collect()
}

/// Waits for the links that can come up, and prints the state of each peer.
pub(super) async fn report(
    plan: &Plan<'_>,
    config: &Config,
    Running { mut gateway, before_reload }: Running,
) -> Result<Exit, Failure> {
    let mut report = gateway.report().await?;
    let since = report.at;
    message("");
    let mut peers = Vec::new();
    for (region, address) in plan.options.gateways() {
        if config.seeds.contains(address) || is_linked(plan, &report, address) {
            peers.push((region, address));
        } else {
            message(format_args!(
                "{region}: not linked with {address}, which was removed by hand: to use it, add it to \
                 link.seeds and identity.names again (warning)"
            ));
        }
    }

    let mut unlinked = probe(config, &peers).await;
    let start = Instant::now();
    for &(region, address) in &peers {
        // Names of regions and fabrics are compared after the handshake, so only a real dial tests them.
        while !unlinked.iter().any(|failed| failed.address == address)
            && !is_linked(plan, &report, address)
        {
            let dials = &report.daemon.troubles.dials;
            let dial = dials.iter().find(|dial| dial.endpoint == address.to_string());
            if dial.is_some_and(|dial| dial.refused && dial.last > since)
                || start.elapsed() > LINK_TIMEOUT
            {
                let reason = dial.map_or("no link came up", |dial| &dial.reason).to_owned();
                unlinked.push(Unlinked {
                    region,
                    address,
                    cause: Cause::of_refusal(&reason),
                    reason,
                });
            }
            sleep(POLL).await;
            report = gateway.report().await?;
        }
    }

    // A peer that cannot be dialled may have opened the link itself.
    report = gateway.report().await?;
    unlinked.retain(|failed| !is_linked(plan, &report, failed.address));
    for (region, address) in peers {
        match unlinked.iter().find(|failed| failed.address == address) {
            Some(failed) => {
                message(format_args!("{region}: not linked with {}.", failed.describe(plan)))
            }
            None => message(format_args!("{region}: linked with {address}")),
        }
    }
    show_unnamed(config, before_reload.iter().chain([&report]));
    show_next_steps(plan, &report, &unlinked);
    let is_expected = unlinked.iter().all(|failed| failed.cause == Cause::NotListening);
    Ok(if is_expected { Exit::Good } else { Exit::Problem })
}

/// Returns true if the link with the gateway at an address is up.
fn is_linked(plan: &Plan<'_>, report: &Report, address: &Endpoint) -> bool {
    plan.options.peers.iter().filter(|(_, named)| named.contains(address)).any(|(region, named)| {
        let linked = linked_addresses(report, region);
        // A gateway may advertise another address than the one in --peer.
        linked.contains(address) || linked.len() >= named.len()
    })
}

fn linked_addresses(report: &Report, region: &RegionId) -> Vec<Endpoint> {
    let up = report.core.links.iter().filter(|link| link.state.is_up() && link.region == *region);
    up.filter_map(|link| link.endpoint.to_ascii_lowercase().parse().ok()).collect()
}

/// Prints the gateways that are refused, because no option names their hosts.
fn show_unnamed<'a>(config: &Config, reports: impl Iterator<Item = &'a Report>) {
    let named = || config.naming.names.values().flatten();
    let mut shown = BTreeSet::new();
    for fault in reports.flat_map(Report::faults) {
        if let Fault::UnknownHost(host) = fault
            && !named().any(|name| name.eq_ignore_ascii_case(host))
            && shown.insert(host)
        {
            message(format_args!("This gateway {}", clean_line(&Finding::of(&fault).text)));
        }
    }
}

fn show_next_steps(plan: &Plan<'_>, report: &Report, unlinked: &[Unlinked<'_>]) {
    let waiting = unlinked.iter().filter(|failed| failed.cause.needs_peer_command());
    for region in waiting.map(|failed| failed.region).collect::<BTreeSet<_>>() {
        message(advice::for_peer(plan, region));
    }
    // A wrong name that exists in DNS looks like a gateway that is not installed yet.
    if unlinked
        .iter()
        .any(|failed| matches!(failed.cause, Cause::NotListening | Cause::Unreachable))
    {
        message("If a name in --peer is wrong, run the corrected command here with --force.");
    }
    if linked_addresses(report, &plan.region).len() < plan.site.siblings.len() {
        message(format_args!(
            "Run the same command on each broker machine of {} that has no gateway yet.",
            plan.region
        ));
    }
    message("When all brokers have a gateway, run: antiphon check");
}
