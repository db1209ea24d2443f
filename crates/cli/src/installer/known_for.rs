//! The time for which the region knows an absent node.

use std::time::Duration;

use antiphon_gateway::config;
use toml_edit::{DocumentMut, value};

use super::document::set_in;

/// Parses the value of the option.
pub(super) fn parse(text: &str) -> Result<Duration, String> {
    config::known_for(humantime::parse_duration(text).map_err(|error| error.to_string())?)
}

/// Returns the time as the configuration file has it.
pub(super) fn text(time: Duration) -> String {
    humantime::format_duration(time).to_string()
}

pub(super) fn set(document: &mut DocumentMut, time: Duration) {
    set_in(document, "nodes", "known_for", &value(text(time)));
}
