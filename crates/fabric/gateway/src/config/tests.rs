mod manual;
mod regions;
mod teams;
mod warnings;

use std::fs;

use antiphon_broker::{Auth, Secret};
use antiphon_core::{Limits, Periods};

use antiphon_admin::Right;

use super::*;
use crate::testing::Authority;

/// A configuration with most of the sections.
const EXAMPLE: &str = r#"
fabric = "acme"
region = "eu"
gateway = "eu-1"
[broker]
servers = ["nats://localhost:4222"]
tls = { certificate = "gw.pem", key = "gw-key.pem", ca = "ca.pem" }
handshake_first = true
monitors = ["http://localhost:8222"]
reply_subject = "choria.federation.{region}.collective"
joined = ["ap"]
[link]
listen = "0.0.0.0:7440"
advertise = "eu-1.example.net:7440"
tls = { certificate = "gw.pem", key = "gw-key.pem", ca = "ca.pem" }
seeds = ["us-1.example.net:7440"]
peers = "all"
dial = { "us-1" = "10.1.0.7:7440" }
[identity]
names = { us = ["gw1.us.example.net"] }
common_name = false
[transit]
allow = false
[export]
collectives = ["mcollective"]
reply_subjects = []
[federation]
names = { london = "eu" }
[policy]
callers = { ca = "ca.pem" }
[admin]
listen = "unix:/run/antiphon/eu-1.sock"
[http]
listen = "127.0.0.1:7442"
"#;

const SMALLEST: &str = r#"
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

fn authority() -> Authority {
    let authority = Authority::new();
    authority.issue("gw", &["antiphon://acme/eu/eu-1"], &[]);
    authority
}

fn check_text(authority: &Authority, text: &str) -> Result<Config, Problems> {
    let path = authority.folder().join("gateway.toml");
    fs::write(&path, text).unwrap();
    check(&path)
}

/// Returns the problems as `line key: reason`. Checks that each one names the file.
fn problems(authority: &Authority, text: &str) -> Vec<String> {
    let problems = check_text(authority, text).expect_err("it has problems");
    let show = |problem: &Problem| {
        assert!(problem.file.ends_with("gateway.toml"));
        let line = problem.line.map_or("-".to_owned(), |line| line.to_string());
        format!("{line} {}: {}", problem.key, problem.reason)
    };
    problems.list().iter().map(show).collect()
}

fn assert_problem(problems: &[String], expected: &str) {
    assert!(
        problems.iter().any(|problem| problem.contains(expected)),
        "{expected:?} not in {problems:#?}"
    );
}

#[test]
fn the_documented_example_is_good() {
    let config = check_text(&authority(), EXAMPLE).unwrap();
    assert_eq!(config.gateway.as_str(), "eu-1");
    assert_eq!(
        config.admin,
        Admin::Unix { path: "/run/antiphon/eu-1.sock".into(), users: BTreeMap::new() }
    );
    assert_eq!(config.link.dial.len(), 1);
    assert_eq!(config.federation["london"].as_str(), "eu");
    assert!(config.broker.tls.is_some() && config.broker.common.handshake_first);
    assert!(config.peers.is_none());
}

#[test]
fn the_defaults_are_those_documented() {
    let config = check_text(&authority(), SMALLEST).unwrap();
    assert_eq!(config.gateway.as_str(), "eu-1", "from the certificate");
    assert_eq!(config.reply_template, antiphon_core::REPLY_TEMPLATE_DEFAULT);
    assert_eq!(config.broker.common.auth, Auth::Anonymous);
    assert_eq!(
        config.admin,
        Admin::Unix { path: "/run/antiphon/eu-1.sock".into(), users: BTreeMap::new() }
    );
    assert_eq!((config.http, config.transit), (None, false));
    assert_eq!(config.drain_grace, DRAIN_GRACE_DEFAULT);
    assert_eq!(config.periods, Periods::default());
    let memory = super::memory::MemoryDefaults::of(antiphon_host::memory::bytes_max());
    let limits = Limits {
        queue_spare_bytes: memory.queue_spare_bytes,
        window_spare_bytes: memory.window_spare_bytes,
        ..Limits::default()
    };
    assert_eq!(config.limits, limits);
    assert!(config.federation.is_empty());
}

