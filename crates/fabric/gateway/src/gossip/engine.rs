//! One running instance of chitchat.

use std::{collections::BTreeMap, net::SocketAddr, sync::Arc, time::Duration};

use bytes::Bytes;
use chitchat::{
    Chitchat, ChitchatConfig, ChitchatHandle, ChitchatId, Deserializable, FailureDetectorConfig,
    Heartbeat, NodeState, Serializable, spawn_chitchat,
};
use tokio::sync::{Mutex, Notify, mpsc};

use super::{
    GOSSIP_PERIOD, Identity, STATES_MAX,
    address::literal,
    record::{MEMBER_BYTES_MAX, RECORD},
    socket::{LinkSocket, LinkTransport, Links, MESSAGE_BYTES_MAX},
};

/// Limit for messages that wait for chitchat. Further ones are discarded, as with a full socket
/// buffer.
const INBOX_LEN_MAX: usize = 256;
/// The silence after which a member counts as dead, as a multiple of the usual interval between its
/// heartbeats. chitchat calls this value phi.
const PHI_THRESHOLD: f64 = 8.0;
/// Number of intervals between heartbeats from which the mean is calculated. It is small, so that a
/// burst of exchanges does not make a whole round look like silence.
const SAMPLES: usize = 8;
/// Longest interval that enters the mean. A member whose heartbeats all take longer counts as dead.
const INTERVAL_MAX: Duration = GOSSIP_PERIOD.saturating_mul(8);
/// Time for which a dead member is remembered. For half of it, chitchat still includes it in
/// messages. That must last several rounds, because a new member counts as dead for two of them.
const DEAD_GRACE: Duration = GOSSIP_PERIOD.saturating_mul(16);
/// Time between two starts of chitchat, because the cause of a restart may persist.
const RESTART_PAUSE: Duration = Duration::from_secs(1);
/// Limit for the keys of one member. Gateways use one, and later releases may add some.
const KEYS_MAX: usize = 8;
/// Limit for the list of all members, in bytes. It shares a message of 65,507 bytes with the newest
/// states, of which at least one must fit (chitchat 0.11.2, `process_message` in `lib.rs`). This is
/// enough for some 900 gateways.
const MEMBERS_BYTES_MAX: usize = MESSAGE_BYTES_MAX - MEMBER_BYTES_MAX - 512;
/// Size of the heartbeat and two versions, which follow each member's name and address in that
/// list.
const VERSIONS_BYTES: usize = 24;
/// A version that no correct member reaches, because it counts microseconds since 1970.
const VERSION_MAX: u64 = 1 << 62;

pub(super) struct Engine {
    handle: ChitchatHandle,
    inbox: mpsc::Sender<(SocketAddr, Bytes)>,
    handled: Arc<Notify>,
}

/// The reason why an engine has to be replaced.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub(super) enum ReplaceReason {
    /// chitchat has panicked or stopped.
    #[error("{0}")]
    Ended(String),
    /// There are more states than a fabric has members.
    #[error("more than {STATES_MAX} states: some members may be forged")]
    TooManyStates,
    /// A state has more keys or bytes than a member publishes.
    #[error("the state of a member is too large: it may be forged")]
    LargeState,
    /// Another member has raised our own state to an absurd version.
    #[error("another member raised our own state to an absurd version")]
    OwnVersion,
    /// Gossip cannot carry any more members. Older members take precedence.
    #[error(
        "the fabric has more gateways than gossip can carry, about 900: make small sites spokes"
    )]
    Full,
}

impl ReplaceReason {
    /// Returns the pause before the next start.
    pub(super) fn pause(&self) -> Duration {
        match self {
            Self::Ended(_) | Self::TooManyStates | Self::LargeState | Self::OwnVersion => {
                RESTART_PAUSE
            }
            Self::Full => DEAD_GRACE,
        }
    }
}

/// Returns true if there is room for this member beside all older ones.
fn has_room<'a>(members: impl Iterator<Item = &'a ChitchatId>, ourselves: &ChitchatId) -> bool {
    let age = |id: &'a ChitchatId| (id.generation_id, &id.node_id);
    let ours = (ourselves.generation_id, &ourselves.node_id);
    let older = members.filter(|member| age(member) <= ours);
    let bytes = older.map(|member| member.serialized_len() + VERSIONS_BYTES).sum::<usize>();
    bytes <= MEMBERS_BYTES_MAX
}

/// Checks that chitchat's states can come from correct members, and leave room for ours.
fn check_states(chitchat: &Chitchat) -> Result<(), ReplaceReason> {
    let states = chitchat.node_states();
    let is_large = |state: &NodeState| {
        let sizes =
            state.key_values_including_deleted().map(|(key, it)| key.len() + it.value.len());
        let mut sizes = sizes.enumerate();
        sizes.any(|(index, bytes)| index >= KEYS_MAX || bytes > RECORD.len() + MEMBER_BYTES_MAX)
    };
    if states.len() > STATES_MAX {
        Err(ReplaceReason::TooManyStates)
    } else if states.values().any(is_large) {
        Err(ReplaceReason::LargeState)
    } else if !has_room(states.keys(), chitchat.self_chitchat_id()) {
        Err(ReplaceReason::Full)
    } else {
        Ok(())
    }
}

