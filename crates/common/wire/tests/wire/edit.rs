//! Checks that edits change the requested headers and no other byte.

use crate::common;
use antiphon_wire::{Federation, Transport, Version};
use bytes::Bytes;
use proptest::collection::vec;
use proptest::option;
use proptest::prelude::*;
use proptest::sample::{select, subsequence};
use proptest::test_runner::RngSeed;
use serde_json::{Map, Value, json};

/// Returns a version's names for reply subject, hops, `federation`, and the request id, reply
/// subject and targets in it.
fn names(version: Version) -> [&'static str; 6] {
    match version {
        Version::V1 => ["reply-to", "seen-by", "federation", "req", "reply-to", "target"],
        Version::V2 => ["reply", "trace", "federation", "request", "reply", "targets"],
    }
}

/// A transport with known and unknown members in any order and any white space. Its headers are a
/// list, so that a test can edit them without reading JSON.
#[derive(Clone, Debug)]
struct Sample {
    version: Version,
    /// The text before and after the object `headers`.
    around: [String; 2],
    headers: Vec<Header>,
    space: &'static str,
}

/// A member of `headers`, as text.
#[derive(Clone, Debug)]
struct Header {
    key: &'static str,
    /// The key in quotes, the colon and white space.
    start: String,
    value: String,
}

impl Sample {
    fn text(&self) -> String {
        let [before, after] = &self.around;
        let headers = self.headers.iter().map(|header| format!("{}{}", header.start, header.value));
        format!("{before}{}{after}", object(self.space, &headers.collect::<Vec<_>>(), &[]))
    }
}

/// Returns the text of an object with members in its usual form, and `new` ones right after them.
fn object(space: &str, members: &[String], new: &[String]) -> String {
    let old = members.join(&format!("{space},{space}"));
    let all: Vec<&str> = [old.as_str()].into_iter().chain(new.iter().map(String::as_str)).collect();
    let all = all.into_iter().filter(|part| !part.is_empty()).collect::<Vec<_>>().join(",");
    format!("{{{space}{all}{space}}}")
}

fn sample() -> impl Strategy<Value = Sample> {
    let space = || select(&["", "", " ", "\n  ", "\t", " \r\n"][..]);
    let version = prop_oneof![Just(Version::V1), Just(Version::V2)];
    (version, space(), space(), 0..3_usize).prop_flat_map(|(version, outer, space, place)| {
        let protocol = match version {
            Version::V1 => "choria:transport:1",
            Version::V2 => "io.choria.protocol.v2.transport",
        };
        let mut members = vec![
            format!("\"protocol\":{outer}\"{protocol}\""),
            format!("\"data\":{outer}\"ZGF0YQ==\""),
            "\"x\":[{\"headers\":null}]".to_owned(),
        ];
        members.insert(place, format!("\"headers\"{outer}:@"));
        let text = format!("{outer}{}{outer}", object(outer, &members, &[]));
        let (before, after) = text.split_once('@').unwrap();
        let around = [before.to_owned(), after.to_owned()];
        headers(version, space).prop_map(move |headers| {
            let around = around.clone();
            Sample { version, around, headers, space }
        })
    })
}

fn headers(version: Version, space: &'static str) -> impl Strategy<Value = Vec<Header>> {
    let [reply_to, seen_by, federation, ..] = names(version);
    let hops = prop_oneof![
        Just("null".to_owned()),
        Just(format!("[{space}]")),
        Just(format!("[{space}[\"a\",{space}\"b\"]{space}]")),
        Just("[[\"a\",\"b\",\"c\",4],null,[]]".to_owned()),
    ];
    let federations = select(&["null", "{}", "{ \"req\" : \"1\", \"request\":\"1\" }"][..]);
    let replies = select(&["null", "\"\"", "\"a.b\"", "\"a\\u002eb\""][..]);
    (replies, hops, federations).prop_flat_map(move |(reply, hops, echoed)| {
        let header = |key, colon: String, value: &str| Header {
            key,
            start: format!("\"{key}\"{colon}"),
            value: value.to_owned(),
        };
        let headers = vec![
            header(reply_to, format!("{space}:{space}"), reply),
            header(seen_by, format!(":{space}"), &hops),
            header(federation, format!(":{space}"), echoed),
            header("mc_sender", ":".to_owned(), "\"s\""),
            header("federation ", ":".to_owned(), "{\"federation\":1}"),
            header("z", ":".to_owned(), "null"),
        ];
        subsequence(headers, 0..=6).prop_shuffle()
    })
}

fn federation() -> impl Strategy<Value = Federation> {
    let text = || select(&["", "id", "a.<b>&\"\u{2028}\u{e9}\\"][..]).prop_map(str::to_owned);
    (text(), text(), vec(text(), 0..3)).prop_map(|(request, reply_to, targets)| Federation {
        request,
        reply_to,
        targets,
    })
}

/// The changes of one edit.
#[derive(Clone, Debug)]
struct Changes {
    reply_to: Option<Option<&'static str>>,
    federation: Option<Option<Federation>>,
    hops: usize,
}

