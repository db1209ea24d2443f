//! Plans and sends the request of `antiphon req`.

use antiphon_wire::{Filter, Identity};
use serde_json::{Map, Value};

use super::super::discovery::{Found, Way};
use super::super::job::{Advice, Ending, OpenJob};
use super::super::names::plain_names;
use super::super::progress::call_with_bar;
use super::super::{CommandError, Verdict, job};
use super::{ReqArgs, absent};
use crate::client::Client;
use crate::config::Config;
use crate::console::Console;
use crate::ddl::{Action, AgentDdl, find};
use crate::discovery::Wanted;
use crate::job::{Access, Acting, State, Work};
use crate::limit::Limit;
use crate::reach::Audience;
use crate::render::{self, Context, Show, Style};
use crate::results::{Results, Stats};
use crate::rpc::{Call, send_only};

/// The agent whose requests change nothing, so that they need no stored job.
const HARMLESS_AGENT: &str = "rpcutil";

/// A request, checked as far as possible without a broker.
pub(super) struct Plan {
    ddl: AgentDdl,
    action: Action,
    data: Map<String, Value>,
    wanted: Wanted,
    limit: Option<Limit>,
}

impl Plan {
    /// Returns the filter that selects the nodes.
    pub(super) fn filter(self) -> Filter {
        self.wanted.filter
    }

    /// Returns true if any single node may answer. Then no discovery is needed.
    pub(super) fn is_for_any_node(&self) -> bool {
        self.ddl.metadata.service
    }
}

impl ReqArgs {
    pub(super) fn plan(&self, config: &Config) -> Result<Plan, CommandError> {
        self.connect.check_region()?;
        self.filter.check_for_action()?;
        let ddl = find(&self.agent, &config.libraries)?;
        let action = ddl.action(&self.action)?.clone();
        let wanted = self.filter.wanted_for(&self.agent, &self.action, config)?;
        if ddl.metadata.service {
            self.discovery.check_service(&wanted)?;
        }
        Ok(Plan {
            data: action.inputs(&self.inputs)?,
            action,
            wanted,
            limit: self.batch.limit()?,
            ddl,
        })
    }

    /// Finds the nodes, runs the action and prints the replies.
    pub(super) async fn ask(
        &self,
        plan: &Plan,
        client: &mut Client,
        console: &mut Console,
    ) -> Result<Verdict, CommandError> {
        if plan.is_for_any_node() {
            if let Some(option) = job::given_option(client) {
                let problem = format!("{} is a service, which any node may answer", self.agent);
                return Err(CommandError::Option { option, problem });
            }
            let mut found = Found::default();
            let result = self.send(plan, &mut found, &[], client, console).await;
            return found.reach.shortfall.conclude(result, console);
        }
        let way = self.discovery.way(&client.config, &client.sources, &plan.wanted, console)?;
        let mut open =
            job::open(self.work(plan, &way, client).await?, Access::Append, client, console)?;
        let mut found = if open.job.is_idle() {
            Found::default()
        } else {
            self.nodes(plan, way, &mut open, client, console).await?
        };
        let mut job = open.job;
        // The nodes of a region that is lost from here on have been asked, or are held back.
        let has_gap = found.has_gap();
        job.begin(&found.nodes, Acting::Action)?;
        let had_nodes = !found.nodes.is_empty();
        let mut absent = Vec::new();
        if self.reply_to.is_none() {
            let purpose = self.discovery.purpose(client, &plan.wanted);
            let request = absent::Request { purpose, batches: self.batch.batches(), job: &job };
            absent = Box::pin(absent::take(&mut found, request, client, console)).await?;
            job.settle(&found.reach.unmeant)?;
            if client.stop.is_cancelled() {
                return Err(CommandError::Interrupted);
            }
        }
        // An export rule has left out all nodes of a list.
        if had_nodes && found.nodes.is_empty() && absent.is_empty() && !job.has_history() {
            job.discard();
            return Err(found.no_nodes());
        }
        if self.agent != HARMLESS_AGENT && !found.nodes.is_empty() {
            job::store(&mut job, client);
        }
        client.job = job;
        let result = if found.nodes.is_empty() && absent.is_empty() {
            self.print_empty(plan, &found, client, console)
        } else {
            self.send(plan, &mut found, &absent, client, console).await
        };
        let job = std::mem::take(&mut client.job);
        let advice = Advice::of_command(plan.limit, has_gap || job.has_unasked());
        job::conclude(job, Ending::of(&found, advice), result, client, console)
    }

    async fn work(&self, plan: &Plan, way: &Way, client: &Client) -> Result<Work, CommandError> {
        if self.reply_to.is_some() && job::given_option(client) == Some(job::JOB) {
            let problem = "with --reply-to, the command cannot know which nodes have acted";
            return Err(CommandError::Option { option: job::JOB, problem: problem.to_owned() });
        }
        Ok(Work {
            action: format!("req {} {}", self.agent, self.action),
            selection: job::selection_of_command(&plan.wanted, way, &self.batch, client).await?,
            inputs: Value::Object(plan.data.clone()),
        })
    }

