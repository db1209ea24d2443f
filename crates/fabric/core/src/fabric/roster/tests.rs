use super::*;
use crate::testing::{at, config};

fn with_region() -> (Roster, RegionId) {
    let mut roster = Roster::new(2);
    let region = "us".parse().unwrap();
    let gateways = ["us-1".parse().unwrap()].into();
    assert!(
        roster.on_region_advertised(&region, RosterEntry { gateways, ..RosterEntry::default() })
    );
    (roster, region)
}

#[test]
fn only_a_member_is_expected_after_a_stop_or_a_long_loss() {
    let long = LOST_FOR.as_secs();
    for (cause, seconds, is_member, is_expected) in [
        (AbsenceCause::Unreachable, long - 1, false, true),
        (AbsenceCause::Unreachable, long, false, false),
        (AbsenceCause::Unreachable, long, true, true),
        (AbsenceCause::Stopped, 0, false, false),
        (AbsenceCause::Stopped, long, true, true),
    ] {
        let (mut roster, region) = with_region();
        let signs = AbsenceEvidence {
            cause,
            is_member,
            is_wanted: true,
            is_linked: false,
            has_adverts: false,
            is_gone: false,
        };
        let unreached = [(region.clone(), signs)].into();

        for now in [at(0), at(seconds)] {
            roster.recompute_absences(
                &unreached,
                &AbsencesReportedByHubs::new(),
                &config("eu", "eu-1"),
                now,
            );
        }

        assert_eq!(roster.get(&region).is_some(), is_expected, "{unreached:?} for {seconds} s");
    }
}

fn lost() -> AbsenceEvidence {
    AbsenceEvidence {
        cause: AbsenceCause::Unreachable,
        is_member: false,
        is_wanted: true,
        is_linked: false,
        has_adverts: false,
        is_gone: false,
    }
}

/// Returns a roster, a hub in it, and a site that it knows only from the report of that hub.
fn with_reported_site() -> (Roster, RegionId, RegionId) {
    let (mut roster, hub) = with_region();
    let site: RegionId = "shop".parse().unwrap();
    let absence = new_absence(AbsenceCause::Unreachable, at(0));
    let collectives = ["mcollective".parse().unwrap()].into();
    let report = ExpectedRegion::absent(site.clone(), absence, collectives);
    roster.accept_absences_from_hubs(vec![(hub.clone(), report)]);
    (roster, hub, site)
}

#[test]
fn site_that_only_its_hub_reported_is_expected_while_that_hub_is_lost() {
    let stopped = || AbsenceEvidence { cause: AbsenceCause::Stopped, ..lost() };
    for (case, of_hub, of_site, seconds, is_expected) in [
        ("hub is lost", Some(lost()), lost(), 60, true),
        ("hub no longer reports it", None, lost(), 60, false),
        ("hub is given up", Some(lost()), lost(), LOST_FOR.as_secs(), false),
        ("hub has left", Some(stopped()), lost(), 60, false),
        (
            "member is stopped",
            Some(AbsenceEvidence { is_member: true, ..stopped() }),
            lost(),
            60,
            true,
        ),
        (
            "hub is shut out",
            Some(AbsenceEvidence { is_wanted: false, ..lost() }),
            lost(),
            60,
            false,
        ),
        ("site is removed", Some(lost()), AbsenceEvidence { is_gone: true, ..lost() }, 60, false),
    ] {
        let (mut roster, hub, site) = with_reported_site();
        let mut unreached = BTreeMap::from([(site.clone(), of_site)]);
        unreached.extend(of_hub.map(|signs| (hub, signs)));

        for now in [at(0), at(seconds)] {
            roster.recompute_absences(
                &unreached,
                &AbsencesReportedByHubs::new(),
                &config("eu", "eu-1"),
                now,
            );
        }

        assert_eq!(roster.get(&site).is_some(), is_expected, "{case}");
    }
}

#[test]
fn reported_site_that_returns_without_a_route_outlasts_its_adverts() {
    for (seconds, is_expected) in [(LOST_FOR.as_secs() - 1, true), (LOST_FOR.as_secs(), false)] {
        let (mut roster, _, site) = with_reported_site();

        for (has_adverts, now) in [(true, at(0)), (false, at(seconds))] {
            let unreached = [(site.clone(), AbsenceEvidence { has_adverts, ..lost() })].into();
            roster.recompute_absences(
                &unreached,
                &AbsencesReportedByHubs::new(),
                &config("eu", "eu-1"),
                now,
            );
        }

        assert_eq!(roster.get(&site).is_some(), is_expected, "after {seconds} s");
    }
}

#[test]
fn site_of_a_lost_hub_is_expected_after_a_restart() {
    let (before, hub, site) = with_reported_site();
    let mut roster = Roster::new(2);
    for stored in before.regions_to_persist(at(0).mono) {
        roster.merge_expected_region(stored, at(0));
    }
    let unreached = [(hub, lost()), (site.clone(), lost())].into();

    roster.recompute_absences(
        &unreached,
        &AbsencesReportedByHubs::new(),
        &config("eu", "eu-1"),
        at(60),
    );

    assert!(roster.get(&site).is_some_and(|site| site.absence.is_some()));
}

#[test]
fn sibling_does_not_bring_back_a_region_that_was_just_forgotten() {
    let (mut roster, region) = with_region();
    let stored = roster.regions_to_persist(at(0).mono).next().unwrap();
    roster.forget_region(region.clone(), None, at(0).mono..at(60).mono);

    for (seconds, is_back) in [(59, false), (61, true)] {
        roster.merge_expected_region(stored.clone(), at(seconds));
        assert_eq!(roster.get(&region).is_some(), is_back);
    }
}

#[test]
fn live_site_displaces_a_forgotten_one() {
    let [hub, live, first, second]: [RegionId; 4] =
        ["hub", "live", "a", "b"].map(|it| it.parse().unwrap());
    let mut roster = Roster::new(2);
    for site in [&first, &second] {
        let hubs = [hub.clone()].into();
        roster.merge_expected_region(
            ExpectedRegion { hubs, ..ExpectedRegion::forgotten(site.clone()) },
            at(0),
        );
    }
    assert_eq!(roster.recompute_sites_of_other_hubs(|_, _| false), [first, second.clone()].into());

    roster.get_or_insert(&live).unwrap().hubs.insert(hub);

    assert_eq!(roster.recompute_sites_of_other_hubs(|_, _| false), [second, live].into());
}
