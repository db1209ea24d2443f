//! Tests that gateways can read what `antiphon config new` writes.

use std::{
    fs,
    process::{Command, Output, Stdio},
};

use antiphon_gateway::config::{self, Admin, Config};

use crate::machine::Machine;

/// Runs `antiphon config new` in the machine's folder, without a terminal.
fn new(machine: &Machine, words: &str) -> Output {
    let mut command = Command::new(env!("CARGO_BIN_EXE_antiphon"));
    command.args(["config", "new"]).args(words.split_whitespace());
    command.current_dir(machine.folder()).stdin(Stdio::null()).output().unwrap()
}

fn said(output: &Output) -> String {
    String::from_utf8_lossy(&output.stderr).into_owned()
}

fn read(machine: &Machine, file: &str) -> Config {
    config::check(&machine.folder().join(file)).unwrap()
}

#[test]
fn a_certificate_that_names_its_gateway_leaves_little_to_say() {
    let machine = Machine::new();
    machine.issue("eu-1", "eu-1.example.net", Some("antiphon://acme/eu/eu-1"));
    let files = "--certificate eu-1.pem --key eu-1-key.pem --ca ca.pem";
    let places = "--broker localhost:24222 --advertise localhost:24740 --seed localhost:25740";
    let written = new(&machine, &format!("{files} {places}"));
    assert!(written.status.success(), "{}", said(&written));
    let config = read(&machine, "gateway.toml");
    let names = [config.fabric.as_str(), config.region.as_str(), config.gateway.as_str()];
    assert_eq!(names, ["acme", "eu", "eu-1"]);
    assert_eq!(config.broker.common.servers, ["tls://localhost:24222".parse().unwrap()]);
    assert!(config.broker.tls.is_some());
    assert_eq!(config.broker.monitors.len(), 1);
    assert_eq!(config.link.listen.to_string(), "127.0.0.1:24740");
    assert_eq!(config.seeds, ["localhost:25740".parse().unwrap()]);
    assert_eq!(config.http.unwrap().to_string(), "127.0.0.1:24742");
    let Admin::Unix { path, .. } = config.admin else { panic!("no socket") };
    assert!(path.ends_with("eu-1.sock"));
    // The next steps in the output are valid commands.
    for step in said(&written).lines().filter_map(|line| line.trim().strip_prefix("antiphon ")) {
        let typed = ["antiphon"].into_iter().chain(step.split(' '));
        antiphon_cli::args::Cli::read(typed, Ok(None)).unwrap();
    }
}

#[test]
fn host_names_come_to_stand_for_the_region_and_a_plain_broker_stays_plain() {
    let machine = Machine::new();
    machine.issue("gw", "gw1.us.example.net", None);
    fs::create_dir(machine.folder().join("etc")).unwrap();
    let written = new(
        &machine,
        "etc/us.toml --certificate gw.pem --key gw-key.pem --ca ca.pem --fabric acme --region us \
         --gateway us-1 --broker nats://a.example.net --broker nats://[::1]:5222 --advertise g.example.net:7440 \
         --monitor http://a.example.net:1 --collective web --collective db \
         --name us=gw2.us.example.net --name eu=gw1.eu.example.net",
    );
    assert!(written.status.success(), "{}", said(&written));
    let config = read(&machine, "etc/us.toml");
    let names = &config.naming.names;
    assert_eq!(names["eu"], ["gw1.eu.example.net"]);
    assert_eq!(names["us"], ["gw1.us.example.net", "gw2.us.example.net"]);
    assert!(config.broker.tls.is_none());
    assert_eq!(config.broker.common.servers.len(), 2);
    assert_eq!(config.broker.monitors, ["http://a.example.net:1".parse().unwrap()]);
    assert_eq!(config.export.len(), 2);
    assert_eq!(config.link.listen.to_string(), "0.0.0.0:7440");
}

#[test]
fn a_gateway_can_be_created_to_observe() {
    let machine = Machine::new();
    machine.issue("eu-1", "eu-1.example.net", Some("antiphon://acme/eu/eu-1"));
    let words = "--certificate eu-1.pem --key eu-1-key.pem --ca ca.pem --broker localhost";
    assert!(new(&machine, &format!("trial.toml --observe {words}")).status.success());
    let trial = read(&machine, "trial.toml");
    assert_eq!(trial.observe, Some(trial.export.clone()));
    assert!(new(&machine, words).status.success());
    assert_eq!(read(&machine, "gateway.toml").observe, None);
    let advertised = trial.link.advertise.to_string();
    assert_eq!(advertised, "eu-1.example.net:7440", "the name in the certificate");
}

