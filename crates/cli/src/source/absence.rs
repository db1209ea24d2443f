//! The words for regions that are not reached: away, lost, or never joined. The gateway decides which
//! of them applies.

use std::collections::BTreeMap;

use antiphon_client::away_line;
use antiphon_core::{RegionId, RegionView, Snapshot};
use schemars::JsonSchema;
use serde::Serialize;

use super::archive::Silent;
use crate::output::{human, screen::message, summary::names};

/// A region that is expected, and not reached.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, JsonSchema)]
pub struct AbsentRegion {
    /// The name.
    pub region: RegionId,
    /// The state.
    pub state: AbsentState,
    /// The time when it was last reached, RFC 3339 in UTC; null if it is not known.
    pub since: Option<String>,
}

/// The state of a region that is not reached.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub enum AbsentState {
    /// It is a site that is off, and its hub allows that.
    Away,
    /// It should be reached.
    Lost,
    /// The list has it, but it has not joined yet.
    NeverJoined,
}

/// Returns the regions that a gateway does not reach.
pub(crate) fn absent(core: &Snapshot) -> Vec<AbsentRegion> {
    let off = core.regions.iter().filter(|view| view.is_away() || view.is_lost()).map(|view| {
        let state = if view.is_away() { AbsentState::Away } else { AbsentState::Lost };
        AbsentRegion { region: view.region.clone(), state, since: since(view) }
    });
    let new = core.never_joined.iter().cloned();
    let state = AbsentState::NeverJoined;
    off.chain(new.map(|region| AbsentRegion { region, state, since: None })).collect()
}

fn since(view: &RegionView) -> Option<String> {
    Some(human::moment(view.absence?.since).replace(".000Z", "Z"))
}

/// Returns `away` or `lost`, and since when.
pub(crate) fn state(view: &RegionView) -> String {
    let word = if view.is_away() { "away" } else { "lost" };
    since(view).map_or_else(|| word.to_owned(), |since| format!("{word} since {since}"))
}

/// Returns the [`state`] with its cause.
pub(crate) fn describe(view: &RegionView) -> String {
    format!("{}: {}", state(view), view.cause_of_absence())
}

/// Returns a line for the sites that are away, and one for the listed regions that have never joined.
pub(crate) fn lines(core: &Snapshot) -> Vec<String> {
    let count = human::count(core.never_joined.len() as u64, "listed region");
    let new = names(&core.never_joined).map(|names| format!("{count} never joined: {names}"));
    away_line(core.away()).into_iter().chain(new).collect()
}

/// Marks the gateways of sites that are away.
pub(crate) fn excuse(silent: &mut [Silent], core: &Snapshot) {
    let away = core.regions.iter().filter(|view| view.is_away());
    let away: BTreeMap<_, _> = away.map(|view| (&view.region, view)).collect();
    for gateway in silent {
        if let Some(view) = away.get(&gateway.region) {
            (gateway.reason, gateway.away) = (describe(view), true);
        }
    }
}

/// Prints one line for the sites that are away. Returns the other gateways that did not answer.
pub(crate) fn print_away<'a>(silent: impl IntoIterator<Item = &'a Silent>) -> Vec<&'a Silent> {
    let (away, others): (Vec<&Silent>, _) = silent.into_iter().partition(|gateway| gateway.away);
    let sites: std::collections::BTreeSet<_> = away.iter().map(|gateway| &gateway.region).collect();
    away_line(sites).into_iter().for_each(message);
    others
}
