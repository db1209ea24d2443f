//! Property tests on random fabrics: an export behaves like its fabric, and what `explain --what-if`
//! predicts comes true. `TOPOLOGY_SEEDS=1..200` selects other fabrics.

mod draw;

use std::{collections::BTreeSet, ops::RangeInclusive, time::Duration};

use antiphon_admin::Settings;
use antiphon_cli::{
    simulation::{
        Subject,
        export::export,
        snapshot::{SimulatedFabric, archive},
    },
    source::{archive::Archive, view::View},
};
use antiphon_core::{Assumption, ExplainError, ExplainQuery, RegionId};
use antiphon_sim::{Pings, Plan, Question, Recipients, Scenario, World, gateway, world_at};

/// The time by which all links are up.
const SETTLED: Duration = Duration::from_secs(30);
/// The time in which routes adapt to a loss.
const ADAPTED: Duration = Duration::from_secs(3);
/// The time in which all replies arrive.
const REPLIED: Duration = Duration::from_secs(2);

/// Ordered pairs of regions or gateways.
type Pairs = BTreeSet<(String, String)>;

fn seeds() -> RangeInclusive<u64> {
    let Ok(range) = std::env::var("TOPOLOGY_SEEDS") else { return 1..=6 };
    let (first, last) = range.split_once("..").unwrap();
    first.parse().unwrap()..=last.parse().unwrap()
}

fn parse(text: &str) -> Scenario {
    let scenario = Scenario::parse("test", text).unwrap_or_else(|error| panic!("{error}\n{text}"));
    Scenario { traffic: Some(Vec::new()), ..scenario }
}

fn plan(scenario: &Scenario) -> Plan {
    scenario.plan("test", "").unwrap_or_else(|error| panic!("{error}\n{}", scenario.to_toml()))
}

fn world(scenario: &Scenario, at: Duration) -> World {
    world_at(&plan(scenario).with_pings(Pings::Folded), 1, gateway, at)
}

fn snapshot(scenario: &Scenario) -> Archive {
    let subject =
        Subject { file: "test".to_owned(), scenario: scenario.clone(), what_if: Vec::new() };
    archive(&subject, &plan(scenario), 1, Some(SETTLED)).unwrap()
}

/// Returns the pairs of gateways with a working link, and the pairs of their regions.
fn links(world: &World) -> (Pairs, Pairs) {
    let (mut gateways, mut regions) = (Pairs::new(), Pairs::new());
    for view in world.slots().filter_map(|slot| world.snapshot(slot)) {
        for link in view.links.iter().filter(|link| link.state.is_up()) {
            gateways.insert((view.gateway.to_string(), link.gateway.to_string()));
            if view.region < link.region {
                regions.insert((view.region.to_string(), link.region.to_string()));
            }
        }
    }
    (gateways, regions)
}

/// Sends a request from each region. Returns each of them with the other regions that have replied.
fn reached(world: &mut World) -> Pairs {
    let question = Question {
        collective: "mcollective".parse().unwrap(),
        whom: Recipients::AllNodes,
        bytes: 4,
        answer_bytes: None,
        ttl: Duration::from_secs(60),
    };
    let regions = world.watch().regions().to_vec();
    let requests: Vec<u64> = regions.iter().map(|from| world.ask(from, &question)).collect();
    world.run_until(world.now().mono + REPLIED);
    let mut pairs = Pairs::new();
    for request in requests.iter().map(|number| world.watch().request(*number).unwrap()) {
        let has_replied = |to: &&RegionId| {
            request.answers.keys().any(|node| node.as_str() == format!("n1.{to}.example.net"))
        };
        let others = regions.iter().filter(|to| **to != request.region).filter(has_replied);
        pairs.extend(others.map(|to| (request.region.to_string(), to.to_string())));
    }
    pairs
}

