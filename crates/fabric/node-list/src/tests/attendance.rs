use antiphon_wire::reach::Scope;

use super::*;

/// Returns a list in which `web` has connection 1 and the agent `puppet`, and `db` has connection 2.
fn list() -> NodeList {
    let mut list = list_at(now(0));
    let collectives = &["mcollective".parse().unwrap()].into();
    list.begin(now(0));
    list.found(&FoundNode {
        agents: &["puppet".parse().unwrap()].into(),
        ..node("web", collectives)
    });
    list.found(&FoundNode { connection: 2, ..node("db", collectives) });
    list.end(whole(), now(0));
    list
}

/// Returns the number of nodes that a search has to await.
fn confirm(list: &NodeList, agent: Option<&str>, subscribers: &[&[u64]]) -> Option<u64> {
    let agent = agent.map(|agent| agent.parse().unwrap());
    let scope = Scope { collective: "mcollective".parse().unwrap(), agent };
    let subscribers: Vec<_> = subscribers.iter().map(|connections| connections.to_vec()).collect();
    list.confirm("N1", &scope, &subscribers, now(1)).map(|nodes| nodes.nodes)
}

#[test]
fn server_is_confirmed_only_with_the_very_connections_of_the_list() {
    let list = list();
    assert_eq!(confirm(&list, None, &[&[2, 1]]), Some(2));
    for subscribers in [&[1, 3][..], &[1], &[1, 2, 3], &[1, 2, 2]] {
        assert_eq!(confirm(&list, None, &[subscribers]), None, "{subscribers:?}");
    }
}

#[test]
fn node_that_has_gained_the_agent_or_runs_it_as_a_service_is_a_doubt() {
    let list = list();
    let puppet = Some("puppet");
    assert_eq!(confirm(&list, puppet, &[&[1, 2], &[1], &[]]), Some(1));
    assert_eq!(confirm(&list, puppet, &[&[1, 2], &[1, 2], &[]]), None);
    assert_eq!(confirm(&list, puppet, &[&[1, 2], &[1], &[2]]), None);
    assert_eq!(
        confirm(&list, puppet, &[&[1, 2, 3], &[1], &[]]),
        None,
        "it may be starting its agents"
    );
}

#[test]
fn node_that_has_announced_its_stop_must_have_unsubscribed() {
    let mut list = list();
    list.on_node_shutdown("db", now(1));
    assert_eq!(confirm(&list, None, &[&[1]]), Some(1));
    assert_eq!(confirm(&list, None, &[&[1, 2]]), None);
}