/// A complete configuration with Vault. The certificate files do not exist yet.
const VAULT: &str = r#"
fabric = "acme"
region = "eu"
gateway = "eu-9"
[broker]
servers = ["nats://localhost:4222"]
[link]
listen = "0.0.0.0:7440"
advertise = "eu-9.example.net:7440"
tls = { certificate = "new/gw.pem", key = "new/gw-key.pem", ca = "new/ca.pem" }
[identity.vault]
address = "https://vault.example.net:8200"
namespace = "choria"
ca = "ca.pem"
role_id = "7f4b"
secret_id_file = "secret-id"
role = "antiphon-eu"
dns_names = ["eu-9.example.net"]
ttl = "72h"
[export]
collectives = ["mcollective"]
"#;

#[test]
fn files_that_vault_makes_need_not_be_there() {
    let authority = authority();
    fs::write(authority.folder().join("secret-id"), "s").unwrap();
    let config = check_text(&authority, VAULT).unwrap();
    let vault = config.vault.unwrap();
    assert_eq!(vault.subject.uris, ["antiphon://acme/eu/eu-9"]);
    assert_eq!((vault.auth_mount.as_str(), vault.mount.as_str()), ("approle", "pki"));
    assert_eq!(vault.ttl, Some(Duration::from_secs(72 * 3600)));
    assert!(!config.link.tls.files.certificate.exists());
}

#[test]
fn an_expired_certificate_of_vault_does_not_prevent_the_start() {
    let authority = authority();
    fs::write(authority.folder().join("secret-id"), "s").unwrap();
    authority.issue_ended("gw", &["antiphon://acme/eu/eu-9"]);
    let text = VAULT.replace("new/", "");
    let config = check_text(&authority, &text).unwrap();
    assert_eq!(config.vault.unwrap().subject.uris, ["antiphon://acme/eu/eu-9"]);
    let by_operator = text.replace("[identity.vault]", "[vault]");
    assert_problem(&problems(&authority, &by_operator), "gw.pem: expired at");
    authority.issue("gw", &["antiphon://acme/eu/eu-9"], &[]);
    fs::write(authority.folder().join("ca.pem"), "half a CA").unwrap();
    assert_problem(&problems(&authority, &text), "link.tls: ");
}

#[test]
fn vault_requires_https_and_a_ca() {
    let authority = authority();
    let plain = VAULT.replace("https://", "http://");
    let found = problems(&authority, &plain);
    assert_problem(&found, "identity.vault.address: http is for this machine only");
    assert_problem(&found, "identity.vault.secret_id_file: ");
    let blind = VAULT.replacen("ca = \"ca.pem\"\n", "", 1);
    assert_problem(&problems(&authority, &blind), "identity.vault.ca: is missing");
}

#[test]
fn a_key_that_others_may_read_is_rejected_unless_allowed() {
    use std::os::unix::fs::PermissionsExt as _;
    let authority = authority();
    let key = authority.folder().join("gw-key.pem");
    fs::set_permissions(&key, fs::Permissions::from_mode(0o644)).unwrap();
    let found = problems(&authority, SMALLEST);
    assert_problem(&found, "gw-key.pem: other users may read or write it (mode 644)");
    let allowed = format!("{SMALLEST}[identity]\nreadable_keys = true\n");
    check_text(&authority, &allowed).unwrap();
    fs::set_permissions(&key, fs::Permissions::from_mode(0o640)).unwrap();
    check_text(&authority, SMALLEST).unwrap();
}

#[test]
fn a_crl_that_cannot_be_read_is_named() {
    let authority = authority();
    fs::write(authority.folder().join("crl.pem"), "half a list").unwrap();
    let text = SMALLEST.replace("ca = \"ca.pem\" }", "ca = \"ca.pem\", crl = [\"crl.pem\"] }");
    assert_problem(&problems(&authority, &text), "crl.pem: contains no CRL");
}

