use super::*;
use crate::discovery::parse_list;
use crate::one_line;

/// Returns the sorted names that a text spares, or the error.
pub(super) fn spared(text: &str, format: ListFormat) -> Result<Vec<String>, String> {
    let excluded =
        Excluded::parse(text.to_owned(), format, Path::new("list")).map_err(|it| one_line(&it))?;
    let names: BTreeSet<_> = excluded.nodes.iter().map(ToString::to_string).collect();
    Ok(names.into_iter().collect())
}

fn asked(text: &str) -> Result<Vec<String>, String> {
    let list = parse_list(text, ListFormat::Guess, Path::new("list"));
    let names = list.map(|list| list.nodes.iter().map(ToString::to_string).collect());
    names.map_err(|error| one_line(&error))
}

/// Returns the unmatched entries of a list for these nodes, or the error.
fn unmatched(text: &str, nodes: &str) -> Result<String, String> {
    let excluded = Excluded::parse(text.to_owned(), ListFormat::Guess, Path::new("list")).unwrap();
    let nodes = nodes.split(' ').map(|name| name.parse::<Identity>().unwrap());
    let (left_out, remaining): (Vec<_>, Vec<_>) = nodes.partition(|it| excluded.nodes.contains(it));
    let unmatched = excluded.own.check(&left_out, &remaining);
    unmatched.map(|names| names.join(" ")).map_err(|error| one_line(&error))
}

#[test]
fn result_counts_with_all_nodes_that_it_asked() {
    let request = r#"{"agent": "puppet", "request_stats": {"no_responses": ["n3"]},
        "missing_regions": [{"region": "us"}],
        "replies": [{"sender": "n1", "statuscode": 0}, {"sender": "n2", "statuscode": 1}]}"#;
    let task = r#"{"task_id": "1", "nodes": [{"node": "n1", "state": "succeeded"},
        {"node": "n2", "state": "failed"}, {"node": "n3", "state": "silent"},
        {"node": "n4", "state": "not run"}]}"#;
    let [n1, n2, n3] = ["n1", "n2", "n3"].map(|name| name.parse::<Identity>().unwrap());
    let expected = Excluded { nodes: vec![n1, n2], silent: vec![n3], ..Excluded::default() };
    let folder = tempfile::tempdir().unwrap();
    let path = folder.path().join("result");
    for text in [request, task] {
        std::fs::write(&path, text).unwrap();
        assert_eq!(Excluded::of_result_file(&path).unwrap(), expected);
        assert_eq!(Excluded::parse(text.to_owned(), ListFormat::Text, &path).unwrap(), expected);
    }
}

#[test]
fn ordinary_table_gives_every_row() {
    for text in [
        "reason,hostname\nrestore (see #4711),db1.eu\nmove,db2.us # soon\n",
        "Ticket #,Hostname\n\"#4711\",db1.eu\n2,db2.us\n",
        "hostname,load\ndb1.eu,1.5\ndb2.us,6\nTotal,7.5\n",
        "Freeze: December,31.12.2026\nhostname,load\ndb1.eu,1\ndb2.us,6\n",
        "host,system\ndb1.eu,Debian 12.4\ndb2.us,\n",
        "hostname,fqdn\nn/a,db1.eu\n#db3,db3.eu\n,db2.us\n",
        "ticket,hostname\n## databases, all\n1,db1.eu\n#next week, perhaps\n2,db2.us\n",
        "#,Hostname\n1,db1.eu\n2,db2.us\n",
        "# freeze, December\nticket,hostname\n1,db1.eu\n# next week, perhaps\n\n,\n2,db2.us\n",
        "hostname,reason\n#db3.eu,done\ndb1.eu,#DIV/0!\n# db4.eu,done\ndb2.us,move, urgent\n",
        "hostname,reason\ndb1.eu,\"first\n# second, \"\"third\"\"\"\ndb2.us,5\" disk\n",
        "hostname,reason\ndb1.eu,\"see\nwiki.example.net\"\ndb2.us,\"disks:\r\nsda,sdb\"\n",
        "reason,hostname\n\"steps:\nstop,start\n\",db1.eu\nmove,db2.us\n",
        "hostname,reason\n\"db1.eu\ndb2.us\",move\n",
        "db1.eu\n#removed: a.example.net,b.example.net\ndb2.us\n#done: a,b.example.net\n",
        "Server Name,Owner\ndb1.eu,ops\ndb2.us,ops\n",
        "[{\"Hostname\": \"db1.eu\"}, {\"NAME\": \"db2.us\"}]",
        "Hosts:\n- Name: db1.eu\n- Name: db2.us\n",
        "Freeze, December\nhostname;owner\ndb1.eu;Smith, A.\ndb2.us;ops\nTotal;2\n",
        "# db3.eu\n#db4.eu,db5.eu\ndb1.eu # see a,\"b\rdb2.us#4711\n",
    ] {
        assert_eq!(spared(text, ListFormat::Guess).unwrap(), ["db1.eu", "db2.us"], "{text}");
        assert_eq!(asked(text).unwrap(), ["db1.eu", "db2.us"], "{text}");
    }
}

