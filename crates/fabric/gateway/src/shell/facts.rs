//! Facts for `antiphon check`: the settings, the trusted CAs, the resources of the process, and
//! recent problems.

mod host;
mod process;
mod recent_units;
mod retired;
mod troubles;
mod trust_reader;
mod unadmitted;

use std::{collections::BTreeSet, path::PathBuf, time::Duration};

use antiphon_admin::{
    AuthorityFacts, CallerFacts, EnrolmentFacts, EnrolmentTrouble, RevokedFacts, Settings,
    TrustFacts, VouchedFacts,
};
use antiphon_identity::{
    Credentials, Revocation, TrustBundle, UnixTime,
    puppet_ca::GATEWAY_SUFFIX,
    vault::{Enrolment, VaultConfig},
};

use crate::{
    config::{Config, Teams},
    credentials::{
        callers::Callers,
        vouch::{Vouch, VouchedCallers, Vouching},
    },
};

pub(crate) use host::host;
pub(crate) use process::process;
pub(super) use recent_units::RecentUnits;
pub(super) use retired::Retired;
pub(super) use troubles::{News, Troubles};
pub(super) use trust_reader::TrustReader;

/// Returns the settings for a report. Those of the state machine are listed beside [`Settings`].
pub(crate) fn settings(config: &Config) -> Settings {
    let Config { broker, link, .. } = config;
    Settings {
        setup: Some(config.setup),
        standby: config.standby.as_ref().map(|file| file.reason),
        servers: broker.common.servers.iter().map(ToString::to_string).collect(),
        monitors: broker.monitors.iter().map(ToString::to_string).collect(),
        broker_tls: broker.tls.is_some(),
        dial: link.dial.iter().map(|(name, at)| (name.clone(), at.to_string())).collect(),
        named_regions: config.naming.names.keys().cloned().collect(),
        named_hosts: named_hosts(config),
        is_only_region: config.is_only_region(),
        common_name: config.naming.common_name,
        intake_bytes_max: config.intake_bytes,
        drain_grace: config.drain_grace,
        accepted_warnings: config.accepted_warnings.clone(),
        separate_teams: config.policy.teams == Teams::Separate,
        ..Settings::from(config.core.clone())
    }
}

fn named_hosts(config: &Config) -> Vec<String> {
    if config.regions.is_some() {
        return Vec::new();
    }
    let names = config.naming.names.get(&config.region).into_iter().flatten();
    // A host whose gateway has a certificate of its own is listed under both names, but counts once.
    let has_longer_name =
        |host: &str| names.clone().any(|name| name.strip_suffix(GATEWAY_SUFFIX) == Some(host));
    names.clone().filter(|name| !name.contains('*') && !has_longer_name(name)).cloned().collect()
}

/// Collects the CAs and keys at the time `now`. If the file with the broker's CAs cannot be
/// read, their list is empty, and the broker's adapter logs the reason.
pub(super) fn trust(
    config: &Config,
    credentials: &Credentials,
    callers: Option<&Callers>,
    vouching: Option<&Vouching>,
    now: UnixTime,
) -> TrustFacts {
    let files = config.broker.tls.as_ref().map(|tls| &tls.files);
    let broker = files.and_then(|files| TrustBundle::from_file(&files.ca).ok());
    let own = files.and_then(|files| files.load().ok());
    let issuer = own.as_ref().and_then(|own| own.issuer(now));
    let names = config.naming.to_names(&config.fabric);
    TrustFacts {
        link: link_cas(credentials.trust()),
        broker: broker.as_ref().map(AuthorityFacts::of_bundle).unwrap_or_default(),
        broker_issuer: issuer.map(AuthorityFacts::from),
        callers: callers.map(caller_facts),
        revoked: credentials.trust().revocations().map(revoked).collect(),
        vouched: vouching.into_iter().flat_map(all_vouched).collect(),
        may_sign_certificates: own
            .iter()
            .chain([credentials])
            .any(Credentials::may_sign_certificates),
        own_names: credentials.leaf().dns_names.clone(),
        shared_cas: credentials.trust().shared_cas(),
        has_region_cas: has_region_cas(credentials.trust()),
        admits_invented_regions: names
            .is_ok_and(|names| credentials.trust().admits_invented_regions(&names)),
    }
}

