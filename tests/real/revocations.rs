//! CRLs and new CAs in a running fabric with a list of regions.

use std::{fs, ops::Range, time::Duration};

use antiphon_admin::regions::{self, Change, Digest, ListFile, Revoked, Seed};
use antiphon_lab::{pki::Profile, wait};
use antiphon_testkit::pki::{Authority, Subject, serial_of};
use antiphon_tests::Caller;

use crate::real::regions::Operator;

const PATIENCE: Duration = Duration::from_secs(60);
const GATEWAYS: [&str; 4] = ["eu-1", "eu-2", "us-1", "us-2"];
const REVOKE_CRL: &str = "antiphon region revoke us --crl us.crl";

fn ca_of_us(operator: &Operator) -> Authority {
    Authority::read(operator.fabric.lab.region("us").unwrap().pki().ca().parent().unwrap())
}

fn write_crl(operator: &Operator, names: &[&str]) {
    fs::write(operator.fabric.folder().join("us.crl"), ca_of_us(operator).crl_of(names)).unwrap();
}

/// Gives a gateway a new certificate for links, and reloads it, as Puppet does.
async fn renew(operator: &Operator, host: &str, ca: &Authority) {
    let subject = Subject::host(&format!("{host}.example.net")).with_serial(serial_of(host));
    let files = ca.write(host, &subject);
    operator.copy(&files.certificate, &format!("{host}.pem"));
    operator.copy(&files.key, &format!("{host}-key.pem"));
    operator.succeed(host, "antiphon gateway reload").await;
}

/// Adds an entry with `size` serial numbers to `us` for each night, without merging any.
async fn fill(operator: &Operator, nights: Range<u32>, size: u32) {
    operator.succeed("eu-1", "antiphon region export > filled.regions").await;
    let path = operator.fabric.folder().join("filled.regions");
    let key = Seed::from_file(&operator.fabric.folder().join("operator.key")).unwrap();
    let mut file = ListFile::parse(&fs::read_to_string(&path).unwrap()).unwrap();
    let list = file.list();
    for night in nights {
        let serials = (0..size).map(|serial| format!("{night:020x}{serial:020x}")).collect();
        let revoked =
            Revoked { serials: [(Digest([7; 32]), serials)].into(), ..Revoked::default() };
        let entry = list.draft(&"us".parse().unwrap(), Change::Revoke(revoked), Duration::ZERO);
        let mut signed = regions::seal(entry.unwrap()).unwrap();
        regions::sign(&mut signed, &key);
        file.entries.push(signed);
    }
    fs::write(path, file.to_text()).unwrap();
    operator.succeed("eu-1", "antiphon region apply filled.regions --wait 60s").await;
}

/// Runs a line that must end with this exit code, and print all these texts.
async fn expect(operator: &Operator, at: &str, line: &str, (code, texts): (i32, &[&str])) {
    let output = operator.shell(at, line).await;
    let printed = String::from_utf8([output.stdout, output.stderr].concat()).unwrap();
    assert_eq!(output.status.code(), Some(code), "{line}: {printed}");
    assert!(texts.iter().all(|text| printed.contains(text)), "{line}: {printed}");
}

/// Waits until the output of a line at `eu-1` contains a text, whatever its exit code. Returns it.
async fn until_printed(operator: &Operator, line: &str, text: &str) -> String {
    let printed = async || operator.succeed("eu-1", &format!("{line} || true")).await;
    let found =
        wait::until(PATIENCE, async || Some(printed().await).filter(|all| all.contains(text)));
    match found.await {
        Some(found) => found,
        None => panic!("{line}: expected {text}, found {}", printed().await),
    }
}

mod soak {
    use super::*;

