//! Reads from an invalid command line whether it asks for a JSON result. clap stops at the first mistake.

use std::ffi::OsString;

use antiphon_client::cli::failed_result;
use clap::error::{Error, ErrorKind};

/// The commands whose results select the nodes of the next command in a pipe.
const SELECTING: [&str; 5] = ["req", "find", "ping", "facts", "tasks"];

/// The short options of these commands that take no value, apart from `-j`.
const FLAGS: [char; 3] = ['v', 'n', 'r'];

/// Returns the result to print for a refused command line, if that asks for one in JSON.
pub(crate) fn result_for(error: &Error, typed: &[OsString]) -> Option<String> {
    let words: Vec<_> = typed.iter().skip(1).map(|word| word.to_string_lossy()).collect();
    let words: Vec<&str> = words.iter().map(|word| &**word).collect();
    let first = words.first()?;
    // A mistyped command may have been any of them, and so may one that follows a misplaced option.
    let may_select = SELECTING.contains(first)
        || first.starts_with('-')
        || error.kind() == ErrorKind::InvalidSubcommand;
    if !error.use_stderr() || !may_select || !asks_for_json(&words) {
        return None;
    }
    let text = error.to_string();
    let paragraph = text.trim_start_matches("error: ").lines().take_while(|line| !line.is_empty());
    Some(failed_result(&paragraph.map(str::trim).collect::<Vec<_>>().join(" ")))
}

fn asks_for_json(words: &[&str]) -> bool {
    words.iter().enumerate().any(|(index, word)| {
        let short = word.strip_prefix('-').unwrap_or_default().trim_start_matches(FLAGS);
        let output = word.strip_prefix("--output").or_else(|| short.strip_prefix('o'));
        let format = output.and_then(|rest| match rest {
            "" => words.get(index + 1).copied(),
            _ => Some(rest.trim_start_matches('=')),
        });
        *word == "--json" || short.starts_with('j') || format == Some("json")
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn json_is_recognised_in_every_spelling() {
        let asks = |line: &str| asks_for_json(&line.split(' ').collect::<Vec<_>>());
        for line in ["-j", "--json", "-vj", "-jv", "-o json", "-ojson", "-vo=json", "--output json"]
        {
            assert!(asks(line), "{line}");
        }
        for line in ["json", "-o yaml", "-Ijupiter", "--job json", "--output"] {
            assert!(!asks(line), "{line}");
        }
    }
}
