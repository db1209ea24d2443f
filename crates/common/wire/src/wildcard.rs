//! Patterns for the names of regions, hosts, callers and agents.

/// Returns true if a pattern matches the whole text. Each `*` matches any number of characters, or
/// none. Case matters. The time is bounded by the product of both lengths.
#[must_use]
pub fn matches(pattern: &str, text: &str) -> bool {
    let mut parts = pattern.split('*');
    let first = parts.next().unwrap_or_default();
    let Some(mut rest) = text.strip_prefix(first) else { return false };
    let Some(last) = parts.next_back() else { return rest.is_empty() };
    for part in parts {
        // The earliest match leaves the most text for the other parts.
        let Some((_, after)) = rest.split_once(part) else { return false };
        rest = after;
    }
    rest.ends_with(last)
}

/// Returns true if a pattern [`matches()`] the text, whatever the case of their ASCII letters.
#[must_use]
pub fn matches_ignoring_case(pattern: &str, text: &str) -> bool {
    if !pattern.contains('*') {
        return pattern.eq_ignore_ascii_case(text);
    }
    matches(&pattern.to_ascii_lowercase(), &text.to_ascii_lowercase())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parts_of_a_pattern_match_in_order_and_do_not_overlap() {
        for pattern in ["us-1", "*", "u*1", "*s*", "us-1*", "u**-*"] {
            assert!(matches(pattern, "us-1"), "{pattern}");
        }
        for pattern in ["", "us", "U*", "us-*-1", "*1*1", "*s*u*"] {
            assert!(!matches(pattern, "us-1"), "{pattern}");
        }
    }

    #[test]
    fn case_can_be_ignored() {
        assert!(matches_ignoring_case("U*1", "uS-1"));
        assert!(matches_ignoring_case("Us-1", "uS-1"));
        assert!(!matches_ignoring_case("Us", "uS-1"));
    }
}
