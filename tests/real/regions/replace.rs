//! Replaces the operator's key, a machine and a CA, and goes to two signatures, under load. Before
//! most steps, the operator makes a slip.

use antiphon_testkit::pki::{Authority, Subject};

use super::*;

#[tokio::test(flavor = "multi_thread")]
#[ignore = "a minute of load: make test-regions"]
async fn keys_machines_and_cas_are_replaced_without_a_loss() {
    let _alone = MACHINE.reserve().await;
    let mut operator = Operator::with_two_regions().await;
    operator.succeed("eu-1", "cp acme.regions first.regions").await;
    let load = operator.load(&["eu", "us"]).await;
    replace_the_key(&mut operator).await;
    rebuild_a_machine(&mut operator).await;
    operator.finish("replace the key, rebuild a machine", load).await;

    let load = operator.load(&["eu", "us"]).await;
    replace_a_ca(&mut operator).await;
    require_two_signatures(&mut operator).await;
    operator.finish("replace a CA, require two signatures", load).await;
    repair_a_forced_reload(&operator).await;
}

/// Runs a line that must fail with this exit code, and name the cause.
async fn slips(operator: &Operator, at: &str, line: &str, (code, cause): (i32, &str)) {
    let output = operator.shell(at, line).await;
    let printed = String::from_utf8([output.stdout, output.stderr].concat()).unwrap();
    assert!(output.status.code() == Some(code) && printed.contains(cause), "{line}: {printed}");
}

/// Waits until a command prints a text, whatever its exit code.
async fn until_printed(operator: &Operator, at: &str, line: &str, text: &str) {
    let printed = async || operator.succeed(at, &format!("{line} || true")).await;
    let found = wait::until(PATIENCE, async || printed().await.contains(text).then_some(())).await;
    assert!(found.is_some(), "{line}: expected {text}, found {}", printed().await);
}

/// Writes the public keys of these files to the configuration of a gateway.
async fn set_signers(operator: &Operator, at: &str, keys: &[&str], required: i64) {
    let mut public = Vec::new();
    for key in keys {
        let printed = operator.succeed(at, &format!("antiphon region key {key} --show")).await;
        public.push(printed.trim().to_owned());
    }
    edit(operator, at, |config| {
        config["regions"]["signers"][0]["keys"] = public.into();
        config["regions"]["signers"][0]["required"] = required.into();
    });
}

fn edit(operator: &Operator, at: &str, change: impl FnOnce(&mut toml::Table)) {
    let file = &operator.gateways[at].config;
    let mut config: toml::Table = fs::read_to_string(file).unwrap().parse().unwrap();
    change(&mut config);
    fs::write(file, config.to_string()).unwrap();
}

async fn reload_all(operator: &Operator, keys: &[&str], required: i64) {
    for at in STAYING {
        set_signers(operator, at, keys, required).await;
        operator.succeed(at, "antiphon gateway reload").await;
    }
}

async fn replace_the_key(operator: &mut Operator) {
    operator.succeed("eu-1", "antiphon region key new.key").await;
    set_signers(operator, "eu-1", &["new.key"], 1).await;
    slips(operator, "eu-1", "antiphon gateway reload", (64, "first sign the list")).await;
    slips(operator, "eu-1", "antiphon region update us --key new.key", (64, "may not sign")).await;

    reload_all(operator, &["operator.key", "new.key"], 1).await;
    assert!(operator.follow("sign-again").await.contains("confirmed by 4 of 4"));
    reload_all(operator, &["new.key"], 1).await;
    operator.succeed("eu-1", "mv new.key operator.key").await;
    operator.follow("export-again").await;
}

/// Rebuilds `eu-2` from the first join file, which has only the old key, and then from a new one.
async fn rebuild_a_machine(operator: &mut Operator) {
    let mallory = shut_out_a_user(operator, &["eu", "us"]).await;
    let block = crate::real::guide::blocks("maintain.md", &["rebuild"]).replace("\\\n", " ");
    let install = block.lines().find(|line| line.contains("config new")).unwrap();
    operator.succeed("eu-2", "antiphon drain --wait && rm eu-2.regions").await;
    operator.install(&install.replace("acme.regions", "first.regions")).await;
    operator.until_linked(&STAYING).await;

    until_printed(operator, "eu-2", "antiphon status", "cannot verify entries of us").await;
    let cause = "trusts different signers than its sibling eu-";
    slips(operator, "eu-1", "antiphon check -o json", (2, cause)).await;
    slips(operator, "eu-2", "antiphon region export", (64, "add --signer")).await;
    // With measured costs, all requests may take the way over eu-1.
    for at in ["us-1", "us-2"] {
        let costs = toml::Table::from_iter([("eu".to_owned(), 100.into())]);
        edit(operator, at, |config| {
            drop(config["link"].as_table_mut().unwrap().insert("costs".to_owned(), costs.into()))
        });
        operator.succeed(at, "antiphon gateway reload").await;
    }
    let is_refused_there = async || {
        assert_eq!(operator.ping("us", &mallory, 2).await, operator.nodes(&["us"]));
        let drops = operator.succeed("eu-2", "antiphon drops || true").await;
        drops.contains("caller-unproved").then_some(())
    };
    wait::until(PATIENCE, is_refused_there).await.expect("a request of the user reaches eu-2");

    operator.succeed("eu-2", "antiphon drain --wait").await;
    operator.follow("rebuild").await;
    operator.until_linked(&STAYING).await;
    let checked = operator.succeed("eu-1", "antiphon check -o json || true").await;
    assert!(checked.contains("\"problems\""), "the command printed no result: {checked}");
    assert!(!checked.contains(cause) && !checked.contains("cannot verify"), "{checked}");
}

