//! Inventories of OpenBolt (its `lib/bolt/inventory/group.rb` and `target.rb`).
//!
//! Targets are at the top and in nested groups. A target's `uri` leads to its host; its name and its
//! aliases are only for people. A target in a list may also be the name or alias of another one, but
//! not the name of a group.

use std::collections::{BTreeMap, BTreeSet};
use std::net::Ipv6Addr;

use serde_json::{Map, Value};

use super::structure::LISTS;
use crate::discovery::mistake::Mistake;

type Fields = Map<String, Value>;

/// The keys at the top of an inventory that may contain host names.
pub(super) const KEYS: [&str; 6] = ["targets", "groups", "config", "facts", "vars", "plugin_hooks"];

/// The transport of a target if nothing else is configured.
const TRANSPORT_DEFAULT: &str = "ssh";

/// The content of an inventory.
#[derive(Default)]
struct Inventory<'v> {
    /// The targets in order: names, aliases and URIs. Each has its position.
    listed: Vec<(&'v str, TargetPosition)>,
    /// The indices of the group that is being read, from the outermost group on.
    path: Vec<usize>,
    /// The hosts of the targets with a name or settings. `None` if none is known yet.
    hosts: BTreeMap<&'v str, Option<&'v str>>,
    /// The names of targets, by alias.
    aliases: BTreeMap<&'v str, &'v str>,
    groups: BTreeSet<&'v str>,
}

/// The position of a target: the indices of the nested groups, and its own index.
struct TargetPosition {
    groups: Vec<usize>,
    index: usize,
}

impl TargetPosition {
    fn mistake(&self, reason: String) -> Mistake {
        let mistake = Mistake::from(reason).at(self.index).at("targets");
        self.groups.iter().rev().fold(mistake, |mistake, index| mistake.at(index).at("groups"))
    }
}

/// Returns true if an object is an inventory: it has targets, or groups that are objects.
pub(super) fn is_inventory(fields: &Fields) -> bool {
    let groups = fields.get("groups").and_then(Value::as_array);
    fields.contains_key("targets")
        || groups.and_then(|groups| groups.first()).is_some_and(Value::is_object)
}

/// Returns the hosts of all targets. They may repeat.
///
/// # Errors
/// Returns a description of the first target that is a group, or whose host is unknown.
pub(super) fn hosts(inventory: &Fields) -> Result<Vec<String>, Mistake> {
    let mut found = Inventory::default();
    found.add_group(inventory, &[])?;
    let host = |(listed, position): &(&str, TargetPosition)| {
        if found.groups.contains(listed) {
            return Err(position.mistake(format!(
                "target {listed:?} is the name of a group; OpenBolt does not accept groups as targets: \
                 list the targets of the group instead"
            )));
        }
        let name = found.aliases.get(listed).unwrap_or(listed);
        match found.hosts.get(name) {
            Some(Some(host)) => Ok((*host).to_owned()),
            Some(None) => {
                Err(position.mistake(format!("target {name:?} has no uri, so its host is unknown")))
            }
            None => Ok(host_of(name).to_owned()),
        }
    };
    found.listed.iter().map(host).collect()
}

/// Returns the names that targets have beside their URIs.
pub(super) fn target_names(group: &Fields) -> Vec<String> {
    let targets = elements(group, "targets").unwrap_or_default().iter();
    let names = targets.filter_map(|target| Some(target.get("name")?.as_str()?.to_owned()));
    let groups = elements(group, "groups").unwrap_or_default().iter().filter_map(Value::as_object);
    names.chain(groups.flat_map(target_names)).collect()
}

impl<'v> Inventory<'v> {
    /// Adds the targets of a group and of the groups in it. `around` contains the `config` of the
    /// enclosing groups, starting with the outermost.
    fn add_group(&mut self, group: &'v Fields, around: &[&'v Value]) -> Result<(), Mistake> {
        if group.contains_key("nodes") {
            let reason = "this is an inventory of version 1, which OpenBolt does not read either: \
                          convert it with `bolt project migrate`";
            return Err(Mistake::from(reason).at("nodes"));
        }
        let is_other_list = |key: &&str| *key != "targets" && group.contains_key(*key);
        if let Some(key) = LISTS.into_iter().find(is_other_list).filter(|_| !self.path.is_empty()) {
            let reason = format!("a group lists its nodes under targets, not under {key}");
            return Err(Mistake::from(reason).at(key));
        }
        self.groups.extend(group.get("name").and_then(Value::as_str));
        let config = with_config(group, around);
        let elements = |key| elements(group, key).map_err(|reason| Mistake::from(reason).at(key));
        for (index, target) in elements("targets")?.iter().enumerate() {
            let here = |reason: String| Mistake::from(reason).at(index).at("targets");
            let listed = match target {
                Value::String(listed) => listed,
                Value::Object(fields) => self.add_target(fields, &config).map_err(here)?,
                Value::Null | Value::Bool(_) | Value::Number(_) | Value::Array(_) => {
                    return Err(here(format!("{target} is not a target")));
                }
            };
            self.listed.push((listed, TargetPosition { groups: self.path.clone(), index }));
        }
        for (index, inner) in elements("groups")?.iter().enumerate() {
            let inner = inner.as_object().ok_or_else(|| format!("{inner} is not a group").into());
            self.path.push(index);
            let added = inner.and_then(|inner| self.add_group(inner, &config));
            self.path.pop();
            added.map_err(|mistake| mistake.at(index).at("groups"))?;
        }
        Ok(())
    }

    /// Adds the host and the aliases of a target. Returns its name.
    fn add_target(&mut self, fields: &'v Fields, around: &[&'v Value]) -> Result<&'v str, String> {
        check_plugin(fields)?;
        let text = |key: &str| fields.get(key).and_then(Value::as_str);
        let uri = text("uri");
        let name = text("name").or(uri).ok_or("a target has neither a name nor a uri")?;
        let config = with_config(fields, around);
        let setting = |transport: &str, key: &str| {
            config.iter().rev().find_map(|config| config.get(transport)?.get(key)?.as_str())
        };
        let transport = config.iter().rev().find_map(|config| config.get("transport")?.as_str());
        let host = setting("choria", "host")
            .or_else(|| uri.map(host_of))
            .or_else(|| setting(transport.unwrap_or(TRANSPORT_DEFAULT), "host"));
        let known = self.hosts.entry(name).or_default();
        *known = known.or(host);
        match fields.get("alias") {
            Some(Value::String(alias)) => drop(self.aliases.insert(alias, name)),
            Some(Value::Array(aliases)) => {
                self.aliases
                    .extend(aliases.iter().filter_map(|alias| Some((alias.as_str()?, name))));
            }
            Some(_) | None => {}
        }
        Ok(name)
    }
}

