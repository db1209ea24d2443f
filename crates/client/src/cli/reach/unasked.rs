//! Names the known regions that the first run of a job does not ask.

use std::collections::BTreeMap;

use antiphon_output::human;
use antiphon_wire::Collective;
use antiphon_wire::reach::Unasked;

use super::Reach;
use crate::cli::session::Session;

/// The maximum number of regions to name for one reason. Beyond it, a line has their number.
const NAMED: usize = 10;

impl Reach {
    /// Prints a note for each reason why the search was not sent to known regions.
    pub(in crate::cli) fn note_unasked(&self, collective: &Collective, session: &mut Session<'_>) {
        let mut groups: BTreeMap<Unasked, Vec<&str>> = BTreeMap::new();
        for (region, reason) in &self.unasked {
            groups.entry(*reason).or_default().push(region);
        }
        for (reason, regions) in groups {
            let Some(reason) = describe(reason, collective) else { continue };
            let regions = if regions.len() > NAMED {
                human::count(regions.len() as u64, "region")
            } else {
                regions.join(", ")
            };
            session.note(&format!("the job does not include {regions}: {reason}"));
        }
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
