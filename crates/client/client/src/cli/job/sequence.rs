//! The steps that `req` and `tasks run` take in each run of a job.
//!
//! A run opens the job, collects late results, searches for nodes, and applies the limit. It then
//! stores the job, sends the requests, and reports what remains. Both commands share this order,
//! because it protects the job's invariants: above all, the job is stored before the first request
//! is sent. [`CommandSpecificSteps`] has the parts in which the commands differ.

use std::collections::BTreeSet;

use antiphon_errors::Exit;
use antiphon_playbook::{Count, Revision};
use antiphon_wire::Identity;

use super::search::select;
use super::{begin, notes, open, store};
use crate::cli::discovery::{DiscoveryMethod, Found};
use crate::cli::offline::{self, Reader};
use crate::cli::session::Session;
use crate::cli::{BatchArgs, CommandError, DiscoveryArgs, Verdict, end};
use crate::connection::client::Client;
use crate::connection::regions::ReplyOrigin;
use crate::discovery::{Source, Wanted};
use crate::job::{Access, Acting, Job, JobKind, JobSettings, MajorityRule, State, StopRule, Work};
use crate::report::outcome::{Offer, Run};
use crate::request::limit::{Limit, Pick};

/// One run of a job, as the command line describes it.
pub(in crate::cli) struct JobRunPlan<'a> {
    pub(in crate::cli) work: Work,
    pub(in crate::cli) method: DiscoveryMethod,
    pub(in crate::cli) wanted: &'a Wanted,
    pub(in crate::cli) discovery: &'a DiscoveryArgs,
    pub(in crate::cli) batch: &'a BatchArgs,
    pub(in crate::cli) limit: Option<Limit>,
    pub(in crate::cli) stop_at: Option<Count>,
    /// The first revision whose jobs stop their batches without `--stop-at`, once most nodes have failed.
    pub(in crate::cli) stops_by_default: Option<Revision>,
    pub(in crate::cli) acting: Acting,
    /// True if a job without a name is stored before its first request.
    pub(in crate::cli) is_stored: bool,
    /// True if the requests change nothing, so that the user can simply repeat them.
    pub(in crate::cli) is_harmless: bool,
    /// True for a task that only reports what it would change.
    pub(in crate::cli) is_noop: bool,
    /// True if the output has a form from which another command can read the nodes.
    pub(in crate::cli) is_pipeable: bool,
}

/// The nodes of one run.
#[derive(Default)]
pub(in crate::cli) struct ChosenNodes {
    pub(in crate::cli) found: Found,
    /// The nodes that have not replied to a ping. The action is not sent to them.
    pub(in crate::cli) absent: Vec<Identity>,
    /// With `--wait`, the nodes beyond `--limit`, in the order in which they replace disabled and missed ones.
    pub(in crate::cli) reserve: Vec<Identity>,
}

/// The steps in which the commands differ, in the order in which [`JobRunPlan::run`] calls them.
pub(in crate::cli) trait CommandSpecificSteps {
    /// Adds the results that nodes have produced since the previous run.
    async fn collect_results_since_last_run(
        &self,
        _: &mut Job,
        _: &mut Session<'_>,
    ) -> Result<(), CommandError> {
        Ok(())
    }

    /// Finds the nodes. It is not called if [`Job::can_skip_search`] returns true.
    async fn find_nodes(
        &self,
        method: DiscoveryMethod,
        session: &mut Session<'_>,
    ) -> Result<ChosenNodes, CommandError>;

    /// Prepares the selected nodes, from which a named job then takes as many as its limit allows.
    async fn prepare_chosen_nodes(
        &self,
        chosen: &mut ChosenNodes,
        job: &mut Job,
        session: &mut Session<'_>,
    ) -> Result<(), CommandError>;

    /// Sends the action to the nodes, and prints their results. It is called even if there are no
    /// nodes.
    async fn send_action_and_print_results(
        &self,
        chosen: &mut ChosenNodes,
        session: &mut Session<'_>,
    ) -> Result<Verdict, CommandError>;
}

