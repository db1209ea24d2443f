//! Describes the events of a run for users.

use std::fmt::Write as _;

use antiphon_playbook::{Name, News, Purpose, place};

use crate::text::some_nodes;

/// The maximum number of failed nodes to name on one line, and of nodes with an unknown result.
const NAMED: usize = 5;

/// The maximum number of nodes to name in a line about unfinished work. `-o json` has all.
const UNFINISHED_NAMED: usize = 500;

/// Returns the names of nodes that the user may have to repair by hand.
pub(crate) fn unfinished_nodes(nodes: &[Name]) -> String {
    some_nodes(nodes.iter().map(|node| &**node), UNFINISHED_NAMED)
}

/// Describes an event on one line.
pub(crate) fn told(news: &News) -> String {
    match news {
        News::StepSkipped { step, why } => format!("{step}: skipped, {why}"),
        News::StepEnded { step, purpose, batch_node, good, unknown, failed } => {
            let undo = if *purpose == Purpose::Undo { "undo " } else { "" };
            let node = batch_node.as_ref().map(|node| format!("{node}: ")).unwrap_or_default();
            let mut text = format!("{node}{undo}{step}: {good} good");
            if !unknown.is_empty() {
                let nodes = some_nodes(unknown.iter().map(|node| &**node), NAMED);
                write!(text, ", {} unknown: {nodes}", unknown.len()).ok();
            }
            if !failed.is_empty() {
                write!(text, ", {} failed: ", failed.len()).ok();
                let named = failed.iter().take(NAMED);
                let named: Vec<_> = named.map(|(node, why)| named_failure(node, why)).collect();
                text.push_str(&named.join("; "));
                if failed.len() > NAMED {
                    write!(text, "; and {} more", failed.len() - NAMED).ok();
                }
            }
            text.replace('\n', " ")
        }
        News::Wave { step, number, of, regions, group, nodes } => {
            let place = place(regions, group.as_ref());
            format!("{step}: wave {number} of {of}, {place}, {nodes} nodes")
        }
        News::Pause { what, lasts } => format!("{what}: {}", humantime::format_duration(*lasts)),
    }
}

fn named_failure(node: &str, why: &str) -> String {
    if node.is_empty() { why.to_owned() } else { format!("{node} ({why})") }
}
