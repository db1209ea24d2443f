//! Puts a written configuration into effect.

use std::time::Duration;

use antiphon_admin::{Address, ReloadQuery, Report};
use antiphon_gateway::config::Config;
use anyhow::anyhow;

use super::super::service::{CERTIFICATES_UNIT, GATEWAY_UNIT, systemctl};
use crate::{
    Failure,
    source::{
        admin::{AdminArgs, AdminConnection, who},
        target::Target,
    },
};

const RELOAD_TIMEOUT: Duration = Duration::from_secs(15);

/// The gateway, with the new configuration.
pub(super) struct Running {
    pub(super) gateway: AdminConnection,
    /// The report before the reload, which makes a gateway forget the hosts that it has refused.
    pub(super) before_reload: Option<Report>,
}

/// Starts the gateway, or reloads a running one, and connects to it. It is restarted only if a change
/// needs that, because a region with one gateway cannot be reached meanwhile.
pub(super) async fn apply(config: &Config) -> Result<Running, Failure> {
    systemctl("enable", GATEWAY_UNIT)?;
    systemctl("start", CERTIFICATES_UNIT)?;
    if let Ok(mut gateway) = connect(config).await {
        let report = gateway.report().await?;
        if reload(&mut gateway, &Target::of(&report.core)).await? {
            return Ok(Running { gateway, before_reload: Some(report) });
        }
    }
    systemctl("restart", GATEWAY_UNIT)?;
    Ok(Running { gateway: connect(config).await?, before_reload: None })
}

async fn connect(config: &Config) -> Result<AdminConnection, Failure> {
    let socket = config.admin.socket().ok_or_else(|| {
        Failure::unanswered(anyhow!(
            "the gateway runs, but admin.listen has no socket to ask for its links: run antiphon check"
        ))
    })?;
    Box::pin(AdminArgs::default().connect_to(&Address::Unix(socket.clone()))).await
}

/// Returns true if the gateway has applied its file, and false if that needs a restart.
async fn reload(gateway: &mut AdminConnection, target: &Target) -> Result<bool, Failure> {
    let query = ReloadQuery { dry_run: false, force: false, end_disputes: false, by: who() };
    let reason = match gateway.ask(target, &query, RELOAD_TIMEOUT).await? {
        Ok(outcome) if outcome.problems.is_empty() => return Ok(outcome.accepted),
        // The gateway's user may be unable to read a file that root can read. It would not start again.
        Ok(outcome) => outcome.problems.join("; "),
        Err(reason) => reason,
    };
    Err(Failure::problem(anyhow!(
        "the gateway keeps its previous configuration: {reason}: correct that, and run antiphon gateway reload"
    )))
}
