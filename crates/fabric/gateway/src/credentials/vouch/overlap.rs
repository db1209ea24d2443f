//! Finds patterns of callers that have a name in common.

/// Returns true if at least one text matches both patterns. `*` matches any run of bytes.
pub(crate) fn overlap(pattern: &[u8], other: &[u8]) -> bool {
    // `row[j]` is true if the rest of `pattern` from `i` and the rest of `other` from `j` overlap.
    let mut row: Vec<bool> = Vec::new();
    for i in (0..=pattern.len()).rev() {
        let below = std::mem::replace(&mut row, vec![false; other.len() + 1]);
        let at = |row: &[bool], j: usize| row.get(j).copied().unwrap_or(false);
        for j in (0..=other.len()).rev() {
            let common = match (pattern.get(i), other.get(j)) {
                (None, None) => true,
                // The star ends here, or matches one more byte of the other pattern.
                (Some(b'*'), _) | (_, Some(b'*')) => at(&below, j) || at(&row, j + 1),
                (Some(a), Some(b)) => a == b && at(&below, j + 1),
                (None, Some(_)) | (Some(_), None) => false,
            };
            if let Some(cell) = row.get_mut(j) {
                *cell = common;
            }
        }
    }
    row.first().copied().unwrap_or(false)
}

#[cfg(test)]
mod tests {
    #[test]
    fn patterns_overlap_if_one_text_matches_both() {
        let overlap = |pattern: &str, other: &str| {
            let found = super::overlap(pattern.as_bytes(), other.as_bytes());
            assert_eq!(
                found,
                super::overlap(other.as_bytes(), pattern.as_bytes()),
                "{pattern} {other}"
            );
            found
        };
        assert!(overlap("choria=*.us", "choria=*.x.us") && overlap("*", "") && overlap("a*", "*b"));
        assert!(
            overlap("choria=*.us", "choria=bob.us") && overlap("a", "a") && overlap("*a*", "*b*")
        );
        assert!(!overlap("choria=*.us", "choria=*.ap") && !overlap("up=*", "choria=*"));
        assert!(!overlap("a*c", "ab") && !overlap("", "a"));
    }
}
