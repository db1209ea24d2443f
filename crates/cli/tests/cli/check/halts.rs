//! Halts that are in force at only some gateways.

use antiphon_admin::{Fault, Severity};
use antiphon_core::{
    Lift, OrderView, Snapshot, Stop,
    policy::{Follow, Halts},
};

use super::*;

fn halt_of_us() -> OrderView {
    cases::order(Stop::Collective { collective: "mcollective".parse().unwrap() })
}

/// Returns true if the check reports a difference after each gateway was changed in this way.
fn differs(change: impl Fn(&mut Snapshot)) -> bool {
    let mut evidence = good::evidence();
    evidence.asked.iter_mut().for_each(|asked| change(&mut asked.report.core));
    failed(&check::run(&evidence)).contains("RUNT-030")
}

#[test]
fn halt_that_a_region_does_not_apply_is_a_problem_unless_its_policy_ignores_it() {
    for (followed, is_problem) in [("us", true), ("ap", false)] {
        let found = differs(|core| {
            let holds = core.region.as_str() != "eu";
            core.orders.push(OrderView { holds, followed: holds, ..halt_of_us() });
            if !holds {
                core.policy.policy.follow_halts =
                    Follow::Regions([followed.parse().unwrap()].into());
            }
        });
        assert_eq!(found, is_problem, "eu follows {followed}");
    }
}

#[test]
fn lift_that_a_region_does_not_apply_is_a_problem_unless_its_halts_are_separate() {
    let mut lift = OrderView { region: "ap".parse().unwrap(), holds: false, ..halt_of_us() };
    lift.order.is_stop = false;
    for (halts, is_problem) in [(Halts::Shared, true), (Halts::Separate, false)] {
        let found = differs(|core| {
            let mut halt = halt_of_us();
            if core.region.as_str() == "eu" {
                core.policy.policy.halts = halts;
            } else {
                halt.holds = false;
                halt.lifted_by = Some(Box::new(Lift { id: lift.id(), by: String::new() }));
            }
            core.orders.extend([halt, lift.clone()]);
        });
        assert_eq!(found, is_problem, "{halts:?}");
    }
}

#[test]
fn halt_that_a_region_lacks_is_a_problem_although_another_one_stops_its_subject() {
    let of_ap = OrderView { region: "ap".parse().unwrap(), ..halt_of_us() };
    let hidden = OrderView { holds: false, ..halt_of_us() };
    // Gateways of 0.3.0 list all halts of a subject, but mark only the newest as in force.
    for (version, in_eu, is_problem) in [
        ("0.4.0", Some(halt_of_us()), false),
        ("0.4.0", None, true),
        ("0.4.0", Some(hidden.clone()), true),
        ("0.3.0", None, true),
        ("0.3.0", Some(hidden), false),
    ] {
        let mut evidence = good::evidence();
        for report in evidence.asked.iter_mut().map(|asked| &mut asked.report) {
            report.daemon.version = version.to_owned();
            let is_eu = report.core.region.as_str() == "eu";
            report.core.orders.extend(if is_eu { in_eu.clone() } else { Some(halt_of_us()) });
            report.core.orders.push(of_ap.clone());
        }
        let found = failed(&check::run(&evidence)).contains("RUNT-030");
        assert_eq!(found, is_problem, "{version}: {in_eu:?}");
    }
}

#[test]
fn own_halt_that_is_not_followed_is_a_problem_unless_its_supplier_is_shut_out() {
    let mut evidence = good::evidence();
    let report = cases::first(&mut evidence);
    let region = report.core.region.clone();
    let suppliers = vec!["us".parse().unwrap()];
    report.core.orders.push(OrderView {
        region,
        suppliers,
        followed: false,
        holds: false,
        ..halt_of_us()
    });
    let [fault] = report.faults().try_into().unwrap();
    assert!(matches!(fault, Fault::OwnHaltUnproven(_)) && fault.severity() == Severity::Problem);
    report.core.policy.policy.shut_out.insert("us".parse().unwrap());
    assert_eq!(report.faults(), []);
}

