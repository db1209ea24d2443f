//! A change of a CA is reported, and forgets no revocation.

use antiphon_identity::Revocation;

use super::*;

/// The files of a CA for `--peer-ca`, before and after it has revoked a user.
struct Exports {
    only_ca: String,
    last_month: String,
    current: String,
}

fn exports() -> Exports {
    let us = Authority::new("Puppet CA: us");
    Exports {
        only_ca: us.pem(),
        last_month: us.pem() + &us.crl_between(2001, 4000, &[]),
        current: us.pem() + &us.crl_between(2002, 4000, &[7]),
    }
}

fn revoked(machine: &Machine, file: &str) -> usize {
    Revocation::all_in(machine.installed(file).as_bytes()).iter().map(|list| list.revoked).sum()
}

#[tokio::test]
async fn other_ca_is_reported_as_a_change() {
    let machine = Machine::new("");
    let us = exports();
    machine.install(&machine.with_ca("us", &us.last_month)).await;
    let same_ca = machine.run(&machine.with_ca("us", &us.current)).await;
    let wrong = Authority::new("wrong");

    let outcome =
        machine.run(&machine.with_ca("us", &(wrong.pem() + &wrong.crl(&[], false)))).await;

    assert!(same_ca.difference[0].starts_with("No setting") && same_ca.warnings.is_empty());
    let difference = outcome.difference.join("\n");
    assert!(!difference.contains("No setting"), "{difference}");
    for line in ["removed CN=Puppet CA: us", "added CN=wrong"] {
        assert!(difference.contains(line), "{difference}");
    }
    assert!(outcome.warnings.contains("none of its previous CAs"), "{}", outcome.warnings);
}

#[tokio::test]
async fn revocations_outlast_the_absence_of_their_ca() {
    for absence in ["wrong file", "--remove us", "--force --region eu --peer ap=b.example.net"] {
        for region in ["us", "usa"] {
            let machine = Machine::new("");
            let us = exports();
            machine.install(&machine.with_ca("us", &us.current)).await;
            let options = match absence {
                "wrong file" => machine.with_ca("us", &Authority::new("wrong").pem()),
                options => options.to_owned(),
            };
            machine.install(&options).await;

            let error = machine.error(&machine.with_ca(region, &us.last_month)).await;
            machine.install(&machine.with_ca(region, &us.only_ca)).await;

            assert!(error.contains("has an older CRL"), "{absence}, {region}: {error}");
            assert_eq!(revoked(&machine, &format!("{region}-crl.pem")), 1, "{absence}, {region}");
        }
    }
}

#[tokio::test]
async fn damaged_crl_is_replaced_but_never_dropped() {
    let machine = Machine::new("");
    let us = exports();
    machine.install(&machine.with_ca("us", &us.current)).await;

    for damaged in [machine.installed("us-crl.pem") + "\0", String::new()] {
        fs::write(machine.folder.file("us-crl.pem"), damaged).unwrap();

        for options in [String::new(), machine.with_ca("us", &us.only_ca)] {
            let error = machine.error(&options).await;
            assert!(error.contains("us-crl.pem is damaged"), "{options}: {error}");
        }
        machine.install(&machine.with_ca("us", &us.current)).await;
        assert_eq!(revoked(&machine, "us-crl.pem"), 1);
    }
}

#[tokio::test]
async fn renamed_region_keeps_its_revocations() {
    let machine = Machine::new("");
    let us = exports();
    machine.install(&machine.with_ca("us", &us.current)).await;
    let rename = |file| {
        format!("--remove us {}", machine.with_ca("usa", file).replace("broker.usa.", "broker.us."))
    };

    assert!(machine.error(&rename(&us.last_month)).await.contains("has an older CRL"));
    machine.install(&rename(&us.only_ca)).await;

    assert_eq!(revoked(&machine, "usa-crl.pem"), 1);
}

#[tokio::test]
async fn regions_below_one_root_keep_their_own_crls() {
    let machine = Machine::new("");
    let root = Authority::new("root");
    for (region, year, serials) in [("us", 2002, &[7][..]), ("ap", 2001, &[])] {
        let ca = root.intermediate(region);
        let crls = ca.crl(serials, false) + &root.crl_between(year, 4000, &[]);
        machine.install(&machine.with_ca(region, &(ca.pem() + &root.pem() + &crls))).await;
    }

    assert_eq!([revoked(&machine, "us-crl.pem"), revoked(&machine, "ap-crl.pem")], [1, 0]);
}

#[tokio::test]
async fn force_names_an_older_crl_of_the_agent() {
    let machine = Machine::new("");
    fs::write(machine.file("ssl/crl.pem"), machine.ca.crl_between(2001, 4000, &[])).unwrap();
    let current = machine.file("current.pem");
    fs::write(&current, machine.ca.crl_between(2002, 4000, &[7])).unwrap();
    machine.install(&format!("{JOIN} --crl {}", current.display())).await;

    let warnings = machine.run(&format!("{JOIN} --force")).await.warnings;

    assert!(warnings.contains("revoked gateways may link again"), "{warnings}");
}
