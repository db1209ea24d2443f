//! Installations whose values all come from options. `tests/package/two-regions` has one with a list.

use super::*;
use crate::installer::copy::Sources;

/// Returns a machine without Choria's files, and the options that install its gateway.
pub(super) fn machine() -> (Machine, String) {
    let machine = Machine::new("");
    fs::remove_file(machine.file("broker.conf")).unwrap();
    let [certificate, key, ca] = ["agent.pem", "agent-key.pem", "ca.pem"]
        .map(|name| machine.file(name).display().to_string());
    let options = format!(
        "--fabric acme --region eu --gateway eu-1 --broker localhost --seed localhost:7450 \
         --certificate {certificate} --key {key} --ca {ca}"
    );
    (machine, options)
}

fn sources(machine: &Machine) -> Sources {
    machine.folder.load(folder::SOURCES).unwrap().unwrap()
}

#[tokio::test]
async fn later_run_needs_no_source_files() {
    let (machine, options) = machine();
    let first = machine.install(&format!("{options} --observe")).await;
    assert_eq!(machine.install(&options).await.text, first.text);
    for name in ["agent.pem", "agent-key.pem", "ca.pem"] {
        fs::remove_file(machine.file(name)).unwrap();
    }

    let outcome = machine.run("--forward").await;

    assert_eq!(outcome.difference[1..], ["  observe: true -> false"]);
    assert!(sources(&machine).copy_to(&machine.folder).unwrap().is_empty());
    assert!(machine.error("--region ap").await.contains("--force"));
}

#[tokio::test]
async fn renewal_is_followed_and_a_newer_copy_stays() {
    let (machine, options) = machine();
    machine.install(&options).await;
    let both = machine.ca.pem() + &Authority::new("next").pem();
    fs::write(machine.folder.file(folder::CA), &both).unwrap();
    let renewed = Subject::host("broker.eu.example.net");
    fs::write(machine.file("agent-key.pem"), renewed.key_pem()).unwrap();
    fs::write(machine.file("agent.pem"), machine.ca.sign(&renewed)).unwrap();

    let of_another_user = Sources { owners: Some([].into()), ..sources(&machine) };
    assert!(
        of_another_user.copy_to(&machine.folder).unwrap_err().to_string().contains("now belongs")
    );
    let copied = sources(&machine).copy_to(&machine.folder).unwrap();

    assert_eq!(copied, [folder::KEY, folder::CERTIFICATE]);
    assert_eq!(machine.installed(folder::CA), both);
}
