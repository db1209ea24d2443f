//! `puppet`: Puppet's agent on the machine.

use std::sync::Arc;
use std::time::{Duration, UNIX_EPOCH};

use antiphon_errors::with_sources;
use serde_json::{Map, Value, json};
use tracing::warn;

use super::{Failure, outcome};
use crate::backend::puppet::{Located, Puppet, PuppetError, PuppetState, RunLog, Summary};
use crate::clock::Clock;
use crate::config::PuppetSplay;
use crate::node::Node;
use crate::rpc::{Answer, Call};

/// Runs an action.
pub(super) async fn run(call: &Call, puppet: &Arc<Puppet>, node: &Node) -> Answer {
    let clock = node.clock.clone();
    let now = clock.unix_seconds();
    let result = match call.action.as_str() {
        // This starts a process, which must happen within the runtime.
        "runonce" => run_once(call, puppet, node).await.map_err(|error| {
            Failure::new(
                with_sources(&error),
                json!({ "summary": with_sources(&error), "initiated_at": 0 }),
            )
        }),
        // The clock is read again after the files, or a run that has just ended would seem to be in the future.
        "status" => {
            blocking(puppet, move |puppet| Ok(status(&puppet.state(now)?, clock.unix_seconds())))
                .await
        }
        "enable" => blocking(puppet, move |puppet| enable(puppet, now)).await,
        "disable" => {
            let reason = disable_reason(call, now);
            blocking(puppet, move |puppet| disable(puppet, &reason, now)).await
        }
        "last_run_summary" => {
            let wants_log = call.data.get("logs").and_then(Value::as_bool) == Some(true);
            blocking(puppet, move |puppet| {
                let log = if wants_log { readable_log(puppet, now) } else { RunLog::default() };
                summary(puppet, &log, &clock)
            })
            .await
        }
        _ => return super::unknown_action(call),
    };
    outcome(result, puppet.is_simulated())
}

