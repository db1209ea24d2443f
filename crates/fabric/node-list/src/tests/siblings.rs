//! Three gateways on the three machines of a broker cluster.

use std::collections::BTreeMap;

use antiphon_core::{GatewayId, NodeSummary};
use antiphon_wire::reach::{Digest, NamesPage, NamesQuery, Scope, SenderHash};

use super::*;

const POLL: Duration = Duration::from_secs(120);

#[derive(Default)]
struct Machine {
    /// The id of its server, while the others have routes to it.
    server: Option<String>,
    /// The connected nodes, with the second at which they connected.
    nodes: BTreeMap<&'static str, u64>,
    list: Option<NodeList>,
    /// The machines whose monitors its gateway can read.
    monitors: Vec<usize>,
    /// True if it has neither routes nor links.
    is_cut_off: bool,
    clock_ahead: Duration,
    readings: u32,
}

struct Region {
    machines: [Machine; 3],
    second: u64,
    /// The most vanished nodes that a gateway has counted while it was not cut off.
    most_vanished: u64,
}

fn gateway(index: usize) -> GatewayId {
    format!("eu-{index}").parse().unwrap()
}

fn scope(agent: Option<&str>) -> Scope {
    Scope { collective: "web".parse().unwrap(), agent: agent.map(|name| name.parse().unwrap()) }
}

impl Region {
    /// Returns a settled region with the nodes `a`, `b` and `c`, one on each server.
    fn new(change: impl Fn(usize, &mut Machine)) -> Self {
        let mut region = Self { machines: Default::default(), second: 0, most_vanished: 0 };
        for (index, name) in ["a", "b", "c"].into_iter().enumerate() {
            let machine = &mut region.machines[index];
            machine.server = Some(format!("N{index}"));
            machine.nodes.insert(name, 0);
            machine.monitors = vec![index];
            change(index, machine);
            region.start(index, NodesView::default());
        }
        region.run(10);
        region
    }

    fn now(&self, index: usize) -> Now {
        let mono = Duration::from_secs(self.second);
        Now { mono, unix: at(0) + mono + self.machines[index].clock_ahead }
    }

    fn start(&mut self, index: usize, file: NodesView) {
        let mut list = NodeList::new(gateway(index), POLL, self.now(index));
        list.restore(file, self.now(index));
        self.machines[index].list = Some(list);
    }

    /// Stops a gateway, and returns its file.
    fn stop(&mut self, index: usize) -> NodesView {
        self.machines[index].list.take().unwrap().page(&NodesQuery::everything(), self.now(index))
    }

    fn peers(&self, index: usize) -> impl Iterator<Item = usize> {
        let is_joined = |index: usize| !self.machines[index].is_cut_off;
        (0..3).filter(move |peer| *peer != index && is_joined(index) && is_joined(*peer))
    }

    fn glance(&self, index: usize) -> Option<ServerGlance> {
        let machine = &self.machines[index];
        Some(ServerGlance {
            id: machine.server.clone()?,
            routes: self
                .peers(index)
                .filter_map(|peer| self.machines[peer].server.clone())
                .collect(),
            connections: machine.nodes.len() as u64,
            accepted: machine.nodes.values().sum(),
            subscriptions: 0,
        })
    }

    fn read(&mut self, index: usize, list: &mut NodeList) {
        let monitors = &self.machines[index].monitors;
        let servers: Vec<_> = monitors.iter().filter_map(|server| self.glance(*server)).collect();
        if !list.on_glance(&servers, self.now(index)) {
            return;
        }
        let reading = Reading { servers, ..whole() };
        list.begin(self.now(index));
        for machine in monitors.iter().map(|server| &self.machines[*server]) {
            for (name, second) in &machine.nodes {
                list.found(&FoundNode {
                    server: "http://localhost:8222",
                    server_id: machine.server.as_ref().unwrap(),
                    since: at(0) + Duration::from_secs(*second),
                    agents: &[format!("only_{name}").parse().unwrap()].into(),
                    ..node(name, &reading.collectives)
                });
            }
        }
        list.end(reading, self.now(index));
        self.machines[index].readings += 1;
    }

