//! Targets for what nodes publish on their own: registration data and events.

use std::{io::Write as _, time::Duration};

use antiphon_wire::{
    EventSubject, Filter, NewRequest, NewSecureRequest, NewTransport, NodeChange, Registration,
    Version, lifecycle_identity,
};
use base64::{Engine as _, engine::general_purpose::STANDARD};
use bytes::Bytes;
use flate2::{Compression, write::GzEncoder};

use crate::{Meter, messages::recorded};

const INVENTORY: &str = "choria:registration:inventorycontent:1";
const FILE: &str = "choria:registration:filecontent:1";

/// Reads the input as a whole message, and as each layer inside one, because a fuzzer does not get
/// through base64 and gzip. The limits follow the size of the message, as the gateway receives it.
pub(crate) fn registration(bytes: &[u8], meter: Meter) -> bool {
    let text = String::from_utf8_lossy(bytes);
    let (encoded, packed) = (STANDARD.encode(bytes), STANDARD.encode(gzip(bytes)));
    let body = |protocol, member| message(&format!(r#"{{"protocol":"{protocol}",{member}}}"#));
    let messages = [
        Bytes::copy_from_slice(bytes),
        message(&text),
        body(INVENTORY, format!(r#""content":{text}"#)),
        body(INVENTORY, format!(r#""zcontent":"{packed}""#)),
        body(INVENTORY, format!(r#""zcontent":"{encoded}""#)),
        body(FILE, format!(r#""content":"{encoded}""#)),
        body(FILE, format!(r#""zcontent":"{packed}""#)),
    ];
    let read =
        |message: Bytes| meter.measure(message.len(), || Registration::read(&message, u64::MAX));
    let [whole, ..] = messages.map(read);
    whole.is_some()
}

pub(crate) fn registration_seeds() -> Vec<Vec<u8>> {
    let inventory = br#"{"classes":["base"],"facts":{"os":{"family":"Debian"},"memory":{"system":{"total":"8 GiB","used":"1 GiB"}},"uptime":"1 day"},"status":{"uptime":7}}"#;
    let yaml = b"---\nos: Debian\nips:\n- 192.0.2.1\nprocessors:\n  count: 4\n  speed: 2 GHz\n";
    // Some kilobytes that unpack to megabytes of nested facts.
    let nested =
        format!("{}[{}0]{}", r#"{"facts":"#.repeat(30), "0,".repeat(2_000_000), "}".repeat(30));
    let mut seeds =
        vec![inventory.to_vec(), gzip(inventory), yaml.to_vec(), gzip(nested.as_bytes())];
    seeds.extend(recorded("lifecycle").map(|message| message.payload.into_bytes()));
    seeds
}

/// Reads an event. The first line of the input is its subject.
pub(crate) fn event(bytes: &[u8], meter: Meter) -> bool {
    let mut parts = bytes.splitn(2, |byte| *byte == b'\n');
    let subject = String::from_utf8_lossy(parts.next().unwrap_or_default());
    let payload = parts.next().unwrap_or_default();
    let (node, change) = meter.measure(bytes.len(), || {
        let subject = EventSubject::try_from(&*subject).ok();
        (
            lifecycle_identity(payload),
            subject.and_then(|subject| NodeChange::read(&subject, payload)),
        )
    });
    let Some(change) = change else { return false };
    assert_eq!(Some(change.node), node);
    assert!(change.text.chars().count() <= 200, "a gateway stores this text: {}", change.text);
    true
}

pub(crate) fn event_seeds() -> Vec<Vec<u8>> {
    let transition =
        r#"{"data":{"identity":"n1","machine":"backup","from_state":"idle","to_state":"running"}}"#;
    let events = recorded("lifecycle").map(|event| format!("{}\n{}", event.subject, event.payload));
    events
        .chain([format!("choria.machine.transition\n{transition}")])
        .map(String::into_bytes)
        .collect()
}

/// Returns a registration message with this body.
fn message(body: &str) -> Bytes {
    let sender = "n1.example.net";
    let request = NewRequest {
        version: Version::V1,
        id: &format!("{:032x}", 1).parse().unwrap(),
        caller: &"choria=n1.example.net".parse().unwrap(),
        sender,
        collective: &"mcollective".parse().unwrap(),
        agent: &"registration".parse().unwrap(),
        ttl: Duration::from_secs(60),
        time: Duration::from_secs(1),
        filter: &Filter::default(),
        message: body.as_bytes(),
    };
    let request = &request.encode().unwrap();
    let data = &NewSecureRequest::X509 { request, signature: b"-", pubcert: "-" }.encode().unwrap();
    let (version, reply_to) = (Version::V1, Some("dev.null"));
    NewTransport { version, data, reply_to, sender, seen_by: &[], federation: None }.encode()
}

fn gzip(bytes: &[u8]) -> Vec<u8> {
    let mut packed = GzEncoder::new(Vec::new(), Compression::default());
    packed.write_all(bytes).unwrap();
    packed.finish().unwrap()
}