/// Returns the `config` of all enclosing groups and that of `fields`.
fn with_config<'v>(fields: &'v Fields, around: &[&'v Value]) -> Vec<&'v Value> {
    around.iter().copied().chain(fields.get("config")).collect()
}

/// Returns the elements of a list. A single text is a list too.
fn elements<'v>(fields: &'v Fields, key: &str) -> Result<&'v [Value], String> {
    match fields.get(key) {
        None | Some(Value::Null) => Ok(&[]),
        Some(Value::Array(elements)) => Ok(elements),
        Some(text @ Value::String(_)) => Ok(std::slice::from_ref(text)),
        Some(Value::Object(reference)) => {
            check_plugin(reference)?;
            Err(format!("{key} is not a list"))
        }
        Some(Value::Bool(_) | Value::Number(_)) => Err(format!("{key} is not a list")),
    }
}

/// Checks that a value does not come from a plugin.
fn check_plugin(fields: &Fields) -> Result<(), String> {
    let is_reference = |value: &Value| value.get("_plugin").is_some();
    let inner = ["name", "uri"].iter().filter_map(|key| fields.get(*key)).any(is_reference);
    if inner || fields.contains_key("_plugin") {
        return Err("some targets come from a plugin, which only OpenBolt can run".to_owned());
    }
    Ok(())
}

/// Returns the host in a URI such as `ssh://user@host:22`. Everything but the host is optional.
fn host_of(uri: &str) -> &str {
    let rest = uri.split_once("://").map_or(uri, |(_, rest)| rest);
    let authority = rest.split(['/', '?', '#']).next().unwrap_or_default();
    let host = authority.rsplit_once('@').map_or(authority, |(_, host)| host);
    match host.strip_prefix('[').and_then(|rest| rest.split_once(']')) {
        Some((address, _)) => address,
        // An IPv6 address without brackets has no port.
        None if host.parse::<Ipv6Addr>().is_ok() => host,
        None => host.split(':').next().unwrap_or_default(),
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn read(inventory: &Value) -> Result<Vec<String>, String> {
        let fields = inventory.as_object().unwrap();
        assert!(is_inventory(fields));
        hosts(fields).map_err(|mistake| mistake.reason)
    }

    #[test]
    fn targets_at_the_top_and_in_all_groups_are_read() {
        let inventory = json!({
            "targets": ["n1"],
            "groups": [
                {"name": "databases", "targets": ["n2", {"uri": "ssh://root@n3:2222"}],
                    "groups": [{"name": "old", "targets": "n4"}]},
                {"name": "empty"},
            ],
        });
        assert_eq!(read(&inventory).unwrap(), ["n1", "n2", "n3", "n4"]);
    }

    #[test]
    fn a_uri_may_contain_an_ipv6_address() {
        let targets = ["ssh://root@[2001:db8::1]:2222", "[2001:db8::2]", "2001:db8::3"];
        let expected = ["2001:db8::1", "2001:db8::2", "2001:db8::3"];
        assert_eq!(read(&json!({"targets": targets})).unwrap(), expected);
    }

    #[test]
    fn names_and_aliases_lead_to_the_host() {
        let inventory = json!({"groups": [
            {"name": "web", "targets": ["shop", "front", "n9"]},
            {"name": "all-of-it", "targets": [
                {"name": "shop", "uri": "n1", "alias": ["front"]},
                {"name": "db", "config": {"choria": {"host": "n2"}}},
                {"name": "mail", "uri": "10.0.0.3", "config": {"choria": {"host": "n3"}}},
                {"name": "files", "config": {"transport": "ssh", "ssh": {"host": "n4"}}},
            ]},
        ]});
        assert_eq!(read(&inventory).unwrap(), ["n1", "n1", "n9", "n1", "n2", "n3", "n4"]);
    }

    #[test]
    fn an_inventory_that_names_no_hosts_is_refused_with_the_reason() {
        for (inventory, reason) in [
            (json!({"targets": [{"name": "shop"}]}), "target \"shop\" has no uri"),
            (json!({"targets": {"_plugin": "puppetdb", "query": "x"}}), "a plugin"),
            (json!({"targets": [{"_plugin": "terraform"}]}), "a plugin"),
            (json!({"groups": [{"name": "a", "nodes": ["n1"]}]}), "version 1"),
            (json!({"targets": [7]}), "7 is not a target"),
            (
                json!({"groups": [{"name": "web", "targets": ["db"]}, {"name": "db"}]}),
                "target \"db\" is the name of a group",
            ),
        ] {
            let error = read(&inventory).unwrap_err();
            assert!(error.contains(reason), "{error}");
        }
    }
}
