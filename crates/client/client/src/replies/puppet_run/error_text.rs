//! Shortens an error in Puppet's log, so that it fits a row and is the same on all nodes that have it.

use std::sync::LazyLock;

use antiphon_puppet::LogLine;
use regex::Regex;

use crate::text::{cut, message_line};

/// The text that replaces the name of the node itself.
const NODE: &str = "NODE";
/// Limit on the characters of an error. A longer one is cut.
const CHARACTERS_MAX: usize = 1000;
/// The words with which Puppet wraps an error in a manifest, from the outside in.
const COMPILE_ERROR: [&str; 2] = [
    "Could not retrieve catalog from remote server: Error 500 on SERVER: Server Error: ",
    "Evaluation Error: ",
];

/// Returns an error with the resource that it concerns, such as `Exec[migrate]: …`.
pub(super) fn describe(error: &LogLine<'_>, node: &str) -> String {
    let message = error.message;
    let unwrapped = COMPILE_ERROR
        .iter()
        .fold(message, |message, wrapper| message.strip_prefix(wrapper).unwrap_or(message));
    // The server appends the name in the node's certificate, which need not be its name in Choria.
    let is_name = |name: &str| !name.trim_end().contains(char::is_whitespace);
    let message = match unwrapped.rsplit_once(" on node ") {
        Some((error, name)) if unwrapped != message && is_name(name) => error,
        Some(_) | None => unwrapped,
    };
    match error.resource().filter(|resource| !message.contains(resource)) {
        Some(resource) => without_node(&format!("{resource}: {message}"), node),
        None => without_node(message, node),
    }
}

/// Replaces the date, process id and random part that Ruby adds to the name of a temporary file. Puppet
/// quotes such a name whenever it fails to write or to validate a file.
pub(super) fn without_temporary_names(error: &str) -> String {
    static SUFFIX: LazyLock<Regex> = LazyLock::new(|| {
        Regex::new("20[0-9]{6}-[0-9]+-[0-9a-z]+").expect("the expression is valid")
    });
    SUFFIX.replace_all(error, "*").into_owned()
}

/// Returns a message on one line, with a placeholder for the name of the node that it comes from.
pub(crate) fn without_node(message: &str, node: &str) -> String {
    // A name without a digit, such as `nginx` or `puppet`, is more likely to be an ordinary word.
    let is_distinct = |name: &&str| name.contains(|c: char| c == '.' || c.is_ascii_digit());
    let host = node.split('.').next().filter(|host| host.contains(char::is_alphabetic));
    let names = [Some(node), host].into_iter().flatten().filter(is_distinct);
    let replaced = names.fold(message.to_owned(), |message, name| replace_word(&message, name));
    one_line(&replaced)
}

pub(super) fn one_line(text: &str) -> String {
    cut(message_line(text).trim(), CHARACTERS_MAX)
}

/// Replaces a name wherever it is not part of a longer word, so that `web1` leaves `web12` alone.
fn replace_word(text: &str, name: &str) -> String {
    let mut replaced = String::new();
    let mut pieces = text.split(name).peekable();
    while let Some(before) = pieces.next() {
        replaced.push_str(before);
        if let Some(after) = pieces.peek() {
            let is_in_word = replaced.ends_with(char::is_alphanumeric)
                || after.starts_with(char::is_alphanumeric);
            replaced.push_str(if is_in_word { name } else { NODE });
        }
    }
    replaced
}

#[cfg(test)]
mod tests {
    use super::*;

    fn describe(source: &str, message: &str, node: &str) -> String {
        super::describe(&LogLine { level: "err", source, message }, node)
    }

    #[test]
    fn compile_error_loses_its_wrappers_and_the_name_of_the_certificate() {
        let message = "Could not retrieve catalog from remote server: Error 500 on SERVER: Server Error: \
                       Evaluation Error: Unknown variable: 'prot' (line: 7) on node other.example.net";
        assert_eq!(describe("Puppet", message, "web1"), "Unknown variable: 'prot' (line: 7)");
    }

    #[test]
    fn error_of_a_resource_names_it() {
        let source = "/Stage[main]/Web/File[/etc/a[1]/b]/ensure";
        assert_eq!(describe(source, "no\nspace", "web1"), "File[/etc/a[1]/b]: no space");
        assert_eq!(describe("/Service[a]", "Service[a] is down", "web1"), "Service[a] is down");
    }

    #[test]
    fn own_name_is_replaced_unless_it_may_be_another_word() {
        let message = "no /ssl/web1.example.net.pem for web1 or web12";
        assert_eq!(without_node(message, "web1.example.net"), "no /ssl/NODE.pem for NODE or web12");
        assert_eq!(without_node("nginx failed", "nginx.example.net"), "nginx failed");
        assert_eq!(without_node("exit code 10", "10.0.0.1"), "exit code 10");
    }
}