#[test]
fn optional_settings_are_read() {
    let text = format!(
        "{SMALLEST}[drain]\ngrace = \"40s\"\n[limits]\nhops = 4\nframe_bytes = 1048576\n\
         [log]\nformat = \"json\"\nfilter = \"debug\"\n"
    );
    let text = text.replace("[export]", "ping = \"500ms\"\ntimeout = \"2s\"\n[export]");
    let config = check_text(&authority(), &text).unwrap();
    assert_eq!(config.periods.ping, Duration::from_millis(500));
    assert_eq!(config.periods.link_timeout, Duration::from_secs(2));
    assert_eq!(config.drain_grace, Duration::from_secs(40));
    assert_eq!((config.limits.hops, config.limits.frame_bytes_max), (4, 1 << 20));
    assert_eq!(config.log, Log { json: true, filter: "debug".to_owned() });
}

#[test]
fn nodes_are_known_for_a_week_unless_the_region_may_lose_all() {
    let authority = authority();
    for (keys, days) in [
        ("", 7),
        ("may_lose = '99%'", 7),
        ("may_lose = '100%'", 1),
        ("may_lose = '100%'\nknown_for = '3d'", 3),
    ] {
        let config = check_text(&authority, &format!("{SMALLEST}[nodes]\n{keys}\n")).unwrap();
        assert_eq!(config.known_for().as_secs(), days * 86_400, "{keys}");
    }
}

#[test]
fn time_for_which_nodes_are_known_is_at_most_that_of_the_list() {
    let authority = authority();
    let text = |time: &str| format!("{SMALLEST}[nodes]\nknown_for = \"{time}\"\n");
    assert_eq!(check_text(&authority, &text("30d")).unwrap().known_for().as_secs(), 30 * 86_400);
    for time in ["31d", "0s", "5ms"] {
        assert_problem(&problems(&authority, &text(time)), "nodes.known_for: must be");
    }
}

#[test]
fn share_of_nodes_that_may_be_lost_is_a_percentage() {
    let authority = authority();
    let text = |share: &str| format!("{SMALLEST}[nodes]\nmay_lose = \"{share}\"\n");
    assert_eq!(check_text(&authority, &text("25%")).unwrap().may_lose_percent, Some(25));
    for share in ["25", "0.25", "101%", "-1%", "off"] {
        assert_problem(&problems(&authority, &text(share)), "nodes.may_lose: expected a whole");
    }
}

#[test]
fn accepted_warnings_are_codes() {
    let with = |codes: &str| format!("{SMALLEST}[check]\naccept = [{codes}]\n");
    let config = check_text(&authority(), &with("'MEMB-012', 'E2E-006'")).unwrap();
    assert_eq!(config.accepted_warnings, ["E2E-006", "MEMB-012"].map(str::to_owned).into());
    let error = check_text(&authority(), &with("'memb12'")).unwrap_err().to_string();
    assert!(error.contains("check.accept: \"memb12\" is not the code of a check"), "{error}");
}

#[test]
fn the_folders_of_secrets_are_known_so_that_they_can_be_hidden() {
    let authority = authority();
    let secrets = authority.folder().join("secrets");
    fs::create_dir(&secrets).unwrap();
    fs::write(secrets.join("password"), "secret\n").unwrap();
    let login = "[broker]\nuser = \"eu\"\npassword_file = \"secrets/password\"\n";
    let config = check_text(&authority, &SMALLEST.replace("[broker]\n", login)).unwrap();
    assert!(config.folders.contains(&secrets), "{:?}", config.folders);
    assert!(config.folders.contains(authority.folder()), "{:?}", config.folders);
}

