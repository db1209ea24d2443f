//! The parser of `nodes`.

use super::request::texts_by_name;
use super::table::{Field, Reader};
use crate::{Count, NodeSet, NodeSource};

/// The sources that can evaluate filters, by the names of their discovery methods.
const SOURCES: [(&str, NodeSource); 4] = [
    ("broadcast", NodeSource::Nodes),
    ("puppetdb", NodeSource::PuppetDb),
    ("external", NodeSource::External),
    ("inventory", NodeSource::Inventory),
];

pub(super) fn set(reader: &mut Reader, field: &Field<'_>) -> Option<NodeSet> {
    let mut table = reader.table(field)?;
    let mut texts = |reader: &mut Reader, key| {
        table.take(key).map(|field| reader.texts(&field)).unwrap_or_default()
    };
    let agents = texts(reader, "agents");
    let classes = texts(reader, "classes");
    let facts = texts(reader, "facts");
    let identities = table.take("identities").map(|field| reader.texts(&field));
    let names_no_node = identities.as_ref().is_some_and(Vec::is_empty);
    let mut identities = identities.unwrap_or_default();
    let select = table.take("select").and_then(|field| reader.text(&field));
    let collective = table.take("collective").and_then(|field| reader.text(&field));
    let source = table.take("source").and_then(|field| reader.choice(&field, &SOURCES));
    let query = table.take("query").and_then(|field| reader.text(&field));
    let options =
        table.take("options").map(|field| texts_by_name(reader, &field)).unwrap_or_default();
    let list = table.take("list").and_then(|field| reader.text(&field));
    let command = table.take("command").map(|field| reader.program(&field)).unwrap_or_default();
    let at_least = table.take("at_least").and_then(|field| reader.number(&field)).unwrap_or(1);
    let limit = table.take("limit").and_then(|field| {
        let limit = reader.count(&field)?;
        if matches!(limit, Count::Nodes(0) | Count::Percent(0)) {
            reader.problem(&field, "must be more than 0".to_owned());
        }
        Some(limit)
    });
    let needs = table.take("needs").map(|field| texts_by_name(reader, &field)).unwrap_or_default();
    reader.finish(table, "a node set");
    let words = [&agents, &classes, &facts, &identities];
    let filtered = source.is_some()
        || query.is_some()
        || select.is_some()
        || words.iter().any(|words| !words.is_empty());
    let ways =
        usize::from(filtered) + usize::from(list.is_some()) + usize::from(!command.is_empty());
    if ways > 1 {
        let message = "use only one way to find nodes: list, command, or filters (agents, classes, facts, identities, select) with a source or query";
        reader.problem(field, message.to_owned());
    }
    // An empty list of names must not select all nodes. The search refuses an empty name, whereas
    // a problem here would also keep stored runs from resuming.
    if names_no_node && list.is_none() && command.is_empty() {
        identities.push(String::new());
    }
    let default = if query.is_some() { NodeSource::PuppetDb } else { NodeSource::Nodes };
    let source = source.unwrap_or(default);
    if query.is_some() && source != NodeSource::PuppetDb {
        reader.problem(field, "query needs source: puppetdb".to_owned());
    }
    Some(NodeSet {
        source,
        query,
        options,
        agents,
        classes,
        facts,
        identities,
        select,
        collective,
        list,
        command,
        at_least: usize::try_from(at_least).unwrap_or(usize::MAX),
        limit,
        needs,
        line: field.line,
    })
}
