//! The advice for a link that one of two gateways has refused, by the reason.

use antiphon_admin::{DialFacts, Report, Settings, Setup};
use antiphon_core::RegionId;
use antiphon_gateway::link::reasons;

use super::{Advice, Cure};
use crate::resource::finding::naming;

/// The start of the reason if the other gateway has refused.
const BY_PEER: &str = "rejected by the peer: ";
/// The alerts with which a gateway answers bytes that are not TLS.
const GARBLED: [&str; 2] = ["TLS alert DecodeError", "TLS alert UnexpectedMessage"];

/// The advice if one address leads to several gateways.
pub(super) const OWN_ADDRESS: &str = "give each gateway an address of its own in [link] advertise; \
    a load balancer must not spread one address over several gateways";

/// The advice if the seed of another region leads to the gateway that dials it.
pub(super) const OWN_SEED: &str =
    "correct the host in [link] seeds, or its address in DNS or /etc/hosts";

/// The advice if gateways that use a list of regions do not trust each other.
const COMPARE_LISTS: &str = "compare antiphon region list at both gateways. If one is outdated, run \
    antiphon region export at the other, and antiphon region apply there. If both lack the CA or the \
    gateway, run antiphon region update or add";

/// The source of a gateway's trust in other gateways.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Trust {
    Configured,
    /// The list of regions. The CAs and names in the file do not apply to its members.
    Listed,
}

impl Trust {
    pub(super) const fn of(report: &Report) -> Self {
        if report.daemon.regions.is_some() { Self::Listed } else { Self::Configured }
    }
}

/// A failed dial.
pub(super) struct FailedDial<'a> {
    /// The gateway that dialled.
    pub(super) from: &'a str,
    /// The subject of the CA of its certificate; empty if it is not known.
    pub(super) ca: &'a str,
    /// The source of its trust in other gateways.
    pub(super) trust: Trust,
    pub(super) endpoint: &'a str,
    pub(super) reason: &'a str,
}

/// Returns the advice for a failed dial in a report, if the reason shows more than that the other
/// gateway does not answer.
pub(super) fn of_dial(report: &Report, dial: &DialFacts) -> Option<Advice> {
    let settings = &report.daemon.settings;
    if !settings.named_hosts.is_empty() && dial.reason.ends_with(reasons::NAME_REJECTED) {
        return Some(naming::for_rejected_host(&dial.endpoint, &report.core.region, settings));
    }
    let failed = FailedDial {
        from: report.core.gateway.as_str(),
        ca: &report.daemon.certificate.issuer,
        trust: Trust::of(report),
        endpoint: &dial.endpoint,
        reason: &dial.reason,
    };
    failed.advice_at(&report.core.region, settings)
}

/// Returns the advice if the gateway has dialled an address from `[link] dial`, so that the advertised
/// one is not at fault.
pub(super) fn of_override(report: &Report, dial: &DialFacts) -> Option<Advice> {
    let settings = &report.daemon.settings;
    settings.dial.get(dial.gateway.as_ref()?).filter(|_| !dial.refused)?;
    Some(match settings.setup() {
        Setup::Chart => Advice::hint(
            "wait a minute if its pod is new; otherwise check the cluster's DNS and network \
             policies, and link.dial if you have set it",
        ),
        Setup::Installer | Setup::Manual => {
            Advice::hint("check the network and the port, or correct [link] dial of ")
                .value(&report.core.gateway)
        }
    })
}

/// Returns the advice for an address at which no gateway answers.
pub(super) fn of_silence(report: &Report, dial: &DialFacts) -> Advice {
    let advice = if dial.reason.contains("refused") {
        Advice::hint("nothing accepts connections at ")
            .value(&dial.endpoint)
            .words(": run antiphon status there, and check its firewall")
    } else {
        Advice::hint("check the network connection to ")
            .value(&dial.endpoint)
            .words(": DNS, routes, firewalls, and that the machine is up")
    };
    let host = dial.endpoint.rsplit_once(':').map_or(&*dial.endpoint, |(host, _)| host);
    match Cure::Remove(host).at(&report.daemon.settings) {
        Some(removal) => advice.words("; ").then(&removal),
        None if dial.gateway.is_none() => advice.words("; or correct [link] seeds"),
        None => advice,
    }
}

/// Returns the cure at a gateway that has refused a link with this stable word.
pub(super) fn cure_of_kind(kind: &str) -> Option<Cure<'static>> {
    match kind {
        "unknown-region" | "region-mismatch" | "ambiguous" => Some(Cure::SamePeers),
        "untrusted" | "foreign-ca" => Some(Cure::TrustCa(None)),
        _ => None,
    }
}

