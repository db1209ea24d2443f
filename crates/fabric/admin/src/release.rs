//! The release that a command names in its queries.
//!
//! A gateway of 0.10.0 treats a query without it as one of 0.1.0, and reports newer drop reasons as
//! `unknown`.

use serde::Serialize;
use serde_json::Map;

/// The release of this command.
pub(crate) const RELEASE: &str = env!("CARGO_PKG_VERSION");

/// Returns the JSON of a query, with the release of this command.
pub(crate) fn with_release(query: &impl Serialize) -> serde_json::Result<Vec<u8>> {
    let mut query = serde_json::to_value(query)?;
    if query.is_null() {
        query = Map::new().into();
    }
    if let Some(fields) = query.as_object_mut() {
        fields.insert("release".to_owned(), RELEASE.into());
    }
    serde_json::to_vec(&query)
}

#[cfg(test)]
mod tests {
    use antiphon_core::RequestsQuery;
    use serde_json::Value;

    use super::*;
    use crate::{AnyQuestion, ReportQuery, Topic};

    #[test]
    fn queries_name_the_release_and_stay_readable() {
        let report = with_release(&ReportQuery).unwrap();
        let requests = with_release(&RequestsQuery { request: None, after: 0, limit: 7 }).unwrap();

        for query in [&report, &requests] {
            assert_eq!(serde_json::from_slice::<Value>(query).unwrap()["release"], RELEASE);
        }
        assert!(Topic::Report.read(&report).is_ok());
        let read = Topic::Requests.read(&requests);
        assert!(matches!(read, Ok(AnyQuestion::Requests(RequestsQuery { limit: 7, .. }))));
    }
}
