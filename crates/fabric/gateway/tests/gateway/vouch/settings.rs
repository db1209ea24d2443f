//! Two regions with different CAs, and the configuration of a gateway in one of them.

use std::{fs, sync::Arc, time::Duration};

use antiphon_gateway::{config, vouch::Vouching};
use antiphon_identity::{UnixTime, v2::ClientPermissions};
use antiphon_testkit::pki::{Authority, Subject};

use super::region::Region;

/// `eu` has the gateway that vouches. `us` has the callers.
pub(crate) struct Fabric {
    pub(crate) eu: Region,
    pub(crate) us: Region,
}

/// Settings to vouch for callers with certificates. `{us}` is the folder with the files of `us`.
pub(crate) const V1: &str = r#"
[vouch]
certificate = "eu.privileged.mcollective.pem"
key = "eu.privileged.mcollective-key.pem"
ca = "ca.pem"
[[vouch.callers]]
from = ["us"]
ca = "{us}/ca.pem"
crl = ["{us}/revoked.pem"]
callers = ["choria=*"]
as = "choria={name}.us"
"#;

/// Settings to vouch for callers with tokens.
pub(crate) const V2: &str = r#"
[vouch]
signer = { token = "gw.jwt", seed = "gw.seed", issuer = "{own-issuer}" }
[[vouch.callers]]
from = ["us"]
issuers = { choria = "{issuer}" }
callers = ["up=*"]
as = "up={name}.us"
token = "callers-of-us.jwt"
"#;

const GATEWAY: &str = r#"
fabric = "acme"
region = "eu"
[broker]
servers = ["nats://localhost:4222"]
[link]
listen = "0.0.0.0:7440"
advertise = "eu-1.example.net:7440"
tls = { certificate = "gw.pem", key = "gw-key.pem", ca = "ca.pem" }
[export]
collectives = ["mcollective"]
"#;

impl Fabric {
    pub(crate) fn new() -> Self {
        let fleet = ClientPermissions { fleet_management: true, ..ClientPermissions::default() };
        let delegator =
            ClientPermissions { authentication_delegator: true, ..ClientPermissions::default() };
        let (eu, us) = (Region::new("eu"), Region::new("us"));
        eu.certify_gateway("antiphon://acme/eu/eu-1");
        eu.certify("eu.privileged.mcollective", 4000);
        eu.token("gw", "up=gw", &[], delegator);
        eu.token("callers-of-us", "up=us", &["*"], fleet.clone());
        us.certify("alice.mcollective", 4000);
        us.revoke(&[]);
        us.token("alice", "up=alice", &["rpcutil.*"], fleet);
        Self { eu, us }
    }

    /// Reads a configuration with these settings, like `antiphon config check`.
    pub(crate) fn check(&self, settings: &str) -> Result<config::Config, Vec<String>> {
        let us = self.us.path("").display().to_string();
        let settings = settings
            .replace("{us}", us.trim_end_matches('/'))
            .replace("{issuer}", &self.us.issuer())
            .replace("{own-issuer}", &self.eu.issuer());
        let file = self.eu.path("gateway.toml");
        fs::write(&file, format!("{GATEWAY}{settings}")).unwrap();
        let text = |problem: &config::Problem| {
            let line = problem.line.map_or("-".to_owned(), |line| line.to_string());
            format!("{line} {}: {}", problem.key, problem.reason)
        };
        config::check(&file).map_err(|problems| problems.list().iter().map(text).collect())
    }
}

/// Returns what the section `[vouch]` loads, or the problems of the configuration.
pub(crate) fn check(fabric: &Fabric, settings: &str) -> Result<Arc<Vouching>, Vec<String>> {
    fabric.check(settings).map(|config| config.vouch.expect("it vouches"))
}

