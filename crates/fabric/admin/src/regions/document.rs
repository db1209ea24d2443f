//! Finds a request or a list in a text that has passed through a terminal or a mail.

use super::ListError;

/// Characters that mail programs and word processors put in place of quotes, spaces and hyphens.
const TYPOGRAPHIC: [char; 6] =
    ['\u{201c}', '\u{201d}', '\u{201e}', '\u{a0}', '\u{2013}', '\u{2014}'];

/// Calls `read` with the JSON document in a text, without the text around it. If that fails and the
/// document shows signs of damage, the error names them.
pub(super) fn read<T>(
    text: &str,
    read: impl FnOnce(&str) -> Result<T, ListError>,
) -> Result<T, ListError> {
    let begin = start(text).unwrap_or(0);
    let (before, rest) = text.split_at(begin);
    let mut values = serde_json::Deserializer::from_str(rest).into_iter::<serde::de::IgnoredAny>();
    let is_whole = values.next().is_some_and(|value| value.is_ok());
    let (document, after) = rest.split_at(if is_whole { values.byte_offset() } else { rest.len() });
    if start(after).is_some() {
        return Err(ListError::Invalid("contains more than one document".to_owned()));
    }
    // Empty lines keep the numbers of the lines in error messages right.
    let document = "\n".repeat(before.matches('\n').count()) + document;
    read(&document).map_err(|error| match damage(&document) {
        Some(damage) => ListError::Invalid(format!(
            "{error}; {damage} by a terminal or a mail program: copy the file itself, or send it as \
             an attachment"
        )),
        None => error,
    })
}

/// Returns the position of the first brace that a key follows, or the end of its line.
fn start(text: &str) -> Option<usize> {
    let is_start = |(at, _): &(usize, &str)| {
        let rest = text.get(at + 1..).unwrap_or_default().trim_start_matches([' ', '\t']);
        rest.starts_with(['"', '\r', '\n'])
    };
    text.match_indices('{').find(is_start).map(|(at, _)| at)
}

fn damage(document: &str) -> Option<String> {
    let lines = || (1..).zip(document.trim_end().lines());
    if let Some((number, _)) = lines().find(|(_, line)| line.contains(TYPOGRAPHIC)) {
        return Some(format!("characters in line {number} were replaced"));
    }
    if let Some((number, _)) = lines().find(|(_, line)| line.starts_with("> ")) {
        return Some(format!("line {number} was quoted"));
    }
    let is_open =
        |line: &str| line.replace("\\\\", "").replace("\\\"", "").matches('"').count() % 2 == 1;
    let (number, _) = lines().find(|(_, line)| is_open(line))?;
    // An open text in the last line shows a file that was cut off.
    (number < lines().count()).then(|| format!("line {number} was wrapped"))
}
