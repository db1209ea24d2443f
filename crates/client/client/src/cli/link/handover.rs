//! Hands the nodes to Choria's program, which gets them from an external discovery. `--nodes` would
//! refuse all names if one has an underscore.
//!
//! Choria runs this program for it, and the nodes travel in Choria's options for it. Files and
//! descriptors would not pass a script that closes descriptors or changes the user. Choria reports what
//! it is looking for, so a filter that such a script has added is noticed.

use std::collections::{BTreeMap, BTreeSet};
use std::ffi::OsString;
use std::fs;
use std::io::{self, Read as _, Write as _};
use std::os::fd::{AsRawFd as _, OwnedFd};
use std::os::unix::fs::MetadataExt as _;
use std::path::Path;
use std::process::{Command, ExitCode};

use antiphon_wire::{Cluster, Collective, Filter, Identity};
use data_encoding::BASE64URL_NOPAD;
use flate2::Compression;
use flate2::read::DeflateDecoder;
use flate2::write::DeflateEncoder;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use super::error::LinkError;
use super::line::Line;
use super::program::Choria;
use crate::discovery::{EXTERNAL_REPLY, EXTERNAL_REQUEST, external_filter};
use crate::text::message_line;

/// The options that would override the given nodes, or that Choria accepts only once.
const REPLACED: [&str; 3] = ["select", "dm", "discovery-timeout"];

/// The time that Choria allows for fetching the nodes. The usual 2 s are too few on a busy machine.
/// But if a script adds `-S`, Choria broadcasts instead, and then listens for all this time.
const FETCH_SECONDS: &str = "10";

/// The class that takes the place of `-S`, which would make Choria broadcast. No node has it. So if a
/// script makes Choria broadcast all the same, no node acts that the expression excludes.
const EXPRESSION_CLASS: &str = "antiphon_has_evaluated_the_expression";

/// The start of the names of the options that carry the handover.
const PART_PREFIX: &str = "antiphon";

/// The size of one such option. Linux limits each argument to 128 KiB.
const PART_BYTES: usize = 60_000;

/// The maximum size of an unpacked handover. The names of a million nodes need less.
const UNPACKED_BYTES_MAX: u64 = 64 << 20;

/// A search, and its result.
pub(super) struct Discovery {
    pub(super) collective: Collective,
    pub(super) federations: Vec<Cluster>,
    pub(super) filter: Filter,
    pub(super) nodes: Vec<Identity>,
}

/// The arguments for Choria's program.
pub(super) struct Arguments {
    pub(super) words: Vec<OsString>,
    /// A copy of standard error, which must stay open until the program has started.
    _messages: Option<OwnedFd>,
}

/// The message from the link to the external discovery.
#[derive(Serialize, Deserialize)]
struct Handover {
    /// The `choria` that the link has started.
    program: String,
    selection: Selection,
    messages: Option<Descriptor>,
    nodes: Vec<String>,
}

/// The parts of Choria's request to an external discovery that select nodes.
#[derive(Serialize, Deserialize)]
struct Selection {
    collective: String,
    federations: Option<BTreeSet<String>>,
    filter: BTreeMap<String, Option<Vec<Value>>>,
}

#[derive(Deserialize)]
struct Request {
    #[serde(flatten)]
    selection: Selection,
    options: Option<BTreeMap<String, String>>,
}

/// An inherited file descriptor, and the file that it must still refer to.
#[derive(PartialEq, Serialize, Deserialize)]
struct Descriptor {
    number: i32,
    device: u64,
    inode: u64,
}

