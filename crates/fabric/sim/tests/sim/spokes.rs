//! Tests of a hub with two gateways, a data centre beside it, and sites that are its spokes.

#![allow(clippy::print_stdout, reason = "make sim-spokes shows the figures")]

use std::{collections::BTreeMap, fmt::Write as _, time::Duration};

use antiphon_core::{DropReason, RegionId, RequestsQuery, Spokes};
use antiphon_sim::{Ending, Question, Recipients, Scenario, Settled, Slot, World, build, gateway};

const SECOND: Duration = Duration::from_secs(1);
const MB: u64 = 1_000_000;

/// Returns a fabric that has come to rest. `site-1` is on a metered line, `site-2` has two gateways,
/// and `site-3` dials whatever it learns of. Above `site-{unmetered}`, all are on metered lines.
fn hub_and_spokes(sites: usize, unmetered: usize) -> World {
    let mut text = String::from(
        "about = ''\nseeds = [1]\nrun_for = '1h'\ngateway = { poll = '2m' }\n[regions]\n\
         hub = { nodes = 1, spokes = ['site-*'] }\ndc = { nodes = 1, gateways = 1, transit = false }\n",
    );
    for number in 1..=sites {
        let keys = match number {
            _ if number == 1 || number > unmetered => {
                "gateways = 1, peers = ['hub'], reach = 'siblings', ping = '15s'"
            }
            2 => "gateways = 2, peers = ['hub'], reach = 'siblings'",
            3 => "gateways = 1",
            _ => "gateways = 1, peers = ['hub'], reach = 'siblings'",
        };
        writeln!(text, "site-{number} = {{ nodes = 1, {keys} }}").unwrap();
    }
    let plan = Scenario::parse("spokes", &text).unwrap().plan("spokes", &text).unwrap();
    let mut world = build(&plan, 1, gateway);
    wait(&mut world, SECOND * 90);
    world
}

fn region(name: &str) -> RegionId {
    name.parse().unwrap()
}

fn host(world: &World, name: &str) -> Slot {
    world.slots().find(|slot| world.name(*slot) == name).unwrap()
}

fn wait(world: &mut World, time: Duration) {
    world.run_until(world.now().mono + time);
}

fn ping(world: &mut World, from: &str) -> u64 {
    let (collective, whom) = ("mcollective".parse().unwrap(), Recipients::AllNodes);
    let ping = Question { collective, whom, bytes: 4, answer_bytes: None, ttl: SECOND * 60 };
    world.ask(&region(from), &ping)
}

/// Returns the number of nodes that answer a ping within two seconds.
fn answers(world: &mut World, from: &str) -> usize {
    let number = ping(world, from);
    wait(world, SECOND * 2);
    world.watch().request(number).unwrap().answers.len()
}

/// Returns the bytes of these hosts during the next 30 s, the interval of checksums.
fn bytes_of_30_s<const N: usize>(world: &mut World, names: [&str; N]) -> [u64; N] {
    let count = |world: &World| names.map(|name| world.link_bytes(host(world, name)));
    let before = count(world);
    wait(world, SECOND * 30);
    let after = count(world);
    std::array::from_fn(|index| after[index] - before[index])
}

fn assert_faultless(world: &mut World) {
    world.inspect_settled(Settled::Accounts);
    assert_eq!(world.watch().violations(), []);
    assert_eq!(world.watch().alarms(), []);
    assert!(world.watch().drops().is_empty(), "{:?}", world.watch().drops());
}

/// Restarts both gateways of the hub in order, while the hub, the data centre and a site send pings.
fn assert_restart_loses_nothing(world: &mut World) {
    let hubs = [host(world, "hub-1"), host(world, "hub-2")];
    let (began, before) = (world.now().mono, hubs.map(|hub| world.config(hub).incarnation));
    let mut pings = Vec::new();
    world.roll(&hubs, SECOND * 25);
    let is_back = |world: &World| {
        let second = world.gateway(hubs[1]);
        world.config(hubs[1]).incarnation != before[1]
            && second.is_some_and(|(it, _)| it.is_ready())
    };
    while !is_back(world) {
        assert!(world.now().mono < began + SECOND * 50, "the hub is not ready again");
        pings.extend(["hub", "dc", "site-4"].map(|from| ping(world, from)));
        wait(world, SECOND * 7 / 10);
    }
    println!("both hubs restarted in {:?}, during {} pings", world.now().mono - began, pings.len());
    wait(world, SECOND * 20);
    for number in pings {
        let asked = world.watch().request(number).unwrap();
        assert_eq!(world.watch().missing(asked), [], "{} at {:?}", asked.region, asked.at);
    }
}

