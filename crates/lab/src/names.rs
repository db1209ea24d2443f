//! The names of everything in a lab.

/// The name of the fabric.
pub const FABRIC: &str = "lab";

/// The user of the lab's client certificate, for protocol v1.
pub const USER: &str = "alice.mcollective";

/// The user of the lab's token, for protocol v2.
pub const TOKEN_USER: &str = "alice";

/// The collective of nodes with protocol v1. It is Choria's default.
pub const COLLECTIVE_V1: &str = "mcollective";

/// The collective of nodes with protocol v2. It is Choria's default.
pub const COLLECTIVE_V2: &str = "choria";

/// The collectives that every region exports.
pub const COLLECTIVES: [&str; 2] = [COLLECTIVE_V1, COLLECTIVE_V2];

/// The end of the names of all nodes.
pub const DOMAIN: &str = ".example.net";

/// The names of the first regions. Further regions are named `r7`, `r8` and so on.
const REGIONS: [&str; 6] = ["eu", "us", "ap", "sa", "af", "oc"];

/// Returns the name of a region. Regions are numbered from 0.
pub fn region(index: usize) -> String {
    REGIONS.get(index).map_or_else(|| format!("r{}", index + 1), |name| (*name).to_owned())
}

/// Returns the name of a gateway, such as `eu-1`. Gateways are numbered from 1.
pub fn gateway(region: &str, number: usize) -> String {
    format!("{region}-{number}")
}

/// Returns the identity of a node, such as `n1.eu.example.net`. Nodes are numbered from 1.
pub fn node(region: &str, number: usize) -> String {
    format!("n{number}.{region}{DOMAIN}")
}

/// Returns the name of a privileged certificate. Nodes of the region accept requests that it signs
/// for other callers.
pub fn privileged(region: &str) -> String {
    format!("{region}.privileged.mcollective")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn regions_have_names_without_end() {
        let names: Vec<_> = (0..8).map(region).collect();
        assert_eq!(names, ["eu", "us", "ap", "sa", "af", "oc", "r7", "r8"]);
    }
}
