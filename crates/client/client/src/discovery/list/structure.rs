//! Lists in JSON and YAML: strings, objects that contain a node name, or an object around them.

use std::collections::BTreeSet;

use antiphon_playbook::ActionRules;
use serde_json::{Map, Value};

use super::documents::{self, Part};
use super::row::{Label, Row, words};
use super::{NAMES_MAX, Names, Purpose, gaps, inventory, is_full_name, node, rundeck};
use crate::discovery::mistake::Mistake;
use crate::text::cut;

type Fields = Map<String, Value>;

/// The keys that contain a list, in results of requests, in Choria's inventories and in the output
/// of other tools.
pub(super) const LISTS: [&str; 6] =
    ["replies", "nodes", "hosts", "targets", "servers", "identities"];

/// The keys that contain a node name, in replies, in PuppetDB and in other exports.
const NAMES: [&str; 8] =
    ["sender", "certname", "identity", "fqdn", "hostname", "name", "host", "node"];

/// The keys under which programs report a failure.
const ERRORS: [&str; 3] = ["error", "errors", "err"];

/// The states of nodes in the result of a task: without an answer, and not asked.
pub(super) const SILENT: &str = "silent";
pub(super) const NOT_RUN: &str = "not run";

/// The length to which a message with the error of another program is cut.
const ERROR_CHARACTERS_MAX: usize = 300;

/// Adds all names in the text.
pub(super) fn read(text: &str, names: &mut Names) -> Result<(), String> {
    documents::read(text, &mut |part| match part {
        Part::Document(Value::Null) => Ok(()),
        Part::Document(Value::Object(fields)) => add_document(&fields, names),
        Part::Document(value) | Part::Element(value) => add(&value, names),
    })
}

fn add_document(fields: &Fields, names: &mut Names) -> Result<(), Mistake> {
    check_success(fields, names.purpose)?;
    if !inventory::is_inventory(fields) {
        return add_object(fields, names);
    }
    names.has_other_cells = true;
    // A target may be in several groups.
    let mut seen = BTreeSet::new();
    let mut hosts = inventory::hosts(fields)?;
    if names.purpose == Purpose::Spare {
        // The URI of a target may have its address, and only its name that of the node.
        hosts.extend(inventory::target_names(fields).into_iter().filter(|name| is_full_name(name)));
    }
    for host in hosts.iter().filter(|host| seen.insert(*host)) {
        names.add_row(&[host], None)?;
    }
    if names.purpose == Purpose::Spare {
        let others = fields.iter().filter(|(key, _)| !inventory::KEYS.contains(&key.as_str()));
        return add_all_lists(others, names);
    }
    for (key, list) in lists(fields).filter(|(key, _)| *key != "targets") {
        if has_elements(list) {
            return Err(Mistake::from(two_lists("targets", key)).at(key));
        }
        add_list(key, list, names)?;
    }
    Ok(())
}

/// Refuses the output of a program that has failed, which would otherwise be an empty list.
fn check_success(fields: &Fields, purpose: Purpose) -> Result<(), Mistake> {
    let replies = fields.get("replies");
    // The error of one node is data. But with only `host`, it may be that of a server that is down.
    let has_node_key =
        ["sender", "certname", "identity", "node"].iter().any(|key| fields.contains_key(*key));
    let is_one_node = lists(fields).next().is_none()
        && (has_node_key || (purpose == Purpose::Ask && name_field(fields).is_some()));
    let is_usable = is_one_node
        || replies.is_some_and(has_elements)
        || (purpose == Purpose::Ask && lists(fields).any(|(_, list)| has_elements(list)));
    if is_usable {
        return Ok(());
    }
    check_errors(ERRORS.into_iter().filter_map(|key| Some((key, fields.get(key)?))))?;
    // A result without replies has statistics too.
    if purpose == Purpose::Spare && replies.is_some() && fields.len() == 1 {
        return Err("it is the output of a command that has asked no node".into());
    }
    Ok(())
}

fn check_errors<'f>(mut errors: impl Iterator<Item = (&'f str, &'f Value)>) -> Result<(), Mistake> {
    let Some((key, error)) = errors.find(|(_, error)| is_set(error)) else { return Ok(()) };
    let reason = format!("it is the output of a command that has failed: {error}");
    Err(Mistake::from(cut(&reason, ERROR_CHARACTERS_MAX)).at(key))
}

