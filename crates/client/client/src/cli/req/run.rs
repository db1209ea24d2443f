//! Plans and sends the request of `antiphon req`.

use std::collections::BTreeSet;
use std::time::Duration;

use antiphon_errors::Exit;
use antiphon_playbook::{ActionRules, Revision};
use antiphon_wire::Identity;
use serde_json::{Map, Value};

use super::super::discovery::{DiscoveryMethod, Found};
use super::super::job::{ChosenNodes, CommandSpecificSteps, JobRunPlan};
use super::super::progress::call_with_bar_on;
use super::super::{CommandError, Verdict, job};
use super::print::Report;
use super::wait::{WAIT, Wait};
use super::{DisplayArg, ReqArgs, absent, warnings};
use crate::cli::session::Session;
use crate::cli::view::View;
use crate::config::Config;
use crate::connection::client::Client;
use crate::discovery::Wanted;
use crate::gateways::{Audience, Guess};
use crate::job::{Acting, Inputs, Job, JobSettings, Reason, State, Work};
use crate::replies::results::{Results, Stats};
use crate::replies::show_if;
use crate::request::ddl::{Action, AgentDdl, changes_nothing, find};
use crate::request::limit::Limit;
use crate::run::rpc::{Call, Recipients, send_only};

/// The agent whose requests are not stored as jobs, unless they have a name.
const UNSTORED_AGENT: &str = "rpcutil";

/// A request, checked as far as possible without a broker.
pub(super) struct Plan {
    pub(super) ddl: AgentDdl,
    /// The action. With `--wait`, it has the outputs of its results.
    pub(super) action: Action,
    pub(super) data: Map<String, Value>,
    pub(super) wanted: Wanted,
    pub(super) wait: Option<Wait>,
    limit: Option<Limit>,
    pub(super) view: View,
}

impl Plan {
    /// Returns true if any single node may answer. Then no discovery is needed.
    pub(super) fn is_for_any_node(&self) -> bool {
        self.ddl.metadata.service
    }
}

/// The steps of a request within its job.
struct RequestSteps<'a> {
    args: &'a ReqArgs,
    plan: &'a Plan,
}

impl CommandSpecificSteps for RequestSteps<'_> {
    async fn find_nodes(
        &self,
        method: DiscoveryMethod,
        session: &mut Session<'_>,
    ) -> Result<ChosenNodes, CommandError> {
        let found = self.args.discovery.follow(method, &self.plan.wanted, session).await?;
        if !self.args.is_terse() && !self.args.is_brief(session.client) {
            let (method, count) = (&found.method, found.nodes.len());
            session
                .console
                .say(&format!("Discovering nodes using the {method} method .... {count}"));
        }
        Ok(ChosenNodes { found, ..ChosenNodes::default() })
    }

    async fn prepare_chosen_nodes(
        &self,
        chosen: &mut ChosenNodes,
        job: &mut Job,
        session: &mut Session<'_>,
    ) -> Result<(), CommandError> {
        chosen.absent = self.args.take_absent(self.plan, &mut chosen.found, job, session).await?;
        let unchecked = self.args.take_unchecked(self.plan, &mut chosen.found.nodes, job, session);
        chosen.absent.extend(Box::pin(unchecked).await?);
        Ok(())
    }

    async fn send_action_and_print_results(
        &self,
        chosen: &mut ChosenNodes,
        session: &mut Session<'_>,
    ) -> Result<Verdict, CommandError> {
        if let Some(wait) = self.plan.wait {
            return Box::pin(self.args.follow(self.plan, wait, chosen, session)).await;
        }
        let ChosenNodes { found, absent, .. } = chosen;
        if found.nodes.is_empty() && absent.is_empty() {
            return self.args.print_empty(self.plan, found, session).await;
        }
        warnings::before_sending(self.args, session.console);
        let verdict = self.args.send(self.plan, found, absent, session).await?;
        warnings::after_replies(self.args, session.console);
        Ok(verdict)
    }
}

