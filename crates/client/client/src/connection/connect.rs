//! Connects a client to a broker, as its configuration specifies.

use std::path::PathBuf;
use std::sync::Arc;

use antiphon_broker::{
    Auth, AuthError, BrokerConfig, ConfigError, Secret, ServerUrl, ServerUrlError, TlsOptions,
};
use antiphon_config::BrokerSection;
use antiphon_identity::tls::{UnknownCurves, broker_client_config};
use antiphon_identity::{
    Credentials, CredentialsError, IdentityError, Purpose, TrustBundle, UnixTime,
};
use rustls::ClientConfig;
use tokio_util::sync::CancellationToken;

use crate::config::{Profile, Security, TlsFiles};
use crate::connection::client::Client;
use crate::connection::{Connection, ConnectionError, Rejection};
use crate::request::signer::{Signer, SignerError};

/// Limit on the replies that have arrived and are not decoded yet, in bytes. Further ones wait at the broker.
const UNREAD_BYTES_MAX: usize = 256 << 20;

/// The reason why a client could not connect.
#[derive(Debug, thiserror::Error)]
pub enum ConnectError {
    /// The caller's keys cannot be used.
    #[error(transparent)]
    Signer(#[from] SignerError),
    /// The TLS files cannot be used.
    #[error(transparent)]
    Tls(#[from] CredentialsError),
    /// The configuration names unknown curves.
    #[error("invalid plugin.security.ecc_curves")]
    Curves(#[from] UnknownCurves),
    /// The credentials for the broker cannot be used.
    #[error("invalid credentials for the broker")]
    Login(#[from] AuthError),
    /// The address of a broker is invalid.
    #[error(transparent)]
    Server(#[from] ServerUrlError),
    /// The settings of the broker connection are invalid.
    #[error("invalid settings for the broker connection")]
    Settings(#[from] ConfigError),
    /// The broker connection failed.
    #[error(transparent)]
    Broker(#[from] ConnectionError),
    /// The broker connection failed, and the client's certificate has a defect that explains it.
    #[error("certificate file {}: {defect}", path.display())]
    Certificate {
        /// The certificate's file.
        path: PathBuf,
        /// The reason why brokers reject it.
        defect: Box<IdentityError>,
        /// The failure of the connection.
        source: Box<ConnectionError>,
    },
    /// The broker does not trust the CA of the client's certificate.
    #[error(
        "{broker} does not trust the CA of the certificate {}; use a certificate from that \
         broker's CA, or connect to a broker of the region that issued this one",
        path.display()
    )]
    ClientCa {
        /// The broker's URL.
        broker: String,
        /// The certificate's file.
        path: PathBuf,
    },
    /// The client does not trust the CA of the broker's certificate.
    #[error(
        "the certificate of {broker} is not from a CA in {}; use the CA file and a certificate \
         of that broker's region, or connect to a broker of your own region",
        path.display()
    )]
    BrokerCa {
        /// The broker's URL.
        broker: String,
        /// The client's CA file.
        path: PathBuf,
    },
}

/// Reads the caller's keys and connects to a broker. Also accepts a
/// [`Config`](crate::config::Config).
pub async fn connect(
    profile: impl Into<Profile>,
    stop: CancellationToken,
) -> Result<Client, ConnectError> {
    let profile = profile.into();
    let signer = Signer::of_profile(&profile)?;
    // The adapter does not share `stop`: after an interrupt, the command still needs the replies
    // that have arrived.
    let settings = broker_config(&profile, &signer)?;
    settings.auth.check()?;
    let broker = antiphon_broker::connect(settings, CancellationToken::new())?;
    let config = &profile.config;
    let srv = config.srv.iter().map(ToString::to_string);
    let servers: Vec<_> = srv.chain(config.brokers.iter().cloned()).collect();
    let connection =
        Connection::establish(broker.commands, broker.events, &servers, config.connect_timeout);
    let connection = connection.await.map_err(|error| explained(error, config.tls.as_ref()))?;
    Ok(Client::new(profile, signer, connection.with_readers(broker.readers), stop))
}

/// Names the file to correct, if a certificate explains the failure.
fn explained(error: ConnectionError, tls: Option<&TlsFiles>) -> ConnectError {
    tls.and_then(|files| other_ca(&error, files)).unwrap_or_else(|| with_defect(error, tls))
}

/// Returns the error for a client and a broker with different CAs, if the failure shows that.
fn other_ca(error: &ConnectionError, files: &TlsFiles) -> Option<ConnectError> {
    let ConnectionError::Rejected { server, reason } = error else { return None };
    let broker = server.clone();
    match Rejection::of(reason)? {
        Rejection::ClientCa => {
            let (certificate, _) = files.own.as_ref()?;
            Some(ConnectError::ClientCa { broker, path: certificate.clone() })
        }
        Rejection::BrokerCa => Some(ConnectError::BrokerCa { broker, path: files.ca.clone() }),
        Rejection::Other => None,
    }
}

/// Adds the defect of our certificate to a failure, because a broker reports only "bad certificate".
/// It is not checked earlier, since a broker may accept clients without verifying them.
fn with_defect(error: ConnectionError, tls: Option<&TlsFiles>) -> ConnectError {
    match tls.and_then(defect_of) {
        Some((path, defect)) => {
            ConnectError::Certificate { path, defect: Box::new(defect), source: Box::new(error) }
        }
        None => error.into(),
    }
}

fn defect_of(files: &TlsFiles) -> Option<(PathBuf, IdentityError)> {
    let (certificate, key) = files.own.as_ref()?;
    let own = Credentials::from_files(certificate, key, &files.ca).ok()?;
    Some((certificate.clone(), own.defect(UnixTime::now(), Purpose::ClientAuthentication)?))
}

fn broker_config(profile: &Profile, signer: &Signer) -> Result<BrokerConfig, ConnectError> {
    let config = &profile.config;
    let servers: Result<Vec<ServerUrl>, _> =
        config.brokers.iter().map(|server| server.parse()).collect();
    let Profile { handshake_first, legacy_certificates, .. } = *profile;
    let section = BrokerSection {
        servers: servers?,
        handshake_first,
        legacy_certificates,
        auth: auth(profile),
    };
    let tls = match &config.tls {
        Some(files) => Some(tls_config(files, profile)?),
        None if profile.anonymous_tls => Some(profile.tls.client_config(None, None)?),
        None => None,
    };
    let tls = tls.map(|config| TlsOptions::fixed(Arc::new(config)));
    let mut broker = section.connection(signer.caller().as_str(), tls).spread();
    // The client then need not wait for gateways where there are none.
    broker.no_responders = true;
    broker.memory_bytes_max = UNREAD_BYTES_MAX;
    broker.srv = config.srv.clone();
    broker.connect_timeout = config.connect_timeout;
    Ok(broker)
}

/// Returns the login for the broker. No login is needed if the client's certificate identifies it.
fn auth(profile: &Profile) -> Auth {
    let Profile { config, credentials, anonymous_tls, .. } = profile;
    let file = |path: &PathBuf| Secret::File(path.clone());
    if let Some(credentials) = credentials {
        return Auth::Credentials { credentials: file(credentials) };
    }
    if let Some(login) = &config.login {
        let password = Secret::Text(login.password.clone());
        return Auth::Password { user: login.user.clone(), password };
    }
    match (&config.security, &config.remote_signer) {
        (Security::V2 { token, seed }, _) => Auth::Choria { token: file(token), seed: file(seed) },
        // The token for the AAA service replaces the certificate (go-choria
        // `choria/connection.go`).
        (Security::V1 { .. }, Some(signer)) if *anonymous_tls => match &signer.seed {
            Some(seed) => Auth::Choria { token: file(&signer.token), seed: file(seed) },
            None => Auth::Token { token: file(&signer.token) },
        },
        (Security::V1 { .. }, _) => Auth::Anonymous,
    }
}

impl Profile {
    /// Returns the TLS options with which this profile accepts its broker, for the broker's
    /// monitoring port. Returns `None` if it names no CA.
    pub fn monitor_tls(&self) -> Result<Option<TlsOptions>, ConnectError> {
        let config = self.config.tls.as_ref().map(|files| tls_config(files, self)).transpose()?;
        Ok(config.map(|config| TlsOptions::fixed(Arc::new(config))))
    }
}

/// Returns the TLS settings for a server whose certificate the CA of these files has issued.
pub(crate) fn client_tls(files: &TlsFiles) -> Result<ClientConfig, CredentialsError> {
    let (trust, own) = read_tls(files)?;
    Ok(broker_client_config(&trust, own.as_ref()))
}

fn tls_config(files: &TlsFiles, profile: &Profile) -> Result<ClientConfig, ConnectError> {
    let (trust, own) = read_tls(files)?;
    Ok(profile.tls.client_config_with(Some(&trust), own.as_ref(), profile.legacy_certificates)?)
}

/// Reads the CA certificates, and the client's own certificate if there is one.
fn read_tls(files: &TlsFiles) -> Result<(TrustBundle, Option<Credentials>), CredentialsError> {
    let own = match &files.own {
        Some((certificate, key)) => Some(Credentials::from_files(certificate, key, &files.ca)?),
        None => None,
    };
    Ok((TrustBundle::from_file(&files.ca)?, own))
}

#[cfg(test)]
mod tests {
    use antiphon_testkit::pki::{Authority, Subject};

    use super::*;

    #[test]
    fn certificate_for_servers_only_explains_a_failed_connection() {
        let ca = Authority::new("ca");
        let defect = |subject: Subject| {
            let files = ca.write("alice", &subject);
            defect_of(&TlsFiles { ca: files.ca, own: Some((files.certificate, files.key)) })
        };
        assert_eq!(defect(Subject::dns("alice")), None);
        let found = defect(Subject::dns("alice").for_servers_only());
        assert!(matches!(found, Some((_, IdentityError::WrongUsage { .. }))), "{found:?}");
    }
}
