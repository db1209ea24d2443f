//! Finds out whether other gateways can be linked, and what the operator must do if not.

use std::time::{Duration, Instant};

use antiphon_admin::{DialCause, Fault, Report};
use antiphon_core::{AbsenceCause, Endpoint, MemberView, RegionId};
use antiphon_gateway::{
    config::Config,
    preflight::{self, SeedResult},
};
use tokio::time::sleep;

use super::{
    folder::ca_name,
    read::{peer_ca::EXPORT, peering::Peering},
    removal::plain_host,
};
use crate::{Failure, output::text::clean_line, source::admin::AdminConnection};

/// The time for a link to a peer that answers. It covers the gateway's pause after failed dials.
const LINK_TIMEOUT: Duration = Duration::from_secs(45);
/// The time for a peer that cannot be dialled to open the link itself, or for a route around it.
const UNDIALLED_TIMEOUT: Duration = Duration::from_secs(15);
pub(crate) const POLL: Duration = Duration::from_millis(250);

/// The link with a gateway that `--peer` names.
pub(crate) struct Link {
    pub(crate) region: RegionId,
    pub(crate) address: Endpoint,
    pub(crate) state: LinkState,
}

pub(crate) enum LinkState {
    Up,
    /// The peer cannot be dialled, but other regions carry its messages.
    Routed,
    /// Both gateways are behind firewalls, and no region carries their messages.
    LacksTransit,
    /// This gateway is behind a firewall, and the peer, which it does not know yet, may be too.
    Unseen,
    Failed(LinkFailure),
    /// The operator has taken the gateway out of the seeds.
    RemovedByHand,
}

/// The reason why there is no link with a gateway.
pub(crate) struct LinkFailure {
    pub(crate) cause: DialCause,
    pub(crate) reason: String,
}

impl Link {
    pub(crate) fn failure(&self) -> Option<DialCause> {
        match &self.state {
            LinkState::Failed(failure) => Some(failure.cause),
            LinkState::Unseen => Some(DialCause::Unreachable),
            LinkState::Up
            | LinkState::Routed
            | LinkState::LacksTransit
            | LinkState::RemovedByHand => None,
        }
    }

    /// Returns true if the operator must correct something. One region has to be the first, so a peer
    /// that may only lack its gateway is no fault.
    pub(crate) fn is_fault(&self) -> bool {
        match &self.state {
            LinkState::Failed(failure) => failure.cause != DialCause::NotListening,
            LinkState::LacksTransit => true,
            LinkState::Up | LinkState::Routed | LinkState::Unseen | LinkState::RemovedByHand => {
                false
            }
        }
    }

    /// Returns true if the peer accepts no connection, as behind a firewall.
    fn is_undialled(&self) -> bool {
        matches!(self.failure(), Some(DialCause::NotListening | DialCause::Unreachable))
    }

    /// Updates a link with a peer that may have dialled this gateway, or be known through others.
    fn follow(&mut self, peering: &Peering, report: &Report) {
        if is_linked(peering, report, &self.address) {
            self.state = LinkState::Up;
        } else if self.is_undialled() && self.member(report).is_some_and(|it| it.route.is_some()) {
            self.state = LinkState::Routed;
        }
    }

    fn member<'a>(&self, report: &'a Report) -> Option<&'a MemberView> {
        let mut members = report.core.gateways.iter().filter(|it| it.region == self.region);
        members.find(|member| plain_host(&member.endpoint) == self.address.host())
    }
}

impl LinkFailure {
    /// Returns `None` if both ends accept the certificates.
    fn of_seed(seed: SeedResult) -> Option<Self> {
        let reason = seed.unresolved.or_else(|| seed.answer?.err())?;
        Some(Self { cause: seed.cause, reason })
    }

    /// Returns the reason with its cure.
    pub(crate) fn describe(&self, peering: &Peering, region: &RegionId, port: u16) -> String {
        let own = &peering.region;
        let cure = match self.cause {
            DialCause::UnknownHost => "Correct the spelling in --peer, or add the host to DNS".to_owned(),
            DialCause::NotListening => return format!("no gateway is running there yet. If one is, open port {port} in the firewall, or give it --behind-firewall"),
            DialCause::Unreachable => format!("Check that the host is up, and open port {port} between the broker machines in the firewall. If no connection may come in there, install it with --behind-firewall instead"),
            DialCause::NotAGateway => "Another program answers there: correct the port in --peer, or leave it out".to_owned(),
            DialCause::OtherCa => {
                let file = ca_name(region);
                let fact = if peering.options.own_cas.contains(region) {
                    format!("The file of --peer-ca is not the CA of {region}")
                } else {
                    format!("Region {region} has a different CA")
                };
                format!("{fact}: run {EXPORT} > {file} there, copy the file here, and give --peer-ca {region}={file}")
            }
            DialCause::OtherName => "In --peer, name the host as its certificate does".to_owned(),
            DialCause::OurCaRejected => format!("That gateway lacks --peer-ca {own}=FILE, or has the wrong file"),
            DialCause::OurNameRejected => format!("Its --peer {own} does not name {}", peering.options.certname(&peering.site.host)),
            DialCause::RegionNames => "The two ends disagree on the names of the regions. Each data centre needs its own \
                --region, which the other names in --peer: correct a wrong --peer together with --remove REGION, \
                and a wrong --region with --force".to_owned(),
            DialCause::FabricNames => "Give the same --fabric in all regions".to_owned(),
            DialCause::OwnAddress => format!("Correct the host in --peer {region}, or its address in DNS or /etc/hosts"),
            DialCause::Other => "Run antiphon check for advice".to_owned(),
        };
        format!("{}. {cure}", clean_line(&self.reason))
    }
}