    fn run(&mut self, seconds: usize) {
        for index in (0..3).cycle().take(3 * seconds) {
            self.second += u64::from(index == 0);
            let Some(mut list) = self.machines[index].list.take() else { continue };
            let now = self.now(index);
            self.read(index, &mut list);
            for peer in self.peers(index) {
                while let Some(theirs) = &self.machines[peer].list {
                    let query = NodesQuery { limit: Some(2), ..list.copy_query(&gateway(peer)) };
                    if !list.on_copy(&gateway(peer), theirs.page(&query, self.now(peer)), now) {
                        break;
                    }
                }
            }
            list.tick(now);
            if let Some(summary) = list.summary(now).filter(|_| !self.machines[index].is_cut_off) {
                self.most_vanished = self.most_vanished.max(summary.vanished);
            }
            self.machines[index].list = Some(list);
        }
    }

    /// Calls a function for each running gateway, and returns the result on which all agree.
    #[track_caller]
    fn agreed<T: PartialEq + std::fmt::Debug>(
        &mut self,
        ask: impl Fn(&mut NodeList, Now) -> T,
    ) -> T {
        let results = (0..3).filter_map(|index| {
            let now = self.now(index);
            Some(ask(self.machines[index].list.as_mut()?, now))
        });
        let mut results: Vec<T> = results.collect();
        assert!(results.iter().all(|result| *result == results[0]), "{results:?}");
        results.remove(0)
    }

    #[track_caller]
    fn summary(&mut self) -> NodeSummary {
        self.agreed(|list, now| list.summary(now).unwrap())
    }

    #[track_caller]
    fn absent(&mut self) -> NamesPage {
        let query = NamesQuery { scope: scope(None), answered: None, after: None };
        self.agreed(|list, now| list.names(&query, now))
    }

    fn connect(&mut self, name: &'static str, index: usize) {
        self.machines[index].nodes.insert(name, self.second);
    }

    /// Asserts that no list changes any more.
    #[track_caller]
    fn assert_rest(&mut self) {
        let versions = |region: &Self| -> Vec<u64> {
            let lists = region.machines.iter().filter_map(|machine| machine.list.as_ref());
            lists.map(|list| list.page(&NodesQuery::default(), now(0)).version).collect()
        };
        self.run(70);
        let before = versions(self);
        self.run(300);
        assert_eq!(versions(self), before);
    }
}

fn cluster() -> Region {
    Region::new(|_, _| {})
}

#[test]
fn readings_of_own_servers_make_one_list() {
    let mut region = cluster();

    let summary = region.summary();

    assert_eq!((summary.connected, summary.is_partial), (3, false));
    let known = |agent| summary.tally(&scope(agent)).unwrap().known.nodes;
    assert_eq!([known(None), known(Some("only_b")), known(Some("other"))], [3, 1, 0]);
    assert_eq!(summary.tally(&Scope { collective: "db".parse().unwrap(), agent: None }), None);
    assert!(
        region.agreed(|list, _| list.shares_polling_with_siblings() && list.counts().is_some())
    );
    region.assert_rest();
}

#[test]
fn silent_nodes_are_grouped_by_servers_that_have_no_names() {
    let answered = Some(Digest::of(["a", "b"].map(SenderHash::of).into_iter()));
    let query = NamesQuery { scope: scope(None), answered, after: None };

    let page = cluster().agreed(|list, now| list.names(&query, now));

    assert_eq!(page.servers["N2"].names, ["c"]);
    assert_eq!(page.servers["N2"].connected, 1);
}

#[test]
fn only_the_first_gateway_with_all_monitors_reads() {
    let mut region = Region::new(|_, machine| machine.monitors = vec![0, 1, 2]);
    region.machines.iter_mut().for_each(|machine| machine.readings = 0);
    let readers = |region: &Region| region.machines.each_ref().map(|machine| machine.readings > 0);

    region.machines[2].nodes.clear();
    region.run(300);
    assert_eq!(readers(&region), [true, false, false]);

    region.stop(0);
    region.connect("c", 2);
    region.run(8);
    assert_eq!(region.summary().connected, 3);
}