fn is_set(value: &Value) -> bool {
    match value {
        Value::Null => false,
        Value::Bool(is_set) => *is_set,
        Value::Number(number) => number.as_i64() != Some(0),
        Value::String(text) => !text.is_empty(),
        Value::Array(values) => !values.is_empty(),
        Value::Object(fields) => !fields.is_empty(),
    }
}

fn has_elements(list: &Value) -> bool {
    list.as_array().is_some_and(|elements| !elements.is_empty())
}

fn lists(fields: &Fields) -> impl Iterator<Item = (&str, &Value)> + Clone {
    LISTS.into_iter().filter_map(|key| Some((key, fields.get(key)?)))
}

/// Returns the fields that have these keys in any case, in the order of the keys.
fn in_any_case<'f>(
    keys: &'static [&str],
    fields: &'f Fields,
) -> impl Iterator<Item = (&'f str, &'f Value)> + Clone {
    keys.iter().flat_map(|wanted| {
        let found = fields.iter().filter(|(key, _)| key.eq_ignore_ascii_case(wanted));
        found.map(|(key, value)| (key.as_str(), value))
    })
}

fn two_lists(first: &str, second: &str) -> String {
    format!("both {first} and {second} list nodes; keep one of them")
}

fn add(value: &Value, names: &mut Names) -> Result<(), Mistake> {
    match value {
        Value::String(name) => Ok(names.add_row(&[name], None)?),
        Value::Array(values) => each(values, |value| add(value, names)),
        Value::Object(fields) => add_object(fields, names),
        Value::Null | Value::Bool(_) | Value::Number(_) => {
            Err(format!("{value} is not the name of a node").into())
        }
    }
}

fn each(
    values: &[Value],
    mut add: impl FnMut(&Value) -> Result<(), Mistake>,
) -> Result<(), Mistake> {
    let mut values = values.iter().enumerate();
    values.try_for_each(|(index, value)| add(value).map_err(|mistake| mistake.at(index)))
}

fn add_list(key: &str, list: &Value, names: &mut Names) -> Result<(), Mistake> {
    if list.is_null() { Ok(()) } else { add(list, names).map_err(|mistake| mistake.at(key)) }
}

fn add_object(fields: &Fields, names: &mut Names) -> Result<(), Mistake> {
    if let Some((key, replies)) = replies(fields) {
        // `jq --slurp` puts several results into a list.
        check_success(fields, names.purpose)?;
        if names.purpose == Purpose::Ask {
            names.gaps.add(gaps::of_result(fields));
        }
        // A person's list may have a `task_id` too, but no states.
        names.has_other_cells |=
            key == "nodes" && replies.iter().any(|it| it.get("state").is_none());
        let is_selection = fields.contains_key("show_if");
        if is_selection {
            let text =
                |key: &str| fields.get(key).and_then(Value::as_str).unwrap_or_default().to_owned();
            names.selections.push((text("agent"), text("action")));
        }
        let stats = fields.get("request_stats").filter(|_| !is_selection);
        let silent = stats.and_then(|stats| stats.get("no_responses")?.as_array());
        names.silent.extend(silent.into_iter().flatten().filter_map(Value::as_str).map(Into::into));
        let add_one = |reply: &Value| match reply {
            Value::Object(reply) => add_reply(reply, fields, names),
            other @ (Value::Null
            | Value::Bool(_)
            | Value::Number(_)
            | Value::String(_)
            | Value::Array(_)) => add(other, names),
        };
        return each(replies, add_one).map_err(|mistake| mistake.at(key));
    }
    let has_list = lists(fields).next().is_some();
    if !has_list && fields.contains_key("statuscode") {
        // `mco` prints a list of replies, each with its agent and action.
        return add_reply(fields, fields, names);
    }
    match names.purpose {
        Purpose::Ask if has_list => add_only_list(lists(fields), names),
        Purpose::Ask => match name_field(fields) {
            Some(field) => add_name(field, fields, names),
            None => add_in_other_case(fields, names),
        },
        Purpose::Spare if has_list => add_all_lists(fields, names),
        Purpose::Spare => add_all_names(fields, names),
    }
}

/// Returns the list of nodes with its key, if an object is the result of a request or of a task.
fn replies(fields: &Fields) -> Option<(&'static str, &[Value])> {
    let key = if fields.contains_key("task_id") { "nodes" } else { "replies" };
    Some((key, fields.get(key)?.as_array()?))
}

