//! `service`: the services of the machine.

use antiphon_errors::with_sources;
use serde_json::{Value, json};

use super::{Failure, outcome};
use crate::backend::services::{ServiceState, Services, Verb};
use crate::rpc::{Answer, Call};

/// Runs an action.
pub(super) async fn run(call: &Call, services: &Services) -> Answer {
    let name = call.text("service");
    let result = match call.action.as_str() {
        "status" => status(services, name).await,
        "start" => change(services, name, Verb::Start).await,
        "stop" => change(services, name, Verb::Stop).await,
        "restart" => change(services, name, Verb::Restart).await,
        _ => return super::unknown_action(call),
    };
    outcome(result, services.is_simulated())
}

async fn status(services: &Services, name: &str) -> Result<Value, Failure> {
    Ok(json!({ "status": services.state(name).await?.word() }))
}

/// Changes a service, and returns its new state. It is an error if the service already has that
/// state, as for Choria's agent.
async fn change(services: &Services, name: &str, verb: Verb) -> Result<Value, Failure> {
    let before = services.state(name).await?;
    // A service that awaits its restart is reported as stopped, but only `stop` keeps it that way.
    let needless = matches!(
        (verb, before),
        (Verb::Start, ServiceState::Running) | (Verb::Stop, ServiceState::Stopped)
    );
    if needless {
        let verb = verb.name();
        let before = before.word();
        let reason = format!("Could not {verb} '{name}': Service is already {before}");
        return Err(Failure::new(reason, json!({ "status": before })));
    }
    let changed = services.change(name, verb).await;
    let after = status(services, name).await?;
    changed.map(|()| after.clone()).map_err(|error| Failure::new(with_sources(&error), after))
}
