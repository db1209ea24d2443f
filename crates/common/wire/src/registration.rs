//! Registration data: the facts and other data that a node publishes about itself at regular
//! intervals.

mod gzip;
mod lasting;

use std::borrow::Cow;

use bytes::Bytes;
use sha2::{Digest as _, Sha256};

use self::gzip::Work;
use crate::base64;
use crate::fault::{DecodeError, Layer};
use crate::json::{Scanner, Span};
use crate::request::Request;
use crate::transport::Transport;

/// Length of the longest content that is compared member by member, in bytes.
const CONTENT_BYTES_MAX: u64 = 4 << 20;
/// Limit on the packed content, as a multiple of the message's length. Real facts need about five.
const RATIO_MAX: u64 = 64;

/// The node and the content of a registration message, to find out whether the content has changed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Registration {
    /// The name that the node gives itself.
    pub node: String,
    /// A digest of the content. It does not depend on the time of the message, nor on data that
    /// changes all the time, such as the uptime and the free memory in the facts.
    pub digest: u64,
    /// The work of unpacking the content, in bytes of content.
    pub unpacked: u64,
}

impl Registration {
    /// Reads a registration message. Returns `None` if it is another message. Its signature is not
    /// verified. Content that takes more than `unpacked_max` bytes is not unpacked, so all of it
    /// counts for the digest.
    pub fn read(payload: &Bytes, unpacked_max: u64) -> Option<Self> {
        let request = read_request(payload)?;
        let max = unpacked_max.min(CONTENT_BYTES_MAX).min(payload.len() as u64 * RATIO_MAX);
        let mut work = Work { done: 0, max };
        let digest = digest_of(request.head.collective.as_str(), &request.payload(), &mut work)?;
        Some(Self { node: request.sender, digest, unpacked: work.done })
    }

    /// Returns the node of a registration message, or `None` if it is another message.
    pub fn node(payload: &Bytes) -> Option<String> {
        read_request(payload).map(|request| request.sender)
    }
}

/// Returns the request in a message, unless a node could run it. Nodes choose the agent by the
/// envelope, whatever the subject, and an agent may be named `registration`.
fn read_request(payload: &Bytes) -> Option<Request> {
    let request = Transport::decode(payload.clone()).ok()?.request().ok()?;
    let is_data = request.head.agent.as_str() == "registration" && !may_run(&request.payload());
    is_data.then_some(request)
}

/// Returns true if a node might read an action in this body.
fn may_run(body: &[u8]) -> bool {
    if !body.trim_ascii_start().starts_with(b"{") {
        return false;
    }
    // Go replaces bytes that are not UTF-8, and so does this.
    let text = String::from_utf8_lossy(body);
    let mut has_action = false;
    let read = Scanner::new(Layer::Body, &text).object(&["action"], |_, value| {
        has_action = true;
        value.skip().map(drop)
    });
    has_action || read.is_err()
}

fn digest_of(collective: &str, body: &[u8], work: &mut Work) -> Option<u64> {
    let mut digest = Sha256::new();
    digest.update(collective);
    if digest_content(body, &mut digest, work).is_none() {
        // Custom registration data has a format of its own, so all of it counts.
        digest.update(body);
    }
    digest.finalize().first_chunk().copied().map(u64::from_le_bytes)
}

/// Adds the content of Choria's own registration data. Returns `None` for other data.
fn digest_content(body: &[u8], digest: &mut Sha256, work: &mut Work) -> Option<()> {
    let text = std::str::from_utf8(body).ok()?;
    let Content { protocol, plain, packed } = Content::read(text).ok()?;
    digest.update(&protocol);
    if protocol == "choria:registration:inventorycontent:1" {
        let inventory = match plain {
            Some(plain) => Cow::Borrowed(plain.of(text)),
            None => Cow::Owned(unpack(packed?.of(text), work)?),
        };
        return lasting::digest_inventory(&inventory, digest).ok();
    }
    // A file. The other members are its name and its times.
    let file = match (plain, packed) {
        (Some(plain), _) => decode(plain.of(text)).and_then(|file| String::from_utf8(file).ok()),
        (None, packed) => unpack(packed?.of(text), work),
    };
    match file {
        Some(file) => lasting::digest_file(&file, digest),
        None => digest.update(plain.or(packed)?.of(text)),
    }
    Some(())
}

/// The members of registration data that hold its content.
#[derive(Default)]
struct Content {
    protocol: String,
    plain: Option<Span>,
    /// Base64 of gzip, with its quotes.
    packed: Option<Span>,
}