impl FailedDial<'_> {
    /// Returns the advice for a dialling gateway with this region and these settings.
    pub(super) fn advice_at(&self, region: &RegionId, settings: &Settings) -> Option<Advice> {
        let peer = self.endpoint;
        let reason = self.reason.trim_start_matches(BY_PEER);
        let cure = if reason.starts_with(reasons::NAME_REJECTED) {
            Some(Cure::NameUs { peer, region })
        } else if reason.starts_with(reasons::CERTIFICATE_REJECTED) {
            Some(Cure::TrustUs { peer, region })
        } else {
            reason.split(':').next().and_then(cure_of_kind)
        };
        cure.and_then(|cure| cure.at(settings)).or_else(|| self.advice())
    }

    fn advice(&self) -> Option<Advice> {
        let kind = |reason: &'_ str| reason.split(':').next().unwrap_or_default().to_owned();
        match self.reason.strip_prefix(BY_PEER) {
            Some(reason) => {
                self.of_alert(reason).or_else(|| of_kind(&kind(reason), self.endpoint, self.trust))
            }
            None => of_kind(&kind(self.reason), self.from, self.trust),
        }
    }

    /// Returns the advice if the other gateway has rejected the certificate of the dialling one.
    fn of_alert(&self, reason: &str) -> Option<Advice> {
        let Self { from, endpoint, .. } = self;
        let is = |start: &str| reason.starts_with(start);
        let is_distrusted = is(reasons::NAME_REJECTED) || is(reasons::CERTIFICATE_REJECTED);
        Some(if is_distrusted && self.trust == Trust::Listed {
            Advice::hint(COMPARE_LISTS)
        } else if is(reasons::NAME_REJECTED) {
            let advice = Advice::hint("add the host name in the certificate of ").value(from);
            advice.words(" to [identity] names of the gateway at ").value(endpoint)
        } else if is(reasons::CERTIFICATE_REJECTED) {
            self.of_untrusted()
        } else if is(reasons::DATES_REJECTED) {
            let advice = Advice::hint("compare the clocks of ").value(from).words(" and of ");
            let advice = advice.value(endpoint).words(" with timedatectl; if they agree, ");
            advice.words("antiphon status there shows whether a CA has expired")
        } else if is(reasons::CERTIFICATE_EXPIRED) {
            Advice::hint("renew the certificate of ").value(from)
        } else if is(reasons::CA_EXPIRED) {
            Advice::hint("replace the CA: docs/certificates.md#change-the-ca")
        } else if is(reasons::CERTIFICATE_REVOKED) {
            Advice::hint("stop ").value(from).words(", or give it a new key and certificate")
        } else if GARBLED.into_iter().any(is) {
            let advice = Advice::hint("a load balancer in front of ").value(endpoint);
            advice.words(" must pass on TLS unchanged, without the PROXY protocol")
        } else {
            return None;
        })
    }

    fn of_untrusted(&self) -> Advice {
        let advice = match self.ca {
            "" => Advice::hint("add the CA of "),
            ca => Advice::hint("add ").value(ca).words(", the CA of "),
        };
        let advice = advice.value(self.from).words(", to [link] tls.ca or [identity] cas of ");
        let advice = advice.words("the gateway at ").value(self.endpoint);
        advice.words(", whose log has the exact reason")
    }
}

/// Returns the advice if the gateway `by` has refused a peer or its statement with this stable word.
pub(super) fn of_kind(kind: &str, by: &str, trust: Trust) -> Option<Advice> {
    Some(match kind {
        "unknown-region" | "untrusted" | "foreign-ca" | "ambiguous" if trust == Trust::Listed => {
            Advice::hint(COMPARE_LISTS)
        }
        "unknown-region" => Advice::hint("add that name to [identity] names of ")
            .value(by)
            .words(", such as us = [\"us-1.example.net\"]"),
        "region-mismatch" => Advice::hint(
            "spell the region the same at both gateways, including its case: in --region and --peer, \
             in region and [identity] names, or in the certificate",
        ),
        "unnamed-host" => Advice::hint(
            "if that machine is not a gateway, revoke its certificate; otherwise see [identity] \
             uri_regions in docs/reference/configuration.md#identity",
        ),
        "untrusted" => {
            Advice::hint("if that CA is one of the fabric's, add it to [link] tls.ca of ")
                .value(by)
                .words(", or bind it to its region in [identity] cas")
        }
        "foreign-ca" => {
            Advice::hint("if that CA is the region's, add it to [identity] cas of ").value(by)
        }
        "revoked" => Advice::hint(
            "the certificate was revoked: stop the gateway that has it, or give it a new key and \
             certificate",
        ),
        "not-yet-valid" => Advice::hint("the clock of ")
            .value(by)
            .words(" is probably behind: run timedatectl on its host"),
        "expired" => {
            Advice::hint("renew what expired at that time: the certificate, or a CA that ")
                .words("antiphon status lists at ")
                .value(by)
                .words("; if that time has not come yet, correct the clock there")
        }
        // The two connections of a link have reached different gateways, or not the dialled one.
        "wrong-gateway" | "data-elsewhere" | "unknown-token" => Advice::hint(OWN_ADDRESS),
        "own-address" => Advice::hint(OWN_SEED),
        "wrong-fabric" => {
            Advice::hint("correct the address, or fabric and certificate of one gateway")
        }
        "duplicate-gateway" => Advice::hint("give one of the two gateways another name"),
        "version" => Advice::hint("upgrade the older gateway"),
        "busy" => Advice::hint("nothing, unless it lasts: the gateway dials again"),
        "tls" => Advice::hint("correct the address or the port: what answers is not a gateway"),
        _ => return None,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn advice_names_the_list_where_the_file_has_no_effect() {
        let rejected = format!("{BY_PEER}{}", reasons::CERTIFICATE_REJECTED);
        for reason in [&rejected, "untrusted: its issuer is unknown", "unknown-region: gw"] {
            let advice = |trust| {
                let (from, endpoint) = ("eu-1", "us-1:7440");
                let dial = FailedDial { from, ca: "", trust, endpoint, reason };
                dial.advice().unwrap().to_string()
            };
            assert!(advice(Trust::Configured).contains("[identity]"), "{reason}");
            assert_eq!(advice(Trust::Listed), COMPARE_LISTS);
        }
    }

    #[test]
    fn advice_for_differing_region_names_points_to_the_options() {
        let dial = FailedDial {
            from: "eu-1",
            ca: "",
            trust: Trust::Configured,
            endpoint: "us-1:7440",
            reason: &format!(
                "{BY_PEER}region-mismatch: certificate belongs to region eu, expected EU"
            ),
        };
        assert!(dial.advice().unwrap().to_string().contains("--region and --peer"));
    }
}
