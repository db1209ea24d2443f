//! Finds the nodes of a playbook and their regions.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;
use std::time::Duration;

use antiphon_playbook::{NodeSet, NodeSource};
use antiphon_text::Text;
use antiphon_wire::{Collective, Identity};
use serde_json::Map;

use super::PlaybookError;
use super::duplicates::answering_twice;
use super::intent::{first_action, may_change};
use crate::cli::job::OpenJob;
use crate::cli::judgement::{Purpose, Reach};
use crate::cli::session::Session;
use crate::cli::{CommandError, DiscoveryArgs, FilterArgs, discovery, job, region};
use crate::cli::{
    answering::{alive, answering},
    progress::call_with_bar,
};
use crate::connection::client::Client;
use crate::discovery::{Discovered, Wanted};
use crate::environment::program::{Program, Variables};
use crate::gateways::Audience;
use crate::job::{Job, Scope};
use crate::request::limit::{Limit, Pick};
use crate::run::playbook::{Fleet, Name, Playbook, some_nodes};
use crate::run::rpc::Call;
use crate::run::rpcutil::Rpcutil;
use crate::shortfall::Shortfall;

/// An agent that every node has.
const AGENT: &str = "rpcutil";
/// The maximum number of silent nodes to name in a warning.
const NAMED: usize = 20;
/// The limit in bytes for a list of nodes that a program prints.
const LIST_BYTES_MAX: u64 = 16 << 20;
/// The time after which a program that should print nodes is ended.
const COMMAND_TIMEOUT: Duration = Duration::from_secs(300);

/// The nodes of a playbook.
#[derive(Default)]
pub(super) struct Found {
    /// The nodes, with the excluded ones, because a rollout may name their regions or racks.
    pub(super) fleet: Fleet,
    /// The nodes of the fleet that the job leaves out.
    pub(super) excluded: BTreeSet<Name>,
    pub(super) shortfall: Shortfall,
    /// True if a later search may find further nodes.
    pub(super) has_gap: bool,
    /// True if an earlier run of the same job has asked nodes.
    pub(super) continues_rollout: bool,
    /// The collectives of nodes that are not asked in the main collective.
    pub(super) collectives: BTreeMap<Name, String>,
    /// The nodes that a list or a source named, and that did not answer.
    pub(super) skipped: BTreeSet<Name>,
}

/// The nodes of one set.
struct Members {
    collective: Collective,
    nodes: Vec<Identity>,
    /// The nodes that were named, and did not answer.
    silent: Vec<Identity>,
    /// The names that several machines answer to, or `None` if the search could not show them.
    duplicates: Option<Vec<Identity>>,
    /// The regions that were not reached.
    reach: Reach,
    /// True if the set was not searched, because none of the job's missed nodes is back.
    is_unsearched: bool,
}

/// A node set whose placeholders are replaced.
struct Sought<'a> {
    name: &'a str,
    set: &'a NodeSet,
    wanted: Wanted,
    open: &'a OpenJob,
}

/// The settings for finding nodes.
pub(super) struct SearchContext<'a> {
    /// The folder of the playbook.
    pub(super) folder: &'a Path,
    /// The region of nodes whose answers pass no gateway. `None` if the gateways are to name it.
    pub(super) own_region: Option<String>,
    /// The name of a fact that contains the region instead.
    pub(super) region_fact: Option<&'a str>,
}

/// Returns the node sets that the steps of a playbook use, with their names.
pub(super) fn used_sets(playbook: &Playbook) -> Vec<(&String, &NodeSet)> {
    let steps = playbook.all_steps();
    let used: BTreeSet<_> = steps.iter().filter_map(|step| step.on.as_ref()).collect();
    playbook.nodes.iter().filter(|(name, _)| used.contains(name)).collect()
}

/// Returns true if a run that accepts missing regions could begin its job, or change a further node.
fn can_change_any(job: &Job, found: &[Identity]) -> bool {
    let progress = job.progress();
    !job.is_named_by_job_option()
        || progress.scope == Scope::Everywhere
        || progress.retried().next().is_some()
        || found.iter().any(|node| progress.state(node).is_none() || !job.must_skip_node(node))
}