impl Content {
    fn read(text: &str) -> Result<Self, DecodeError> {
        let mut content = Self::default();
        let mut scanner = Scanner::new(Layer::Body, text);
        scanner.object(&["protocol", "content", "zcontent"], |key, value| {
            match key {
                "protocol" => {
                    content.protocol =
                        value.text(key)?.map(|text| text.into_string()).unwrap_or_default();
                }
                "content" => content.plain = Some(value.skip()?),
                _ => content.packed = Some(value.skip()?),
            }
            Ok(())
        })?;
        Ok(content)
    }
}

/// Decodes a base64 text with its quotes.
fn decode(quoted: &str) -> Option<Vec<u8>> {
    base64::decode(quoted.trim_matches('"'))
}

fn unpack(quoted: &str, work: &mut Work) -> Option<String> {
    String::from_utf8(gzip::unpack(&decode(quoted)?, work)?).ok()
}

#[cfg(test)]
mod tests {
    use std::io::Write as _;

    use flate2::{Compression, write::GzEncoder};

    use super::*;

    /// Returns a recorded registration message with this body.
    fn message(body: &str) -> Bytes {
        let text =
            std::fs::read_to_string("tests/vectors/lifecycle-and-registration.json").unwrap();
        let file: serde_json::Value = serde_json::from_str(&text).unwrap();
        let payload = file["messages"][1]["payload"].as_str().unwrap();
        let mut transport: serde_json::Value = serde_json::from_str(payload).unwrap();
        let data = base64::decode(transport["data"].as_str().unwrap()).unwrap();
        let mut secure: serde_json::Value = serde_json::from_slice(&data).unwrap();
        let mut request: serde_json::Value =
            serde_json::from_str(secure["message"].as_str().unwrap()).unwrap();
        request["message"] = body.into();
        secure["message"] = request.to_string().into();
        transport["data"] = base64_of(secure.to_string().as_bytes()).into();
        transport.to_string().into()
    }

    fn base64_of(bytes: &[u8]) -> String {
        let mut text = Vec::new();
        base64::encode_into(bytes, &mut text);
        String::from_utf8(text).unwrap()
    }

    fn digest(body: &str) -> u64 {
        Registration::read(&message(body), u64::MAX).unwrap().digest
    }

    fn gzip(content: &str) -> String {
        let mut encoder = GzEncoder::new(Vec::new(), Compression::default());
        encoder.write_all(content.as_bytes()).unwrap();
        base64_of(&encoder.finish().unwrap())
    }