/// Returns the regions that `explain` expects to get a request after a loss, or `None` if the
/// region does not know the name of what is lost.
fn predicted(fabric: &SimulatedFabric, archive: &Archive, from: &str, lost: &str) -> Option<Pairs> {
    let asked = ExplainQuery {
        subject: "mcollective.broadcast.agent.discovery".to_owned(),
        from: Some(from.parse().unwrap()),
        what_if: vec![Assumption::Down { what: lost.to_owned() }],
        ..ExplainQuery::default()
    };
    let explanation = match fabric.explain(&archive.asked, &asked) {
        Ok(answer) => answer.content,
        Err(error) => {
            assert!(matches!(error.downcast_ref(), Some(ExplainError::UnknownPlace(_))), "{error}");
            return None;
        }
    };
    let reached = explanation.candidates.iter().filter(|it| {
        it.way.as_ref().is_some_and(|way| way.arrives()) && it.arrival_refusal().is_none()
    });
    Some(reached.map(|it| (from.to_owned(), it.region.to_string())).collect())
}

#[test]
fn export_has_the_links_and_the_reach_of_its_fabric() {
    for seed in seeds() {
        let text = draw::fabric(seed);
        let scenario = parse(&text);
        let mut original = world(&scenario, SETTLED);
        let mut archive = snapshot(&scenario);
        // Real gateways report their settings, and simulated ones do not.
        for slot in original.slots().filter(|_| seed % 2 == 0) {
            let config = original.config(slot);
            for report in archive.reports.iter_mut().filter(|it| it.core.gateway == config.gateway)
            {
                report.daemon.settings = Settings::from(config.clone());
            }
        }

        let exported = export(&View::of_all(archive)).text;

        let mut copy = world(&parse(&exported), SETTLED);
        assert_eq!(links(&copy), links(&original), "seed {seed}\n{text}\n{exported}");
        assert_eq!(reached(&mut copy), reached(&mut original), "seed {seed}\n{text}\n{exported}");
        let outcome =
            antiphon_sim::run(&plan(&parse(&exported)).with_pings(Pings::Folded), 1, gateway);
        assert!(outcome.is_good(), "seed {seed}: {:?}\n{exported}", outcome.violations);
    }
}

#[test]
fn what_if_predicts_the_loss_of_each_region_and_link() {
    let (mut compared, mut changed) = (0, 0);
    for seed in seeds() {
        let text = draw::fabric(seed);
        let scenario = parse(&text);
        let archive = snapshot(&scenario);
        let fabric = SimulatedFabric::of(&archive).unwrap();
        let mut healthy = world(&scenario, SETTLED);
        let linked = links(&healthy).1.into_iter().map(|(one, other)| format!("{one}-{other}"));
        let before = reached(&mut healthy);
        for lost in scenario.regions.keys().cloned().chain(linked) {
            let mut broken = scenario.clone();
            broken.what_if(&format!("down:{lost}@{}s", SETTLED.as_secs())).unwrap();
            let after = reached(&mut world(&broken, SETTLED + ADAPTED));
            for from in scenario.regions.keys().filter(|from| **from != lost) {
                let Some(predicted) = predicted(&fabric, &archive, from, &lost) else { continue };
                let is_compared = |pair: &&(String, String)| pair.0 == *from && pair.1 != lost;
                let [predicted, before, after]: [Pairs; 3] = [&predicted, &before, &after]
                    .map(|all| all.iter().filter(is_compared).cloned().collect());
                assert_eq!(predicted, after, "seed {seed}, down:{lost}\n{text}");
                compared += 1;
                changed += usize::from(before != after);
            }
        }
    }
    assert!(changed > 0 && changed < compared, "{changed} of {compared} losses changed something");
}

#[test]
fn export_warns_of_what_it_cannot_represent() {
    let text = "about = ''\nseeds = [1]\nrun_for = '1m'\nregions = { eu = {}, us = { gateways = 1 } }\n\
                step = [{ at = '20s', kill = ['eu-2'] }]";
    let mut archive = snapshot(&parse(text));
    archive.reports.retain(|report| report.core.gateway.as_str() == "eu-1");
    archive.reports[0].daemon.settings.costs.insert("us".parse().unwrap(), 5);

    let exported = export(&View::of_all(archive));

    let expected = ["could not ask us-1", "could not ask eu-2: lost", "[link] costs of eu"];
    assert_eq!(exported.warnings.len(), expected.len(), "{exported:?}");
    for words in expected {
        assert!(exported.text.contains(&format!("# Warning: {words}")), "{}", exported.text);
    }
    assert_eq!(parse(&exported.text).places["eu-2"].get_ref().running, Some(false));
}
