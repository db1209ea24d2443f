//! Reads Antiphon's own format for client configurations, which is TOML.
//!
//! A [`ConfigError`] shows the reasons of problems without their keys, so each reason names its key.

use std::io;
use std::path::Path;

use antiphon_broker::{Auth, Secret};
use antiphon_config::{BrokerSection, File, Problem, Problems, Program, Table};
use antiphon_text::{FileKind, read_sound_text, read_text_of};
use antiphon_wire::Collective;

use super::address::server_url;
use super::sources::SourceSettings;
use super::tasks::TaskSettings;
use super::{
    CONNECT_TIMEOUT_DEFAULT, Config, ConfigError, DISCOVERY_TIMEOUT_DEFAULT, Login, Profile,
    RemoteSigner, Security, TTL_DEFAULT, TlsFiles, federations, host_name,
};
use crate::environment::Environment;

/// Reads a file. Paths in it are relative to its folder.
///
/// # Errors
/// Returns an error if the file cannot be read, if it has a syntax error, or if settings are
/// invalid. The error lists all invalid settings.
pub(super) fn load(
    path: &Path,
    flag: &[String],
    environment: &Environment,
) -> Result<Profile, ConfigError> {
    let (mut profile, clusters) = read(path, |root| {
        let profile = profile(root, path, environment);
        let clusters = root.section("federation").texts("collectives").or_default();
        // Commands for tasks read these keys again, but mistakes in them stop every command.
        TaskSettings::of_toml(root);
        Some((profile?, clusters))
    })?;
    profile.config.federations = federations(&clusters, flag, environment, path)?;
    Ok(profile)
}