async fn replace_a_ca(operator: &mut Operator) {
    let new = Authority::new("new CA of us");
    fs::write(operator.fabric.folder().join("new-ca.pem"), new.pem()).unwrap();
    let finish = "antiphon region update us --ca new-ca.pem";
    slips(operator, "eu-1", finish, (64, "would cut off us-1, us-2")).await;
    let wrong_region =
        "cat us-ca.pem new-ca.pem > both.pem; antiphon region update eu --ca both.pem";
    slips(operator, "eu-1", wrong_region, (64, "would cut off eu-1, eu-2")).await;

    operator.follow("both-cas").await;
    operator.succeed("eu-1", "cp us-ca.pem old-ca.pem && cp both.pem us-ca.pem").await;
    let needed = "the list of regions";
    slips(operator, "eu-1", "antiphon identity dependents old-ca.pem -o json", (2, needed)).await;
    for host in ["us-1", "us-2"] {
        slips(operator, "eu-1", finish, (64, host)).await;
        let files = new.write(host, &Subject::host(&format!("{host}.example.net")));
        operator.copy(&files.certificate, &format!("{host}.pem"));
        operator.copy(&files.key, &format!("{host}-key.pem"));
        operator.succeed(host, "antiphon gateway reload").await;
    }
    operator.under_load().await;
    assert!(operator.follow("new-ca").await.contains("confirmed by 4 of 4"));
    operator.until_linked(&STAYING).await;
}

async fn require_two_signatures(operator: &mut Operator) {
    let both = ["operator.key", "new.key"];
    operator.succeed("eu-1", "antiphon region key new.key").await;
    set_signers(operator, "eu-1", &both, 2).await;
    slips(operator, "eu-1", "antiphon gateway reload", (64, "first sign the list")).await;

    reload_all(operator, &both, 1).await;
    assert!(operator.follow("sign-again").await.contains("confirmed by 4 of 4"));
    reload_all(operator, &both, 2).await;
    operator.follow("export-again").await;

    slips(operator, "eu-1", "antiphon region update us", (64, "add --save FILE")).await;
    let (save, apply) = ("antiphon region update us --save change", "antiphon region apply change");
    slips(operator, "eu-1", &format!("{save}; {apply}"), (64, "needs 1 more")).await;
    let signed = format!("antiphon region sign change --key new.key && {apply}");
    assert!(operator.succeed("eu-1", &signed).await.contains("confirmed by 4 of 4"));
    operator.succeed("eu-1", &format!("mv change old; {save}; {signed}")).await;
    slips(operator, "eu-1", "antiphon region apply old", (2, "later changes have replaced it"))
        .await;
}

/// Forces a third key on `eu-1`. The repair waits for all gateways, although it has no link then.
async fn repair_a_forced_reload(operator: &Operator) {
    operator.succeed("eu-1", "antiphon region key third.key").await;
    let all = ["operator.key", "new.key", "third.key"];
    reload_all(operator, &all, 2).await;
    let sign = "antiphon region export --key third.key > repair.regions && \
                antiphon region sign --all repair.regions --key third.key";
    operator.succeed("eu-1", sign).await;
    set_signers(operator, "eu-1", &all, 3).await;
    operator.succeed("eu-1", "antiphon gateway reload --force").await;
    until_printed(operator, "eu-1", "antiphon status", "too few of the keys").await;
    let has_left = async || (!operator.is_ready("eu-1").await).then_some(());
    wait::until(PATIENCE, has_left).await.expect("eu-1 leaves its queue groups");

    let repaired =
        operator.succeed("eu-1", "antiphon region apply repair.regions --wait 60s").await;

    assert!(repaired.contains("confirmed by 4 of 4"), "{repaired}");
    operator.until_linked(&STAYING).await;
}
