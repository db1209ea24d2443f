//! The lines about the known nodes that a change has missed, because they are offline.

use antiphon_output::quoted;

use crate::shortfall::missed::{Missed, UNKNOWN_REGION};
use crate::shortfall::{MissedChange, Shortfall};

/// Returns the advice that follows the names of these nodes.
pub(super) fn advice(shortfall: &Shortfall) -> Option<String> {
    let doubt = match shortfall.missed_change {
        MissedChange::None => return None,
        MissedChange::Possible => "These nodes may not match the filter. ",
        MissedChange::Certain => "",
    };
    Some(format!("  {doubt}{}", retirement(&shortfall.missed)?))
}

/// Returns the lines for a command without a terminal whose closing lines do not name these nodes.
pub(crate) fn unreported_nodes(shortfall: &Shortfall) -> Vec<String> {
    if shortfall.missed_change == MissedChange::None || shortfall.must_report() {
        return Vec::new();
    }
    shortfall.missed.lines().into_iter().chain(advice(shortfall)).collect()
}

/// Returns the step that retires a node. It fills in no name, because only the user knows which nodes
/// are gone, and which have crashed.
pub(super) fn retirement(missed: &Missed) -> Option<String> {
    let regions = missed.nodes.keys().filter(|region| *region != UNKNOWN_REGION);
    let region = match regions.collect::<Vec<_>>().as_slice() {
        [] => return None,
        [only] => quoted(only),
        [_, _, ..] => "REGION".to_owned(),
    };
    Some(format!(
        "If one is gone for good, an operator can retire it with: antiphon region forget {region} --node NAME"
    ))
}
