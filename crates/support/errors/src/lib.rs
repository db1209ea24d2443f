//! Exit codes, and errors with their sources, for all parts of Antiphon.

mod exit;

use std::{error::Error, fmt::Write as _};

pub use exit::Exit;

/// Returns the text of an error, followed by those of its sources: `attempt: reason: deeper reason`.
///
/// A source is left out if the text already ends with it, because some errors include their source.
pub fn with_sources(error: &dyn Error) -> String {
    let mut text = error.to_string();
    let mut next = error.source();
    while let Some(source) = next {
        let reason = source.to_string();
        let reason = reason.trim_end();
        if !text.ends_with(reason) {
            // Writing to a string cannot fail.
            write!(text, ": {reason}").unwrap_or_default();
        }
        next = source.source();
    }
    text
}

#[cfg(test)]
mod tests {
    use std::fmt;

    use super::*;

    #[derive(Debug)]
    struct Failure(&'static str, Option<Box<Failure>>);

    impl fmt::Display for Failure {
        fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
            f.write_str(self.0)
        }
    }

    impl Error for Failure {
        fn source(&self) -> Option<&(dyn Error + 'static)> {
            self.1.as_ref().map(|source| source.as_ref() as _)
        }
    }

    fn failure(text: &'static str, source: Option<Failure>) -> Failure {
        Failure(text, source.map(Box::new))
    }

    #[test]
    fn every_source_follows_the_error_once() {
        let refused = || failure("connection refused", None);
        let error = failure("cannot dial us-1", Some(failure("TCP", Some(refused()))));
        assert_eq!(with_sources(&error), "cannot dial us-1: TCP: connection refused");
        let included = failure("cannot dial us-1: connection refused", Some(refused()));
        assert_eq!(with_sources(&included), "cannot dial us-1: connection refused");
    }
}