/// Returns the region of a fault that only shows that the region's gateways are not installed yet.
pub(crate) fn awaited_region<'a>(fault: &Fault<'a>, links: &[Link]) -> Option<&'a RegionId> {
    let Fault::NoRoute(view) = *fault else { return None };
    let mut links = links.iter().filter(|link| link.region == view.region).peekable();
    let is_awaited = view.absence?.cause == AbsenceCause::NeverLinked
        && links.peek().is_some()
        && links.all(|link| link.failure().is_some() && !link.is_fault());
    is_awaited.then_some(&view.region)
}

/// Makes a TLS handshake with each address, and returns the failure of each.
pub(crate) async fn probe(config: &Config, addresses: Vec<Endpoint>) -> Vec<Option<LinkFailure>> {
    let mut config = Box::new(config.clone());
    config.core.seeds = addresses;
    preflight::try_seeds(&config).await.into_iter().map(LinkFailure::of_seed).collect()
}

/// Waits for the links that can come up, and returns the state of each peer.
pub(crate) async fn wait(
    peering: &Peering,
    config: &Config,
    gateway: &mut AdminConnection,
) -> Result<Vec<Link>, Failure> {
    let since = gateway.report().await?.at;
    let addresses = peering.options.gateways().map(|(_, address)| address.clone());
    let seeds: Vec<_> = addresses.filter(|address| config.seeds.contains(address)).collect();
    let mut probed = probe(config, seeds.clone()).await.into_iter();
    let start = Instant::now();
    let mut links = Vec::new();
    for (region, address) in peering.options.gateways() {
        let state = if !seeds.contains(address) {
            LinkState::RemovedByHand
        } else if let Some(failure) = probed.next().flatten() {
            LinkState::Failed(failure)
        } else {
            // Names of regions and fabrics are compared after the handshake, so only a real dial tests them.
            loop {
                let report = gateway.report().await?;
                if is_linked(peering, &report, address) {
                    break LinkState::Up;
                }
                let dials = &report.daemon.troubles.dials;
                let dial = dials.iter().find(|dial| dial.endpoint == address.to_string());
                if dial.is_some_and(|dial| dial.refused && dial.last > since)
                    || start.elapsed() > LINK_TIMEOUT
                {
                    break LinkState::Failed(LinkFailure {
                        cause: dial.map_or(DialCause::Other, |dial| dial.cause),
                        reason: dial.map_or("no link came up", |dial| &dial.reason).to_owned(),
                    });
                }
                sleep(POLL).await;
            }
        };
        links.push(Link { region: region.clone(), address: address.clone(), state });
    }

    Box::pin(follow_undialled(&mut links, peering, config, gateway)).await?;
    Ok(links)
}

/// Waits for the peers that cannot be dialled, because they may be behind a firewall.
async fn follow_undialled(
    links: &mut [Link],
    peering: &Peering,
    config: &Config,
    gateway: &mut AdminConnection,
) -> Result<(), Failure> {
    let start = Instant::now();
    let report = loop {
        let report = gateway.report().await?;
        links.iter_mut().for_each(|link| link.follow(peering, &report));
        // A gateway behind a firewall can only learn of such a peer over another link.
        let may_learn =
            config.reach.is_all() || report.core.links.iter().any(|it| it.state.is_up());
        let waits =
            may_learn && links.iter().any(|it| it.failure() == Some(DialCause::Unreachable));
        if !waits || start.elapsed() > UNDIALLED_TIMEOUT {
            break report;
        }
        sleep(POLL).await;
    };
    if !config.reach.is_all() {
        judge_behind_firewall(links, &report);
    }
    Ok(())
}

/// Sets the state of the peers that a gateway behind a firewall has neither dialled nor reached.
pub(super) fn judge_behind_firewall(links: &mut [Link], report: &Report) {
    // If no peer answers at all, the firewall may also block the connections that go out.
    let gets_out = links.iter().any(|link| link.failure() != Some(DialCause::Unreachable));
    for link in links.iter_mut().filter(|link| link.is_undialled()) {
        let is_unreachable = link.failure() == Some(DialCause::Unreachable);
        match link.member(report) {
            Some(member) if !member.reach.is_all() => link.state = LinkState::LacksTransit,
            None if gets_out && is_unreachable => link.state = LinkState::Unseen,
            Some(_) | None => {}
        }
    }
}

/// Returns true if the link with the gateway at an address is up.
fn is_linked(peering: &Peering, report: &Report, address: &Endpoint) -> bool {
    peering.options.peers.iter().filter(|(_, named)| named.contains(address)).any(
        |(region, named)| {
            let linked = linked_addresses(report, region);
            // A gateway may advertise another address than the one in --peer.
            linked.contains(address) || linked.len() >= named.len()
        },
    )
}

pub(crate) fn linked_addresses(report: &Report, region: &RegionId) -> Vec<Endpoint> {
    let up = report.core.links.iter().filter(|link| link.state.is_up() && link.region == *region);
    up.filter_map(|link| link.endpoint.to_ascii_lowercase().parse().ok()).collect()
}