    #[tokio::test(flavor = "multi_thread")]
    #[ignore = "verifies thousands of signatures: make soak-real"]
    async fn full_list_revokes_a_user_and_a_crl_names_the_gateways_in_it() {
        let operator = Operator::with_two_regions().await;
        for host in ["us-1", "us-2"] {
            renew(&operator, host, &ca_of_us(&operator)).await;
        }
        fill(&operator, 0..512, 1).await;
        let pki = operator.fabric.lab.region("us").unwrap().pki();
        pki.issue(&[Profile::client("mallory.mcollective")], &|_| ()).unwrap();
        let files = pki.files("mallory.mcollective");
        operator.copy(&files.certificate, "mallory.pem");

        let revoke = "antiphon region revoke us --certificate mallory.pem --wait 60s";
        expect(&operator, "eu-1", revoke, (0, &["256 earlier revocations are merged", "4 of 4"]))
            .await;
        let mallory =
            Caller::holding(&files.certificate, &files.key).called("choria=mallory.mcollective");
        assert_eq!(operator.ping("us", &mallory, 2).await, operator.nodes(&["us"]));
        let check = "antiphon check --no-ping | grep POLI-012";
        let line = until_printed(&operator, check, "the caller's certificate is revoked").await;
        assert!(!line.contains("warning"), "{line}");

        write_crl(&operator, &["us-1", "us-2", "a node"]);
        expect(
            &operator,
            "us-1",
            REVOKE_CRL,
            (64, &["nobody was revoked", "in use at us-1, us-2"]),
        )
        .await;
        operator.until_linked(&GATEWAYS).await;

        write_crl(&operator, &["us-2", "a node"]);
        let named = ["in use at us-2:", "2 certificates newly revoked", "confirmed by 3 of 4"];
        expect(&operator, "us-1", &format!("{REVOKE_CRL} --wait 60s"), (3, &named)).await;
        operator.until_linked(&GATEWAYS[..3]).await;
    }
}

mod causes {
    use super::*;

    const FIRST_FINDING: &str = "antiphon check --no-ping -o short 2>/dev/null | sed -n 1p";

    #[tokio::test(flavor = "multi_thread")]
    #[ignore = "takes half a minute: make test-causes"]
    async fn unlisted_ca_and_full_list_come_first() {
        let mut operator = Operator::with_two_regions().await;
        let new = Authority::new("new CA of us");
        fs::write(operator.fabric.folder().join("new-ca.pem"), new.pem()).unwrap();

        renew(&operator, "us-2", &new).await;
        until_printed(&operator, FIRST_FINDING, "the list of regions does not admit it").await;
        let peer = &mut operator.gateways.get_mut("eu-2").unwrap().process;
        peer.kill();
        peer.start().unwrap();
        operator.until_linked(&GATEWAYS).await;
        operator.follow("both-cas").await;
        let status = "antiphon status --gateway us-2 -o json";
        until_printed(&operator, status, r#""renewals": 1"#).await;

        fill(&operator, 0..10, 2025).await;
        until_printed(&operator, "antiphon check --no-ping -o short", "use 83 % of their room")
            .await;
        fill(&operator, 10..12, 2025).await;
        until_printed(&operator, FIRST_FINDING, "IDENT-031 warning").await;
    }
}

mod upgrade {
    use std::path::Path;

    use super::*;

    async fn restart_eu_2_as(operator: &mut Operator, program: &Path) {
        let process = &mut operator.gateways.get_mut("eu-2").unwrap().process;
        process.kill();
        process.replace_program(program);
        process.start().unwrap();
        operator.until_linked(&GATEWAYS).await;
    }

    #[tokio::test(flavor = "multi_thread")]
    #[ignore = "needs the previous release: make test-upgrade PREVIOUS=FILE"]
    async fn previous_release_takes_merged_revocations() {
        let previous = std::env::var("PREVIOUS").expect("PREVIOUS is the path of a program");
        let revoke = format!("{REVOKE_CRL} --wait 60s");
        let mut operator = Operator::with_two_regions().await;
        restart_eu_2_as(&mut operator, previous.as_ref()).await;
        fill(&operator, 0..511, 1).await;
        write_crl(&operator, &["first"]);
        expect(&operator, "eu-1", &revoke, (0, &["4 of 4"])).await;

        write_crl(&operator, &["first", "second"]);
        expect(&operator, "eu-1", &revoke, (0, &["4 of 4"])).await;

        // Each release opens the list that the other one has stored.
        restart_eu_2_as(&mut operator, &antiphon_tests::program()).await;
        expect(&operator, "eu-1", &revoke, (0, &["4 of 4"])).await;
        restart_eu_2_as(&mut operator, previous.as_ref()).await;
        write_crl(&operator, &["third"]);
        expect(&operator, "eu-1", &revoke, (0, &["4 of 4"])).await;
    }
}
