//! The number of messages that the rate limits of gateways let a client send now.

use std::collections::{BTreeMap, BTreeSet};

use antiphon_wire::reach::{LimitUsage, Limits};

/// The most messages of a burst that a client leaves unused. Two commands may see the same free part at the same
/// moment, and this reserve then lets the messages of both pass.
const RESERVE_MAX: u32 = 100;

/// The room in the limits on the way to one region.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Room {
    /// The messages that the announced limits let pass; `None` if there are no such limits.
    pub messages: Option<usize>,
    /// True if a gateway on the way may have a limit that it does not announce.
    pub is_uncertain: bool,
}

/// The limits in the answers of all gateways on the client's broker.
#[derive(Debug, Default)]
pub(crate) struct MergedLimits {
    caller: Option<LimitUsage>,
    regions: BTreeMap<String, LimitUsage>,
    unannounced: BTreeSet<String>,
    /// True if one of the gateways is too old to report limits.
    is_incomplete: bool,
}

impl MergedLimits {
    pub(crate) fn of<'a>(reports: impl Iterator<Item = Option<&'a Limits>>) -> Self {
        let mut merged = Self::default();
        for report in reports {
            let Some(report) = report else {
                merged.is_incomplete = true;
                continue;
            };
            merged.caller = merged.caller.into_iter().chain(report.caller).reduce(together);
            for (region, usage) in &report.regions {
                let known = merged.regions.entry(region.clone());
                known.and_modify(|known| *known = together(*known, *usage)).or_insert(*usage);
            }
            merged.unannounced.extend(report.unannounced.iter().cloned());
        }
        merged
    }

    /// Returns the room on the way to a region, or `None` if there is certainly no limit.
    pub(crate) fn room(&self, region: &str) -> Option<Room> {
        let messages = self.caller.iter().chain(self.regions.get(region)).map(free).min();
        let is_uncertain = self.is_incomplete || self.unannounced.contains(region);
        if messages.is_none() && !is_uncertain {
            return None;
        }
        Some(Room { messages, is_uncertain })
    }
}

/// Adds up the reports of two gateways about the same limit.
fn together(first: LimitUsage, second: LimitUsage) -> LimitUsage {
    LimitUsage {
        burst: first.burst.min(second.burst),
        used: first.used.saturating_add(second.used),
    }
}

fn free(LimitUsage { burst, used }: &LimitUsage) -> usize {
    let reserve = RESERVE_MAX.min(burst / 2);
    (burst - reserve).saturating_sub(*used) as usize
}

#[cfg(test)]
mod tests {
    use super::*;

    fn limiting_us(burst: u32, used: u32) -> Limits {
        Limits {
            regions: [("us".to_owned(), LimitUsage { burst, used })].into(),
            ..Limits::default()
        }
    }

    #[test]
    fn room_is_the_burst_without_the_reserve_and_the_use_of_all_siblings() {
        let reports = [limiting_us(50, 3), limiting_us(50, 4)];

        let merged = MergedLimits::of(reports.iter().map(Some));

        assert_eq!(merged.room("us"), Some(Room { messages: Some(18), is_uncertain: false }));
        assert_eq!(merged.room("ap"), None);
    }

    #[test]
    fn smallest_burst_still_lets_a_message_pass() {
        let merged = MergedLimits::of([Some(&limiting_us(1, 0))].into_iter());

        assert_eq!(merged.room("us").unwrap().messages, Some(1));
    }

    #[test]
    fn older_sibling_may_limit_the_way_to_any_region() {
        let merged = MergedLimits::of([Some(&Limits::default()), None].into_iter());

        assert_eq!(merged.room("ap"), Some(Room { messages: None, is_uncertain: true }));
    }
}