#[test]
fn two_gateways_on_one_machine_have_an_address_each() {
    let machine = Machine::new();
    machine.issue("us-1", "us-1.example.net", Some("antiphon://acme/us/us-1"));
    let words = "--certificate us-1.pem --key us-1-key.pem --ca ca.pem --broker 127.0.0.2";
    assert!(new(&machine, &format!("{words} --advertise 127.0.0.2:7440")).status.success());
    let config = read(&machine, "gateway.toml");
    let places = [config.link.listen, config.http.unwrap()].map(|place| place.to_string());
    assert_eq!(places, ["127.0.0.2:7440", "127.0.0.2:7442"]);
}

#[test]
fn regions_that_cannot_be_dialled_are_reported_if_no_third_one_carries_their_traffic() {
    let machine = Machine::new();
    for region in ["ap", "eu", "us"] {
        let (name, uri) = (format!("{region}-1"), format!("antiphon://acme/{region}/{region}-1"));
        machine.issue(&name, &format!("{name}.example.net"), Some(&uri));
        let words = format!(
            "{region}.toml --certificate {name}.pem --key {name}-key.pem --ca ca.pem \
             --broker localhost --seed hub.example.net:7440"
        );
        assert!(new(&machine, &words).status.success());
        let file = machine.folder().join(format!("{region}.toml"));
        let text = fs::read_to_string(&file).unwrap();
        let text = match region {
            "ap" => text + "\n[transit]\nallow = true\n",
            _ => text.replacen("[link]\n", "[link]\nreach = \"siblings\"\n", 1),
        };
        fs::write(file, text).unwrap();
    }
    let check = |files: &[&str]| {
        let mut command = Command::new(env!("CARGO_BIN_EXE_antiphon"));
        let checked = command.args(["config", "check"]).args(files);
        let checked = checked.current_dir(machine.folder()).output().unwrap();
        assert!(checked.status.success(), "{}", said(&checked));
        said(&checked)
    };
    let change = |file: &str, into: &str, from: &str, to: &str| {
        let text = fs::read_to_string(machine.folder().join(file)).unwrap();
        assert!(text.contains(from), "{text}");
        fs::write(machine.folder().join(into), text.replacen(from, to, 1)).unwrap();
    };
    let is_reported = |files: &[&str]| check(files).contains("regions eu, us cannot be dialled");
    assert!(is_reported(&["eu.toml", "us.toml"]));
    assert!(!is_reported(&["ap.toml", "eu.toml", "us.toml"]));

    change("ap.toml", "ap-2.toml", "\nallow = true", "\nallow = false");
    assert!(is_reported(&["ap.toml", "ap-2.toml", "eu.toml", "us.toml"]), "one of ap does not");
    change("us.toml", "us-2.toml", "reach = \"siblings\"", "reach = \"all\"");
    assert!(!is_reported(&["eu.toml", "us.toml", "us-2.toml"]), "us-2 can be dialled");
    for region in ["ap", "eu", "us"] {
        let (file, trial) = (format!("{region}.toml"), format!("{region}-trial.toml"));
        change(&file, &trial, "# observe = true", "observe = true");
    }
    assert!(is_reported(&["ap-trial.toml", "eu.toml", "us.toml"]), "ap carries nothing");
    assert!(!is_reported(&["ap-trial.toml", "eu-trial.toml", "us-trial.toml"]));
}

#[test]
fn the_next_steps_are_right_for_any_file_name() {
    let machine = Machine::new();
    machine.issue("eu-1", "eu-1.example.net", Some("antiphon://acme/eu/eu-1"));
    let mut command = Command::new(env!("CARGO_BIN_EXE_antiphon"));
    command.args(["config", "new", "my gateway.toml", "--certificate", "eu-1.pem"]);
    command.args(["--key", "eu-1-key.pem", "--ca", "ca.pem", "--broker", "localhost"]);
    command.args(["--seed", "localhost:25740"]);
    let written = command.current_dir(machine.folder()).stdin(Stdio::null()).output().unwrap();
    assert!(said(&written).contains("run --config 'my gateway.toml'"), "{}", said(&written));
}

