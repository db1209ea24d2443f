//! The warning about runs that only look successful, because their logs are missing.

use std::collections::BTreeSet;

use crate::text::{cut, message_line, some_nodes};

/// The reason for a missing log if a node has not replied to the request for it.
pub(crate) const LOG_LOST: &str = "no reply with the log, which may be too large for the broker";

/// The number of nodes that the warning names.
const NAMED: usize = 3;
/// The length to which an agent's error is cut.
const ERROR_CHARACTERS_MAX: usize = 200;

/// Returns one warning for all these nodes, if there are any. Each comes with the error that its agent has
/// returned instead of the log, if any.
pub(crate) fn missing_logs_warning(
    nodes: &[(&str, Option<&str>)],
    is_brief: bool,
) -> Option<String> {
    if nodes.is_empty() {
        return None;
    }
    if let [(first, _), others @ ..] = nodes
        && is_brief
    {
        let others =
            if others.is_empty() { String::new() } else { format!(" and {} more", others.len()) };
        return Some(format!(
            "success is unconfirmed on {first}{others}: the agent returned no log, which alone shows a compile error"
        ));
    }
    let names = some_nodes(nodes.iter().map(|(node, _)| *node).collect::<BTreeSet<_>>(), NAMED);
    let example = nodes.iter().find_map(|(node, error)| Some((node, (*error)?)));
    let cause = example.map_or_else(String::new, |(node, error)| {
        format!(" On {node}: {}.", cut(&message_line(error), ERROR_CHARACTERS_MAX))
    });
    Some(format!(
        "success is unconfirmed on {names}: the agent returned no log, so Puppet may have applied a cached catalog after a compile error.{cause} \
         To get the log, use Choria's puppet agent 2.5.0 with Ruby 3.1 or later, or 2.4.3 with Ruby 2.7, and do not set report = false in puppet.conf"
    ))
}
