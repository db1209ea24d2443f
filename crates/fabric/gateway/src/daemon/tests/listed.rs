//! Tests of the signed list of regions, with real certificates on real sockets. Each region has its
//! own CA, certificates have only host names, and no configuration names another region.

use std::{fs, path::PathBuf};

use antiphon_admin::{
    Address, Client, Fault, ListFault, ReloadQuery,
    regions::{
        Change, Description, Exclusion, ListFile, ListedGateway, RegionList, RegionsQuery, Seed,
        SignedEntry, public_key,
    },
};

use super::*;
use crate::{
    config,
    credentials::listed::tests::{change, empty, operator, revocation_of},
};

struct Listed {
    fabric: Fabric,
    cas: BTreeMap<String, Authority>,
    /// The sockets of all gateways. They stay bound while a gateway restarts.
    sockets: BTreeMap<String, std::net::TcpListener>,
    /// The operator's copy of the list.
    list: RegionList,
}

impl Listed {
    /// Prepares these gateways, and signs the admissions of `members`.
    async fn new(gateways: &[&str], members: &[&str]) -> Self {
        let (mut cas, mut sockets) = (BTreeMap::new(), BTreeMap::new());
        for gateway in gateways {
            let ca = cas.entry(region_of(gateway).to_owned());
            let ca = ca.or_insert_with(|| Authority::named("Puppet CA"));
            ca.issue(gateway, &[], &[&format!("{gateway}.example.net")]);
            let socket = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
            socket.set_nonblocking(true).unwrap();
            sockets.insert((*gateway).to_owned(), socket);
        }
        let mut listed = Self { fabric: Fabric::of(&[]).await, cas, sockets, list: empty() };
        members.iter().for_each(|region| drop(listed.add(region)));
        listed
    }

    fn add(&mut self, region: &str) -> SignedEntry {
        let ours = self.sockets.keys().filter(|gateway| region_of(gateway) == region);
        let gateways = ours.map(|gateway| {
            let address = Some(self.address(gateway).parse().unwrap());
            let host = Some(format!("{gateway}.example.net"));
            (gateway.parse().unwrap(), ListedGateway { address, host })
        });
        let ca = self.cas[region].pem();
        let description = Description { ca, gateways: gateways.collect(), ..Default::default() };
        change(&mut self.list, region, Change::Add(description))
    }

    fn address(&self, gateway: &str) -> String {
        self.sockets[gateway].local_addr().unwrap().to_string()
    }

    fn path(&self, gateway: &str, end: &str) -> PathBuf {
        self.cas[region_of(gateway)].folder().join(format!("{gateway}{end}"))
    }

    /// Writes the configuration of a gateway, with the list as it is now.
    fn configure(&self, gateway: &str, edit: impl FnOnce(String) -> String) {
        fs::write(self.path(gateway, ".join"), ListFile::of(&self.list).to_text()).unwrap();
        let (region, address) = (region_of(gateway), self.address(gateway));
        let text = format!(
            "fabric = 'acme'\nregion = '{region}'\ngateway = '{gateway}'\n\
             broker.servers = ['nats://localhost:4222']\nexport.collectives = ['mcollective']\n\
             admin.listen = 'unix:{gateway}.sock'\n\
             link.listen = '{address}'\nlink.advertise = '{address}'\n\
             link.tls = {{ certificate = '{gateway}.pem', key = '{gateway}-key.pem', ca = 'ca.pem' }}\n\
             regions.list = '{gateway}.join'\nregions.signers = [{{ keys = ['{}'] }}]\n",
            public_key(&operator())
        );
        fs::write(self.path(gateway, ".toml"), edit(text)).unwrap();
    }

    async fn start(&mut self, gateway: &str) -> Result<(), StartError> {
        let listener = TcpListener::from_std(self.sockets[gateway].try_clone().unwrap()).unwrap();
        let environment = Environment {
            jetstream: None,
            clock: Clock::system(),
            seed: 7,
            broker: self.fabric.bus(region_of(gateway)).connect(gateway),
            monitors: None,
            links: LinkSource::Sockets(listener),
            enrolment: None,
            certificates: OwnCertificates::default(),
            renewals: Vec::new(),
            state: Some(self.cas[region_of(gateway)].folder().to_owned()),
        };
        let config = config::check(&self.path(gateway, ".toml")).unwrap();
        let daemon = Box::pin(Daemon::start(config, environment)).await?;
        self.fabric.gateways.insert(gateway.to_owned(), daemon);
        Ok(())
    }

