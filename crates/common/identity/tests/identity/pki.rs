//! Names and times for the certificates of these tests.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use antiphon_identity::{CommonName, Names, UnixTime, UriRules};
pub(crate) use antiphon_testkit::pki::{Authority, Issued, SERIAL_OF_INTERMEDIATES, Subject};

/// 2000-06-01, a time at which a [`Subject::long_expired`] certificate was valid.
pub(crate) const YEAR_2000: u64 = 959_817_600;

pub(crate) fn at(seconds: u64) -> UnixTime {
    UnixTime::since_unix_epoch(Duration::from_secs(seconds))
}

/// Returns the names of fabric `acme`, where `gw.us.example.net` identifies region `us`. So does a
/// URI.
pub(crate) fn names(common_name: CommonName) -> Arc<Names> {
    let regions = BTreeMap::from([
        ("us".to_owned(), vec!["gw.us.example.net".to_owned()]),
        ("ap".to_owned(), vec!["gw.ap.example.net".to_owned()]),
    ]);
    let uris = UriRules { regions: regions.keys().cloned().collect(), ..UriRules::default() };
    Arc::new(Names::new("acme", &regions, common_name).unwrap().with_uri_rules(uris))
}
