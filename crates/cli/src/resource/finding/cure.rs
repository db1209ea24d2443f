//! Advice in the words of the tool that has written a gateway's configuration.
//!
//! The operator of such a gateway knows options or values, and may never have seen its keys. Advice
//! for a file that is written by hand stays with its check.

use antiphon_admin::{Settings, Setup};
use antiphon_core::RegionId;
use antiphon_identity::puppet_ca::GATEWAY_SUFFIX;

use super::{Advice, naming};

/// A change that ends a fault.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Cure<'a> {
    /// Name a first peer.
    AddPeer,
    /// Accept this host, which is refused.
    AddHost(&'a str),
    /// Have the gateway at the address `peer` accept the hosts of our region.
    NameUs { peer: &'a str, region: &'a RegionId },
    /// Have the gateway at the address `peer` trust the CA of our region.
    TrustUs { peer: &'a str, region: &'a RegionId },
    /// Trust the CA of a peer, whose region may be known.
    TrustCa(Option<&'a RegionId>),
    /// Vouch for the callers of a region that the list has gained.
    VouchForListed,
    /// Give all gateways the same peers, under the same names.
    SamePeers,
    /// Stop expecting this region or host.
    Remove(&'a str),
    /// Make a gateway reachable at its address.
    Address,
    /// Let the region carry traffic between others.
    Transit,
    /// Export this collective too.
    Export(&'a str),
    /// Name the monitoring ports of the broker.
    Monitors,
    /// Declare the share of nodes that the region may lose.
    MayLose,
    /// The same time for which absent nodes are known at all gateways of a region.
    KnownFor,
    /// Vouch only for callers on the nodes' whitelist.
    ApplyWhitelist,
    /// Use a certificate that is not the machine's.
    OwnCertificate,
    /// Renew the certificate for links and broker, which has these DNS names.
    Renew(&'a [String]),
}

impl Cure<'_> {
    /// Returns the advice for a gateway with these settings, or `None` if no tool makes this change.
    pub(crate) fn at(self, settings: &Settings) -> Option<Advice> {
        // With a list of regions or with URIs, neither --peer nor peers decides who is a member.
        if self.concerns_peers() && settings.named_hosts.is_empty() {
            return None;
        }
        match settings.setup() {
            Setup::Installer => Some(self.with_options(settings)),
            Setup::Chart => self.with_values(settings),
            Setup::Manual => None,
        }
    }

    const fn concerns_peers(self) -> bool {
        match self {
            Self::AddPeer
            | Self::AddHost(_)
            | Self::NameUs { .. }
            | Self::TrustUs { .. }
            | Self::TrustCa(_)
            | Self::SamePeers
            | Self::Remove(_) => true,
            Self::Address
            | Self::VouchForListed
            | Self::Transit
            | Self::Export(_)
            | Self::Monitors
            | Self::MayLose
            | Self::KnownFor
            | Self::ApplyWhitelist
            | Self::OwnCertificate
            | Self::Renew(_) => false,
        }
    }

    fn with_options(self, settings: &Settings) -> Advice {
        let run =
            |before: &'static str| Advice::hint(before).words("run antiphon config new --install");
        match self {
            Self::AddPeer => run("").words(" --peer REGION=HOST"),
            Self::AddHost(host) => {
                run("if it is a new gateway, ").words(" --peer REGION=").value(host)
            }
            Self::NameUs { peer, region } => unless_retired(peer)
                .then(&run(""))
                .then(&naming::options(peer, region, &settings.named_hosts)),
            Self::TrustUs { peer, region } => unless_retired(peer)
                .then(&run(""))
                .words(" --peer-ca ")
                .value(region)
                .words("=FILE"),
            Self::TrustCa(Some(region)) => {
                run("").words(" --peer-ca ").value(region).words("=FILE")
            }
            Self::TrustCa(None) => {
                run("if that is the CA of a current peer, ").words(" --peer-ca REGION=FILE")
            }
            Self::SamePeers => {
                run("give all brokers the same regions, hosts and CAs, spelt alike: ")
                    .words(" on each, with the options that the others got")
            }
            Self::Remove(name) => {
                run("if it is misspelt or gone for good, ").words(" --remove ").value(name)
            }
            Self::Address => run("check the network and the port; if the address is wrong, ")
                .words(" --advertise HOST:PORT there"),
            Self::VouchForListed => {
                run("with a file from antiphon region export, ").words(" --join FILE")
            }
            Self::Transit => run("").words(" --transit"),
            // The option replaces the collectives of earlier runs.
            Self::Export(new) => {
                let all = settings.collectives.iter().map(String::as_str).chain([new]);
                all.fold(run(""), |advice, name| advice.words(" --collective ").value(name))
            }
            Self::Monitors => run("open the monitoring port of each broker, and ")
                .words(": docs/join.md#monitor-a-cluster"),
            Self::MayLose => run("").words(" --may-lose SHARE"),
            Self::KnownFor => run("").words(" --known-for TIME"),
            Self::ApplyWhitelist => run("on its machine, ").words(" --apply-whitelist"),
            Self::OwnCertificate => run("on its machine, ").words(" --own-certificate"),
            Self::Renew(names) => match names.iter().find(|name| name.ends_with(GATEWAY_SUFFIX)) {
                Some(name) => Advice::hint("after puppetserver ca clean --certname ")
                    .value(name)
                    .then(&run(" on the Puppet Server, "))
                    .words(" --renew-certificate"),
                None => Advice::hint(
                    "renew the certificate of that machine's Puppet agent; the service antiphon-certificates then copies it",
                ),
            },
        }
    }

    fn with_values(self, settings: &Settings) -> Option<Advice> {
        let change = match self {
            Self::AddPeer => Advice::hint("add the other region to peers"),
            Self::AddHost(host) => {
                Advice::hint("if it is a new gateway, add ").value(host).words(" to peers.REGION")
            }
            Self::NameUs { peer, region } => unless_retired(peer)
                .words("use")
                .then(&naming::options(peer, region, &settings.named_hosts))
                .words(", or put these hosts into peers.")
                .value(region),
            Self::TrustUs { peer, region } => unless_retired(peer)
                .words("use --peer-ca ")
                .value(region)
                .words("=FILE, or add our CA to certificates.trust"),
            Self::TrustCa(None) => {
                Advice::hint("if that is the CA of a current peer, add it to certificates.trust")
            }
            Self::TrustCa(Some(region)) => {
                Advice::hint("add the callers of ").value(region).words(" to vouch")
            }
            Self::SamePeers => {
                Advice::hint("compare all regions, and correct region, peers or certificates.trust")
            }
            Self::Remove(name) => Advice::hint("if it is misspelt or gone for good, remove ")
                .value(name)
                .words(" from peers"),
            Self::Address => Advice::hint(
                "check the network and the port; if the address is wrong, correct exposure.hosts",
            ),
            Self::Transit => Advice::hint("set transit: true"),
            Self::Export(new) => Advice::hint("add ").value(new).words(" to collectives"),
            Self::Monitors => Advice::hint("correct broker.choriaReplicas or broker.monitors"),
            Self::MayLose => Advice::hint("set mayLose"),
            Self::KnownFor => Advice::hint("set config.nodes.known_for"),
            Self::Renew(_) => {
                return Some(Advice::hint(
                    "renew its Secret; with cert-manager, kubectl describe certificate shows why that fails",
                ));
            }
            Self::ApplyWhitelist | Self::OwnCertificate | Self::VouchForListed => return None,
        };
        Some(change.words(" in the chart's values, and run helm upgrade"))
    }
}

/// Begins the advice for a gateway that a peer refuses, perhaps on purpose.
fn unless_retired(peer: &str) -> Advice {
    Advice::hint("if this gateway is retired, stop it; otherwise, at ").value(peer).words(", ")
}