#[test]
fn in_a_pipe_everything_that_is_missing_is_named_at_once() {
    let machine = Machine::new();
    let missing = new(&machine, "--region eu");
    assert_eq!(missing.status.code(), Some(64));
    for flag in ["--certificate", "--key", "--ca", "--fabric", "--gateway", "--broker"] {
        assert!(said(&missing).contains(flag), "{}", said(&missing));
    }
    assert!(!machine.folder().join("gateway.toml").exists());
}

#[test]
fn whoever_sits_at_a_terminal_is_asked_until_it_makes_sense() {
    let machine = Machine::new();
    machine.issue("eu-1", "eu-1.example.net", Some("antiphon://acme/eu/eu-1"));
    let typed = machine.folder().join("typed");
    fs::write(&typed, "eu-1-key.pem\nno url://\nnats1.example.net\nus-1.example.net:7440\n")
        .unwrap();
    let program = env!("CARGO_BIN_EXE_antiphon");
    let line = format!("{program} config new --certificate eu-1.pem --ca ca.pem");
    let mut script = Command::new("script");
    script.args(["--quiet", "--return", "--command", &line, "/dev/null"]);
    let typed = fs::File::open(typed).unwrap();
    let asked = script.current_dir(machine.folder()).stdin(typed).output().unwrap();
    assert!(asked.status.success(), "{}", String::from_utf8_lossy(&asked.stdout));
    let config = read(&machine, "gateway.toml");
    assert_eq!(config.broker.common.servers, ["tls://nats1.example.net".parse().unwrap()]);
    assert_eq!(config.seeds.len(), 1);
}

#[test]
fn what_no_gateway_would_start_with_is_not_written_and_a_file_is_not_replaced_unasked() {
    let machine = Machine::new();
    machine.issue("eu-1", "eu-1.example.net", Some("antiphon://acme/eu/eu-1"));
    let words = "--certificate eu-1.pem --key eu-1-key.pem --ca ca.pem --broker localhost";
    let refused = new(&machine, &format!("{words} --region us"));
    assert_eq!(refused.status.code(), Some(64));
    assert!(said(&refused).starts_with("region: us is configured"), "{}", said(&refused));
    let file = machine.folder().join("gateway.toml");
    assert!(!file.exists());
    fs::write(&file, "mine").unwrap();
    let kept = new(&machine, words);
    assert_eq!(kept.status.code(), Some(64));
    assert!(said(&kept).contains("--force"), "{}", said(&kept));
    assert_eq!(fs::read_to_string(&file).unwrap(), "mine");
    assert!(new(&machine, &format!("{words} --force")).status.success());
    assert_eq!(read(&machine, "gateway.toml").region.as_str(), "eu");
}

const PUPPET_SERVER: &str = "--force --certificate gw.pem --key gw-key.pem --ca ca.pem --fabric acme \
                             --region eu --gateway eu-1 --broker broker.example.net:4222";

#[test]
fn puppet_server_is_named_without_the_names_that_all_servers_have() {
    let machine = Machine::new();
    machine.issue_to_puppet_server("gw", "master.eu.example.net");
    let written = new(&machine, PUPPET_SERVER);
    assert!(written.status.success(), "{}", said(&written));
    let config = read(&machine, "gateway.toml");
    assert_eq!(config.naming.names["eu"], ["master.eu.example.net"]);
    assert_eq!(config.link.advertise.to_string(), "master.eu.example.net:7440");
}

#[test]
fn addresses_that_cannot_work_are_refused_or_explained() {
    let machine = Machine::new();
    machine.issue_to_puppet_server("gw", "master.eu.example.net");
    let with = |flags: &str| new(&machine, &format!("{PUPPET_SERVER} {flags}"));
    for flags in ["--advertise 0.0.0.0:7440", "--advertise [::]:7440", "--seed 224.0.0.1:7440"] {
        let refused = with(flags);
        assert!(
            !refused.status.success() && said(&refused).contains("no gateway can dial"),
            "{flags}"
        );
    }
    let local = with("--advertise localhost:7440 --seed us-1.example.net:7440");
    assert!(said(&local).contains("Only this host can dial localhost:7440"), "{}", said(&local));
    for (link, http) in [(443, 7442), (65535, 7442), (4220, 7442), (8220, 7442), (7450, 7452)] {
        let written = with(&format!("--advertise eu-1.example.net:{link}"));
        assert_eq!(said(&written).contains("CAP_NET_BIND_SERVICE"), link == 443);
        assert_eq!(read(&machine, "gateway.toml").http.unwrap().port(), http, "{link}");
    }
}