    async fn launch(&mut self, gateways: &[&str]) {
        for gateway in gateways {
            self.configure(gateway, |text| text);
            self.start(gateway).await.unwrap();
        }
    }

    async fn stop(&mut self, gateway: &str) {
        let mut daemon = self.fabric.gateways.remove(gateway).unwrap();
        daemon.shell().drain(Some(Duration::ZERO)).await.unwrap();
        daemon.wait().await.unwrap();
    }

    async fn client(&self, gateway: &str) -> Client {
        Client::connect(&Address::Unix(self.path(gateway, ".sock")), None).await.unwrap()
    }

    async fn submit(&self, gateway: &str, entries: &[&SignedEntry]) -> Vec<String> {
        let entries = entries.iter().map(|entry| (*entry).clone()).collect();
        let file = ListFile { entries, ..ListFile::of(&self.list) };
        let mut client = self.client(gateway).await;
        client.submit_regions(&file, Purpose::Apply, String::new()).await.unwrap().refused
    }

    async fn until(&self, gateway: &str, what: &str, condition: impl Fn(&Report) -> bool) {
        let deadline = Instant::now() + Duration::from_secs(60);
        loop {
            let report = self.fabric.report(gateway).await;
            if condition(&report) {
                return;
            }
            assert!(Instant::now() < deadline, "timed out: {gateway} {what}: {:#?}", report.daemon);
            tokio::time::sleep(Duration::from_millis(50)).await;
        }
    }

    async fn until_linked(&self, gateway: &str, peers: &[&str]) {
        self.until(gateway, &format!("has links with {peers:?}"), |report| {
            let links = report.core.links.iter().filter(|link| link.state.is_up());
            report.core.joined && links.map(|link| link.gateway.as_str()).eq(peers.iter().copied())
        })
        .await;
    }

    async fn until_excluded(&self, gateway: &str, exclusion: Exclusion) {
        self.until(gateway, "carries nothing", |report| {
            report.daemon.regions.as_ref().unwrap().exclusion == Some(exclusion)
                && !report.core.joined
        })
        .await;
    }
}

#[tokio::test]
async fn region_is_added_and_stays_removed_after_a_restart_with_an_old_configured_list() {
    let mut listed = Listed::new(&["ap-1", "eu-1", "us-1"], &["eu", "us"]).await;
    listed.launch(&["eu-1", "us-1"]).await;
    listed.until_linked("us-1", &["eu-1"]).await;
    let admission = listed.add("ap");
    assert_eq!(listed.submit("eu-1", &[&admission]).await, [""; 0]);
    listed.configure("us-1", |text| text);
    listed.launch(&["ap-1"]).await;
    listed.until_linked("us-1", &["ap-1", "eu-1"]).await;
    listed.until_linked("ap-1", &["eu-1", "us-1"]).await;

    let removal = change(&mut listed.list, "ap", Change::Remove);
    listed.submit("eu-1", &[&removal]).await;
    listed.until_excluded("ap-1", Exclusion::Removed).await;
    listed.until_linked("us-1", &["eu-1"]).await;
    listed.stop("us-1").await;
    let query = RegionsQuery { region: Some("ap".parse().unwrap()), entries: false };
    let (mut client, timeout) = (listed.client("eu-1").await, Duration::from_secs(20));
    let view = client.ask(&"eu-1".parse().unwrap(), &query, timeout).await.unwrap().content;
    assert!(view.confirms(&removal) && view.confirms(&admission), "{view:?}");
    listed.stop("eu-1").await;

    listed.stop("ap-1").await;
    fs::remove_file(listed.path("ap-1", ".regions")).unwrap();
    listed.start("eu-1").await.unwrap();
    listed.start("ap-1").await.unwrap();
    let has_refused = |report: &Report| {
        report.daemon.refusals.get("link").is_some_and(|kinds| kinds.contains_key("removed"))
    };
    listed.until("eu-1", "refuses ap-1", has_refused).await;
    let report = listed.fabric.report("eu-1").await;
    assert!(report.daemon.troubles.refusals.iter().all(|it| it.kind != "removed"));
    assert!(report.core.gateways.iter().all(|member| member.region.as_str() != "ap"));
}