fn changes() -> impl Strategy<Value = Changes> {
    let reply_to = option::of(option::of(select(&["r.s", "\u{e9}\n"][..])));
    (reply_to, option::of(option::of(federation())), 0..3_usize)
        .prop_map(|(reply_to, federation, hops)| Changes { reply_to, federation, hops })
}

const HOP: [&str; 3] = ["nats://in", "eu-1", "nats://out"];

fn edited(transport: &Transport, changes: &Changes) -> Bytes {
    let mut edit = transport.edit();
    if let Some(reply_to) = changes.reply_to {
        edit = edit.reply_to(reply_to);
    }
    if let Some(federation) = &changes.federation {
        edit = edit.federation(federation.as_ref());
    }
    (0..changes.hops).fold(edit, |edit, _| edit.append_seen_by(HOP)).finish()
}

/// Applies the changes to the parsed JSON: the simple model to compare edits with.
fn model(text: &str, version: Version, changes: &Changes) -> Value {
    let mut tree: Value = serde_json::from_str(text).unwrap();
    let headers = tree["headers"].as_object_mut().unwrap();
    let [reply_to, seen_by, federation, req, fed_reply_to, targets] = names(version);
    let mut set = |key: &str, value: Option<Value>| match value {
        Some(value) => drop(headers.insert(key.to_owned(), value)),
        None => drop(headers.remove(key)),
    };
    if let Some(change) = changes.reply_to {
        set(reply_to, change.map(Value::from));
    }
    if let Some(change) = &changes.federation {
        set(
            federation,
            change.as_ref().map(|federation| {
                let mut object = Map::new();
                let members = [(req, &federation.request), (fed_reply_to, &federation.reply_to)];
                for (key, value) in members.into_iter().filter(|(_, value)| !value.is_empty()) {
                    object.insert(key.to_owned(), json!(value));
                }
                if !federation.targets.is_empty() {
                    object.insert(targets.to_owned(), json!(federation.targets));
                }
                object.into()
            }),
        );
    }
    if changes.hops > 0 {
        let hops = headers.entry(seen_by).or_insert(Value::Null);
        if hops.is_null() {
            *hops = json!([]);
        }
        hops.as_array_mut().unwrap().extend((0..changes.hops).map(|_| json!(HOP)));
    }
    tree
}

/// Edits the list of headers and joins it again: the simple way to compare the bytes of edits with.
fn joined(sample: &Sample, changes: &Changes) -> String {
    let keys = names(sample.version);
    let (mut headers, mut new) = (sample.headers.clone(), Vec::new());
    let mut change = |key, value: &dyn Fn(&str) -> Option<String>| {
        let at = headers.iter().position(|header| header.key == key);
        match (at, value(at.map_or("null", |at| headers[at].value.as_str()))) {
            (Some(at), Some(value)) => headers[at].value = value,
            (Some(at), None) => drop(headers.remove(at)),
            (None, Some(value)) => new.push(format!("\"{key}\":{value}")),
            (None, None) => {}
        }
    };
    if let Some(reply_to) = changes.reply_to {
        change(keys[0], &|_| reply_to.map(string));
    }
    if changes.hops > 0 {
        let hops = vec![format!("[{}]", HOP.map(string).join(",")); changes.hops].join(",");
        change(keys[1], &|list| {
            let open = list.strip_suffix(']').unwrap_or_default().trim_end();
            let rest = list.get(open.len()..).unwrap_or_default();
            Some(if open.len() > 1 { format!("{open},{hops}{rest}") } else { format!("[{hops}]") })
        });
    }
    if let Some(federation) = &changes.federation {
        change(keys[2], &|_| {
            federation.as_ref().map(|federation| federation_text(federation, keys))
        });
    }
    let [before, after] = &sample.around;
    let headers = headers.iter().map(|header| format!("{}{}", header.start, header.value));
    let headers = headers.collect::<Vec<_>>();
    if sample.headers.is_empty() {
        let space = sample.space;
        return format!("{before}{{{}{space}{space}}}{after}", new.join(","));
    }
    format!("{before}{}{after}", object(sample.space, &headers, &new))
}

fn federation_text(federation: &Federation, keys: [&str; 6]) -> String {
    let Federation { request, reply_to, targets } = federation;
    let list: Vec<String> = targets.iter().map(|target| string(target)).collect();
    let members = [
        (!request.is_empty(), keys[3], string(request)),
        (!reply_to.is_empty(), keys[4], string(reply_to)),
        (!targets.is_empty(), keys[5], format!("[{}]", list.join(","))),
    ];
    let written = members.into_iter().filter(|(is_set, ..)| *is_set);
    let written = written.map(|(_, key, value)| format!("\"{key}\":{value}"));
    format!("{{{}}}", written.collect::<Vec<_>>().join(","))
}

/// Returns the text as Go writes it.
fn string(text: &str) -> String {
    let go = [('<', "\\u003c"), ('>', "\\u003e"), ('&', "\\u0026"), ('\u{2028}', "\\u2028")];
    go.into_iter().fold(json!(text).to_string(), |text, (c, escape)| text.replace(c, escape))
}

