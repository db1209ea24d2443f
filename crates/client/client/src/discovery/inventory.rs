//! Finds nodes in Choria's inventory files (go-choria `providers/discovery/inventory`). Such a file
//! describes each node, and groups of nodes by filters.

use std::path::{Path, PathBuf};

use antiphon_filter::{Matcher, Profile, UnknownValues};
use antiphon_text::{read_text, yaml_documents};
use antiphon_wire::{Collective, Filter};
use serde::Deserialize;
use serde_json::{Map, Value};

use super::Discovered;
use super::mistake::Mistake;
use crate::request::filter::{FilterError, FilterWords};

const SCHEMA: &str = "https://choria.io/schemas/choria/discovery/v1/inventory_file.json";

/// The prefix of an identity that means a group of the file.
pub(crate) const GROUP: &str = "group:";

/// The reason why an inventory file cannot be used.
#[derive(Debug, thiserror::Error)]
pub enum InventoryError {
    /// The file cannot be read.
    #[error("cannot read inventory {}", path.display())]
    Read {
        /// The file.
        path: PathBuf,
        /// The cause.
        source: std::io::Error,
    },
    /// The file is not an inventory.
    #[error("inventory {}: {problem}", path.display())]
    Invalid {
        /// The file.
        path: PathBuf,
        /// The mistake and its place.
        problem: String,
    },
    /// The file has no such group.
    #[error("inventory {} has no group {group:?}; its groups are {known}", path.display())]
    Group {
        /// The file.
        path: PathBuf,
        /// The group that the user named.
        group: String,
        /// The groups of the file.
        known: String,
    },
    /// The filter of a group is invalid.
    #[error("inventory {}: group {group:?}", path.display())]
    GroupFilter {
        /// The file.
        path: PathBuf,
        /// The group.
        group: String,
        /// The cause.
        source: FilterError,
    },
    /// The filter has an expression that only Choria's own nodes can evaluate.
    #[error("{place}: cannot evaluate an expression with {part}; write it in another way")]
    Unsupported {
        /// The file, and the group if the filter is a group's.
        place: String,
        /// The part of the expression.
        part: String,
    },
    /// Groups were combined with other conditions.
    #[error("-I group:NAME cannot be combined with other filters")]
    Combined,
}

/// The strictness with which a file is read.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Validation {
    /// Every node needs all fields, and unknown fields are errors, as in Choria's schema.
    Strict,
    /// Missing fields are empty, and unknown fields are ignored.
    Off,
}

#[derive(Deserialize)]
struct File {
    #[serde(rename = "$schema", default)]
    schema: String,
    #[serde(default)]
    groups: Vec<Group>,
    #[serde(default)]
    nodes: Vec<Node>,
    /// The line at which a further YAML document with content begins. Choria ignores it too.
    #[serde(skip)]
    ignored_from: Option<usize>,
    #[serde(flatten)]
    unknown: Map<String, Value>,
}

#[derive(Deserialize)]
struct Group {
    name: String,
    #[serde(default)]
    filter: GroupFilter,
    #[serde(flatten)]
    unknown: Map<String, Value>,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct GroupFilter {
    agents: Vec<String>,
    classes: Vec<String>,
    facts: Vec<String>,
    identities: Vec<String>,
    compound: Option<String>,
    #[serde(flatten)]
    unknown: Map<String, Value>,
}

#[derive(Deserialize)]
struct Node {
    name: String,
    collectives: Option<Vec<String>>,
    facts: Option<Value>,
    classes: Option<Vec<String>>,
    agents: Option<Vec<String>>,
    #[serde(flatten)]
    unknown: Map<String, Value>,
}

/// Returns the nodes of a file that are in a collective and match a filter. The identities of the
/// filter may be groups, as `group:NAME`.
pub(crate) fn find(
    path: &Path,
    validation: Validation,
    collective: &Collective,
    filter: &Filter,
) -> Result<Discovered, InventoryError> {
    let file = File::read(path, validation)?;
    let mut discovered = Discovered::default();
    discovered.notes.extend(file.ignored_from.map(|line| {
        format!(
            "inventory {}: only the first YAML document is read, so everything from line {line} is \
             ignored",
            path.display()
        )
    }));
    let groups: Vec<_> =
        filter.identity.iter().filter_map(|name| name.strip_prefix(GROUP)).collect();
    if groups.is_empty() {
        let members = file.nodes.iter().filter(|node| node.is_in(collective));
        select(members, filter, &format!("inventory {}", path.display()), &mut discovered)?;
    } else if groups.len() < filter.identity.len() || has_more_than_identities(filter) {
        return Err(InventoryError::Combined);
    }
    for name in groups {
        let source = format!("inventory {}, group {name:?}", path.display());
        select(file.nodes.iter(), &file.group(name, path)?, &source, &mut discovered)?;
    }
    Ok(discovered)
}

/// Adds the nodes that match a filter. `source` names them in messages.
fn select<'a>(
    nodes: impl Iterator<Item = &'a Node>,
    filter: &Filter,
    source: &str,
    discovered: &mut Discovered,
) -> Result<(), InventoryError> {
    let matcher = Matcher::new(filter);
    if let Some(part) = matcher.unsupported() {
        return Err(InventoryError::Unsupported {
            place: source.to_owned(),
            part: part.to_owned(),
        });
    }
    let (mut names, mut failures, mut first) = (Vec::new(), 0, None);
    for node in nodes {
        match node.evaluate(&matcher) {
            Ok(holds) => names.extend(holds.then(|| node.name.clone())),
            Err(reason) => {
                failures += 1;
                first.get_or_insert((&node.name, reason));
            }
        }
    }
    // Nodes that lack a fact often have no result, and do not answer a broadcast either. But if no
    // node matches, the mistake is probably in the expression.
    if let Some((node, reason)) = first.filter(|_| names.is_empty()) {
        discovered.troubles.push(format!(
            "{source}: left out {failures} nodes for which the expression has no result, such as \
             {node}: {reason}"
        ));
    }
    discovered.add_names(names, source);
    Ok(())
}