/// Adds the node of a reply in a result. A failed one is passed on only if `--show-if` has selected it.
fn add_reply(fields: &Fields, result: &Fields, names: &mut Names) -> Result<(), Mistake> {
    let (_, name) = name_field(fields).ok_or_else(|| no_name(fields))?;
    match fields.get("state").and_then(Value::as_str) {
        Some(NOT_RUN) if names.purpose == Purpose::Spare => return Ok(()),
        Some(SILENT) => names.silent.push(name.to_owned()),
        Some(_) | None => {}
    }
    let has_failed = fields.get("statuscode").is_some_and(|code| *code != 0)
        || has_failed_by_outputs(fields, result);
    let is_selected = result.contains_key("show_if");
    Ok(if has_failed && !is_selected { names.add_failed(name) } else { names.add_sender(name) }?)
}

fn has_failed_by_outputs(reply: &Fields, result: &Fields) -> bool {
    let text = |key: &str| result.get(key).and_then(Value::as_str).unwrap_or_default();
    let outputs = reply.get("data").and_then(Value::as_object);
    let rules = ActionRules::of(text("agent"), text("action"));
    outputs.is_some_and(|outputs| rules.failure(outputs).is_some())
}

/// Returns the preferred key with a name, and that name.
fn name_field(fields: &Fields) -> Option<(&str, &str)> {
    NAMES.into_iter().find_map(|key| Some((key, fields.get(key)?.as_str()?)))
}

/// Adds the node to ask of an object.
fn add_name((key, name): (&str, &str), fields: &Fields, names: &mut Names) -> Result<(), Mistake> {
    let is_address = rundeck::is_hostname(key) && rundeck::is_address(name);
    let nodename = is_address.then(|| rundeck::nodename(fields)).flatten();
    let (key, name) = nodename.unwrap_or((key, name));
    if names.choice.is_none() {
        let mut others = fields.iter().filter(|(other, _)| *other != key);
        let other = others.find(|(_, value)| value.as_str().is_some_and(is_full_name));
        names.choice = other.map(|(other, _)| (format!("key {key}"), format!("key {other}")));
    }
    Ok(names.add_row(&[name], None)?)
}

/// Adds the nodes of an object that has no known key in lower case.
fn add_in_other_case(fields: &Fields, names: &mut Names) -> Result<(), Mistake> {
    // Results have their keys in lower case. In another case, a failed reply would pass for a good one.
    if in_any_case(&["replies", "statuscode"], fields).next().is_some() {
        return Err(no_name(fields));
    }
    let mut lists = in_any_case(&LISTS, fields);
    if lists.clone().next().is_none() {
        let mut keys = in_any_case(&NAMES, fields);
        let field = keys.find_map(|(key, value)| Some((key, value.as_str()?)));
        return match field.or_else(|| rundeck::nodename(fields)) {
            Some(field) => add_name(field, fields, names),
            None if rundeck::is_map_of_nodes(fields) => add_map_of_nodes(fields, names),
            None => Err(no_name(fields)),
        };
    }
    check_errors(in_any_case(&ERRORS, fields))?;
    match names.purpose {
        Purpose::Ask => add_only_list(lists, names),
        Purpose::Spare => {
            names.has_other_cells |= fields.len() > 1;
            lists.try_for_each(|(key, list)| add_list(key, list, names))
        }
    }
}

fn add_map_of_nodes(fields: &Fields, names: &mut Names) -> Result<(), Mistake> {
    check_errors(in_any_case(&ERRORS, fields))?;
    names.has_other_cells = true;
    fields.iter().try_for_each(|(key, value)| {
        let node = rundeck::node_in_map(key, value);
        let added = match names.purpose {
            Purpose::Ask => {
                let field = name_in_map(&node);
                field.ok_or_else(|| no_name(&node)).and_then(|field| add_name(field, &node, names))
            }
            Purpose::Spare => add_all_names(&node, names),
        };
        added.map_err(|mistake| mistake.at(key.as_str()))
    })
}

/// Returns the key with the name of a node in a map, and that name. Its `hostname` may be a jump host, or
/// `localhost`.
fn name_in_map(fields: &Fields) -> Option<(&str, &str)> {
    let nodename = rundeck::nodename(fields);
    let other =
        name_field(fields).filter(|(key, name)| !rundeck::is_hostname(key) || is_full_name(name));
    nodename.filter(|(_, name)| is_full_name(name)).or(other).or(nodename)
}

