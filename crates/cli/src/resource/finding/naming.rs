//! The advice for a link that fails because `[identity] names` lacks a host.

use antiphon_admin::Settings;
use antiphon_core::RegionId;
use antiphon_identity::puppet_ca::GATEWAY_SUFFIX;

use super::{Advice, Cure};

/// Limit for the hosts in one command. A report of another region may contain any number.
const HOSTS_SHOWN_MAX: usize = 16;

/// Returns the advice for the gateway that refuses a host.
pub(crate) fn for_unknown_host(host: &str, settings: &Settings) -> Advice {
    Cure::AddHost(host).at(settings).unwrap_or_else(|| {
        Advice::hint("if it is a new gateway, add it to [identity] names where it is refused, like --peer REGION=").value(host)
    })
}

/// Returns the advice for a gateway of `region` that the one at the address `peer` refuses.
pub(crate) fn for_rejected_host(peer: &str, region: &RegionId, settings: &Settings) -> Advice {
    Cure::NameUs { peer, region }.at(settings).unwrap_or_else(|| {
        let advice = Advice::hint("complete [identity] names of the gateway at ").value(peer);
        advice.words(", like").then(&options(peer, region, &settings.named_hosts))
    })
}

/// Returns the options that make `peer` accept all `hosts` of a region, because it may lack several.
pub(super) fn options(peer: &str, region: &RegionId, hosts: &[String]) -> Advice {
    let advice = Advice::hint("");
    let hosts: Vec<&str> = hosts.iter().take(HOSTS_SHOWN_MAX).map(String::as_str).collect();
    let peer_host = peer.rsplit_once(':').map_or(peer, |(host, _)| host);
    let is_peer = |host: &str| host.strip_suffix(GATEWAY_SUFFIX).unwrap_or(host) == peer_host;
    if hosts.iter().copied().any(is_peer) {
        let siblings = hosts.iter().filter(|host| !is_peer(host));
        return siblings.fold(advice, |advice, host| advice.words(" --sibling ").value(host));
    }
    advice.words(" --peer ").value(region).words("=").value(hosts.join(","))
}
