use std::collections::BTreeSet;

use super::search::LISTED_MAX;
use super::*;
use crate::job::record::Label;
use crate::job::{Coverage, Gap, Reason};
use crate::shortfall::missed::{Missed, MissedInRegion};

impl<'a> Search<'a> {
    /// Returns a search without conditions, which does not report the regions that it has reached.
    pub(in crate::job) fn plain(
        nodes: Vec<(&'a Identity, Option<&'a str>)>,
        missed: &'a Missed,
        coverage: &'a Coverage,
    ) -> Self {
        static NONE: BTreeSet<String> = BTreeSet::new();
        Self { nodes, missed, has_conditions: false, is_unchecked: true, coverage, reached: &NONE }
    }
}

/// Returns a broadcast from `eu`. A region has the number of its unnamed nodes, or is not reached.
fn broadcast(regions: &[(&str, Option<u64>)]) -> Coverage {
    let gap = |unnamed| match unnamed {
        None => Some(Gap::Unreached),
        Some(0) => None,
        Some(nodes) => Some(Gap::Unnamed(nodes)),
    };
    Coverage::Regions {
        gaps: regions
            .iter()
            .map(|(region, unnamed)| ((*region).to_owned(), gap(*unnamed)))
            .collect(),
        local: BTreeSet::from(["eu".to_owned()]),
        is_guess: false,
    }
}

/// Adds a complete search of `us`, which has missed these nodes.
fn miss(progress: &mut Progress, names: impl IntoIterator<Item = impl ToString>) {
    let silent = names.into_iter().map(|name| name.to_string()).collect();
    let nodes = [("us".to_owned(), MissedInRegion { silent, ..MissedInRegion::default() })].into();
    let missed = &Missed { nodes, ..Missed::default() };
    let coverage = broadcast(&[("us", Some(0))]);
    let search = Search::plain(Vec::new(), missed, &coverage);
    progress.after_search(&search).iter().for_each(|record| progress.apply(record));
}

fn set(progress: &mut Progress, nodes: &[&str], state: State) {
    progress.apply(&Record::of(state, nodes.iter().map(|node| node.parse().unwrap()).collect()));
}

/// Runs a command in which all nodes succeed. Returns those that it asks. The reply of
/// `a.us` names the region `us`, and that of `a` none.
fn run(progress: &mut Progress, coverage: &Coverage, found: &[&str]) -> Vec<String> {
    let found: Vec<Identity> = found.iter().map(|node| node.parse().unwrap()).collect();
    let nodes = found.iter().map(|node| (node, node.as_str().split('.').nth(1))).collect();
    for record in progress.after_search(&Search::plain(nodes, &Missed::default(), coverage)) {
        progress.apply(&record);
    }
    let asked = found.iter().filter(|node| progress.state(node) == Some(State::Missed));
    let asked: Vec<_> = asked.map(Identity::as_str).collect();
    set(progress, &asked, State::Done);
    asked.into_iter().map(str::to_owned).collect()
}

#[test]
fn complete_search_fixes_the_nodes_of_its_region() {
    let mut job = Progress::default();
    let without_ap = broadcast(&[("eu", Some(0)), ("us", Some(0)), ("ap", None)]);
    let with_sa = broadcast(&[("eu", Some(0)), ("us", Some(3)), ("ap", Some(0)), ("sa", None)]);

    assert_eq!(run(&mut job, &without_ap, &["a", "b.us"]), ["a", "b.us"]);
    assert!(!job.is_finished());
    assert_eq!(run(&mut job, &with_sa, &["a", "new", "new.us", "c.ap"]), ["c.ap"]);

    assert!(job.is_finished() && !job.needs_search());
}

#[test]
fn region_with_a_number_is_searched_until_that_is_zero() {
    let mut job = Progress::default();
    for (disconnected, found, asked) in [(2, "a", "a"), (1, "b", "b"), (0, "c", "c")] {
        assert!(job.needs_search());
        let coverage = broadcast(&[("eu", Some(disconnected))]);
        assert_eq!(run(&mut job, &coverage, &["a", found]).last().unwrap(), asked);
    }
    assert!(job.is_finished());
}

#[test]
fn only_the_first_complete_search_adds_missed_nodes() {
    let mut job = Progress::default();
    set(&mut job, &["done"], State::Done);
    miss(&mut job, ["done", "web", "db"]);
    miss(&mut job, ["later"]);
    assert_eq!(job.counts(), NodeCounts { done: 1, missed: 2, ..NodeCounts::default() });

    let unmatched = ["done", "db"].map(str::to_owned).into();
    assert_eq!(job.leaving(&unmatched, Reason::Unmatched), ["db".parse::<Identity>().unwrap()]);
}

#[test]
fn flood_of_names_counts_as_a_number() {
    let mut job = Progress::default();
    miss(&mut job, 0..=LISTED_MAX);
    let gap = Gap::Unnamed(LISTED_MAX as u64 + 1);
    assert_eq!((job.len(), job.scope), (0, Scope::Regions([("us".to_owned(), gap)].into())));
}

