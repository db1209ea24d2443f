//! `antiphon explain`.

use std::{
    path::{Path, PathBuf},
    time::Duration,
};

use antiphon_admin::{Answer, ReportQuery};
use antiphon_core::{Assumption, ExplainQuery, Explanation, MemberView, RegionId, Snapshot};
use antiphon_gateway::config::{self, Teams};
use antiphon_wire::{EventSubject, Identity, Subject};
use anyhow::{Context, anyhow};
use bytes::Bytes;
use futures_util::future::join_all;

use crate::command::{caller_id, runtime};
use crate::{
    Exit, Failure,
    output::{Format, quoted, screen::message},
    resource::explain,
    simulation::snapshot::SimulatedFabric,
    source::{
        admin::{AdminArgs, AdminConnection},
        archive::Archive,
        arrivals,
    },
    suggest::did_you_mean,
};

/// The time that a gateway of another region may take to answer.
const PATIENCE: Duration = Duration::from_secs(2);
/// The collective in advice, unless the gateway's region has only others.
const USUAL_COLLECTIVE: &str = "mcollective";

/// The arguments of `antiphon explain`.
#[derive(Clone, Debug, clap::Args)]
pub struct Args {
    /// The NATS subject of a request, of a reply (choria.federation.REGION.collective), or of a
    /// request from a Choria Federation client (choria.federation.NAME.federation)
    #[arg(required_unless_present = "collective")]
    subject: Option<String>,
    /// The collective, instead of a subject. With a Choria Federation subject, --collective,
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
    let answer = match &args.archive {
        Some(file) => args.explain_then(file, &asked).map_err(Failure::usage)?,
        None => runtime()?.block_on(args.explain(&asked))?,
    };
    let supposed: Vec<String> =
        args.what_if.iter().map(|assumption| assumption.text.clone()).collect();
    let tables = explain::tables(&answer.content, &supposed);
    args.output.show_either(&tables, &explain::document(&answer, &supposed))?;
    Ok(if answer.content.is_deliverable() { Exit::Good } else { Exit::Problem })
}

/// Asks the gateways that know the rules: one of the region where the message is published, and one
/// of each region that gets it.
pub(crate) async fn ask(
    gateway: &mut AdminConnection,
    asked: &ExplainQuery,
) -> Result<Answer<Explanation>, Failure> {
    let mut explained = ask_origin(gateway, asked).await?;
    let destinations = arrivals::destinations(&explained.content);
    if destinations.is_empty() {
        return Ok(explained);
    }
    let core = gateway.report().await?.core;
    let question = arrivals::question(asked, &explained.content);
    let answers = destinations.iter().map(|region| ask_region(gateway, &core, region, &question));
    let answers = join_all(answers).await;
    for (region, answer) in destinations.iter().zip(answers) {
        arrivals::add(&mut explained.content, region, answer);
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
    fn explain_then(
        &self,
        file: &Path,
        asked: &ExplainQuery,
    ) -> anyhow::Result<Answer<Explanation>> {
        let archive = Archive::read(file)?;
        let answer = SimulatedFabric::of(&archive)
            .and_then(|moment| moment.explain(&archive.asked, asked))
            .with_context(|| file.display().to_string())?;
        let own = archive.reports.iter().find(|report| report.core.gateway == archive.asked);
        if let Some(note) = own.and_then(|report| self.note_for_node(&report.core)) {
            message(note);
        }
        Ok(answer)
    }

    /// Returns a note with the command for a node, if the argument is not one of Choria's subjects, and
    /// could be a node's name.
    fn note_for_node(&self, core: &Snapshot) -> Option<String> {
        let Subject::Other(name) = Subject::parse(self.subject.as_ref()?).ok()? else {
            return None;
        };
        if EventSubject::try_from(name.as_str()).is_ok()
            || Identity::try_from(name.as_str()).is_err()
        {
            return None;
        }
        let own = core.regions.iter().filter(|region| region.ours);
        let collectives = own.flat_map(|region| region.collectives.iter().chain(&region.observed));
        let collective = collectives.map(String::as_str).min_by_key(|it| *it != USUAL_COLLECTIVE);
        let subject = format!("{}.node.{name}", collective.unwrap_or(USUAL_COLLECTIVE));
        let line = retyped(&name, &subject);
        Some(format!(
            "{name} is not one of Choria's subjects. To explain a request to a node of that name, run:\n  {line}"
        ))
    }

    /// Asks the gateway, and suggests a similar name if one is unknown.
    async fn explain(&self, asked: &ExplainQuery) -> Result<Answer<Explanation>, Failure> {
        let mut gateway = self.admin.connect().await?;
        let asked =
            &ExplainQuery { what_if: self.assumptions(&mut gateway).await?, ..asked.clone() };
        let answer = match ask(&mut gateway, asked).await {
            Err(failure) if failure.exit == Exit::Usage => {
                let core = gateway.report().await?.core;
                let from = self.from.as_ref().map(RegionId::as_str).unwrap_or_default();
                let hint =
                    did_you_mean(from, core.regions.iter().map(|region| region.region.as_str()));
                return Err(Failure::usage(anyhow!("{failure}{hint}")));
            }
            answer => answer?,
        };
        let collective = asked.subject.split('.').next().unwrap_or_default();
        if !answer.content.is_deliverable() {
            let core = gateway.report().await?.core;
            let known = || core.regions.iter().flat_map(|region| &region.collectives);
            let hint = did_you_mean(collective, known().map(String::as_str));
            if let Some(note) = self.note_for_node(&core) {
                message(note);
            } else if !known().any(|name| name == collective) && !hint.is_empty() {
                message(format_args!("no region holds a collective {collective}{hint}"));
            }
        }
        Ok(answer)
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
        let described = self.described()?;
        let (subject, targets) = match &self.subject {
            None => (described.unwrap_or_default(), Vec::new()),
            Some(subject) if is_federated(subject) => {
                (subject.clone(), described.into_iter().collect())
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

/// Returns the command that the user typed, with another subject. It keeps all options, including those
/// that select the gateway.
fn retyped(old: &str, new: &str) -> String {
    let typed = std::env::args_os().skip(1).map(|word| word.to_string_lossy().into_owned());
    let mut words: Vec<String> = typed.collect();
    if let Some(subject) = words.iter_mut().skip(1).find(|word| *word == old) {
        new.clone_into(subject);
    }
    words.iter().fold("antiphon".to_owned(), |line, word| format!("{line} {}", quoted(word)))
}

/// Returns true if clients of Choria Federation publish on this subject.
fn is_federated(subject: &str) -> bool {
    matches!(Subject::parse(subject), Ok(Subject::FederationRequest { .. }))
}

fn read(file: &Path) -> Result<Bytes, Failure> {
    let bytes = std::fs::read(file).with_context(|| format!("cannot read {}", file.display()));
    bytes.map(Bytes::from).map_err(Failure::usage)
}