proptest! {
    #![proptest_config(ProptestConfig {
        cases: 3000,
        max_global_rejects: 100_000,
        rng_seed: RngSeed::Fixed(35),
        failure_persistence: None,
        ..ProptestConfig::default()
    })]

    #[test]
    fn an_edit_writes_the_same_bytes_as_joining_the_edited_parts(
        sample in sample(), changes in changes(),
    ) {
        let original = Transport::decode(sample.text().into()).unwrap();
        let edited = String::from_utf8(edited(&original, &changes).to_vec()).unwrap();
        prop_assert_eq!(edited, joined(&sample, &changes));
    }

    #[test]
    fn an_edit_does_what_changing_the_parsed_tree_does(sample in sample(), changes in changes()) {
        let text = sample.text();
        let original = Transport::decode(text.clone().into()).unwrap();
        let edited = edited(&original, &changes);
        let tree: Value = serde_json::from_slice(&edited).unwrap();
        prop_assert_eq!(tree, model(&text, original.version(), &changes));
        prop_assert!(Transport::decode(edited).is_ok());
    }

    #[test]
    fn an_edit_that_is_undone_gives_the_same_bytes(sample in sample(), federation in federation()) {
        let original = Transport::decode(sample.text().into()).unwrap();
        // The edits of this test cannot restore a `federation` object, nor a reply subject that is
        // null, empty or written with escapes.
        prop_assume!(original.edit().reply_to(original.reply_to()).federation(None).finish() == original.payload());
        let there = original.edit().reply_to(Some("choria.federation.eu.collective"));
        let there = Transport::decode(there.federation(Some(&federation)).finish()).unwrap();
        prop_assert_ne!(there.payload(), original.payload());
        let back = there.edit().reply_to(original.reply_to()).federation(None).finish();
        prop_assert_eq!(&back, original.payload());
    }
}

#[test]
fn the_way_there_and_back_gives_every_recorded_message_again() {
    for message in common::transports() {
        let original = message.transport();
        let federation = Federation {
            request: "4cfb6f9893c94b78bb869e7c9026da94".into(),
            reply_to: "antiphon.eu.x".into(),
            targets: Vec::new(),
        };
        let there = original.edit().reply_to(Some("choria.federation.eu.collective"));
        let there = Transport::decode(there.federation(Some(&federation)).finish()).unwrap();
        assert_eq!(there.federation(), Some(&federation));
        assert_eq!(there.data(), original.data());
        let back = there.edit().reply_to(original.reply_to()).federation(original.federation());
        assert_eq!(back.finish(), message.payload);
    }
}

#[test]
fn a_payload_that_no_one_else_holds_is_shortened_in_place() {
    for message in common::transports() {
        let original = message.transport();
        let federation = Federation { request: "1".into(), ..Federation::default() };
        let with = original.edit().federation(Some(&federation)).finish();
        let copied = Transport::decode(with.clone()).unwrap().without_federation();
        let place = with.as_ptr();
        assert_ne!(copied.as_ptr(), place, "the test holds the payload too");
        let shortened = Transport::decode(with).unwrap().without_federation();
        assert_eq!(shortened.as_ptr(), place);
        assert_eq!(shortened, copied);
        assert_eq!(shortened, original.edit().federation(None).finish());
    }
}

#[test]
fn an_edit_that_asks_for_nothing_shares_the_payload() {
    let message = common::transports().remove(0);
    let transport = message.transport();
    assert_eq!(transport.edit().finish().as_ptr(), message.payload.as_ptr());
}

#[test]
fn commas_are_right_whatever_is_removed() {
    let edited = |headers: &str| {
        let text = format!(r#"{{"protocol":"choria:transport:1","data":"","headers":{headers}}}"#);
        let transport = Transport::decode(text.into()).unwrap();
        let edited = transport.edit().reply_to(None).federation(None).finish();
        let without = Transport::decode(edited.clone()).unwrap().without_federation();
        assert_eq!(without, edited);
        let text = String::from_utf8(edited.to_vec()).unwrap();
        text.split_once("headers\":").unwrap().1.strip_suffix('}').unwrap().to_owned()
    };
    let (r, f) = (r#""reply-to": "x""#, r#""federation" :{}"#);
    for (headers, expected) in [
        (format!("{{{r}}}"), "{}"),
        (format!("{{ {r} , {f} }}"), "{  }"),
        (format!("{{{r},{f},\"a\":1}}"), "{\"a\":1}"),
        (format!("{{\"a\":1,{r},{f}}}"), "{\"a\":1}"),
        (format!("{{{r},\"a\":1,{f}}}"), "{\"a\":1}"),
        (format!("{{{r}, \"a\":1 , {f}, \"b\":2 }}"), "{\"a\":1, \"b\":2 }"),
        (format!("{{\"a\":1 , {f} , \"b\":2}}"), "{\"a\":1 , \"b\":2}"),
    ] {
        assert_eq!(edited(&headers), expected, "{headers}");
    }
}