/// Finds all nodes that the steps of a playbook use.
pub(super) async fn find_nodes(
    playbook: &Playbook,
    values: &antiphon_playbook::Values,
    context: &SearchContext<'_>,
    open: &mut OpenJob,
    session: &mut Session<'_>,
) -> Result<Found, PlaybookError> {
    let continues_rollout =
        open.job.is_rerun_with_same_selection() && open.job.progress().asked().next().is_some();
    let mut found = Found { continues_rollout, ..Found::default() };
    for (name, set) in used_sets(playbook) {
        let wrong = |detail: String| PlaybookError::Nodes { set: name.clone(), detail };
        let set = set.expand(values);
        let wanted = Wanted {
            action: first_action(playbook, name),
            is_change: may_change(&playbook.steps, None, name),
            ..wanted(&set, session.client)?
        };
        let purpose = DiscoveryArgs::default().purpose(session.client, &wanted);
        let sought = Sought { name, set: &set, wanted: wanted.clone(), open };
        let Members { collective, mut nodes, mut silent, mut duplicates, mut reach, is_unsearched } =
            one_set(sought, context, session).await?;
        if let Some(allow) = reach.shortfall.regions_to_allow() {
            let allow = can_change_any(&open.job, &nodes).then_some(allow);
            return Err(PlaybookError::Unreached { set: name.clone(), allow });
        }
        if !is_unsearched
            && job::add_retried(&open.job, &mut nodes, &mut reach, purpose, session).await?
        {
            // These nodes did not answer the search, so it cannot show whether two machines have one name.
            duplicates = None;
        }
        let own_region = region::name(context.own_region.as_deref(), session.client).await;
        // A first search that finds too few nodes must not fix those of the job.
        if nodes.len() >= set.at_least || continues_rollout {
            job::add_search(&mut open.job, nodes.iter().chain(&silent), &mut reach, session)?;
        }
        if wanted.is_change && set.limit.is_none() && !open.job.is_named_by_job_option() {
            reach.note_change();
        }
        found.has_gap |= reach.shortfall.has_gap();
        found.shortfall.add(reach.shortfall);
        if is_unsearched {
            // This checks the entries of lists that dismiss missed nodes.
            job::leave_out(open, &mut nodes, &mut silent)?;
            continue;
        }
        open.job.take_nodes_to_skip(&mut silent);
        if !silent.is_empty() {
            let names = some_nodes(silent.iter().map(Identity::as_str), NAMED);
            session.console.warn(&format!(
                "skipped nodes that do not reply: {names}; check them and their names"
            ));
        }
        let mut count = nodes.len();
        if continues_rollout && count < set.at_least {
            count += count_changed(&open.job, &nodes, purpose, session.client).await?;
        }
        let has_work = nodes.iter().any(|node| !open.job.must_skip_node(node));
        let needs_no_nodes = (continues_rollout && open.job.is_named_by_job_option())
            || open.job.progress().has_debts();
        if count < set.at_least && (has_work || !needs_no_nodes) {
            let error = wrong(format!("found {count} nodes, but at_least is {}", set.at_least));
            // The playbook is not wrong if its nodes are only down, so the job waits for them.
            let are_down = continues_rollout || found.shortfall.lacks_nodes() || !silent.is_empty();
            if open.job.is_named_by_job_option() && are_down {
                session.console.warn(&format!("{error}, so no step runs"));
                return Ok(found);
            }
            found.shortfall.missed.lines().iter().for_each(|line| session.console.say(line));
            return Err(error);
        }
        if set.list.is_some() && open.job.is_of_0_12() {
            found.fleet.listed_sets.insert(name.clone());
        } else {
            nodes.sort();
        }
        let left_out = job::leave_out(open, &mut nodes, &mut Vec::new())?;
        left_out.report(session);
        found.excluded.extend(left_out.nodes.iter().map(|node| node.as_str().into()));
        if let Some(limit) = set.limit {
            if limit.of_at_least_one(nodes.len() + silent.len()) <= nodes.len() {
                // Other nodes take the places of the silent ones.
                silent.clear();
            }
            let keep = Limit::Count(limit.of_at_least_one(nodes.len()));
            nodes = keep.apply(nodes, Pick::Listed);
        }
        found.skipped.extend(silent.iter().map(|node| node.as_str().into()));
        let duplicates = match duplicates {
            Some(duplicates) => duplicates,
            None => {
                answering_twice(&nodes, &collective, session).await.map_err(CommandError::from)?
            }
        };
        check_names(&nodes, &duplicates).map_err(wrong)?;
        needs(&set, &nodes, session).await.map_err(wrong)?;
        nodes.extend(left_out.nodes);
        let facts = regions_by_fact(context, &nodes, &open.job, session).await.map_err(wrong)?;
        for node in &nodes {
            let known = session.client.region(node.as_str()).map(str::to_owned);
            let region = facts.get(node.as_str()).cloned().or(known);
            let region = region.unwrap_or_else(|| own_region.clone());
            found.fleet.add(name, node.as_str(), &region);
            if let Some(collective) = &set.collective {
                found.collectives.insert(node.as_str().into(), collective.clone());
            }
        }
    }
    Ok(found)
}

