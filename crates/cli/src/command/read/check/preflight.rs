//! The check of a configuration before its gateway starts.

use std::{collections::BTreeMap, path::Path};

use antiphon_admin::Address;
use antiphon_gateway::preflight::{self, Preflight};

use super::brokers;
use crate::{
    check::{self, preflight::PreflightEvidence, show::Checked},
    output::summary::Detail,
    source::admin::AdminArgs,
};

/// Checks a configuration. An invalid one is not an error but a failed check, which lists
/// everything that is wrong.
pub(super) async fn look(config: &Path) -> Checked {
    let tried = Box::pin(preflight::run(config)).await;
    let who = tried.names.clone();
    let region = who.as_ref().map(|who| who.region.to_string()).unwrap_or_default();
    let monitors = tried.settings.monitors.iter();
    let places = monitors.map(|url| (region.clone(), url.clone())).collect();
    let servers = brokers::ask_all(places, tried.monitor_tls.clone()).await;
    let running = Box::pin(is_running(&tried)).await;
    let evidence = PreflightEvidence { tried, servers, running };
    Checked {
        absent: Vec::new(),
        notes: Vec::new(),
        at: evidence.tried.at,
        fabric: who.as_ref().map(|who| who.fabric.to_string()).unwrap_or_default(),
        region,
        gateway: who.map(|who| who.gateway.to_string()).unwrap_or_default(),
        preflight: true,
        detail: Detail::Whole,
        asked: BTreeMap::new(),
        pairs: Vec::new(),
        answers: check::run_preflight(&evidence),
    }
}

/// Returns true if the gateway of this configuration answers at its admin address.
async fn is_running(tried: &Preflight) -> bool {
    let taken = tried.addresses.iter().find(|place| place.setting == "admin.listen");
    let taken = taken.filter(|place| place.error.is_some());
    let Some(address) = taken.and_then(|place| place.address.parse::<Address>().ok()) else {
        return false;
    };
    let Ok(mut gateway) = AdminArgs::default().connect_to(&address).await else { return false };
    let report = gateway.report().await;
    let name = tried.names.as_ref().map(|names| &names.gateway);
    report.is_ok_and(|report| Some(&report.core.gateway) == name)
}
