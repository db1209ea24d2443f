//! `package`: the packages of the machine.

use std::time::Duration;

use antiphon_errors::with_sources;
use serde_json::{Value, json};
use tokio::time::sleep;

use super::{Failure, outcome};
use crate::backend::ProgramError;
use crate::backend::packages::{Change, Package, Packages};
use crate::node::Node;
use crate::rpc::{Answer, Call};

/// The longest time for a change. Ten seconds later, the agent's timeout ends and the caller gets no
/// reply.
const TIMEOUT: Duration = Duration::from_secs(170);

/// Runs an action.
pub(super) async fn run(call: &Call, packages: &Packages, node: &Node) -> Answer {
    let name = call.text("package");
    let version = call.data.get("version").and_then(Value::as_str);
    let result = match call.action.as_str() {
        "status" => status(packages, name).await.map_err(Failure::from),
        "install" => change(call, packages, node, Change::Install(version)).await,
        "update" => change(call, packages, node, Change::Update).await,
        "uninstall" => change(call, packages, node, Change::Uninstall).await,
        "checkupdates" => check_updates(packages).await.map_err(|error| failure(&error, json!({}))),
        _ => return super::unknown_action(call),
    };
    outcome(result, packages.is_simulated())
}

async fn status(packages: &Packages, name: &str) -> Result<Value, ProgramError> {
    Ok(json!(packages.status(name).await?))
}

/// Changes a package, and returns its new state. The package manager is never interrupted: if it
/// does not finish in time, or if it restarts this node, it continues, and the caller is told so.
async fn change(
    call: &Call,
    packages: &Packages,
    node: &Node,
    change: Change<'_>,
) -> Result<Value, Failure> {
    let package = packages.status(call.text("package")).await?;
    if let Some(reason) = change.nothing_to_do(&package) {
        return Err(Failure::new(reason, json!(package)));
    }
    let running = packages.change(&package, change, &call.request.caller).await?;
    let changed = match running {
        None => Ok(()),
        Some(mut running) => tokio::select! {
            changed = running.wait() => changed,
            () = sleep(TIMEOUT) => return Err(unfinished(&package, "the time is up")),
            () = node.stop.cancelled() => return Err(unfinished(&package, "this node stops")),
        },
    };
    let state = status(packages, &package.name).await;
    match changed {
        Ok(()) => Ok(state?),
        Err(error) => Err(failure(&error, state.unwrap_or_else(|_| json!({})))),
    }
}

/// Adds the end of a failed package manager's output to the outputs of the action.
fn failure(error: &ProgramError, mut data: Value) -> Failure {
    if let (ProgramError::Failed { output, .. }, Some(outputs)) = (error, data.as_object_mut()) {
        outputs.insert("output".to_owned(), output.as_str().into());
    }
    Failure::new(with_sources(error), data)
}

fn unfinished(package: &Package, reason: &str) -> Failure {
    let message = format!("still running: {reason}, but the change continues");
    Failure::new(message, json!({ "name": package.name }))
}

async fn check_updates(packages: &Packages) -> Result<Value, ProgramError> {
    let (manager, outdated) = packages.outdated().await?;
    Ok(json!({
        "package_manager": manager,
        "outdated_packages": outdated,
        "output": format!("{} packages can be updated", outdated.len()),
        "exitcode": 0,
    }))
}