/// Returns the number of nodes that earlier runs have asked, and that are alive, but no longer found. They
/// count for `at_least`, because a playbook often selects by what it changes.
async fn count_changed(
    job: &Job,
    found: &[Identity],
    purpose: Purpose<'_>,
    client: &mut Client,
) -> Result<usize, CommandError> {
    let found: BTreeSet<_> = found.iter().collect();
    let changed = job.progress().asked().filter(|node| !found.contains(node));
    Ok(alive(&changed.cloned().collect::<Vec<_>>(), purpose, client).await?.len())
}

/// Returns the filter and the collective of a set.
pub(super) fn wanted(set: &NodeSet, client: &Client) -> Result<Wanted, CommandError> {
    let words = FilterArgs {
        facts: set.facts.clone(),
        classes: set.classes.clone(),
        agents: set.agents.clone(),
        identities: set.identities.clone(),
        compound: set.select.clone(),
        target: set.collective.clone(),
        ..FilterArgs::default()
    };
    words.check_for_action()?;
    words.wanted(AGENT, &client.config)
}

async fn one_set(
    Sought { name, set, wanted, open }: Sought<'_>,
    context: &SearchContext<'_>,
    session: &mut Session<'_>,
) -> Result<Members, PlaybookError> {
    let wrong = |detail| PlaybookError::Nodes { set: name.to_owned(), detail };
    let defaults = DiscoveryArgs::default();
    if !set.command.is_empty() {
        let list = printed(&set.command, context.folder).await.map_err(wrong)?;
        let (mut nodes, silent) = answering(list.nodes, &wanted.collective, session).await?;
        let mut reach = Reach::default();
        let purpose = defaults.purpose(session.client, &wanted);
        if !silent.is_empty() {
            reach.examine_last_request(Audience::Selected, purpose, session).await;
        }
        // This applies to later runs of a job too, because a refused first run already creates it.
        let allowed = &session.client.allow_missing_regions;
        reach.shortfall.add_regions(discovery::report_gaps(list.gaps, allowed, session.console));
        reach.leave_out_excluded(&mut nodes, purpose, session).await.map_err(CommandError::from)?;
        return Ok(Members {
            collective: wanted.collective,
            nodes,
            silent,
            duplicates: None,
            reach,
            is_unsearched: false,
        });
    }
    let method = match set.source {
        NodeSource::Nodes => "broadcast",
        NodeSource::PuppetDb => "puppetdb",
        NodeSource::External => "external",
        NodeSource::Inventory => "inventory",
    };
    let discovery = DiscoveryArgs {
        method: job::from_job(session.client).is_none().then(|| method.to_owned()),
        options: set.options.clone().into_iter().collect(),
        query: set.query.clone(),
        nodes: set.list.as_ref().map(|list| context.folder.join(list)),
        folder: context.folder.to_owned(),
        ..defaults
    };
    let mut method = discovery.choose_method_in(&wanted, session)?;
    open.supply_nodes(&mut method);
    let mut method = discovery.for_job(method, &open.job, session.client, &wanted).await?;
    // `at_least` and the names in a rollout are about the whole set.
    method.revisit = method.revisit.all_or_nothing();
    let is_unsearched = method.revisit.is_empty();
    let (found, silent) = discovery.follow_to_answering(method, &wanted, session).await?;
    // A run would not notice the nodes that are missing.
    let silent_sources = &found.reach.shortfall.silent_sources;
    if !silent_sources.is_empty() {
        return Err(wrong(silent_sources.join("; ")));
    }
    let discovery::Found { nodes, duplicates, reach, .. } = found;
    Ok(Members { collective: wanted.collective, nodes, silent, duplicates, reach, is_unsearched })
}

/// Checks that no name of these nodes is among the duplicates.
fn check_names(nodes: &[Identity], duplicates: &[Identity]) -> Result<(), String> {
    let duplicates: BTreeSet<_> = duplicates.iter().collect();
    let used = nodes.iter().filter(|name| duplicates.contains(name));
    let used: BTreeSet<&str> = used.map(Identity::as_str).collect();
    if used.is_empty() {
        return Ok(());
    }
    Err(format!(
        "more than one machine answers as {}, and all would execute each step at once; rename or \
         stop all but one (antiphon nodes shows where they are)",
        some_nodes(used.into_iter(), NAMED)
    ))
}

