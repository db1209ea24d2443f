//! The lasting parts of registration data: everything but facts that change all the time.

use sha2::{Digest as _, Sha256};

use crate::fault::{DecodeError, Layer};
use crate::json::Scanner;

/// The indentation of the members of a fact in YAML files that Facter writes.
const INDENTATION: usize = 2;
/// Least average length of the lines of a text that is read line by line, in bytes. Each line costs
/// as much as dozens of bytes.
const LINE_BYTES_MIN: usize = 6;

/// Adds the members of an inventory.
pub(super) fn digest_inventory(text: &str, digest: &mut Sha256) -> Result<(), DecodeError> {
    digest_members("inventory", text, digest)
}

/// Adds a file, which may contain the node's facts as JSON or YAML.
pub(super) fn digest_file(text: &str, digest: &mut Sha256) {
    let is_object = text.trim_start().starts_with('{');
    if !is_object || digest_members("facts", text, digest).is_err() {
        digest_lines(text, digest);
    }
}

/// Returns the members of an object that change all the time. Facts have their names in Facter 3
/// and 4.
fn changing_in(object: &str) -> &'static [&'static str] {
    match object {
        // The counters of Choria's server.
        "inventory" => &["status"],
        "facts" => &[
            "load_averages",
            "memory",
            "memoryfree",
            "memoryfree_mb",
            "mountpoints",
            "swapfree",
            "swapfree_mb",
            "system_uptime",
            "uptime",
            "uptime_days",
            "uptime_hours",
            "uptime_seconds",
        ],
        // The current frequency, which depends on the load.
        "processors" => &["speed"],
        _ => &[],
    }
}

fn digest_members(object: &str, text: &str, digest: &mut Sha256) -> Result<(), DecodeError> {
    for member in Scanner::new(Layer::Body, text).list_members()? {
        if changing_in(object).contains(&member.key) {
            continue;
        }
        digest.update(member.key);
        let value = member.value.of(text);
        let is_part =
            matches!((object, member.key), ("inventory", "facts") | ("facts", "processors"));
        if is_part && value.starts_with('{') {
            digest_members(member.key, value, digest)?;
        } else {
            digest.update(value);
        }
    }
    Ok(())
}

/// Adds the lines of a text. If it is YAML with a fact for each key, leaves out those that change all
/// the time.
fn digest_lines(text: &str, digest: &mut Sha256) {
    if memchr::memchr_iter(b'\n', text.as_bytes()).count() > text.len() / LINE_BYTES_MIN {
        return digest.update(text);
    }
    let (mut fact, mut member) = ("", "");
    for line in text.lines() {
        let content = line.trim_start();
        let key = content.split(':').next().unwrap_or_default().trim_matches(['"', '\'']);
        match line.len() - content.len() {
            // A list has the indentation of its key.
            0 if !content.starts_with('-') => (fact, member) = (key, ""),
            INDENTATION => member = key,
            _ => {}
        }
        if !changing_in("facts").contains(&fact) && !changing_in(fact).contains(&member) {
            digest.update(line);
            digest.update("\n");
        }
    }
}
