//! The share of its nodes that the region may suddenly lose, in per cent.

use antiphon_core::MAY_LOSE_PERCENT_DEFAULT;
use antiphon_gateway::config;
use toml_edit::{DocumentMut, value};

use super::document::{get, set_in, table_mut};

/// The share with which no fall is a loss.
pub(super) const ALL: u8 = 100;

/// Returns the share that applies with this configuration.
pub(super) fn in_force(document: &DocumentMut) -> u8 {
    let text = get(document, &["nodes", "may_lose"]).and_then(|item| item.as_str());
    text.and_then(|text| config::percent(text).ok()).unwrap_or(MAY_LOSE_PERCENT_DEFAULT)
}

/// Sets or removes the key.
pub(super) fn set(document: &mut DocumentMut, percent: Option<u8>) {
    if let Some(percent) = percent {
        set_in(document, "nodes", "may_lose", &value(format!("{percent}%")));
        return;
    }
    let Some(section) = table_mut(document, &["nodes"]) else { return };
    section.remove("may_lose");
    if section.is_empty() {
        document.remove("nodes");
    }
}

/// Returns the region's share, from those of the siblings. The default counts last, because a
/// sibling that is being installed at the same time still has it.
pub(super) fn of_region(mut siblings: impl Iterator<Item = Option<u8>>) -> Option<u8> {
    let default = Some(MAY_LOSE_PERCENT_DEFAULT);
    siblings.find(|percent| *percent != default).unwrap_or(default)
}