#[test]
fn rolling_restart_of_gateways_loses_no_node() {
    let mut region = cluster();
    for index in 0..3 {
        let file = region.stop(index);
        region.run(60);
        assert!(!region.summary().is_partial);
        region.start(index, if index == 1 { NodesView::default() } else { file });
        region.run(2);
    }
    region.run(5);

    assert_eq!((region.summary().connected, region.most_vanished), (3, 0));
}

#[test]
fn server_that_stays_unread_keeps_its_nodes_and_makes_the_list_partial() {
    let mut never_read = Region::new(|_, machine| machine.monitors.retain(|server| *server != 2));
    assert!(never_read.summary().is_partial);

    for blind in [2..3, 0..3] {
        let mut region = cluster();
        region.machines[blind].iter_mut().for_each(|machine| machine.monitors.clear());
        for (seconds, is_partial) in [(200, false), (120, true)] {
            region.run(seconds);
            assert_eq!((region.summary().connected, region.summary().is_partial), (3, is_partial));
        }
    }
}

#[test]
fn nodes_of_a_machine_without_power_are_absent_when_its_routes_end() {
    let mut region = cluster();
    region.stop(2);
    region.run(90);
    assert_eq!(region.summary().connected, 3);
    assert!(region.summary().has_unread_server);

    region.machines[2].server = None;
    region.run(2);
    assert_eq!(region.absent().disconnected, ["c"]);
    assert!(!region.summary().is_partial && !region.summary().has_unread_server);

    region.connect("c", 1);
    region.run(2);
    assert_eq!(region.summary().connected, 3);
}

#[test]
fn nodes_of_a_restarted_server_are_absent_at_once() {
    let mut region = cluster();

    region.machines[1].server = Some("restarted".to_owned());
    region.machines[1].nodes.clear();
    region.run(2);

    assert_eq!(region.absent().disconnected, ["b"]);
    region.assert_rest();
}

#[test]
fn node_moves_and_leaves_whichever_clock_is_ahead() {
    for (ahead, seconds) in [(0, 0), (0, 100), (1, 100), (2, 100), (0, 3600), (1, 3600), (2, 3600)]
    {
        let mut region = Region::new(|index, machine| {
            machine.clock_ahead = Duration::from_secs(if index == ahead { seconds } else { 0 });
        });
        for (from, to) in [(1, 0), (0, 2), (2, 1)] {
            region.machines[from].nodes.remove("b");
            region.connect("b", to);
            region.run(2);
            assert_eq!(region.summary().connected, 3, "{ahead} by {seconds} s, to {to}");
        }
        region.machines[1].nodes.clear();
        region.run(2);
        assert_eq!(region.absent().disconnected, ["b"], "{ahead} by {seconds} s");
        region.assert_rest();
    }
}

#[test]
fn name_on_two_servers_is_connected_until_both_have_lost_it() {
    for first_to_end in [0, 1] {
        let mut region = cluster();
        region.connect("a", 1);
        region.assert_rest();

        region.machines[first_to_end].nodes.remove("a");
        region.run(4);

        assert_eq!(region.summary().connected, 3);
    }
}

#[test]
fn gateway_that_was_cut_off_does_not_spread_its_view() {
    let mut region = cluster();
    region.machines[2].nodes.clear();
    region.machines[2].is_cut_off = true;
    region.run(200);

    region.machines[2].is_cut_off = false;
    region.run(3);

    assert_eq!(region.absent().disconnected, ["c"]);
    assert_eq!(region.most_vanished, 1);
    region.assert_rest();
}

#[test]
fn announced_stop_counts_until_it_is_disproved() {
    let mut region = cluster();
    for name in ["a", "b", "c", "unknown"] {
        region.agreed(|list, now| list.on_node_shutdown(name, now));
    }
    assert_eq!(region.absent().stopped, ["a", "b", "c"]);

    region.agreed(|list, now| list.on_node_startup("a", now));
    assert_eq!(region.absent().stopped, ["b", "c"]);

    region.machines[1].nodes.clear();
    region.run(35);
    assert_eq!(region.absent().stopped, ["b"], "the event about c was false");

    region.agreed(|list, now| list.on_node_startup("b", now));
    region.run(2);
    region.connect("b", 0);
    region.run(2);
    assert_eq!((region.summary().connected, region.most_vanished), (3, 0));
}

