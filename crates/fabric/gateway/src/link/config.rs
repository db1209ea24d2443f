//! Limits and timeouts of links.

use std::{collections::BTreeMap, time::Duration};

use antiphon_core::{CONNECT_TIMEOUT, Endpoint, GatewayId, Limits, Periods, SETUP_MAX};

use super::{dial_limit::DialLimit, proxy::LinkProxy};

/// Limits and timeouts of links. [`LinkConfig::new`] derives them from those of the core.
#[derive(Clone, Debug)]
pub struct LinkConfig {
    /// Addresses at which to dial these gateways, instead of those that they advertise (NAT,
    /// relays).
    pub dial: BTreeMap<GatewayId, Endpoint>,
    /// The advertised addresses that may be dialled; `None`: all.
    pub dial_only: Option<DialLimit>,
    /// The proxy through which gateways of other regions are dialled; `None`: directly.
    pub proxy: Option<LinkProxy>,
    /// Shortest interval between two `Heard` events of one connection.
    pub heard_period: Duration,
    /// Time limit from the first packet until the link is up. A setup that makes no progress ends
    /// earlier: see [`antiphon_core::setup_stall`].
    pub setup_timeout: Duration,
    /// Time limit for one address of an endpoint to answer.
    pub connect_timeout: Duration,
    /// Time limit for a closing link to write its control messages, and for the peer to close too.
    pub close_grace: Duration,
    /// Limit for incoming connections that have not sent a valid hello. Further ones wait in the
    /// kernel, for at most a second if the others are silent.
    pub setups_max: usize,
    /// Limit for incoming control connections that wait for their data connection. Further ones are
    /// rejected.
    pub pending_max: usize,
    /// Limit for the frames in one batch.
    pub batch_frames_max: usize,
    /// Limit for the size of one batch, in bytes. A single larger frame is sent alone.
    pub batch_bytes_max: usize,
    /// Limit for the size of one message, in bytes. A larger one ends the link.
    pub message_bytes_max: usize,
    /// Limit for the frames and pings that wait for one link's data connection.
    pub data_queue_max: usize,
    /// Limit for the messages that wait for one link's control connection.
    pub control_queue_max: usize,
    /// Limit for the messages that wait for a control connection when gossip is added. Beyond it,
    /// gossip is dropped.
    pub gossip_queue_max: usize,
    /// Limit for the frames of all links that wait for the shell.
    pub data_events_max: usize,
    /// Limit for the content of these frames, in bytes. A single larger frame waits alone. Peers
    /// that respect their credit stay far below it.
    pub data_events_bytes_max: usize,
    /// Limit for the other events of all links that wait for the shell.
    pub control_events_max: usize,
}

impl LinkConfig {
    /// Returns the defaults, with queues that hold everything that the core may have sent.
    pub fn new(limits: &Limits, periods: &Periods) -> Self {
        /// Smallest weight of a frame; see `Frame::weight`.
        const FRAME_WEIGHT_MIN: u64 = 256;
        /// Size of identities, subjects and headers besides the payload: 4096 names of 255 bytes,
        /// and a reserve.
        const OVERHEAD: u64 = 4 << 20;
        /// Size of the largest control message: 64 adverts, each with 4096 collectives of 64 bytes.
        const CONTROL_BYTES_MAX: u64 = 24 << 20;
        /// Number of pings and pongs, including those that a peer's clock may add.
        const PINGS: u64 = 1024;
        let outstanding = limits.retention_bytes_max.max(limits.window_bytes);
        Self {
            dial: BTreeMap::new(),
            dial_only: None,
            proxy: None,
            heard_period: periods.ping,
            setup_timeout: SETUP_MAX,
            connect_timeout: CONNECT_TIMEOUT,
            close_grace: Duration::from_secs(2),
            setups_max: 256,
            pending_max: 1024,
            batch_frames_max: 256,
            batch_bytes_max: 1 << 20,
            message_bytes_max: to_usize(
                limits.frame_bytes_max.saturating_add(OVERHEAD).max(CONTROL_BYTES_MAX),
            ),
            data_queue_max: to_usize(outstanding / FRAME_WEIGHT_MIN + PINGS),
            control_queue_max: 8192,
            gossip_queue_max: 128,
            data_events_max: 1024,
            data_events_bytes_max: 64 << 20,
            control_events_max: 4096,
        }
    }

    /// Returns the limit for the address of a gateway, unless the operator has set that address.
    pub(super) fn limit_for(&self, gateway: &GatewayId) -> Option<&DialLimit> {
        self.dial_only.as_ref().filter(|_| !self.dial.contains_key(gateway))
    }
}

/// Converts a limit to `usize`. Lowers it if the machine's address space is smaller.
fn to_usize(bound: u64) -> usize {
    usize::try_from(bound).unwrap_or(usize::MAX >> 3)
}