#[test]
fn hub_is_advised_to_follow_all_data_centres_and_no_site() {
    let mut core = cases::first(&mut good::evidence()).core.clone();
    let advice = check::halts::advice_for_hub;
    assert_eq!(advice(&core), None);
    core.spokes.regions.insert("ap".parse().unwrap());
    assert_eq!(advice(&core), None);
    core.policy.policy.follow_halts = Follow::Any;
    assert!(advice(&core).unwrap().contains(r#"follow_halts = ["eu", "us"]"#));
    core.policy.policy.follow_halts = Follow::Regions([].into());
    assert!(advice(&core).unwrap().contains("does not follow the halts of us:"));
    core.policy.policy.follow_halts = Follow::Regions(["us".parse().unwrap()].into());
    assert_eq!(advice(&core), None);
}

#[test]
fn halt_of_a_site_that_only_the_site_applies_is_no_difference() {
    for (follow_halts, is_problem) in [(Follow::default(), false), (Follow::Any, true)] {
        let found = differs(|core| {
            let holds = core.region.as_str() == "us";
            core.spokes.regions.insert("us".parse().unwrap());
            core.policy.policy.follow_halts = follow_halts.clone();
            core.orders.push(OrderView { holds, followed: holds, ..halt_of_us() });
        });
        assert_eq!(found, is_problem, "{follow_halts:?}");
    }
}

#[test]
fn halt_of_a_site_that_another_site_lacks_is_no_difference() {
    for follow_halts in [Follow::default(), Follow::Any] {
        let found = differs(|core| {
            core.spokes.regions.extend(["us", "ap"].map(|site| site.parse().unwrap()));
            match core.region.as_str() {
                "us" => core.orders.push(halt_of_us()),
                "ap" => core.policy.policy.follow_halts = follow_halts.clone(),
                _ => core.orders.push(OrderView { holds: false, followed: false, ..halt_of_us() }),
            }
        });
        assert!(!found, "{follow_halts:?}");
    }
}

/// Returns the advice of a check if the site `ap` applies a halt of the site `us`, whereas all other
/// gateways report it as `elsewhere`.
fn advice_for_kept_halt(code: &str, elsewhere: &OrderView, halts: Halts, at_ap: &Follow) -> String {
    let mut evidence = good::evidence();
    for core in evidence.asked.iter_mut().map(|asked| &mut asked.report.core) {
        core.spokes.regions.extend(["us", "ap"].map(|site| site.parse().unwrap()));
        core.policy.policy.halts = halts;
        if core.region.as_str() == "ap" {
            core.policy.policy.follow_halts = at_ap.clone();
            core.orders.push(halt_of_us());
        } else {
            core.orders.push(elsewhere.clone());
        }
    }
    let answers = check::run(&evidence);
    let [finding] = &answer_of(&answers, code).outcome.findings[..] else { panic!() };
    finding.next.as_ref().unwrap().to_string()
}

/// Returns the lift of [`halt_of_us`]. A report does not say which orders a lift ends.
fn lift_of_us() -> OrderView {
    let mut lift = OrderView { holds: false, ..halt_of_us() };
    lift.order.is_stop = false;
    lift.order.made += Duration::from_secs(60);
    lift
}

#[test]
fn halt_that_a_site_keeps_from_another_site_is_to_be_lifted_where_it_is_kept() {
    for elsewhere in [lift_of_us(), OrderView { holds: false, ..halt_of_us() }] {
        for code in ["RUNT-030", "POLI-015"] {
            let next = advice_for_kept_halt(code, &elsewhere, Halts::Shared, &Follow::DataCentres);
            assert!(next.contains("once the reason is gone, run this at ap"), "{code}: {next}");
            assert!(next.ends_with("resume --collective mcollective --issued-by us"), "{next}");
        }
    }
}

#[test]
fn site_with_separate_halts_is_to_stop_following_the_site_whose_halt_it_keeps() {
    let list = Follow::Regions(["dc2", "dc3", "us"].map(|region| region.parse().unwrap()).into());
    for (followed, remaining) in [(Follow::DataCentres, r#"["eu"]"#), (list, r#"["dc2", "dc3"]"#)] {
        let next = advice_for_kept_halt("RUNT-030", &lift_of_us(), Halts::Separate, &followed);
        let advice = format!("set follow_halts = {remaining} in the policy of ap; keep");
        assert!(next.contains(&advice), "{next}");
    }
}

#[test]
fn halt_that_still_holds_at_its_own_site_is_to_be_lifted_there_first() {
    let next = advice_for_kept_halt("POLI-015", &halt_of_us(), Halts::Shared, &Follow::DataCentres);
    assert!(next.starts_with("antiphon resume --collective mcollective in us"), "{next}");
}

#[test]
fn default_of_an_earlier_release_is_no_other_policy() {
    let report = cases::first(&mut good::evidence()).clone();
    let mut sibling = report.clone();
    sibling.core.policy.policy.follow_halts = Follow::Any;
    assert!(!report.has_same_policy(&sibling));
    sibling.daemon.version = "0.11.0".to_owned();
    assert!(report.has_same_policy(&sibling));
}
