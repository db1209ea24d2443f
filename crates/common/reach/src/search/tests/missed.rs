//! Searches in one region with a scripted list of nodes.

use antiphon_wire::reach::{NamesAnswer, NamesPage, NamesQuery, Nodes, ReachQuestion, Tally};

use super::*;
use crate::{Absence, Judgement, MissedNodes, NO_NODE_ANSWERED, Ping};

/// The names in one page.
const PAGE_LEN: usize = 2;

#[derive(Clone)]
struct Node {
    name: String,
    /// The entry in the list, where `Silent` means a connected node.
    listed: Option<Absence>,
    /// True if it is connected in the tally, but no longer in the names.
    leaves_after_tally: bool,
    server: &'static str,
    answers_after_ms: Option<u64>,
    matches: bool,
    /// The number of the search's pings after which it answers no more.
    stops_after: usize,
}

fn up(name: &str) -> Node {
    Node {
        name: name.to_owned(),
        listed: Some(Absence::Silent),
        leaves_after_tally: false,
        server: "a",
        answers_after_ms: Some(10),
        matches: true,
        stops_after: usize::MAX,
    }
}

fn down(name: &str, listed: Absence) -> Node {
    Node { listed: Some(listed), answers_after_ms: None, ..up(name) }
}

#[derive(Clone, Default)]
struct Region {
    /// In the order of their names.
    nodes: Vec<Node>,
    report: RegionReport,
    siblings: Vec<Sibling>,
    lacks_list: bool,
    /// True if the gateways only observe the collective.
    is_observed: bool,
    /// The time from which the answers have tallies.
    tallies_from: Duration,
    refuses_names: bool,
    ignored_questions: usize,
}

#[derive(Default)]
struct Run {
    judgement: Judgement,
    found: BTreeSet<String>,
    pings: Vec<Ping>,
    questions_for_names: usize,
    at: Duration,
}

impl Run {
    fn named(&self) -> Vec<(&str, Absence)> {
        let named = self.judgement.missed().into_values().flat_map(|missed| &missed.named);
        named.map(|(name, absence)| (name.as_str(), *absence)).collect()
    }

    fn is_partial(&self) -> bool {
        self.judgement.missing() != Missing::default()
    }
}

fn region(nodes: impl IntoIterator<Item = Node>) -> Region {
    Region { nodes: nodes.into_iter().collect(), ..Region::default() }
}

fn by_class() -> Filter {
    Filter { class: vec!["web".to_owned()], ..Filter::default() }
}

fn by_agent() -> Filter {
    Filter { agent: vec!["puppet".to_owned()], ..Filter::default() }
}

/// The replies that have not arrived: time, request and node.
type Pending = BTreeSet<(Duration, RequestId, String)>;

impl Region {
    fn ping_all(&self) -> Run {
        self.search(&Filter::default(), Thoroughness::Names)
    }

    fn search(&self, filter: &Filter, thoroughness: Thoroughness) -> Run {
        let wanted = Wanted { filter, listed: None, timeout: TIMEOUT, window: false, thoroughness };
        let mut run = Run::default();
        let mut pending = Pending::new();
        let first = self.publish(Ping::Discovery, &mut pending, &mut run);
        let mut search = Search::new(Asker::default(), &wanted, first, run.at);
        loop {
            while let Some(ping) = search.next_ping() {
                search.on_sent(self.publish(ping, &mut pending, &mut run), run.at);
            }
            self.listen(&mut search, std::mem::take(&mut pending), &mut run);
            match search.finish() {
                Outcome::Repeat => {}
                Outcome::Done(Finding::Judged(judgement)) => {
                    return Run { judgement: *judgement, ..run };
                }
                Outcome::Done(_) => return run,
            }
        }
    }

    fn publish(&self, ping: Ping, pending: &mut Pending, run: &mut Run) -> Sent {
        let id: RequestId = format!("{:032}", run.pings.len()).parse().unwrap();
        let running = self.nodes.iter().filter(|node| run.pings.len() < node.stops_after);
        for node in running.filter(|node| node.matches || ping != Ping::Discovery) {
            let at = node.answers_after_ms.map(|millis| run.at + Duration::from_millis(millis));
            pending.extend(at.map(|at| (at, id.clone(), node.name.clone())));
        }
        run.pings.push(ping);
        let collective = "mcollective".parse().unwrap();
        Sent { id, collective, messages: 1, at: run.at, kind: RequestKind::Discovery }
    }

