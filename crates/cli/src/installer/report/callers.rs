//! The callers of other CAs that the configuration admits, and the names that the nodes see.

use antiphon_gateway::{
    config::{Config, Teams},
    vouch::VouchedCallers,
};

use crate::{
    installer::{
        AGAIN,
        folder::crl_name,
        plan::Plan,
        read::{
            peer_ca::{EXPORT, PeerCa},
            site::Found,
        },
    },
    output::human,
};

/// The caller in examples.
const ALICE: &str = "choria=alice.mcollective";

fn entries(config: &Config) -> impl Iterator<Item = &VouchedCallers> {
    config.vouch.iter().flat_map(|vouching| &vouching.settings().callers)
}

fn whitelist(plan: &Plan<'_>) -> Option<Found<Vec<String>>> {
    plan.peering.as_ref()?.site.choria.allowed_users()
}

/// Returns a paragraph for each entry of `[[vouch.callers]]`.
pub(super) fn describe(plan: &Plan<'_>, config: &Config) -> Vec<String> {
    let describe = |entry| format!("{}\n{}", admission(plan, config, entry), naming(config, entry));
    let mut paragraphs: Vec<_> = entries(config).map(describe).collect();
    if let Some(last) = paragraphs.last_mut() {
        *last += &format!(
            "\nTo admit others, such as Foreman, add their names to both callers and allow of \
             [[vouch.callers]] in {}: see docs/certificates.md#admit-other-callers",
            config.file.display()
        );
    }
    paragraphs
}

fn admission(plan: &Plan<'_>, config: &Config, entry: &VouchedCallers) -> String {
    let regions = if entry.listed.is_some() {
        "the listed regions".to_owned()
    } else {
        human::list(&entry.from)
    };
    let file = config.file.display();
    let allowed = match (&entry.trust.allow, whitelist(plan)) {
        (Some(patterns), Some(found)) if *patterns == found.value => {
            format!("{}  (certname_whitelist in {})", human::list(patterns), found.source)
        }
        (Some(patterns), _) => format!("{}  (allow in {file})", human::list(patterns)),
        (None, _) => r"\.mcollective$, \.choria$  (Choria's default certname_whitelist)".to_owned(),
    };
    format!(
        "The gateway vouches for callers of {regions} who match both of these lines:\n  \
         {}  (callers in {file})\n  {allowed}",
        human::list(&entry.callers)
    )
}

fn naming(config: &Config, entry: &VouchedCallers) -> String {
    if entry.names.keeps_ids() {
        return format!(
            "They keep their names, so the nodes' policies need no change. A caller from there gets \
             all the rights of the caller with the same name in {}.",
            config.region
        );
    }
    let example = match entry.callers.first() {
        Some(pattern) if !pattern.matches(ALICE) => pattern.as_str(),
        Some(_) | None => ALICE,
    };
    let renamed = entry.names.fill(example);
    format!(
        "Unless an earlier entry matches, they are renamed: the nodes here see {example} as {renamed}. \
         To allow this caller, add a line to mcollective::site_policies in Hiera:\n  \
         - {{action: allow, callers: \"{renamed}\", actions: \"*\", facts: \"*\", classes: \"*\"}}"
    )
}

/// Returns a warning for each way in which callers pass a guard.
pub(super) fn warnings(plan: &Plan<'_>, config: &Config) -> Vec<String> {
    let mut warnings = Vec::new();
    for entry in entries(config).filter(|entry| entry.names.keeps_ids()) {
        let callers =
            format!("the callers {} of {}", human::list(&entry.callers), human::list(&entry.from));
        if config.policy.teams == Teams::Separate {
            warnings.push(format!(
                "{callers} keep their names although the teams are separate, because their entry in \
                 [[vouch.callers]] was written by hand: change its as = \"{{id}}\""
            ));
        }
        if let (None, Some(found)) = (&entry.trust.allow, whitelist(plan))
            && entry.bypasses(&found.value)
        {
            warnings.push(format!(
                "{callers} need not match certname_whitelist in {}: to require that, run {AGAIN} --apply-whitelist",
                found.source
            ));
        }
    }
    let peers = plan.peering.iter().flat_map(|peering| &peering.peer_cas);
    warnings.extend(peers.filter_map(|peer| revocation_warning(plan, config, peer)));
    warnings
}

fn revocation_warning(plan: &Plan<'_>, config: &Config, peer: &PeerCa) -> Option<String> {
    let region = &peer.region;
    let file = plan.folder.file(&crl_name(region));
    if plan.has_list() {
        return peer.brings_crl.then(|| {
            format!(
                "--peer-ca {region}: this CRL revokes no caller whose CA comes from the list of regions: \
                 put it there with antiphon region revoke {region} --crl {}",
                file.display()
            )
        });
    }
    if !peer.uncovered.is_empty() {
        return Some(format!(
            "--peer-ca {region}: there is no CRL of {}, so certificates that it has revoked are accepted \
             here. This prints a file with it on that Puppet Server: {EXPORT}",
            human::list(&peer.uncovered)
        ));
    }
    let unchecked = entries(config).find(|entry| {
        entry.from.contains(region) && entry.trust.ca.is_some() && entry.trust.crl.is_empty()
    })?;
    Some(format!(
        "the callers {} of {region} are accepted even if they are revoked: add {} to crl of their entry \
         in [[vouch.callers]]",
        human::list(&unchecked.callers),
        file.display()
    ))
}