impl Discovery {
    /// Returns the arguments with which Choria runs a command on exactly these nodes, even if there
    /// are none. `messages` is a copy of standard error.
    pub(super) fn arguments(
        mut self,
        line: &Line,
        choria: &Choria,
        messages: Option<OwnedFd>,
    ) -> Result<Arguments, LinkError> {
        let mut added = vec![
            ("dm", "external".to_owned()),
            ("do", format!("command={}", own_command().map_err(LinkError::Handover)?)),
        ];
        // Choria refuses this option if it comes twice.
        if !choria.adds_option("discovery-timeout") {
            added.push(("discovery-timeout", FETCH_SECONDS.to_owned()));
        }
        if !std::mem::take(&mut self.filter.compound).is_empty() {
            self.filter.class.push(EXPRESSION_CLASS.to_owned());
            added.push(("wc", EXPRESSION_CLASS.to_owned()));
        }
        let filter = serde_json::from_value(external_filter(&self.filter));
        let handover = Handover {
            program: choria.program.display().to_string(),
            selection: Selection {
                collective: self.collective.to_string(),
                federations: Some(self.federations.iter().map(ToString::to_string).collect()),
                filter: filter.expect("a filter is an object of lists"),
            },
            messages: messages.as_ref().and_then(|copy| Descriptor::of(copy.as_raw_fd())),
            nodes: self.nodes.iter().map(ToString::to_string).collect(),
        };
        let packed = handover.pack().map_err(LinkError::Handover)?;
        for (index, part) in packed.as_bytes().chunks(PART_BYTES).enumerate() {
            added.push(("do", format!("{PART_PREFIX}{index}={}", String::from_utf8_lossy(part))));
        }
        Ok(Arguments { words: line.words(&REPLACED, &added), _messages: messages })
    }
}

/// Returns the path of this program, quoted as Choria expects it.
fn own_command() -> io::Result<String> {
    let program = std::env::current_exe()?;
    let path = program.to_str().and_then(|path| shlex::try_quote(path).ok());
    let path =
        path.ok_or_else(|| io::Error::other(format!("{} is not UTF-8", program.display())))?;
    Ok(path.into_owned())
}

/// Answers Choria, if these are the arguments with which it calls an external discovery. Returns `None`
/// for any other command line. The arguments are those after the program's name.
pub fn answer_choria(arguments: &[OsString]) -> Option<ExitCode> {
    let [request, reply, protocol] = arguments else { return None };
    if protocol != EXTERNAL_REQUEST {
        return None;
    }
    let answer = match nodes_for(Path::new(request)) {
        Ok(nodes) => json!({"protocol": EXTERNAL_REPLY, "nodes": nodes}),
        Err(error) => json!({"protocol": EXTERNAL_REPLY, "error": error}),
    };
    let written = fs::write(reply, answer.to_string());
    Some(if written.is_ok() { ExitCode::SUCCESS } else { ExitCode::FAILURE })
}

/// Returns the nodes that the link has found, if Choria is looking for the same ones.
fn nodes_for(request: &Path) -> Result<Vec<String>, String> {
    let read = || -> io::Result<(Selection, Handover)> {
        let Request { selection, options } = serde_json::from_slice(&fs::read(request)?)?;
        Ok((selection, Handover::unpack(&options.unwrap_or_default())?))
    };
    let (wanted, handover) = read().map_err(|error| {
        format!("antiphon: cannot read the nodes from the choria wrapper: {error}")
    })?;
    let Some(difference) = wanted.difference_from(&handover.selection) else {
        return Ok(handover.nodes);
    };
    let message = message_line(&format!(
        "antiphon: {} looks for other nodes than the choria wrapper has found, so no action was sent: {difference}; \
         if a script adds options, give them in the command too",
        handover.program
    ));
    if let Some(messages) = handover.messages {
        messages.write_line(&message);
    }
    Err(message)
}

impl Handover {
    fn pack(&self) -> io::Result<String> {
        let mut packer = DeflateEncoder::new(Vec::new(), Compression::default());
        packer.write_all(&serde_json::to_vec(self)?)?;
        Ok(BASE64URL_NOPAD.encode(&packer.finish()?))
    }

    fn unpack(options: &BTreeMap<String, String>) -> io::Result<Self> {
        let parts = (0_usize..).map_while(|index| options.get(&format!("{PART_PREFIX}{index}")));
        let text: String = parts.map(String::as_str).collect();
        if text.is_empty() {
            return Err(io::Error::other(
                "only the choria wrapper can use Antiphon as an external discovery",
            ));
        }
        let packed = BASE64URL_NOPAD.decode(text.as_bytes()).map_err(io::Error::other)?;
        let mut bytes = Vec::new();
        DeflateDecoder::new(packed.as_slice()).take(UNPACKED_BYTES_MAX).read_to_end(&mut bytes)?;
        Ok(serde_json::from_slice(&bytes)?)
    }
}

impl Selection {
    /// Describes how this selection differs from that of the link. Order and repetition do not count.
    fn difference_from(&self, searched: &Self) -> Option<String> {
        let (wanted, searched) = (self.conditions(), searched.conditions());
        let added = wanted.difference(&searched).map(|condition| format!("it adds {condition}"));
        let lost = searched.difference(&wanted).map(|condition| format!("it lacks {condition}"));
        let differences: Vec<_> = added.chain(lost).collect();
        (!differences.is_empty()).then(|| differences.join(", "))
    }