#[tokio::test]
async fn gateway_gets_its_first_list_from_a_sibling_and_leaves_when_its_key_is_revoked() {
    let mut listed = Listed::new(&["eu-1", "eu-2", "us-1"], &["eu", "us"]).await;
    let sibling = "identity.names.eu = ['eu-1.example.net', 'eu-2.example.net']";
    listed.configure("eu-2", |text| text.replace("regions.list = 'eu-2.join'", sibling));
    listed.start("eu-2").await.unwrap();
    listed.until_excluded("eu-2", Exclusion::NoList).await;
    let other = change(&mut listed.list, "lab", Change::Remove);
    assert!(listed.submit("eu-2", &[&other]).await[0].contains("has no list yet"));
    listed.launch(&["eu-1", "us-1"]).await;
    listed.until_linked("eu-2", &["eu-1", "us-1"]).await;

    let revoked = revocation_of(&fs::read(listed.path("eu-2", ".pem")).unwrap());
    let revocation = change(&mut listed.list, "eu", Change::Revoke(revoked));
    listed.submit("us-1", &[&revocation]).await;
    listed.until_excluded("eu-2", Exclusion::Revoked).await;
    listed.until_linked("us-1", &["eu-1"]).await;
    listed.until_linked("eu-1", &["us-1"]).await;
}

#[tokio::test]
async fn gateway_refuses_a_certificate_that_only_its_sibling_knows_as_revoked() {
    let mut listed = Listed::new(&["eu-1", "eu-2", "us-1"], &["eu", "us"]).await;
    let new = Seed::from_bytes([2; 32]);
    let both = format!("keys = ['{}', ", public_key(&new));
    listed.configure("eu-1", |text| text.replace("keys = [", &both));
    listed.start("eu-1").await.unwrap();
    let revoked = revocation_of(&fs::read(listed.path("us-1", ".pem")).unwrap());
    let mut revocation = change(&mut listed.list.clone(), "us", Change::Revoke(revoked));
    revocation.sealed.signatures.clear();
    antiphon_admin::regions::sign(&mut revocation, &new);
    assert!(listed.submit("eu-1", &[&revocation]).await.is_empty());
    listed.launch(&["eu-2"]).await;
    let disputes = |fault: &Fault<'_>| matches!(fault, Fault::List(ListFault::Disputed(..)));
    listed.until("eu-2", "has a dispute", |report| report.faults().iter().any(disputes)).await;
    listed.launch(&["us-1"]).await;
    listed
        .until("us-1", "carries requests", |report| {
            report.core.joined
                && report.core.regions.iter().any(|it| !it.ours && it.route.is_some())
        })
        .await;

    publish(&listed.fabric.bus("us"), PING, recorded_ping().0.to_string());

    let refused = |view: &antiphon_core::TallyView| {
        view.tally.dropped.contains_key(&antiphon_core::DropReason::ShutOut)
    };
    listed.until("us-1", "is refused", |report| report.core.tallies.iter().any(refused)).await;
    listed.until_linked("eu-2", &["eu-1", "us-1"]).await;

    listed.until("eu-2", "has stored it", |_| listed.path("eu-2", ".disputes").exists()).await;
    listed.stop("eu-1").await;
    listed.stop("eu-2").await;
    listed.launch(&["eu-2"]).await;
    assert!(listed.fabric.report("eu-2").await.faults().iter().any(disputes));
    let query = ReloadQuery { end_disputes: true, ..ReloadQuery::default() };
    let ended = listed.fabric.gateways["eu-2"].reloads().reload(query).await.unwrap();
    assert!(ended.warnings.concat().contains("no longer applies the revocation of region us"));
    assert!(!listed.fabric.report("eu-2").await.faults().iter().any(disputes));
}