fn assert_layout_works(sites: usize) {
    let mut world = hub_and_spokes(sites, sites);
    assert_eq!(answers(&mut world, "hub"), sites + 2);
    assert_eq!(answers(&mut world, "dc"), sites + 2);
    assert_eq!(answers(&mut world, "site-3"), 3, "its own node, the hub and the data centre");

    wait(&mut world, SECOND * 10);
    let [idle, metered] = bytes_of_30_s(&mut world, ["site-4-1", "site-1-1"]);
    let [a_day, metered_a_day] = [idle, metered].map(|bytes| bytes * 24 * 120);
    println!("{sites} sites: {a_day} bytes a day each, {metered_a_day} with a ping of 15 s");
    assert!(a_day <= 40 * MB && metered_a_day <= 4 * MB);

    let other = host(&world, "site-5-1");
    world.kill(other, Ending::Silent);
    let [while_lost] = bytes_of_30_s(&mut world, ["site-4-1"]);
    world.start(other);
    let [while_back] = bytes_of_30_s(&mut world, ["site-4-1"]);
    assert!(while_lost.max(while_back) < idle + 400, "{idle}, {while_lost}, {while_back}");

    let before = world.link_bytes(host(&world, "site-1-1"));
    assert_restart_loses_nothing(&mut world);
    println!(
        "the restart cost a site {} bytes",
        world.link_bytes(host(&world, "site-1-1")) - before
    );
    assert_faultless(&mut world);

    let hubs = [host(&world, "hub-1"), host(&world, "hub-2")];
    hubs.iter().for_each(|hub| world.kill(*hub, Ending::Reset));
    wait(&mut world, SECOND * 40);
    hubs.iter().for_each(|hub| world.start(*hub));
    wait(&mut world, SECOND * 28);
    assert_eq!(answers(&mut world, "hub"), sites + 2, "30 s after the hub's start");
}

#[test]
fn spokes_work_with_five_sites() {
    assert_layout_works(5);
}

#[test]
#[ignore = "takes minutes without optimisation: make sim-spokes"]
fn spokes_work_with_a_thousand_sites() {
    assert_layout_works(many());
}

/// Returns the number of sites in the large runs: `$SITES`, or 1,000.
fn many() -> usize {
    std::env::var("SITES").map_or(1000, |sites| sites.parse().expect("SITES is a number"))
}

/// Pings from a region. Checks that its record names each site that did not answer, and returns the
/// numbers of those that are away and lost.
fn missed(world: &mut World, from: &str, sites: usize) -> [usize; 2] {
    let number = ping(world, from);
    wait(world, SECOND * 20);
    let query = RequestsQuery { request: Some(format!("{number:032x}")), after: 0, limit: 1 };
    let hosts = world.slots().filter(|slot| world.config(*slot).region == region(from));
    let records = hosts.filter_map(|slot| world.gateway(slot));
    let records = records.flat_map(|(gateway, now)| gateway.requests(&query, now).requests);
    let sent: BTreeMap<_, _> =
        records.flat_map(|record| record.sent).map(|units| (units.region, units.tally)).collect();
    let asked = world.watch().request(number).unwrap();
    let mut counts = [0, 0];
    for site in (1..=sites).map(|number| region(&format!("site-{number}"))) {
        if !world.watch().missing_of(asked, &site).is_empty() {
            let reasons: Vec<_> = sent.get(&site).iter().flat_map(|it| it.dropped.keys()).collect();
            match reasons[..] {
                [DropReason::Away] => counts[0] += 1,
                [DropReason::NoRoute] => counts[1] += 1,
                _ => panic!(
                    "the record at {from} has {:?} for {site}, {:?} after the start",
                    sent.get(&site),
                    asked.at
                ),
            }
        }
    }
    counts
}

