//! Names the known regions that a command does not ask.

use std::collections::BTreeMap;

use antiphon_output::human;
use antiphon_wire::Collective;
use antiphon_wire::reach::Unasked;

use super::Reach;
use crate::cli::session::Session;

/// The maximum number of regions to name for one reason. Beyond it, a line has their number.
const NAMED: usize = 10;

impl Reach {
    /// Prints a note for each reason why the first search of a job was not sent to known regions.
    pub(in crate::cli) fn note_unasked(&self, collective: &Collective, session: &mut Session<'_>) {
        for (reason, regions) in self.unasked_by_reason() {
            let Some(reason) = describe(reason, collective) else { continue };
            session.note(&format!("the job does not include {regions}: {reason}"));
        }
    }

    /// Prints a note at a terminal if other regions export the collective, and the user's own does not.
    /// Scripts get none, because the collective may be meant to stay local.
    pub(in crate::cli) fn note_local(&self, collective: &Collective, session: &mut Session<'_>) {
        if session.console.progress
            && let Some(regions) = self.unasked_by_reason().get(&Unasked::NotExportedHere)
            && let Some(reason) = describe(Unasked::NotExportedHere, collective)
        {
            session.note(&format!("the request does not include {regions}: {reason}"));
        }
    }

    /// Returns the names of the unasked regions, or their number if there are many.
    fn unasked_by_reason(&self) -> BTreeMap<Unasked, String> {
        let mut groups: BTreeMap<Unasked, Vec<&str>> = BTreeMap::new();
        for (region, reason) in &self.unasked {
            groups.entry(*reason).or_default().push(region);
        }
        let name = |regions: Vec<&str>| {
            if regions.len() > NAMED {
                human::count(regions.len() as u64, "region")
            } else {
                regions.join(", ")
            }
        };
        groups.into_iter().map(|(reason, regions)| (reason, name(regions))).collect()
    }
}

/// Returns a reason for people, unless the job waits for such a region and warns of it.
fn describe(reason: Unasked, collective: &Collective) -> Option<String> {
    Some(match reason {
        Unasked::NotExported => format!("collective {collective} is not exported there"),
        Unasked::Observed => format!("collective {collective} is only observed there"),
        Unasked::NotExportedHere => format!("your region does not export collective {collective}"),
        Unasked::ObservedHere => format!("your region only observes collective {collective}"),
        Unasked::ExportRule => "an export rule of your region forbids it".to_owned(),
        Unasked::NotFederated => "not listed in --federations".to_owned(),
        Unasked::NeverJoined => "in the signed list, but never connected".to_owned(),
        Unasked::Unknown => "the gateway did not say why; run antiphon explain".to_owned(),
        Unasked::Stopped => return None,
    })
}
