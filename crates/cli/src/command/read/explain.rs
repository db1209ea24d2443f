//! `antiphon explain`.

mod node;

use std::{
    path::{Path, PathBuf},
    time::Duration,
};

use antiphon_admin::{Answer, ReportQuery};
use antiphon_core::{Assumption, ExplainQuery, Explanation, MemberView, RegionId, Snapshot};
use antiphon_gateway::config::{self, Teams};
use antiphon_wire::Subject;
use anyhow::{Context, anyhow};
use bytes::Bytes;
use futures_util::future::join_all;

use crate::command::{caller_id, runtime};
use crate::{
    Exit, Failure,
    output::{Format, human, screen::message},
    resource::explain,
    simulation::snapshot::SimulatedFabric,
    source::{
        admin::{AdminArgs, AdminConnection},
        archive::Archive,
        arrivals,
        whereabouts::{NodeVerdict, Presence, Whereabouts},
    },
    suggest::did_you_mean,
};

/// The time that a gateway of another region may take to answer.
const PATIENCE: Duration = Duration::from_secs(2);

/// The arguments of `antiphon explain`.
#[derive(Clone, Debug, clap::Args)]
pub struct Args {
    /// The name of a node, or the NATS subject of a request, of a reply
    /// (choria.federation.REGION.collective), or of a request from a Choria Federation client
    /// (choria.federation.NAME.federation)
    #[arg(required_unless_present = "collective", value_name = "NODE|SUBJECT")]
    subject: Option<String>,
    /// The collective of the node, or instead of a subject. With a Choria Federation subject, --collective,
    /// --agent and --identity describe the request inside the message
    #[arg(long, value_name = "NAME")]
    collective: Option<String>,
    /// The agent
    #[arg(long, value_name = "NAME")]
    agent: Option<String>,
    /// The node to which the request is addressed
    #[arg(long, value_name = "NAME", requires = "collective")]
    identity: Option<String>,
    /// The region in which the message is published [default: the gateway's region]
    #[arg(long, value_name = "REGION")]
    from: Option<RegionId>,
    /// The action [default: none, as in a discovery ping]
    #[arg(long, value_name = "NAME")]
    action: Option<String>,
    /// The caller, such as choria=alice.mcollective or just alice.mcollective
    #[arg(long, value_name = "NAME", value_parser = caller_id::complete)]
    caller: Option<String>,
    /// A file that contains the published message, so that its content is examined too
    #[arg(long, value_name = "FILE")]
    message: Option<PathBuf>,
    /// Assume a change: down:eu-us (all links between two regions or gateways are down), down:ap-1
    /// (all links of one are down) or policy:FILE (this region has another policy). Separate
    /// several changes with commas, or repeat the option
    #[arg(long, value_name = "WHAT", value_delimiter = ',', value_parser = supposition)]
    what_if: Vec<Wanted>,
    /// Output format
    #[arg(short, long, value_enum, default_value_t)]
    output: Format,
    /// Query a simulated gateway in this snapshot from `antiphon sim run --snapshot`
    #[arg(long, value_name = "FILE", conflicts_with_all = ["admin", "lab"])]
    archive: Option<PathBuf>,
    #[command(flatten)]
    admin: AdminArgs,
}

/// A supposition, and the text from which it was parsed.
#[derive(Clone, Debug)]
struct Wanted {
    text: String,
    supposition: Assumption,
    /// The file of an assumed policy.
    file: Option<PathBuf>,
}

fn supposition(text: &str) -> Result<Wanted, String> {
    let mut file = None;
    let supposition = match text.split_once(':') {
        Some(("down", what)) if !what.is_empty() => Assumption::Down { what: what.to_owned() },
        Some(("policy", path)) if !path.is_empty() => {
            let path = file.insert(PathBuf::from(path));
            let policy = config::policy(path).map_err(|problems| problems.to_string())?;
            Assumption::Policy { policy: Box::new(policy) }
        }
        Some(_) | None => {
            return Err("expected down:REGION-REGION, down:GATEWAY or policy:FILE".to_owned());
        }
    };
    Ok(Wanted { text: text.to_owned(), supposition, file })
}

/// Asks the gateway what it would do with a message, and shows the answer.
pub fn run(args: &Args) -> Result<Exit, Failure> {
    let asked = args.asked()?;
    let Explained { answer, node } = match &args.archive {
        Some(file) => args.explain_then(file, asked).map_err(Failure::usage)?,
        None => runtime()?.block_on(args.explain(asked))?,
    };
    let explanation = &answer.content;
    let supposed: Vec<String> =
        args.what_if.iter().map(|assumption| assumption.text.clone()).collect();
    let tables = explain::tables_with_node(node.as_ref(), explanation, &supposed);
    let document = explain::document(&answer, &supposed);
    args.output.show_either(&tables, &document.with_node(node.as_ref()))?;
    let is_good = match &node {
        // A what-if question is about routes, whatever the node does at the moment.
        Some(node) if supposed.is_empty() || node.whereabouts.presence() == Presence::Connected => {
            node.is_reachable()
        }
        Some(_) | None => explanation.is_deliverable(),
    };
    Ok(if is_good { Exit::Good } else { Exit::Problem })
}

