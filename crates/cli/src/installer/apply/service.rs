//! Starts and reloads the services of the packages.

use std::{path::Path, process::Command, time::Duration};

use antiphon_admin::{Address, ReloadQuery};
use antiphon_gateway::config::Config;
use anyhow::anyhow;

use super::Reload;
use crate::{
    Failure,
    installer::{
        folder,
        plan::{Plan, Run},
    },
    source::{
        admin::{AdminArgs, AdminConnection, who},
        target::Target,
    },
};

const GATEWAY_UNIT: &str = "antiphon-gateway.service";
/// The service that copies renewed certificates.
const CERTIFICATES_UNIT: &str = "antiphon-certificates.service";
const RELOAD_TIMEOUT: Duration = Duration::from_secs(15);

/// Starts the gateway, or reloads a running one. It is restarted only if a change needs that, because
/// a region with one gateway cannot be reached meanwhile.
pub(super) async fn start(plan: &Plan<'_>, config: &Config) -> Result<Option<Reload>, Failure> {
    systemctl("enable", GATEWAY_UNIT)?;
    systemctl("start", CERTIFICATES_UNIT)?;
    // A new list may have other signers, which a running gateway would refuse.
    let may_reload = plan.run == Run::Later || (plan.peering.is_some() && !plan.has_list());
    let reload = if may_reload && let Ok(mut gateway) = connect(config).await {
        Some(Box::pin(reload(&mut gateway)).await?)
    } else {
        None
    };
    if !reload.as_ref().is_some_and(|reload| reload.outcome.accepted) {
        systemctl("restart", GATEWAY_UNIT)?;
    }
    Ok(reload)
}

pub(super) async fn connect(config: &Config) -> Result<AdminConnection, Failure> {
    let socket = config.admin.socket().ok_or_else(|| {
        Failure::unanswered(anyhow!(
            "the gateway runs, but admin.listen has no socket to ask for its links: run antiphon check"
        ))
    })?;
    Box::pin(AdminArgs::default().connect_to(&Address::Unix(socket.clone()))).await
}

/// Asks the gateway to apply its file. If that needs a restart, the outcome is not accepted.
pub(super) async fn reload(gateway: &mut AdminConnection) -> Result<Reload, Failure> {
    let before = gateway.report().await?;
    let query = ReloadQuery { dry_run: false, force: false, end_disputes: false, by: who() };
    let reason = match gateway.ask(&Target::of(&before.core), &query, RELOAD_TIMEOUT).await? {
        Ok(outcome) if outcome.problems.is_empty() => return Ok(Reload { before, outcome }),
        // The gateway's user may be unable to read a file that root can read. It would not start again.
        Ok(outcome) => outcome.problems.join("; "),
        Err(reason) => reason,
    };
    Err(Failure::problem(anyhow!(
        "the gateway keeps its previous configuration: {reason}: correct that, and run antiphon gateway reload"
    )))
}

fn systemctl(action: &str, unit: &str) -> Result<(), Failure> {
    let status = Command::new("systemctl").args([action, unit]).status();
    let status = status.map_err(|error| folder::failed("run", Path::new("systemctl"), &error))?;
    if status.success() {
        return Ok(());
    }
    let error = anyhow!("systemctl {action} {unit} failed: journalctl -u {unit} shows why");
    Err(Failure::problem(error))
}
