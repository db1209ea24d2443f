//! The processes of gateways and nodes, for their first start and for later ones.

use std::ffi::OsString;
use std::path::Path;

use super::{Nodes, Options};
use crate::node_config::NodeFiles;
use crate::process::Process;

/// Number of nodes in one process. The command line contains an option for each node, which limits
/// the number. More processes would need more memory.
const NODES_PER_PROCESS: usize = 250;

/// Returns the process of a gateway, without starting it. `folder` is that of its region.
pub(super) fn gateway(options: &Options, folder: &Path, name: &str) -> Process {
    let config = folder.join(format!("{name}.toml"));
    let log = config.with_extension("log");
    let arguments = vec!["gateway".into(), "run".into(), "--config".into(), config.into()];
    Process::new(&format!("gateway {name}"), &options.program, arguments, &log)
        .with_variable("STATE_DIRECTORY", folder)
        .with_lifetime(options.lifetime)
}

/// Returns a group of nodes, without starting its process. `folder` is that of their region, and
/// groups are numbered from 1.
pub(super) fn nodes(
    options: &Options,
    folder: &Path,
    group: usize,
    identities: Vec<String>,
) -> Nodes {
    let mut arguments: Vec<OsString> = vec!["node".into(), "run".into()];
    let mut status_files = Vec::new();
    for identity in &identities {
        let files = NodeFiles::of(folder, identity);
        arguments.extend(["--config".into(), files.config.into()]);
        status_files.push(files.status);
    }
    let name = match identities.as_slice() {
        [identity] => format!("node {identity}"),
        _ => format!("nodes {group} of {}", folder.file_name().unwrap_or_default().display()),
    };
    let log = folder.join(format!("nodes-{group}.log"));
    let process =
        Process::new(&name, &options.program, arguments, &log).with_lifetime(options.lifetime);
    Nodes { identities, status_files, process }
}

/// Divides the nodes of a region into the groups that share a process.
pub(super) fn groups<'a, T>(options: &Options, nodes: &'a [T]) -> Vec<&'a [T]> {
    let shared = nodes.len().saturating_sub(usize::from(options.last_node_apart));
    let (shared, apart) = nodes.split_at(shared);
    shared.chunks(NODES_PER_PROCESS).chain(apart.chunks(1)).collect()
}
