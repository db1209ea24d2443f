//! The client's own region. Replies from this region have no gateway header.

use std::collections::BTreeSet;

use antiphon_wire::reach::Intent;

use super::ConnectArgs;
use crate::config::tasks::TaskSettings;
use crate::config::{Config, ConfigError};
use crate::connection::client::Client;
use crate::environment::Environment;
use crate::gateways::{Audience, Finding, about_last_request};
use crate::text::is_plain_name;

/// The name of the region if neither the configuration nor a gateway names it.
pub(super) const LOCAL: &str = "local";

/// Returns the name of the client's own region: the configured one, otherwise the one that its gateways
/// report, otherwise `local`. The client must have sent a request.
pub(super) async fn name(configured: Option<&str>, client: &mut Client) -> String {
    match configured {
        Some(region) => region.to_owned(),
        None => of_gateways(client).await.unwrap_or_else(|| LOCAL.to_owned()),
    }
}

/// Returns the region of the gateways on the client's broker. The client must have sent a request.
pub(super) async fn of_gateways(client: &mut Client) -> Option<String> {
    // If all nodes were named and have answered, the command has had no reason to ask yet.
    if !client.has_asked_gateways && client.last_sent.is_some() {
        client.has_asked_gateways = true;
        let no_region = Audience::InRegions(BTreeSet::new());
        let finding = about_last_request(client, Intent::default(), no_region).await;
        if let Ok(Finding::Judged(judgement)) = finding {
            client.gateway_region = judgement.own_region().map(str::to_owned);
        }
    }
    // Answers are not signed, and playbooks pass the name to programs.
    client.gateway_region.clone().filter(|region| is_plain_name(region))
}

impl ConnectArgs {
    /// Returns the client's own region, if an option or the configuration names it.
    pub(super) fn configured_region(
        &self,
        config: &Config,
        environment: &Environment,
    ) -> Result<Option<String>, ConfigError> {
        match self.region.as_ref().filter(|_| self.lab.is_some()) {
            Some(region) => Ok(Some(region.clone())),
            None => Ok(TaskSettings::of(config, environment)?.region),
        }
    }
}