    fn listen(&self, search: &mut Search, mut pending: Pending, run: &mut Run) {
        let origin = Origin { region: "us".to_owned(), gateway: "us-1".to_owned() };
        let origin = (!self.report.is_local).then_some(&origin);
        loop {
            match search.step(run.at) {
                Step::End => return,
                Step::TestForWildcard => {}
                Step::Ask => self.answer(search, run),
                Step::WaitUntil(until) if pending.first().is_some_and(|next| next.0 <= until) => {
                    let (at, request, node) = pending.pop_first().unwrap();
                    run.at = at;
                    if search.on_reply(Reply { request: &request, sender: Some(&node), origin, at })
                        == Heard::New
                    {
                        run.found.insert(node);
                    }
                }
                Step::WaitUntil(until) => {
                    assert!(until > run.at);
                    run.at = until;
                }
            }
        }
    }

    fn answer(&self, search: &mut Search, run: &mut Run) {
        let question = search.question(run.at);
        let answer = match &question {
            Question::Reach(question) => Answer::Reach(self.reach(question, run.at)),
            Question::Names(question) => {
                run.questions_for_names += 1;
                if run.questions_for_names <= self.ignored_questions {
                    return;
                }
                let page = (!self.refuses_names).then(|| self.page(&question.query));
                Answer::Names(NamesAnswer { number: question.number, page })
            }
        };
        search.on_answer(question.request(), answer, Arrival { at: run.at, unix: 0 });
    }

    fn reach(&self, question: &ReachQuestion, now: Duration) -> ReachAnswer {
        let mut tally = Tally::default();
        for node in self.nodes.iter().filter(|node| node.listed.is_some()) {
            tally.known = tally.known.with(SenderHash::of(&node.name));
            tally.absent += u64::from(node.listed != Some(Absence::Silent));
        }
        let has_tallies = !self.lacks_list && now >= self.tallies_from;
        let gateways = ["us-1", "us-2"].into_iter().filter(|_| has_tallies);
        let report = RegionReport {
            delivery: Some(Delivery::Confirmed),
            tallies: gateways.map(|gateway| (gateway.to_owned(), tally)).collect(),
            ..self.report.clone()
        };
        let (observed_regions, regions) =
            [("us".to_owned(), report)].into_iter().partition(|_| self.is_observed);
        ReachAnswer {
            sequence: question.sequence,
            is_ready: true,
            carried: 1,
            siblings: self.siblings.clone(),
            regions,
            observed_regions,
            ..ReachAnswer::default()
        }
    }

    fn page(&self, query: &NamesQuery) -> NamesPage {
        let mut page = NamesPage::default();
        let later: Vec<_> =
            self.nodes.iter().filter(|node| Some(&node.name) > query.after.as_ref()).collect();
        for node in later.iter().take(PAGE_LEN) {
            page.continues_after = (later.len() > PAGE_LEN).then(|| node.name.clone());
            match node.listed {
                _ if node.leaves_after_tally => page.disconnected.push(node.name.clone()),
                Some(Absence::Disconnected) => page.disconnected.push(node.name.clone()),
                Some(Absence::Stopped) => page.stopped.push(node.name.clone()),
                Some(Absence::Silent) if query.answered.is_some() => {
                    let server = page.servers.entry(node.server.to_owned()).or_default();
                    server.connected =
                        self.nodes.iter().filter(|other| other.server == node.server).count()
                            as u64;
                    server.names.push(node.name.clone());
                }
                Some(Absence::Silent) | None => {}
            }
        }
        page
    }
}

fn with_each_absence() -> Region {
    region([
        up("a"),
        down("b", Absence::Silent),
        down("c", Absence::Disconnected),
        down("d", Absence::Stopped),
    ])
}

const EACH_ABSENCE: [(&str, Absence); 3] =
    [("b", Absence::Silent), ("c", Absence::Disconnected), ("d", Absence::Stopped)];

#[test]
fn whole_region_costs_no_time_and_no_names() {
    let run = region([up("a"), up("b")]).ping_all();
    assert!(run.judgement.missed().is_empty() && run.judgement.unlisted().is_empty());
    assert_eq!((run.at, run.questions_for_names), (TIMEOUT, 0));
}

