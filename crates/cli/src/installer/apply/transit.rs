//! Gives a new gateway the setting for transit that its running siblings have.
//!
//! Only a linked gateway can ask them, so it starts with the default. That opens no route against
//! their will, because a region carries transit only if all its gateways agree.

use std::time::{Duration, Instant};

use antiphon_admin::{DialCause, ReportQuery};
use antiphon_gateway::config::{self, Config};
use tokio::time::sleep;

use super::service;
use crate::{
    Failure,
    installer::{
        AGAIN,
        document::set_in,
        folder::{self, Role},
        links::{self, POLL},
        plan::{Plan, Run},
    },
    output::screen::message,
    source::{admin::AdminConnection, siblings},
};

/// The file that contains the default, until siblings or the operator have decided.
const PENDING: &str = "transit.pending";
/// The time for a gateway to find a running sibling through its peers.
const FIND_TIMEOUT: Duration = Duration::from_secs(20);
const ANSWER_TIMEOUT: Duration = Duration::from_secs(3);

/// Notes whether the setting is still the default of the first run.
pub(super) fn note_default(plan: &Plan<'_>, config: &Config) -> Result<(), Failure> {
    let setting = format!("{}\n", config.transit);
    if plan.run == Run::First {
        plan.folder.put(PENDING, setting.as_bytes(), Role::Public)?;
    }
    if plan.orders_transit || plan.folder.differs(PENDING, setting.as_bytes(), Role::Public) {
        plan.folder.remove(PENDING)?;
    }
    Ok(())
}

/// Replaces a pending default by the setting of the siblings.
pub(super) async fn follow_siblings(
    plan: &Plan<'_>,
    config: &mut Config,
    gateway: &mut AdminConnection,
) -> Result<(), Failure> {
    let folder = plan.folder;
    if !folder.file(PENDING).exists() {
        return Ok(());
    }
    let probed = links::probe(config, plan.siblings.clone()).await;
    let accepts_us = probed.iter().any(Option::is_none);
    let rejects_us =
        probed.iter().flatten().any(|failure| failure.cause == DialCause::OurNameRejected);
    match ask(gateway, if accepts_us { FIND_TIMEOUT } else { Duration::ZERO }).await? {
        Some(allow) if allow != config.transit => {
            let mut document = plan.document.clone();
            set_in(&mut document, "transit", "allow", &toml_edit::value(allow));
            folder.edit(folder::CONFIG, &document.to_string())?;
            message(format_args!(
                "\nAs at the running siblings:\n  transit.allow: {} -> {allow}",
                config.transit
            ));
            *config = config::check(&config.file).map_err(Failure::usage)?;
            Box::pin(service::reload(gateway)).await?;
        }
        None if accepts_us || rejects_us => {
            message(format_args!(
                "\nThe siblings are not linked yet. If they have another setting for transit, take it \
                 over once they are: {AGAIN}"
            ));
            return Ok(());
        }
        Some(_) | None => {}
    }
    folder.remove(PENDING)
}

/// Returns true if all siblings that answer allow transit; `None` if none answers in time.
async fn ask(gateway: &mut AdminConnection, patience: Duration) -> Result<Option<bool>, Failure> {
    let start = Instant::now();
    loop {
        let own = gateway.report().await?;
        let mut allow = None;
        for sibling in siblings(&own) {
            if let Ok(report) = gateway.ask(&sibling, &ReportQuery, ANSWER_TIMEOUT).await? {
                allow = Some(allow.unwrap_or(true) && report.daemon.settings.transit);
            }
        }
        let has_link = own.core.links.iter().any(|link| link.state.is_up());
        if allow.is_some() || !has_link || start.elapsed() >= patience {
            return Ok(allow);
        }
        sleep(POLL).await;
    }
}
