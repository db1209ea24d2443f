//! The order of values: numbers by size, versions part by part, and other texts by their characters.

use std::cmp::Ordering;

use serde_json::Number;

/// Compares a JSON number with a text. Returns `None` if the text is not a number.
pub(super) fn numbers(found: &Number, wanted: &str) -> Option<Ordering> {
    match (found.as_i128(), wanted.parse::<i128>()) {
        (Some(found), Ok(wanted)) => Some(found.cmp(&wanted)),
        _ => found.as_f64()?.partial_cmp(&wanted.parse().ok()?),
    }
}

/// Compares two texts: as integers or versions if both look like one.
pub(super) fn texts(found: &str, wanted: &str) -> Ordering {
    if let (Ok(found), Ok(wanted)) = (found.parse::<i128>(), wanted.parse()) {
        return found.cmp(&wanted);
    }
    match (version(found), version(wanted)) {
        (Some(found), Some(wanted)) => found.cmp(&wanted),
        _ => found.cmp(wanted),
    }
}

/// A part of a version. The order of the variants is the order of versions: `1.0~rc1` and `1.0-rc1`
/// come before `1.0`, and `1.0-2`, `1.0a` and `1.0.1` after it, in this order.
#[derive(Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Part<'t> {
    /// The start of the name of a preliminary version, such as `-beta`.
    Preliminary,
    End,
    /// The revision of a package, such as `-2`.
    Revision,
    Letters(&'t str),
    /// A number without leading zeros. A longer number is larger.
    Number(usize, &'t str),
}

/// Splits a version into its parts. Returns `None` if the text does not look like a version: it must
/// begin with a digit, after an optional `v`, and have no white space.
///
/// An epoch (`1:2.3`) comes first. It counts more than everything else, and is 0 if it is missing.
fn version(text: &str) -> Option<Vec<Part<'_>>> {
    let text = text.strip_prefix('v').unwrap_or(text);
    if !text.starts_with(|first: char| first.is_ascii_digit()) || text.contains(char::is_whitespace)
    {
        return None;
    }
    let (epoch, mut rest) = text.split_once(':').unwrap_or(("0", text));
    let mut parts = vec![number(epoch)];
    while let Some(first) = rest.chars().next() {
        let is_digit = |c: char| c.is_ascii_digit();
        let end = match first {
            _ if is_digit(first) => rest.find(|c| !is_digit(c)),
            _ if first.is_alphabetic() => rest.find(|c: char| !c.is_alphabetic()),
            _ => Some(first.len_utf8()),
        };
        let (part, after) = rest.split_at(end.unwrap_or(rest.len()));
        match first {
            _ if is_digit(first) => parts.push(number(part)),
            _ if first.is_alphabetic() => parts.push(Part::Letters(part)),
            '~' => parts.push(Part::Preliminary),
            '-' if after.starts_with(char::is_alphabetic) => parts.push(Part::Preliminary),
            '-' => parts.push(Part::Revision),
            _ => {}
        }
        rest = after;
    }
    parts.push(Part::End);
    Some(parts)
}

fn number(digits: &str) -> Part<'_> {
    let digits = digits.trim_start_matches('0');
    Part::Number(digits.len(), digits)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn versions_are_ordered_as_by_package_managers() {
        let ordered = [
            "1.0~rc1", "1.0", "1.0-1", "1.0-2", "1.0a", "1.0.1", "1.9", "1.10", "v1.10.2",
            "1.010.3", "2.0-beta", "2.0", "10", "1:0.5",
        ];
        for (at, smaller) in ordered.iter().enumerate() {
            assert_eq!(texts(smaller, smaller), Ordering::Equal, "{smaller}");
            for larger in ordered.iter().skip(at + 1) {
                assert_eq!(texts(smaller, larger), Ordering::Less, "{smaller} < {larger}");
                assert_eq!(texts(larger, smaller), Ordering::Greater, "{larger} > {smaller}");
            }
        }
    }

    #[test]
    fn other_texts_are_ordered_by_their_characters() {
        assert_eq!(texts("beta", "alpha"), Ordering::Greater);
        assert_eq!(texts("10 files", "9 files"), Ordering::Less);
        assert_eq!(texts("-10", "9"), Ordering::Less);
    }

    #[test]
    fn numbers_are_compared_exactly() {
        let number = |text: &str| serde_json::from_str::<Number>(text).unwrap();
        assert_eq!(numbers(&number("0.5"), "0.25"), Some(Ordering::Greater));
        assert_eq!(
            numbers(&number("9007199254740993"), "9007199254740992"),
            Some(Ordering::Greater)
        );
        assert_eq!(numbers(&number("5"), "5.0"), Some(Ordering::Equal));
        assert_eq!(numbers(&number("5"), "five"), None);
    }
}