#[test]
fn search_without_evidence_fixes_no_region() {
    let mut job = Progress::default();
    assert_eq!(run(&mut job, &Coverage::Unknown, &["a"]), ["a"]);
    assert_eq!(job.scope, Scope::Everywhere);
    run(&mut job, &broadcast(&[("eu", Some(0)), ("us", Some(1)), ("ap", None)]), &["a"]);
    let before = job.clone();

    let by_routes = Coverage::Regions {
        gaps: [("us".to_owned(), None)].into(),
        local: BTreeSet::new(),
        is_guess: true,
    };
    assert!(run(&mut job, &Coverage::Unknown, &["a", "new"]).is_empty());
    for coverage in [broadcast(&[("us", None), ("ap", None)]), by_routes] {
        run(&mut job, &coverage, &["a"]);
    }

    assert_eq!(job, before);
}

#[test]
fn node_of_an_unknown_region_is_not_lost_when_the_last_region_is_fixed() {
    let mut job = Progress::default();
    run(&mut job, &broadcast(&[("eu", Some(1))]), &["a"]);
    assert_eq!(run(&mut job, &Coverage::Whole, &["a", "b"]), ["b"]);
    assert!(run(&mut job, &Coverage::Whole, &["a", "b", "new"]).is_empty());
}

#[test]
fn search_that_changes_nothing_stores_nothing() {
    let mut job = Progress::default();
    let coverage = broadcast(&[("us", Some(2)), ("ap", None)]);
    run(&mut job, &coverage, &["a"]);
    let node = "a".parse().unwrap();
    let missed = Missed::default();
    let again = Search::plain(vec![(&node, None)], &missed, &coverage);
    assert_eq!(job.after_search(&again), []);
}

#[test]
fn standing_follows_the_worst_node_and_the_open_regions() {
    use Standing::{Finished, Troubled, Waiting};
    for (state, ap, expected) in [
        (State::Done, Some(0), Finished),
        (State::LeftOut(Reason::Listed), Some(0), Finished),
        (State::Missed, Some(0), Waiting),
        (State::Done, Some(1), Waiting),
        (State::Done, None, Waiting),
        (State::Failed, Some(0), Troubled),
        (State::Passed, Some(0), Troubled),
        (State::Silent, Some(0), Troubled),
        (State::Running, Some(0), Troubled),
    ] {
        let mut job = Progress::default();
        run(&mut job, &broadcast(&[("ap", ap)]), &["a"]);
        set(&mut job, &["b"], state);
        assert_eq!(job.standing(), expected, "{state:?}, {ap:?}");
    }
    assert_eq!(Progress::default().standing(), Waiting);
}

#[test]
fn records_restore_the_state() {
    let mut job = Progress::default();
    run(&mut job, &broadcast(&[("us", Some(2)), ("ap", None)]), &["a"]);
    set(&mut job, &["b", "retried"], State::Failed);
    set(&mut job, &["dismissed", "mute"], State::Silent);
    set(&mut job, &["dismissed"], State::LeftOut(Reason::Dismissed));
    let names = |node: &str| Names(vec![node.parse().unwrap()]);
    let label = |text: &str, node| Label { text: text.to_owned(), nodes: names(node) };
    for record in [
        Record::Retried(names("retried")),
        Record::Message(label("disk full", "b")),
        Record::Located(label("us", "b")),
        Record::Task(label("id", "mute")),
        Record::Covered(["us".to_owned()].into()),
        Record::RegionDismissed("sa".to_owned()),
        Record::Blind,
        Record::Held(Hold { run: "update-0".to_owned(), failed: ["b".parse().unwrap()].into() }),
        Record::RunBegun("update-1".to_owned()),
        Record::RequestsExpireMs(5),
    ] {
        job.apply(&record);
    }
    let mut shrunk = Progress::default();
    shrunk.apply(&Record::Shrunk(NodeCounts { done: 1, ..NodeCounts::default() }));

    for original in [&job, &shrunk] {
        let mut restored = Progress::default();
        original.records().iter().for_each(|record| restored.apply(record));
        assert_eq!(restored, *original);
    }
    assert_eq!((shrunk.len(), shrunk.counts().done), (0, 1));
}

#[test]
fn reservation_of_a_playbook_neither_counts_as_asking_nor_hides_a_retry() {
    let mut job = Progress::default();
    set(&mut job, &["retried"], State::Failed);
    // That is how 0.6.0 has stored a retry.
    set(&mut job, &["retried", "new"], State::Missed);

    set(&mut job, &["retried", "new"], State::Silent);
    set(&mut job, &["retried", "new"], State::Missed);

    assert_eq!(job.retried().map(Identity::as_str).collect::<Vec<_>>(), ["retried"]);
}
