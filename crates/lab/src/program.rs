//! Finds the `antiphon` binary for other programs, such as tests.

use std::env;
use std::path::{Path, PathBuf};

/// The environment variable that contains the path of the binary.
const VARIABLE: &str = "ANTIPHON";

/// The error when the `antiphon` binary does not exist.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{} does not exist: build it with cargo build -p antiphon-cli, or set {VARIABLE} to its path", path.display())]
pub struct ProgramNotFound {
    /// The path where it was expected.
    pub path: PathBuf,
}

/// Finds the binary for a test: in `$ANTIPHON`, or where cargo builds it.
pub fn find() -> Result<PathBuf, ProgramNotFound> {
    let named = env::var_os(VARIABLE).filter(|value| !value.is_empty()).map(PathBuf::from);
    let path = named.unwrap_or_else(|| beside(&env::current_exe().unwrap_or_default()));
    if path.is_file() { Ok(path) } else { Err(ProgramNotFound { path }) }
}

/// Returns the path of the binary for a test. Tests are in `target/PROFILE/deps`, binaries in
/// `target/PROFILE`.
fn beside(test: &Path) -> PathBuf {
    let profile = test.parent().and_then(Path::parent).unwrap_or(Path::new(""));
    profile.join("antiphon")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_binary_lies_beside_the_folder_of_the_tests() {
        assert_eq!(beside(Path::new("/t/debug/deps/up-1")), Path::new("/t/debug/antiphon"));
    }

    #[test]
    fn a_missing_binary_is_an_error_that_says_how_to_build_it() {
        let text = ProgramNotFound { path: "/t/antiphon".into() }.to_string();
        assert!(text.contains("/t/antiphon does not exist: build it"), "{text}");
    }
}