/// An explanation, with the node if the user has given its name.
pub(crate) struct Explained {
    pub(crate) answer: Answer<Explanation>,
    pub(crate) node: Option<NodeVerdict>,
}

impl Explained {
    pub(crate) fn new(answer: Answer<Explanation>, node: Option<Whereabouts>) -> Self {
        Self { node: node.map(|node| node.judge(&answer.content)), answer }
    }
}

/// Asks the gateways that know the rules: one of the region where the message is published, and one
/// of each region that gets it or has rules for carrying it.
pub(crate) async fn ask(
    gateway: &mut AdminConnection,
    asked: &ExplainQuery,
) -> Result<Answer<Explanation>, Failure> {
    let mut explained = ask_origin(gateway, asked).await?;
    let regions = arrivals::regions_to_ask(&explained.content);
    if regions.is_empty() {
        return Ok(explained);
    }
    let core = gateway.report().await?.core;
    let question = arrivals::question(asked, &explained.content);
    let answers = regions.iter().map(|region| ask_region(gateway, &core, region, &question));
    let answers = join_all(answers).await;
    for (region, answer) in regions.iter().zip(answers) {
        arrivals::add(&mut explained.content, region, &answer);
    }
    Ok(explained)
}

/// Asks the gateways of a region, one after the other, until one answers. Otherwise returns the
/// reason of the last one.
async fn ask_region(
    gateway: &AdminConnection,
    core: &Snapshot,
    region: &RegionId,
    question: &ExplainQuery,
) -> Result<Explanation, String> {
    let mut why = "no gateway of it can be reached".to_owned();
    let is_near = |member: &MemberView| member.route.is_some() || member.gateway == core.gateway;
    for member in core.gateways.iter().filter(|member| member.region == *region && is_near(member))
    {
        match gateway.ask(&member.into(), question, PATIENCE).await {
            Ok(Ok(answer)) => return Ok(answer.content),
            Ok(Err(reason)) => why = reason,
            Err(failure) => why = failure.to_string(),
        }
    }
    Err(why)
}

/// Asks a gateway of the region where the message is published. If none of them answers, the
/// connected gateway answers from that region's adverts.
async fn ask_origin(
    gateway: &mut AdminConnection,
    asked: &ExplainQuery,
) -> Result<Answer<Explanation>, Failure> {
    if let Some(from) = &asked.from {
        let core = gateway.report().await?.core;
        let there =
            core.gateways.iter().filter(|member| member.region == *from && core.region != *from);
        let mut silent = Vec::new();
        for other in there.filter(|member| member.route.is_some()) {
            match gateway.ask(&other.into(), asked, PATIENCE).await? {
                Ok(answer) => return Ok(answer),
                Err(why) => silent.push(format!("{}: {why}", other.gateway)),
            }
        }
        for gateway in silent {
            message(format_args!("{gateway}; by the adverts of region {from}:"));
        }
    }
    gateway.explain(asked).await
}

/// Returns true if the region where the message is published has `separate_teams`. If none of its
/// gateways gives its report, the setting of the connected one counts.
async fn separates_teams(
    gateway: &mut AdminConnection,
    from: Option<&RegionId>,
) -> Result<bool, Failure> {
    let own = gateway.report().await?;
    let other = from.filter(|from| **from != own.core.region);
    let is_there = |member: &&MemberView| Some(&member.region) == other && member.route.is_some();
    for member in own.core.gateways.iter().filter(is_there) {
        if let Ok(report) = gateway.ask(&member.into(), &ReportQuery, PATIENCE).await? {
            return Ok(report.daemon.settings.separate_teams);
        }
    }
    Ok(own.daemon.settings.separate_teams)
}

impl Args {
    /// Asks a gateway in the snapshot of a simulation.
    fn explain_then(&self, file: &Path, mut asked: ExplainQuery) -> anyhow::Result<Explained> {
        let archive = Archive::read(file)?;
        let gateway = self.admin.gateway().unwrap_or(&archive.asked);
        let own = archive.report(gateway).with_context(|| {
            let known = human::list(archive.reports.iter().map(|report| &report.core.gateway));
            format!("the archive has no report of {gateway}, only of {known}")
        })?;
        let name = self.subject.as_deref().filter(|subject| node::is_name(subject));
        let node =
            name.map(|name| Whereabouts::without_lists(name, own, "a snapshot has no node lists"));
        if let Some(node) = &node {
            asked.subject = node.subject(self.collective.as_deref());
        }
        let answer = SimulatedFabric::of(&archive)
            .and_then(|moment| moment.explain(gateway, &asked))
            .with_context(|| file.display().to_string())?;
        Ok(Explained::new(answer, node))
    }

