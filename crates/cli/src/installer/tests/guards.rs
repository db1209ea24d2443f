//! Joining weakens no guard: whitelists, CRLs and keys.

use antiphon_identity::Revocation;

use super::*;

const ALICE: &str = r"^alice\.mcollective$";

fn set_whitelist(machine: &Machine, patterns: &str) {
    let line = format!("plugin.choria.security.certname_whitelist = {patterns}");
    fs::write(machine.file("server.conf"), line).unwrap();
}

fn allowed(config: &Config) -> Option<Vec<String>> {
    config.vouch.as_ref().unwrap().settings().callers[0].trust.allow.clone()
}

fn revoked(machine: &Machine) -> usize {
    Revocation::all_in(machine.installed("us-crl.pem").as_bytes())
        .iter()
        .map(|list| list.revoked)
        .sum()
}

#[tokio::test]
async fn whitelist_narrows_vouched_callers_and_never_widens_them() {
    let machine = Machine::new("");
    set_whitelist(&machine, ALICE);

    let first = machine.run(&machine.with_ca("us", &Authority::new("us").pem())).await;

    assert_eq!(allowed(&first.config).unwrap(), [ALICE]);
    for text in [ALICE, "choria=*.mcollective", "server.conf:1", "Foreman"] {
        assert!(first.consequences.contains(text), "{text}: {}", first.consequences);
    }
    assert_eq!(allowed(&machine.install("--separate-teams").await).unwrap(), [ALICE]);

    machine.edit(|text| text.replace(&format!("\nallow = ['{ALICE}']"), "\nallow = ['^ops']"));
    set_whitelist(&machine, ".*");
    let edited = machine.run("").await;
    assert_eq!(allowed(&edited.config).unwrap(), ["^ops"]);
    assert!(edited.warnings.contains("allow is not updated"), "{}", edited.warnings);
}

#[tokio::test]
async fn whitelist_narrows_an_earlier_installation_only_by_option() {
    let machine = Machine::new("");
    let join = machine.with_ca("us", &Authority::new("us").pem());
    machine.install(&join).await;
    // The record of 0.4.0 lacks this key.
    let record = machine.installed(folder::RECORD).replace("whitelisted = [\"us\"]", "");
    fs::write(machine.folder.file(folder::RECORD), record).unwrap();
    set_whitelist(&machine, ALICE);

    let repeated = machine.run(&join).await;
    let narrowed = machine.run("--apply-whitelist").await;

    assert_eq!(allowed(&repeated.config), None);
    assert!(repeated.warnings.contains("--apply-whitelist"));
    assert_eq!(allowed(&narrowed.config).unwrap(), [ALICE]);
    assert!(!narrowed.warnings.contains("--apply-whitelist"));
}

#[tokio::test]
async fn installed_crl_stays_until_its_ca_replaces_it() {
    let machine = Machine::new("");
    let root = Authority::new("root");
    let us = root.intermediate("us");
    let chain = us.pem() + &root.pem();
    let [good, of_root] = [us.crl_between(2002, 4000, &[7]), root.crl(&[], false)];
    let first = machine.run(&machine.with_ca("us", &format!("{chain}{of_root}"))).await;
    assert!(first.warnings.contains("no CRL of CN=us"), "{}", first.warnings);

    for (case, content) in [
        ("no line break", format!("{}{good}{of_root}", chain.trim_end())),
        ("Windows", format!("\u{feff}{chain}{good}").replace('\n', "\r\n")),
        ("only the root's CRL", format!("{chain}{of_root}")),
        ("a further CA", format!("{chain}{}", Authority::new("next").pem())),
        ("only the root", root.pem()),
        ("without the root", format!("{}{good}{of_root}", us.pem())),
    ] {
        machine.install(&machine.with_ca("us", &content)).await;
        assert_eq!(revoked(&machine), 1, "{case}");
    }
    for (crl, reason) in [
        (machine.ca.crl(&[], false), "none of its CAs has signed"),
        (Authority::new("us").crl_between(2003, 4000, &[]), "none of its CAs has signed"),
        (good.replace("-----BEGIN", "BEGIN") + &of_root, "cannot be read"),
        ("-----BEGIN X509 CRL-----\nAQEB\n-----END X509 CRL-----\n".to_owned(), "cannot be read"),
    ] {
        let error = machine.error(&machine.with_ca("us", &format!("{chain}{crl}"))).await;
        assert!(error.contains(reason), "{error}");
    }

    machine.install(&machine.with_ca("us", &(chain + &us.crl_between(2003, 4000, &[7, 8])))).await;
    assert_eq!(revoked(&machine), 2);
    machine.install(&machine.with_ca("us", &Authority::new("other").pem())).await;
    assert!(!machine.folder.file("us-crl.pem").exists());
}

