//! The fuzz targets: one for each place where bytes from another program, or from a file, are read.
//!
//! A target panics if the code panics or breaks an invariant, or if it needs time or memory out of
//! proportion to its input. `make fuzz` gives the targets to libFuzzer, and the test of this crate
//! runs them on their seeds and on mutations of these.

#![allow(clippy::unwrap_used, reason = "a target fails by panicking")]

mod broker;
mod buckets;
mod links;
mod messages;
mod meter;
mod nodes;
mod regions;
mod stored;

use std::path::Path;

pub use meter::Meter;

/// A fuzz target.
#[derive(Clone, Copy, Debug)]
pub struct Target {
    /// Its name in `make fuzz`.
    pub name: &'static str,
    /// The function that reads one input. It returns true if the input was valid.
    pub run: fn(&[u8], Meter) -> bool,
    /// The function that returns the inputs from which mutations start.
    pub seeds: fn() -> Vec<Vec<u8>>,
}

/// All targets.
pub const TARGETS: &[Target] = &[
    Target { name: "wire_transport", run: messages::transport, seeds: messages::seeds },
    Target { name: "wire_request", run: messages::request, seeds: messages::seeds },
    Target { name: "wire_reply", run: messages::reply, seeds: messages::seeds },
    Target { name: "wire_subject", run: messages::subject, seeds: messages::subjects },
    Target { name: "proto_data", run: links::data, seeds: links::data_seeds },
    Target { name: "proto_control", run: links::control, seeds: links::control_seeds },
    Target { name: "proto_statement", run: links::statement, seeds: links::statement_seeds },
    Target { name: "region_list", run: regions::list, seeds: regions::list_seeds },
    Target { name: "bucket_message", run: buckets::message, seeds: buckets::message_seeds },
    Target { name: "registration", run: nodes::registration, seeds: nodes::registration_seeds },
    Target { name: "events", run: nodes::event, seeds: nodes::event_seeds },
    Target { name: "nats_decoder", run: broker::stream, seeds: broker::stream_seeds },
    Target { name: "monitoring", run: broker::pages, seeds: broker::page_seeds },
    Target { name: "stored_recording", run: stored::recording, seeds: stored::recording_seeds },
    Target { name: "stored_journal", run: stored::journal, seeds: stored::journal_seeds },
    Target { name: "stored_audit_log", run: stored::audit_log, seeds: stored::audit_log_seeds },
    Target { name: "stored_node_list", run: stored::node_list, seeds: stored::node_list_seeds },
    Target { name: "stored_state", run: stored::state, seeds: stored::state_seeds },
    Target { name: "stored_report", run: stored::report, seeds: stored::report_seeds },
];

/// Reads a file of the source tree.
fn source(path: &str) -> Vec<u8> {
    let path = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../..").join(path);
    std::fs::read(&path).unwrap_or_else(|error| panic!("{}: {error}", path.display()))
}

/// Reads the files in a folder of the source tree whose names begin with `prefix`, ordered by name.
fn sources(folder: &str, prefix: &str) -> Vec<Vec<u8>> {
    let entries = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../..").join(folder).read_dir();
    let names = entries.unwrap().map(|entry| entry.unwrap().file_name().into_string().unwrap());
    let mut names: Vec<_> = names.filter(|name| name.starts_with(prefix)).collect();
    names.sort();
    names.iter().map(|name| source(&format!("{folder}/{name}"))).collect()
}
