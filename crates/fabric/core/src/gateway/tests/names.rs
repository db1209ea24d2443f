//! Regions that use the name of another region's gateway.

use super::*;

/// Returns the regions that an alarm names as users of this gateway name.
fn accused(actions: &[Action], name: &str) -> Vec<String> {
    let accused = actions.iter().filter_map(|action| match action {
        Action::Alarm { alarm: Alarm::DuplicateGateway { gateway, region, .. }, raised: true }
            if gateway.as_str() == name =>
        {
            region.as_ref().map(ToString::to_string)
        }
        _ => None,
    });
    accused.collect()
}

fn is_closed(actions: &[Action], link: LinkId) -> bool {
    actions.iter().any(|action| match action {
        Action::Link(LinkOrder::CloseLink { link: closed, .. }) => *closed == link,
        _ => false,
    })
}

fn region_of(bench: &Bench, gateway: &str) -> Option<String> {
    let (region, _) = bench.gateway.adverts.database().topology(&gateway.parse().unwrap())?;
    Some(region.to_string())
}

/// Delivers adverts from `us-1`, in which region `us` uses this gateway name.
fn usurp(bench: &mut Bench, name: &str) -> Vec<Action> {
    advertise(bench, "us", name)
}

/// Delivers adverts from `us-1`, in which a region uses this gateway name.
fn advertise(bench: &mut Bench, region: &str, name: &str) -> Vec<Action> {
    let mut adverts = vec![topology_of(name, region, "us-1"), offer_of(name, region)];
    adverts.iter_mut().for_each(|advert| advert.draft.made = Some(bench.now().unix));
    let message = Control::Adverts { adverts, answered: false };
    bench.handle(Event::Link(LinkFact::FromPeer { link: LINK, message }))
}

fn up(bench: &mut Bench, link: u64, region: &str, gateway: &str) -> Vec<Action> {
    let peer = hello(region, gateway, 6);
    bench.handle(Event::LinkUp { link: LinkId(link), peer, dialed: None })
}

#[test]
fn a_link_wins_over_the_adverts_of_another_region() {
    let mut bench = Bench::new();
    usurp(&mut bench, "ap-1");
    assert_eq!(region_of(&bench, "ap-1").unwrap(), "us");
    let adverts = vec![topology_of("ap-1", "ap", "eu-1"), offer_of("ap-1", "ap")];
    let actions = bench.greet_over(LinkId(2), hello("ap", "ap-1", 6), adverts);
    assert!(!is_closed(&actions, LinkId(2)), "{actions:?}");
    assert_eq!(accused(&actions, "ap-1"), ["us"]);
    assert_eq!(region_of(&bench, "ap-1").unwrap(), "ap");
    usurp(&mut bench, "ap-1");
    assert_eq!(region_of(&bench, "ap-1").unwrap(), "ap");
}

#[test]
fn a_gateway_that_is_down_for_two_minutes_keeps_its_name() {
    let mut bench = Bench::new();
    bench.greet_over(LinkId(2), hello("ap", "ap-1", 5), vec![topology_of("ap-1", "ap", "eu-1")]);
    bench.seconds += 600;
    bench.handle(Event::LinkDown { link: LinkId(2), reason: String::new() });
    bench.link("us-1", "us");
    for _ in 0..120 {
        bench.wait(1);
    }
    assert_eq!(region_of(&bench, "ap-1"), None, "its adverts have expired");
    assert_eq!(accused(&usurp(&mut bench, "ap-1"), "ap-1"), ["us"]);
    assert_eq!(region_of(&bench, "ap-1"), None);
    assert!(is_closed(&up(&mut bench, 3, "us", "ap-1"), LinkId(3)));
    assert!(!is_closed(&up(&mut bench, 4, "ap", "ap-1"), LinkId(4)));
}

/// Returns for how long a name stays reserved after its gateway had a link for so many seconds.
fn reserved_after(used: u64) -> u64 {
    let mut bench = Bench::new();
    bench.greet_over(LinkId(2), hello("ap", "gateway", 5), Vec::new());
    bench.seconds += used;
    bench.handle(Event::LinkDown { link: LinkId(2), reason: String::new() });
    bench.seconds += 10;
    bench.handle(Event::Tick);
    let mut seconds = 0;
    while is_closed(&up(&mut bench, 3 + seconds, "us", "gateway"), LinkId(3 + seconds)) {
        seconds += 1;
        bench.seconds += 1;
    }
    seconds
}