impl Engine {
    pub(super) async fn start(
        identity: &Identity,
        generation: u64,
        links: Links,
    ) -> Result<Self, ReplaceReason> {
        let (inbox, receiver) = mpsc::channel(INBOX_LEN_MAX);
        let handled = Arc::new(Notify::new());
        let socket = LinkSocket { links, inbox: receiver, handled: Arc::clone(&handled) };
        let address = literal(identity.gateway.as_str());
        let config = ChitchatConfig {
            chitchat_id: ChitchatId::new(identity.gateway.as_str(), generation, address),
            cluster_id: identity.fabric.to_string(),
            gossip_interval: GOSSIP_PERIOD,
            listen_addr: address,
            // chitchat would resolve these by itself. The core dials our seeds instead.
            seed_nodes: Vec::new(),
            failure_detector_config: FailureDetectorConfig {
                phi_threshold: PHI_THRESHOLD,
                sampling_window_size: SAMPLES,
                max_interval: INTERVAL_MAX,
                initial_interval: 2 * GOSSIP_PERIOD,
                dead_node_grace_period: DEAD_GRACE,
            },
            marked_for_deletion_grace_period: DEAD_GRACE,
            catchup_callback: None,
            extra_liveness_predicate: None,
        };
        let transport = LinkTransport(Mutex::new(Some(socket)));
        let handle = spawn_chitchat(config, Vec::new(), &transport).await;
        let handle = handle.map_err(|error| ReplaceReason::Ended(error.to_string()))?;
        Ok(Self { handle, inbox, handled })
    }

    /// Passes a message to chitchat. Returns false if too many are queued.
    pub(super) fn receive(&self, from: SocketAddr, message: Bytes) -> bool {
        self.inbox.try_send((from, message)).is_ok()
    }

    /// Starts an exchange with a gateway.
    pub(super) fn exchange_with(&self, address: SocketAddr) {
        // Fails only after chitchat has ended, which `ended` reports.
        self.handle.gossip(address).unwrap_or_default();
    }

    /// Waits until chitchat may have changed its states. Cancel safe.
    pub(super) async fn handled(&self) {
        self.handled.notified().await;
    }

    /// Publishes our record if it is new, or if another member has changed our state.
    ///
    /// Version and heartbeat follow the time `now`, in microseconds since 1970, so that they exceed
    /// those of an earlier process of the same generation.
    pub(super) async fn publish(&self, record: &str, now: u64) -> Result<(), ReplaceReason> {
        let now = now.min(VERSION_MAX);
        let mutate = |chitchat: &mut Chitchat| {
            check_states(chitchat)?;
            let ours = chitchat.self_node_state();
            let version = ours.max_version();
            if version > VERSION_MAX {
                return Err(ReplaceReason::OwnVersion);
            }
            // chitchat has no other way to create a heartbeat.
            if let Ok(heartbeat) = Heartbeat::deserialize(&mut now.to_le_bytes().as_slice()) {
                ours.try_set_heartbeat(heartbeat);
            }
            let is_newest = ours.get_versioned(RECORD).is_some_and(|it| it.version == version);
            if record.is_empty() || (is_newest && ours.get(RECORD) == Some(record)) {
                return Ok(());
            }
            ours.set_max_version(version.max(now));
            // An unchanged value would keep its version.
            ours.set(RECORD, "");
            ours.set(RECORD, record);
            Ok(())
        };
        self.handle.with_chitchat(mutate).await
    }

    /// Reads the states of all members. chitchat's liveness is not used: it changes only once in a
    /// round, and the links know better.
    pub(super) async fn read<T>(
        &self,
        mut read: impl FnMut(&BTreeMap<ChitchatId, NodeState>) -> T,
    ) -> T {
        self.handle.with_chitchat(|chitchat| read(chitchat.node_states())).await
    }

    /// Returns a future that waits until chitchat has ended.
    pub(super) fn ended(&self) -> impl Future<Output = ReplaceReason> + use<> {
        let watcher = self.handle.termination_watcher();
        async move {
            ReplaceReason::Ended(match watcher.await {
                Ok(()) => "chitchat stopped".to_owned(),
                Err(error) => error.to_string(),
            })
        }
    }
}

impl Drop for Engine {
    fn drop(&mut self) {
        self.handle.abort();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn gossip_holds_900_gateways_and_rejects_newer_ones() {
        let member = |number: u64| {
            let name = format!("eu-{number}");
            ChitchatId::new(name.as_str(), number, literal(&name))
        };
        let members: Vec<_> = (0..1_200).map(member).collect();
        let admitted = members.iter().filter(|member| has_room(members.iter(), member));
        let newest = admitted.map(|member| member.generation_id).max().unwrap();
        assert!((880..920).contains(&newest), "{newest}");
        assert!(has_room(members.iter(), &members[0]), "the oldest member stays");
    }
}
