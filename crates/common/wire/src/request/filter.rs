//! The filter that selects the nodes of a request.

use super::name_list;
use crate::fault::{DecodeError, Fault, Layer};
use crate::json::{ObjectWriter, Scanner, array};

/// A filter. A node matches if it satisfies every list that is not empty. An empty filter matches
/// all nodes.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Filter {
    /// Conditions on facts. The node must satisfy all of them.
    pub fact: Vec<FactFilter>,
    /// Classes of the configuration management (`cf_class`). The node must have all of them. `/…/`
    /// is a regular expression.
    pub class: Vec<String>,
    /// Agents. The node must have all of them. `/…/` is a regular expression.
    pub agent: Vec<String>,
    /// Identities. The node must have one of them. `/…/` is a regular expression. On the wire,
    /// many similar names are one expression that matches exactly them.
    pub identity: Vec<String>,
    /// Expressions. All of them must be true. On the wire, each element is a list of expressions.
    pub compound: Vec<Vec<String>>,
}

/// A condition on a fact.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct FactFilter {
    /// The path of the fact.
    pub fact: String,
    /// The operator: one of `>= <= < > != == =~`.
    pub operator: String,
    /// The value to compare with.
    pub value: String,
}

impl Filter {
    /// The agents that every node has.
    pub const COMMON_AGENTS: [&str; 2] = ["discovery", "rpcutil"];

    /// Returns true if the filter matches every node.
    pub fn is_empty(&self) -> bool {
        self.fact.is_empty()
            && self.class.is_empty()
            && self.agent.is_empty()
            && self.identity.is_empty()
            && self.compound.is_empty()
    }

    /// Returns the identities if there are any, and none is a regular expression. No other node matches.
    pub fn names(&self) -> Option<&[String]> {
        let has_pattern = self.identity.iter().any(|name| name.starts_with('/'));
        (!self.identity.is_empty() && !has_pattern).then_some(&self.identity)
    }

    /// Appends the filter as JSON, including its empty lists.
    pub(crate) fn write(&self, out: &mut Vec<u8>) {
        let mut object = ObjectWriter::open(out);
        object.list("fact", &self.fact, FactFilter::write);
        object.texts("cf_class", &self.class);
        object.texts("agent", &self.agent);
        let expression = name_list::pack(&self.identity);
        object.texts("identity", expression.as_ref().map_or(&self.identity, std::slice::from_ref));
        object.list("compound", &self.compound, |group, out| {
            array(group, out, |expression, out| {
                let mut object = ObjectWriter::open(out);
                object.text("expr", expression);
                object.close();
            });
        });
        object.close();
    }
}

impl FactFilter {
    fn write(&self, out: &mut Vec<u8>) {
        let mut object = ObjectWriter::open(out);
        object.text("fact", &self.fact);
        object.text("operator", &self.operator);
        object.text("value", &self.value);
        object.close();
    }
}

/// The purpose for which a filter is read.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum FilterUse {
    /// Checks only its structure and keys.
    Check,
    /// Keeps its content.
    Keep,
}

/// A filter that was read.
#[derive(Debug)]
pub(crate) struct FilterRead {
    pub(crate) filter: Filter,
    /// The first required list that is missing or null, or `filter`.
    pub(crate) absent: Option<&'static str>,
}

impl Default for FilterRead {
    /// Returns the value for a missing filter.
    fn default() -> Self {
        Self { filter: Filter::default(), absent: Some("filter") }
    }
}

/// Reads the value of member `key`: a filter or null.
pub(crate) fn read_filter(
    scanner: &mut Scanner<'_>,
    key: &'static str,
    filter_use: FilterUse,
) -> Result<FilterRead, DecodeError> {
    if !scanner.at_object() {
        return Ok(scanner.null_or(key, "an object")?.unwrap_or_default());
    }
    scanner.within(Layer::Filter, |scanner| read_lists(scanner, filter_use))
}

fn read_lists(scanner: &mut Scanner<'_>, filter_use: FilterUse) -> Result<FilterRead, DecodeError> {
    const LISTS: &[&str] = &["fact", "cf_class", "agent", "identity", "compound"];
    let keep = filter_use == FilterUse::Keep;
    let mut filter = Filter::default();
    let mut there = Vec::with_capacity(LISTS.len());
    scanner.object(LISTS, |key, value| {
        let list = match key {
            "fact" => value.list(key, |item| {
                let fact = read_fact(item)?;
                filter.fact.extend(keep.then_some(fact));
                Ok(())
            })?,
            "cf_class" => read_texts(value, key, keep.then_some(&mut filter.class))?,
            "agent" => read_texts(value, key, keep.then_some(&mut filter.agent))?,
            "identity" => read_texts(value, key, keep.then_some(&mut filter.identity))?,
            _ => value.list(key, |group| {
                let group = read_group(group)?;
                filter.compound.extend(keep.then_some(group));
                Ok(())
            })?,
        };
        there.extend(list.map(|_| key));
        Ok(())
    })?;
    if let Some(names) = name_list::unpack(&filter.identity) {
        filter.identity = names;
    }
    let absent = LISTS.iter().copied().find(|list| !there.contains(list));
    Ok(FilterRead { filter, absent })
}

fn read_texts(
    scanner: &mut Scanner<'_>,
    key: &'static str,
    mut into: Option<&mut Vec<String>>,
) -> Result<Option<crate::json::Span>, DecodeError> {
    scanner.texts(key, |text| {
        if let Some(list) = into.as_deref_mut() {
            list.push(text.into_string());
        }
    })
}

fn read_fact(scanner: &mut Scanner<'_>) -> Result<FactFilter, DecodeError> {
    let mut fact = FactFilter::default();
    if !scanner.at_object() {
        return Ok(scanner.null_or("fact", "a list of objects")?.unwrap_or_default());
    }
    scanner.object(&["fact", "operator", "value"], |key, value| {
        let text = value.text(key)?.unwrap_or_default().into_string();
        match key {
            "fact" => fact.fact = text,
            "operator" => fact.operator = text,
            _ => fact.value = text,
        }
        Ok(())
    })?;
    Ok(fact)
}

/// Reads one list of `{"expr": …}` objects. Go reads these objects as maps, so a key in another
/// case is another key.
fn read_group(scanner: &mut Scanner<'_>) -> Result<Vec<String>, DecodeError> {
    let mut group = Vec::new();
    scanner.list("compound", |item| {
        let mut expression = None;
        if !item.at_object() {
            return Err(
                item.error(Fault::Invalid { key: "compound", expected: "lists of objects" })
            );
        }
        item.object(&["expr"], |_, value| {
            let is_text = value.at_text();
            expression = if is_text { value.text("expr")? } else { value.skip().map(|_| None)? };
            Ok(())
        })?;
        group.push(expression.unwrap_or_default().into_string());
        Ok(())
    })?;
    Ok(group)
}