impl JobRunPlan<'_> {
    /// Runs a command as a part of its job, and returns its exit code.
    pub(in crate::cli) async fn run(
        self,
        steps: &impl CommandSpecificSteps,
        session: &mut Session<'_>,
    ) -> Result<Exit, CommandError> {
        let stop_rule = self.stop_rule(session.client.job_settings.as_ref());
        let Self {
            work,
            mut method,
            wanted,
            discovery,
            batch,
            limit,
            acting,
            is_stored,
            is_harmless,
            is_noop,
            is_pipeable,
            stops_by_default,
            ..
        } = self;
        Box::pin(method.check_list_for_job(wanted, session)).await?;
        let mut open = Box::pin(open(work, wanted, Access::Append, session)).await?;
        open.supply_nodes(&mut method);
        let warning = std::mem::take(&mut open.warning);
        Box::pin(steps.collect_results_since_last_run(&mut open.job, session)).await?;
        let keeps_going = matches!(stop_rule, StopRule::Majority(_))
            && stops_by_default >= Some(Revision::V0_12)
            && !open.job.is_of_0_12();
        open.job.set_stop_rule(if keeps_going { StopRule::Never } else { stop_rule });

        let mut chosen = ChosenNodes::default();
        if !open.job.can_skip_search() {
            // This precedes the discovery, so that the user can still interrupt the command.
            if !is_harmless {
                notes::ignored_batch_size(batch, session);
            }
            let method = discovery.for_job(method, &open.job, session.client, wanted).await?;
            chosen = Box::pin(steps.find_nodes(method, session)).await?;
            let purpose = discovery.purpose(session.client, wanted);
            select(&mut open, &mut chosen.found, &mut chosen.absent, purpose, session)
                .await
                .inspect_err(|_| warning.iter().for_each(|line| session.console.say(line)))?;
        }
        let mut job = open.job;
        if !is_harmless && !is_noop && limit.is_none() && !job.is_named_by_job_option() {
            chosen.found.reach.note_change();
        }
        chosen.found.has_users_order &= job.is_of_0_12();
        let first = if chosen.found.has_users_order { Pick::Listed } else { Pick::First };
        let pick = batch.pick(first, &session.client.config);
        let needs_reserve = limit.is_some() && matches!(acting, Acting::Followed(_));
        let candidates = if needs_reserve { chosen.found.nodes.clone() } else { Vec::new() };
        if let Some(limit) = limit.filter(|_| !job.is_named_by_job_option()) {
            chosen.found.nodes = limit.apply(chosen.found.nodes, pick);
        }
        // Look for a gap before `prepare_chosen_nodes`. If a region is lost later, its nodes are
        // already known, and the job records whether each has been asked.
        let has_gap = chosen.found.reach.shortfall.has_gap();
        Box::pin(steps.prepare_chosen_nodes(&mut chosen, &mut job, session)).await?;
        // Apply the limit of a named job last, so that listed nodes that are offline do not use it
        // up.
        chosen.found.nodes = job.choose(chosen.found.nodes, pick);
        chosen.keep_unchosen_as_reserve(candidates, pick);

        begin(&mut job, &chosen.found.nodes, acting, session.client).await?;
        if is_stored && !chosen.found.nodes.is_empty() {
            store(&mut job, session.client);
        }
        if !is_harmless && batch.is_batched() {
            offline::name_before_batches(&chosen.found.reach.shortfall, &job, session.console);
        }
        session.offline = chosen.offline(&job, session.client);
        // The client marks each batch as asked in this job before it publishes the batch.
        session.client.job = job;
        let result = Box::pin(steps.send_action_and_print_results(&mut chosen, session)).await;
        let job = std::mem::take(&mut session.client.job);
        let result = result
            .map_err(|error| if job.has_started_nodes() { error.after_sending() } else { error });

        let reader = if is_pipeable { Reader::Program } else { Reader::Person };
        offline::name_nodes(&chosen.found.reach.shortfall, reader, session.console);
        if is_pipeable && let Some(note) = notes::earlier_nodes(&job, session.console) {
            session.note(&note);
        }
        warning.iter().for_each(|line| session.console.say(line));
        let offer = if is_harmless {
            Offer::Never
        } else {
            let has_gap = has_gap || !chosen.absent.is_empty() || job.has_pending_nodes();
            // After an error, even nodes that have all been started may lack their results.
            let has_failed = result.as_ref().is_err_and(|error| !error.is_quiet());
            // Only a new job can be continued within its limit, by its name.
            let is_cut_short = has_failed && job.kind() == JobKind::Unnamed;
            when_to_offer_resume_option(limit.filter(|_| !is_cut_short), has_gap || has_failed)
        };
        let run = Run { offer, ..Run::default() };
        end::with_job(result, &chosen.found.reach.shortfall, job, run, session)
    }

    fn stop_rule(&self, settings: Option<&JobSettings>) -> StopRule {
        let batch =
            self.batch.batch.filter(|_| self.stops_by_default.is_some() && self.batch.is_batched());
        let Some(batch) = batch.filter(|_| self.stop_at.is_none()) else {
            return self.stop_at.map_or(StopRule::Never, StopRule::At);
        };
        // A command cannot be repeated without the pipes from which it has read its lists.
        let is_repeatable = |settings: &&JobSettings| {
            let has_piped_list = matches!(&self.method.source, Some(Source::List { origin, .. }) if !origin.is_file());
            !has_piped_list && settings.options().except.iter().all(|path| path.is_file())
        };
        let settings = settings.filter(is_repeatable).filter(|_| !self.work.has_secrets);
        let arguments = settings.map(|settings| settings.arguments.clone()).unwrap_or_default();
        StopRule::Majority(MajorityRule { batch, arguments })
    }
}

impl ChosenNodes {
    /// Returns the nodes that have not replied to a ping, or that the job waits for and the search has not found.
    fn offline(&self, job: &Job, client: &Client) -> BTreeSet<String> {
        let has_searched = job.has_earlier_runs() && !self.found.method.is_empty();
        let unfound = job.other_nodes_in_state(State::Missed).filter(|node| {
            has_searched && client.regions.origin_of(node.as_str()) == ReplyOrigin::Unknown
        });
        self.absent.iter().chain(unfound).map(ToString::to_string).collect()
    }

    /// Keeps the candidates that were not chosen as the reserve, unless they are offline or not
    /// exported.
    fn keep_unchosen_as_reserve(&mut self, mut candidates: Vec<Identity>, pick: Pick) {
        if candidates.is_empty() {
            return;
        }
        let taken: BTreeSet<_> = self.found.nodes.iter().chain(&self.absent).collect();
        let unexported = &self.found.reach.unexported;
        candidates.retain(|node| !taken.contains(node) && !unexported.contains(node.as_str()));
        self.reserve = Limit::Count(candidates.len()).apply(candidates, pick);
    }
}

/// Returns when the command prints the option that finishes its job.
fn when_to_offer_resume_option(limit: Option<Limit>, has_gap: bool) -> Offer {
    match limit {
        Some(_) => Offer::Never,
        None if has_gap => Offer::Always,
        None => Offer::IfWatched,
    }
}
