use std::path::Path;

use super::*;
use crate::discovery::list::Excluded;
use crate::one_line;

const FLEET: [&str; 8] = [
    "db1.eu.example.net",
    "db1.us.example.net",
    "db2.us.example.net",
    "mail.eu.example.net",
    "host.eu.example.net",
    "node7.eu.example.net",
    "old",
    "10.0.0.1",
];

fn parse(text: &str) -> Excluded {
    Excluded::parse(text.to_owned(), ListFormat::Guess, Path::new("list")).unwrap()
}

/// Returns the error with which a list stops a command for the whole fleet.
fn stop(text: &str) -> Option<String> {
    let excluded = parse(text);
    let fleet = FLEET.into_iter().map(|name| name.parse::<Identity>().unwrap());
    let (left_out, acting): (Vec<_>, Vec<_>) = fleet.partition(|it| excluded.nodes.contains(it));
    excluded.own.check(&left_out, &acting).err().map(|error| one_line(&error))
}

#[test]
fn other_cell_that_names_an_acting_node_stops_with_its_place() {
    for (text, place) in [
        ("VM Name,Host\ndb1.eu.example.net,esx1.eu\n", "line 2, column 1 (VM Name) names db1.eu."),
        ("hostname;Standby\na.eu;\nb.eu;DB2\n", "line 3, column 2 (Standby) has DB2, and db2.us."),
        ("hostname,note\na.eu,\"first\nthen mail.\"\n", "line 3, column 2 (note) has mail,"),
        ("hostname,note\na.eu,see #4711 and db2\n", "line 2, column 2 (note) has db2,"),
        ("hostname,note\na.eu,\"# db2->a\"\n", "line 2, column 2 (note) has db2,"),
        ("hostname,note\na,\"no\nold,disk of 5\"\n", "line 3, column 2 (note) names old,"),
        ("hostname,peer\na.eu,ssh://root@old.example.net:22\n", "has old.example.net, and old "),
        ("hostname,owner\n\"a.eu # x\ndb2\",ops\n", "line 3, column 1 (hostname) has db2,"),
        ("hostname,address\na.eu,10.0.0.1\n", "names 10.0.0.1,"),
        ("hostname,standby\ndb1.eu.example.net,\na.eu,db1\n", "has db1, and db1.us."),
        ("hostname\na.eu,db2\n", "line 2, column 2 has db2,"),
        ("hostname,db2\na.eu,yes\n", "line 1, column 2 has db2,"),
        ("Move of db2\nhostname,owner\na.eu,ops\n", "line 1, column 1 has db2,"),
        ("\u{feff}sep=;\nhost;VM ID\n#4711;db2\n", "line 3, column 2 (VM ID) has db2,"),
        ("- host: a.eu\n  standby: db2\n", "line 2, column 12 (standby) has db2,"),
        ("- host: a.eu\n  also: db2\n  also: none\n", "line 2, column 9 (also) has db2,"),
        ("hosts: []\nlater:\n  db2: move\n", "line 3, column 3 has db2,"),
        ("hosts: [db1.eu.example.net]\nlater: [db1]\n", "line 2, column 9 (later) has db1,"),
        ("- node7: move\n", "line 1, column 3 has node7,"),
        ("task_id: CHG-1\nnodes: [a]\nstandby: [db2]\n", "line 3, column 11 (standby) has db2,"),
        ("targets: [a]\nvars: {peer: db2}\n", "line 2, column 14 (peer) has db2,"),
        (
            "[{\"host\": \"ä.eu\", \"n\": 1,\n \"facts\": {\"x\": [\"\\u0064b2\"]}}]",
            "line 2, column 18 (x) has db2,",
        ),
    ] {
        let error = stop(text).unwrap_or_else(|| panic!("{text} does not stop"));
        assert!(error.contains(place) && error.contains("list that node"), "{text}: {error}");
    }
}

#[test]
fn ordinary_list_does_not_stop() {
    for text in [
        "host,owner,rack,peer\ndb1.eu.example.net,mailroom,10,db2.ap.example.net\n",
        "hostname,standby\na.eu,db2.us.example.net\ndb2.us.example.net,db2\n",
        "fqdn,short\ndb1.eu.example.net,DB1\n",
        "# db2\nhostname,note # db2\na.eu # db2,x # db2\n#db2,x\n#2026: db2 is done\n",
        "hostname\na.eu #4711 db2\n",
        "- host: a.eu # db2\n  note: db2-like\n# - host: db2\n",
        r#"[{"facts": {"net": {"short": "db1"}}, "certname": "db1.eu.example.net"}]"#,
        r#"{"replies": [{"sender": "a.eu", "statuscode": 0, "data": {"peer": "db2"}}]}"#,
        r#"{"task_id": "1", "nodes": [{"node": "db2.us.example.net", "state": "not run"}]}"#,
    ] {
        assert_eq!(stop(text), None, "{text}");
    }
}

#[test]
fn further_host_names_are_told_from_other_words() {
    let has_hosts = |text: &str| parse(text).own.0.iter().any(|list| list.further_host().is_some());
    for text in [
        "hostname,standby\na.eu,b.us\n",
        "hostname,standby\na.eu,DB2\n",
        "VM Name,Host\nSRV001,a.eu\n",
        "hostname,Standby host\na.eu,mail\n",
        "- host: a.eu\n  peers: {1.b.us: x}\n",
    ] {
        assert!(has_hosts(text), "{text}");
    }
    for text in [
        "db1.eu\n# db2.us\n",
        "fqdn,short,peer\ndb1.eu,db1,db2.us\ndb2.us,DB2,\n",
        "hostname,ticket,owner,size,ipv4\na.eu,4711,ops,1.5GB,10.0.0.1\n",
        "- host: a.eu\n  until: 2026-12-31T10:00:00.000Z\n",
    ] {
        assert!(!has_hosts(text), "{text}");
    }
}

#[test]
fn text_of_a_list_with_only_names_is_not_kept() {
    for text in ["a\nb\n", "hostname\na\n", "[\"a\"]", "hosts:\n- a\n", "- certname: a\n"] {
        assert_eq!(parse(text).own.0[0].text, None, "{text}");
    }
}
