//! The lines of a recording. Every later release can read them, so new fields must have defaults.
//! The golden traces in `tests/traces` have the same format.

use antiphon_core::{Action, Config, Event, Now};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::json;

/// The version of the format.
pub const FORMAT: u32 = 1;

/// A line of a recording.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Line {
    /// The first line.
    Begin(Box<Begin>),
    /// An event, and the actions that the state machine returned for it.
    Turn {
        /// The time of both clocks.
        now: Now,
        /// The event.
        event: Box<Event>,
        /// The kinds of the actions, in order.
        kinds: Vec<String>,
        /// The [`digest`] of the actions.
        digest: String,
        /// The actions themselves. They are included only in recordings that are kept as examples.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        actions: Option<Vec<Action>>,
    },
    /// The last line. It is missing if the process was killed.
    End(End),
}

/// The values from which a state machine starts.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Begin {
    /// The version of the format: [`FORMAT`].
    pub format: u32,
    /// The release that made the recording.
    pub version: String,
    /// The machine's configuration.
    pub config: Config,
    /// Its random seed.
    pub seed: u64,
    /// The time of both clocks when it was created.
    pub now: Now,
}

/// The reason why a recording ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub enum End {
    /// The process ended.
    Stopped,
    /// The recording reached its largest size.
    Full,
    /// An event was lost because the disk was too slow.
    Gap,
}

impl Begin {
    /// Creates the first line for a recording of this release.
    pub fn new(config: Config, seed: u64, now: Now) -> Self {
        let version = env!("CARGO_PKG_VERSION").to_owned();
        Self { format: FORMAT, version, config, seed, now }
    }
}

impl Line {
    /// Creates the line for one event. If `whole` is true, it includes the actions themselves.
    pub fn turn(now: Now, event: Event, actions: &[Action], whole: bool) -> Self {
        let (kinds, digest) = (kinds(actions), digest(actions));
        let actions = whole.then(|| actions.to_vec());
        Self::Turn { now, event: Box::new(event), kinds, digest, actions }
    }
}

/// Returns the kinds of the actions, in order: `Publish`, `Send`...
pub fn kinds(actions: &[Action]) -> Vec<String> {
    actions.iter().map(json::variant_name).collect()
}

/// Returns a hash of the actions in hex: FNV-1a over their JSON.
pub fn digest(actions: &[Action]) -> String {
    let text = serde_json::to_vec(actions).unwrap_or_default();
    let mix = |hash: u64, byte: &u8| (hash ^ u64::from(*byte)).wrapping_mul(0x0000_0100_0000_01b3);
    format!("{:016x}", text.iter().fold(0xcbf2_9ce4_8422_2325, mix))
}
