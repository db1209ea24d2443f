//! Certificates for tests.

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use antiphon_gateway::link::LinkTls;
use antiphon_identity::{CommonName, Credentials, Names, UnixTime};
use antiphon_testkit::pki::{self, Subject};

/// A CA for the links of gateways.
pub(crate) struct Authority(pki::Authority);

/// The period of validity of a certificate.
#[derive(Clone, Copy)]
pub(crate) enum Life {
    /// Valid until the year 4000.
    Long,
    /// Expired in the year 2001.
    Past,
}

impl Authority {
    pub(crate) fn new() -> Self {
        Self(pki::Authority::new("Test CA"))
    }

    /// Issues a certificate that contains one URI.
    pub(crate) fn credentials(&self, uri: &str, life: Life) -> Credentials {
        match life {
            Life::Long => self.0.issue(&Subject::uri(uri).until(4000)).credentials(),
            Life::Past => {
                let year_2000 = UnixTime::since_unix_epoch(Duration::from_secs(959_817_600));
                self.0.issue(&Subject::uri(uri).long_expired()).load(year_2000).unwrap()
            }
        }
    }

    /// Returns the TLS settings of a gateway in fabric `acme`.
    pub(crate) fn tls(&self, gateway: &str) -> LinkTls {
        let region = gateway.rsplit_once('-').unwrap().0;
        self.tls_of(&format!("antiphon://acme/{region}/{gateway}"), Life::Long)
    }

    /// Returns the TLS settings of a gateway whose certificate has only a host name.
    pub(crate) fn tls_of_host(&self, host: &str) -> LinkTls {
        let names = Names::new("acme", &BTreeMap::new(), CommonName::Ignored).unwrap();
        LinkTls::new(&self.0.issue(&Subject::dns(host)).credentials(), &Arc::new(names))
    }

    pub(crate) fn tls_of(&self, uri: &str, life: Life) -> LinkTls {
        let fabric = uri.strip_prefix("antiphon://").unwrap().split('/').next().unwrap();
        let names = Names::new(fabric, &BTreeMap::new(), CommonName::Ignored).unwrap();
        LinkTls::new(&self.credentials(uri, life), &Arc::new(names))
    }
}
