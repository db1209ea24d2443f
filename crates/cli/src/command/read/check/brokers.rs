//! The queries to the monitoring ports of the brokers.

mod document;

use std::{collections::BTreeSet, time::Duration};

use antiphon_admin::servers::ServersQuery;
use antiphon_broker::{MonitorPages, MonitorUrl, TlsOptions};
use antiphon_gateway::servers::read_overview;
use anyhow::anyhow;
use tokio::{task::JoinSet, time::timeout};

use self::document::{Accounts, connection, with_own_nodes};
use crate::{
    check::{Evidence, evidence::GatewayAnswer, facts::ServerFacts},
    output::human,
    source::{self, admin::AdminConnection, patience::with_travel, target::Target},
};

/// The time that one server may take, without the list of its connections.
const PATIENCE: Duration = Duration::from_secs(3);
/// The time that a server may take to list its connections, which is enough for a few hundred
/// thousand. After that, the nodes on this server remain unknown.
const LIST_PATIENCE: Duration = Duration::from_secs(20);
/// The most servers that count of those which a gateway reports.
const REPORTED_MAX: usize = 256;

/// The brokers whose monitoring ports are queried.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Scope {
    /// Those of the operator's own gateways.
    Own,
    /// Those of all regions. Their gateways choose the addresses that this machine connects to.
    All,
}

/// A region and the URL of a monitoring port there.
type Place = (String, String);

/// Queries the monitoring ports that gateways name, in parallel. `tls` is used for `https` URLs.
/// The servers that this machine cannot or should not reach are read by their own gateways.
pub(super) async fn look(
    evidence: &mut Evidence,
    gateway: &AdminConnection,
    scope: Scope,
    tls: Option<TlsOptions>,
) {
    let (places, mut elsewhere) = places(evidence, scope);
    let mut servers = ask_all(places, tls).await;
    let closed = servers.iter().filter(|server| is_closed_here(evidence, &server.region, &servers));
    let closed: BTreeSet<String> = closed.map(|server| server.region.clone()).collect();
    let closed = servers.extract_if(.., |server| closed.contains(&server.region));
    elsewhere.extend(closed.map(|server| (server.region, server.url)));
    let reported = ask_gateways(evidence, gateway, &servers).await;
    elsewhere.retain(|(region, _)| reported.iter().all(|server| server.region != *region));
    servers.extend(reported);
    let names = elsewhere.iter().map(|(region, url)| format!("{url} in region {region}"));
    evidence.servers_elsewhere = names.collect();
    evidence.servers = servers;
}

/// Returns the servers that gateways can read, and that this command has not `read`.
async fn ask_gateways(
    evidence: &Evidence,
    gateway: &AdminConnection,
    read: &[ServerFacts],
) -> Vec<ServerFacts> {
    let patience = with_travel(PATIENCE, evidence.slowest_round_trip());
    let asking = source::ask_all(gateway, readers(evidence, read), |gateway, target| async move {
        gateway.ask(&target, &ServersQuery, patience).await
    });
    let mut servers = Vec::new();
    for answer in asking.await.map(|(answers, _)| answers).unwrap_or_default() {
        let reported = answer.content.into_iter().take(REPORTED_MAX);
        let reported = reported.map(|server| ServerFacts {
            region: answer.region.to_string(),
            error: server.error.as_ref().map(|error| format!("{error} (at {})", answer.gateway)),
            ..server
        });
        // One gateway's own duplicates stay, because they reveal a load balancer.
        let is_new =
            |server: &ServerFacts| !read.iter().chain(&servers).any(|it| is_same(it, server));
        let new: Vec<_> = reported.filter(is_new).collect();
        servers.extend(new);
    }
    servers.sort_by(|one, other| (&one.region, &one.url).cmp(&(&other.region, &other.url)));
    servers
}

/// Returns the gateways to ask, so that each monitoring port is read once. Choria opens these ports
/// only on loopback, where the same URL means a different server at each gateway.
fn readers(evidence: &Evidence, read: &[ServerFacts]) -> Vec<Target> {
    let mut covered: BTreeSet<_> =
        read.iter().map(|server| (server.region.as_str(), &server.url)).collect();
    let mut targets = Vec::new();
    for GatewayAnswer { report, local, .. } in &evidence.asked {
        if !report.core.broker.up {
            continue;
        }
        let mut reads_more = false;
        for url in &report.daemon.settings.monitors {
            let is_on_its_host = !local && is_loopback(url);
            reads_more |= is_on_its_host || covered.insert((report.core.region.as_str(), url));
        }
        if reads_more {
            targets.push(Target::of(&report.core));
        }
    }
    targets
}

