//! The last lines of a command: the nodes that it has missed, and the steps that its user can take.

use antiphon_output::quoted;

use crate::cli::{CommandError, Verdict};
use crate::console::Console;
use crate::missed::Shortfall;
use crate::text::some_nodes;

/// The maximum number of regions to name.
const NAMED: usize = 20;

impl Shortfall {
    /// Prints what the command has missed. Returns its result, which `--strict` may not accept.
    pub(in crate::cli) fn conclude<E: From<CommandError>>(
        &self,
        result: Result<Verdict, E>,
        console: &mut Console,
    ) -> Result<Verdict, E> {
        self.report(console);
        if self.fails_strict() && matches!(result, Ok(Verdict::Good)) {
            return Err(CommandError::Unfinished.into());
        }
        result
    }

    /// Returns true if [`Self::report`] prints the missed nodes.
    pub(in crate::cli) fn is_shown(&self, console: &Console) -> bool {
        console.progress || self.must_report()
    }

    /// Prints what a command without `--job` has missed.
    pub(in crate::cli) fn report(&self, console: &mut Console) {
        self.advise_on_regions(console);
        if self.is_shown(console) {
            self.name_nodes(console);
        }
        if !self.is_strict {
            return;
        }
        if !self.missed.nodes.is_empty() {
            console.say(
                "  Check these nodes. If they are gone for good, ask an operator to dismiss them with \
                 antiphon region forget REGION --nodes",
            );
        }
        if let Some(cause) = self.lack_of_lists(|_| true) {
            console.warn(&format!(
                "{cause}, so missed nodes may go unnoticed; name the nodes with --nodes, or omit --strict"
            ));
        }
    }

    pub(in crate::cli) fn name_nodes(&self, console: &mut Console) {
        self.missed.lines().iter().for_each(|line| console.say(line));
    }

    /// Prints the steps for the warnings about missing regions, if these make the command fail.
    pub(in crate::cli) fn advise_on_regions(&self, console: &mut Console) {
        let Some(regions) = &self.regions_to_allow else { return };
        console.say(&format!(
            "If regions stay missing, send the warning to an operator, or accept it with --allow-missing-regions {}",
            quoted(regions)
        ));
    }

    /// Returns a text about the regions that have no list, among those that matter to the command.
    pub(in crate::cli) fn lack_of_lists(&self, matters: impl Fn(&str) -> bool) -> Option<String> {
        if self.is_unchecked {
            return Some("no gateway has given a list of the nodes".to_owned());
        }
        let regions = self.missed.unlisted_regions.iter().map(String::as_str);
        let regions = some_nodes(regions.filter(|region| matters(region)), NAMED);
        (!regions.is_empty()).then(|| format!("there is no list of all nodes in {regions}"))
    }
}
