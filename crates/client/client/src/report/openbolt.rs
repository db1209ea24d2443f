//! Inventories for OpenBolt, whose targets use its Choria transport.

mod transport;

use std::collections::{BTreeMap, BTreeSet};

use antiphon_output::document::yaml;
use serde::Serialize;

pub(crate) use transport::Transport;

use crate::environment::fabric::Missing;
use crate::text::{is_plain_name, message_line};

/// The group of all targets, which every inventory has.
const ALL: &str = "all";

/// The target for which OpenBolt runs commands on its own machine, whatever the transport.
const LOCALHOST: &str = "localhost";

/// The targets of an inventory, in a group for each region.
pub(crate) struct Groups<'a> {
    targets: BTreeMap<String, BTreeSet<&'a str>>,
    /// The names that OpenBolt would read as something else, or for which it would reject the whole
    /// inventory (its `lib/bolt/inventory/target.rb` and `group.rb`).
    pub(crate) left_out: Vec<&'a str>,
}

/// A second group with the targets of a region. It is left out if another region has its name.
#[derive(Clone, Copy)]
pub(crate) struct Alias<'a> {
    pub(crate) region: &'a str,
    pub(crate) name: &'a str,
}

#[derive(Serialize)]
struct Inventory<'a> {
    groups: Vec<Group<'a>>,
    config: Config<'a>,
}

#[derive(Serialize)]
struct Group<'a> {
    name: &'a str,
    targets: &'a BTreeSet<&'a str>,
}

#[derive(Serialize)]
struct Config<'a> {
    transport: &'static str,
    choria: &'a Transport<'a>,
}

impl<'a> Groups<'a> {
    /// Sorts nodes into groups. Each comes with its region.
    pub(crate) fn new(
        nodes: impl Iterator<Item = (&'a str, &'a str)>,
        alias: Option<Alias<'_>>,
    ) -> Self {
        let nodes: Vec<_> = nodes.map(|(region, node)| (group_name(region), node)).collect();
        let mut reserved: BTreeSet<_> = nodes.iter().map(|(group, _)| group.as_str()).collect();
        reserved.extend([ALL, LOCALHOST]);
        reserved.extend(alias.map(|alias| alias.name));
        let mut groups = Self { targets: BTreeMap::new(), left_out: Vec::new() };
        for (group, node) in &nodes {
            if node.is_ascii() && is_plain_name(node) && !reserved.contains(node) {
                groups.targets.entry(group.clone()).or_default().insert(node);
            } else {
                groups.left_out.push(node);
            }
        }
        if let Some(Alias { region, name }) = alias
            && let Some(targets) = groups.targets.get(&group_name(region)).cloned()
        {
            groups.targets.entry(name.to_owned()).or_insert(targets);
        }
        groups
    }

    /// Returns the inventory in YAML. Comments at its top name what is missing.
    pub(crate) fn inventory(&self, choria: &Transport<'_>, missing: &Missing) -> String {
        let groups = self.targets.iter().map(|(name, targets)| Group { name, targets }).collect();
        let inventory = Inventory { groups, config: Config { transport: "choria", choria } };
        let regions = missing.regions.iter();
        let notes = regions.map(|lost| format!("region {}: {}", lost.region, lost.reason));
        // YAML 1.1 also ends a comment at Unicode's line separators.
        let comment = |note: String| {
            format!("# missing: {}\n", message_line(&note).replace(['\u{2028}', '\u{2029}'], " "))
        };
        let comments: String = notes.chain(missing.sources.iter().cloned()).map(comment).collect();
        comments + &yaml(&inventory)
    }
}

fn group_name(region: &str) -> String {
    let name = region.to_lowercase();
    if name == ALL { format!("region-{name}") } else { name }
}
