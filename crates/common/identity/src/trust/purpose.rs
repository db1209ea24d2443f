//! The purposes that certificates are verified for.

use webpki::{Error, ExtendedKeyUsageValidator, KeyPurposeIdIter, KeyUsage};

/// `id-kp-serverAuth` (RFC 5280, 4.2.1.12).
const SERVER_AUTH: &[usize] = &[1, 3, 6, 1, 5, 5, 7, 3, 1];
/// `id-kp-clientAuth`.
const CLIENT_AUTH: &[usize] = &[1, 3, 6, 1, 5, 5, 7, 3, 2];
/// `anyExtendedKeyUsage`.
const ANY: &[usize] = &[2, 5, 29, 37, 0];

/// The purpose that a chain is verified for. A certificate permits every purpose if it has no
/// extended key usage, or if that lists `anyExtendedKeyUsage`. The usages of an issuer also
/// restrict the certificates below it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Purpose {
    /// The holder opens connections, or signs Choria requests.
    ClientAuthentication,
    /// The holder accepts connections.
    ServerAuthentication,
    /// The holder signs statements. Client or server authentication is sufficient, because a
    /// gateway does both and some CAs issue certificates for only one of them.
    Statement,
}

impl Purpose {
    pub(super) fn as_str(self) -> &'static str {
        match self {
            Self::ClientAuthentication => "client authentication",
            Self::ServerAuthentication => "server authentication",
            Self::Statement => "client or server authentication",
        }
    }

    fn permits(self, usage: &[usize]) -> bool {
        let client = usage == CLIENT_AUTH;
        let server = usage == SERVER_AUTH;
        usage == ANY
            || match self {
                Self::ClientAuthentication => client,
                Self::ServerAuthentication => server,
                Self::Statement => client || server,
            }
    }
}

impl ExtendedKeyUsageValidator for Purpose {
    fn validate(&self, usages: KeyPurposeIdIter<'_, '_>) -> Result<(), Error> {
        let mut present = Vec::new();
        for usage in usages {
            let usage = usage?.to_decoded_oid();
            if self.permits(&usage) {
                return Ok(());
            }
            present.push(usage);
        }
        if present.is_empty() {
            return Ok(());
        }
        // The error requires a usage, but our own error names the purpose instead.
        let required = KeyUsage::client_auth();
        Err(Error::RequiredEkuNotFoundContext(webpki::RequiredEkuNotFoundContext {
            required,
            present,
        }))
    }
}