#[test]
fn row_without_a_name_is_refused_with_its_line() {
    for (text, problem) in [
        ("ticket,hostname\n1,db2.us\n#4711,db1.eu\n", "line 3 begins with #"),
        ("load,hostname\n#DIV/0!,db1\n", "line 2 begins with #"),
        ("hostname,fqdn\n#4711,db1.eu\n", "line 2 begins with #"),
        ("hostname,owner\n#REF!,ops\n", "line 2 has no node name, but the error #REF!"),
        ("db2.us\n#N/A\n", "line 2 has no node name"),
        ("#4711,db1.eu\n", "line 1 has several columns"),
        ("ticket,hostname\n1,db2.us\n2,\n", "line 3 has no node name"),
        ("ticket,hostname\n,#REF!\n", "line 2 has no node name"),
        ("hostname,reason\ndb2.us,\"do not touch\ndb1.eu,move\n", "line 2 has a quote"),
        ("hostname,reason\ndb2.us,\"no\ndb1.eu,move\ndb3.eu,\"no\"\n", "line 2 has a quote"),
        ("reason,hostname\nrestore, urgent,db1.eu\n", "line 2 has more cells"),
        ("hostname\ndb1.eu,db2.us\n", "line 2 has more cells"),
        ("db1.eu,server\ndb2.us,desktop\n", "line 1 has several columns"),
        ("[\"db1.eu\",\nnull]", "null is not the name of a node (line 2)"),
        ("null\n", "null is not a list"),
        ("hosts:\n- db1.eu\nhosts:\n- db2.us\n", "\"hosts\" occurs twice (line 3)"),
        ("{\"hosts\": [\"db1.eu\"],\n\"hosts\": []}", "\"hosts\" occurs twice (line 2)"),
        ("groups:\n- name: db\n  hosts: [db1.eu]\n", "not under hosts (line 3)"),
    ] {
        for result in [spared(text, ListFormat::Guess), asked(text)] {
            assert!(result.as_ref().is_err_and(|it| it.contains(problem)), "{text}: {result:?}");
        }
    }
}