#[test]
fn a_proxy_is_read_with_its_login_and_exceptions() {
    let authority = authority();
    fs::write(authority.folder().join("password"), "secret\n").unwrap();
    let with = |keys: &str| SMALLEST.replace("[link]\n", &format!("[link]\n{keys}\n"));
    let proxy = "proxy = \"http://proxy.example.net:3128\"\n";
    let login = "proxy_user = \"eu\"\nproxy_password_file = \"password\"\n";
    let exceptions = "no_proxy = [\".example.org\", \"10.0.0.0/8\", \"[2001:db8::1]\"]\n";
    let config = check_text(&authority, &with(&format!("{proxy}{login}{exceptions}"))).unwrap();
    let found = config.link.proxy.unwrap();
    assert_eq!(found.login.unwrap().password.read().unwrap(), "secret");
    for (host, serves) in [
        ("us-1.example.net", true),
        ("a.example.org", false),
        ("10.1.2.3", false),
        ("2001:db8::1", false),
    ] {
        assert_eq!(found.proxy.serves(host, 443), serves, "{host}");
    }

    for (keys, expected) in [
        (login, "link.proxy: is missing"),
        ("proxy = \"socks5://proxy:1080\"", "link.proxy: is not the address of an HTTP proxy"),
        ("proxy = \"http://eu:secret@proxy:3128\"", "link.proxy: contains a user"),
        ("proxy = \"http://proxy:99999\"", "link.proxy: is not the address of an HTTP proxy"),
        (&format!("{proxy}proxy_user = \"eu\""), "link.proxy_password_file: is missing"),
        (&format!("{proxy}no_proxy = [\"http://a\"]"), "link.no_proxy: \"http://a\" is not a host"),
        (&format!("{proxy}no_proxy = [\"10.0.0.0/33\"]"), "link.no_proxy: \"10.0.0.0/33\""),
        ("dial_only = [\"10.0.0.0/8:x\"]", "link.dial_only: \"10.0.0.0/8:x\" has no port"),
        ("reach = \"none\"", "link.reach: unknown variant `none`"),
        ("reach = true", "link.reach: invalid type: boolean, expected a string"),
    ] {
        assert_problem(&problems(&authority, &with(keys)), expected);
    }
}

#[test]
fn an_empty_file_lacks_all_required_keys() {
    let problems = problems(&authority(), "");
    for key in [
        "fabric",
        "region",
        "broker.servers",
        "link.listen",
        "link.advertise",
        "link.tls",
        "export.collectives",
    ] {
        assert_problem(&problems, &format!("- {key}: is missing"));
    }
}

#[test]
fn every_problem_is_reported_at_once_with_its_line() {
    let text = r#"
fabric = "a b"
region = 5
[broker]
servers = ["http://x:1", "nats://localhost:x"]
reply_subject = "a.{what}.*"
password_file = "no-such-file"
[link]
listen = "localhost"
advertise = "eu-1"
tls = { certificate = "gw.pem", key = "absent.pem", ca = "ca.pem" }
seeds = ["us-1:0"]
peers = "some"
ping = "soon"
[export]
collectives = ["a.b"]
reply_subjects = ["a..b"]
[limits]
frame_bytes = 0
[drain]
grace = "0s"
"#;
    let problems = problems(&authority(), text);
    for expected in [
        "2 fabric: \"a b\" is not a fabric: expected 1 to 63 characters",
        "3 region: invalid type: integer",
        "5 broker.servers: server URL \"http://x:1\" has a scheme other than nats and tls",
        "5 broker.servers: server URL \"nats://localhost:x\" has a port",
        "6 broker.reply_subject:",
        "7 broker.password_file:",
        "- broker.user: is missing",
        "9 link.listen: \"localhost\" is not address:port",
        "10 link.advertise: \"eu-1\" is not host:port",
        "11 link.tls.key:",
        "12 link.seeds: \"us-1:0\"",
        "13 link.peers: expected \"all\" or a list of regions",
        "14 link.ping:",
        "16 export.collectives: \"a.b\" is not a collective",
        "17 export.reply_subjects: \"a..b\"",
        "19 limits.frame_bytes: must be more than zero",
        "21 drain.grace: must be longer than zero",
    ] {
        assert_problem(&problems, expected);
    }
}

