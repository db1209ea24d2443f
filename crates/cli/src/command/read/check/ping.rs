//! Discovery pings from every region that has a client.

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use antiphon_client::{
    config::{Config, ConfigError, Profile},
    one_line,
};
use antiphon_wire::Cluster;
use futures_util::future::join_all;

use crate::{
    check::{
        Evidence,
        facts::{ClientFacts, Pair, Proof, ServerFacts},
    },
    command::{
        client_source::ClientSource,
        pings::{Heard, ping_all},
    },
    output::summary::Detail,
};

/// The advice for a user who cannot ping, such as root.
const HOW_TO_PING: &str = "run antiphon ping as a Choria user, or add --client FILE";

/// The known nodes, by region.
type Known = BTreeMap<String, BTreeSet<String>>;

/// A client and its region.
#[derive(Clone, Debug)]
struct Caller {
    region: String,
    profile: Profile,
}

/// Pings from every region that has a client, and records the result for each pair of regions.
pub(super) async fn ping(evidence: &mut Evidence, who: &ClientSource<'_>, quiet: bool) {
    let regions = regions(evidence);
    let (mut clients, mut facts) =
        if quiet { (Vec::new(), ClientFacts::default()) } else { clients(evidence, who, &regions) };
    clients.retain(|caller| !evidence.broker_is_away(&caller.region));
    let collective =
        clients.first().map(|caller| caller.profile.config.main_collective.to_string());
    let collective = collective.unwrap_or_default();
    let known = known(evidence, &collective);
    let unlisted = only_unlisted(evidence, &regions, &known);
    // The ping ends early if all expected nodes have answered.
    let everybody: BTreeSet<String> = match unlisted {
        Some(_) => BTreeSet::new(),
        None => known.values().flatten().cloned().collect(),
    };
    let asking = clients.iter().map(|caller| {
        let asked = ping_all(caller.profile.clone(), everybody.clone());
        async { (caller.region.clone(), asked.await) }
    });
    let mut heard: BTreeMap<String, Heard> = BTreeMap::new();
    for (region, asked) in join_all(asking).await {
        match asked {
            Ok(answers) => drop(heard.insert(region, answers)),
            Err(why) => drop(facts.errors.insert(region, why)),
        }
    }
    let copies = heard.values().flatten().filter(|(_, (times, _))| *times > 1);
    facts.copies = copies.map(|(node, _)| node.clone()).collect();
    let mut pairs = Vec::new();
    for (from, to) in ends(evidence, &regions, &clients) {
        let proof = match heard.get(from) {
            Some(_) if evidence.broker_is_away(to) => away(to),
            Some(answers) => {
                let unknown =
                    || Proof::Nothing { reason: unknown_nodes(evidence, to, &collective) };
                let by_rest = || rest(answers, &known).filter(|_| unlisted == Some(to));
                proof(answers, known.get(to)).or_else(by_rest).unwrap_or_else(unknown)
            }
            None if evidence.broker_is_away(from) => away(from),
            None => Proof::Nothing { reason: no_client(from, &facts, quiet) },
        };
        pairs.push(Pair { from: from.clone(), to: to.clone(), proof });
    }
    by_name(evidence, &clients, &mut pairs).await;
    let reasons = pairs.iter().filter_map(|pair| match &pair.proof {
        Proof::Nothing { reason } => Some(reason.clone()),
        Proof::Ping { .. }
        | Proof::Silence { .. }
        | Proof::Probe { .. }
        | Proof::ProbeLost { .. } => None,
    });
    facts.obstacles = reasons.collect();
    evidence.pairs = pairs;
    evidence.client = facts;
}

/// Returns the pairs of regions as unproven, because no client sends pings.
pub(super) fn unproven(evidence: &Evidence) -> Vec<Pair> {
    let regions = regions(evidence);
    let proof = |from: &String| match evidence.broker_is_away(from) {
        true => away(from),
        false => Proof::Nothing { reason: format!("no client in region {from}") },
    };
    let pairs = ends(evidence, &regions, &[]).into_iter();
    pairs
        .map(|(from, to)| Pair { from: from.clone(), to: to.clone(), proof: proof(from) })
        .collect()
}

/// Returns the ordered pairs of regions to test. In a large fabric, these are only the pairs that
/// begin at the connected gateway or at a client, because 100 regions have 9,900 pairs. The reports
/// still show whether the others have routes. Two spokes are no pair.
fn ends<'a>(
    evidence: &Evidence,
    regions: &'a BTreeSet<String>,
    clients: &[Caller],
) -> Vec<(&'a String, &'a String)> {
    let here = evidence.asked.first().map(|asked| asked.report.core.region.as_str());
    let is_small = evidence.detail() == Detail::Whole;
    let sources = regions.iter().filter(|region| {
        is_small
            || here == Some(region.as_str())
            || clients.iter().any(|caller| caller.region == **region)
    });
    let pairs = sources.flat_map(|from| regions.iter().map(move |to| (from, to)));
    let spokes = evidence.spokes();
    pairs.filter(|(from, to)| from != to && !spokes.separates(from, to)).collect()
}