#[test]
fn every_column_or_key_that_could_hold_names_is_spared() {
    for (text, expected) in [
        ("hostname,fqdn\ndb1.eu,\ndb2,db2.us\n", "db1.eu db2 db2.us"),
        ("Host,Name\ndb1.eu,alice\ndb2.us,Bob Smith\n", "alice db1.eu db2.us"),
        ("Rechner,Name\ndb1.eu,alice\n", "alice db1.eu"),
        ("Rechner,Name\ndb1.eu,alice.smith\n", "alice.smith db1.eu"),
        ("Affected host,Name\ndb1,alice\n", "alice db1"),
        ("host,Puppet server\ndb1.eu,puppet.eu\n", "db1.eu"),
        ("Host,Name\ndb1.eu,A. Smith\n", "db1.eu"),
        ("Host,Name\ndb1 db2,alice\n", "alice db1 db2"),
        ("- {sender: alice, host: db1.eu}\n", "alice db1.eu"),
        ("name: move\nfrozen:\n- host: db1\n", "db1 move"),
        (r#"{"name": "move", "data": ["db1.eu"]}"#, "db1.eu move"),
        (r#"{"certname": "db1.eu", "errors": 3}"#, "db1.eu"),
        (
            "hosts: [a]\ndb_hosts: [b]\nlater: {c.eu: move}\nServer: d.eu e.eu\n",
            "a b c.eu d.eu e.eu",
        ),
        ("targets: [a]\ndb: [db1.eu]\nvars: {server: puppet.eu}\n", "a db1.eu"),
        ("hostname,backup\ndb1.eu,tape.eu\n", "db1.eu"),
        ("- {host: db1.eu, name: db-move}\n", "db-move db1.eu"),
        ("- {name: move, affects: [db1.eu]}\n", "db1.eu move"),
        ("---\nname: freeze\nhosts: [db2.us]\nservers: [db1.eu]\n", "db1.eu db2.us"),
        ("---\nhosts: [a]\nlater: {hosts: [b]}\ndb: [db1.eu]\ntags: [c]\n", "a b db1.eu"),
        ("---\ntargets: [{name: db1.eu, uri: x}]\nhosts: [db2.us]\n", "db1.eu db2.us x"),
    ] {
        assert_eq!(spared(text, ListFormat::Guess).unwrap().join(" "), expected, "{text}");
    }
    for text in
        ["Host,Name\ndb[1-2],alice\n", "name,host\n#4711,db1.eu\n", "id, host\n# 4711, db1\n"]
    {
        assert!(spared(text, ListFormat::Guess).unwrap_err().contains("line 2"), "{text}");
    }
}

#[test]
fn only_one_column_or_key_is_asked() {
    assert_eq!(asked("name,host\nvm1.eu,hypervisor.eu\n").unwrap(), ["vm1.eu"]);
    assert_eq!(asked("ticket,hostname\n# 1,db1.eu\n2,db2.us\n").unwrap(), ["db2.us"]);
    let error = asked("---\nhosts: [db2.us]\nservers: [db1.eu]\n").unwrap_err();
    assert!(
        error.contains("both hosts and servers list nodes; keep one of them (line 3)"),
        "{error}"
    );
}

#[test]
fn further_labels_count_only_without_the_usual_ones() {
    for (text, expected) in [
        ("Server Name\ndb1\n", "db1"),
        ("Server Name,Host\nvm1.eu,esx1.eu\n", "esx1.eu"),
        ("Server Name,Report\nhostname,owner\ndb1.eu,ops\n", "db1.eu"),
        ("- {Certname: a, node: b}\n", "b"),
        ("- {name: a, Hosts: [b]}\n", "a"),
        ("- {Name: a, Hosts: [b]}\n", "b"),
    ] {
        assert_eq!(asked(text).unwrap(), [expected], "{text}");
    }
    assert!(asked(r#"{"Sender": "db1", "StatusCode": 1}"#).is_err());
}

#[test]
fn refusal_names_the_labels_that_are_read() {
    for text in ["Rechner,Ort\ndb1.eu,Malta\n", "VM Name\ndb1.eu\n", "VM Name,Owner\ndb1,ops\n"] {
        let error = asked(text).unwrap_err();
        assert!(error.contains("certname, identity") && error.ends_with("nodename"), "{error}");
    }
    let error = asked("- rechner: db1.eu\n").unwrap_err();
    assert!(error.contains("fqdn, hostname") && error.contains("nodes, hosts"), "{error}");
}

#[test]
fn choice_among_columns_with_hosts_is_noted() {
    let notes = |text| parse_list(text, ListFormat::Guess, Path::new("list")).unwrap().notes;
    assert_eq!(
        notes("VM Name,Host\n,esx1.eu\nvm2.eu,esx2.eu\n"),
        [
            "node list list: the nodes are those in column 2 (Host); column 1 (VM Name) also has host names"
        ]
    );
    assert!(notes("- {name: vm1.eu, host: esx1.eu}\n")[0].contains("in key name; key host also"));
    assert!(notes("hostname,address\ndb1.eu,10.0.0.1\n").is_empty());
}

#[test]
fn row_between_two_stray_quotes_is_named() {
    let text = "hostname,reason\ndb2,\"no\ndb1,disk of 5\"\n";
    let list = parse_list(text, ListFormat::Guess, Path::new("list")).unwrap();
    assert_eq!(list.troubles, ["db1 is not asked, because line 3 is part of a cell in quotes"]);
}

#[test]
fn output_of_a_failed_command_is_not_an_empty_list() {
    for text in [
        r#"{"replies":[]}"#,
        r#"{"err":"stopped","k":"error"}"#,
        r#"{"error":"stopped","replies":[]}"#,
        r#"{"agent":"puppet","error":"stopped","replies":[]}"#,
        r#"{"error":{"code":500},"nodes":["db1.eu"]}"#,
        r#"[{"error":"stopped","replies":[]}]"#,
        r#"{"error":"timeout","state":"failed","nodes":[]}"#,
        r#"{"error":"timeout","host":"puppetdb"}"#,
        r#"{"Error":"timeout","Nodes":[]}"#,
    ] {
        let file = tempfile::NamedTempFile::new().unwrap();
        std::fs::write(&file, text).unwrap();
        assert_eq!(Excluded::of_result_file(file.path()), None);
        let error = spared(text, ListFormat::Json).unwrap_err();
        assert!(error.contains("the output of a command that has"), "{error}");
    }
    for text in ["[]", "hosts:\n", "# none\n", r#"{"nodes":[],"error":null}"#] {
        assert_eq!(spared(text, ListFormat::Text), Ok(Vec::new()), "{text}");
    }
}

#[test]
fn entry_that_nearly_matches_a_remaining_node_is_refused() {
    for (entry, node) in [
        ("DB1.eu.example.net", "db1.eu.example.net"),
        ("db1.eu.example.net", "DB1.eu.example.net"),
        ("Db1", "db1.eu.example.net"),
        ("db1.eu", "db1.eu.example.net"),
        ("db1.eu.example.net", "db1"),
    ] {
        let error = unmatched(&format!("web1\n{entry}\n"), &format!("web1 db1-a {node}"));
        let expected = format!("{entry} (line 2) matches no node, but resembles {node},");
        assert!(error.as_ref().is_err_and(|error| error.contains(&expected)), "{error:?}");
    }
}

#[test]
fn other_unmatched_entries_are_named() {
    let nodes = "db1.us db10.eu web1.eu";
    assert_eq!(unmatched("db1.eu\nweb1.eu\nbd1\nbd1\n", nodes).unwrap(), "db1.eu bd1");
    assert_eq!(unmatched("hostname,fqdn\ndb1,db1.eu\n", nodes).unwrap(), "db1.eu");
    assert_eq!(unmatched("Host,Name\nweb1.eu,alice\n", nodes).unwrap(), "");
    assert_eq!(unmatched(r#"{"replies": [{"sender": "db1"}]}"#, nodes).unwrap(), "");
}

mod slow {
    use super::*;

    #[test]
    fn list_beyond_the_limits_is_refused() {
        for (text, problem) in [
            ("n\n".repeat(NAMES_MAX + 1), "more than 1000000 names"),
            (format!("{{\"nodes\": [{}{{}}]}}", "{},".repeat(250_000)), "250000 objects"),
            ("- name: n\n".repeat(250_001), "250000 objects"),
            ("k:\n n: 1\n".repeat(250_001), "250000 objects"),
        ] {
            let error = spared(&text, ListFormat::Text).unwrap_err();
            assert!(error.contains(problem), "{error}");
        }
    }
}
