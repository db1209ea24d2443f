//! Extends a built-in DDL with the site's file for the same agent.
//!
//! The file only adds. A request that the built-in DDL accepts is sent with the same data, whatever the
//! file contains, so scripts and stored jobs do not depend on which DDLs a host has installed.

use super::{Action, AgentDdl, Input, Output};

/// Adds the actions, inputs and outputs that only `site` has, and takes its timeout if that is longer.
pub(super) fn agent(builtin: &mut AgentDdl, site: AgentDdl) {
    builtin.metadata.timeout = builtin.timeout().max(site.timeout()).as_secs();
    for added in site.actions {
        match builtin.actions.iter_mut().find(|known| known.name == added.name) {
            Some(known) => action(known, added),
            None => builtin.actions.push(added),
        }
    }
}

/// Adds the inputs and outputs that only `site` has. They become optional, and lose their defaults.
fn action(known: &mut Action, site: Action) {
    for (name, input) in site.input {
        known.input.entry(name).or_insert(Input { optional: true, default: None, ..input });
    }
    for (name, output) in site.output {
        known.output.entry(name).or_insert(Output { default: None, ..output });
    }
}