    fn conditions(&self) -> BTreeSet<String> {
        let mut conditions = BTreeSet::from([format!("the collective {}", self.collective)]);
        let federations = self.federations.iter().flatten();
        conditions.extend(federations.map(|name| format!("the federation {name}")));
        for (kind, values) in &self.filter {
            let values = values.iter().flatten();
            conditions
                .extend(values.map(|value| format!("the {kind} filter {}", condition(value))));
        }
        conditions
    }
}

/// Returns a condition of a filter as people write it.
fn condition(value: &Value) -> String {
    let part = |key| value.get(key).and_then(Value::as_str);
    match (value.as_str(), part("fact"), part("operator"), part("value")) {
        (Some(text), ..) => text.to_owned(),
        (None, Some(fact), Some(operator), Some(value)) => format!("{fact} {operator} {value}"),
        (None, ..) => value.to_string(),
    }
}

impl Descriptor {
    fn of(number: i32) -> Option<Self> {
        let status = fs::metadata(format!("/dev/fd/{number}")).ok()?;
        Some(Self { number, device: status.dev(), inode: status.ino() })
    }

    /// Writes a line, unless a script has closed the descriptor or used its number for another file.
    /// Choria reports the error too, but perhaps only in its log file.
    fn write_line(&self, text: &str) {
        if Self::of(self.number).as_ref() != Some(self) {
            return;
        }
        // Safe Rust can only open the file again, at a position that Choria would then overwrite. The
        // first line feed ends Choria's line about its discovery.
        let script = format!("printf '\\n%s\\n' \"$0\" >&{}", self.number);
        Command::new("/bin/sh").args(["-c", &script, text]).status().ok();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the reply to Choria's request, after `change` has edited it as a script would.
    fn fetched(nodes: &[Identity], change: impl FnOnce(&mut Value)) -> Result<Vec<String>, String> {
        let line =
            Line::parse(["req", "puppet", "disable"].map(Into::into).into()).unwrap().unwrap();
        let discovery = Discovery {
            collective: "mcollective".parse().unwrap(),
            federations: Vec::new(),
            filter: Filter { agent: vec!["puppet".into()], ..Filter::default() },
            nodes: nodes.to_vec(),
        };
        let choria = Choria { program: "/site/choria".into() };
        let words = discovery.arguments(&line, &choria, None).unwrap().words;
        let words = words.iter().map(|word| word.to_str().unwrap());
        assert!(words.clone().map(str::len).sum::<usize>() < 1_000_000);
        let options = words.filter_map(|word| word.strip_prefix("--do=")?.split_once('='));
        let mut request = json!({"collective": "mcollective", "federations": null,
            "filter": {"fact": [], "agent": ["puppet", "puppet"], "identity": null},
            "options": options.collect::<BTreeMap<_, _>>()});
        change(&mut request);
        let file = tempfile::NamedTempFile::new().unwrap();
        fs::write(&file, request.to_string()).unwrap();
        nodes_for(file.path())
    }

    #[test]
    fn large_fleet_fits_into_the_arguments() {
        let name = |index: u32| format!("web_{:08x}.example.net", index.wrapping_mul(0x9e37_79b9));
        let names: Vec<_> = (0..50_000).map(name).collect();
        let nodes: Vec<_> = names.iter().map(|name| name.parse().unwrap()).collect();
        assert_eq!(fetched(&nodes, |_| ()).unwrap(), names);
    }

    #[test]
    fn other_selection_gets_no_nodes() {
        let fact = json!([{"fact": "role", "operator": "==", "value": "web"}]);
        for (place, value, difference) in [
            ("/filter/fact", fact, "it adds the fact filter role == web"),
            ("/filter/agent", json!([]), "it lacks the agent filter puppet"),
            ("/collective", json!("web"), "it adds the collective web"),
            ("/federations", json!(["eu"]), "it adds the federation eu"),
        ] {
            let error = fetched(&[], |request| *request.pointer_mut(place).unwrap() = value);
            let error = error.unwrap_err();
            assert!(error.contains("/site/choria") && error.contains(difference), "{error}");
        }
    }
}