    /// Prints the result of a command that has no node left to ask, for the program that reads it.
    fn print_empty(
        &self,
        plan: &Plan,
        found: &Found,
        client: &Client,
        console: &mut Console,
    ) -> Result<Verdict, CommandError> {
        if self.format.is_document() {
            let results = self.empty_results();
            let context = found.context(client);
            console.print(&self.text(&results, &plan.action, context, console.style))?;
        }
        Ok(found.verdict(Verdict::Good))
    }

    fn empty_results(&self) -> Results {
        Results {
            agent: self.agent.clone(),
            action: self.action.clone(),
            replies: Vec::new(),
            stats: Stats::new(String::new(), std::iter::empty()),
        }
    }

    /// Runs the action and prints the replies. The nodes in `absent` only count as having no reply.
    async fn send(
        &self,
        plan: &Plan,
        found: &mut Found,
        absent: &[Identity],
        client: &mut Client,
        console: &mut Console,
    ) -> Result<Verdict, CommandError> {
        let is_service = plan.is_for_any_node();
        let nodes = std::mem::take(&mut found.nodes);
        let request = self.call(plan, (!is_service).then_some(&nodes), client);
        let purpose = self.discovery.purpose(client, &plan.wanted);
        if let Some(reply_to) = &self.reply_to {
            let id = send_only(client, &request, reply_to).await?;
            // This command expects no answers, so later ones must not report their absence.
            nodes.iter().for_each(|node| client.job.set_result(node.as_str(), State::Done));
            console.print(&format!("{id}\n"))?;
            // The replies go elsewhere, so only receipts show that the nodes were reached.
            if is_service {
                found
                    .reach
                    .examine_last_request(Audience::Selected, purpose, client, console)
                    .await;
            } else {
                let silent = nodes.iter().map(Identity::as_str).collect();
                found.explain_silence(silent, purpose, client, console).await;
            }
            return Ok(found.verdict(Verdict::Good));
        }
        let bar = !self.no_progress && !self.is_terse();
        let mut results = if is_service || !nodes.is_empty() {
            call_with_bar(client, &request, bar, console).await?
        } else {
            self.empty_results()
        };
        results.stats.discover_time = found.duration;
        if self.sort {
            results.replies.sort_by(|a, b| a.sender.cmp(&b.sender));
        }
        if !is_service {
            let silent = results.stats.no_responses.iter().map(String::as_str).collect();
            found.explain_silence(silent, purpose, client, console).await;
        } else if results.replies.is_empty() {
            found.reach.examine_last_request(Audience::Service, purpose, client, console).await;
        }
        results.stats.discovered += absent.len();
        results.stats.no_responses.extend(absent.iter().map(ToString::to_string));
        let mut verdict = Verdict::of(&results.stats);
        let context = found.context(client);
        let mut text = self.text(&results, &plan.action, context, console.style);
        if self.senders {
            (text, verdict) = plain_names(text.lines(), verdict, console);
        }
        console.print(&text)?;
        Ok(found.verdict(verdict))
    }

    /// Returns the nodes to ask. There are none only if the job has none left among those that were found.
    async fn nodes(
        &self,
        plan: &Plan,
        way: Way,
        open: &mut OpenJob,
        client: &mut Client,
        console: &mut Console,
    ) -> Result<Found, CommandError> {
        let way = self.discovery.for_job(way, &open.job, client, &plan.wanted).await?;
        let mut found = self.discovery.follow(way, client, &plan.wanted, console).await?;
        if !self.is_terse() {
            let (method, count) = (&found.method, found.nodes.len());
            console.say(&format!("Discovering nodes using the {method} method .... {count}"));
        }
        job::select(open, &mut found, &mut Vec::new(), client, console)?;
        if let Some(limit) = plan.limit {
            found.nodes = limit.apply(found.nodes, self.batch.pick(client.config.limit_random));
        }
        Ok(found)
    }

    fn call<'a>(&self, plan: &'a Plan, nodes: Option<&'a [Identity]>, client: &Client) -> Call<'a> {
        let listen = self.discovery.discovery_timeout.unwrap_or(client.config.discovery_timeout);
        Call {
            ddl: &plan.ddl,
            action: &plan.action.name,
            data: plan.data.clone(),
            collective: &plan.wanted.collective,
            nodes,
            batches: self.batch.batches(),
            timeout: self.timeout.unwrap_or(listen.saturating_add(plan.ddl.timeout())),
        }
    }

    /// Returns true if the output is meant for programs only.
    fn is_terse(&self) -> bool {
        self.format.is_document() || self.senders
    }

    fn text(&self, results: &Results, action: &Action, context: Context, style: Style) -> String {
        if self.senders {
            let show = if self.display.is_some() { self.show() } else { Show::All };
            return render::senders(results, action, show);
        }
        if self.format.is_document() {
            return self.format.write(&render::results_document(results, action, context), 3);
        }
        let render = if self.verbose { render::verbose_footer } else { render::footer };
        let footer = render(&results.stats, style);
        let replies = render::replies(results, action, self.show(), self.verbose, style);
        let summaries = render::summaries(results, action, style);
        format!("{replies}{summaries}\n{footer}{}", context.missing.footer())
    }
}
