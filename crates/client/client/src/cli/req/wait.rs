//! `antiphon req --wait`: follows the work on each node to its end, and stores the results in the job.

mod report;
mod screen;

use std::collections::BTreeMap;

use antiphon_playbook::ActionRules;
use antiphon_wire::Identity;

use self::screen::{Reader, Screen};
use super::ReqArgs;
use super::run::Plan;
use crate::cli::discovery::Found;
use crate::cli::job::ChosenNodes;
use crate::cli::session::Session;
use crate::cli::{CommandError, Verdict};
use crate::connection::client::Client;
use crate::job::{Job, JobError, JobSettings, NodeResult, Remark, State, StopAt, Work};
use crate::replies::last_lines::LastLines;
use crate::replies::puppet_run::FailureDetails;
use crate::run::rollout::{
    Change, Driver, EarlierStart, FollowedWork, Requests, ResultKind, RunLimits, Settings, Window,
    followed_work,
};

pub(super) const WAIT: &str = "--wait";

/// The options of `--wait`, checked against the action.
#[derive(Clone, Copy)]
pub(super) struct Wait {
    pub(super) work: &'static dyn FollowedWork,
    pub(super) limits: RunLimits,
}

impl Wait {
    /// Returns `None` if the command does not follow the work.
    pub(super) fn of(
        request: &ReqArgs,
        settings: Option<&JobSettings>,
    ) -> Result<Option<Self>, CommandError> {
        let ReqArgs { agent, action, .. } = request;
        let work = followed_work(agent, action);
        if request.wait && work.is_none() {
            let followed = ActionRules::followed_actions(' ');
            let problem = format!("works only with {followed}, not with {agent} {action}");
            return Err(CommandError::Option { option: WAIT, problem });
        }
        let Some(work) = work.filter(|work| request.wait || is_implied(request, *work, settings))
        else {
            let start = request.start_timeout.map(|_| "--start-timeout");
            return match start.or(request.run_timeout.map(|_| "--run-timeout")) {
                Some(needing) => Err(CommandError::Needs { needing, missing: WAIT }),
                None => Ok(None),
            };
        };
        if request.start_timeout.is_some() && !work.has_start_limit() {
            let problem =
                "applies only to Puppet runs; for a command, use --run-timeout".to_owned();
            return Err(CommandError::Option { option: "--start-timeout", problem });
        }
        let default = RunLimits::default();
        let limits = RunLimits {
            start: request.start_timeout.unwrap_or(default.start),
            end: request.run_timeout.unwrap_or(default.end),
        };
        Ok(Some(Self { work, limits }))
    }
}

/// Returns true if a command follows its work although it lacks `--wait`.
fn is_implied(request: &ReqArgs, work: &dyn FollowedWork, settings: Option<&JobSettings>) -> bool {
    if request.reply_to.is_some() {
        return false;
    }
    match settings.and_then(JobSettings::stored_action) {
        // A job continues as it began, because "done" must mean the same for all of its nodes.
        Some(stored) => stored == Work::followed_request(&request.agent, &request.action),
        None => request.batch.stop_at.is_some() && work.rules().runs_in_background(),
    }
}

impl ReqArgs {
    /// Starts the work on the chosen nodes, follows it there and on the nodes of earlier commands, and
    /// prints the results.
    pub(super) async fn follow(
        &self,
        plan: &Plan,
        wait: Wait,
        chosen: &mut ChosenNodes,
        session: &mut Session<'_>,
    ) -> Result<Verdict, CommandError> {
        let earlier = earlier_starts(&mut session.client.job);
        let nodes = std::mem::take(&mut chosen.found.nodes);
        let progress = session.client.job.progress();
        let retries: Vec<_> =
            nodes.iter().filter(|it| progress.is_retried_failure(it)).cloned().collect();
        // The window counts these nodes itself, because it may still learn that they have succeeded.
        let undecided = retries.len() + earlier.iter().filter(|start| start.is_silent).count();
        let mut window = Window::new(self.settings(plan, wait, undecided, session.client), nodes);
        window.mark_retries(&retries);
        let Found { have_answered, pinged, .. } = &chosen.found;
        window.on_discovered(|node| *have_answered || pinged.contains(node));
        let mut reserve = std::mem::take(&mut chosen.reserve).into_iter();
        let requests = Requests {
            agent: &self.agent,
            action: &self.action,
            collective: &plan.wanted.collective,
            collectives: &BTreeMap::new(),
        };
        let mut driver = Driver::new(window, earlier, requests).watching_routes();
        let mut screen = Screen::new(self.reader(&chosen.found, session), session.console);
        let started = std::time::SystemTime::now();
        while !driver.is_over() {
            let step = driver.step(session.client).await;
            let job = &mut session.client.job;
            let freed = store(&step.changes, job)?;
            let substitutes: Vec<_> = reserve.by_ref().take(freed).collect();
            job.add_substitutes(&substitutes)?;
            substitutes.into_iter().for_each(|node| driver.window.enqueue(node));
            screen.show(&step, &driver, session.console);
        }
        drop(screen);
        let end = driver.close(session.client).await;
        chosen.absent.extend(end.window.missed().cloned());
        let verdict = self.report(plan, &end, started, chosen, session).await?;
        end.error.map_or(Ok(verdict), |error| Err(error.into()))
    }

