//! Names the gateways whose nodes would ignore the callers of a region that has just been added.

use std::{collections::BTreeMap, time::Duration};

use antiphon_admin::{
    Report, ReportQuery, Setup,
    regions::{Description, RegionList},
};
use antiphon_core::RegionId;

use super::{files, neighbours};
use crate::{
    output::summary::names,
    source::{admin::AdminConnection, ask_all, gateways},
};

const TIMEOUT: Duration = Duration::from_secs(3);
const INSTALL: &str = "antiphon config new --install --join FILE";

/// Returns the warnings about the regions that a change has added. `own` is the report of the
/// connected gateway. Gateways that do not answer are named among the confirmations.
pub(super) async fn at_gateways(
    asked: &AdminConnection,
    own: &Report,
    before: &RegionList,
    after: &RegionList,
) -> Vec<String> {
    let added: Vec<_> =
        after.members().filter(|(region, _)| before.member_description(region).is_none()).collect();
    if added.is_empty() {
        return Vec::new();
    }
    let asking = ask_all(asked, gateways(own, None), |asked, target| async move {
        asked.ask(&target, &ReportQuery, TIMEOUT).await
    });
    let (mut reports, _): (Vec<Report>, _) = asking.await.unwrap_or_default();
    reports.sort_by(|report, other| report.core.gateway.cmp(&other.core.gateway));
    let mut warnings = Vec::new();
    for (region, description) in added {
        let mut by_cure = BTreeMap::<_, Vec<_>>::new();
        for report in reports.iter().filter(|report| ignores(report, region, description)) {
            by_cure.entry(cure(report)).or_default().push(&report.core.gateway);
        }
        warnings.extend(by_cure.into_iter().filter_map(|(cure, gateways)| {
            let gateways = names(gateways)?;
            Some(format!(
                "the callers of {region} are not vouched for at {gateways}: {cure} (warning)"
            ))
        }));
    }
    warnings
}

/// Returns a note for a list in a file, which does not show what its gateways vouch for.
pub(super) fn in_file(list: &RegionList, region: &RegionId) -> Option<String> {
    let callers = files::all_cas(list.latest_description(region)?.callers_ca.as_ref()?);
    let others = neighbours::others(list, region).filter(|(_, other)| {
        let theirs = files::all_cas(other.callers_ca.as_ref().unwrap_or(&other.ca));
        !callers.iter().all(|ca| theirs.contains(ca))
    });
    let others = names(others.map(|(name, _)| name))?;
    Some(format!(
        "note: the callers of {region} have another CA than {others}. Unless the gateways there \
         vouch for all listed regions, run on each, with this list: {INSTALL}"
    ))
}

/// Returns true if the nodes of a gateway's region do not know the CA of a region's callers, and the
/// gateway does not vouch for them.
fn ignores(Report { core, daemon, .. }: &Report, region: &RegionId, of: &Description) -> bool {
    let trust = &daemon.trust;
    let is_known = |ca: String| trust.broker.iter().any(|known| known.fingerprint == ca);
    let callers = files::all_cas(of.callers_ca.as_deref().unwrap_or_default());
    let mut entries = trust.vouched.iter();
    core.region != *region
        && !core.spokes.separates(&core.region, region)
        // Without TLS to the broker, the nodes' CA is not known.
        && !trust.broker.is_empty()
        && !callers.iter().map(ToString::to_string).all(is_known)
        && !entries.any(|entry| entry.from.contains(region) || entry.names.contains("{region}"))
}

fn cure(report: &Report) -> String {
    match report.daemon.settings.setup() {
        Setup::Installer => format!("copy the join file to each, and run there as root: {INSTALL}"),
        Setup::Chart | Setup::Manual => {
            "add [[vouch.callers]] with from = \"listed\", and run antiphon gateway reload: see \
             docs/reference/vouching.md"
                .to_owned()
        }
    }
}