impl ReqArgs {
    pub(super) fn plan(
        &self,
        config: &Config,
        settings: Option<&JobSettings>,
    ) -> Result<Plan, CommandError> {
        self.connect.check_region()?;
        self.filter.check_for_action()?;
        let ddl = find(&self.agent, &config.libraries)?;
        let mut action = ddl.action(&self.action)?.clone();
        let wait = Wait::of(self, settings)?;
        if let Some(wait) = wait {
            action = wait.work.with_result_outputs(action);
        }
        let wanted = self.filter.wanted_for(&self.agent, &self.action, config)?;
        if ddl.metadata.service {
            self.discovery.check_service(&wanted)?;
        }
        let view =
            View::of_action(&self.grouping, &self.show_if, self.format, &self.agent, &action)?;
        if let Some(wait) = wait {
            view.check_results(&wait.work.results())?;
        }
        if !view.conditions.is_empty() && self.display == Some(DisplayArg::Failed) {
            let problem =
                "selects only successful replies, so --display failed would show none".to_owned();
            return Err(CommandError::Option { option: "--show-if", problem });
        }
        let mut data = action.inputs(&self.inputs)?;
        if let Some(wait) = wait.filter(|_| self.batch.is_batched()) {
            wait.work.adapt_to_batch(&mut data);
        }
        Ok(Plan { view, data, wait, action, wanted, limit: self.batch.limit()?, ddl })
    }

    /// Finds the nodes, runs the action and prints the replies.
    pub(super) async fn ask(
        &self,
        plan: &Plan,
        session: &mut Session<'_>,
    ) -> Result<Exit, CommandError> {
        let stop_at = job::stop_at(&self.batch, session.client)?;
        self.check_options(plan, stop_at.is_some(), session.client)?;
        if plan.is_for_any_node() {
            let mut found = Found::default();
            let verdict = self.send(plan, &mut found, &[], session).await?;
            return Ok(found.end(verdict, session.console));
        }
        let method = self.discovery.choose_method_in(&plan.wanted, session)?;
        let sequence = JobRunPlan {
            work: self.work(plan, &method, session.client).await?,
            method,
            wanted: &plan.wanted,
            discovery: &self.discovery,
            batch: &self.batch,
            limit: plan.limit,
            stop_at,
            stops_by_default: self.stops_by_default(plan),
            acting: if plan.wait.is_some() { Acting::Followed(None) } else { Acting::Action },
            is_stored: self.agent != UNSTORED_AGENT,
            is_harmless: changes_nothing(&self.agent, &self.action),
            is_noop: false,
            is_pipeable: self.is_terse(),
        };
        sequence.run(&RequestSteps { args: self, plan }, session).await
    }

    /// Refuses the options that need to know which nodes have acted, if the command cannot know that.
    fn check_options(
        &self,
        plan: &Plan,
        has_stop_at: bool,
        client: &Client,
    ) -> Result<(), CommandError> {
        let mut given =
            job::given_option(client).into_iter().chain(has_stop_at.then_some(job::STOP_AT));
        let (option, problem) = if plan.is_for_any_node() {
            let option = given.next().or(job::from_job(client).map(|_| job::FROM_JOB));
            let option = option.or(plan.wait.map(|_| WAIT));
            (option, format!("{} is a service, which any node may answer", self.agent))
        } else if self.reply_to.is_some() {
            let problem = "with --reply-to, the command cannot know which nodes have acted";
            (given.find(|option| *option != job::EXCEPT), problem.to_owned())
        } else {
            return Ok(());
        };
        option.map_or(Ok(()), |option| Err(CommandError::Option { option, problem }))
    }

    async fn work(
        &self,
        plan: &Plan,
        method: &DiscoveryMethod,
        client: &Client,
    ) -> Result<Work, CommandError> {
        let given = self.given_inputs();
        let mut compared = plan.data.clone();
        compared.retain(|name, _| given.contains(name));
        let name = if plan.wait.is_some() { Work::followed_request } else { Work::request };
        Ok(Work {
            action: name(&self.agent, &self.action),
            selection: job::selection_of_command(&plan.wanted, method, &self.batch, client).await?,
            inputs: Inputs { compared: compared.into(), all: plan.data.clone().into() },
            has_secrets: false,
        })
    }