/// A configuration with relative paths in every key that names a file, but those of Vault. `LOGIN`
/// is replaced by one way to log in.
const ALL_FILES: &str = r#"
fabric = "acme"
region = "eu"
export.collectives = ["mcollective"]
identity.cas = { eu = "ca.pem" }
policy = { file = "policy.toml", callers = { ca = "us-ca.pem", crl = ["us-revoked.pem"] } }
audit.file = "audit.log"
record.folder = "recordings"
[broker]
servers = ["tls://localhost:4222"]
tls = { certificate = "gw.pem", key = "gw-key.pem", ca = "ca.pem" }
LOGIN
[link]
listen = "127.0.0.1:7440"
advertise = "eu-1.example.net:7440"
tls = { certificate = "gw.pem", key = "gw-key.pem", ca = "ca.pem" }
proxy = "http://proxy.example.net:3128"
proxy_user = "eu"
proxy_password_file = "gw.seed"
[admin]
listen = "unix:admin.sock"
tls = { certificate = "gw.pem", key = "gw-key.pem", ca = "ca.pem" }
[vouch]
certificate = "eu.privileged.mcollective.pem"
key = "eu.privileged.mcollective-key.pem"
signer = { token = "gw.jwt", seed = "gw.seed" }
[[vouch.callers]]
from = ["us"]
ca = "us-ca.pem"
crl = ["us-revoked.pem"]
callers = ["choria=*"]
as = "choria={name}.us"
token = "callers-of-us.jwt"
"#;

/// Returns a fabric in which `eu` has the files of [`ALL_FILES`].
fn with_all_files() -> Fabric {
    let fabric = Fabric::new();
    for name in ["ca.pem", "revoked.pem"] {
        fs::copy(fabric.us.path(name), fabric.eu.path(&format!("us-{name}"))).unwrap();
    }
    fs::write(fabric.eu.path("policy.toml"), "[default]\n").unwrap();
    fabric
}

#[test]
fn relative_paths_start_at_the_file_from_any_folder() {
    let fabric = with_all_files();
    let absolute = fabric.eu.path("").display().to_string();
    let depth = std::env::current_dir().unwrap().components().count() - 1;
    let relative = format!("{}{}", "../".repeat(depth), absolute.trim_start_matches('/'));
    for login in [
        "user = 'gw'\npassword_file = 'gw.seed'",
        "token_file = 'gw.jwt'",
        "choria = { token = 'gw.jwt', seed = 'gw.seed' }",
    ] {
        let text = ALL_FILES.replace("LOGIN", login);
        let read = |folder: &str| {
            let config =
                config::check_text(format!("{folder}gateway.toml").as_ref(), &text).unwrap();
            format!("{:?}", (&config.folders, config.vouch.as_ref().map(|vouch| vouch.settings())))
        };
        let [from, to] = [&relative, &absolute].map(|folder| folder.trim_end_matches('/'));
        assert_eq!(read(&relative).replace(from, to), read(&absolute), "{login}");
    }
}