#[tokio::test]
async fn withdrawn_key_ends_admissions_but_no_removal() {
    let mut listed = Listed::new(&["eu-1", "us-1"], &["eu", "us"]).await;
    change(&mut listed.list, "lab", Change::Remove);
    listed.launch(&["eu-1"]).await;
    let keys = [operator(), Seed::from_bytes([2; 32])].map(|key| public_key(&key).to_string());
    listed.configure("eu-1", |text| text.replace(&keys[0], &keys[1]));
    let reloads = listed.fabric.gateways["eu-1"].reloads();
    let refused = reloads.reload(ReloadQuery::default()).await.unwrap();
    assert!(!refused.accepted && refused.problems.concat().contains("--force"), "{refused:?}");
    assert_eq!(listed.fabric.report("eu-1").await.daemon.regions.unwrap().members, 2);
    let outcome = reloads.reload(ReloadQuery { force: true, ..Default::default() }).await.unwrap();
    assert!(
        outcome.accepted && outcome.warnings.concat().contains("eu, us no longer count"),
        "{outcome:?}"
    );
    let report = listed.fabric.report("eu-1").await;
    let facts = report.daemon.regions.as_ref().unwrap();
    assert_eq!((facts.members, facts.removed.len(), facts.unsigned.len()), (0, 1, 3));
    assert!(report.faults().contains(&Fault::List(ListFault::Excluded(Exclusion::Lapsed))));
    let late = change(&mut listed.list, "us", Change::Remove);
    assert!(listed.submit("eu-1", &[&late]).await[0].contains("needs 1 more"));
}

#[tokio::test]
async fn withdrawn_key_is_noticed_in_a_file_that_needs_a_restart() {
    let mut listed = Listed::new(&["eu-1", "us-1"], &["eu", "us"]).await;
    listed.launch(&["eu-1"]).await;
    let keys = [operator(), Seed::from_bytes([2; 32])].map(|key| public_key(&key).to_string());
    listed.configure("eu-1", |text| text.replace(&keys[0], &keys[1]).replace(":4222", ":4223"));
    let reloads = listed.fabric.gateways["eu-1"].reloads();

    let refused = reloads.reload(ReloadQuery::default()).await.unwrap();
    let forced = reloads.reload(ReloadQuery { force: true, ..Default::default() }).await.unwrap();

    assert!(refused.problems.concat().contains("would carry nothing"), "{refused:?}");
    assert!(forced.warnings.concat().contains("eu, us no longer count"), "{forced:?}");
    assert!(!forced.accepted && forced.problems.is_empty(), "{forced:?}");
    assert_eq!(listed.fabric.report("eu-1").await.daemon.regions.unwrap().members, 2);
}

#[tokio::test]
async fn damaged_list_stops_the_start_with_a_clear_error() {
    let mut listed = Listed::new(&["eu-1"], &["eu"]).await;
    listed.launch(&["eu-1"]).await;
    let removal = change(&mut listed.list, "lab", Change::Remove);
    listed.submit("eu-1", &[&removal]).await;
    listed.stop("eu-1").await;
    let file = listed.path("eu-1", ".regions");
    let text = fs::read_to_string(&file).unwrap();
    for damaged in ["", &text[..text.len() / 2], &text.replace("lab", "lap")] {
        fs::write(&file, damaged).unwrap();
        let error = listed.start("eu-1").await.unwrap_err().to_string();
        assert!(error.contains("eu-1.regions: cannot read the stored list of regions"), "{error}");
    }
    fs::write(&file, text).unwrap();
    listed.start("eu-1").await.unwrap();
    let facts = listed.fabric.report("eu-1").await.daemon.regions.unwrap();
    assert_eq!(facts.removed, ["lab".parse().unwrap()].into());
}

