//! The effect of each of Choria's keys on a client, and the rules that only a profile can hold.

use antiphon_choria_config::{KeySupport, keys};
use antiphon_client::config::tasks::TaskSettings;
use antiphon_client::config::{Profile, Source};
use antiphon_client::one_line;

use crate::config::{Files, environment};

/// Complete files for different kinds of clients. Every supported key has an effect on at least one
/// of them.
const FILES: [&str; 5] = [
    "plugin.choria.middleware_hosts = a:4222\nplugin.security.provider = file\nplugin.nats.user = u\n\
     plugin.nats.pass = p\nplugin.security.file.certificate = /c\nplugin.security.file.key = /k\n\
     plugin.security.file.ca = /ca\n",
    // Brokers from DNS, and certificates from Puppet.
    "plugin.choria.use_srv = true\nplugin.choria.puppetserver_host = p\n",
    "plugin.choria.federation.collectives = eu\nplugin.choria.federation_middleware_hosts = f:4222\n",
    "plugin.security.provider = choria\nplugin.security.choria.token_file = /t\n\
     plugin.security.choria.seed_file = /s\nplugin.security.choria.ca = /ca\n\
     plugin.security.choria.certificate = /c\nplugin.security.choria.key = /k\n",
    "plugin.security.client_anon_tls = true\nplugin.security.file.ca = /ca\n\
     plugin.choria.security.request_signer.url = https://aaa/\n\
     plugin.choria.security.request_signer.token_file = /t\n",
];

/// The values to try for each key. At least one of them differs from the default value.
const VALUES: [&str; 5] = ["7", "true", "false", "random", "name=value"];

/// Reads a file, both as a profile and as settings for tasks.
fn read(files: &Files, text: &str) -> Result<(Profile, TaskSettings), String> {
    let source = Source::File(files.write("client.conf", text));
    let environment = environment(&[]);
    let profile = Profile::load(&source, &[], &environment).map_err(|error| one_line(&error))?;
    let tasks = TaskSettings::of(&profile.config, &environment).unwrap();
    Ok((profile, tasks))
}

#[test]
fn every_key_is_honoured_harmless_or_refused_as_the_list_says() {
    let files = Files::new();
    let plain = FILES.map(|file| read(&files, file));
    let mut wrong: Vec<antiphon_choria_config::Key> = Vec::new();
    for key in keys() {
        let name = key.name.replace('*', "x");
        let with =
            FILES.iter().flat_map(|file| VALUES.map(|value| format!("{file}{name} = {value}\n")));
        let with: Vec<_> = with.map(|text| read(&files, &text)).collect();
        let changed = with
            .chunks(VALUES.len())
            .zip(&plain)
            .any(|(with, plain)| with.iter().any(|outcome| outcome != plain));
        let errors = || with.iter().filter_map(|one| one.as_ref().err());
        let told = |instead| errors().any(|one| one.contains(&name) && one.contains(instead));
        let good = match key.client {
            KeySupport::Honoured => changed,
            KeySupport::Ignored => !changed,
            KeySupport::Refused(_, instead) => told(instead),
        };
        wrong.extend((!good).then_some(*key));
    }
    assert!(wrong.is_empty(), "{wrong:#?}");
}

#[test]
fn rules_of_a_file_are_in_its_profile_and_never_lost_to_who_reads_a_configuration_alone() {
    let files = Files::new();
    let rules = "plugin.choria.require_client_filter = yes\nplugin.nats.credentials = ~/user.creds\n\
        plugin.security.ecc_curves = X25519, CurveP256\ncolor = false\n";
    let source = Source::File(files.write("client.conf", &format!("{}{rules}", FILES[0])));

    let profile = Profile::load(&source, &[], &environment(&[])).unwrap();

    assert!(profile.require_filter && !profile.colour && !profile.anonymous_tls);
    assert_eq!(profile.credentials.unwrap(), std::path::Path::new("/home/alice/user.creds"));
    assert_eq!(profile.tls.curves, ["X25519", "CurveP256"]);
}

#[test]
fn a_v2_client_needs_no_ca() {
    let files = Files::new();
    let text = FILES[3].lines().take(3).collect::<Vec<_>>().join("\n");
    let source = Source::File(files.write("client.conf", &text));
    let profile = Profile::load(&source, &[], &environment(&[])).unwrap();
    assert!(profile.anonymous_tls && profile.config.tls.is_none());
    let plain = environment(&[("INSECURE_DISABLE_TLS", "true")]);
    assert!(!Profile::load(&source, &[], &plain).unwrap().anonymous_tls);
}

#[test]
fn problems_outside_the_main_file_name_theirs() {
    let files = Files::new();
    files.write("etc/plugin.d/choria.cfg", "\nuse_srv = perhaps\n");
    files.write("etc/plugin.d/nats.cfg", "credentials = /u.creds\n");
    let problem = files.problem("etc/client.conf", FILES[0]);
    assert_eq!(
        problem,
        "etc/client.conf: plugin.choria.use_srv (etc/plugin.d/choria.cfg line 2) is \"perhaps\"; it must be true or false"
    );
}

#[test]
fn tls_may_start_before_the_broker_sends_anything() {
    let files = Files::new();
    let own = "collectives = [\"mcollective\"]\n[broker]\nservers = [\"nats://a:4222\"]\n\
        handshake_first = true\n[security.v1]\ncertificate = \"c\"\nkey = \"k\"\nca = \"ca\"\n";
    let choria = format!("{}plugin.antiphon.handshake_first = true\n", FILES[0]);
    for (name, text) in [("client.toml", own), ("client.conf", &choria)] {
        let source = Source::File(files.write(name, text));
        assert!(Profile::load(&source, &[], &environment(&[])).unwrap().handshake_first, "{name}");
    }
}

#[test]
fn files_may_be_saved_in_any_usual_encoding() {
    let files = Files::new();
    let (expected, _) = read(&files, FILES[0]).unwrap();
    let path = files.write("client.conf", "");
    let utf16: Vec<u8> = FILES[0].encode_utf16().flat_map(u16::to_le_bytes).collect();
    for bytes in [
        [b"\xef\xbb\xbf", FILES[0].as_bytes()].concat(),
        [b"\xff\xfe", &*utf16].concat(),
        [b"# caf\xe9\r\n", FILES[0].replace('\n', "\r\n").as_bytes()].concat(),
    ] {
        std::fs::write(&path, bytes).unwrap();
        let source = Source::File(path.clone());
        let profile = Profile::load(&source, &[], &environment(&[])).unwrap();
        assert_eq!(profile, expected);
    }
    std::fs::write(&path, b"identity = caf\xe9\n").unwrap();
    let error = Profile::load(&Source::File(path), &[], &environment(&[])).unwrap_err();
    assert!(one_line(&error).contains("identity contains invalid bytes: save the file as UTF-8"));
}