#[test]
fn a_name_stays_reserved_for_as_long_as_it_was_in_use_but_not_for_days() {
    assert_eq!(reserved_after(0), 0);
    assert_eq!(reserved_after(60), 60);
    assert_eq!(reserved_after(86_400), 3600);
}

#[test]
fn a_region_gets_back_a_name_with_its_id_even_without_a_link_to_us() {
    let mut bench = Bench::new();
    bench.greet_over(LinkId(2), hello("sa", "ap-1", 6), vec![topology_of("ap-1", "sa", "eu-1")]);
    let actions = advertise(&mut bench, "ap", "ap-1");
    assert!(is_closed(&actions, LinkId(2)), "{actions:?}");
    assert_eq!(accused(&actions, "ap-1"), ["sa"]);
    assert_eq!(region_of(&bench, "ap-1").unwrap(), "ap");
    assert!(is_closed(&up(&mut bench, 3, "sa", "ap-1"), LinkId(3)));
    assert_eq!(region_of(&bench, "ap-1").unwrap(), "ap");
}

#[test]
fn if_a_name_fits_neither_region_both_are_reported_and_the_name_is_soon_free() {
    let mut bench = Bench::new();
    bench.greet_over(LinkId(2), hello("sa", "gateway", 6), Vec::new());
    assert_eq!(accused(&advertise(&mut bench, "ap", "gateway"), "gateway"), ["ap", "sa"]);
    assert_eq!(region_of(&bench, "gateway"), None);
    bench.wait(2);
    let goodbye = LinkFact::FromPeer { link: LinkId(2), message: Control::Goodbye };
    bench.handle(Event::Link(goodbye));
    bench.wait(2);
    advertise(&mut bench, "ap", "gateway");
    assert_eq!(region_of(&bench, "gateway").unwrap(), "ap");
}

#[test]
fn gossip_of_another_region_does_not_replace_the_address_of_a_gateway() {
    let mut bench = Bench::new();
    let seen = |bench: &mut Bench, region: &str, name: &str| {
        bench.handle(Event::MemberSeen(testing::member(region, name)));
        bench.gateway.region_of_member(&name.parse().unwrap()).unwrap().to_string()
    };
    for (name, region) in [("eu-2", "eu"), ("spare", "eu"), ("ap-1", "ap")] {
        assert_eq!(seen(&mut bench, "us", name), "us", "the only one");
        assert_eq!(seen(&mut bench, region, name), region);
        assert_eq!(seen(&mut bench, "us", name), region);
    }
    assert_eq!(seen(&mut bench, "us", "gateway"), "us");
    assert_eq!(seen(&mut bench, "ap", "gateway"), "us", "the first one");
    bench.handle(Event::MemberGone { gateway: "gateway".parse().unwrap() });
    assert_eq!(seen(&mut bench, "ap", "gateway"), "ap");
}

#[test]
fn the_names_of_our_gateways_always_belong_to_our_region() {
    let mut bench = Bench::new();
    bench.greet_over(LinkId(2), hello("us", "eu-2", 5), vec![topology_of("eu-2", "us", "eu-1")]);
    let actions = up(&mut bench, 3, "eu", "eu-2");
    assert!(is_closed(&actions, LinkId(2)) && !is_closed(&actions, LinkId(3)), "{actions:?}");
    assert_eq!(accused(&actions, "eu-2"), ["us"]);
    assert!(is_closed(&up(&mut bench, 4, "us", "eu-2"), LinkId(4)));
}

#[test]
fn hints_of_another_region_do_not_keep_out_those_of_the_named_gateway() {
    let mut bench = Bench::new();
    let hints =
        |region| advert("ap-1", region, AdvertContent::Hints(crate::Hints::default().into()));
    let message = Control::Adverts { adverts: vec![hints("us")], answered: false };
    bench.handle(Event::Link(LinkFact::FromPeer { link: LINK, message }));
    let adverts = vec![topology_of("ap-1", "ap", "eu-1"), hints("ap")];
    bench.greet_over(LinkId(2), hello("ap", "ap-1", 6), adverts);
    let region = bench.gateway.adverts.hints().region_of(&"ap-1".parse().unwrap());
    assert_eq!(region.map(ToString::to_string).as_deref(), Some("ap"));
}
