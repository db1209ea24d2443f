//! The names of nodes in the steps of a scenario.

use toml::Spanned;

use super::{Scenario, StepSpec, error::Fault, topology::fault};

/// The number of nodes in a region that does not state it.
const NODES: usize = 3;

impl Scenario {
    /// Removes the names that no node has from all steps.
    pub fn remove_unknown_nodes(&mut self) {
        let mut steps = std::mem::take(&mut self.step);
        for (_, names) in steps.iter_mut().flat_map(|step| node_lists(step.get_mut())) {
            names.retain(|name| self.has_node(name));
        }
        self.step = steps;
    }

    /// Fails if a step names a node that does not exist, because it would change nothing.
    pub(super) fn check_nodes(&self, step: &Spanned<StepSpec>) -> Result<(), Fault> {
        for (key, names) in node_lists(&mut step.get_ref().clone()) {
            if let Some(name) = names.iter().find(|name| !self.has_node(name)) {
                let what = format!("{key}: there is no node {name:?}: {}", self.naming(name));
                return Err(fault(&step.span(), what));
            }
        }
        Ok(())
    }

    fn has_node(&self, name: &str) -> bool {
        let mut parts = name.split('.');
        let number = parts.next().and_then(|first| first.strip_prefix('n')?.parse().ok());
        let (Some(number), Some(region)) = (number, parts.next()) else { return false };
        (1..=self.nodes_in(region)).contains(&number) && name == node_name(number, region)
    }

    /// Returns the number of nodes with which a region starts, or 0 if it does not exist.
    pub fn nodes_in(&self, region: &str) -> usize {
        self.regions.get(region).map_or(0, |spec| spec.get_ref().nodes.unwrap_or(NODES))
    }

    /// Explains how nodes are named, with the region in a wrong name as the example.
    fn naming(&self, wrong: &str) -> String {
        let rule = "simulated nodes are named nNUMBER.REGION.example.net";
        let mut regions = wrong.split('.').chain(self.regions.keys().map(String::as_str));
        let Some(region) = regions.find(|region| self.nodes_in(region) > 0) else {
            return format!("{rule}, but no region has any");
        };
        let first = node_name(1, region);
        match self.nodes_in(region) {
            1 => format!("{rule}, and {region} has only {first}"),
            count => format!("{rule}, and {region} has {first} to {}", node_name(count, region)),
        }
    }
}

/// Returns the name of a region's node. The numbers start at 1.
pub(crate) fn node_name(number: usize, region: &str) -> String {
    format!("n{number}.{region}.example.net")
}

/// Returns the lists of nodes in a step, each with its key.
fn node_lists(step: &mut StepSpec) -> impl Iterator<Item = (&'static str, &mut Vec<String>)> {
    let lists = [
        ("move.nodes", step.moves.as_mut().map(|spec| &mut spec.nodes)),
        ("twin.nodes", step.twin.as_mut().map(|spec| &mut spec.nodes)),
        ("disconnect", step.disconnect.as_mut()),
        ("stop_nodes", step.stop_nodes.as_mut()),
        ("slow_nodes", step.slow_nodes.as_mut()),
        ("without_agent", step.without_agent.as_mut()),
    ];
    lists.into_iter().filter_map(|(key, names)| Some((key, names?)))
}
