//! The distribution of a fact's values, as `choria facts` shows it.

use std::collections::BTreeMap;

use antiphon_output::document::json_value;
use serde::Serialize;
use serde_json::Value;

use super::layout::Layout;
use crate::replies::results::RpcReply;
use crate::text::{clean, column};

/// The nodes that have a certain value of the fact.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
pub(crate) struct FactCount {
    /// The number of nodes.
    pub count: usize,
    /// The names of the nodes, sorted.
    pub identities: Vec<String>,
}

/// Counts the values in the successful replies of `rpcutil get_fact`. A missing fact counts as
/// `nil`.
pub(crate) fn tally(replies: &[RpcReply]) -> BTreeMap<String, FactCount> {
    let mut counts = BTreeMap::<String, FactCount>::new();
    for reply in replies.iter().filter(|reply| reply.status.is_ok()) {
        let value = match reply.data.get("value") {
            None | Some(Value::Null) => "nil".to_owned(),
            Some(Value::String(text)) => clean(text).into_owned(),
            Some(other) => json_value(other),
        };
        let count = counts.entry(value).or_default();
        count.count += 1;
        count.identities.push(reply.sender.clone());
    }
    counts.values_mut().for_each(|count| count.identities.sort());
    counts
}

/// Formats the counts as text, starting with the rarest value, or with the most frequent one if
/// `reverse` is set. With `nodes`, lists the names of the nodes too.
pub(crate) fn facts_text(
    layout: Layout,
    fact: &str,
    counts: &BTreeMap<String, FactCount>,
    nodes: bool,
    reverse: bool,
) -> String {
    let width = column(counts.keys());
    let mut rows: Vec<_> = counts.iter().collect();
    rows.sort_by(|(_, a), (_, b)| match a.count.cmp(&b.count) {
        order if reverse => order.reverse(),
        order => order,
    });
    let mut out = format!("Report for fact: {fact}\n\n");
    for (value, count) in rows {
        let value = layout.indent(value, 4);
        out.push_str(&format!("  {value:<width$} found {} times\n", count.count));
        if nodes {
            let names: String = count.identities.iter().map(|n| format!("    {n}\n")).collect();
            out.push_str(&format!("\n{names}\n"));
        }
    }
    out.push('\n');
    out
}

#[cfg(test)]
mod tests {
    use std::time::SystemTime;

    use serde_json::json;

    use super::*;
    use crate::replies::results::Status;

    fn reply(sender: &str, status: u8, value: Value) -> RpcReply {
        RpcReply {
            sender: sender.into(),
            action: "get_fact".into(),
            status: Status(status),
            message: "OK".into(),
            data: [("value".to_owned(), value)].into_iter().collect(),
            time: SystemTime::UNIX_EPOCH,
        }
    }

    #[test]
    fn values_cannot_control_the_terminal() {
        let values = [json!("\u{9b}31m"), json!({"k": "\u{9b}31m"})];
        let replies = values.map(|value| reply("n1", 0, value));
        let counts = tally(&replies);
        let shown: Vec<&str> = counts.keys().map(String::as_str).collect();
        assert_eq!(shown, [r#"{"k":"\u009b31m"}"#, "\u{fffd}31m"]);
    }

    #[test]
    fn values_are_counted_and_shown_rarest_first() {
        let counts = tally(&[
            reply("n2", 0, json!("mt")),
            reply("n1", 0, json!("mt")),
            reply("n3", 0, json!(null)),
            reply("n4", 1, json!("mt")),
        ]);
        assert_eq!(
            facts_text(Layout::default(), "country", &counts, false, false),
            "Report for fact: country\n\n  nil found 1 times\n  mt  found 2 times\n\n"
        );
        assert_eq!(
            facts_text(Layout::default(), "country", &counts, true, true),
            "Report for fact: country\n\n  mt  found 2 times\n\n    n1\n    n2\n\n  nil found 1 times\n\n    n3\n\n\n"
        );
        let json = serde_json::to_value(&counts).unwrap();
        assert_eq!(
            json,
            json!({"mt": {"count": 2, "identities": ["n1", "n2"]},
            "nil": {"count": 1, "identities": ["n3"]}})
        );
    }
}