/// Returns the regions that the operator's own gateways know. Others could report any number, and
/// each pair of regions is tested.
fn regions(evidence: &Evidence) -> BTreeSet<String> {
    let own = evidence.own().map(|asked| &asked.report.core);
    let names =
        own.flat_map(|core| core.regions.iter().map(|view| &view.region).chain([&core.region]));
    names.map(ToString::to_string).collect()
}

fn away(region: &str) -> Proof {
    Proof::Nothing {
        reason: format!("the gateways of {region} have no connection to their broker"),
    }
}

/// Returns the reason why no client sent pings from a region.
fn no_client(region: &str, facts: &ClientFacts, quiet: bool) -> String {
    let failed = facts.errors.get(region).or_else(|| facts.errors.get(""));
    match (quiet, failed, &facts.origin) {
        (true, ..) => "--no-ping was given".to_owned(),
        (false, Some(error), _) => format!("the client cannot send requests: {error}"),
        (false, None, None) if facts.lacks_credentials => {
            format!("this user has no Choria certificate or token; {HOW_TO_PING}")
        }
        (false, None, None) => format!("no client configuration was found; {HOW_TO_PING}"),
        (false, None, Some(_)) => format!("no client in region {region}"),
    }
}

/// Returns the reason why no node of a region is known.
fn unknown_nodes(evidence: &Evidence, region: &str, collective: &str) -> String {
    let mut unlisted = evidence.listed.unknown.iter();
    if let Some(unknown) = unlisted.find(|unknown| unknown.region.as_str() == region) {
        return format!("the nodes of {region} are not known: {}", unknown.reason);
    }
    let mut listed = evidence.listed.regions.iter();
    let mut servers = evidence.servers.iter();
    if listed.any(|nodes| nodes.region.as_str() == region)
        || servers.any(|server| server.region == region && server.nodes.is_some())
    {
        return format!(
            "no node of {region} was connected in {collective} when its brokers were last read \
             ([hints] poll)"
        );
    }
    format!("the nodes of {region} are not known: no gateway there exports a collective")
}

/// Returns what the answers prove, or `None` if the region's nodes are unknown.
fn proof(answers: &Heard, known: Option<&BTreeSet<String>>) -> Option<Proof> {
    let known = known.filter(|known| !known.is_empty())?;
    let theirs: Vec<Duration> = answers
        .iter()
        .filter(|(node, _)| known.contains(*node))
        .map(|(_, (_, took))| *took)
        .collect();
    let count = known.len() as u64;
    Some(match theirs.iter().max() {
        Some(slowest) => {
            Proof::Ping { nodes: theirs.len() as u64, known: Some(count), slowest: *slowest }
        }
        None => Proof::Silence { known: count },
    })
}

/// Returns what the answers of nodes that no region lists prove about the only region that they can
/// be in.
fn rest(answers: &Heard, known: &Known) -> Option<Proof> {
    let is_listed = |node: &String| known.values().any(|nodes| nodes.contains(node));
    let rest = answers.iter().filter(|(node, _)| !is_listed(node));
    let delays: Vec<Duration> = rest.map(|(_, (_, delay))| *delay).collect();
    let slowest = *delays.iter().max()?;
    Some(Proof::Ping { nodes: delays.len() as u64, known: None, slowest })
}

/// Returns the region whose nodes are unknown, if it is the only one, and the brokers of all others
/// list theirs now. Lists of gateways do not count, because they may be minutes old.
fn only_unlisted<'a>(
    evidence: &Evidence,
    regions: &'a BTreeSet<String>,
    known: &Known,
) -> Option<&'a String> {
    let is_unknown = |region: &&String| known.get(*region).is_none_or(BTreeSet::is_empty);
    let is_listed_now = |region: &String| {
        let servers = evidence.servers.iter().filter(|server| server.region == *region);
        let servers: Vec<_> = servers.collect();
        let count = servers.len() as u64;
        let is_complete =
            |server: &&ServerFacts| server.nodes.is_some() && server.cluster_servers <= count;
        count > 0 && servers.iter().all(is_complete)
    };
    let mut unknown = regions.iter().filter(is_unknown);
    let only = unknown.next().filter(|_| unknown.next().is_none())?;
    regions.iter().filter(|region| *region != only).all(is_listed_now).then_some(only)
}

/// Returns the nodes of each region.
fn known(evidence: &Evidence, collective: &str) -> Known {
    let mut known = Known::new();
    for (region, _, node) in evidence.nodes().filter(|(_, name, _)| *name == collective) {
        known.entry(region.to_owned()).or_default().insert(node.to_owned());
    }
    known
}

