//! `--remove`: takes regions and hosts out of a configuration, also where they were added by hand.

use std::collections::{BTreeMap, BTreeSet};

use antiphon_core::Endpoint;
use toml_edit::{DocumentMut, Item};

use super::{
    Args,
    document::{entries_mut, get, get_mut, remove_texts, table_mut, texts},
    folder::crl_name,
    record::{Record, host_of},
    stop,
};
use crate::{Failure, suggest::did_you_mean};

/// The regions and hosts that a run removes.
#[derive(Default)]
pub(crate) struct Removal {
    pub(crate) regions: BTreeSet<String>,
    /// The hosts, including those of the regions.
    pub(crate) hosts: BTreeSet<String>,
    /// The names in `--remove`, including those that an earlier run has removed.
    pub(crate) given: BTreeSet<String>,
}

impl Removal {
    /// Finds what the names of `--remove` stand for in an installation.
    pub(crate) fn find(
        args: &Args,
        last: &Record,
        document: &DocumentMut,
    ) -> Result<Self, Failure> {
        let admitted = hosts_by_region(document);
        let mut known = admitted.clone();
        for (region, gateways) in &last.options.peers {
            let hosts = gateways.iter().map(|gateway| gateway.host().to_owned());
            known.entry(region.to_string()).or_default().extend(hosts);
        }
        let stays = |region: &str| {
            let added = args.peers.peer.iter().map(|peer| &peer.region);
            added.chain([&last.region]).any(|named| named.as_str() == region)
        };

        let given = args.peers.remove.iter().cloned().collect();
        let mut removal = Self { given, ..Self::default() };
        for name in &args.peers.remove {
            let host = plain_host(name);
            if known.contains_key(name) {
                if stays(name) {
                    return Err(stop(format_args!(
                        "--remove {name}: this is the gateway's own region, or one that --peer adds: \
                         name the hosts to remove"
                    )));
                }
                removal.regions.insert(name.clone());
            } else if known.values().any(|hosts| hosts.contains(&host)) {
                removal.hosts.insert(host);
            } else if !last.options.removed.iter().any(|gone| gone == name || *gone == host) {
                let names = known.keys().chain(known.values().flatten());
                let hint = did_you_mean(name, names.map(String::as_str));
                return Err(stop(format_args!(
                    "--remove {name}: the gateway has no such region or host{hint}"
                )));
            }
        }
        for (region, hosts) in &known {
            let loses_last_host = !hosts.is_disjoint(&removal.hosts)
                && admitted.get(region).unwrap_or(hosts).is_subset(&removal.hosts);
            if removal.regions.contains(region) || (loses_last_host && !stays(region)) {
                removal.regions.insert(region.clone());
                removal.hosts.extend(hosts.iter().cloned());
            }
        }
        Ok(removal)
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.regions.is_empty() && self.hosts.is_empty()
    }

    /// Removes seeds, names, CAs, CRLs, federation names and vouched callers.
    pub(crate) fn apply(&self, document: &mut DocumentMut) {
        let is_host = |name: &str| self.hosts.contains(&plain_host(name));
        let is_region = |name: &str| self.regions.contains(name);
        remove_texts(get_mut(document, &["link", "seeds"]), is_host);
        remove_texts(get_mut(document, &["identity", "uri_regions"]), is_region);
        if let Some(names) = table_mut(document, &["identity", "names"]) {
            names.iter_mut().for_each(|(_, hosts)| remove_texts(Some(hosts), is_host));
        }
        for region in &self.regions {
            remove_texts(get_mut(document, &["link", "tls", "crl"]), |file| {
                file == crl_name(region)
            });
            for key in ["names", "cas"] {
                if let Some(table) = table_mut(document, &["identity", key]) {
                    table.remove(region);
                }
            }
        }
        if let Some(names) = table_mut(document, &["federation", "names"]) {
            let gone = names.iter().filter(|(_, region)| region.as_str().is_some_and(is_region));
            let gone: Vec<_> = gone.map(|(name, _)| name.to_owned()).collect();
            for name in gone {
                names.remove(&name);
            }
        }
        if let Some(entries) = get_mut(document, &["vouch", "callers"]) {
            self.remove_callers(entries);
        }
    }

    fn remove_callers(&self, entries: &mut Item) {
        for entry in entries_mut(Some(entries)) {
            let had_regions = !texts(entry.get("from")).is_empty();
            remove_texts(entry.get_mut("from"), |region| self.regions.contains(region));
            if had_regions && texts(entry.get("from")).is_empty() {
                entry.clear();
            }
        }
        if let Some(tables) = entries.as_array_of_tables_mut() {
            tables.retain(|entry| !entry.is_empty());
        } else if let Some(values) = entries.as_array_mut() {
            values.retain(|value| value.as_inline_table().is_none_or(|entry| !entry.is_empty()));
        }
    }
}

/// Returns the hosts that a configuration admits as gateways.
pub(crate) fn hosts_by_region(document: &DocumentMut) -> BTreeMap<String, BTreeSet<String>> {
    let table = get(document, &["identity", "names"]).and_then(Item::as_table_like);
    let hosts = |names| texts(Some(names)).into_iter().map(plain_host).collect();
    let regions = table.into_iter().flat_map(|table| table.iter());
    regions.map(|(region, names)| (region.to_owned(), hosts(names))).collect()
}

/// Returns the host of an address or of a certname, in lower case.
pub(crate) fn plain_host(name: &str) -> String {
    let address = name.parse::<Endpoint>();
    let name = address.as_ref().map_or(name, |address| address.host()).to_ascii_lowercase();
    host_of(name.trim_end_matches('.')).to_owned()
}
