//! The order of versions. As texts, 0.10.0 would come before 0.9.0.

/// Returns the three numbers of a version such as `0.10.0` or `2.12.0-beta`, and `None` for other texts.
pub(crate) fn numbers(text: &str) -> Option<[u64; 3]> {
    let release = text.split(['-', '+']).next()?;
    let numbers: Option<Vec<u64>> = release.split('.').map(|part| part.parse().ok()).collect();
    numbers?.try_into().ok()
}

/// Returns versions with the oldest first.
pub(crate) fn sorted<T: AsRef<str>>(versions: impl IntoIterator<Item = T>) -> Vec<T> {
    let mut versions = Vec::from_iter(versions);
    versions.sort_by_key(|version| numbers(version.as_ref()));
    versions
}
