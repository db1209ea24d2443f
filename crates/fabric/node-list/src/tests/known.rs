//! The time for which absent nodes are known, and their dismissal by name.

use antiphon_wire::reach::Scope;

use super::*;

/// Returns a list in which only `web.example.net` is still connected.
fn list_with_absent_nodes() -> NodeList {
    let mut list = list_at(now(0));
    read(&mut list, 2, &["db.example.net", "old.example.net", "web.example.net"]);
    read(&mut list, 4, &["web.example.net"]);
    read(&mut list, 6, &["web.example.net"]);
    list
}

fn missed(list: &NodeList, minute: u64) -> Vec<String> {
    let scope = Scope { collective: "mcollective".parse().unwrap(), agent: None };
    list.names(&NamesQuery { scope, answered: None, after: None }, now(minute)).disconnected
}

fn dismiss(list: &mut NodeList, names: &[&str]) -> Result<Vec<String>, String> {
    let names = names.iter().map(ToString::to_string).collect();
    list.dismiss_named(&names, now(6)).map_err(|error| error.to_string())
}

#[test]
fn dismissal_by_name_keeps_the_other_absent_nodes() {
    let mut list = list_with_absent_nodes();

    assert_eq!(dismiss(&mut list, &["old.example.net"]).unwrap(), ["old.example.net"]);

    assert_eq!(missed(&list, 6), ["db.example.net"]);
    assert_eq!(dismiss(&mut list, &["old.example.net"]), Ok(Vec::new()), "it can be repeated");
}

#[test]
fn dismissal_with_a_wrong_name_changes_nothing() {
    let mut list = list_with_absent_nodes();
    for (name, reason) in [
        ("web.example.net", "web.example.net is still connected"),
        ("old", "its list has no node old; did you mean old.example.net?"),
        ("*", "its list has no node *"),
    ] {
        let error = dismiss(&mut list, &["db.example.net", name]).unwrap_err();

        assert!(error.starts_with(reason), "{error}");
        assert_eq!(missed(&list, 6).len(), 2);
    }
}

#[test]
fn absent_node_is_known_for_the_declared_time() {
    let mut list = list_with_absent_nodes();
    read(&mut list, 3 * DAY, &["web.example.net"]);
    assert_eq!(missed(&list, 3 * DAY).len(), 0);
    let revision = list.summary_revision();

    list.set_offline_node_retention(ONE_DAY * 7);

    assert_ne!(list.summary_revision(), revision, "the driver must fetch the summary again");
    assert_eq!(list.summary(now(3 * DAY)).unwrap().vanished, 2);
    assert_eq!([7 * DAY, 7 * DAY + 5].map(|minute| missed(&list, minute).len()), [2, 0]);
}

#[test]
fn operators_see_the_nodes_that_are_still_known() {
    let mut list = list_with_absent_nodes();
    list.set_offline_node_retention(ONE_DAY * 7);

    for (with_known, count) in [(false, 1), (true, 3)] {
        let of_today = NodesQuery::seen_within(ONE_DAY, at(3 * DAY));
        let page = list.page(&NodesQuery { with_known, ..of_today }, now(3 * DAY));
        assert_eq!(page.nodes.len(), count);
    }
}
