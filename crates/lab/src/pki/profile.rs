//! The content of certificates for each role.

use std::net::IpAddr;
use std::time::Duration;

use antiphon_https::tcp::loopback;
use rcgen::{CertificateParams, DnType, Error, ExtendedKeyUsagePurpose, KeyUsagePurpose, SanType};

/// The role and name of a certificate's holder.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Profile {
    name: String,
    uri: Option<String>,
    dns: Vec<String>,
    address: Option<IpAddr>,
    usages: Vec<ExtendedKeyUsagePurpose>,
    /// Remaining validity, if it differs from the default.
    pub(super) lifetime: Option<Duration>,
    /// Time since the start of its validity, if it differs from the default.
    pub(super) age: Option<Duration>,
}

impl Profile {
    /// Returns the profile of a broker on this machine, for `localhost` and its loopback
    /// address. The certificate is valid for both TLS roles, because the servers of a cluster connect to each
    /// other.
    pub fn broker(name: &str) -> Self {
        Self { address: Some(loopback()), ..Self::server(name) }
    }

    /// Returns the profile of a gateway. Its URI contains fabric, region and gateway. The
    /// certificate is valid for both TLS roles, because gateways dial each other.
    pub fn gateway(fabric: &str, region: &str, gateway: &str) -> Self {
        let uri = format!("antiphon://{fabric}/{region}/{gateway}");
        Self { uri: Some(uri), ..Self::server(gateway) }
    }

    /// Returns the profile of a program on `localhost` that both accepts and opens connections.
    fn server(name: &str) -> Self {
        let usages = vec![ExtendedKeyUsagePurpose::ServerAuth, ExtendedKeyUsagePurpose::ClientAuth];
        Self { dns: vec!["localhost".to_owned()], usages, ..Self::client(name) }
    }

    /// Returns the profile of a node or user. The name is used as common name and DNS name. The
    /// certificate is valid only for TLS clients.
    pub fn client(name: &str) -> Self {
        Self {
            name: name.to_owned(),
            uri: None,
            dns: vec![name.to_owned()],
            address: None,
            usages: vec![ExtendedKeyUsagePurpose::ClientAuth],
            lifetime: None,
            age: None,
        }
    }

    /// Sets the remaining validity of the certificate.
    #[must_use]
    pub fn lasting(self, lifetime: Duration) -> Self {
        Self { lifetime: Some(lifetime), ..self }
    }

    /// Sets the time since the start of the certificate's validity.
    #[must_use]
    pub fn aged(self, age: Duration) -> Self {
        Self { age: Some(age), ..self }
    }

    /// Returns the common name, which is also the name of the files.
    pub fn name(&self) -> &str {
        &self.name
    }

    pub(super) fn params(&self) -> Result<CertificateParams, Error> {
        let mut params = CertificateParams::default();
        params.distinguished_name.push(DnType::CommonName, self.name.as_str());
        if let Some(uri) = &self.uri {
            params.subject_alt_names.push(SanType::URI(uri.as_str().try_into()?));
        }
        for dns in &self.dns {
            params.subject_alt_names.push(SanType::DnsName(dns.as_str().try_into()?));
        }
        params.subject_alt_names.extend(self.address.map(SanType::IpAddress));
        params.key_usages =
            vec![KeyUsagePurpose::DigitalSignature, KeyUsagePurpose::KeyEncipherment];
        params.extended_key_usages.clone_from(&self.usages);
        params.use_authority_key_identifier_extension = true;
        Ok(params)
    }
}