#[tokio::test]
async fn trial_names_the_gateways_that_a_change_would_distrust() {
    let mut listed = Listed::new(&["eu-1", "us-1"], &["eu", "us"]).await;
    listed.launch(&["eu-1", "us-1"]).await;
    listed.until_linked("eu-1", &["us-1"]).await;
    listed
        .until("eu-1", "has a route", |report| {
            report.core.regions.iter().any(|it| !it.ours && it.route.is_some())
        })
        .await;
    let of =
        |region: &str| listed.list.member_description(&region.parse().unwrap()).unwrap().clone();
    let new = Authority::named("new").pem();
    for (region, update, expected) in [
        ("us", Change::Update(Description { ca: new.clone(), ..of("us") }), &["us-1"][..]),
        ("eu", Change::Update(Description { ca: new.clone(), ..of("eu") }), &["eu-1"]),
        ("us", Change::Update(Description { ca: of("us").ca + &new, ..of("us") }), &[]),
        ("us", Change::Update(Description { gateways: BTreeMap::new(), ..of("us") }), &[]),
        ("us", Change::Remove, &[]),
    ] {
        let entries = vec![change(&mut listed.list.clone(), region, update)];
        let file = ListFile { entries, ..ListFile::of(&listed.list) };
        let mut client = listed.client("eu-1").await;
        let tried = client.submit_regions(&file, Purpose::Try, String::new()).await.unwrap();
        assert_eq!(
            tried.distrusted.unwrap().keys().map(|it| it.as_str()).collect::<Vec<_>>(),
            expected
        );
    }
}

#[tokio::test]
async fn change_is_audited_at_each_gateway_and_outdates_the_configured_file() {
    let mut listed = Listed::new(&["eu-1", "us-1"], &["eu", "us"]).await;
    listed.configure("us-1", |text| text + "audit.file = 'us-1.audit'\n");
    listed.start("us-1").await.unwrap();
    listed.launch(&["eu-1"]).await;
    listed.until_linked("us-1", &["eu-1"]).await;
    let outdated = |report: &Report| report.daemon.regions.clone().unwrap().outdated_file;
    assert_eq!(outdated(&*listed.fabric.report("us-1").await), None);

    let ca = Authority::named("CA of lab").pem();
    let admission =
        change(&mut listed.list, "lab", Change::Add(Description { ca, ..Default::default() }));
    listed.submit("eu-1", &[&admission]).await;
    let lines = || fs::read_to_string(listed.path("us-1", ".audit")).unwrap_or_default();
    listed.until("us-1", "logs the entry", |_| lines().contains("region entry")).await;
    let expected = [
        format!("admission of region lab, id {}", admission.id),
        public_key(&operator()).to_string(),
        "CN=CA of lab".to_owned(),
    ];
    assert!(expected.iter().all(|part| lines().contains(part)), "{}", lines());
    assert_eq!(lines().matches("region entry").count(), 1);

    let removal = change(&mut listed.list, "lab", Change::Remove);
    listed.submit("eu-1", &[&removal]).await;
    listed.until("us-1", "notes its file", |it| outdated(it).as_deref() == Some("us-1.join")).await;
}

#[tokio::test]
async fn admin_socket_beside_a_port_answers() {
    let mut listed = Listed::new(&["eu-1"], &["eu"]).await;
    let both = "['unix:eu-1.sock', '127.0.0.1:0']\nadmin.allow = ['ops']\n\
                admin.tls = { certificate = 'eu-1.pem', key = 'eu-1-key.pem', ca = 'ca.pem' }";
    listed.configure("eu-1", |text| text.replace("'unix:eu-1.sock'", both));
    listed.start("eu-1").await.unwrap();
    assert!(listed.client("eu-1").await.snapshot().await.is_ok());
}

#[tokio::test]
async fn gateway_without_a_stored_list_warns_until_it_has_met_a_peer() {
    let mut listed = Listed::new(&["eu-1", "us-1"], &["eu", "us"]).await;
    let warns = |report: &Report| report.faults().contains(&Fault::List(ListFault::Uncompared));
    listed.launch(&["eu-1"]).await;
    assert!(warns(&*listed.fabric.report("eu-1").await));
    listed.launch(&["us-1"]).await;
    listed.until("eu-1", "has compared its list", |report| !warns(report)).await;
    for gateway in ["us-1", "eu-1"] {
        listed.stop(gateway).await;
    }
    listed.start("eu-1").await.unwrap();
    assert!(!warns(&*listed.fabric.report("eu-1").await));
}
