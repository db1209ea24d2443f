//! Checks that no two callers get the same name.

use antiphon_config::Table;
use antiphon_core::policy::Pattern;

use crate::credentials::vouch::{VouchedCallers, overlap};

/// The callers that match one pattern of a `[[vouch.callers]]` entry.
struct Named<'a> {
    index: usize,
    callers: &'a VouchedCallers,
    /// The part of their ids before `=`, such as `choria`. Empty for ids without `=`, and if it
    /// does not matter because the new names contain the whole ids.
    kind: &'a str,
    /// Their new names, with `*` as in the pattern.
    names: String,
}

/// Reports two mistakes: templates that add nothing to the caller's own name, unless `{id}` states
/// that this is intended, and names that two callers would share.
pub(super) fn check(all: &[VouchedCallers], section: &Table<'_>) {
    let mut known: Vec<Named<'_>> = Vec::new();
    for (index, callers) in all.iter().enumerate() {
        let template = &callers.names;
        if !template.adds() && !template.keeps_ids() {
            let reason = format_args!(
                "is {template}, which gives them names like those of our own callers: add their region, as in \
                 choria={{name}}.us, or use {{id}} if they are the same people"
            );
            section.problem(&format!("callers.{index}.as"), reason);
            continue;
        }
        for pattern in &callers.callers {
            let Some(kind) = kind(pattern).or((!template.drops_kinds()).then_some("")) else {
                let reason = format_args!(
                    "{pattern} matches callers of several kinds, such as choria=bob and okta=bob, who would get the \
                     same name from {template}: begin the pattern with the kind, as in choria=*, or use {{id}}"
                );
                section.problem(&format!("callers.{index}.callers"), reason);
                continue;
            };
            let names = template.fill(pattern.as_str());
            let named = Named { index, callers, kind, names };
            if let Some(other) = known.iter().find(|other| shares_names(&named, other)) {
                let reason = format_args!(
                    "two callers could get the same name: {} for {pattern}, and {} for vouch.callers.{}",
                    named.names, other.names, other.index
                );
                section.problem(&format!("callers.{index}.as"), reason);
            }
            known.push(named);
        }
    }
}

/// Returns the part before `=` that all matching caller ids have in common (empty for ids without
/// `=`), or `None` if they differ in it.
fn kind(pattern: &Pattern) -> Option<&str> {
    match pattern.as_str().split_once('=') {
        Some((kind, _)) => Some(kind).filter(|kind| !kind.contains('*')),
        None => (!pattern.as_str().contains('*')).then_some(""),
    }
}

/// Returns true if two callers could get the same name. Entries with the same CAs, issuers and
/// template are safe: if two of their names are equal, they belong to the same caller.
fn shares_names(named: &Named<'_>, other: &Named<'_>) -> bool {
    let (a, b) = (named.callers, other.callers);
    // With `{id}`, the operator states that namesakes in all these regions are one caller.
    if a.names.keeps_ids() && b.names.keeps_ids() {
        return false;
    }
    let trusted = |callers: &VouchedCallers| {
        let trust = callers.trust.clone();
        let listed = callers.has_listed_cas().then(|| callers.from.clone());
        (trust.ca, trust.issuers, trust.trusted_signers, listed)
    };
    let same_kind = !a.names.drops_kinds() || named.kind == other.kind;
    let same = a.names == b.names && same_kind && trusted(a) == trusted(b);
    !same && overlap(named.names.as_bytes(), other.names.as_bytes())
}
