//! The address of Vault, our log-in, and the certificate that we request.

use std::fmt;
use std::path::PathBuf;
use std::str::FromStr;
use std::time::Duration;

/// The settings for certificates from Vault or OpenBao.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct VaultConfig {
    /// The address of the server.
    pub address: VaultUrl,
    /// The namespace, if the server has any.
    pub namespace: Option<String>,
    /// The CAs that the server's certificate is verified with, as PEM. Required with `https`.
    pub ca: Option<PathBuf>,
    /// The mount path of the AppRole method, without slashes around it: `approle`.
    pub auth_mount: String,
    /// The id of the AppRole that we log in with. It is not secret.
    pub role_id: String,
    /// The secret id of the AppRole. `None` if it requires none.
    pub secret_id: Option<SecretId>,
    /// The mount path of the PKI engine, without slashes around it: `pki`.
    pub mount: String,
    /// The role of the PKI engine that signs.
    pub role: String,
    /// The names in the certificate.
    pub subject: Subject,
    /// The lifetime of the certificate. If `None`, the role determines it.
    pub ttl: Option<Duration>,
    /// The type of the key that is generated.
    pub key_type: KeyType,
}

impl VaultConfig {
    /// Returns the path that signs certificates: `pki/sign/gateway`.
    pub(super) fn sign_path(&self) -> String {
        format!("{}/sign/{}", self.mount, self.role)
    }

    /// Returns the signer, for display: `pki/sign/gateway at https://vault.example.net:8200`.
    #[must_use]
    pub fn signer(&self) -> String {
        format!("{} at {}", self.sign_path(), self.address)
    }
}

/// A file with a secret id. It is read at each log-in, so that it can be replaced.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SecretId {
    /// The file.
    pub file: PathBuf,
    /// True if the file contains a wrapping token instead of the secret id. Such a token can be
    /// unwrapped only once. The secret id is then kept in memory only, until the process ends.
    pub wrapped: bool,
}

/// The names in a certificate.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Subject {
    /// The Common Name, for Choria's policies and for roles that require one.
    pub common_name: Option<String>,
    /// DNS names.
    pub dns_names: Vec<String>,
    /// URIs.
    pub uris: Vec<String>,
}

/// A type of key.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum KeyType {
    /// ECDSA on P-256. The role must allow it (`key_type` `ec` or `any`).
    #[default]
    EcdsaP256,
    /// RSA with 2048 bits, which roles allow by default, and which Choria's protocol v1 requires.
    Rsa2048,
}

/// The address of Vault: `https://host:port`, or `http://` for this machine only.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct VaultUrl {
    /// True if the connection uses TLS.
    pub tls: bool,
    /// The host name or address, without brackets.
    pub host: String,
    /// The port. The default is 8200.
    pub port: u16,
}

/// The reason why an address is invalid.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum VaultUrlError {
    /// The text is not `https://host:port`.
    #[error("is not https://host:port")]
    Malformed,
    /// Secrets would cross a network without encryption.
    #[error(
        "http is for this machine only (localhost, 127.0.0.1, [::1]): secrets would be readable"
    )]
    Plain,
}

impl FromStr for VaultUrl {
    type Err = VaultUrlError;

    fn from_str(text: &str) -> Result<Self, VaultUrlError> {
        let (scheme, rest) = text.split_once("://").ok_or(VaultUrlError::Malformed)?;
        let tls = match scheme {
            "https" => true,
            "http" => false,
            _ => return Err(VaultUrlError::Malformed),
        };
        let authority = rest.strip_suffix('/').unwrap_or(rest);
        let (host, port) = match authority.rsplit_once(':') {
            Some((host, port)) if !port.ends_with(']') => {
                (host, port.parse().map_err(|_| VaultUrlError::Malformed)?)
            }
            Some(_) | None => (authority, 8200),
        };
        let host = host.trim_start_matches('[').trim_end_matches(']');
        let good = |c: char| c.is_ascii_alphanumeric() || matches!(c, '.' | '-' | ':' | '_');
        if host.is_empty() || !host.chars().all(good) {
            return Err(VaultUrlError::Malformed);
        }
        if !tls && !matches!(host, "localhost" | "127.0.0.1" | "::1") {
            return Err(VaultUrlError::Plain);
        }
        Ok(Self { tls, host: host.to_owned(), port })
    }
}

impl fmt::Display for VaultUrl {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let scheme = if self.tls { "https" } else { "http" };
        write!(f, "{scheme}://{}", self.authority())
    }
}

impl VaultUrl {
    /// Returns `host:port`, with brackets around an IPv6 address.
    #[must_use]
    pub fn authority(&self) -> String {
        let Self { host, port, .. } = self;
        if host.contains(':') { format!("[{host}]:{port}") } else { format!("{host}:{port}") }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn addresses_print_as_they_are_written() {
        for text in ["https://vault.example.net:8200", "http://127.0.0.1:1", "https://[::1]:8200"] {
            assert_eq!(text.parse::<VaultUrl>().unwrap().to_string(), text);
        }
        let url: VaultUrl = "https://vault/".parse().unwrap();
        assert_eq!(url.to_string(), "https://vault:8200");
    }

    #[test]
    fn secrets_do_not_cross_a_network_in_the_clear() {
        assert_eq!("http://vault:8200".parse::<VaultUrl>(), Err(VaultUrlError::Plain));
        for bad in ["vault:8200", "ftp://vault", "https://", "https://a/b", "https://a:x"] {
            assert_eq!(bad.parse::<VaultUrl>(), Err(VaultUrlError::Malformed), "{bad}");
        }
    }
}
