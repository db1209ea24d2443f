//! A folder with a CA and certificates, like that of a real machine.

use std::path::Path;

use antiphon_testkit::pki::{Authority, Subject};

/// A folder like `/etc/antiphon` or `/etc/nats`, with certificates for any name.
pub(crate) struct Machine(Authority);

impl Machine {
    pub(crate) fn new() -> Self {
        Self(Authority::new("Test CA"))
    }

    pub(crate) fn folder(&self) -> &Path {
        self.0.folder()
    }

    pub(crate) fn issue(&self, name: &str, dns: &str, uri: Option<&str>) {
        self.0.write(name, &uri.into_iter().fold(Subject::dns(dns), Subject::and_uri));
    }

    /// Issues a certificate as `puppetserver ca setup` does for the server itself.
    pub(crate) fn issue_to_puppet_server(&self, name: &str, host: &str) {
        let names = ["puppet", "puppet.example.net", host].into_iter();
        self.0.write(name, &names.fold(Subject::common_name(host), Subject::and_dns));
    }
}