fn no_name(fields: &Fields) -> Mistake {
    let keys: Vec<_> = fields.keys().take(5).map(String::as_str).collect();
    let reason = format!(
        "no node name in an object with the keys {}; a name is read from {}, {}, and a list from {}",
        keys.join(", "),
        NAMES.join(", "),
        rundeck::NODENAME,
        LISTS.join(", ")
    );
    reason.into()
}

/// Adds the nodes to ask. Of two lists, the user may have meant either.
fn add_only_list<'f>(
    mut lists: impl Iterator<Item = (&'f str, &'f Value)> + Clone,
    names: &mut Names,
) -> Result<(), Mistake> {
    let mut filled = lists.clone().filter(|(_, list)| has_elements(list));
    let first = filled.next().or_else(|| lists.next());
    match (first, filled.next()) {
        (Some((first, _)), Some((second, _))) => {
            Err(Mistake::from(two_lists(first, second)).at(second))
        }
        (Some((key, list)), None) => add_list(key, list, names),
        (None, _) => Ok(()),
    }
}

/// Adds the nodes to spare of an object around lists.
fn add_all_lists<'f>(
    fields: impl IntoIterator<Item = (&'f String, &'f Value)>,
    names: &mut Names,
) -> Result<(), Mistake> {
    for (key, value) in fields {
        if LISTS.contains(&key.as_str()) {
            add_list(key, value, names)?;
        } else {
            names.has_other_cells = true;
            add_nested(key, value, names).map_err(|mistake| mistake.at(key))?;
        }
    }
    Ok(())
}

/// Adds the names below a key that may also contain anything else.
fn add_nested(key: &str, value: &Value, names: &mut Names) -> Result<(), Mistake> {
    let label = Label::of(key);
    // Beside a list, `name` is the title of that list, and `puppet_server` is a setting.
    let names_node = matches!(label, Some(Label::Sure | Label::Possible));
    match value {
        Value::String(text) if names_node || label == Some(Label::Name) => {
            let hosts = words(text).filter(|word| names_node || is_full_name(word));
            Ok(names.add_row(&hosts.take(NAMES_MAX + 1).collect::<Vec<_>>(), None)?)
        }
        Value::Array(values) => each(values, |value| {
            let is_name = |text: &&str| {
                names_node || is_full_name(text) || (label.is_some() && node(text).is_ok())
            };
            match value.as_str().filter(is_name) {
                Some(name) => Ok(names.add_row(&[name], None)?),
                None => add_nested(key, value, names),
            }
        }),
        Value::Object(fields) => fields.iter().try_for_each(|(key, value)| {
            // A map may have the reason or the settings of each host under its name.
            if is_full_name(key) {
                names.add_row(&[key], None)?;
            }
            add_nested(key, value, names).map_err(|mistake| mistake.at(key))
        }),
        Value::Null | Value::Bool(_) | Value::Number(_) | Value::String(_) => Ok(()),
    }
}

/// Adds the nodes to spare of an object that describes one entry.
fn add_all_names(fields: &Fields, names: &mut Names) -> Result<(), Mistake> {
    let mut row = Row::default();
    for (key, value) in fields {
        let values = value.as_array().map_or(std::slice::from_ref(value), Vec::as_slice);
        let texts = values.iter().filter_map(Value::as_str);
        let objects = values.iter().filter_map(Value::as_object);
        match Label::of(key) {
            Some(label) => {
                row.labelled.extend(texts.map(|text| (label, text)));
                row.others.extend(objects.flat_map(Map::values).filter_map(Value::as_str));
            }
            None => row.others.extend(texts),
        }
    }
    if !row.has_name() {
        return add_in_other_case(fields, names);
    }
    let is_only_name =
        |(key, value): (&String, &Value)| value.is_string() && Label::is_only_label(key);
    names.has_other_cells =
        names.has_other_cells || fields.len() > 1 || !fields.iter().all(is_only_name);
    row.add_to(names)?;
    if row.is_certain() {
        return Ok(());
    }
    // The name may be that of a change, whose nodes are further down.
    let mut nested = fields.iter().filter(|(_, value)| has_objects(value));
    nested.try_for_each(|(key, value)| {
        add_nested(key, value, names).map_err(|mistake| mistake.at(key))
    })
}

fn has_objects(value: &Value) -> bool {
    value.is_object() || value.as_array().is_some_and(|values| values.iter().any(has_objects))
}
