//! The simulated fleet of `antiphon sim playbook`.

use std::num::NonZeroUsize;
use std::str::FromStr;

use antiphon_playbook::{Name, Reach};
use serde_json::Value;

use super::PlaybookError;
use crate::run::playbook::{Fleet, Playbook};

/// The default number of groups in a region.
const GROUPS: usize = 4;

/// A region of the simulated fleet.
#[derive(Clone, Debug)]
pub struct VirtualRegion {
    /// The name of the region.
    pub name: String,
    /// The number of its nodes.
    pub nodes: usize,
    /// The response time of its nodes, and the periods in which they are unreachable.
    pub reach: Reach,
}

impl VirtualRegion {
    /// Returns the names of all nodes, in order.
    fn node_names(&self) -> impl Iterator<Item = String> {
        let width = self.nodes.to_string().len();
        (1..=self.nodes).map(move |number| format!("n{number:0width$}.{}", self.name))
    }
}

/// The number of groups, such as racks, into which a fact divides a region: `10` for all regions, or
/// `eu=4` for one.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Groups {
    region: Option<String>,
    count: NonZeroUsize,
}

impl FromStr for Groups {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let (region, count) = text.split_once('=').map_or((None, text), |(a, b)| (Some(a), b));
        let wrong = |_| format!("{count:?} is not a number of groups: write 10 or eu=4");
        Ok(Self { region: region.map(str::to_owned), count: count.parse().map_err(wrong)? })
    }
}

/// Creates a fleet in which every node belongs to every node set of the playbook. The facts by which
/// its rollouts divide regions have the values that it names, then 1, 2 and so on.
pub(super) fn virtual_fleet(
    playbook: &Playbook,
    regions: &[VirtualRegion],
    groups: &[Groups],
) -> Result<Fleet, PlaybookError> {
    let mut fleet = Fleet::default();
    for (name, set) in &playbook.nodes {
        let nodes = regions
            .iter()
            .flat_map(|region| region.node_names().map(move |node| (node, region.name.as_str())));
        let mut nodes: Vec<_> = nodes.collect();
        nodes.sort();
        if nodes.len() < set.at_least {
            let detail =
                format!("there are {} nodes, but at_least is {}", nodes.len(), set.at_least);
            return Err(PlaybookError::Nodes { set: name.clone(), detail });
        }
        let limit = set.limit.map_or(nodes.len(), |limit| limit.of_at_least_one(nodes.len()));
        nodes.truncate(limit);
        nodes.iter().for_each(|(node, region)| fleet.add(name, node, region));
    }
    for Groups { region, .. } in groups {
        region.as_deref().map_or(Ok(()), |region| check_region("--groups", region, regions))?;
    }
    for region in regions {
        let of_region = |groups: &&Groups| groups.region.as_ref() == Some(&region.name);
        let of_all = |groups: &&Groups| groups.region.is_none();
        let given = groups.iter().rfind(of_region).or_else(|| groups.iter().rfind(of_all));
        let count = given.map_or(GROUPS, |groups| groups.count.get());
        for (fact, named) in playbook.rollout_facts() {
            let numbers = (1..).map(|number: usize| Name::from(number.to_string()));
            let others = numbers.filter(|number| !named.contains(number));
            let count = count.max(named.len()).min(region.nodes);
            let values: Vec<Name> = named.iter().cloned().chain(others).take(count).collect();
            for (index, node) in region.node_names().enumerate() {
                let value =
                    values.get(index * count / region.nodes).map(|value| Value::from(&**value));
                fleet.add_fact(&fact, &node, &value.unwrap_or_default());
            }
        }
    }
    Ok(fleet)
}

/// Checks that the fleet has a region, which an option names.
pub(super) fn check_region(
    option: &str,
    name: &str,
    regions: &[VirtualRegion],
) -> Result<(), PlaybookError> {
    if regions.iter().any(|region| region.name == name) {
        return Ok(());
    }
    let names: Vec<_> = regions.iter().map(|region| region.name.as_str()).collect();
    let names = names.join(", ");
    let problem = format!("{option}: there is no region {name:?}; the regions are {names}");
    Err(PlaybookError::Inputs(vec![problem]))
}