#[test]
fn every_unknown_key_is_named_with_its_line() {
    let text = SMALLEST
        .replace("[link]\n", "colour = \"red\"\n[link]\nlisten_on = \"x\"\n")
        .replace("ca = \"ca.pem\" }", "ca = \"ca.pem\", cipher = \"x\" }")
        + "[gossip]\nport = 1\n";
    let problems = problems(&authority(), &text);
    assert_eq!(problems.len(), 4, "{problems:#?}");
    assert_problem(&problems, "6 broker.colour: is unknown");
    assert_problem(&problems, "8 link.listen_on: is unknown");
    assert_problem(&problems, "11 link.tls.cipher: is unknown");
    assert_problem(&problems, "gossip: is unknown");
}

#[test]
fn every_line_with_a_syntax_error_is_named() {
    let problems = problems(&authority(), "fabric = \nregion = \"eu\"\n[broker\n");
    assert_problem(&problems, "1 : ");
    assert_problem(&problems, "3 : ");
}

#[test]
fn a_section_that_is_no_table_names_its_key() {
    let problems = problems(&authority(), "fabric = \"acme\"\nlink = 7440\n");
    assert_problem(&problems, "2 link: invalid type");
}

#[test]
fn the_certificate_of_another_region_is_rejected_with_a_reason() {
    let authority = authority();
    authority.issue("gw", &["antiphon://acme/us/us-1"], &[]);
    let problems = problems(&authority, EXAMPLE);
    assert_problem(
        &problems,
        "3 region: eu is configured, but the certificate belongs to region us, expected eu",
    );
    assert_problem(
        &problems,
        "4 gateway: eu-1 is configured, but the certificate belongs to gateway",
    );
}

#[test]
fn another_fabrics_certificate_is_refused() {
    let authority = authority();
    authority.issue("gw", &["antiphon://other/eu/eu-1"], &[]);
    let problems = problems(&authority, EXAMPLE);
    assert_problem(&problems, "link.tls.certificate:");
    assert_problem(&problems, "certificate belongs to fabric other, not to acme");
}

#[test]
fn without_a_gateway_in_the_certificate_the_host_name_is_used() {
    let authority = authority();
    authority.issue("gw", &["antiphon://acme/eu"], &[]);
    let config = check_text(&authority, SMALLEST).unwrap();
    let host = rustix::system::uname();
    let host = host.nodename().to_string_lossy();
    assert_eq!(config.gateway.as_str(), host.split('.').next().unwrap());
    assert_eq!(check_text(&authority, EXAMPLE).unwrap().gateway.as_str(), "eu-1");
}

#[test]
fn a_key_of_another_certificate_names_both_files() {
    let authority = authority();
    let other = authority.issue("other", &["antiphon://acme/eu/eu-2"], &[]);
    fs::copy(other.key, authority.folder().join("gw-key.pem")).unwrap();
    let problems = problems(&authority, EXAMPLE);
    assert_problem(&problems, "gw-key.pem does not belong to certificate file");
}

#[test]
fn a_login_is_one_of_several() {
    let authority = authority();
    let file = |name: &str, text: &str| {
        let path = authority.folder().join(name);
        fs::write(&path, text).unwrap();
        Secret::File(path)
    };
    let (secret, seed) = (file("secret", "x\n"), file("seed", &"0f".repeat(32)));
    let with = |lines: &str| SMALLEST.replace("[link]", &format!("{lines}\n[link]"));
    let auth = |lines: &str| check_text(&authority, &with(lines)).unwrap().broker.common.auth;
    assert_eq!(
        auth("user = \"gw\"\npassword_file = \"secret\""),
        Auth::Password { user: "gw".to_owned(), password: secret.clone() }
    );
    assert_eq!(auth("token_file = \"secret\""), Auth::Token { token: secret.clone() });
    assert_eq!(
        auth("choria = { token = \"secret\", seed = \"seed\" }"),
        Auth::Choria { token: secret, seed }
    );
    let both = problems(&authority, &with("token_file = \"secret\"\ncredentials = \"secret\""));
    assert_problem(&both, "broker: has more than one of");
    let no_credentials = problems(&authority, &with("credentials = \"secret\""));
    assert_problem(&no_credentials, "4 broker: ");
    assert_problem(&no_credentials, "secret");
}