/// Parses a file, and returns what `keys` reads from it.
pub(super) fn read<T>(
    path: &Path,
    keys: impl FnOnce(&Table<'_>) -> Option<T>,
) -> Result<T, ConfigError> {
    let invalid = |problem| io::Error::new(io::ErrorKind::InvalidData, problem);
    let text = read_text_of(path, FileKind::Settings)
        .and_then(|text| text.sound().map_err(invalid))
        .map_err(|source| ConfigError::Read { path: path.to_owned(), source })?;
    let malformed = |problem: Option<&Problem>| {
        let detail =
            |first: &Problem| format!("line {}: {}", first.line.unwrap_or(1), first.reason);
        ConfigError::Malformed {
            path: path.to_owned(),
            detail: problem.map(detail).unwrap_or_default(),
        }
    };
    let file = File::parse(path, &text, Program::Client);
    let file = file.map_err(|problems| malformed(problems.list().first()))?;
    let value = keys(&file.root());
    if let Some(problem) = file.malformed() {
        return Err(malformed(Some(&problem)));
    }
    file.findings().accept(value).map(|(value, _)| value).map_err(|Problems(problems)| {
        let problems = problems.into_iter().map(|problem| problem.reason).collect();
        ConfigError::Invalid { path: path.to_owned(), problems }
    })
}

fn profile(root: &Table<'_>, path: &Path, environment: &Environment) -> Option<Profile> {
    let identity = root.text("identity").optional();
    let collectives: Vec<Collective> = root.get("collectives").required().unwrap_or_default();
    let main_collective = root.get("main_collective").optional().or(collectives.first().cloned());
    if main_collective.is_none() {
        root.problem("collectives", "collectives is empty");
    }
    let [broker, signing] = ["broker", "security"]
        .map(|key| root.table(key).required().unwrap_or_else(|| root.section(key)));
    let BrokerSection { servers, handshake_first, legacy_certificates, auth } =
        BrokerSection::read(&broker, |text| {
            server_url(text).map_err(|problem| format!("broker.servers: {problem}"))
        });
    let (security, signing_tls) = security(&signing).unzip();
    let tls = tls(&broker, signing_tls);
    let discovery = root.section("discovery");
    let discovery_method = discovery.text("method").or("mc");
    let discovery_timeout = discovery.duration("timeout").or(DISCOVERY_TIMEOUT_DEFAULT);
    let discovery_window = discovery.flag("window").or(false);
    let sources = SourceSettings::of_toml(root, tls.as_ref());
    let require_filter = root.flag("require_filter").or(false);
    let allow_missing_regions = root.texts("allow_missing_regions").or_default();
    let ask_gateways = root.get("ask_gateways").or_default();
    let stores_unnamed_jobs = root.flag("store_jobs").or(true);
    let config = Config {
        origin: path.to_owned(),
        identity: identity.unwrap_or_else(|| host_name(environment)),
        collectives,
        brokers: servers.iter().map(ToString::to_string).collect(),
        srv: None,
        federations: Vec::new(),
        tls,
        login: login(&broker, &auth),
        connect_timeout: broker.duration("connect_timeout").or(CONNECT_TIMEOUT_DEFAULT),
        remote_signer: signing.table("remote").optional().and_then(|table| remote_signer(&table)),
        ttl: root.duration("ttl").or(TTL_DEFAULT),
        discovery_method,
        discovery_timeout,
        discovery_window,
        limit_random: false,
        libraries: root.paths("libraries").or_default(),
        main_collective: main_collective?,
        security: security?,
    };
    let credentials = broker.path("credentials").optional();
    Some(Profile {
        credentials,
        require_filter,
        allow_missing_regions,
        ask_gateways,
        stores_unnamed_jobs,
        handshake_first,
        legacy_certificates,
        sources,
        ..Profile::from(config)
    })
}

/// Returns the files of `broker.tls`, otherwise those that sign requests. Plain TCP requires
/// `broker.insecure`. `signing` is `None` if `[security]` is invalid.
fn tls(broker: &Table<'_>, signing: Option<Option<TlsFiles>>) -> Option<TlsFiles> {
    let own = broker.table("tls").optional().map(|table| TlsFiles::read(&table));
    if broker.flag("insecure").or(false) {
        return None;
    }
    if own.is_none() && signing == Some(None) {
        broker.problem("tls", "broker.tls is missing; for plain TCP, set broker.insecure = true");
    }
    own.or(signing)?
}

fn login(broker: &Table<'_>, auth: &Auth) -> Option<Login> {
    let Auth::Password { user, password: Secret::File(file) } = auth else { return None };
    let written = broker.text("password_file").or_default();
    let text =
        read_sound_text(file).map_err(|error| format!("broker.password_file {written}: {error}"));
    let password = broker.keep("password_file", text)?.trim_end().to_owned();
    Some(Login { user: user.clone(), password })
}

/// Returns the credentials that sign requests, and their files if they can be used for TLS.
fn security(table: &Table<'_>) -> Option<(Security, Option<TlsFiles>)> {
    let v1 = table.table("v1").optional().and_then(|table| {
        let [certificate, key, ca] =
            ["certificate", "key", "ca"].map(|key| table.path(key).required());
        let name = table.text("name").optional();
        let tls = TlsFiles { ca: ca.clone()?, own: certificate.clone().zip(key.clone()) };
        Some((Security::V1 { certificate: certificate?, key: key?, ca: ca?, name }, Some(tls)))
    });
    let v2 = table.table("v2").optional().and_then(|table| {
        let [token, seed] = ["token", "seed"].map(|key| table.path(key).required());
        let tls = table.path("ca").optional().map(|ca| TlsFiles { ca, own: None });
        Some((Security::V2 { token: token?, seed: seed? }, tls))
    });
    if table.has("v1") == table.has("v2") {
        table.problem("", "exactly one of security.v1 and security.v2 must be set");
    }
    v1.or(v2)
}

fn remote_signer(table: &Table<'_>) -> Option<RemoteSigner> {
    let url = table.text("url").required();
    let token = table.path("token").required();
    let [seed, ca] = ["seed", "ca"].map(|key| table.path(key).optional());
    Some(RemoteSigner { url: url?, token: token?, seed, ca })
}
