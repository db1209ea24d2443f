//! Vouching for the callers of listed regions, and the revocations that the list adds.

use std::{collections::BTreeMap, fmt, str::FromStr, sync::Arc};

use antiphon_core::RegionId;
use antiphon_identity::{
    TrustBundle, v1,
    vouch::{NameTemplate, TemplateError},
};

use super::{Group, Vouching, overlap};
use crate::credentials::listed::ListedCallers;

const REGION: &str = "{region}";

/// A template for caller ids that also contains `{region}`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RegionTemplate(String);

impl RegionTemplate {
    /// Returns the template for one region.
    pub fn of(&self, region: &str) -> Result<NameTemplate, TemplateError> {
        self.0.replace(REGION, region).parse()
    }
}

impl FromStr for RegionTemplate {
    type Err = String;

    /// Accepts a template in which no name of a region can pass for a part of a caller's name.
    /// With `{name}-{region}`, `bob-a` of region `b` would be `bob` of region `a-b`.
    fn from_str(text: &str) -> Result<Self, String> {
        let example = "as in choria={name}.{region}";
        let parts = text.split_once(REGION).filter(|(_, after)| !after.contains(REGION));
        let (before, after) = parts.ok_or_else(|| {
            format!(
                "{text:?} must contain {REGION} once, {example}; to keep the names of callers, \
                 name their regions, as in from = [\"eu\"]"
            )
        })?;
        let between = match before.rsplit_once('}') {
            Some((_, between)) => between,
            None => after.split('{').next().unwrap_or_default(),
        };
        if between.chars().all(|c| c.is_ascii_alphanumeric() || "-_".contains(c)) {
            return Err(format!("{text:?} needs a dot between the caller and {REGION}, {example}"));
        }
        Ok(Self(text.to_owned()))
    }
}

impl fmt::Display for RegionTemplate {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

impl Vouching {
    /// Returns these keys and callers together with those of the list. Reads no file.
    pub fn with_list(&self, list: &BTreeMap<RegionId, ListedCallers>) -> Self {
        let mut groups = Vec::new();
        for (entry, group) in self.settings.callers.iter().zip(&self.groups) {
            for (region, listed) in group.from.iter().filter_map(|it| list.get_key_value(it)) {
                let mut own = Group { from: [region.clone()].into(), ..group.clone() };
                let verifier = if entry.has_listed_cas() {
                    let lists = &group.known.trust.services;
                    listed.cas.clone().map(|cas| v1::Verifier::new(cas, lists.clone()))
                } else {
                    own.known.trust.v1.take()
                };
                own.known.trust.v1 = verifier.map(|it| it.with_denied(listed.denied.clone()));
                groups.push(own);
            }
            groups.push(group.clone());
        }
        let mut listed = BTreeMap::new();
        for (region, callers) in list {
            let Some(cas) = callers.cas.as_ref().filter(|cas| self.needs_us(region, cas)) else {
                continue;
            };
            let Some(group) = self.listed_group(region) else { continue };
            let group = group.map(|mut group| {
                let verifier =
                    v1::Verifier::new(Arc::clone(cas), group.known.trust.services.clone());
                group.known.trust.v1 = Some(verifier.with_denied(callers.denied.clone()));
                group
            });
            listed.insert(region.clone(), group.as_ref().err().cloned());
            groups.extend(group);
        }
        Self { groups, listed, ..self.clone() }
    }

    /// Returns the listed regions that `from = "listed"` covers, each with the reason if its name is
    /// refused. Requests of such a region are dropped.
    pub const fn listed(&self) -> &BTreeMap<RegionId, Option<String>> {
        &self.listed
    }

    /// Returns the listed regions whose callers are vouched for, with the CAs of these callers.
    pub(crate) fn listed_cas(&self) -> impl Iterator<Item = (&RegionId, &TrustBundle)> {
        self.groups.iter().filter_map(|group| {
            let region = group.from.first().filter(|region| self.listed.contains_key(*region))?;
            Some((region, group.known.trust.v1.as_ref()?.trust()))
        })
    }

    /// Returns the CAs that prove callers of a region.
    pub(crate) fn cas_of(&self, region: &RegionId) -> impl Iterator<Item = &TrustBundle> {
        let groups = self.groups.iter().filter(move |group| group.from.contains(region));
        groups.filter_map(|group| Some(group.known.trust.v1.as_ref()?.trust()))
    }

    /// Returns true unless the region has an entry of its own, or our nodes know its callers' CAs.
    fn needs_us(&self, region: &RegionId, cas: &TrustBundle) -> bool {
        let ours = self.keys.certificate.as_ref().map(|it| it.credentials().trust());
        let is_known = |fingerprint| {
            ours.is_some_and(|ours| ours.authorities().any(|ca| ca.fingerprint == fingerprint))
        };
        !self.concerns(region) && !cas.authorities().all(|ca| is_known(ca.fingerprint))
    }

    /// Returns the group for a listed region without its CAs, or the reason why its name is refused.
    /// `None` if no entry has `from = "listed"`.
    fn listed_group(&self, region: &RegionId) -> Option<Result<Group, String>> {
        let mut entries = self.settings.callers.iter().zip(&self.groups);
        let (template, model) =
            entries.find_map(|(it, group)| Some((it.listed.as_ref()?, group)))?;
        let group = template.of(region.as_str()).map_err(|error| error.to_string());
        Some(group.and_then(|names| {
            let mut group = Group { from: [region.clone()].into(), ..model.clone() };
            group.known.names = names;
            self.check_names(&group).map(|()| group)
        }))
    }

    /// Checks that the callers of a listed region cannot pass for other callers.
    fn check_names(&self, group: &Group) -> Result<(), String> {
        let named = self.groups.iter().filter(|other| !other.from.is_empty());
        let taken: Vec<String> = named.flat_map(Group::names).collect();
        for names in group.names() {
            if group.known.is_local(&names.replace('*', "x")) {
                return Err(format!(
                    "its callers would be {names}, which our nodes take for local or privileged ones"
                ));
            }
            if taken.iter().any(|other| overlap(names.as_bytes(), other.as_bytes())) {
                return Err(format!(
                    "its callers would be {names}, as those of another [[vouch.callers]] entry"
                ));
            }
        }
        Ok(())
    }
}

impl Group {
    /// Returns the names of its callers at our nodes, with `*` as in its patterns.
    fn names(&self) -> impl Iterator<Item = String> {
        self.callers.iter().map(|pattern| self.known.names.fill(pattern.as_str()))
    }
}