#[test]
fn stop_that_only_siblings_heard_is_still_announced() {
    let mut region = cluster();
    let file = region.stop(0);
    region.agreed(|list, now| list.on_node_shutdown("a", now));
    region.machines[0].nodes.clear();
    region.run(60);

    region.start(0, file);
    region.run(2);

    assert_eq!(region.absent().stopped, ["a"]);
}

#[test]
fn dismissal_outlasts_an_old_file_and_ends_with_a_connection() {
    let mut region = cluster();
    let file = region.stop(0);
    region.machines[1].nodes.clear();
    region.run(2);

    assert_eq!(region.agreed(NodeList::dismiss_absent), ["b"]);
    region.start(0, file);
    region.run(10);
    assert_eq!(region.summary().tally(&scope(None)).unwrap().known.nodes, 2);

    region.connect("b", 1);
    region.run(2);
    region.machines[1].nodes.clear();
    region.run(2);
    assert_eq!(region.absent().disconnected, ["b"]);
}

#[test]
fn entries_without_details_keep_known_agents_and_count_for_all_when_absent() {
    let mut region = cluster();
    region.stop(2);
    let list = region.machines[0].list.as_ref().unwrap();
    let mut page = list.page(&NodesQuery::default(), region.now(0));
    page.nodes[0].changed_ms += 5000;
    page.nodes[1].name = "old".to_owned();
    region.run(10);

    region.agreed(|list, now| list.on_copy(&gateway(9), page.clone(), now));
    assert_eq!(region.summary().tally(&scope(Some("only_a"))), None);

    region.start(2, NodesView::default());
    region.run(130);
    let tally = region.summary().tally(&scope(Some("only_a"))).unwrap();
    assert_eq!((tally.known.nodes, tally.absent), (2, 1));
}

#[test]
fn pages_of_names_show_each_absent_node_once() {
    let all: Vec<String> = (0..3000).map(|number| format!("{number:0200}")).collect();
    let mut list = list_at(now(0));
    read(&mut list, 1, &all.iter().map(String::as_str).collect::<Vec<_>>());
    read(&mut list, 2, &[]);
    let names =
        |after| list.names(&NamesQuery { scope: scope(None), answered: None, after }, now(2));

    let first = names(None);
    let second = names(first.continues_after);

    assert_eq!(second.continues_after, None);
    assert!([first.disconnected, second.disconnected].concat() == all);
}

#[test]
fn nodes_of_a_server_that_stays_unread_are_known_for_a_week_unless_dismissed() {
    let [mut waiting, mut dismissing] = [cluster(), cluster()].map(|mut region| {
        region.stop(2);
        region.run(60);
        assert_eq!(region.agreed(NodeList::dismiss_absent).len(), 0);
        region.run(300);
        region
    });

    waiting.second += 7 * 86_400;
    waiting.run(2);
    assert_eq!(dismissing.agreed(NodeList::dismiss_absent), ["c"]);

    for mut region in [waiting, dismissing] {
        assert_eq!((region.summary().connected, region.summary().is_partial), (2, true));
        region.start(2, NodesView::default());
        region.run(8);
        assert_eq!(region.summary().connected, 3);
    }
}

#[test]
fn copy_from_a_distant_sibling_counts_until_the_next_one() {
    let mut region = cluster();
    region.stop(2);
    region.agreed(|list, _| list.postpone_copy(&gateway(2), Duration::from_secs(15)));

    for is_whole in [true, false] {
        region.run(15);
        let problem = region.agreed(|list, now| list.page(&NodesQuery::default(), now).problem);
        assert_eq!(problem.is_empty(), is_whole);
    }
}

#[test]
fn stored_nodes_are_a_partial_list_until_the_first_reading() {
    let mut region = cluster();
    let [file, ..] = [0, 1, 2].map(|index| region.stop(index));
    region.machines[0].monitors.clear();

    region.start(0, file);
    region.run(60);

    let tally = region.summary().tally(&scope(None)).unwrap();
    assert_eq!((tally.known.nodes, tally.is_partial), (3, true));
    assert_eq!(list_at(now(0)).summary(now(0)), None);
}
