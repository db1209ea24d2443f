//! Tests of the steps that the manual gives for the orders of 0.3.0.

use antiphon_sim::{Scenario, gateway, run};

/// Returns the invariants that are violated if a site lifts its halt while `us` is off, the lift loses
/// its signature, and the site's operator then takes this step.
fn violations_after(step: &str) -> Vec<&'static str> {
    let text = format!(
        "about = ''
        seeds = [1]
        run_for = '70s'
        settle = '10s'
        traffic = []
        regions.dc = {{ gateways = 1, spokes = ['shop'] }}
        regions.shop = {{ gateways = 1, peers = ['dc'], reach = 'siblings', release = '0.3.0' }}
        regions.us = {{ gateways = 1 }}
        step = [
          {{ at = '15s', halt = {{ by = 'shop', caller = 'choria=bob', forever = true }} }},
          {{ at = '18s', kill = ['us'], for = '15s' }},
          {{ at = '20s', resume = {{ by = 'shop', caller = 'choria=bob' }} }},
          {{ at = '22s', renew = ['shop'], for = '5s' }},
          {{ at = '24s', {step} }},
        ]"
    );
    let plan = Scenario::parse("lift", &text).unwrap().plan("lift", &text).unwrap();
    run(&plan, 1, gateway).violations.iter().map(|violation| violation.invariant).collect()
}

#[test]
fn lift_without_a_signature_is_repeated_by_a_short_halt() {
    let resume = "resume = { by = 'shop', caller = 'choria=bob' }";
    assert_eq!(violations_after(resume), ["halts"]);
    let halt = "for = '1s', halt = { by = 'shop', caller = 'choria=bob' }";
    assert_eq!(violations_after(halt), [""; 0]);
}