    fn packed(inventory: &str) -> String {
        let content = gzip(inventory);
        format!(r#"{{"protocol":"choria:registration:inventorycontent:1","zcontent":"{content}"}}"#)
    }

    fn plain(inventory: &str) -> String {
        format!(r#"{{"protocol":"choria:registration:inventorycontent:1","content":{inventory}}}"#)
    }

    #[test]
    fn a_recorded_registration_names_its_node() {
        let text =
            std::fs::read_to_string("tests/vectors/lifecycle-and-registration.json").unwrap();
        let file: serde_json::Value = serde_json::from_str(&text).unwrap();
        let payload = file["messages"][1]["payload"].as_str().unwrap().to_owned();
        assert_eq!(Registration::read(&payload.into(), 0).unwrap().node, "n5.example.net");
        assert_eq!(Registration::read(&Bytes::from_static(b"{}"), 0), None);
    }

    #[test]
    fn an_inventory_has_changed_only_if_lasting_data_has() {
        let inventory = |os: &str, uptime: u32| {
            format!(
                r#"{{"classes":["base"],"facts":{{"os":"{os}","system_uptime":{{"seconds":{uptime}}}}},"status":{{"uptime":{uptime}}}}}"#
            )
        };
        for form in [plain, packed] {
            let first = digest(&form(&inventory("debian", 1)));
            assert_eq!(digest(&form(&inventory("debian", 2))), first);
            assert_ne!(digest(&form(&inventory("ubuntu", 1))), first);
        }
    }

    #[test]
    fn a_file_has_changed_only_if_its_content_has() {
        let file = |mtime: u32, content: &str| {
            format!(
                r#"{{"mtime":{mtime},"file":"/f","updated":false,"protocol":"choria:registration:filecontent:1","zcontent":"{content}"}}"#
            )
        };
        assert_eq!(digest(&file(1, "YQ==")), digest(&file(2, "YQ==")));
        assert_ne!(digest(&file(1, "YQ==")), digest(&file(1, "Yg==")));
    }

    #[test]
    fn a_file_with_facts_has_changed_only_if_lasting_facts_have() {
        let yaml = |os: &str, now: u32| {
            format!(
                "---\nos: {os}\nips:\n- 10.0.0.1\nprocessors:\n  count: 4\n  speed: {now} GHz\n  isa: x\n\
                 system_uptime:\n  seconds: {now}\nzone: UTC\n"
            )
        };
        let json = |os: &str, now: u32| {
            format!(r#"{{"os":"{os}","processors":{{"speed":"{now} GHz"}},"uptime":"{now} days"}}"#)
        };
        let plain = |file: &str| format!(r#""content":"{}""#, base64_of(file.as_bytes()));
        let packed = |file: &str| format!(r#""zcontent":"{}""#, gzip(file));
        for file in [&yaml as &dyn Fn(&str, u32) -> String, &json] {
            for form in [&plain as &dyn Fn(&str) -> String, &packed] {
                let digest_with = |os, now| {
                    let content = form(&file(os, now));
                    digest(&format!(
                        r#"{{"protocol":"choria:registration:filecontent:1",{content}}}"#
                    ))
                };
                let first = digest_with("debian", 1);
                assert_eq!(digest_with("debian", 2), first, "{}", file("debian", 2));
                assert_ne!(digest_with("ubuntu", 1), first, "{}", file("ubuntu", 1));
            }
        }
    }

    #[test]
    fn a_body_with_an_action_is_not_registration_data() {
        let deep = format!(r#"{{"data":{}{},"action":"run"}}"#, "[".repeat(99), "]".repeat(99));
        let encoded = base64_of(br#"{"action":"run"}"#);
        for body in [r#"{"action":"run"}"#, r#" {"ACTION":"run"}"#, &deep, &encoded] {
            assert_eq!(Registration::node(&message(body)), None, "{body}");
        }
        assert!(Registration::node(&message(r#"{"facts":{"action":"run"}}"#)).is_some());
    }

    #[test]
    fn content_out_of_proportion_to_its_message_is_not_unpacked() {
        let unpacked = |bytes: usize, max: u64| {
            let inventory = format!(r#"{{"facts":{{"a":"{}"}}}}"#, "x".repeat(bytes));
            Registration::read(&message(&packed(&inventory)), max).unwrap().unpacked
        };
        assert!(unpacked(50_000, u64::MAX) > 50_000);
        assert_eq!(unpacked(50_000, 10_000), 0);
        assert_eq!(unpacked(3 << 20, u64::MAX), 0);
    }

    /// Each level that is compared member by member reads all levels below it again.
    #[test]
    fn facts_within_facts_are_not_read_member_by_member() {
        let nested = |uptime: u32| format!(r#"{{"facts":{{"facts":{{"uptime":{uptime}}}}}}}"#);
        assert_ne!(digest(&plain(&nested(1))), digest(&plain(&nested(2))));
    }

    #[test]
    fn changed_hardware_counts_but_its_usage_does_not() {
        let json = |total: u32, used: u32, mount: &str| {
            format!(
                r#"{{"memory":{{"system":{{"total_bytes":{total},"used_bytes":{used}}}}},"mountpoints":{{"{mount}":{{"capacity":"{used}%","size":"9 GiB"}}}}}}"#
            )
        };
        let yaml = |total: u32, used: u32, mount: &str| {
            format!(
                "memory:\n  system:\n    total_bytes: {total}\n    used_bytes: {used}\n\
                 mountpoints:\n  \"{mount}\":\n    capacity: {used}%\n    options:\n    - rw\n"
            )
        };
        let file = |facts: String| {
            let content = gzip(&facts);
            format!(r#"{{"protocol":"choria:registration:filecontent:1","zcontent":"{content}"}}"#)
        };
        type Form<'a> = &'a dyn Fn(u32, u32, &str) -> String;
        let forms: [Form<'_>; 3] = [
            &|total, used, mount| plain(&format!(r#"{{"facts":{}}}"#, json(total, used, mount))),
            &|total, used, mount| file(json(total, used, mount)),
            &|total, used, mount| file(yaml(total, used, mount)),
        ];
        for form in forms {
            let first = digest(&form(8, 1, "/srv"));
            assert_eq!(digest(&form(8, 2, "/srv")), first, "other usage");
            assert_ne!(digest(&form(16, 1, "/srv")), first, "more memory");
            assert_ne!(digest(&form(8, 1, "/data")), first, "another file system");
            assert_eq!(digest(&form(8, 1, "/run/user/0")), digest(&form(8, 1, "/run/user/7")));
        }
    }

    #[test]
    fn all_of_other_data_counts() {
        assert_ne!(digest("{\"a\":1}"), digest("{\"a\":2}"));
        assert_ne!(digest("plain text"), digest("other text"));
        assert_ne!(digest(&packed("[]")), digest(&packed("[1]")), "it is not an object");
    }
}
