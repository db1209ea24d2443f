//! Warnings for patterns in `[spokes]` that miss regions, because case matters.

use std::collections::BTreeSet;

use antiphon_config::Table;
use antiphon_core::{Config as Core, RegionId, policy::Pattern};

/// Compares the patterns with the regions that the configuration and its list name.
pub(super) fn warn(core: &Core, root: &Table<'_>) {
    let listed = core.region_entries.iter().flatten().map(|signed| &signed.entry.region);
    let known = listed.chain(core.peers.iter().flatten()).chain([&core.region]);
    let known: BTreeSet<&str> = known.map(RegionId::as_str).collect();
    for (key, patterns) in [("regions", &core.spokes.regions), ("except", &core.spokes.except)] {
        for reason in patterns.iter().filter_map(|pattern| mistake(pattern, &known)) {
            root.section("spokes").warn(key, reason);
        }
    }
}

fn mistake(pattern: &Pattern, known: &BTreeSet<&str>) -> Option<String> {
    if known.iter().any(|region| pattern.matches(region)) {
        return None;
    }
    let lower: Pattern = pattern.as_str().to_ascii_lowercase().parse().ok()?;
    if let Some(region) = known.iter().find(|region| lower.matches(&region.to_ascii_lowercase())) {
        return Some(format!("{pattern:?} matches no region: case matters, so it misses {region}"));
    }
    // Names may have capitals, and most sites are unknown until they dial. So the known names show
    // whether this fabric uses capitals.
    let uses_capitals = known.iter().any(|region| region.contains(char::is_uppercase));
    (lower != *pattern && !uses_capitals).then(|| {
        format!(
            "{pattern:?} matches no region with a lower-case name, because case matters: did you \
             mean {lower:?}?"
        )
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn known_regions_decide_whether_case_is_a_mistake() {
        for (pattern, known, is_mistake) in [
            ("shop-*", ["eu", "us"], false),
            ("Shop-*", ["eu", "us"], true),
            ("Shop-*", ["EU", "US"], false),
            ("Shop-*", ["eu", "Shop-1"], false),
            ("Shop-*", ["EU", "shop-1"], true),
            ("shop-*", ["eu", "Shop-1"], true),
        ] {
            let found = mistake(&pattern.parse().unwrap(), &known.into());
            assert_eq!(found.is_some(), is_mistake, "{pattern} among {known:?}");
        }
    }
}