fn is_same(server: &ServerFacts, other: &ServerFacts) -> bool {
    let has_same_name = !server.name.is_empty() && server.name == other.name;
    let has_same_address = server.url == other.url && !is_loopback(&server.url);
    server.region == other.region && (has_same_name || has_same_address)
}

/// Returns true if no monitoring port of the region answers this host, but all answer the region's
/// gateways, which run on others. Then the ports are only open for gateways, as they should be.
fn is_closed_here(evidence: &Evidence, region: &str, servers: &[ServerFacts]) -> bool {
    let mut servers = servers.iter().filter(|server| server.region == region);
    let gateways = evidence.asked.iter();
    let gateways = gateways.filter(|asked| asked.report.core.region.as_str() == region);
    let gateways: Vec<&GatewayAnswer> = gateways.collect();
    servers.all(|server| server.error.is_some())
        && gateways.iter().all(|asked| !asked.local)
        && gateways.iter().any(|asked| asked.report.core.interest.complete)
}

/// Returns the monitoring ports to query, and those that only their own hosts can reach.
fn places(evidence: &Evidence, scope: Scope) -> (BTreeSet<Place>, BTreeSet<Place>) {
    let asked: Vec<&GatewayAnswer> = match scope {
        Scope::Own => evidence.own().collect(),
        Scope::All => evidence.asked.iter().collect(),
    };
    let (mut places, mut elsewhere) = (BTreeSet::new(), BTreeSet::new());
    for GatewayAnswer { report, local, .. } in asked {
        let region = report.core.region.as_str();
        // Another check already reports that the broker is down.
        if evidence.broker_is_away(region) {
            continue;
        }
        for url in &report.daemon.settings.monitors {
            // `localhost` in the settings of a remote gateway means the gateway's host, not this
            // one.
            let is_reachable = *local || !is_loopback(url);
            let list = if is_reachable { &mut places } else { &mut elsewhere };
            list.insert((region.to_owned(), url.clone()));
        }
    }
    // A gateway on this host may name the same server.
    elsewhere.retain(|place| !places.contains(place));
    (places, elsewhere)
}

/// Returns true if the URL is only valid on the host on which it is configured.
fn is_loopback(url: &str) -> bool {
    url.parse().is_ok_and(|url: MonitorUrl| url.is_loopback())
}

/// Queries the given servers, which are pairs of region and URL, in parallel. `tls` is used for
/// `https` URLs.
pub(super) async fn ask_all(places: BTreeSet<Place>, tls: Option<TlsOptions>) -> Vec<ServerFacts> {
    let mut asking = JoinSet::new();
    for (region, url) in places {
        asking.spawn(ask(region, url, tls.clone()));
    }
    let mut servers = Vec::new();
    while let Some(asked) = asking.join_next().await {
        servers.extend(asked.ok());
    }
    let mut servers = with_own_nodes(servers);
    servers.sort_by(|one, other| (&one.region, &one.url).cmp(&(&other.region, &other.url)));
    servers
}

async fn ask(
    region: String,
    url: String,
    tls: Option<TlsOptions>,
) -> (ServerFacts, Option<Accounts>) {
    let mut facts = ServerFacts { region, url, ..ServerFacts::default() };
    let accounts = fill(&mut facts, tls.as_ref()).await;
    facts.error = accounts.as_ref().err().map(|error| format!("{error:#}"));
    (facts, accounts.ok().flatten())
}

/// Reads a server. Returns its clients, unless it has too many to list.
async fn fill(
    facts: &mut ServerFacts,
    tls: Option<&TlsOptions>,
) -> anyhow::Result<Option<Accounts>> {
    let url: MonitorUrl = facts.url.parse()?;
    if url.wants_tls() && tls.is_none() {
        anyhow::bail!("https needs a CA: the client's, with --client FILE");
    }
    let late = || anyhow!("no answer within {}", human::span(PATIENCE));
    let reading = Box::pin(overview(facts, &url, tls));
    let mut pages = antiphon_https::dns::timeout(PATIENCE, reading).await.ok_or_else(late)??;
    let mut accounts = Accounts::default();
    let listing = pages.connections(|entry| connection(facts, &mut accounts, entry));
    let listed = timeout(LIST_PATIENCE, listing).await.ok().transpose()?;
    Ok(listed.map(|()| accounts))
}

