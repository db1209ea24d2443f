//! The lasting parts of registration data: everything but facts that change all the time.

use sha2::{Digest as _, Sha256};

use crate::fault::{DecodeError, Layer};
use crate::json::Scanner;

/// The indentation of the members of a fact in YAML files that Facter writes.
const INDENTATION: usize = 2;
/// Least average length of the lines of a text that is read line by line, in bytes. Each line costs
/// as much as dozens of bytes.
const LINE_BYTES_MIN: usize = 6;

/// The directories in which mounts come and go with logins and containers.
const PASSING_MOUNTS: [&str; 5] =
    ["/run/", "/var/lib/docker/", "/var/lib/containers/", "/var/lib/kubelet/", "/var/run/"];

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
            "memoryfree",
            "memoryfree_mb",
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
        "usage" => &["available", "available_bytes", "capacity", "used", "used_bytes"],
        _ => &[],
    }
}

/// Returns true if a member of an object changes by itself.
fn is_changing(object: &str, key: &str) -> bool {
    changing_in(object).contains(&key)
        || (object == "mountpoints" && PASSING_MOUNTS.iter().any(|start| key.starts_with(start)))
}

/// Returns the kind of a member, if some of its own members change by themselves. No kind contains
/// itself, which limits the nesting.
fn part_of(object: &str, key: &str) -> Option<&'static str> {
    match (object, key) {
        ("inventory", "facts") => Some("facts"),
        ("facts", "processors") => Some("processors"),
        ("facts", "memory") => Some("memory"),
        ("facts", "mountpoints") => Some("mountpoints"),
        ("memory" | "mountpoints", _) => Some("usage"),
        _ => None,
    }
}

fn digest_members(object: &str, text: &str, digest: &mut Sha256) -> Result<(), DecodeError> {
    for member in Scanner::new(Layer::Body, text).list_members()? {
        if is_changing(object, member.key) {
            continue;
        }
        digest.update(member.key);
        let value = member.value.of(text);
        if let Some(part) = part_of(object, member.key).filter(|_| value.starts_with('{')) {
            digest_members(part, value, digest)?;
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
    let (mut fact, mut member, mut detail) = ("", "", "");
    for line in text.lines() {
        let content = line.trim_start();
        let key = content.split(':').next().unwrap_or_default().trim_matches(['"', '\'']);
        match line.len() - content.len() {
            // A list has the indentation of its key.
            0 if !content.starts_with('-') => (fact, member, detail) = (key, "", ""),
            INDENTATION => (member, detail) = (key, ""),
            depth if depth == 2 * INDENTATION => detail = key,
            _ => {}
        }
        let is_detail_changing =
            || part_of(fact, member).is_some_and(|part| is_changing(part, detail));
        if !is_changing("facts", fact) && !is_changing(fact, member) && !is_detail_changing() {
            digest.update(line);
            digest.update("\n");
        }
    }
}
