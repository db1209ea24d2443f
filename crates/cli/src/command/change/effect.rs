//! Finds out whether an operator's order stops anything, because a name in it may be mistyped.

use std::{collections::BTreeSet, time::Duration};

use antiphon_admin::{Answer, Report};
use antiphon_core::{RegionId, RequestView, RequestsQuery, RequestsView, Stop, policy::Pattern};
use antiphon_gateway::config::complete_caller;

use crate::{
    output::human,
    source::{admin::AdminConnection, archive::Silent, ask_all, siblings},
    suggest::did_you_mean,
};

/// The greatest number of recent requests of one gateway that are searched for a halted caller.
const RECENT_MAX: usize = 1000;
/// The greatest number of similar callers in the note that a halted caller was not found.
const SIMILAR_MAX: usize = 5;
/// The time that the other gateways of the region may take to answer.
const PATIENCE: Duration = Duration::from_secs(2);

/// Returns notes if an order that was just given seems to stop nothing. The order stays in force,
/// because an emergency stop must not depend on what the gateway knows at the moment.
pub(super) async fn notes(asked: &mut AdminConnection, stop: &Stop) -> Vec<String> {
    // An operator who may give orders may lack the right to read.
    let Ok(report) = asked.report().await else { return Vec::new() };
    match stop {
        Stop::Caller { caller } => {
            unseen_caller(asked, &report, caller).await.into_iter().collect()
        }
        Stop::Collective { collective } => {
            unknown_collective(&report, collective.as_str()).into_iter().collect()
        }
        Stop::Pair { one, other } => {
            [one, other].into_iter().filter_map(|region| unknown_region(&report, region)).collect()
        }
        Stop::Link { with } if report.core.links.iter().all(|link| link.region != *with) => {
            vec![format!("{} has no link with region {with} at the moment", report.core.gateway)]
        }
        Stop::Link { .. } | Stop::Forwarding { .. } => Vec::new(),
    }
}

/// Returns a text if the gateway knows no region of this name.
pub(super) fn unknown_region(report: &Report, region: &RegionId) -> Option<String> {
    let known = report.core.regions.iter().map(|view| view.region.as_str());
    let hint = did_you_mean(region.as_str(), known.clone());
    let is_known = known.clone().any(|name| name == region.as_str());
    let (gateway, known) = (&report.core.gateway, human::list(known));
    (!is_known).then(|| format!("{gateway} does not know region {region}; it knows {known}{hint}"))
}

fn unknown_collective(report: &Report, collective: &str) -> Option<String> {
    let regions = report.core.regions.iter();
    let known = regions.flat_map(|view| view.collectives.iter().chain(&view.observed));
    let known: BTreeSet<&str> = known.map(String::as_str).collect();
    let hint = did_you_mean(collective, known.iter().copied());
    (!known.contains(collective)).then(|| format!("no known region exports {collective}{hint}"))
}

/// Searches the recent requests of all gateways of the region, because each request reaches only
/// one of them.
async fn unseen_caller(
    asked: &mut AdminConnection,
    report: &Report,
    halted: &Pattern,
) -> Option<String> {
    let wanted = RequestsQuery { limit: RECENT_MAX, ..RequestsQuery::default() };
    let own = asked.requests(&wanted).await.ok()?;
    let (mut answers, silent) = ask_all(asked, siblings(report), |asked, target| {
        let wanted = wanted.clone();
        async move { asked.ask(&target, &wanted, PATIENCE).await }
    })
    .await
    .ok()?;
    answers.push(own);
    unseen(halted, &answers, &silent)
}

/// Returns `None` if a request came from a halted caller. Otherwise returns a text that names what
/// was searched, and callers with a similar id: `alice` may stand for `alice.mcollective`.
fn unseen(halted: &Pattern, answers: &[Answer<RequestsView>], silent: &[Silent]) -> Option<String> {
    let requests = answers.iter().flat_map(|answer| &answer.content.requests);
    let seen: BTreeSet<&str> = requests.filter_map(RequestView::caller).collect();
    let similar = similar(halted, &seen)?;
    let gateways: BTreeSet<_> = answers.iter().map(|answer| &answer.gateway).collect();
    let most = answers.iter().map(|answer| answer.content.requests.len()).max()?;
    let memory = answers.iter().map(|answer| answer.content.memory).min()?;
    let (gateways, searched) = (human::list(gateways), searched(most, memory));
    let silent =
        silent.iter().map(|one| format!("; {} was not searched: {}", one.gateway, one.reason));
    let silent: String = silent.collect();
    Some(format!("no request of {halted} was seen by {gateways} {searched}{similar}{silent}"))
}

/// Describes the requests that were searched: all that the gateways remember, or only the latest.
fn searched(count: usize, memory: Duration) -> String {
    if count < RECENT_MAX {
        format!("in the last {}", human::span(memory))
    } else {
        format!("among the last {RECENT_MAX}")
    }
}

/// Returns `None` if one of the callers `seen` is halted, and otherwise names the similar ones.
fn similar(halted: &Pattern, seen: &BTreeSet<&str>) -> Option<String> {
    if seen.iter().any(|caller| halted.matches(&complete_caller(caller))) {
        return None;
    }
    let name = halted.as_str().rsplit('=').next().unwrap_or_default().replace('*', "");
    let is_similar =
        |caller: &&&str| !name.is_empty() && caller.to_lowercase().contains(&name.to_lowercase());
    let similar: Vec<_> = seen.iter().filter(is_similar).take(SIMILAR_MAX).collect();
    if similar.is_empty() {
        return Some(String::new());
    }
    Some(format!(", but requests of {}", human::list(similar)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_mistyped_caller_is_noticed() {
        let seen = ["choria=alice.mcollective", "bob"].into();
        let similar = |text: &str| similar(&complete_caller(text).parse().unwrap(), &seen);
        assert_eq!(similar("alice").unwrap(), ", but requests of choria=alice.mcollective");
        assert_eq!(similar("carol.mcollective").unwrap(), "");
        for text in ["alice.mcollective", "choria=*", "bob"] {
            assert_eq!(similar(text), None, "{text}");
        }
    }

    #[test]
    fn a_busy_gateway_is_not_searched_completely() {
        let memory = Duration::from_secs(900);
        assert_eq!(searched(RECENT_MAX - 1, memory), "in the last 15m");
        assert_eq!(searched(RECENT_MAX, memory), "among the last 1000");
    }
}