    /// Returns the names of the inputs on the command line.
    pub(super) fn given_inputs(&self) -> BTreeSet<String> {
        let pairs = self.inputs.iter().filter_map(|pair| pair.split_once('='));
        pairs.map(|(name, _)| name.to_lowercase()).collect()
    }

    /// Adds the found nodes to the job. Removes the listed ones that cannot get the request, and returns
    /// those among them that a later command may ask.
    async fn take_absent(
        &self,
        plan: &Plan,
        found: &mut Found,
        job: &mut Job,
        session: &mut Session<'_>,
    ) -> Result<Vec<Identity>, CommandError> {
        job.add_nodes_as_missed(&found.nodes)?;
        if self.reply_to.is_some() || found.nodes.is_empty() {
            return Ok(Vec::new());
        }
        let purpose = self.discovery.purpose(session.client, &plan.wanted);
        let request = absent::Request {
            purpose,
            batches: self.batch.batches_of(found.nodes.len()),
            job,
            is_followed: plan.wait.is_some(),
            has_limit: plan.limit.is_some(),
        };
        let absent = absent::take(found, request, session).await?;
        job.leave_out_inapplicable(&found.reach.unexported, Reason::Unexported)?;
        if session.client.stop.is_cancelled() {
            return Err(CommandError::Interrupted);
        }
        // An export rule has left out all nodes of a list.
        if found.nodes.is_empty() && absent.is_empty() && !job.has_earlier_runs() {
            job.delete_stored_file();
            return Err(found.fail(CommandError::NoNodes, session.console));
        }
        Ok(absent)
    }

    /// Prints the result of a command that has no node left to ask: a document for the program that reads
    /// it, or the table with the nodes of earlier runs.
    async fn print_empty(
        &self,
        plan: &Plan,
        found: &Found,
        session: &mut Session<'_>,
    ) -> Result<Verdict, CommandError> {
        if self.format.is_document() || plan.view.is_grouped {
            let results = &self.no_replies();
            let report =
                Report { action: &plan.action, view: &plan.view, results, found, absent: &[] };
            self.print(report, session).await?;
        }
        Ok(Verdict::Good)
    }

    pub(super) fn no_replies(&self) -> Results {
        let stats = Stats::new(String::new(), std::iter::empty());
        Results::new(self.agent.clone(), self.action.clone(), stats)
    }

    /// Runs the action and prints the replies. The nodes in `absent` only count as having no reply.
    async fn send(
        &self,
        plan: &Plan,
        found: &mut Found,
        absent: &[Identity],
        session: &mut Session<'_>,
    ) -> Result<Verdict, CommandError> {
        let is_service = plan.is_for_any_node();
        let nodes = std::mem::take(&mut found.nodes);
        let request = self.call(plan, (!is_service).then_some(&nodes), session.client);
        let purpose = self.discovery.purpose(session.client, &plan.wanted);
        if let Some(reply_to) = &self.reply_to {
            let id = send_only(session.client, &request, reply_to).await?;
            // This command expects no answers, so later ones must not report their absence.
            nodes
                .iter()
                .for_each(|node| session.client.job.set_result(node.as_str(), State::Done.into()));
            session.console.print(&format!("{id}\n"))?;
            // The replies go elsewhere, so only receipts show that the nodes were reached.
            if is_service {
                found.reach.examine_last_request(Audience::Selected, purpose, session).await;
            } else {
                let silent = nodes.iter().map(Identity::as_str).collect();
                found.explain_silence(silent, purpose, session).await;
            }
            return Ok(Verdict::Good);
        }
        let bar = !self.no_progress && !self.is_terse();
        let mut results = if is_service || !nodes.is_empty() {
            let recipients = self.recipients(found);
            call_with_bar_on(recipients, session.client, &request, bar, session.console).await?
        } else {
            self.no_replies()
        };
        if self.sort {
            results.sort();
        }
        results.stats.discover_time = found.duration;
        if !is_service {
            let silent = results.stats.no_responses.iter().map(String::as_str).collect();
            found.explain_silence(silent, purpose, session).await;
        } else if results.replies.is_empty() {
            found.reach.examine_last_request(Audience::Service, purpose, session).await;
        }
        results.stats.discovered += absent.len();
        results.stats.no_responses.extend(absent.iter().map(ToString::to_string));
        let warning = Box::pin(self.check_logs(plan, &nodes, &mut results, session)).await;
        let report =
            Report { action: &plan.action, view: &plan.view, results: &results, found, absent };
        let verdict = self.print(report, session).await?;
        warning.iter().for_each(|warning| session.console.warn(warning));
        Ok(verdict)
    }