/// Reads the pages about the server as a whole.
async fn overview(
    facts: &mut ServerFacts,
    url: &MonitorUrl,
    tls: Option<&TlsOptions>,
) -> anyhow::Result<MonitorPages> {
    let mut pages = MonitorPages::connect(url, tls).await?;
    read_overview(facts, &mut pages, super::unix()).await?;
    Ok(pages)
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    use super::*;
    use crate::source::archive::Archive;

    #[test]
    fn a_place_on_this_host_is_told_from_others() {
        for local in [
            "http://localhost:8222",
            "http://LOCALHOST:8222/path",
            "http://127.0.0.1:8222",
            "http://[::1]:8222",
            "http://[::ffff:127.0.0.1]",
            "http://0.0.0.0:8222",
        ] {
            assert!(is_loopback(local), "{local}");
        }
        for other in ["http://nats.example.net:8222", "http://10.0.0.1:8222", "http://[fd00::1]"] {
            assert!(!is_loopback(other), "{other}");
        }
    }

    /// Returns the answer of a gateway on another host, with one monitoring port.
    fn answer(gateway: &str, region: &str) -> GatewayAnswer {
        let file = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/golden/report.json");
        let mut report = Archive::read(&file).unwrap().reports.remove(0);
        report.core.gateway = gateway.parse().unwrap();
        report.core.region = region.parse().unwrap();
        report.core.broker.up = true;
        report.daemon.settings.monitors = vec![format!("http://{gateway}.example.net:8222")];
        GatewayAnswer { report, local: false, took: None, here: None }
    }

    #[test]
    fn monitoring_ports_that_only_gateways_reach_are_no_fault() {
        let mut asked = answer("eu-1", "eu");
        asked.report.core.interest.complete = true;
        let server = |url: &str, error: Option<&str>| ServerFacts {
            region: "eu".to_owned(),
            url: url.to_owned(),
            error: error.map(str::to_owned),
            ..ServerFacts::default()
        };
        let late = Some("no answer within 3s");
        let mut evidence = Evidence { asked: vec![asked], ..Evidence::default() };
        assert!(is_closed_here(&evidence, "eu", &[server("a", late), server("b", late)]));
        assert!(!is_closed_here(&evidence, "eu", &[server("a", late), server("b", None)]));
        evidence.asked[0].report.core.interest.complete = false;
        assert!(!is_closed_here(&evidence, "eu", &[server("a", late)]), "nor do gateways");
    }

    #[test]
    fn each_gateway_with_a_port_on_loopback_is_asked() {
        let cluster = |url: &str| {
            let mut asked = ["eu-1", "eu-2", "eu-3"].map(|name| answer(name, "eu"));
            asked.iter_mut().for_each(|it| it.report.daemon.settings.monitors = vec![url.into()]);
            asked[0].local = true;
            let evidence = Evidence { asked: asked.into(), ..Evidence::default() };
            let read = ServerFacts { region: "eu".into(), url: url.into(), ..Default::default() };
            let targets = readers(&evidence, &[read]);
            targets.iter().map(|target| target.gateway.to_string()).collect::<Vec<_>>()
        };

        assert_eq!(cluster("http://localhost:8222"), ["eu-2", "eu-3"]);
        assert!(cluster("http://nats.example.net:8222").is_empty());
    }

    #[test]
    fn other_regions_do_not_choose_what_this_machine_connects_to() {
        let asked = vec![answer("eu-1", "eu"), answer("eu-2", "eu"), answer("us-1", "us")];
        let mut evidence = Evidence { asked, ..Evidence::default() };
        let named = |evidence: &Evidence, scope| {
            let (places, _) = places(evidence, scope);
            places.into_iter().map(|(_, url)| url).collect::<Vec<_>>()
        };
        let [eu_1, eu_2, us_1] =
            ["eu-1", "eu-2", "us-1"].map(|name| format!("http://{name}.example.net:8222"));
        assert_eq!(named(&evidence, Scope::Own), [eu_1.clone(), eu_2.clone()]);
        assert_eq!(named(&evidence, Scope::All), [eu_1.clone(), eu_2.clone(), us_1.clone()]);
        // In a lab, the command reaches all gateways itself.
        evidence.asked.iter_mut().for_each(|asked| asked.local = true);
        assert_eq!(named(&evidence, Scope::Own), [eu_1, eu_2, us_1]);
    }
}
