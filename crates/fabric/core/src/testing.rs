//! Builders for unit tests.

use std::time::Duration;

use bytes::Bytes;
use rand_chacha::ChaCha8Rng;
use rand_core::{Rng as _, SeedableRng as _};

use crate::{
    Beacon, Body, Config, Contact, Creator, EndToEnd, Frame, GatewayState, Hello, Hop, Incarnation,
    Member, Now, OriginKey, Reach, Release, ReplyBody, UnitId,
};

/// Returns the time `seconds` after the start. The wall clock starts at 2026-11-24.
pub(crate) fn at(seconds: u64) -> Now {
    Now { mono: Duration::from_secs(seconds), unix: Duration::from_secs(1_795_478_400 + seconds) }
}

pub(crate) fn config(region: &str, gateway: &str) -> Config {
    Config {
        export: ["mcollective".parse().unwrap()].into(),
        transit: true,
        origin_key: key(gateway),
        contact: contact(gateway),
        ..Config::new(
            "acme".parse().unwrap(),
            region.parse().unwrap(),
            gateway.parse().unwrap(),
            Incarnation(1),
        )
    }
}

/// Returns the key that a gateway advertises.
pub(crate) fn key(gateway: &str) -> OriginKey {
    let mut key = OriginKey::default();
    key.0.iter_mut().zip(gateway.bytes()).for_each(|(byte, of_name)| *byte = of_name);
    key
}

pub(crate) fn contact(gateway: &str) -> Contact {
    let endpoint = format!("{gateway}.example.net:7440").parse().unwrap();
    Contact { endpoint, ..Contact::default() }
}

pub(crate) fn member(region: &str, gateway: &str) -> Member {
    Member {
        gateway: gateway.parse().unwrap(),
        region: region.parse().unwrap(),
        incarnation: Incarnation(1),
        endpoint: format!("{gateway}.example.net:7440").parse().unwrap(),
        reach: Reach::All,
        state: GatewayState::Active,
        version: Release::Current.version().to_owned(),
    }
}

/// Returns the hello that a gateway sends when a link comes up.
pub(crate) fn hello(region: &str, gateway: &str, incarnation: u64) -> Hello {
    Hello {
        region: region.parse().unwrap(),
        gateway: gateway.parse().unwrap(),
        incarnation: Incarnation(incarnation),
        version: Release::Current.version().to_owned(),
        endpoint: format!("{gateway}.example.net:7440").parse().unwrap(),
    }
}

/// Returns the beacon that a gateway with a broker publishes there.
pub(crate) fn beacon(region: &str, gateway: &str, made: Duration) -> Beacon {
    Beacon {
        region: region.parse().unwrap(),
        gateway: gateway.parse().unwrap(),
        incarnation: Incarnation(5),
        state: GatewayState::Active,
        joined: true,
        regions: 1,
        made,
    }
}

pub(crate) fn reply_frame(from: &str, to: &str, unit: u64) -> Frame {
    let gateway: crate::GatewayId = format!("{from}-1").parse().unwrap();
    Frame {
        hop: Hop::new(8, vec![gateway.clone()]),
        end: EndToEnd {
            creator: Creator {
                region: from.parse().unwrap(),
                gateway,
                incarnation: Incarnation(1),
            },
            unit: UnitId(unit),
            to: to.parse().unwrap(),
            prefer: None,
            flow: unit,
            lifetime: Duration::from_secs(60),
            body: Body::Reply(ReplyBody {
                request: "0".repeat(32),
                subject: format!("mcollective.reply.{}.{}", "0".repeat(32), "0".repeat(32)),
                federated: None,
                payload: Bytes::from_static(b"{}"),
                more: Vec::new(),
            }),
        },
        verbatim: None,
        origin: None,
    }
}

/// Returns a frame from `eu` with these replies to one request.
pub(crate) fn replies_frame(to: &str, flow: u64, mut payloads: Vec<Bytes>) -> Frame {
    let mut frame = reply_frame("eu", to, flow);
    if let Body::Reply(reply) = &mut frame.end.body {
        reply.payload = payloads.remove(0);
        reply.more = payloads;
    }
    frame
}

/// Returns bytes that cannot be compressed.
pub(crate) fn noise(seed: u64, len: usize) -> Bytes {
    let mut bytes = vec![0; len];
    ChaCha8Rng::seed_from_u64(seed).fill_bytes(&mut bytes);
    bytes.into()
}
