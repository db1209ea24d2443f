//! Refuses options that seem to narrow a request, but would have no effect on it.

use std::collections::BTreeMap;

use super::{CommandError, ConnectArgs, DiscoveryArgs, FilterArgs};
use crate::cli::console::Console;
use crate::connection::client::is_empty;
use crate::discovery::Wanted;

/// The `--do` options that select no nodes, so that any method may ignore them.
const HARMLESS: [&str; 2] = ["format", "novalidate"];

impl ConnectArgs {
    /// Fails for `--region` without a lab. Commands that only read print this error as a warning.
    pub(super) fn check_region(&self) -> Result<(), CommandError> {
        let (Some(region), None) = (&self.region, &self.lab) else { return Ok(()) };
        let problem = format!(
            "selects no nodes, only the broker of a lab; to ask one region, use --federations {region}"
        );
        Err(CommandError::Option { option: "--region", problem })
    }
}

impl FilterArgs {
    /// Checks the filter of a command that acts, in which no condition may be empty.
    pub(super) fn check_for_action(&self) -> Result<(), CommandError> {
        self.filter(None)?;
        self.empty_condition().map_or(Ok(()), |kind| Err(CommandError::EmptyCondition { kind }))
    }

    /// Warns of an empty condition beside others, which a command that only reads ignores.
    pub(super) fn warn_of_empty_condition(&self, console: &mut Console) {
        if let Err(ignored @ CommandError::EmptyCondition { .. }) = self.check_for_action() {
            console.warn(&ignored.to_string());
        }
    }

    /// Returns the kind of a condition that is empty, and without which more nodes would match.
    fn empty_condition(&self) -> Option<&'static str> {
        let is_blank = |word: &String| word.trim().is_empty();
        // Of several identities, one is enough. So an empty one beside others adds no node.
        if !self.identities.is_empty() && self.identities.iter().all(is_blank) {
            return Some("identities (-I)");
        }
        let kinds = [
            ("facts (-F)", self.facts.as_slice()),
            ("classes (-C)", self.classes.as_slice()),
            ("agents (-A)", self.agents.as_slice()),
            ("facts and classes (-W)", self.combined.as_slice()),
            ("an expression (-S)", self.compound.as_slice()),
        ];
        kinds.into_iter().find(|(_, words)| words.iter().any(is_blank)).map(|(kind, _)| kind)
    }
}

impl DiscoveryArgs {
    /// Checks that a discovery method uses every `--do` option. `effective` contains these options,
    /// or else the configured ones.
    pub(super) fn check_options(
        &self,
        method: &str,
        effective: &BTreeMap<String, String>,
    ) -> Result<(), CommandError> {
        let is_list = matches!(method, "flatfile" | "file" | "stdin");
        let uses_file = match method {
            "external" => return Ok(()),
            "inventory" => true,
            "flatfile" | "file" => self.nodes.is_none(),
            _ => false,
        };
        let mut given = self.options.iter().map(|(name, _)| name.as_str());
        // Configured options may be meant for another method. But beside `file`, Choria's `filter`
        // selects a part of that list.
        let has_filter = is_list && uses_file && effective.contains_key("filter");
        let is_accepted = |name: &str| HARMLESS.contains(&name) || (name == "file" && uses_file);
        let unused = given.find(|name| !is_accepted(name)).or(has_filter.then_some("filter"));
        let Some(name) = unused else { return Ok(()) };
        let problem = format!(
            "the discovery method {method} would ignore the option {name:?}; remove it, or choose another method"
        );
        Err(CommandError::Option { option: "--do", problem })
    }

    /// Checks that no option selects nodes for a service, because the broker chooses its node.
    pub(super) fn check_service(&self, wanted: &Wanted) -> Result<(), CommandError> {
        let has_list = self.nodes.is_some()
            || self.query.is_some()
            || !self.options.is_empty()
            || self.method.as_deref() == Some("stdin");
        if has_list || !is_empty(&wanted.filter) {
            return Err(CommandError::SelectionForService { agent: wanted.agent.clone() });
        }
        Ok(())
    }
}