#[test]
fn every_state_of_a_file_during_its_renewal_is_a_temporary_problem() {
    let fabric = with_all_files();
    fs::copy(fabric.eu.path("ca.pem"), fabric.eu.path("eu-ca.pem")).unwrap();
    let all = ALL_FILES.replace(r#"{ eu = "ca.pem" }"#, r#"{ eu = "eu-ca.pem" }"#);
    let text = all.replace("LOGIN", "choria = { token = 'gw.jwt', seed = 'gw.seed' }");
    let certificates = ["gw.pem", "eu.privileged.mcollective.pem"];
    let keys = ["gw-key.pem", "eu.privileged.mcollective-key.pem", "gw.seed"];
    let cas = ["ca.pem", "eu-ca.pem", "us-ca.pem", "us-revoked.pem"];
    for name in [&certificates[..], &keys, &cas, &["gw.jwt", "callers-of-us.jwt"]].concat() {
        let (path, aside) = (fabric.eu.path(name), fabric.eu.path("aside"));
        let whole = fs::read_to_string(&path).unwrap();
        let require_temporary = |state: &str| {
            let checked = config::check_text(&fabric.eu.path("gateway.toml"), &text);
            let Err(problems) = checked else { panic!("{name} {state} is accepted") };
            assert!(problems.list().iter().all(|it| it.is_temporary), "{state}: {problems}");
        };

        fs::rename(&path, &aside).unwrap();
        require_temporary("missing");
        fs::copy(&aside, &path).unwrap();
        let other_key = keys.contains(&name).then(|| Subject::nameless().key_pem());
        for content in ["", &whole[..whole.len() / 2]].into_iter().chain(other_key.as_deref()) {
            fs::write(&path, content).unwrap();
            require_temporary(&format!("with {} bytes", content.len()));
        }
        fs::rename(&aside, &path).unwrap();
    }
}

#[test]
fn certificates_are_temporary_problems_before_and_after_their_time() {
    let fabric = Fabric::new();
    let text = format!("{GATEWAY}{V1}").replace("{us}/", &fabric.us.path("").display().to_string());
    for subject in [Subject::nameless().far_future(), Subject::nameless().long_expired()] {
        let issued = Authority::new("ca").issue(&subject);
        for file in ["gw.pem", "eu.privileged.mcollective.pem"] {
            fs::copy(issued.path("certificate.pem"), fabric.eu.path(file)).unwrap();
        }

        let problems = config::check_text(&fabric.eu.path("gateway.toml"), &text).unwrap_err();

        let found: Vec<_> = problems.list().iter().map(|it| (&*it.key, it.is_temporary)).collect();
        assert_eq!(found, [("link.tls", true), ("vouch.certificate", true)]);
    }
}

#[test]
fn tokens_are_temporary_problems_before_and_after_their_time() {
    let Fabric { mut eu, us } = Fabric::new();
    let settings = V2.replace("{issuer}", &us.issuer()).replace("{own-issuer}", &eu.issuer());
    let text = format!("{GATEWAY}{settings}");
    let may = ClientPermissions {
        fleet_management: true,
        authentication_delegator: true,
        ..ClientPermissions::default()
    };
    for seconds in [UnixTime::now().as_secs() + 86_400, 1] {
        eu.tokens_from = UnixTime::since_unix_epoch(Duration::from_secs(seconds));
        eu.token("gw", "up=gw", &[], may.clone());
        eu.token("callers-of-us", "up=us", &["*"], may.clone());

        let problems = config::check_text(&eu.path("gateway.toml"), &text).unwrap_err();

        let found: Vec<_> = problems.list().iter().map(|it| it.is_temporary).collect();
        assert_eq!(found, [true; 2], "{problems}");
    }
}

#[test]
fn whitelist_is_bypassed_only_by_open_patterns_that_keep_names() {
    let renamed = check(&Fabric::new(), V1).unwrap().settings().callers[0].clone();
    let alice = [r"^alice\.mcollective$".to_owned()];
    assert!(!renamed.bypasses(&alice));

    let mut kept = renamed;
    kept.names = "{id}".parse().unwrap();
    for (pattern, is_open) in
        [("choria=foreman.mcollective", false), ("choria=*", true), ("choria=*.mcollective", true)]
    {
        kept.callers = vec![pattern.parse().unwrap()];
        assert_eq!(kept.bypasses(&alice), is_open, "{pattern}");
        assert!(!kept.bypasses(&[r"\.mcollective$".to_owned()]), "{pattern}");
    }
    kept.trust.allow = Some(vec![alice[0].clone(), "^foreman".to_owned()]);
    assert!(!kept.bypasses(&alice));
}

#[test]
fn expired_certificate_to_vouch_with_is_a_warning_and_signs_nothing() {
    let fabric = Fabric::new();
    fabric.eu.certify("eu.privileged.mcollective", 2001);
    let text = format!("{GATEWAY}{V1}").replace("{us}/", &fabric.us.path("").display().to_string());

    let config = config::check_text(&fabric.eu.path("gateway.toml"), &text).unwrap();

    let warning = config.warnings.iter().find(|warning| warning.key == "vouch.certificate");
    assert!(warning.unwrap().to_string().contains("--renew-vouch"));
    let request = fabric.us.v1("alice.mcollective", super::ping(super::ALICE));
    let vouched = config.vouch.unwrap().vouch(&"us".parse().unwrap(), &request, super::now());
    assert_eq!(vouched.unwrap_err().kind(), "key-out-of-date");
}