/// Returns the configured CAs of gateways, and those of the list of regions.
fn link_cas(trust: &TrustBundle) -> Vec<AuthorityFacts> {
    let mut cas = AuthorityFacts::of_bundle(trust);
    let listed: BTreeSet<_> = trust.listed_authorities().map(AuthorityFacts::from).collect();
    let listed: Vec<_> = listed.into_iter().filter(|ca| !cas.contains(ca)).collect();
    cas.extend(listed);
    cas.sort();
    cas
}

fn all_vouched(vouching: &Vouching) -> impl Iterator<Item = VouchedFacts> {
    vouching.settings().callers.iter().map(|callers| {
        let mut facts = vouched(callers, vouching.settings());
        if let Some(template) = &callers.listed {
            let (from, cas): (BTreeSet<_>, Vec<_>) =
                vouching.listed_cas().map(|(region, cas)| (region.clone(), cas)).unzip();
            let cas: BTreeSet<_> = cas.into_iter().flat_map(AuthorityFacts::of_bundle).collect();
            facts.proved_by.authorities = cas.into_iter().collect();
            (facts.from, facts.names) = (from, template.to_string());
        } else if callers.has_listed_cas() {
            let cas = callers.from.iter().flat_map(|region| vouching.cas_of(region));
            let cas: BTreeSet<_> = cas.flat_map(AuthorityFacts::of_bundle).collect();
            facts.proved_by.authorities = cas.into_iter().collect();
        }
        facts
    })
}

fn has_region_cas(trust: &TrustBundle) -> bool {
    trust.listed_authorities().next().is_some()
        || trust.authorities().any(|authority| trust.regions_of(&authority).next().is_some())
}

fn vouched(callers: &VouchedCallers, settings: &Vouch) -> VouchedFacts {
    let bundle = callers.trust.ca.as_ref().and_then(|ca| TrustBundle::from_file(ca).ok());
    VouchedFacts {
        from: callers.from.clone(),
        callers: callers.callers.iter().map(ToString::to_string).collect(),
        names: callers.names.to_string(),
        bypassed_whitelist: settings
            .node_allow
            .clone()
            .filter(|whitelist| callers.bypasses(whitelist)),
        proved_by: CallerFacts {
            authorities: bundle.as_ref().map(AuthorityFacts::of_bundle).unwrap_or_default(),
            issuers: callers.trust.issuers.clone(),
            open_roots: BTreeSet::new(),
            revocation_lists: revocation_lists(bundle.as_ref(), &callers.trust.crl),
        },
    }
}

fn revoked(list: &Revocation) -> RevokedFacts {
    let next_update = list.next_update.map(|time| Duration::from_secs(time.as_secs()));
    RevokedFacts { issuer: list.issuer.clone(), revoked: list.revoked, next_update }
}

pub(super) fn caller_facts(callers: &Callers) -> CallerFacts {
    CallerFacts {
        authorities: callers.authorities().map(AuthorityFacts::of_bundle).unwrap_or_default(),
        issuers: callers.issuers().clone(),
        open_roots: callers.authorities().map(TrustBundle::open_roots).unwrap_or_default(),
        revocation_lists: revocation_lists(callers.authorities(), &callers.trust().crl),
    }
}

/// Returns the subjects of the CAs that have a revocation list in these files.
fn revocation_lists(cas: Option<&TrustBundle>, files: &[PathBuf]) -> Option<BTreeSet<String>> {
    let bundle = cas?.clone().with_revoked(files).ok()?;
    Some(bundle.revocations().map(|list| list.issuer.clone()).collect())
}

pub(super) fn enrolment(vault: &VaultConfig, state: &Enrolment) -> EnrolmentFacts {
    let trouble = state.last_failure.as_ref().map(|trouble| EnrolmentTrouble {
        kind: trouble.kind.to_owned(),
        text: trouble.text.clone(),
        since: trouble.since,
    });
    EnrolmentFacts {
        by: vault.signer(),
        renewals: state.renewals,
        last: state.last,
        next: state.next,
        failures: state.failures,
        trouble,
    }
}
