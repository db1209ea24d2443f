//! Output for Mermaid, which many viewers of Markdown draw.

use std::fmt::Write as _;

use super::{LinkState, Mark, Topology, dot::label};

/// Returns the topology as a Mermaid flowchart. Names need no escaping, because they are validated
/// tokens. The ids of the nodes are numbers, because some names are Mermaid keywords.
pub fn mermaid(topology: &Topology) -> String {
    let mut text = String::from("flowchart LR\n");
    let mut ids = std::collections::BTreeMap::new();
    for (number, region) in topology.regions.iter().enumerate() {
        writeln!(text, "  subgraph r{number}[\"{}\"]", region.name).ok();
        for gateway in &region.gateways {
            let id = ids.len();
            ids.insert(&gateway.name, id);
            let class = gateway.mark.class();
            writeln!(text, "    g{id}[\"{}<br/>{}\"]:::{class}", gateway.name, gateway.state).ok();
        }
        text.push_str("  end\n");
    }
    for link in &topology.links {
        let [Some(id), Some(other)] = link.ends.each_ref().map(|end| ids.get(end)) else {
            continue;
        };
        let line = match link.state {
            LinkState::Up => "---",
            LinkState::OneSided | LinkState::Held => "-.-",
            LinkState::Down => "-.-x",
        };
        writeln!(text, "  g{id} {line}|{}| g{other}", label(link)).ok();
    }
    for (mark, colour) in
        [(Mark::Good, "#2e7d32"), (Mark::Warning, "#ef6c00"), (Mark::Problem, "#c62828")]
    {
        writeln!(text, "  classDef {} stroke:{colour}", mark.class()).ok();
    }
    text
}