#[test]
fn search_for_all_names_each_missed_node_and_asks_one_of_two_equal_lists() {
    let run = with_each_absence().ping_all();
    assert_eq!(run.named(), EACH_ABSENCE);
    assert_eq!((run.is_partial(), run.at, run.questions_for_names), (false, TIMEOUT, 2));
}

#[test]
fn filtered_search_names_a_crashed_node_only_if_it_is_strict() {
    let mut region = with_each_absence();
    region.nodes.push(Node { matches: false, ..up("e") });
    assert_eq!(region.search(&by_class(), Thoroughness::Names).named(), EACH_ABSENCE[1..]);

    let strict = region.search(&by_class(), Thoroughness::Strict);

    assert_eq!((strict.named(), strict.at), (EACH_ABSENCE.to_vec(), TIMEOUT));
    assert_eq!(strict.found, ["a".to_owned()].into());
    assert_eq!(*strict.judgement.unmatched(), ["e".to_owned()].into());
}

/// Returns a node that is listed as stopped, and answers only pings without the filter.
fn listed_as_stopped(name: &str) -> Node {
    Node { listed: Some(Absence::Stopped), matches: false, ..up(name) }
}

#[test]
fn node_that_stops_between_both_pings_is_missed() {
    // A region gives no names for the filtered ping if none of its nodes has answered that.
    for (is_local, matches) in [(false, false), (false, true), (true, false), (true, true)] {
        let stopping = Node { stops_after: 2, ..listed_as_stopped("b") };
        let mut region = region([Node { matches, ..up("a") }, stopping]);
        region.report.is_local = is_local;

        let run = region.search(&by_class(), Thoroughness::Strict);

        assert_eq!(run.named(), [("b", Absence::Stopped)]);
        assert!(!run.judgement.unmatched().contains("b"));
    }
}

#[test]
fn outdated_list_costs_one_repetition_and_only_for_a_node_that_does_not_match() {
    for (matches, pings) in [(false, 4), (true, 2)] {
        let region = region([up("a"), Node { matches, ..listed_as_stopped("b") }]);

        let run = region.search(&by_class(), Thoroughness::Strict);

        assert_eq!((run.named(), run.pings.len()), (vec![], pings));
        assert_eq!(run.judgement.unmatched().contains("b"), !matches);
    }
}

#[test]
fn strict_search_by_name_asks_all_nodes_only_if_a_named_one_is_silent() {
    for (name, pings) in [("a", 1), ("b", 3)] {
        let filter = Filter { identity: vec![name.to_owned()], ..Filter::default() };
        assert_eq!(with_each_absence().search(&filter, Thoroughness::Strict).pings.len(), pings);
    }
}

#[test]
fn new_node_does_not_hide_a_missed_one() {
    let region = region([Node { listed: None, ..up("a") }, down("b", Absence::Silent)]);
    assert_eq!(region.ping_all().named(), [("b", Absence::Silent)]);
    assert!(
        Region { refuses_names: true, ..region }.ping_all().judgement.missed()["us"].is_uncertain
    );
}

#[test]
fn names_that_are_refused_or_never_arrive_leave_numbers() {
    let numbers =
        MissedNodes { unnamed_disconnected: 2, unnamed_silent: 1, ..MissedNodes::default() };
    let refusing = Region { refuses_names: true, ..with_each_absence() };
    let mute = Region { ignored_questions: usize::MAX, ..with_each_absence() };
    for region in [refusing, mute] {
        let run = region.ping_all();
        assert_eq!((run.judgement.missed()["us"], run.is_partial()), (&numbers, false));
    }
    assert_eq!(
        Region { ignored_questions: 1, ..with_each_absence() }.ping_all().named(),
        EACH_ABSENCE
    );
}

#[test]
fn silent_region_is_missing_only_if_it_lists_a_connected_node() {
    for (absence, is_missing) in [(Absence::Silent, true), (Absence::Stopped, false)] {
        let run = region([down("a", absence)]).search(&by_agent(), Thoroughness::Names);
        assert_eq!(
            (run.is_partial(), run.pings.len(), run.questions_for_names),
            (is_missing, 1, 0)
        );
        assert!(!run.judgement.missed().is_empty());
    }
}

#[test]
fn only_known_nodes_that_follow_each_other_prolong_a_search() {
    let late = |name, millis| Node { answers_after_ms: Some(millis), ..up(name) };
    let mut region = region([late("a", 1850), late("b", 2100), late("c", 2350), late("d", 2700)]);
    region.nodes.extend([Node { listed: None, ..late("e", 2500) }, up("f")]);

    let run = region.ping_all();

    assert_eq!((run.named(), run.at.as_millis()), (vec![("d", Absence::Silent)], 2650));
    assert_eq!(region.search(&Filter::default(), Thoroughness::Numbers).at, TIMEOUT);
}

