//! Rundeck's lists of nodes. They have a node's name in `nodename`, and its SSH address in `hostname`.
//!
//! In lists and tables, a `hostname` that can be a node's name has precedence, because it is often the
//! full name where `nodename` is a short one. In maps, a full `nodename` or key has precedence.

use std::net::IpAddr;

use serde_json::{Map, Value};

use super::is_full_name;

type Fields = Map<String, Value>;

pub(super) const NODENAME: &str = "nodename";
const HOSTNAME: &str = "hostname";

/// Returns true if a header or key is `nodename`, in any spelling.
pub(super) fn is_nodename(label: &str) -> bool {
    is_spelling_of(NODENAME, label)
}

/// Returns true if a header or key is `hostname`, in any spelling.
pub(super) fn is_hostname(label: &str) -> bool {
    is_spelling_of(HOSTNAME, label)
}

fn is_spelling_of(word: &str, label: &str) -> bool {
    let letters = label.bytes().filter(|byte| !b" _".contains(byte));
    letters.map(|byte| byte.to_ascii_lowercase()).eq(word.bytes())
}

/// Returns true if a `hostname` is not a node's name, such as `10.0.0.1` or `root@web1:2222`.
pub(super) fn is_address(hostname: &str) -> bool {
    hostname.is_empty() || hostname.contains([':', '@']) || hostname.parse::<IpAddr>().is_ok()
}

/// Returns the key `nodename` of an object, and its value if that is not empty.
pub(super) fn nodename(fields: &Fields) -> Option<(&str, &str)> {
    let (key, value) = fields.iter().find(|(key, _)| is_nodename(key))?;
    Some((key, value.as_str().filter(|name| !name.is_empty())?))
}

/// Returns true if an object has nodes as its values, and their names as its keys.
pub(super) fn is_map_of_nodes(fields: &Fields) -> bool {
    let is_node = |(key, value): (&String, &Value)| {
        // Without `nodename`, the key must be a full name. Settings have objects with a `hostname` too.
        value.as_object().and_then(nodename).is_some()
            || (is_full_name(key) && value.get(HOSTNAME).is_some_and(Value::is_string))
    };
    !fields.is_empty() && fields.iter().all(is_node)
}

/// Returns a value of such a map with its `nodename`. The key replaces a missing one, and also a short
/// one if the key is a full name.
pub(super) fn node_in_map(key: &str, value: &Value) -> Fields {
    let mut fields = value.as_object().cloned().unwrap_or_default();
    if nodename(&fields).is_none_or(|(_, name)| is_full_name(key) && !is_full_name(name)) {
        fields.retain(|label, _| !is_nodename(label));
        fields.insert(NODENAME.to_owned(), key.into());
    }
    fields
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    use crate::discovery::list::Excluded;
    use crate::discovery::{ListFormat, parse_list};

    const NODES: [&str; 2] = ["n1.example.net", "n2.example.net"];

    const LISTS: [&str; 6] = [
        r#"[{"nodename": "n1.example.net", "hostname": "10.0.0.1"}, {"nodename": "n2.example.net"}]"#,
        r#"{"n1.example.net": {"nodename": "n1.example.net", "hostname": "fd00::1", "tags": "web"},
            "n2.example.net": {"nodename": "n2.example.net", "hostname": "root@n2:2222"}}"#,
        "n1.example.net:\n  hostname: 10.0.0.1:22\nn2.example.net:\n  hostname: n2.example.net\n",
        "- {nodename: n1.example.net, hostname: 10.0.0.1}\n- {nodename: n2, hostname: n2.example.net}\n",
        "nodename,hostname\nn1.example.net,10.0.0.1\nn2,n2.example.net\n",
        "nodename,os\nn1.example.net,Linux\nn2.example.net,Linux\n",
    ];

    fn asked(text: &str) -> Option<Vec<String>> {
        let list = parse_list(text, ListFormat::Guess, Path::new("list")).ok()?;
        Some(list.nodes.iter().map(ToString::to_string).collect())
    }

    fn excluded(text: &str) -> Option<Vec<String>> {
        let list = Excluded::parse(text.to_owned(), ListFormat::Guess, Path::new("list")).ok()?;
        Some(list.nodes.iter().map(ToString::to_string).collect())
    }

    #[test]
    fn nodename_is_asked_if_hostname_is_an_address() {
        for text in LISTS {
            assert_eq!(asked(text).expect(text), NODES, "{text}");
        }
    }

    #[test]
    fn same_lists_exclude_their_nodes() {
        for text in LISTS {
            let list = Excluded::parse(text.to_owned(), ListFormat::Guess, Path::new("list"));
            let nodes = list.expect(text).nodes;
            assert!(NODES.iter().all(|name| nodes.iter().any(|it| it.as_str() == *name)), "{text}");
        }
    }

    #[test]
    fn map_prefers_a_full_name_to_the_ssh_host() {
        for (key, fields, node) in [
            (NODES[0], "nodename: n1.example.net, hostname: n2.example.net", NODES[0]),
            (NODES[0], "nodename: n1, hostname: n2.example.net", NODES[0]),
            (NODES[0], "hostname: localhost", NODES[0]),
            ("n1", "nodename: n1, hostname: n1.example.net", NODES[0]),
            ("n1", "nodename: n1, hostname: localhost", "n1"),
        ] {
            let text = format!("---\n{key}: {{{fields}}}\n");
            assert_eq!(asked(&text).expect(&text), [node], "{text}");
            assert!(excluded(&text).expect(&text).iter().any(|name| name == node), "{text}");
        }
    }

    #[test]
    fn short_nodename_is_excluded_with_the_host_of_its_login() {
        for text in [
            r#"[{"nodename": "n1", "hostname": "root@n1.example.net:22"}]"#,
            "nodename,hostname\nn1,root@n1.example.net:22\n",
        ] {
            assert_eq!(asked(text).expect(text), ["n1"], "{text}");
            let mut nodes = excluded(text).expect(text);
            nodes.sort();
            assert_eq!(nodes, ["n1", NODES[0]], "{text}");
        }
    }

    #[test]
    fn other_names_keep_their_precedence() {
        for (text, node) in [
            (r#"[{"nodename": "web", "Hostname": "n1.example.net"}]"#, "n1.example.net"),
            (r#"[{"nodename": "web", "name": "n1"}]"#, "n1"),
            (r#"[{"nodename": "web", "certname": "10.0.0.1"}]"#, "10.0.0.1"),
            (r#"[{"hostname": "10.0.0.1"}]"#, "10.0.0.1"),
            ("nodename,server\nweb,n1\n", "n1"),
        ] {
            assert_eq!(asked(text).expect(text), [node], "{text}");
        }
    }

    #[test]
    fn settings_with_a_hostname_are_not_a_list() {
        assert_eq!(asked(r#"{"database": {"hostname": "db1.example.net"}}"#), None);
        assert_eq!(asked(r#"{"n1": {"nodename": "n1"}, "version": 1}"#), None);
        for text in ["database:\n  hostname: 10.0.0.5\n", "db:\n  hostname: db\n"] {
            assert_eq!((asked(text), excluded(text)), (None, None), "{text}");
        }
    }
}
