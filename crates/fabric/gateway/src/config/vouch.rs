//! The section `[vouch]`: the callers of other regions for whom this region signs, the keys that it
//! signs with, and the names that our nodes see.

mod names;

use std::{collections::BTreeSet, path::Path, sync::Arc, time::Duration};

use antiphon_config::Table;
use antiphon_core::{RegionId, policy::Pattern};
use antiphon_identity::{CredentialFiles, OtherCas, vouch::NameTemplate};
use serde::{Deserialize, de::IgnoredAny};

use super::{
    VOUCH_TTL_MAX_DEFAULT,
    files::Files,
    policy::{self, caller_trust},
    selectors::{CallerIds, complete_caller, unmatched_caller},
};
use crate::credentials::{
    callers::CallerTrust,
    vouch::{DelegatorFiles, RegionTemplate, Vouch, VouchedCallers, Vouching},
};

/// The shortest ttl that Choria's nodes accept in protocol v1.
const TTL_MAX_MIN: Duration = Duration::from_secs(30);

#[derive(Deserialize)]
#[serde(untagged, expecting = "expected \"listed\" or a list of regions")]
enum Origin {
    Listed(Listed),
    Regions(Vec<String>),
}

#[derive(Deserialize)]
#[serde(rename_all = "lowercase")]
enum Listed {
    Listed,
}

/// The region that vouches.
#[derive(Clone, Copy)]
struct OwnRegion<'a> {
    /// `None` if the configured name is invalid.
    name: Option<&'a RegionId>,
    has_list: bool,
}

/// Reads the section and the files that it names. `nodes_ca` is the default for the CA of our
/// nodes: the CA of the broker's certificates, which is the same one in Choria.
pub(super) fn vouch(
    root: &Table<'_>,
    region: Option<&RegionId>,
    nodes_ca: Option<&Path>,
    files: &Files,
) -> Option<Arc<Vouching>> {
    let table = root.table("vouch").optional()?;
    let before = table.problem_count();
    if !signs_v1(&table) && !table.has("signer") {
        table.problem("", "needs certificate and key (protocol v1) or signer (protocol v2)");
    }
    let entries = table.tables("callers");
    if entries.is_empty() {
        let reason = "is missing: add a [[vouch.callers]] entry for the callers to vouch for";
        table.problem("callers", reason);
    }
    let too_short = "must be at least 30s, because nodes reject requests with a shorter ttl";
    let ttl_max = table.duration("ttl_max").check(|ttl| *ttl >= TTL_MAX_MIN, too_short);
    let own = OwnRegion { name: region, has_list: root.has("regions") };
    let vouch = Vouch {
        tls: certificate(&table, nodes_ca, files),
        node_privileged: table.texts("node_privileged").optional(),
        node_allow: table.texts("node_allow").optional(),
        signer: table.table("signer").optional().and_then(|table| signer(&table, files)),
        rate: table.get("rate").try_map(policy::rate).optional(),
        ttl_max: ttl_max.or(VOUCH_TTL_MAX_DEFAULT),
        callers: entries.iter().filter_map(|entry| callers(entry, &table, own, files)).collect(),
    };
    match vouch.callers.iter().filter(|callers| callers.listed.is_some()).count() {
        0 => {}
        1 if own.has_list => {}
        1 => table.problem("callers", "from = \"listed\" needs a list: add [[regions.signers]]"),
        _ => table.problem("callers", "only one entry may have from = \"listed\""),
    }
    if table.problem_count() > before {
        return None;
    }
    names::check(&vouch.callers, &table);
    Vouching::load(vouch).map_err(|problems| problems.report(root)).ok().map(Arc::new)
}

/// Returns true if the section has keys to sign requests of protocol v1.
fn signs_v1(section: &Table<'_>) -> bool {
    section.has("certificate") || section.has("key")
}

fn certificate(
    table: &Table<'_>,
    nodes_ca: Option<&Path>,
    files: &Files,
) -> Option<CredentialFiles> {
    if !signs_v1(table) {
        // These keys are known, but have no effect.
        drop(["certificate", "key", "ca"].map(|name| table.text(name)));
        return None;
    }
    let [certificate, key, ca] = ["certificate", "key", "ca"].map(|name| files.file(table, name));
    let ca = match nodes_ca {
        Some(default) => Some(ca.or(default)),
        None => ca.required(),
    };
    let [certificate, key] = [certificate, key].map(|file| file.required());
    let own = CredentialFiles::new(certificate?, key?, ca?);
    Some(CredentialFiles { key_access: files.key_access, ..own })
}