    fn recipients(&self, found: &Found) -> Recipients {
        // Unless its output is terse, the command has already written to standard error.
        let guess = if self.is_terse() { Guess::AtTimeout } else { Guess::Early };
        if found.have_answered {
            Recipients::Awaited
        } else if self.timeout.is_none() && changes_nothing(&self.agent, &self.action) {
            Recipients::Queried(guess)
        } else {
            Recipients::Named(guess)
        }
    }

    pub(super) fn call<'a>(
        &self,
        plan: &'a Plan,
        nodes: Option<&'a [Identity]>,
        client: &Client,
    ) -> Call<'a> {
        Call {
            ddl: &plan.ddl,
            action: &plan.action.name,
            data: plan.data.clone(),
            collective: &plan.wanted.collective,
            nodes,
            batches: self.batch.batches(client),
            judges_outputs: !self.is_question(plan, &client.job),
            is_auxiliary: false,
            timeout: self.reply_timeout(plan, client),
        }
    }

    fn rules(&self) -> &'static ActionRules {
        ActionRules::of(&self.agent, &self.action)
    }

    /// Returns true if `--show-if` tests the output that would otherwise show a failure, such as an exit code.
    /// In a job or a rollout, it only selects what is shown.
    fn is_question(&self, plan: &Plan, job: &Job) -> bool {
        let is_tested = |output| show_if::tests_output(&plan.view.conditions, output);
        self.rules().answer_output.is_some_and(is_tested)
            && !job.has_user_chosen_name()
            && self.batch.stop_at.is_none()
    }

    /// Returns the first revision whose jobs stop their batches if most nodes fail. The failures of other actions do
    /// not show whether a change has worked, and a `noop` run is meant to find failures.
    fn stops_by_default(&self, plan: &Plan) -> Option<Revision> {
        if plan.data.get("noop").is_some_and(|is_noop| *is_noop == true) {
            return None;
        }
        if plan.wait.is_some() { Some(Revision::V0_11) } else { self.rules().stops_batches_since }
    }

    pub(super) fn reply_timeout(&self, plan: &Plan, client: &Client) -> Duration {
        let declared = plan.ddl.timeout();
        let needed = match plan.wait {
            Some(wait) => wait.work.reply_time(declared, &plan.data, wait.limits),
            // The inputs may give a node more time than its agent declares.
            None => self.rules().reply_time(declared, &plan.data, declared).max(declared),
        };
        self.timeout.unwrap_or(self.listen_time(client).saturating_add(needed))
    }

    /// Returns the time in which nodes reply to a discovery.
    pub(super) fn listen_time(&self, client: &Client) -> Duration {
        self.discovery.discovery_timeout.unwrap_or(client.config.discovery_timeout)
    }

    /// Returns true if the output omits what the closing lines of a named job repeat.
    pub(super) fn is_brief(&self, client: &Client) -> bool {
        !self.verbose && job::given_option(client) == Some(job::JOB)
    }

    /// Returns true if the output is meant for programs only.
    pub(super) fn is_terse(&self) -> bool {
        self.format.is_document() || self.senders
    }
}
