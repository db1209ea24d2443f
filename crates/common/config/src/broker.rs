//! The section `[broker]`, as far as gateways, nodes and clients have it in common.

use std::{fmt::Display, path::PathBuf};

use antiphon_broker::{Auth, BrokerConfig, Secret, ServerUrl, TlsOptions};

use crate::{Program, Table};

/// The servers of a broker, and the way to log in there.
#[derive(Clone, Debug)]
pub struct BrokerSection {
    /// The servers of one cluster.
    pub servers: Vec<ServerUrl>,
    /// True if the servers expect TLS before they send anything (`handshake_first` of nats-server).
    pub handshake_first: bool,
    /// True if a server's certificate without alternative names is accepted by its Common Name.
    pub legacy_certificates: bool,
    /// The log-in besides a certificate. Secrets stay in their files until a connection needs them.
    pub auth: Auth,
}

/// The files for a TLS connection.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TlsFiles {
    /// The CA certificates that verify the broker.
    pub ca: PathBuf,
    /// The client's certificate and key, for brokers that require them.
    pub own: Option<(PathBuf, PathBuf)>,
}

impl BrokerSection {
    /// Reads the common keys. `server` parses the address of one server.
    pub fn read<E: Display>(table: &Table<'_>, server: fn(&str) -> Result<ServerUrl, E>) -> Self {
        let empty = match table.file.program {
            Program::Gateway => "is empty",
            Program::Node => "must contain at least one server, such as nats://host:port",
            Program::Client => "broker.servers is empty",
        };
        let servers = table.texts("servers").check(|servers| !servers.is_empty(), empty);
        Self {
            servers: servers.try_each(|text| server(&text)).required().unwrap_or_default(),
            handshake_first: table.flag("handshake_first").or(false),
            legacy_certificates: table.flag("legacy_certificates").or(false),
            auth: auth(table).unwrap_or(Auth::Anonymous),
        }
    }

    /// Returns the settings for a connection that the broker's monitoring shows as `name`.
    pub fn connection(&self, name: &str, tls: Option<TlsOptions>) -> BrokerConfig {
        let tls = tls.map(|tls| if self.handshake_first { tls.handshake_first() } else { tls });
        BrokerConfig {
            tls,
            auth: self.auth.clone(),
            ..BrokerConfig::new(self.servers.clone(), name)
        }
    }
}

/// Reads the log-in. Returns `None` if there is none, or if it is invalid.
fn auth(table: &Table<'_>) -> Option<Auth> {
    let program = table.file.program;
    // A gateway does not start without its secrets. The others only read them when they connect.
    let secret = |table: &Table<'_>, name| {
        let file =
            if program == Program::Gateway { table.renewable_file(name) } else { table.path(name) };
        file.map(Secret::File).optional()
    };
    let password = table.text("user").optional().zip(secret(table, "password_file"));
    let password = password.map(|(user, password)| Auth::Password { user, password });
    let credentials = secret(table, "credentials");
    let login = credentials.map(|credentials| Auth::Credentials { credentials }).or(password);
    let has_password = table.has("user") || table.has("password_file");
    let lacking = ["user", "password_file"].into_iter().find(|key| has_password && !table.has(key));
    match program {
        Program::Client if lacking.is_some() => {
            table.problem("user", "broker.user and broker.password_file must be set together");
        }
        Program::Node if lacking.is_some() || (has_password && table.has("credentials")) => {
            let reason = "must be set together with `password_file`, and without `credentials`";
            table.problem("user", reason);
        }
        Program::Client | Program::Node => {}
        Program::Gateway => {
            if let Some(key) = lacking {
                table.problem(key, "is missing");
            }
            let others = ["token_file", "credentials", "choria"].map(|key| table.has(key));
            if others.into_iter().chain([has_password]).filter(|is_set| *is_set).count() > 1 {
                table.problem("", "has more than one of user, token_file, credentials, choria");
            }
            let token = secret(table, "token_file").map(|token| Auth::Token { token });
            let choria = table.table("choria").optional().and_then(|choria| {
                let [token, seed] =
                    ["token", "seed"].map(|key| choria.renewable_file(key).required());
                Some(Auth::Choria { token: Secret::File(token?), seed: Secret::File(seed?) })
            });
            return login.or(token).or(choria);
        }
    }
    login
}

impl TlsFiles {
    /// Reads `[broker] tls` of a node or client: a CA, and optionally a certificate with its key.
    pub fn read(table: &Table<'_>) -> Option<Self> {
        let ca = table.path("ca").required();
        let own = table.path("certificate").optional().zip(table.path("key").optional());
        if table.has("certificate") != table.has("key") {
            let reason = match table.file.program {
                Program::Client => "broker.tls needs certificate and key, or neither",
                Program::Gateway | Program::Node => "must be set together with `certificate`",
            };
            table.problem("key", reason);
        }
        Some(Self { ca: ca?, own })
    }
}