#[tokio::test]
async fn key_in_the_file_of_a_crl_is_not_copied() {
    let machine = Machine::new("");
    let crl = machine.ca.crl(&[7], false);
    fs::write(machine.file("ssl/crl.pem"), Subject::nameless().key_pem() + &crl).unwrap();

    machine.install(JOIN).await;

    assert_eq!(machine.installed(folder::CRL), crl);
}

#[tokio::test]
async fn own_certificate_replaces_the_agents_key_in_a_second_run() {
    let machine = Machine::new("");
    machine.install(&format!("{JOIN} --sibling b2.example.net")).await;
    let agents = machine.installed(folder::KEY);

    let prepared = machine.run("--own-certificate").await.consequences;
    machine.install("").await;
    assert_eq!(machine.installed(folder::KEY), agents);
    for option in ["--peer eu=", "--sibling "] {
        assert!(
            prepared.contains(&format!("{option}broker.eu.example.net.antiphon")),
            "{prepared}"
        );
    }

    machine.install("--own-certificate").await;
    let own = machine.installed(folder::KEY);
    assert_ne!(own, agents);
    machine.install(JOIN).await;
    assert_eq!(machine.installed(folder::KEY), own);
    machine.install("--renew-certificate").await;
    assert!(![own, agents].contains(&machine.installed(folder::KEY)));
    let renewed = machine.installed(folder::KEY);
    let afresh = machine.install(&format!("{JOIN} --force")).await;
    assert_eq!(machine.installed(folder::KEY), renewed);
    assert!(afresh.naming.names["eu"].contains(&"broker.eu.example.net.antiphon".to_owned()));
}

#[tokio::test]
async fn own_certificates_need_no_name_in_dns() {
    let machine = Machine::new("");

    let config =
        machine.install("--region eu --own-certificate --peer us=b.example.net.antiphon").await;

    assert_eq!(machine.installed(folder::KEY), machine.installed(folder::OWN_KEY));
    assert_eq!(config.seeds, ["b.example.net:7440".parse().unwrap()]);
    assert_eq!(config.naming.names["us"], ["b.example.net", "b.example.net.antiphon"]);
}

#[tokio::test]
async fn own_certificate_stays_in_use_after_a_purge() {
    let machine = Machine::new("");
    machine.install(&format!("{JOIN} --own-certificate")).await;
    machine.folder.remove(folder::SOURCES).unwrap();

    machine.install("").await;

    assert_eq!(machine.installed(folder::KEY), machine.installed(folder::OWN_KEY));
}

#[tokio::test]
async fn expired_vouch_certificate_replaces_no_other() {
    let machine = Machine::new("");
    let join = machine.with_ca("us", &Authority::new("us").pem());
    machine.install(&join).await;
    let subject = Subject::host("old.privileged.mcollective").with_key_file(RSA_KEY.as_ref());
    let expired = machine.ca.write("vouch", &subject.long_expired());

    assert!(machine.error(&join).await.contains("expired at"));

    fs::copy(expired.certificate, machine.folder.file(folder::VOUCH_CERTIFICATE)).unwrap();
    assert!(machine.plan(&join).await.is_ok());
}

#[tokio::test]
async fn whitelist_admits_no_further_caller_through_edited_patterns() {
    let machine = Machine::new("");
    machine.install(&machine.with_ca("us", &Authority::new("us").pem())).await;
    machine.edit(|text| {
        text.replace("choria=*.mcollective", "choria=*")
            + "[[vouch.callers]]\nfrom = ['us']\nca = 'us-ca.pem'\ncallers = ['*.example.net']\nas = '{id}'\n"
    });
    set_whitelist(&machine, &format!("{ALICE}, ^foreman"));

    let Outcome { config, warnings, .. } = machine.run("--apply-whitelist").await;

    let entries = &config.vouch.as_ref().unwrap().settings().callers;
    let matches = |id: &str| entries[0].callers.iter().any(|pattern| pattern.matches(id));
    assert!(matches("choria=alice.mcollective") && !matches("choria=foreman.example.net"));
    assert!(entries[0].trust.allow.is_some() && entries[1].trust.allow.is_none());
    assert!(!warnings.contains("--apply-whitelist"), "{warnings}");
}