/// Returns the available clients: one for each region in a lab, or the user's own.
fn clients(
    evidence: &Evidence,
    who: &ClientSource<'_>,
    regions: &BTreeSet<String>,
) -> (Vec<Caller>, ClientFacts) {
    let mut facts = ClientFacts::default();
    let mut clients = Vec::new();
    let places: Vec<String> = match (who.lab, who.file) {
        (Some(_), None) => regions.iter().cloned().collect(),
        (_, Some(_)) | (None, None) => vec![String::new()],
    };
    for region in places {
        match who.load(&region) {
            Ok(profile) if who.lacks_credentials(&profile) => facts.lacks_credentials = true,
            Ok(profile) => {
                let config = &profile.config;
                facts.origin = Some(config.origin.display().to_string());
                facts.collective = config.main_collective.to_string();
                facts.discovery_timeout = config.discovery_timeout;
                facts.discovery_window = config.discovery_window;
                facts.ttl = config.ttl;
                let region = if region.is_empty() { home(evidence, config) } else { region };
                clients.push(Caller { region, profile });
            }
            // A missing configuration is only an error if the user named one.
            Err(ConfigError::NotFound { .. }) if who.file.is_none() => {}
            Err(error) => {
                facts.origin =
                    Some(who.file.map_or_else(String::new, |file| file.display().to_string()));
                facts.errors.insert(region, one_line(&error));
            }
        }
    }
    (clients, facts)
}

/// Returns the region whose broker the client uses. If no region has the client's servers, returns
/// that of the connected gateway.
fn home(evidence: &Evidence, config: &Config) -> String {
    let place = |url: &str| url.split_once("://").map_or(url, |(_, place)| place).to_owned();
    let servers: BTreeSet<String> = config.brokers.iter().map(|url| place(url)).collect();
    let by_server = evidence.asked.iter().map(|asked| &asked.report).find(|report| {
        let known = report.daemon.settings.servers.iter();
        known.chain([&report.core.broker.url]).any(|url| servers.contains(&place(url)))
    });
    let report = by_server.or_else(|| evidence.asked.first().map(|asked| &asked.report));
    report.map(|report| report.core.region.to_string()).unwrap_or_default()
}

/// Pings each region whose nodes are unknown on its own, so that every answer must come from there.
/// This is possible if the region has a name for clients in federated mode.
async fn by_name(evidence: &Evidence, clients: &[Caller], pairs: &mut [Pair]) {
    let open = pairs.iter_mut().filter(|pair| {
        matches!(pair.proof, Proof::Nothing { .. }) && !evidence.broker_is_away(&pair.to)
    });
    let asking = open.filter_map(|pair| {
        let from = clients.iter().find(|caller| caller.region == pair.from)?;
        let name = federated_name(evidence, pair)?;
        let mut profile = from.profile.clone();
        profile.config.federations = vec![name];
        Some(async move {
            let heard = ping_all(profile, BTreeSet::new()).await.unwrap_or_default();
            if let Some(slowest) = heard.values().map(|(_, took)| *took).max() {
                pair.proof = Proof::Ping { nodes: heard.len() as u64, known: None, slowest };
            }
        })
    });
    join_all(asking).await;
}

/// Returns the name that clients in federated mode use for the target region of the pair.
fn federated_name(evidence: &Evidence, pair: &Pair) -> Option<Cluster> {
    let ours = evidence.asked.iter().map(|asked| &asked.report);
    let ours = ours.filter(|report| report.core.region.as_str() == pair.from);
    let mut names = ours.flat_map(|report| &report.daemon.settings.federation);
    let (name, _) = names.find(|(_, region)| region.as_str() == pair.to)?;
    Cluster::try_from(name.clone()).ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_unlisted_node_is_in_the_only_region_without_a_list() {
        let regions = BTreeSet::from(["eu", "us"].map(str::to_owned));
        let known = Known::from([("eu".to_owned(), ["web1.eu".to_owned()].into())]);
        let server = ServerFacts {
            region: "eu".to_owned(),
            nodes: Some(BTreeSet::new()),
            ..ServerFacts::default()
        };
        let mut evidence = Evidence { servers: vec![server], ..Evidence::default() };
        assert_eq!(only_unlisted(&evidence, &regions, &known).unwrap(), "us");
        evidence.servers[0].cluster_servers = 2;
        assert_eq!(only_unlisted(&evidence, &regions, &known), None, "eu may have more nodes");

        let answer = |node: &str, millis| (node.to_owned(), (1, Duration::from_millis(millis)));
        let mut heard = Heard::from([answer("web1.eu", 90), answer("web1.us", 40)]);
        let Some(Proof::Ping { nodes: 1, known: None, slowest }) = rest(&heard, &known) else {
            panic!("{heard:?}")
        };
        assert_eq!(slowest, Duration::from_millis(40));
        heard.remove("web1.us");
        assert!(rest(&heard, &known).is_none());
    }

    #[test]
    fn a_region_whose_brokers_were_never_read_is_not_called_empty() {
        let server = ServerFacts {
            region: "eu".to_owned(),
            nodes: Some(BTreeSet::new()),
            ..ServerFacts::default()
        };
        let evidence = Evidence { servers: vec![server], ..Evidence::default() };
        let reason = |region| unknown_nodes(&evidence, region, "mcollective");
        assert!(reason("eu").starts_with("no node of eu was connected in mcollective"));
        assert!(reason("us").starts_with("the nodes of us are not known"));
    }
}
