//! Compares the description of a region with those of the other regions.

use std::collections::{BTreeMap, BTreeSet};

use antiphon_admin::regions::{Description, Digest, RegionList, bundle};
use antiphon_core::{GatewayId, RegionId};
use anyhow::anyhow;

use super::{describe::default_name, files};
use crate::{
    Failure,
    output::{human, screen::message, text::clean_line},
};

/// The most earlier CAs that a description remembers. The oldest ones go.
const FORMER_CAS_MAX: usize = 64;

/// Returns the description with which a region can be listed beside the others. Only what is new in
/// it is checked, so that an earlier mistake holds up no repair.
pub(super) fn fit(
    list: &RegionList,
    region: &RegionId,
    mut description: Description,
) -> Result<Description, Failure> {
    let is_listed = list.latest_description(region).is_some();
    if let Some(twin) = list.region_differing_only_in_case(region).filter(|_| !is_listed) {
        return Err(Failure::usage(anyhow!("{region} differs from region {twin} only in case")));
    }
    let none = Description::default();
    let before =
        list.latest_description(region).filter(|_| !list.is_removed(region)).unwrap_or(&none);
    require_own_hosts(list, region, &(&hosts(&description) - &hosts(before)))?;
    let new = description.gateways.keys().filter(|name| !before.gateways.contains_key(*name));
    for name in new.cloned().collect::<Vec<_>>() {
        find_own_name(list, region, &mut description, &name)?;
    }
    for (ca, others) in shared_cas(list, region, &description) {
        message(format_args!(
            "the CA {} of {region} can also issue certificates for {} (warning)",
            clean_line(&ca),
            human::list(others)
        ));
    }
    description.former_cas =
        former_cas(list.latest_description(region).unwrap_or(&none), &description);
    Ok(description)
}

/// Returns the issuing CAs of a description that other members trust too, by subject.
pub(super) fn shared_cas<'a>(
    list: &'a RegionList,
    region: &'a RegionId,
    description: &Description,
) -> BTreeMap<String, BTreeSet<&'a RegionId>> {
    let texts = |of: &Description| -> BTreeSet<String> {
        of.callers_ca.iter().chain([&of.ca]).cloned().collect()
    };
    let mut ours = Vec::new();
    for (pem, cas) in texts(description).iter().filter_map(|pem| Some((pem, bundle(pem)?))) {
        let issuing = files::issuing_cas(pem);
        let issuing = cas.authorities().filter(|ca| issuing.contains(&ca.fingerprint));
        ours.extend(issuing.map(|ca| (ca.name.to_owned(), cas.lineage_below(ca.fingerprint))));
    }
    let mut shared = BTreeMap::<_, BTreeSet<_>>::new();
    for (other, theirs) in others(list, region) {
        for cas in texts(theirs).iter().chain([&theirs.issuers]).filter_map(|pem| bundle(pem)) {
            for (name, _) in ours.iter().filter(|(_, lineage)| cas.accepts(lineage)) {
                shared.entry(name.clone()).or_default().insert(other);
            }
        }
    }
    shared
}

/// Returns the other regions that are members, or will be once their entries are signed.
pub(super) fn others<'a>(
    list: &'a RegionList,
    region: &'a RegionId,
) -> impl Iterator<Item = (&'a RegionId, &'a Description)> {
    let others = list.regions().filter(move |other| *other != region && !list.is_removed(other));
    others.filter_map(|other| Some((other, list.latest_description(other)?)))
}

/// Returns the DNS names of a region's gateways in lower case, without patterns.
fn hosts(description: &Description) -> BTreeSet<String> {
    description.host_names().filter(|it| !it.contains('*')).map(str::to_ascii_lowercase).collect()
}

/// Fails if another region has one of these hosts, because gateways could not tell the two apart.
fn require_own_hosts(
    list: &RegionList,
    region: &RegionId,
    ours: &BTreeSet<String>,
) -> Result<(), Failure> {
    for (other, theirs) in others(list, region) {
        if let Some(host) = hosts(theirs).intersection(ours).next() {
            return Err(Failure::usage(anyhow!("{host} is a gateway of region {other} already")));
        }
    }
    Ok(())
}

/// Puts the region in front of a gateway's default name if another region has that name. Fails for
/// any other name that is taken, because two gateways of one name never link.
fn find_own_name(
    list: &RegionList,
    region: &RegionId,
    description: &mut Description,
    name: &GatewayId,
) -> Result<(), Failure> {
    let holder = |name: &GatewayId| {
        others(list, region).find(|(_, theirs)| theirs.gateways.contains_key(name))
    };
    let Some((other, _)) = holder(name) else { return Ok(()) };
    let host = description.gateways.get(name).and_then(|listed| listed.host.as_deref());
    let is_default = host.and_then(default_name).as_ref() == Some(name);
    let longer = format!("{region}-{name}").parse::<GatewayId>().ok().filter(|longer| {
        is_default && holder(longer).is_none() && !description.gateways.contains_key(longer)
    });
    let Some(longer) = longer else {
        let text = format!(
            "region {other} has a gateway {name}: give the one in {region} a different name"
        );
        return Err(Failure::usage(anyhow!(text)));
    };
    message(format_args!(
        "region {other} has a gateway {name}, so the one in {region} is named {longer}"
    ));
    let listed = description.gateways.remove(name).unwrap_or_default();
    description.gateways.insert(longer, listed);
    Ok(())
}

/// Returns the CAs that a region had before, and no longer has. Those in a request do not count.
fn former_cas(before: &Description, after: &Description) -> Vec<Digest> {
    let cas = |description: &Description| -> Vec<Digest> {
        let cas = bundle(&description.ca);
        let all = cas.iter().flat_map(|cas| cas.authorities());
        all.map(|ca| Digest(*ca.fingerprint.as_bytes())).collect()
    };
    let mut seen: BTreeSet<_> = cas(after).into_iter().collect();
    let earlier = cas(before).into_iter().chain(before.former_cas.iter().copied());
    earlier.filter(|ca| seen.insert(*ca)).take(FORMER_CAS_MAX).collect()
}