    /// Asks the gateway, and suggests a similar name if one is unknown.
    async fn explain(&self, mut asked: ExplainQuery) -> Result<Explained, Failure> {
        let mut gateway = self.admin.connect().await?;
        let own = gateway.report().await?;
        let core = &own.core;
        let node = match &self.subject {
            Some(argument) => node::find(&mut gateway, &own, argument).await?,
            None => None,
        };
        if let Some(node) = &node {
            asked.subject = node.subject(self.collective.as_deref());
        }
        asked.what_if = self.assumptions(&mut gateway).await?;
        let answer = match ask(&mut gateway, &asked).await {
            Err(failure) if failure.exit == Exit::Usage => {
                let from = self.from.as_ref().map(RegionId::as_str).unwrap_or_default();
                let hint =
                    did_you_mean(from, core.regions.iter().map(|region| region.region.as_str()));
                return Err(Failure::usage(anyhow!("{failure}{hint}")));
            }
            answer => answer?,
        };
        let collective = asked.subject.split('.').next().unwrap_or_default();
        let known = || core.regions.iter().flat_map(|region| &region.collectives);
        let hint = did_you_mean(collective, known().map(String::as_str));
        if !answer.content.is_deliverable()
            && !known().any(|name| name == collective)
            && !hint.is_empty()
        {
            message(format_args!("no region exports a collective {collective}{hint}"));
        }
        Ok(Explained::new(answer, node))
    }

    /// Returns the assumptions, with the defaults that a policy would get at the gateway that answers.
    async fn assumptions(&self, gateway: &mut AdminConnection) -> Result<Vec<Assumption>, Failure> {
        let has_policy = self.what_if.iter().any(|wanted| wanted.file.is_some());
        let is_separate = has_policy && separates_teams(gateway, self.from.as_ref()).await?;
        let assume = |wanted: &Wanted| match wanted.file.as_ref().filter(|_| is_separate) {
            Some(file) => config::policy_for(file, Teams::Separate)
                .map(|policy| Assumption::Policy { policy: Box::new(policy) })
                .map_err(|problems| Failure::usage(anyhow!("{problems}"))),
            None => Ok(wanted.supposition.clone()),
        };
        self.what_if.iter().map(assume).collect()
    }

    fn asked(&self) -> Result<ExplainQuery, Failure> {
        let (subject, targets) = match &self.subject {
            None => (self.described()?.unwrap_or_default(), Vec::new()),
            Some(subject) if is_federated(subject) => {
                (subject.clone(), self.described()?.into_iter().collect())
            }
            Some(name) if node::is_name(name) && self.identity.is_none() => {
                (name.clone(), Vec::new())
            }
            Some(_) if self.collective.is_some() => {
                let problem = "use either a subject or --collective: both together are only for \
                    subjects of Choria Federation";
                return Err(Failure::usage(anyhow!(problem)));
            }
            Some(subject) => (subject.clone(), Vec::new()),
        };
        Ok(ExplainQuery {
            subject,
            targets,
            from: self.from.clone(),
            caller: self.caller.clone(),
            agent: self.agent.clone(),
            action: self.action.clone(),
            payload: self.message.as_deref().map(read).transpose()?,
            what_if: self.what_if.iter().map(|assumption| assumption.supposition.clone()).collect(),
        })
    }

    /// Returns the request subject that the names on the command line describe, or `None` if there
    /// are none.
    fn described(&self) -> Result<Option<String>, Failure> {
        let Some(collective) = &self.collective else { return Ok(None) };
        match (&self.identity, &self.agent) {
            (Some(identity), _) => Ok(Some(format!("{collective}.node.{identity}"))),
            (None, Some(agent)) => Ok(Some(format!("{collective}.broadcast.agent.{agent}"))),
            (None, None) => {
                Err(Failure::usage(anyhow!("--collective also needs --agent or --identity")))
            }
        }
    }
}

/// Returns true if clients of Choria Federation publish on this subject.
fn is_federated(subject: &str) -> bool {
    matches!(Subject::parse(subject), Ok(Subject::FederationRequest { .. }))
}

fn read(file: &Path) -> Result<Bytes, Failure> {
    let bytes = std::fs::read(file).with_context(|| format!("cannot read {}", file.display()));
    bytes.map(Bytes::from).map_err(Failure::usage)
}
