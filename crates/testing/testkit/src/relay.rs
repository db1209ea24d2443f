//! A slow network in front of a server.

use std::time::Duration;

use antiphon_lab::ports;
pub use antiphon_lab::relay::{Direction, Relay};

/// Starts a relay to a port of this machine, which delays each direction by `delay`.
pub async fn delayed(port: u16, delay: Duration) -> Relay {
    let relay = Relay::start(ports::local(port)).await.unwrap();
    relay.set_delay(Direction::Forward, delay);
    relay.set_delay(Direction::Backward, delay);
    relay
}

/// Returns the URL of the broker behind a relay.
pub fn url(relay: &Relay) -> String {
    format!("nats://{}", relay.address())
}
