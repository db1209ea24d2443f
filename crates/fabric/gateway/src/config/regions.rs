//! The section `[regions]`: the keys that may sign the list of regions, and a first list.

use std::{
    collections::BTreeSet,
    path::{Path, PathBuf},
    sync::Arc,
};

use antiphon_admin::regions::{
    EntryRefusal, ListFile, ListSettings, OperatorKey, RegionList, SIGNATURES_MAX, SignedEntry,
    Signers, Source, Unlisted, mixed_names_warning,
};
use antiphon_config::Table;
use antiphon_core::{Config as Core, RegionId};
use antiphon_identity::{Credentials, CredentialsError, UriRules};
use antiphon_text::read_sound_text;

use super::{Config, core_keys};
use crate::credentials::listed::ListedTrust;

/// Reads the section, and the list that it names. Returns the file of that list.
pub(super) fn read(root: &Table<'_>, uris: &UriRules, core: &mut Core) -> Option<PathBuf> {
    let table = root.table("regions").optional()?;
    let groups = table.tables("signers");
    if groups.is_empty() {
        table.problem("signers", "is missing: add [[regions.signers]] with the operators' keys");
    }
    let refuse: BTreeSet<RegionId> = table.each("refuse").or_default();
    if refuse.contains(&core.region) {
        table.problem("refuse", "contains our own region");
    }
    let list =
        table.file("list").try_map(|path| entries(&path, &core.fabric).map(|all| (path, all)));
    let (file, entries) = list.optional().unzip();
    core.region_entries = entries;
    let signers: Vec<Signers> = groups.iter().map(signers).collect();
    let mut list = RegionList::new(core.fabric.clone(), signers.clone());
    let merged = list.merge(core.region_entries.iter().flatten().cloned(), Source::Trusted);
    let mut refusals = merged.refused.iter().map(|(_, refusal)| refusal);
    if let Some(refusal) = refusals.find(|it| matches!(it, EntryRefusal::TooFewSignatures { .. })) {
        table.warn("list", format_args!("has admissions that do not count: {refusal}"));
    }
    for name in refuse.iter().filter(|name| list.status(name).is_none()) {
        if let Some(twin) = list.region_differing_only_in_case(name) {
            table.warn("refuse", format_args!("{name} refuses nothing: the list has {twin}"));
        }
    }
    for region in list.regions().filter(|region| !uris.regions.contains(region.as_str())) {
        let member = list.member_description(region);
        if let Some(warning) = member.and_then(|member| mixed_names_warning(region, member)) {
            table.warn("list", warning);
        }
    }
    let unlisted = table.get("unlisted").or(Unlisted::Allow);
    core.regions = Some(ListSettings { signers, refuse, unlisted });
    file
}

fn signers(table: &Table<'_>) -> Signers {
    let keys = table.each::<OperatorKey, BTreeSet<_>>("keys");
    let keys = keys.check(|keys| !keys.is_empty(), "must contain a key").required();
    let most = keys.as_ref().map_or(SIGNATURES_MAX, BTreeSet::len).min(SIGNATURES_MAX);
    let reason = format!("must be from 1 to {most}");
    let required = table.get::<usize>("required").check(|it| (1..=most).contains(it), reason);
    Signers {
        keys: keys.unwrap_or_default(),
        required: required.or(1_usize),
        regions: core_keys::regions(table, "regions"),
    }
}

fn entries(path: &Path, fabric: &RegionId) -> Result<Vec<Arc<SignedEntry>>, String> {
    let text = read_sound_text(path)
        .map_err(|error| format!("{}: cannot be read: {error}", path.display()))?;
    let file = ListFile::parse(&text).map_err(|error| format!("{}: {error}", path.display()))?;
    let of_entries = file.entries.iter().map(|signed| &signed.entry.fabric);
    if let Some(other) = of_entries.chain([&file.fabric]).find(|other| *other != fabric) {
        return Err(format!("{} is for the fabric {other}, expected {fabric}", path.display()));
    }
    Ok(file.entries.into_iter().map(Arc::new).collect())
}

impl Config {
    /// Returns the list that a gateway has with this configuration, if it had these entries before.
    pub(crate) fn region_list(
        &self,
        before: impl IntoIterator<Item = Arc<SignedEntry>>,
    ) -> RegionList {
        let signers = self.regions.clone().unwrap_or_default().signers;
        let mut list = RegionList::new(self.fabric.clone(), signers);
        list.merge(before, Source::Stored);
        list.merge(self.region_entries.iter().flatten().cloned(), Source::Trusted);
        list
    }

    /// Returns the credentials for links, with the trust of the configured list.
    pub(crate) fn link_credentials(&self) -> Result<Credentials, CredentialsError> {
        let mut listed = ListedTrust::default();
        listed.update(&self.region_list([]), self);
        Ok(listed.apply(&self.link.tls.credentials()?.credentials))
    }
}
