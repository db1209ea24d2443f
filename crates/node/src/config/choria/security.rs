//! The security providers of Choria: `file` and `puppet` (v1), `choria` (v2).

use std::collections::BTreeMap;
use std::path::PathBuf;

use super::super::{
    ALLOWED_NAMES, PRIVILEGED_NAMES, Problems, SecurityConfig, TlsFiles, V1Config, V2Config,
};
use super::keys::Keys;
use crate::backend::puppet::Layout;

/// Returns true if the file configures a v2 node.
pub(super) fn is_v2(keys: &Keys) -> bool {
    provider(keys) == "choria"
}

fn provider(keys: &Keys) -> &str {
    keys.text("plugin.security.provider").unwrap_or("puppet")
}

/// Returns true if the broker's certificate may have only a Common Name. Choria's provider `puppet`
/// always allows that.
pub(super) fn legacy_certificates(keys: &Keys, problems: &mut Problems) -> bool {
    keys.flag("plugin.security.support_legacy_certificates", false, problems)
        || provider(keys) == "puppet"
}

/// Returns the certificate files for the broker connection. In v1, their CA is also used for
/// callers.
pub(super) fn tls(keys: &Keys, identity: &str, problems: &mut Problems) -> Option<TlsFiles> {
    match provider(keys) {
        "file" => {
            let mut path = |name| required(keys, &format!("plugin.security.file.{name}"), problems);
            let (certificate, key, ca) = (path("certificate"), path("key"), path("ca"));
            Some(TlsFiles { certificate: Some(certificate?), key: Some(key?), ca: Some(ca?) })
        }
        "puppet" => Some(of_puppet(keys, identity)),
        "choria" => {
            let path = |name: &str| keys.path(&format!("plugin.security.choria.{name}"));
            let (certificate, key, ca) = (path("certificate"), path("key"), path("ca"));
            if ca.is_none() && certificate.is_some() {
                problems.add("plugin.security.choria.ca", "is missing, but `certificate` is set");
            }
            Some(TlsFiles { certificate, key, ca })
        }
        other => {
            let message = format!("must be file, puppet or choria, not {other:?}");
            problems.add("plugin.security.provider", message);
            None
        }
    }
}

/// Returns the files that Puppet's agent uses.
fn of_puppet(keys: &Keys, identity: &str) -> TlsFiles {
    let folder =
        keys.path("plugin.choria.ssldir").unwrap_or_else(|| Layout::installed().ssl.into());
    TlsFiles {
        certificate: Some(folder.join(format!("certs/{identity}.pem"))),
        key: Some(folder.join(format!("private_keys/{identity}.pem"))),
        ca: Some(folder.join("certs/ca.pem")),
    }
}

/// Returns the files for the Puppet Server. In v1, they are those for the `broker`. A v2 node needs
/// a certificate of Puppet as well.
pub(super) fn puppet_server(
    keys: &Keys,
    identity: &str,
    broker: &TlsFiles,
) -> Option<antiphon_puppet::TlsFiles> {
    let files = if is_v2(keys) { of_puppet(keys, identity) } else { broker.clone() };
    Some(antiphon_puppet::TlsFiles { ca: files.ca?, own: files.certificate.zip(files.key) })
}

/// Returns the rules for accepting signatures and callers.
pub(super) fn security(
    keys: &Keys,
    tls: Option<&TlsFiles>,
    problems: &mut Problems,
) -> Option<SecurityConfig> {
    if is_v2(keys) {
        return v2(keys, problems).map(SecurityConfig::V2);
    }
    let other_cas = keys.flag("plugin.antiphon.other_cas", true, problems).into();
    let mut names = |key: &str, default: [&str; 2]| {
        let names: Vec<_> = keys.list(key).into_iter().map(str::to_owned).collect();
        problems.check_patterns(key, &names);
        if names.is_empty() { default.map(str::to_owned).to_vec() } else { names }
    };
    Some(SecurityConfig::V1(V1Config {
        ca: tls?.ca.clone()?,
        other_cas,
        allow: names("plugin.choria.security.certname_whitelist", ALLOWED_NAMES),
        privileged: names("plugin.choria.security.privileged_users", PRIVILEGED_NAMES),
    }))
}

fn v2(keys: &Keys, problems: &mut Problems) -> Option<V2Config> {
    const SIGNERS: &str = "plugin.security.choria.trusted_signers";
    let mut issuers = BTreeMap::new();
    for name in keys.list("plugin.security.issuer.names") {
        let key = format!("plugin.security.issuer.{name}.public");
        match keys.text(&key) {
            Some(public) => drop(issuers.insert(name.to_owned(), public.to_owned())),
            None => problems.add(key, "is missing"),
        }
    }
    let trusted_signers = keys.list(SIGNERS).into_iter().map(str::to_owned).collect::<Vec<_>>();
    if issuers.is_empty() && trusted_signers.is_empty() {
        problems.add(SIGNERS, "is missing: set it or plugin.security.issuer.names");
    }
    let token = required(keys, "plugin.security.choria.token_file", problems);
    let seed = required(keys, "plugin.security.choria.seed_file", problems);
    let sign_replies = keys.flag("plugin.security.choria.sign_replies", true, problems);
    Some(V2Config { issuers, trusted_signers, token: token?, seed: seed?, sign_replies })
}

fn required(keys: &Keys, key: &str, problems: &mut Problems) -> Option<PathBuf> {
    let path = keys.path(key);
    if path.is_none() {
        problems.add(key, "is missing");
    }
    path
}
