//! The TLS settings of servers and clients with one CA.

use std::sync::Arc;

use antiphon_testkit::{
    nats::tls_section,
    pki::{Authority, Subject},
};
use rustls::ClientConfig;

pub(crate) struct Pki(Authority);

impl Pki {
    pub(crate) fn new() -> Self {
        Self(Authority::new("Test CA"))
    }

    /// Returns the `tls` section of a server that has a certificate for `name`.
    pub(crate) fn server_section(&self, name: &str) -> String {
        tls_section(&self.0.write("server", &Subject::host(name)))
    }

    /// Returns the TLS settings of a client that has a certificate of this CA.
    pub(crate) fn client(&self, name: &str) -> Arc<ClientConfig> {
        self.0.client_config(Some(&Subject::host(name)))
    }

    /// Returns the TLS settings of a client that has no certificate.
    pub(crate) fn nobody(&self) -> Arc<ClientConfig> {
        self.0.client_config(None)
    }
}