/// Runs three days. Each night, four of five sites are off: most stop in order, and some lose their
/// power. `site-4` stays off after the first evening.
fn assert_nights_are_recorded(sites: usize, hour: Duration) {
    // Three days of pings at the default rate would take an hour for a thousand sites.
    let mut world = hub_and_spokes(sites, 10);
    world.fold_pings();
    world.set_away(&region("hub"), hour * 30);
    let closing = (3..=sites).filter(|number| number % 5 != 0);
    let closing: Vec<_> = closing.map(|number| host(&world, &format!("site-{number}-1"))).collect();
    let (gone, began) = (host(&world, "site-4-1"), world.now().mono);
    for day in 0..3 {
        let evening = began + hour * 24 * day;
        for (index, slot) in (0..).zip(&closing) {
            world.run_until(evening + hour * index / u32::try_from(closing.len()).unwrap());
            if index % 4 == 2 {
                world.kill(*slot, Ending::Silent);
            } else if world.is_alive(*slot) {
                world.drain(*slot, SECOND * 5);
            }
        }
        let lost = usize::from(day > 0);
        world.run_until(evening + hour * 8);
        for from in ["hub", "dc"] {
            let missed = missed(&mut world, from, sites);
            assert_eq!(missed, [closing.len() - lost, lost], "night {day} at {from}");
        }
        for (index, slot) in (0..).zip(&closing).filter(|(_, slot)| **slot != gone) {
            world.run_until(
                evening + hour * 12 + hour * index / u32::try_from(closing.len()).unwrap(),
            );
            world.start(*slot);
        }
        world.run_until(evening + hour * 20);
        for from in ["hub", "dc"] {
            assert_eq!(missed(&mut world, from, sites), [1 - lost, lost], "day {day} at {from}");
        }
        println!(
            "day {day}: {} of {sites} sites were off, {} events so far",
            closing.len(),
            world.handled()
        );
    }
    world.inspect_settled(Settled::Accounts);
    assert_eq!(world.watch().violations(), []);
    assert_eq!(world.watch().alarms(), []);
}

#[test]
fn records_name_the_sites_that_are_off_in_three_short_nights() {
    assert_nights_are_recorded(8, SECOND * 20);
}

#[test]
#[ignore = "takes very long without optimisation: make sim-spokes"]
fn records_name_the_sites_that_are_off_among_a_thousand_in_three_nights() {
    assert_nights_are_recorded(many(), SECOND * 3600);
}

#[test]
fn records_name_a_site_that_only_the_hub_knew_while_the_hub_is_lost() {
    let mut world = hub_and_spokes(5, 5);
    let (dc, hubs) = (host(&world, "dc-1"), [host(&world, "hub-1"), host(&world, "hub-2")]);
    world.set_away(&region("hub"), SECOND * 3600);
    world.kill(host(&world, "site-4-1"), Ending::Silent);
    world.restore(dc);
    wait(&mut world, SECOND * 900);
    // The data centre starts without stored regions.
    world.start(dc);
    wait(&mut world, SECOND * 60);
    assert_eq!(missed(&mut world, "dc", 5), [1, 0]);

    for hub in hubs {
        world.kill(hub, Ending::Silent);
    }
    wait(&mut world, SECOND * 60);
    // `site-3` has a link of its own with the data centre.
    assert_eq!(missed(&mut world, "dc", 5), [0, 4]);

    for hub in hubs {
        world.start(hub);
    }
    wait(&mut world, SECOND * 120);
    assert_eq!(missed(&mut world, "dc", 5), [1, 0]);
}

#[test]
fn spokes_part_and_meet_again_at_a_reload() {
    let mut world = hub_and_spokes(5, 5);
    let sites = Spokes { regions: ["site-*".parse().unwrap()].into(), ..Spokes::default() };
    world.set_spokes(&region("hub"), Spokes::default());
    wait(&mut world, SECOND * 15);
    assert_eq!(answers(&mut world, "site-4"), 7);
    world.set_spokes(&region("hub"), sites);
    wait(&mut world, SECOND);
    assert_eq!(answers(&mut world, "site-4"), 3);
    wait(&mut world, SECOND * 120);
    assert_eq!(answers(&mut world, "site-3"), 3);
    assert_faultless(&mut world);
}
