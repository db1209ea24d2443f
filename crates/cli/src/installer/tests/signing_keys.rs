//! No gateway gets a key that may sign certificates, and one that has such a key keeps it.

use super::*;
use crate::installer::{copy::Sources, file, report::steps};

const HOST: &str = "broker.eu.example.net";
const OWN_NAME: &str = "broker.eu.example.net.antiphon";

/// Gives the agent the certificate of a Puppet Server, and returns its key.
fn make_puppet_server(machine: &Machine) -> String {
    let issued = machine.ca.write("agent", &Subject::host(HOST).and_cli_auth());
    fs::copy(issued.certificate, machine.file(&format!("ssl/certs/{HOST}.pem"))).unwrap();
    fs::copy(&issued.key, machine.file(&format!("ssl/private_keys/{HOST}.pem"))).unwrap();
    fs::read_to_string(issued.key).unwrap()
}

/// Copies the agent's files, as the installers before 0.11.0 did on a Puppet Server too.
fn copy_agents_files(machine: &Machine) {
    fs::copy(machine.file("agent.pem"), machine.folder.file(folder::CERTIFICATE)).unwrap();
    fs::copy(machine.file("agent-key.pem"), machine.folder.file(folder::KEY)).unwrap();
}

fn has_copy(machine: &Machine, key: &str) -> bool {
    let mut files = fs::read_dir(machine.place.path()).unwrap();
    files.any(|file| fs::read_to_string(file.unwrap().path()).unwrap().contains(key))
}

#[tokio::test]
async fn new_gateway_on_a_puppet_server_gets_its_own_certificate() {
    let machine = Machine::new("");
    let key = make_puppet_server(&machine);
    let options = format!("{JOIN} --sibling b2.example.net");
    let peering = machine.plan(&options).await.unwrap().peering.unwrap();
    let steps = steps::describe(&peering, &next_steps::first_of_cluster(&peering)).join("\n");

    let first = machine.run(&options).await;

    assert!(!has_copy(&machine, &key));
    assert_eq!(first.warnings, "");
    for option in [format!("--peer eu={OWN_NAME}"), format!("--sibling {OWN_NAME}")] {
        assert!(first.consequences.contains(&option), "{}", first.consequences);
    }
    assert!(steps.contains(&format!("--peer eu=b2.example.net,{OWN_NAME}")), "{steps}");
    assert!(steps.contains(&format!("add --sibling {OWN_NAME}")), "{steps}");
    assert_eq!(first.config.naming.names["us"], ["broker.us.example.net"]);

    let own = machine.installed(folder::KEY);
    for options in [String::new(), format!("{JOIN} --force")] {
        machine.install(&options).await;
        assert_eq!(machine.installed(folder::KEY), own, "{options}");
    }
}

#[tokio::test]
async fn installed_gateway_keeps_the_key_of_a_puppet_server() {
    let machine = Machine::new("");
    machine.install(JOIN).await;
    let key = make_puppet_server(&machine);
    copy_agents_files(&machine);

    for options in [JOIN.to_owned(), format!("{JOIN} --force")] {
        let outcome = machine.run(&options).await;

        assert_eq!(machine.installed(folder::KEY), key, "{options}");
        assert!(outcome.warnings.contains("--own-certificate"), "{}", outcome.warnings);
    }
}

#[tokio::test]
async fn renewal_that_adds_the_right_to_sign_is_not_copied() {
    for options in [String::new(), format!("{JOIN} --force")] {
        let machine = Machine::new("");
        machine.install(JOIN).await;
        let key = make_puppet_server(&machine);
        let sources: Sources = machine.folder.load(folder::SOURCES).unwrap().unwrap();

        let error = sources.copy_to(&machine.folder).unwrap_err().to_string();
        let outcome = machine.run(&options).await;

        assert!(error.contains("pp_cli_auth"), "{error}");
        assert!(!has_copy(&machine, &key), "{options}");
        assert!(outcome.consequences.contains(OWN_NAME), "{}", outcome.consequences);
    }
}

#[tokio::test]
async fn named_certificate_of_a_puppet_server_needs_an_own_one() {
    let machine = Machine::new("");
    let key = make_puppet_server(&machine);
    let [certificate, key_file] = ["agent.pem", "agent-key.pem"].map(|name| machine.file(name));
    let [certificate, key_file] = [certificate.display(), key_file.display()];
    let options = format!("{JOIN} --certificate {certificate} --key {key_file}");

    assert!(machine.error(&options).await.contains("add --own-certificate"));

    machine.install(&format!("{options} --own-certificate")).await;
    let join = machine.with_ca("ap", &Authority::new("ap").pem());
    let (peer, _) = join.split_once(" --vouch-certificate").unwrap();
    let vouch = format!("--same-team --vouch-certificate {certificate} --vouch-key {key_file}");
    assert!(machine.error(&format!("{peer} {vouch}")).await.contains("pp_cli_auth"));
    assert!(!has_copy(&machine, &key));
}

#[tokio::test]
async fn installation_without_peer_refuses_a_new_signing_key() {
    let (machine, options) = without_peer::machine();
    make_puppet_server(&machine);
    assert!(machine.error(&options).await.contains("pp_cli_auth"));
    machine.ca.write("agent", &Subject::host(HOST));
    machine.install(&options).await;
    let key = make_puppet_server(&machine);
    let repeated = [options.clone(), format!("{options} --force")];

    for options in &repeated {
        assert!(machine.error(options).await.contains("pp_cli_auth"), "{options}");
    }

    copy_agents_files(&machine);
    for options in &repeated {
        machine.install(options).await;
        assert_eq!(machine.installed(folder::KEY), key);
    }
}

#[test]
fn new_file_does_not_name_a_signing_key() {
    let (machine, options) = without_peer::machine();
    make_puppet_server(&machine);
    let target = machine.file("new.toml");
    let line = format!("new {} --advertise 127.0.0.1:7440 {options}", target.display());
    let command = Args::augment_args(clap::Command::new("new"));
    let matches = command.try_get_matches_from(line.split_whitespace()).unwrap();

    let error = file::run(&Args::from_arg_matches(&matches).unwrap()).unwrap_err();

    assert!(error.to_string().contains("pp_cli_auth"), "{error}");
    assert!(!target.exists());
}