/// Runs a program and reads node names from its output.
async fn printed(command: &[String], folder: &Path) -> Result<Discovered, String> {
    let name = command.first().map_or("", String::as_str);
    let program = Program {
        words: command,
        folder,
        variables: Variables::More(&BTreeMap::new()),
        output_bytes_max: LIST_BYTES_MAX,
    };
    let output = program.succeed(COMMAND_TIMEOUT).await?;
    if output.stdout.is_cut {
        return Err(format!("{name} printed more than {LIST_BYTES_MAX} bytes"));
    }
    let text = Text::parse(&output.stdout.bytes)
        .map_err(|error| format!("cannot read the output of {name}: {error}"))?
        .content;
    let list =
        crate::discovery::parse_list(&text, crate::discovery::ListFormat::Guess, Path::new(name));
    list.map_err(|error| crate::one_line(&error))
}

/// Runs an action of an agent that every node has. Returns the data of the successful replies.
async fn ask(
    collective: &Collective,
    nodes: &[Identity],
    action: &str,
    data: Map<String, serde_json::Value>,
    session: &mut Session<'_>,
) -> Result<BTreeMap<String, Map<String, serde_json::Value>>, String> {
    if nodes.is_empty() {
        return Ok(BTreeMap::new());
    }
    let rpcutil = Rpcutil::new().map_err(|error| crate::one_line(&error))?;
    let request = Call { action, data, ..rpcutil.ping(session.client, collective, nodes) };
    let results = call_with_bar(session.client, &request, false, session.console).await;
    let results = results.map_err(|error| crate::one_line(&error))?;
    let good = results.replies.into_iter().filter(|reply| reply.status.is_ok());
    Ok(good.map(|reply| (reply.sender, reply.data)).collect())
}

async fn regions_by_fact(
    context: &SearchContext<'_>,
    nodes: &[Identity],
    job: &Job,
    session: &mut Session<'_>,
) -> Result<BTreeMap<String, String>, String> {
    let Some(fact) = context.region_fact else { return Ok(BTreeMap::new()) };
    let data = Map::from_iter([("fact".to_owned(), fact.into())]);
    let main = session.client.config.main_collective.clone();
    let answers = ask(&main, nodes, "get_fact", data, session).await?;
    let value = |data: &Map<String, serde_json::Value>| {
        data.get("value").and_then(|value| value.as_str()).map(str::to_owned)
    };
    let regions: BTreeMap<_, _> =
        answers.iter().filter_map(|(node, data)| Some((node.clone(), value(data)?))).collect();
    match nodes
        .iter()
        .find(|node| !regions.contains_key(node.as_str()) && !job.must_skip_node(node))
    {
        Some(node) => Err(format!("{node} has no fact {fact}, which should contain its region")),
        None => Ok(regions),
    }
}

/// Checks that all nodes have the agents that a set requires, in suitable versions.
async fn needs(set: &NodeSet, nodes: &[Identity], session: &mut Session<'_>) -> Result<(), String> {
    if set.needs.is_empty() {
        return Ok(());
    }
    let mut ranges = BTreeMap::new();
    for (agent, range) in &set.needs {
        let wanted = semver::VersionReq::parse(range).map_err(|error| {
            format!("needs {agent}: {range:?} is not a range of versions: {error}")
        })?;
        ranges.insert(agent.as_str(), wanted);
    }
    let main = session.client.config.main_collective.clone();
    let answers = ask(&main, nodes, "agent_inventory", Map::new(), session).await?;
    for node in nodes {
        let Some(data) = answers.get(node.as_str()) else {
            return Err(format!("{node} does not report its agents"));
        };
        let agents = data.get("agents").and_then(|agents| agents.as_array());
        for (agent, wanted) in &ranges {
            let known = agents.into_iter().flatten().find(|entry| {
                ["agent", "name"].iter().any(|key| entry.get(key).is_some_and(|name| name == agent))
            });
            let version = known.and_then(|entry| entry.get("version")?.as_str());
            let parsed = version.and_then(|version| semver::Version::parse(version).ok());
            if !parsed.is_some_and(|version| wanted.matches(&version)) {
                let has = version.map_or("none".to_owned(), |version| format!("version {version}"));
                return Err(format!("{node} needs agent {agent} {wanted}, but has {has}"));
            }
        }
    }
    Ok(())
}