/// Runs `work` on the blocking pool, because it reads and writes files.
async fn blocking<T: Send + 'static, E: Send + 'static>(
    puppet: &Arc<Puppet>,
    work: impl FnOnce(&Located<'_>) -> Result<T, E> + Send + 'static,
) -> Result<T, E> {
    puppet.ask_for_files().await;
    let puppet = Arc::clone(puppet);
    tokio::task::spawn_blocking(move || work(&puppet.locate()))
        .await
        .expect("reading Puppet's files does not panic, and is not cancelled while the node runs")
}

fn status(state: &PuppetState, now: u64) -> Value {
    let enabled = state.disabled.is_none();
    let idling = state.daemon_present && !state.applying;
    let status = match (enabled, state.applying, idling) {
        (false, ..) => "disabled",
        (true, true, _) => "applying a catalog",
        (true, false, true) => "idling",
        (true, false, false) => "stopped",
    };
    let since = since_last_run(state.last_run, now);
    let message = match (state.last_run, &state.summary_fault) {
        (_, Some(fault)) => {
            format!("Currently {status}; the time of the last run is unknown: {fault}")
        }
        (0, None) => format!("Currently {status}; no run completed yet"),
        _ if since < 0 => {
            format!("Currently {status}; the last run is later than this node's clock")
        }
        _ => {
            format!("Currently {status}; last completed run {} ago", in_words(since.unsigned_abs()))
        }
    };
    json!({
        "applying": state.applying,
        "idling": idling,
        "enabled": enabled,
        "daemon_present": state.daemon_present,
        "lastrun": state.last_run,
        "since_lastrun": since,
        "status": status,
        "disable_message": state.disabled.as_deref().unwrap_or_default(),
        "message": message,
    })
}

/// Returns the seconds since a run. As with Choria's agent, they are negative if the clock was set back.
fn since_last_run(last_run: u64, now: u64) -> i64 {
    if last_run == 0 { 0 } else { now.cast_signed().saturating_sub(last_run.cast_signed()) }
}

fn in_words(seconds: u64) -> String {
    humantime::format_duration(Duration::from_secs(seconds)).to_string()
}

fn enable(puppet: &Located<'_>, now: u64) -> Result<Value, Failure> {
    let changed = puppet.enable().map(|()| "Successfully enabled Puppet".to_owned());
    switched(puppet, changed, "Could not enable Puppet", now)
}

/// Returns the reason that the caller gives, or else the caller and the time.
fn disable_reason(call: &Call, now: u64) -> String {
    match call.text("message") {
        "" => {
            let time = UNIX_EPOCH + Duration::from_secs(now);
            let time = humantime::format_rfc3339_seconds(time).to_string().replace('T', " ");
            let minute = time.get(..16).unwrap_or_default();
            format!("Disabled by {} at {minute} UTC", call.request.caller)
        }
        reason => reason.to_owned(),
    }
}

fn disable(puppet: &Located<'_>, reason: &str, now: u64) -> Result<Value, Failure> {
    let changed =
        puppet.disable(reason).map(|()| format!("Successfully disabled Puppet: {reason}"));
    switched(puppet, changed, "Could not disable Puppet", now)
}

/// Returns the outputs of `enable` and `disable`, which are the same if the action failed.
fn switched(
    puppet: &Located<'_>,
    changed: Result<String, PuppetError>,
    failed: &str,
    now: u64,
) -> Result<Value, Failure> {
    let enabled = puppet.state(now).ok().map(|state| state.disabled.is_none());
    match changed {
        Ok(status) => Ok(json!({ "status": status, "enabled": enabled })),
        Err(error) => {
            let status = format!("{failed}: {}", with_sources(&error));
            Err(Failure::new(&status, json!({ "status": status, "enabled": enabled })))
        }
    }
}

async fn run_once(call: &Call, puppet: &Arc<Puppet>, node: &Node) -> Result<Value, PuppetError> {
    // The server decides about the configuration of the whole machine.
    if !call.text("server").is_empty() && !node.config.agents.puppet_server_override {
        return Err(PuppetError::ServerOverride);
    }
    let clock = node.clock.clone();
    let state = blocking(puppet, move |puppet| puppet.state(clock.unix_seconds())).await?;
    if let Some(reason) = state.disabled {
        return Err(PuppetError::Disabled { reason });
    }
    if state.applying {
        return Err(PuppetError::Applying);
    }
    // Clients take a run that ends after this time for theirs. Locating Puppet's files can take
    // seconds, in which an earlier run may have ended, so the clock is read only now.
    let now = node.clock.unix_seconds();
    let options = arguments(&call.data, node.config.agents.puppet_splay);
    puppet.run_once(&options, now)?;
    // As with Choria's agent, the options tell a client how long the run may be delayed.
    let summary = format!("Started a Puppet run in the background with {}", options.join(" "));
    Ok(json!({ "summary": summary, "initiated_at": now }))
}

/// Returns the options for `puppet agent` that the caller chose. Each is a single argument, so that
/// a value cannot become another option. Unless the caller decides about it, the run begins after a
/// random time, because a whole fleet would otherwise ask the Puppet Server at the same moment.
fn arguments(data: &Map<String, Value>, default: PuppetSplay) -> Vec<String> {
    let text = |name| data.get(name).and_then(Value::as_str).unwrap_or_default();
    let flag = |name: &str| data.get(name).and_then(Value::as_bool);
    let mut arguments = Vec::new();
    // A caller who forces a run does not want it to wait (choria-plugins/puppet-agent
    // `agent/puppet.rb`).
    let splay = flag("force") != Some(true) && flag("splay").unwrap_or(default.enabled);
    let flags = ["noop", "use_cached_catalog"].map(|name| (name, flag(name)));
    for (name, value) in flags.into_iter().chain([("splay", Some(splay))]) {
        match value {
            Some(true) => arguments.push(format!("--{name}")),
            Some(false) => arguments.push(format!("--no-{name}")),
            None => {}
        }
    }
    let (server, port) = server(text("server"));
    let texts = ["tags", "skip_tags", "environment"].map(|name| (name, text(name)));
    for (name, value) in texts.into_iter().chain([("server", server), ("masterport", port)]) {
        if !value.is_empty() {
            arguments.push(format!("--{name}={value}"));
        }
    }
    if splay {
        let limit = data.get("splaylimit").and_then(Value::as_u64);
        let limit = limit.unwrap_or(default.limit.as_secs());
        arguments.push(format!("--splaylimit={limit}"));
    }
    arguments
}

/// Returns the host and the port of `host`, `host:port` or an IPv6 address.
fn server(text: &str) -> (&str, &str) {
    text.split_once(':').filter(|(_, port)| !port.contains(':')).unwrap_or((text, ""))
}

/// Returns the log of the last run, or an empty one if it cannot be read. The counters are still
/// useful then, and clients do not take an empty log as proof of a success.
fn readable_log(puppet: &Located<'_>, now: u64) -> RunLog {
    puppet.log(now).unwrap_or_else(|error| {
        warn!(error = with_sources(&error), "cannot read the log of Puppet's last run");
        RunLog::default()
    })
}

/// Returns the statistics of the last run, or zeros if Puppet never ran.
fn summary(puppet: &Located<'_>, log: &RunLog, clock: &Clock) -> Result<Value, Failure> {
    let summary = match puppet.summary(clock.unix_seconds()) {
        Err(PuppetError::NeverRan { .. }) => Summary::default(),
        summary => summary?,
    };
    let since = since_last_run(summary.last_run(), clock.unix_seconds());
    Ok(json!({
        "out_of_sync_resources": summary.resources("out_of_sync"),
        "failed_resources": summary.resources("failed"),
        "corrected_resources": summary.resources("corrective_change"),
        "changed_resources": summary.resources("changed"),
        "total_resources": summary.resources("total"),
        "config_retrieval_time": summary.seconds("config_retrieval"),
        "total_time": summary.seconds("total"),
        "logs": log.to_reply(),
        "lastrun": summary.last_run(),
        "since_lastrun": since,
        "config_version": summary.config_version(),
        "type_distribution": puppet.resource_types(),
        "summary": summary.whole(),
    }))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_run_is_delayed_unless_the_caller_or_the_configuration_decides_otherwise() {
        let splay = |data: Value, enabled| {
            let default = PuppetSplay { enabled, limit: Duration::from_secs(30) };
            let options = arguments(data.as_object().unwrap(), default);
            options.into_iter().filter(|option| option.contains("splay")).collect::<Vec<_>>()
        };
        assert_eq!(splay(json!({}), true), ["--splay", "--splaylimit=30"]);
        assert_eq!(splay(json!({"splaylimit": 600}), true), ["--splay", "--splaylimit=600"]);
        for (data, enabled) in [
            (json!({"force": true, "splay": true}), true),
            (json!({"splay": false}), true),
            (json!({}), false),
        ] {
            assert_eq!(splay(data, enabled), ["--no-splay"]);
        }
    }

    #[test]
    fn a_disabled_puppet_says_why() {
        let state = PuppetState {
            disabled: Some("freeze".to_owned()),
            last_run: 100,
            ..PuppetState::default()
        };
        let status = status(&state, 160);
        assert_eq!(status["enabled"], false);
        assert_eq!(status["disable_message"], "freeze");
        assert_eq!(status["since_lastrun"], 60);
        assert_eq!(status["message"], "Currently disabled; last completed run 1m ago");
    }

    #[test]
    fn status_shows_that_the_clock_was_set_back() {
        let state = PuppetState { last_run: 160, ..PuppetState::default() };
        assert_eq!(status(&state, 100)["since_lastrun"], -60);
    }
}