fn signer(table: &Table<'_>, files: &Files) -> Option<DelegatorFiles> {
    let [token, seed] = ["token", "seed"].map(|name| table.renewable_file(name).required());
    let issuer = table.text("issuer").optional();
    Some(DelegatorFiles { token: token?, seed: seed?, issuer, key_access: files.key_access })
}

/// Reads one `[[vouch.callers]]` entry of a section.
fn callers(
    entry: &Table<'_>,
    section: &Table<'_>,
    own: OwnRegion<'_>,
    files: &Files,
) -> Option<VouchedCallers> {
    let (from, is_listed): (BTreeSet<RegionId>, _) = match entry.get("from").required() {
        Some(Origin::Listed(Listed::Listed)) => (BTreeSet::new(), true),
        Some(Origin::Regions(names)) => (entry.parse_all("from", &names), false),
        None => (BTreeSet::new(), false),
    };
    if own.name.is_some_and(|region| from.contains(region)) {
        entry.problem("from", "contains our own region, whose callers our nodes accept anyway");
    }
    let patterns: Vec<Pattern> = entry.each("callers").required().unwrap_or_default();
    if is_listed {
        let template: Option<RegionTemplate> = entry.parsed("as").required();
        let trust = listed_trust(entry, section);
        let names = entry.keep("as", template.as_ref()?.of("REGION"))?;
        let callers = with_whole_ids(patterns);
        return Some(VouchedCallers { from, trust, callers, names, listed: template, token: None });
    }
    let has_keys = ["ca", "issuers", "trusted_signers"].into_iter().any(|key| entry.has(key));
    if own.has_list && !has_keys {
        return callers_with_listed_cas(entry, section, from, patterns);
    }
    let names = entry.parsed("as").required();
    let token = entry.renewable_file("token").optional();
    let trust = caller_trust(entry, files);
    if trust.ca.is_some() && !signs_v1(section) {
        entry.problem("ca", "needs [vouch] certificate and key, to sign for these callers");
    }
    let ids = CallerIds::from(&trust);
    let patterns = match ids {
        CallerIds::Certificates(_) => with_whole_ids(patterns),
        CallerIds::Any => patterns,
    };
    for reason in patterns.iter().filter_map(|pattern| unmatched_caller(pattern, &ids)) {
        entry.warn("callers", reason);
    }
    let callers =
        VouchedCallers { from, trust, callers: patterns, names: names?, listed: None, token };
    if callers.speaks_v2() && !section.has("signer") {
        entry.problem("issuers", "needs [vouch] signer, to sign for these callers");
    }
    if callers.speaks_v2() && !entry.has("token") {
        let reason = "is missing: a token of our own issuer, whose rights these callers get";
        entry.problem("token", reason);
    }
    Some(callers)
}

/// Reads the rest of an entry that names its regions, and leaves their CAs to the list.
fn callers_with_listed_cas(
    entry: &Table<'_>,
    section: &Table<'_>,
    from: BTreeSet<RegionId>,
    patterns: Vec<Pattern>,
) -> Option<VouchedCallers> {
    let trust = listed_trust(entry, section);
    let names: NameTemplate = entry.parsed("as").required()?;
    if from.len() > 1 && !names.keeps_ids() {
        let reason = "gives callers from different regions the same name: write an entry for each \
                      region, or use {id} if they are the same people";
        entry.problem("as", reason);
    }
    let callers = with_whole_ids(patterns);
    Some(VouchedCallers { from, trust, callers, names, listed: None, token: None })
}

/// Reads the rules for callers whose CAs are in the list of regions.
fn listed_trust(entry: &Table<'_>, section: &Table<'_>) -> CallerTrust {
    for key in ["ca", "crl", "issuers", "trusted_signers", "token"] {
        if entry.get::<IgnoredAny>(key).optional().is_some() {
            entry
                .problem(key, "cannot be used in this entry: the list has the CAs and revocations");
        }
    }
    if !signs_v1(section) {
        entry.problem("from", "needs [vouch] certificate and key, to sign for these callers");
    }
    CallerTrust {
        other_cas: OtherCas::Rejected,
        allow: entry.texts("allow").optional(),
        privileged: entry.texts("privileged").optional(),
        ..CallerTrust::default()
    }
}

/// Puts `choria=` before the patterns that have only the name of a certificate.
fn with_whole_ids(patterns: Vec<Pattern>) -> Vec<Pattern> {
    let complete = |pattern: Pattern| complete_caller(pattern.as_str()).parse().unwrap_or(pattern);
    patterns.into_iter().map(complete).collect()
}
