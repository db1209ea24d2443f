//! One node in virtual time, with the agents `puppet` and `shell`.

use std::ops::Range;

use super::*;

/// The time from the reply until Puppet applies a catalog.
const PUPPET_START: Duration = Duration::from_secs(3);

/// The kinds of work.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub(super) enum Kind {
    #[default]
    Puppet,
    ShellRun,
    ShellStart,
}

/// One node.
#[derive(Clone, Debug, Default)]
pub(super) struct Machine {
    pub(super) kind: Kind,
    pub(super) run_time: Duration,
    pub(super) fails: bool,
    /// True if it refuses the request: Puppet is disabled, or the policy denies commands.
    pub(super) refuses: bool,
    /// The time until which another Puppet run is in progress.
    pub(super) busy_until: Duration,
    /// The time for which the node's replies are lost, from the start of its work.
    pub(super) silence: Duration,
    /// The times at which it gets no requests, and sends no replies. Its work continues.
    pub(super) absences: Vec<Range<Duration>>,
    /// The difference of its clock, in seconds.
    pub(super) clock_ahead: u64,
    /// The times at which it has accepted the request.
    pub(super) starts: Vec<Duration>,
}

impl Kind {
    pub(super) fn work(self) -> &'static dyn FollowedWork {
        match self {
            Self::Puppet => &PuppetRun,
            Self::ShellRun => &ShellRun,
            Self::ShellStart => &ShellStart,
        }
    }
}

impl Machine {
    pub(super) fn end_of_work(&self) -> Option<Duration> {
        let delay = if self.kind == Kind::Puppet { PUPPET_START } else { Duration::ZERO };
        Some(*self.starts.last()? + delay + self.run_time)
    }

    /// Returns the only result that may be final.
    pub(super) fn truth(&self) -> ResultKind {
        match self.kind {
            Kind::Puppet if self.refuses => ResultKind::Disabled,
            Kind::ShellRun if self.refuses => ResultKind::Failed,
            Kind::Puppet | Kind::ShellRun | Kind::ShellStart if self.starts.is_empty() => {
                ResultKind::NotRun
            }
            Kind::Puppet | Kind::ShellRun | Kind::ShellStart if self.fails => ResultKind::Failed,
            Kind::Puppet => ResultKind::Unchanged,
            Kind::ShellRun | Kind::ShellStart => ResultKind::Succeeded,
        }
    }

    /// Handles a request. Returns the reply with the time at which it is sent, unless it is lost.
    pub(super) fn answer(
        &mut self,
        node: &Identity,
        request: &Request,
        now: Duration,
    ) -> Option<(Duration, RpcReply)> {
        if self.is_absent(now) {
            return None;
        }
        let data = match (request, self.kind) {
            (Request::Ping, _) => Ok(json!({})),
            (Request::Start, _) if self.refuses => Err("Puppet is disabled"),
            (_, Kind::Puppet) => self.puppet(request, now),
            (_, Kind::ShellRun | Kind::ShellStart) => Ok(self.shell(request, now)),
        };
        let data = match data {
            Ok(data) => data,
            Err(message) => return Some((now, reply(node, 1, message, &json!({})))),
        };
        let mut at = now;
        if *request == Request::Start {
            self.starts.push(now);
            at += if self.kind == Kind::ShellRun { self.run_time } else { Duration::ZERO };
        }
        let is_silent =
            self.starts.first().is_some_and(|start| *start < at && at < *start + self.silence);
        (!is_silent && !self.is_absent(at)).then(|| (at, reply(node, 0, "OK", &data)))
    }

    fn is_absent(&self, now: Duration) -> bool {
        self.absences.iter().any(|absence| absence.contains(&now))
    }

    fn puppet(&self, request: &Request, now: Duration) -> Result<Value, &'static str> {
        let clock = |time: Duration| time.as_secs() + 1000 + self.clock_ahead;
        let ended = self.end_of_work().filter(|end| *end <= now);
        let last_run = clock(ended.unwrap_or(self.busy_until.min(now)));
        let has_begun = self.starts.last().is_some_and(|start| *start + PUPPET_START <= now);
        let is_applying = now < self.busy_until || (has_begun && ended.is_none());
        Ok(match request {
            Request::Start if is_applying => return Err("Puppet is currently applying a catalog"),
            Request::Ping | Request::Start => json!({"initiated_at": clock(now)}),
            Request::Poll(poll) if poll.action == "status" => {
                json!({"applying": is_applying, "enabled": true, "lastrun": last_run})
            }
            Request::Poll(_) => {
                let time = json!({"total": self.run_time.as_secs(), "catalog_application": 1});
                let resources = json!({"failed": u8::from(self.fails && ended.is_some())});
                let summary = json!({"time": time, "resources": resources});
                json!({"lastrun": last_run, "summary": summary, "logs": [{"time": last_run}]})
            }
        })
    }

    /// Replies as Choria's agent does. Under `start`, a command fails by a signal.
    fn shell(&self, request: &Request, now: Duration) -> Value {
        match request {
            Request::Ping | Request::Start => {
                json!({"handle": "h", "success": true, "exitcode": u8::from(self.fails)})
            }
            Request::Poll(poll) if poll.action == "list" => {
                json!({"jobs": {"h": {"signal": if self.fails { 9 } else { 0 }}}})
            }
            Request::Poll(_) if self.end_of_work() > Some(now) => json!({"status": "running"}),
            Request::Poll(_) => {
                json!({"status": "stopped", "exitcode": 0, "stdout": "", "stderr": ""})
            }
        }
    }
}
