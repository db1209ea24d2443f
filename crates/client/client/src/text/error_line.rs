//! Formats errors on one line.

use std::error::Error;

use antiphon_errors::with_sources;

/// Returns an error and its sources on one line: `attempt: reason: deeper reason`.
pub fn one_line(error: &dyn Error) -> String {
    with_sources(error).split_whitespace().collect::<Vec<_>>().join(" ")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn causes_follow_on_the_same_line() {
        let cause = std::io::Error::other("deep\n  down");
        let error = crate::request::ddl::DdlError::Read { path: "a.json".into(), source: cause };
        assert_eq!(one_line(&error), "cannot read the DDL a.json: deep down");
    }
}
