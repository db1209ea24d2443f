//! Checks the room for revocations in the list of regions.

use std::collections::BTreeMap;

use antiphon_admin::regions::Room;

use super::{Advice, Check, Evidence, Finding, Outcome, Test, coverage, list};

const ADVICE: &str = "see docs/reference/signed-list.md#room-for-revocations";

pub(super) const CHECKS: &[Check] = &[Check {
    code: "IDENT-031",
    title: "The list has room for revocations",
    meaning: "A region's revocations have used up their space in the list, even after merging, \
                  so its next CRL will be rejected. From 75%, the command prints a warning, \
                  without changing its exit code.",
    next: Advice::hint(ADVICE),
    test: Test::Running(has_room),
}];

/// A region whose revocations use much of their room.
struct Crowded {
    /// The percentage that no merger can free.
    lasting: usize,
    text: String,
}

fn has_room(evidence: &Evidence) -> Outcome {
    if list::lists(evidence).all(|(_, list)| list.crowded.is_none()) {
        return Outcome::inapplicable("no gateway reports the room in a list of regions");
    }
    let all = crowded(evidence);
    let full = all.iter().filter(|region| region.lasting >= Room::FULL);
    let fullest = all.iter().max_by_key(|region| region.lasting);
    let good = fullest.map_or_else(|| evidence.gateways_asked(), |region| region.text.clone());
    Outcome::of(full.map(|region| Finding::warning(&region.text)), good)
}

/// Returns a line for each region that will run out of room, but still has some.
pub(crate) fn early_warnings(evidence: &Evidence) -> impl Iterator<Item = String> + use<> {
    let short = crowded(evidence).into_iter();
    short
        .filter(|region| (Room::SHORT..Room::FULL).contains(&region.lasting))
        .map(|region| format!("{}: {ADVICE} (warning)", region.text))
}

fn crowded(evidence: &Evidence) -> Vec<Crowded> {
    let earlier = list::lists(evidence).filter(|(_, list)| list.crowded.is_none());
    let earlier = coverage::names(earlier.map(|(report, _)| &report.core.gateway));
    let rooms: BTreeMap<_, _> =
        list::lists(evidence).flat_map(|(_, list)| list.crowded.iter().flatten()).collect();
    let described = rooms.into_iter().map(|(region, &Room { used, merged })| {
        let (lasting, outlook) = match &earlier {
            Some(names) => (used, format!("upgrade {names}, because 0.3.0 cannot merge them")),
            None => (merged, format!("antiphon region revoke can merge them down to {merged} %")),
        };
        let text = format!(
            "the revocations of {region} use {used} % of their room in the list; {outlook}"
        );
        Crowded { lasting, text }
    });
    described.collect()
}
