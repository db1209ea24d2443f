//! `--join` on Choria's broker, and at a gateway that was installed with `--peer`.

use std::time::Duration;

use antiphon_admin::regions::{
    self, Change, Description, ListFile, ListedGateway, RegionList, Revocable, Revoked, Seed,
    Signers, Source,
};
use antiphon_core::Reach;

use super::*;

/// An operator with a list.
struct Operator {
    seed: Seed,
    list: RegionList,
}

impl Operator {
    /// Returns a list with `eu`, and with `us` as it is described.
    fn with(machine: &Machine, us: Description) -> Self {
        let seed = Seed::generate().unwrap();
        let signers =
            vec![Signers { keys: [regions::public_key(&seed)].into(), required: 1, regions: None }];
        let mut operator = Self { seed, list: RegionList::new("choria".parse().unwrap(), signers) };
        operator.change("eu", Change::Add(described("eu", &machine.ca)));
        operator.change("us", Change::Add(us));
        operator
    }

    fn change(&mut self, region: &str, change: Change) {
        let now = Duration::from_secs(1_700_000_000);
        let entry = self.list.draft(&region.parse().unwrap(), change, now).unwrap();
        let mut signed = regions::seal(entry).unwrap();
        regions::sign(&mut signed, &self.seed);
        self.list.merge([signed], Source::Stored);
    }

    /// Writes the join file, and returns the option that names it.
    fn join(&self, machine: &Machine) -> String {
        fs::write(machine.file("join"), ListFile::of(&self.list).to_text()).unwrap();
        format!("--join {}", machine.file("join").display())
    }
}

fn described(region: &str, ca: &Authority) -> Description {
    let host = format!("broker.{region}.example.net");
    let address = Some(format!("{host}:7440").parse().unwrap());
    let gateway =
        (format!("{region}-1").parse().unwrap(), ListedGateway { address, host: Some(host) });
    let callers_ca = Some(ca.pem());
    Description { ca: ca.pem(), callers_ca, gateways: [gateway].into(), ..Description::default() }
}

#[tokio::test]
async fn join_detects_the_values_and_needs_no_privileged_key_with_one_ca() {
    let machine = Machine::new("plugin.choria.stats_port = 8333");
    let join = Operator::with(&machine, described("us", &machine.ca)).join(&machine);

    let config = machine.install(&join).await;

    assert_eq!([config.region.as_str(), config.gateway.as_str()], ["eu", "eu-1"]);
    assert_eq!(config.broker.monitors, ["http://127.0.0.1:8333".parse().unwrap()]);
    assert_eq!(Vec::from_iter(config.federation.keys()), ["eu"]);
    assert!(config.vouch.is_none() && !config.text.contains("[identity"), "{}", config.text);
    assert!(config.text.contains("unlisted = \"refuse\""));
    for options in [join, String::new()] {
        let outcome = machine.run(&options).await;
        assert_eq!((&outcome.config.text, outcome.warnings.as_str()), (&config.text, ""));
    }
}

#[tokio::test]
async fn join_requests_a_privileged_certificate_for_another_ca() {
    let machine = Machine::new("");
    let join = Operator::with(&machine, described("us", &Authority::new("us"))).join(&machine);

    let plan = machine.plan(&format!("{join} --hub us")).await.unwrap();

    let [request] = &plan.requests[..] else { panic!("one request") };
    assert_eq!(request.name, "broker.eu.example.net.privileged.mcollective");
    assert!(plan.document.to_string().contains("from = \"listed\""));
    let draft = plan.check_draft().unwrap();
    assert_eq!((draft.is_site, draft.reach, draft.seeds.len()), (true, Reach::Siblings, 1));
}

#[tokio::test]
async fn conversion_keeps_the_names_of_callers_and_survives_the_old_command() {
    let machine = Machine::new("");
    let us = Authority::new("us");
    let old = machine.with_ca("us", &(us.pem() + &us.crl(&[], false)));
    machine.install(&old).await;
    let mut operator = Operator::with(&machine, described("us", &us));

    let config = machine.install(&operator.join(&machine)).await;

    assert_eq!(config.gateway.as_str(), "eu-broker");
    assert!(config.seeds.is_empty() && !config.text.contains("[identity"), "{}", config.text);
    let [entry] = &config.vouch.as_ref().unwrap().settings().callers[..] else { panic!() };
    assert!(entry.names.keeps_ids() && entry.has_listed_cas() && entry.listed.is_none());
    for options in
        [old, operator.join(&machine), "--sibling b2.example.net --no-monitors".to_owned()]
    {
        let outcome = machine.run(&options).await;
        assert!(!outcome.warnings.contains("by hand"), "{}", outcome.warnings);
        if !options.contains("--sibling") {
            assert_eq!(outcome.config.text, config.text);
        }
    }

    operator.change("sa", Change::Add(described("sa", &Authority::new("sa"))));
    let config = machine.install(&operator.join(&machine)).await;

    let [us, sa] = &config.vouch.as_ref().unwrap().settings().callers[..] else { panic!() };
    assert!(us.names.keeps_ids());
    assert_eq!(sa.names.fill("choria=alice.mcollective"), "choria=alice.mcollective.sa");
}

#[tokio::test]
async fn conversion_names_all_that_the_list_lacks_and_changes_nothing() {
    let machine = Machine::new("");
    let us = Authority::new("us");
    let crl = us.crl_between(2001, 4000, &[7]);
    machine.install(&machine.with_ca("us", &(us.pem() + &crl))).await;
    let before = machine.install("--peer ap=broker.ap.example.net").await.text;
    let mut operator =
        Operator::with(&machine, Description { callers_ca: None, ..described("us", &us) });

    let error = machine.error(&operator.join(&machine)).await;

    for cure in ["region add ap.request", "region update us --callers-ca", "region revoke us --crl"]
    {
        assert!(error.contains(cure), "{error}");
    }
    assert_eq!(machine.installed(folder::CONFIG), before);

    operator.change("ap", Change::Add(described("ap", &machine.ca)));
    operator.change("us", Change::Update(described("us", &us)));
    for certificates in Revocable::listed(crl.as_bytes(), &described("us", &us)).unwrap() {
        for revoked in certificates.without(&Revoked::default()) {
            operator.change("us", Change::Revoke(revoked));
        }
    }
    assert!(machine.install(&operator.join(&machine)).await.regions.is_some());
}

#[tokio::test]
async fn conversion_admits_no_removed_host() {
    let machine = Machine::new("");
    machine.install(&format!("{JOIN},stolen.example.net")).await;
    machine.install("--remove stolen.example.net").await;
    let names = ["stolen.example.net".to_owned()].into();
    let operator = Operator::with(&machine, Description { names, ..described("us", &machine.ca) });

    let error = machine.error(&operator.join(&machine)).await;

    assert!(error.contains("region update us --remove-name stolen.example.net"), "{error}");
}

#[tokio::test]
async fn list_of_other_signers_is_refused() {
    let machine = Machine::new("");
    let join = || Operator::with(&machine, described("us", &machine.ca)).join(&machine);
    machine.install(&join()).await;
    assert!(machine.error(&join()).await.contains("another list"));
}