#[test]
fn region_without_a_list_is_asked_again_without_the_agent() {
    let mut region = Region { lacks_list: true, ..region([Node { matches: false, ..up("a") }]) };
    region.report.federation = "us".parse().ok();
    let only_there =
        Ping::Check { filter: Filter::default(), federations: vec!["us".parse().unwrap()] };
    let lacks_agent = region.search(&by_agent(), Thoroughness::Names);
    assert_eq!(lacks_agent.pings, [Ping::Discovery, only_there]);
    assert!(!lacks_agent.is_partial() && lacks_agent.found.is_empty());
    assert!(lacks_agent.judgement.unlisted().contains("us"));

    region.nodes.clear();
    let cut_off = region.search(&by_agent(), Thoroughness::Names);
    assert_eq!(cut_off.judgement.missing().regions[0].reason, NO_NODE_ANSWERED);

    region.report.nodes = Nodes::Unknown;
    assert_eq!(region.search(&by_agent(), Thoroughness::Names).pings, [Ping::Discovery]);
}

#[test]
fn dead_sibling_is_a_doubt_unless_most_nodes_of_each_server_answer() {
    let report = RegionReport {
        is_local: true,
        lost_sibling: Some("us-3".to_owned()),
        ..RegionReport::default()
    };
    for (server, is_in_doubt) in [("a", false), ("b", true)] {
        let nodes = [up("a"), up("b"), Node { server, ..down("c", Absence::Silent) }];
        let region = Region { report: report.clone(), ..region(nodes) };
        for filter in [Filter::default(), by_class()] {
            assert_eq!(region.search(&filter, Thoroughness::Numbers).is_partial(), is_in_doubt);
        }
    }
}

#[test]
fn dead_sibling_is_a_doubt_if_nodes_leave_the_list_between_the_report_and_the_names() {
    let leaving = Node { server: "b", leaves_after_tally: true, ..down("c", Absence::Silent) };
    let mut region = region([up("a"), up("b"), leaving]);
    region.report.is_local = true;
    assert!(!region.ping_all().is_partial());

    region.report.lost_sibling = Some("us-3".to_owned());

    let run = region.ping_all();
    assert_eq!((run.named(), run.is_partial()), (vec![("c", Absence::Disconnected)], true));
}

#[test]
fn region_in_doubt_gives_names_although_its_count_is_late() {
    let mut region = region([up("a"), down("b", Absence::Disconnected)]);
    region.report.doubt = Some("many of its nodes have left".to_owned());
    region.report.count = Some(Count::Awaited(None));
    region.tallies_from = TIMEOUT + Duration::from_millis(400);
    assert_eq!(region.ping_all().named(), [("b", Absence::Disconnected)]);
    assert_eq!(region.search(&Filter::default(), Thoroughness::Numbers).at, TIMEOUT);

    region.lacks_list = true;
    assert_eq!(region.ping_all().at.as_secs(), 3);
}

#[test]
fn sibling_that_has_just_died_is_a_doubt_if_a_server_is_silent_too() {
    for (server, is_in_doubt) in [("a", false), ("b", true)] {
        let mut region = region([up("a"), up("b"), Node { server, ..down("c", Absence::Silent) }]);
        region.report.is_local = true;
        assert!(!region.ping_all().is_partial());

        region.siblings = vec![Sibling {
            gateway: "us-3".to_owned(),
            is_older: false,
            heard_ms: Some(2000),
            incarnation: None,
        }];

        assert_eq!(region.ping_all().is_partial(), is_in_doubt);
    }
}

#[test]
fn observed_region_is_missing_only_in_a_strict_search() {
    let mut region = Region { is_observed: true, ..region([down("a", Absence::Silent)]) };
    region.report.is_local = true;
    region.report.lost_sibling = Some("us-3".to_owned());
    for filter in [Filter::default(), by_agent(), by_class()] {
        let plain = region.search(&filter, Thoroughness::Names);
        assert_eq!((plain.is_partial(), plain.pings.len()), (false, 1));
        assert!(region.search(&filter, Thoroughness::Strict).is_partial());
    }
}
