//! `antiphon identity dependents`: what still depends on a CA, at every gateway.

use std::collections::BTreeSet;

use antiphon_admin::{AuthorityFacts, CaSetting, Report, Use};
use antiphon_core::{GatewayId, RegionId};
use schemars::JsonSchema;
use serde::Serialize;

use super::certificates;
use crate::{
    output::table::{Cell, Column, Table, Tone},
    source::archive::{Archive, Silent},
};

/// The certificates and settings of gateways that depend on some CAs.
#[derive(Debug, Serialize, JsonSchema)]
#[serde(tag = "schema", rename = "antiphon.ca-dependents.v1")]
pub struct Document<'a> {
    /// The subjects of the CAs.
    cas: BTreeSet<&'a str>,
    /// True if every gateway was looked at, and none needs the CAs. Brokers, nodes and clients are
    /// not looked at.
    pub removable: bool,
    /// The certificates and settings, ordered by gateway.
    dependents: Vec<Dependent<'a>>,
    /// The gateways that did not answer.
    pub silent: &'a [Silent],
    /// The gateways with a certificate whose CA is not known: they run 0.1.0, or their files do not
    /// contain that CA.
    pub uncertain: Vec<&'a GatewayId>,
}

/// One certificate or setting.
#[derive(Debug, Serialize, JsonSchema)]
struct Dependent<'a> {
    /// The gateway.
    gateway: &'a GatewayId,
    /// Its region.
    region: &'a RegionId,
    /// The certificate with its file, or the setting, for people.
    what: String,
    /// The way in which it depends on the CAs.
    dependency: Dependency,
}

/// The way in which something depends on a CA.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
enum Dependency {
    /// The CA is above this certificate.
    Issued,
    /// The setting has no other valid CA.
    OnlyCa,
    /// The setting has another valid CA too.
    Trusted,
}

/// Finds what depends on these CAs in the reports of all gateways.
pub fn document<'a>(cas: &'a [AuthorityFacts], archive: &'a Archive) -> Document<'a> {
    let reports = archive.reports.iter();
    let dependents: Vec<_> = reports.clone().flat_map(|report| of_gateway(cas, report)).collect();
    let uncertain = reports
        .filter(|report| report.daemon.certificates.iter().any(|own| own.issuers.is_empty()));
    let uncertain: Vec<_> = uncertain.map(|report| &report.core.gateway).collect();
    let unneeded = dependents.iter().all(|one| one.dependency == Dependency::Trusted);
    Document {
        cas: cas.iter().map(|ca| ca.name.as_str()).collect(),
        removable: unneeded && archive.silent.is_empty() && uncertain.is_empty(),
        dependents,
        silent: &archive.silent,
        uncertain,
    }
}

fn of_gateway<'a>(cas: &[AuthorityFacts], report: &'a Report) -> Vec<Dependent<'a>> {
    let is_old = |ca: &AuthorityFacts| cas.iter().any(|old| old.fingerprint == ca.fingerprint);
    let Report { core, daemon, .. } = report;
    let issued = daemon.certificates.iter().filter(|own| match own.of {
        _ if !own.issuers.is_empty() => own.issuers.iter().any(is_old),
        Use::Link => cas.iter().any(|old| old.name == daemon.certificate.issuer),
        Use::Broker => daemon.trust.broker_issuer.as_ref().is_some_and(is_old),
        Use::Monitor | Use::Admin | Use::Vouch => false,
    });
    let issued = issued.map(|own| {
        let what = if own.of == Use::Vouch {
            format!("privileged certificate of [vouch], {}", own.file)
        } else {
            format!("certificate for {}, {}", certificates::name(own.of), own.file)
        };
        (what, Dependency::Issued)
    });
    let trusting = report.ca_settings().filter(|(_, trusted)| trusted.iter().any(is_old));
    let trusting = trusting.map(|(setting, trusted): (CaSetting<'_>, _)| {
        let has_other = trusted.iter().any(|ca| !is_old(ca) && ca.not_after > report.at);
        let dependency = if has_other { Dependency::Trusted } else { Dependency::OnlyCa };
        (certificates::setting(setting), dependency)
    });
    let (gateway, region) = (&core.gateway, &core.region);
    let all = issued.chain(trusting);
    all.map(|(what, dependency)| Dependent { gateway, region, what, dependency }).collect()
}

/// Returns one row for each certificate and setting.
pub fn rows(document: &Document<'_>) -> Table {
    let columns = ["GATEWAY", "REGION", "WHAT", "TO DO"].map(Column::words).into();
    let row = |Dependent { gateway, region, what, dependency }: &Dependent<'_>| {
        let to_do = match dependency {
            Dependency::Issued => Cell::from("renew it with the new CA").tone(Tone::Problem),
            Dependency::OnlyCa => {
                Cell::from("add the new CA: there is no other").tone(Tone::Problem)
            }
            Dependency::Trusted => Cell::from("remove the old CA in the last round"),
        };
        vec![gateway.as_str().into(), region.as_str().into(), what.as_str().into(), to_do]
    };
    let rows = document.dependents.iter().map(row);
    Table::new(columns).or_say("no gateway that answered uses this CA").with_rows(rows)
}
