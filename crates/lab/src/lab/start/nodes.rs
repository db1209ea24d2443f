//! Starts the nodes of all regions.

use super::Start;
use crate::lab::{Nodes, Region, UpError, processes};
use crate::names;
use crate::node_config::{Node, Protocol};

impl Start<'_> {
    /// Starts all nodes and waits until they are connected.
    pub(super) async fn nodes(&self, regions: &mut [Region]) -> Result<(), UpError> {
        self.progress.begin("Starting nodes", self.options.all_nodes() * regions.len());
        for region in regions.iter_mut() {
            let numbers: Vec<usize> = (1..=self.options.all_nodes()).collect();
            for (index, numbers) in processes::groups(self.options, &numbers).iter().enumerate() {
                region.nodes.push(self.spawn(region, index + 1, numbers)?);
            }
        }
        let mut connected = 0;
        for nodes in regions.iter_mut().flat_map(Region::nodes_mut) {
            nodes.ready().await?;
            connected += nodes.identities.len();
            self.progress.done(connected);
        }
        Ok(())
    }

    fn spawn(&self, region: &Region, group: usize, numbers: &[usize]) -> Result<Nodes, UpError> {
        let (folder, modules) = (self.files.region(&region.name)?, self.files.modules()?);
        let servers = region.broker.urls();
        let mut identities = Vec::new();
        for &number in numbers {
            let identity = names::node(&region.name, number);
            let tls = self.keys(&region.name).pki.files(&identity);
            let protocol = self.protocol(&region.name, &identity, number)?;
            let node = Node {
                identity: &identity,
                region: &region.name,
                number,
                servers: &servers,
                tls: &tls,
                modules: &modules,
                protocol: &protocol,
                audit: self.options.node_audit,
            };
            node.write(&folder).map_err(|source| UpError::write(&folder, source))?;
            identities.push(identity);
        }
        let mut nodes = processes::nodes(self.options, &folder, group, identities);
        nodes.process.start()?;
        Ok(nodes)
    }

    /// Returns the protocol of a node. Nodes with protocol v2 have the highest numbers.
    fn protocol(&self, region: &str, identity: &str, number: usize) -> Result<Protocol, UpError> {
        if number <= self.options.nodes {
            return Ok(Protocol::V1);
        }
        let tokens = &self.keys(region).tokens;
        let credentials = tokens.server(identity, &[names::COLLECTIVE_V2])?;
        Ok(Protocol::V2 { credentials, issuer: tokens.public_key().to_string() })
    }
}