/// Returns true if a filter has conditions besides identities and the agent that every request needs.
fn has_more_than_identities(filter: &Filter) -> bool {
    let Filter { fact, class, agent, identity: _, compound } = filter;
    !(fact.is_empty() && class.is_empty() && compound.is_empty()) || agent.len() > 1
}

impl File {
    fn read(path: &Path, validation: Validation) -> Result<Self, InventoryError> {
        let text = read_text(path)
            .map_err(|source| InventoryError::Read { path: path.to_owned(), source })?
            .content;
        let file = parse(&text).and_then(|file| match validation {
            Validation::Strict => {
                file.check().map(|()| file).map_err(|mistake| mistake.located(&text, 0))
            }
            Validation::Off => Ok(file),
        });
        file.map_err(|problem| InventoryError::Invalid { path: path.to_owned(), problem })
    }

    /// Checks what Choria's schema requires.
    fn check(&self) -> Result<(), Mistake> {
        known("the file", &self.unknown)?;
        for (index, group) in self.groups.iter().enumerate() {
            let here = |mistake: Mistake| mistake.at(index).at("groups");
            let place = format!("group {:?}", group.name);
            known(&place, &group.unknown).map_err(here)?;
            let filter = known(&format!("the filter of {place}"), &group.filter.unknown);
            filter.map_err(|mistake| here(mistake.at("filter")))?;
        }
        for (index, node) in self.nodes.iter().enumerate() {
            let here = |mistake: Mistake| mistake.at(index).at("nodes");
            let place = format!("node {:?}", node.name);
            known(&place, &node.unknown).map_err(here)?;
            let fields = [
                ("collectives", node.collectives.is_some()),
                ("facts", node.facts.as_ref().is_some_and(Value::is_object)),
                ("classes", node.classes.is_some()),
                ("agents", node.agents.is_some()),
            ];
            if let Some((missing, _)) = fields.iter().find(|(_, is_there)| !is_there) {
                let reason =
                    format!("{place} has no {missing}; to accept that, add --do novalidate=1");
                return Err(here(reason.into()));
            }
        }
        Ok(())
    }

    /// Returns the filter of a group.
    fn group(&self, name: &str, path: &Path) -> Result<Filter, InventoryError> {
        let Some(group) = self.groups.iter().find(|group| group.name == name) else {
            let known: Vec<_> = self.groups.iter().map(|group| &*group.name).collect();
            let (group, known) = (name.to_owned(), known.join(", "));
            return Err(InventoryError::Group { path: path.to_owned(), group, known });
        };
        let GroupFilter { agents, classes, facts, identities, compound, unknown: _ } =
            &group.filter;
        let words = FilterWords {
            facts: facts.clone(),
            classes: classes.clone(),
            agents: agents.clone(),
            identities: identities.clone(),
            combined: Vec::new(),
            compound: compound.clone(),
        };
        words.filter(None).map_err(|source| InventoryError::GroupFilter {
            path: path.to_owned(),
            group: name.to_owned(),
            source,
        })
    }
}

fn known(place: &str, unknown: &Map<String, Value>) -> Result<(), Mistake> {
    match unknown.keys().next() {
        Some(key) => Err(Mistake::from(format!("{place} has an unknown key {key:?}")).at(key)),
        None => Ok(()),
    }
}

fn parse(text: &str) -> Result<File, String> {
    let file: File = match text.trim_start().starts_with('{') {
        true => serde_json::from_str(text).map_err(|error| error.to_string())?,
        false => {
            let mut documents = yaml_documents(text);
            let first = documents.next().ok_or("it is empty")?;
            let file = first.and_then(File::deserialize).map_err(|error| error.to_string())?;
            let ignored_from = documents.find_map(|document| match document {
                Ok(document) => (!document.kind.into_value().is_null()).then_some(document.line),
                Err(error) => Some(error.line),
            });
            File { ignored_from, ..file }
        }
    };
    match file.schema == SCHEMA {
        true => Ok(file),
        false => Err(format!("$schema is {:?}, not {SCHEMA:?}", file.schema)),
    }
}

impl Node {
    fn is_in(&self, collective: &Collective) -> bool {
        let collectives = self.collectives.as_deref().unwrap_or_default();
        collectives.iter().any(|name| name == collective.as_str())
    }

    fn evaluate(&self, matcher: &Matcher<'_>) -> Result<bool, String> {
        let profile = Profile {
            identity: &self.name,
            agents: self.agents.as_deref().unwrap_or_default(),
            classes: self.classes.as_deref().unwrap_or_default(),
            facts: self.facts.as_ref().unwrap_or(&Value::Null),
            unknown: &UnknownValues::default(),
        };
        matcher.evaluate(&profile)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn second_document_with_content_is_ignored_with_a_note() {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("fleet.yaml");
        let collective: Collective = "mcollective".parse().unwrap();
        let nodes =
            |name: &str| format!("nodes:\n- {{name: {name}, collectives: [mcollective]}}\n");
        for (rest, notes) in [(nodes("n2"), 1), (String::new(), 0)] {
            std::fs::write(&path, format!("$schema: {SCHEMA}\n{}---\n{rest}", nodes("n1")))
                .unwrap();

            let found = find(&path, Validation::Off, &collective, &Filter::default()).unwrap();

            assert_eq!((found.nodes.len(), found.notes.len()), (1, notes), "{rest}");
        }
    }
}
