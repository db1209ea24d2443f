//! A later run changes what was asked, and reports what is true.

use super::*;

#[tokio::test]
async fn removed_region_leaves_no_trace_also_in_edits() {
    for name in ["asia", "broker.asia.example.net"] {
        let machine = Machine::new("");
        let [us, asia] = ["us", "asia"].map(Authority::new);
        machine.install(&machine.with_ca("us", &us.pem())).await;
        machine.install(&machine.with_ca("asia", &(asia.pem() + &asia.crl(&[], false)))).await;
        machine.edit(|text| {
            text.replace("names = { ", "names = { tokyo = 'asia', ")
                + "[[vouch.callers]]\nfrom = ['asia']\nca = 'asia-ca.pem'\ncallers = ['foreman']\nas = '{id}'\n"
        });

        let config = machine.install(&format!("--remove {name}")).await;

        assert!(!config.text.contains("asia"), "{}", config.text);
        assert!(config.vouch.is_some());
        assert!(
            !machine.folder.file("asia-ca.pem").exists()
                && !machine.folder.file("asia-crl.pem").exists()
        );
        assert_eq!(machine.install(&format!("--remove {name}")).await.text, config.text);
    }
}

#[tokio::test]
async fn replaced_host_keeps_the_ca_of_its_region() {
    let machine = Machine::new("");
    machine.install(&machine.with_ca("us", &Authority::new("us").pem())).await;

    let config = machine.install("--remove broker.us.example.net --peer us=new.example.net").await;

    assert_eq!(config.naming.names["us"], ["new.example.net"]);
    assert!(config.vouch.is_some());
}

#[tokio::test]
async fn removal_of_a_wrong_name_is_refused() {
    let machine = Machine::new("");
    machine.install(JOIN).await;
    for (name, reason) in [
        ("brokr.us.example.net", "broker.us.example.net"),
        ("eu", "own region"),
        ("broker.eu.example.net", "own host"),
    ] {
        let error = machine.error(&format!("--remove {name}")).await;
        assert!(error.contains(reason), "{error}");
    }
}

#[tokio::test]
async fn force_keeps_policy_audit_and_transit_and_names_other_guards() {
    let machine = Machine::new("");
    let first = machine.install(&format!("{JOIN} --observe --separate-teams")).await;
    fs::write(machine.folder.file("policy.toml"), "[default]\naccept = 'deny'\n").unwrap();
    machine.edit(|text| {
        format!(
            "audit.file = 'audit.jsonl'\n{text}[policy]\nfile = 'policy.toml'\n[limits]\nhops = 3\n"
        )
    });
    fs::set_permissions(first.file, fs::Permissions::from_mode(0o640)).unwrap();

    let Outcome { config, warnings, .. } = machine.run(&format!("{JOIN} --force")).await;

    assert!(config.policy.file.is_some() && config.audit.is_some() && !config.transit);
    assert_eq!(warnings.lines().count(), 3, "{warnings}");
    for guard in ["--observe", "--separate-teams", "limits.hops"] {
        assert!(warnings.contains(guard), "{warnings}");
    }
    let backup = machine.folder.file(folder::BACKUP).metadata().unwrap();
    assert_eq!(backup.permissions().mode() & 0o777, 0o640);

    machine.edit(|text| text + "damaged");
    assert!(machine.error(&format!("{JOIN} --force")).await.contains("keeps [policy]"));
}

#[tokio::test]
async fn warning_covers_filtered_requests_and_shows_how_to_stay_local() {
    for (settings, way) in [
        ("", "To keep a request in eu, add --federations eu"),
        ("plugin.choria.broker_federation = true", "To keep a request in eu, filter by a fact"),
    ] {
        let text = Machine::new(settings).run(JOIN).await.consequences;

        assert!(text.contains("mcollective run in both regions, even with a filter"), "{text}");
        assert!(text.contains(way), "{text}");
    }
}

#[tokio::test]
async fn collective_that_stops_crossing_is_named() {
    let machine = Machine::new("");
    assert!(machine.run(JOIN).await.consequences.contains("run in both regions"));

    let outcome = machine.run("--collective dc_us").await;

    assert!(outcome.warnings.contains("mcollective no longer cross"), "{}", outcome.warnings);
    assert!(!outcome.consequences.contains("both regions"), "{}", outcome.consequences);
}

#[tokio::test]
async fn separate_teams_renames_beside_an_entry_of_the_operator() {
    let machine = Machine::new("");
    machine.install(&machine.with_ca("us", &Authority::new("us").pem())).await;
    let own =
        "[[vouch.callers]]\nfrom = ['us']\nca = 'us-ca.pem'\ncallers = ['foreman']\nas = '{id}'\n";
    machine.edit(|text| text.replace("[[vouch.callers]]", &format!("{own}[[vouch.callers]]")));

    let Outcome { config, warnings, .. } = machine.run("--separate-teams").await;

    let entries = &config.vouch.as_ref().unwrap().settings().callers;
    assert!(entries[0].names.keeps_ids() && !entries[1].names.keeps_ids());
    assert!(warnings.contains("choria=foreman of us keep their names"), "{warnings}");
}

#[tokio::test]
async fn transit_is_the_default_only_of_a_new_installation() {
    let machine = Machine::new("");
    assert!(machine.install(JOIN).await.transit);

    machine.edit(|text| text.replace("[transit]\nallow = true\n", ""));

    assert!(!machine.install(JOIN).await.transit);
    assert!(machine.install("--transit").await.transit);
}

#[tokio::test]
async fn collective_that_was_removed_by_hand_returns_only_by_option() {
    let machine = Machine::new("");
    let both = "--collective mcollective --collective web";
    machine.install(&format!("{JOIN} {both}")).await;
    machine.edit(|text| text.replace(", \"web\"", ""));

    assert_eq!(machine.install("").await.export.len(), 1);
    assert_eq!(machine.install(both).await.export.len(), 2);
}

#[tokio::test]
async fn force_names_a_removed_sibling_that_returns() {
    let machine = Machine::new("");
    machine.install(&format!("{JOIN} --sibling b2.example.net,b3.example.net")).await;
    machine.install("--remove b3.example.net").await;

    let mut plan = machine.plan(&format!("{JOIN} --force")).await.unwrap();
    // Finding them in Choria's files would need running brokers.
    let found = ["b2.example.net", "b3.example.net"].map(str::to_owned);
    plan.peering.as_mut().unwrap().site.siblings.extend(found);

    let warnings = difference::warnings(&plan).join("\n");
    assert!(warnings.ends_with("--remove b3.example.net"), "{warnings}");
}

#[tokio::test]
async fn removed_host_is_recorded_with_its_own_certificate() {
    let machine = Machine::new("");
    machine.install(&format!("{JOIN},b2.example.net.antiphon")).await;

    let config = machine.install("--remove b2.example.net").await;

    assert_eq!(config.removed, ["b2.example.net.antiphon", "b2.example.net"]);
    assert!(machine.install("--peer us=b2.example.net").await.removed.is_empty());
}