#[test]
fn a_server_named_by_tls_needs_certificates() {
    let text = SMALLEST.replace("nats://", "tls://");
    assert_problem(&problems(&authority(), &text), "broker.tls: is missing");
}

#[test]
fn an_admin_address_on_tcp_needs_certificates() {
    let tcp = format!("{SMALLEST}[admin]\nlisten = \"127.0.0.1:7441\"\n");
    assert_problem(&problems(&authority(), &tcp), "admin.tls: is missing");
    assert_problem(&problems(&authority(), &tcp), "admin.allow: is missing");
    let tls = "tls = { certificate = \"gw.pem\", key = \"gw-key.pem\", ca = \"ca.pem\" }\n\
               allow = [\"ops\"]\n";
    let config = check_text(&authority(), &(tcp.clone() + tls)).unwrap();
    assert!(matches!(config.admin, Admin::Tcp { socket: None, .. }));
    let listen = |addresses| tcp.replace("\"127.0.0.1:7441\"", addresses) + tls;
    let both = check_text(&authority(), &listen("['unix:/s', '127.0.0.1:7441']")).unwrap();
    assert!(matches!(both.admin, Admin::Tcp { socket: Some(_), .. }));
    for wrong in ["[]", "['unix:/a', 'unix:/b']"] {
        assert_problem(&problems(&authority(), &listen(wrong)), "admin.listen: must name a socket");
    }
}

#[test]
fn operators_have_the_rights_that_the_configuration_gives_them() {
    let admin = format!(
        "{SMALLEST}[admin]\nlisten = \"127.0.0.1:7441\"\nallow = [\"ops\"]\n\
         tls = {{ certificate = \"gw.pem\", key = \"gw-key.pem\", ca = \"ca.pem\" }}\n"
    );
    let text = format!("{admin}rights = {{ dashboard = [\"read\"] }}\n");
    let Admin::Tcp { operators, .. } = check_text(&authority(), &text).unwrap().admin else {
        panic!("not on TCP")
    };
    assert_eq!(operators["ops"], Rights::all());
    assert_eq!(operators["dashboard"], [Right::Read].into_iter().collect());
    let twice = format!("{admin}rights = {{ ops = [\"read\"] }}\n");
    assert_problem(&problems(&authority(), &twice), "admin.rights.ops: is also in admin.allow");
    let unknown = format!("{admin}rights = {{ ops = [\"write\"] }}\n");
    assert_problem(&problems(&authority(), &unknown), "admin.rights");
    let number = format!("{admin}rights = {{ ops = [1] }}\n");
    let expected = "admin.rights: invalid type: integer, expected a string";
    assert_problem(&problems(&authority(), &number), expected);
}

#[test]
fn a_socket_path_has_a_longest_length() {
    let text = format!("{SMALLEST}[admin]\nlisten = \"unix:/{}\"\n", "x".repeat(107));
    assert_problem(&problems(&authority(), &text), "admin.listen: is longer than the 107 bytes");
}

#[test]
fn a_file_that_is_not_there_is_one_problem() {
    let problems = check(Path::new("/no/such/gateway.toml")).unwrap_err();
    assert!(problems.to_string().starts_with("/no/such/gateway.toml: cannot be read"));
}

#[test]
fn a_problem_reads_as_file_line_key_reason() {
    let authority = authority();
    let problems = check_text(&authority, &EXAMPLE.replace("\"all\"", "7")).unwrap_err();
    let file = authority.folder().join("gateway.toml");
    let line = EXAMPLE.lines().position(|line| line.starts_with("peers = ")).unwrap() + 1;
    let expected = format!("{}:{line}: link.peers: ", file.display());
    assert!(problems.to_string().starts_with(&expected), "{problems}");
}