    /// Returns the reader of standard error. It is a log only if it gets the discovery's line or a job's lines
    /// in any case.
    fn reader(&self, found: &Found, session: &Session<'_>) -> Reader {
        let has_discovery_line = !self.is_terse() && !found.method.is_empty();
        let has_lines = has_discovery_line || session.client.job.is_named_by_job_option();
        if session.console.progress {
            Reader::Terminal { has_progress: !self.no_progress }
        } else if has_lines && !self.no_progress {
            Reader::Log
        } else {
            Reader::Quiet
        }
    }

    fn settings(&self, plan: &Plan, wait: Wait, undecided: usize, client: &Client) -> Settings {
        let stop_at = client.job.stop_at();
        let stop_at =
            stop_at.map(|stop| StopAt { earlier: stop.earlier.saturating_sub(undecided), ..stop });
        Settings {
            work: wait.work,
            inputs: plan.data.clone(),
            batches: self.batch.batches(client),
            stop_at,
            reply_timeout: self.reply_timeout(plan, client),
            ping_timeout: self.listen_time(client),
            limits: wait.limits,
            is_strict: client.is_strict,
        }
    }
}

fn earlier_starts(job: &mut Job) -> Vec<EarlierStart> {
    let starts = job.take_over_starts().into_iter();
    starts
        .map(|(node, start, state)| EarlierStart { node, start, is_silent: state == State::Silent })
        .collect()
}

/// Writes changes to the job, and waits until they are on the disk. Returns the number of places within
/// `--limit` that disabled and missed nodes have given back.
fn store(changes: &[(Identity, Change)], job: &mut Job) -> Result<usize, JobError> {
    let mut freed = 0;
    for (node, change) in changes {
        let node_result = match change {
            Change::Running(acceptance) => {
                job.set_running(node, acceptance.clone());
                continue;
            }
            Change::LastReply(at) => {
                job.set_last_reply(node, *at);
                continue;
            }
            Change::Missed => {
                job.set_missed(node);
                freed += usize::from(!job.progress().was_asked(node));
                continue;
            }
            Change::Busy => NodeResult::new(State::Missed, "another Puppet run was in progress"),
            Change::Result(result) => match result.kind {
                ResultKind::Disabled => {
                    job.set_disabled(node, format!("not run: {}", result.message));
                    freed += usize::from(!job.progress().was_asked(node));
                    continue;
                }
                ResultKind::Changed
                | ResultKind::Unchanged
                | ResultKind::Pending
                | ResultKind::Succeeded => NodeResult::new(State::Done, result.note())
                    .with_remark(result.is_unconfirmed().then_some(Remark::Unconfirmed)),
                ResultKind::Failed | ResultKind::CachedCatalog => {
                    let last_lines = LastLines::of(node.as_str(), &result.outputs);
                    let is_cached = result.kind == ResultKind::CachedCatalog;
                    NodeResult::new(State::Failed, last_lines.stored_with(&result.message))
                        .with_remark(is_cached.then_some(Remark::CachedCatalog))
                }
                ResultKind::NotRun => {
                    NodeResult::new(State::Failed, format!("not run: {}", result.message))
                        .with_remark(Remark::of_refusal(
                            ActionRules::of("puppet", "runonce"),
                            &result.message,
                        ))
                }
                ResultKind::Unknown | ResultKind::Running => {
                    NodeResult::new(State::Silent, &result.message)
                }
            },
        };
        job.set_followed_state(node, node_result);
        if let Change::Result(result) = change
            && let Some(FailureDetails { kind, text }) =
                FailureDetails::of(node.as_str(), &result.outputs)
        {
            job.set_details(node, kind, text);
        }
    }
    job.save_pending_results()?;
    Ok(freed)
}
