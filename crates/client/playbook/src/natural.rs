//! The natural order of names: numbers in them count by value.

use std::cmp::Ordering;

/// Compares two names, so that `rack9` comes before `rack10`.
pub(crate) fn compare(name: &str, other: &str) -> Ordering {
    // Names that differ only in leading zeros have the same parts.
    parts(name).cmp(parts(other)).then_with(|| name.cmp(other))
}

#[derive(PartialEq, Eq, PartialOrd, Ord)]
enum Part<'t> {
    /// The length and the digits of a number without leading zeros. A longer number is larger.
    Number(usize, &'t [u8]),
    Text(&'t [u8]),
}

fn parts(text: &str) -> impl Iterator<Item = Part<'_>> {
    let parts = text.as_bytes().chunk_by(|a, b| a.is_ascii_digit() == b.is_ascii_digit());
    parts.map(|part| {
        if !part.first().is_some_and(u8::is_ascii_digit) {
            return Part::Text(part);
        }
        let zeros = part.iter().take_while(|digit| **digit == b'0').count();
        let digits = part.get(zeros..).unwrap_or_default();
        Part::Number(digits.len(), digits)
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn numbers_in_names_count_by_value() {
        let ordered = ["", "2", "10", "a1b10", "a02b9", "a2b9", "a10", "rack 9", "rack 10", "row"];
        for (at, smaller) in ordered.iter().enumerate() {
            assert_eq!(compare(smaller, smaller), Ordering::Equal, "{smaller}");
            for larger in ordered.iter().skip(at + 1) {
                assert_eq!(compare(smaller, larger), Ordering::Less, "{smaller} < {larger}");
                assert_eq!(compare(larger, smaller), Ordering::Greater, "{larger} > {smaller}");
            }
        }
    }
}
