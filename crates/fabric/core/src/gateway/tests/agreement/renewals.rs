//! Orders whose region signs them again.

use super::*;

/// Lets a gateway sign the orders of its region again, with these bytes.
fn renew(net: &mut Net, region: &'static str, signature: &'static str) {
    let mut orders = net.gateways[region].own_orders();
    for entry in &mut orders {
        entry.date_renewal(net.clocks(region).unix);
        entry.sealed = signature.into();
    }
    net.handle(region, Event::OrdersRenewed { orders });
}

fn signature(gateway: &Gateway) -> Bytes {
    let [entry] = gateway.stored_orders().try_into().unwrap();
    entry.sealed
}

#[test]
fn newest_signature_spreads_and_changes_no_order() {
    let mut net = Net::row(&["eu", "us", "ap"]);
    net.handle("eu", halt("alice"));
    let before = net.gateways["ap"].orders();
    renew(&mut net, "eu", "old");
    let last_week = net.gateways["us"].stored_orders();
    net.behind.insert("eu", Duration::from_secs(30));
    renew(&mut net, "eu", "new");
    restart(&mut net, "us", last_week, "ap");
    assert!(net.gateways.values().all(|gateway| signature(gateway) == "new"));
    assert_eq!(net.gateways["ap"].orders(), before);
}

#[test]
fn renewed_order_crosses_a_new_link_only_in_one_direction() {
    let mut net = Net::row(&["eu", "us"]);
    net.handle("eu", halt("alice"));
    net.cut("eu");
    net.run(1);
    renew(&mut net, "eu", "new");
    net.link("eu", "us");
    let is_entry =
        |message: &&Control| matches!(message, Control::Orders(OrdersMessage::Entries { .. }));
    let entries = |region| net.received(region).into_iter().filter(is_entry).count();
    assert_eq!(["eu", "us"].map(entries), [0, 1]);
}

#[test]
fn only_a_valid_signature_with_a_credible_date_replaces_another_and_is_not_audited() {
    let audit = Some(crate::AuditSettings::default());
    let mut bench = Bench::with(Config { audit, ..config("eu", "eu-1") });
    let signed = |sealed: &'static str, second| OrderEntry {
        sealed: sealed.into(),
        renewed: Some(at(second).unix),
        ..halt_of("us")
    };
    bench.handle(supplying(LINK, signed("first", 1)));
    bench.handle(supplying(LINK, signed("far ahead", 999_999)));
    bench.handle(supplying(LINK, OrderEntry { signer: None, ..signed("invalid", 3) }));
    assert_eq!(signature(&bench.gateway), "first");
    let actions = bench.handle(supplying(LINK, signed("another", 2)));
    assert_eq!(signature(&bench.gateway), "another");
    assert!(!actions.iter().any(|action| matches!(action, Action::AuditOrder(_))));
}

#[test]
fn order_that_another_region_supplies_is_not_signed_without_proof() {
    let mut bench = Bench::new();
    assert!(halt_of("eu").notes.is_given_here);
    bench.handle(supplying(LINK, OrderEntry { signer: None, ..halt_of("eu") }));
    assert_eq!(bench.gateway.own_orders(), []);
    bench.handle(supplying(LINK, halt_of("eu")));
    assert!(!bench.gateway.own_orders()[0].notes.is_given_here);
}
