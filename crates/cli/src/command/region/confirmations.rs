//! Waits until gateways have stored a change, and names those that have not.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
    time::Duration,
};

use antiphon_admin::{
    Report,
    regions::{RegionList, RegionsQuery, RegionsView, SignedEntry},
};
use antiphon_core::{GatewayId, RegionId, Snapshot};
use tokio::time::{Instant, sleep};

use super::keys;
use crate::{
    Exit, Failure,
    output::{human, screen::message},
    source::{absence, admin::AdminConnection, ask_all, patience, target::Target},
};

/// The time for one answer, before the round trips of a slow line are added.
const TIMEOUT: Duration = Duration::from_secs(3);
/// The first pause before gateways are asked again. It doubles up to [`PAUSE_MAX`].
const PAUSE_MIN: Duration = Duration::from_millis(100);
const PAUSE_MAX: Duration = Duration::from_secs(1);

/// The entries that gateways have to confirm.
pub(super) struct Expected {
    pub(super) entries: Vec<SignedEntry>,
    /// The running gateways whose certificates a CRL among the entries revokes.
    pub(super) shut_out: BTreeSet<GatewayId>,
}

/// The state of a change at one gateway.
#[derive(Clone, Debug, PartialEq, Eq)]
enum Progress {
    Confirmed,
    /// It may still confirm. The text is the reason why it has not.
    Pending(String),
    /// It will not apply the change, for this reason.
    Refuses(String),
}

/// Returns the gateways that must confirm a change from `before` to `after`.
///
/// These include listed gateways that the connected one has not heard of, because they may be cut
/// off. Those that the change adds do not run yet, and those that it shuts out cannot answer.
pub(super) fn targets(
    report: &Report,
    before: &RegionList,
    after: &RegionList,
    refused: &BTreeSet<RegionId>,
) -> Vec<Target> {
    let later = listed(after);
    let earlier = listed(before);
    let known = report.core.gateways.iter().map(|member| (&member.gateway, &member.region));
    let mut all: BTreeMap<&GatewayId, &RegionId> =
        earlier.clone().into_iter().chain(known).collect();
    all.retain(|gateway, region| {
        let is_delisted = earlier.contains_key(gateway) && !later.contains_key(gateway);
        let is_revoked = after.all_revoked(region).gateways.contains(*gateway);
        !(is_delisted || is_revoked || after.is_removed(region) || refused.contains(*region))
    });
    all.insert(&report.core.gateway, &report.core.region);
    let target = |(gateway, region): (&GatewayId, &RegionId)| Target {
        gateway: gateway.clone(),
        region: region.clone(),
    };
    all.into_iter().map(target).collect()
}

/// Returns the gateways of members, and of regions that have lapsed.
fn listed(list: &RegionList) -> BTreeMap<&GatewayId, &RegionId> {
    let regions = list.regions().filter(|region| !list.is_removed(region));
    let members = regions.filter_map(|region| Some((region, list.latest_description(region)?)));
    members.flat_map(|(region, it)| it.gateways.keys().map(move |id| (id, region))).collect()
}

/// Asks gateways until all have confirmed the entries, or until `limit` has passed. Those of regions
/// that are away or have never joined are only named, as are those that a CRL shuts out. Shows the
/// result, and returns its exit code.
pub(super) async fn wait(
    asked: &AdminConnection,
    core: &Snapshot,
    mut waiting: Vec<Target>,
    expected: Expected,
    limit: Duration,
) -> Result<Exit, Failure> {
    let begun = Instant::now();
    let expected = Arc::new(expected);
    let regions: BTreeSet<_> = expected.entries.iter().map(|signed| &signed.entry.region).collect();
    let region = regions.first().filter(|_| regions.len() == 1).map(|region| (*region).clone());
    let away = core.away();
    let is_off =
        |it: &mut Target| away.contains(&it.region) || core.never_joined.contains(&it.region);
    let off: Vec<Target> = waiting.extract_if(.., is_off).collect();
    // Whether such a gateway answers before its links close is a race, which must not decide the result.
    let is_shut_out =
        |it: &mut Target| it.gateway != core.gateway && expected.shut_out.contains(&it.gateway);
    let revoked = || Progress::Pending("the CRL revokes its certificate".to_owned());
    let mut results: BTreeMap<_, _> =
        waiting.extract_if(.., is_shut_out).map(|it| (it.gateway, revoked())).collect();
    let mut pause = PAUSE_MIN;
    loop {
        let (answers, silent) = ask_all(asked, waiting.clone(), |asked, target| {
            let timeout =
                patience::with_travel(TIMEOUT, patience::first_hop(core, &target.gateway));
            let query = RegionsQuery { region: region.clone(), entries: false };
            let expected = Arc::clone(&expected);
            async move {
                let answer = asked.ask(&target, &query, timeout).await?;
                Ok(answer.map(|answer| (target.gateway, progress(&answer.content, &expected))))
            }
        })
        .await?;
        results.extend(answers);
        results.extend(silent.into_iter().map(|it| (it.gateway, Progress::Pending(it.reason))));
        waiting.retain(|target| matches!(results.get(&target.gateway), Some(Progress::Pending(_))));
        if waiting.is_empty() || begun.elapsed() >= limit {
            if !off.is_empty() {
                absence::lines(core).iter().for_each(message);
            }
            return Ok(conclude(&results, off.len()));
        }
        sleep(pause).await;
        pause = PAUSE_MAX.min(pause * 2);
    }
}

fn progress(view: &RegionsView, Expected { entries, .. }: &Expected) -> Progress {
    let Some(settings) = &view.settings else {
        return Progress::Refuses("it uses no list: add [regions] to its file".to_owned());
    };
    let is_confirmed = |signed: &SignedEntry| {
        // A gateway may drop signatures of other keys than its own, and may hold an admission that
        // does not count there.
        let mut own = signed.clone();
        own.sealed
            .signatures
            .retain(|key, _| settings.signers.iter().any(|it| it.keys.contains(key)));
        let is_lapsed = signed.is_admission()
            && view.regions.iter().any(|status| status.unsigned.contains(&signed.id));
        view.confirms(&own) && !is_lapsed
    };
    let mut missing = entries.iter().filter(|signed| !is_confirmed(signed)).peekable();
    if missing.peek().is_none() {
        return Progress::Confirmed;
    }
    match missing.find_map(|signed| keys::refusal(&settings.signers, signed)) {
        Some(reason) => Progress::Refuses(format!("in its file, {reason}")),
        None if view.stored => Progress::Pending("the change has not reached it".to_owned()),
        None => Progress::Pending("it has not stored its list: see its antiphon status".to_owned()),
    }
}

fn conclude(results: &BTreeMap<GatewayId, Progress>, unasked: usize) -> Exit {
    let mut exit = if unasked == 0 { Exit::Good } else { Exit::Unanswered };
    let mut confirmed = 0;
    for (gateway, progress) in results {
        match progress {
            Progress::Confirmed => confirmed += 1,
            Progress::Pending(reason) => {
                message(format_args!("{gateway}: has not confirmed the change: {reason}"));
                exit = exit.max(Exit::Unanswered);
            }
            Progress::Refuses(reason) => {
                message(format_args!("{gateway}: does not apply the change: {reason}"));
                exit = exit.max(Exit::Problem);
            }
        }
    }
    let all = human::count((results.len() + unasked) as u64, "gateway");
    let later = "; one that is cut off or down applies it when it has a link again. If it cannot \
                 link with its own list, run antiphon region apply there";
    let later = if exit == Exit::Unanswered { later } else { "" };
    message(format_args!("confirmed by {confirmed} of {all}{later}"));
    exit
}
