//! The source of each address, in a fabric whose gossip delivers nothing.

use super::*;
use crate::{
    AddressSource::{self, Advert, Fallback},
    Spokes,
};

/// Returns gateways in a row, after `adjust` has changed their configurations.
fn row(regions: &[&'static str], adjust: impl Fn(&str, &mut Config)) -> Net {
    let mut net = Net::default();
    regions.iter().for_each(|region| net.start(region, |config| adjust(region, config)));
    regions.windows(2).for_each(|pair| net.link(pair[0], pair[1]));
    net.run(3);
    net
}

/// Returns the gateways whose addresses a gateway has, with the source of each.
fn sources(net: &Net, region: &str) -> Vec<(String, AddressSource)> {
    let members = net.gateways[region].snapshot(at(net.now.as_secs())).gateways.into_iter();
    let members = members.filter(|member| member.is_member);
    members.map(|member| (member.region.to_string(), member.address_source.unwrap())).collect()
}

fn from(source: AddressSource, regions: &[&str]) -> Vec<(String, AddressSource)> {
    regions.iter().map(|region| ((*region).to_owned(), source)).collect()
}

#[test]
fn adverts_replace_gossip_after_a_minute() {
    let mut net = row(&["eu", "us", "ap"], |_, _| {});
    net.run(55);
    assert_eq!(sources(&net, "eu"), []);
    net.run(5);
    assert_eq!(sources(&net, "eu"), from(Fallback, &["ap", "us"]));
}

#[test]
fn adverts_are_used_by_for_and_behind_a_gateway_with_a_list_of_peers() {
    let net = row(&["eu", "us", "ap", "sa"], |region, config| {
        config.peers = (region == "ap").then(Default::default);
    });
    assert_eq!(sources(&net, "eu"), from(Advert, &["ap", "sa"]));
    assert_eq!(sources(&net, "ap"), from(Advert, &["eu", "sa", "us"]));
}

#[test]
fn adverts_are_used_for_the_spoke_of_another_region() {
    let net = row(&["eu", "us", "ap", "sa"], |region, config| {
        if region == "ap" {
            config.spokes = Spokes { regions: ["sa".parse().unwrap()].into(), ..Spokes::default() };
        }
    });
    assert_eq!(sources(&net, "eu"), from(Advert, &["sa"]));
}

#[test]
fn links_decide_that_a_gateway_with_a_record_is_gone_and_back() {
    let mut net = row(&["eu", "us"], |_, _| {});
    net.handle("eu", Event::MemberSeen(testing::member("us", "us-1")));
    net.run(100);
    assert_eq!(sources(&net, "eu"), from(AddressSource::Gossip, &["us"]));
    net.cut("us");
    net.run(17);
    assert_eq!(sources(&net, "eu"), []);
    net.link("eu", "us");
    net.run(2);
    assert_eq!(sources(&net, "eu"), from(AddressSource::Gossip, &["us"]));
}
