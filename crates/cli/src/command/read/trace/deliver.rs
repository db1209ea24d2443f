//! The discovery ping for `antiphon trace --deliver`.

use std::time::Duration;

use antiphon_client::{
    connect,
    discovery::{Continue, Pong, ping},
    one_line,
};
use antiphon_wire::{Collective, Filter};
use anyhow::anyhow;
use tokio_util::sync::CancellationToken;

use crate::{
    Failure,
    command::client_source::{self, ClientSource},
    resource::trace::Delivery,
};

/// Pings one node, and waits for its answer until the client's discovery timeout expires.
pub(super) async fn deliver(
    who: &ClientSource<'_>,
    region: &str,
    collective: &str,
    identity: &str,
) -> Result<Delivery, Failure> {
    let profile = who.load(region);
    let profile =
        profile.map_err(|error| Failure::usage(anyhow!(client_source::explain(&error))))?;
    let config = &profile.config;
    let collective = Collective::try_from(collective.to_owned()).map_err(Failure::usage)?;
    let mut delivery = Delivery {
        identity: identity.to_owned(),
        brokers: config.brokers.clone(),
        timeout: config.discovery_timeout,
        took: None,
        error: None,
    };
    let timing = (config.discovery_timeout, false);
    let filter = Filter { identity: vec![identity.to_owned()], ..Filter::default() };
    let mut client = match connect(profile, CancellationToken::new()).await {
        Ok(client) => client,
        Err(error) => return Ok(Delivery { error: Some(one_line(&error)), ..delivery }),
    };
    let mut took: Option<Duration> = None;
    let asked = ping(&mut client, &collective, &filter, timing, &mut |pong| match pong {
        Pong::Answer { sender, delay, .. } if sender == identity => {
            took = Some(delay);
            Continue::No
        }
        Pong::Answer { .. } | Pong::Trouble(_) => Continue::Yes,
    })
    .await;
    client.close().await;
    delivery.took = took;
    delivery.error = asked.err().map(|error| one_line(&error));
    Ok(delivery)
}