#[test]
fn the_problems_of_the_policy_file_are_reported_too() {
    let authority = authority();
    fs::write(authority.folder().join("policy.toml"), "[[export]]\nname = \"a\"\n").unwrap();
    let text = format!("{SMALLEST}colour = 1\n[policy]\nfile = \"policy.toml\"\n");
    let problems = check_text(&authority, &text).unwrap_err();
    let problems: Vec<String> = problems.list().iter().map(ToString::to_string).collect();
    assert_eq!(problems.len(), 2, "{problems:#?}");
    assert!(problems[0].contains("gateway.toml:12: export.colour: is unknown"), "{problems:#?}");
    assert!(problems[1].contains("policy.toml:1: export.0.effect: is missing"), "{problems:#?}");
}

#[test]
fn a_rule_that_names_callers_requires_keys_that_prove_them() {
    let authority = authority();
    let rule = "[[accept]]\nname = \"ops\"\ncallers = [\"choria=*\"]\neffect = \"allow\"\n";
    fs::write(authority.folder().join("policy.toml"), rule).unwrap();
    let file = format!("{SMALLEST}[policy]\nfile = \"policy.toml\"\n");
    let problems = check_text(&authority, &file).unwrap_err();
    assert!(problems.to_string().contains("a rule names callers"), "{problems}");
    let with = format!("{file}callers = {{ ca = \"ca.pem\" }}\n");
    let config = check_text(&authority, &with).unwrap();
    assert_eq!(config.policy.policy.accept.rules.len(), 1);
    let no_trust = format!("{SMALLEST}[policy]\ncallers = {{}}\n");
    assert_problem(&self::problems(&authority, &no_trust), "policy.callers: needs ca");
    let no_key = format!("{SMALLEST}[policy]\ncallers = {{ issuers = {{ a = \"b\" }} }}\n");
    assert_problem(&self::problems(&authority, &no_key), "policy.callers.issuers: ");
}

#[test]
fn sizes_take_units() {
    let authority = authority();
    let sizes = "[limits]\nqueue_bytes = '128MiB'\nintake_bytes = '2 GB'\nretention_bytes = 5\n\
                 [events]\nbytes_per_second = '64kib'\n[audit]\nfile = 'a'\nbytes_max = '1TiB'\n";
    let config = check_text(&authority, &format!("{SMALLEST}{sizes}")).unwrap();
    assert_eq!((config.limits.queue_bytes_max, config.limits.retention_bytes_max), (128 << 20, 5));
    assert_eq!(config.limits.queue_spare_bytes, 0, "an explicit limit holds");
    assert_eq!((config.intake_bytes, config.events.bytes_per_second), (2_000_000_000, 64 << 10));
    assert_eq!(config.audit.unwrap().bytes_max, 1 << 40);
    for (size, expected) in [
        ("'1.5GiB'", "\"1.5GiB\" is not a size: write a whole number and one of B, KiB"),
        ("'128M'", "\"128M\" is not a size"),
        ("-1", "expected a number of bytes, or a size such as"),
        ("'0MiB'", "must be more than zero"),
        ("'99999999999TiB'", "is too large"),
    ] {
        let text = format!("{SMALLEST}[limits]\nqueue_bytes = {size}\n");
        assert_problem(&problems(&authority, &text), &format!("13 limits.queue_bytes: {expected}"));
    }
}

#[test]
fn a_key_of_the_other_file_is_reported_with_that_file() {
    let text = format!("{SMALLEST}[limits]\ncaller = {{ per_second = 1, burst = 1 }}\n");
    let [found] = &problems(&authority(), &text)[..] else { panic!("not one problem") };
    assert!(found.starts_with("13 limits.caller: is unknown here: it belongs in the policy file"));
    let found = policy_text(Path::new("policy.toml"), "[limits]\nhops = 4\n").unwrap_err();
    assert!(found.to_string().ends_with("belongs in the gateway's configuration, gateway.toml"));
}
