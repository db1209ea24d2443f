//! The messages that cost a gateway the most for their size.

use std::io::Write as _;

use antiphon_tests::{Caller, pong, registration};
use antiphon_wire::{Federation, Transport};
use base64::{Engine as _, engine::general_purpose::STANDARD};
use bytes::Bytes;
use flate2::{Compression, write::GzEncoder};

const REGISTRATION: &str = "mcollective.broadcast.agent.registration";
/// The different messages of a flood that invents names: more than any table of a gateway holds for
/// requests.
const INVENTED: u64 = 10_000;
/// Four empty deflate blocks with fixed codes.
const EMPTY_BLOCKS: [u8; 5] = [0x02, 0x08, 0x20, 0x80, 0x00];
const GZIP_HEADER: [u8; 10] = [0x1f, 0x8b, 8, 0, 0, 0, 0, 0, 0, 0xff];

/// Messages that a node repeats.
pub(crate) struct Flood {
    pub(crate) name: &'static str,
    pub(crate) subject: String,
    pub(crate) messages: Vec<Bytes>,
}

/// Returns all floods. `request` is a request of another region as the node got it, and `beacon` a
/// message of a gateway with its subject.
pub(crate) fn all(caller: &Caller, request: &Bytes, beacon: (String, Bytes)) -> Vec<Flood> {
    let flood =
        |name, subject: &str, messages| Flood { name, subject: subject.to_owned(), messages };
    let packed = |gzip: Vec<u8>| vec![registration("bad.example.net", &STANDARD.encode(gzip))];
    let members =
        |count: u32| (0..count).map(|key| format!("\"{}\":0,", key % 3000)).collect::<String>();
    let nested =
        format!("{}{{{}\"a\":0}}{}", "{\"facts\":".repeat(60), members(400_000), "}".repeat(60));
    let blocks = [&GZIP_HEADER[..], &EMPTY_BLOCKS.repeat(100_000), &[0x03, 0], &[0; 8]].concat();
    let transport = Transport::decode(request.clone()).expect("a transport");
    let (answers, _) = pong("bad.example.net", request);
    let replay = transport.edit().federation(None).reply_to(Some("dev.null")).finish();
    let pings = (0..INVENTED).map(|number| caller.ping(1 << 40 | number).0);
    vec![
        flood("nested facts", REGISTRATION, packed(gzip(&nested))),
        flood("lines of facts", REGISTRATION, packed(gzip(&members(100_000).replace(',', "\n")))),
        flood("empty gzip blocks", REGISTRATION, packed(blocks)),
        flood("invented answers", &answers, invented_answers(&transport)),
        flood("replays", "mcollective.broadcast.agent.discovery", vec![replay]),
        flood("requests for unknown nodes", "mcollective.node.unknown", pings.collect()),
        flood("copied beacons", &beacon.0, vec![beacon.1]),
        flood("small junk", "mcollective.node.unknown", vec![vec![b'['; 200].into()]),
    ]
}

fn gzip(text: &str) -> Vec<u8> {
    let mut encoder = GzEncoder::new(Vec::new(), Compression::best());
    encoder.write_all(text.as_bytes()).expect("memory");
    encoder.finish().expect("memory")
}

fn invented_answers(request: &Transport) -> Vec<Bytes> {
    let echoed = request.federation().expect("a request of another region");
    // The answers name another caller, so that they do not keep the measuring client busy.
    let stem = echoed.reply_to.rsplitn(3, '.').last().expect("a reply subject");
    let answer = |number: u64| {
        let id = format!("f{number:031x}");
        let invented =
            Federation { reply_to: format!("{stem}.{id}.{id}"), request: id, targets: Vec::new() };
        pong("bad.example.net", &request.edit().federation(Some(&invented)).finish()).1
    };
    (0..INVENTED).map(answer).collect()
}
