//! Messages that were recorded from real, unmodified Choria programs. Each file states its origin.

use std::path::{Path, PathBuf};

use serde::Deserialize;
use serde::de::DeserializeOwned;

/// A request, and the reaction of a real node.
#[derive(Debug, Deserialize)]
pub(crate) struct Case {
    pub(crate) case: String,
    pub(crate) at_ms: u64,
    pub(crate) payload: String,
    pub(crate) replies: usize,
    pub(crate) answered: bool,
    pub(crate) body: Option<String>,
    pub(crate) federation: Option<serde_json::Value>,
    pub(crate) seen: Option<usize>,
}

/// One recorded message.
#[derive(Debug, Deserialize)]
pub(crate) struct Message {
    pub(crate) broker: String,
    pub(crate) at_ms: u64,
    pub(crate) subject: String,
    pub(crate) payload: String,
}

/// The request of Alice as `x=alice.mcollective`, which Choria's own node answers. Ours does not,
/// because with such an id Alice could avoid a policy that denies `choria=alice.mcollective`.
const OTHER_KIND: &str = "envelope: callerid other prefix";

/// The request that is published twice. Choria's own node answers both copies.
pub(crate) const TWICE: &str = "twice the same bytes";

/// Returns the cases of the table of requests, which were written by hand, as our node has to
/// decide them.
pub(crate) fn node_behaviour() -> Vec<Case> {
    #[derive(Deserialize)]
    struct File {
        cases: Vec<Case>,
    }
    let mut cases = read::<File>("node-behaviour.json").cases;
    let stricter = cases.iter_mut().find(|case| case.case == OTHER_KIND).unwrap();
    (stricter.answered, stricter.replies) = (false, 0);
    cases.iter_mut().find(|case| case.case == TWICE).unwrap().replies = 1;
    cases
}

/// Returns the messages of a recording.
pub(crate) fn messages(name: &str) -> Vec<Message> {
    #[derive(Deserialize)]
    struct File {
        messages: Vec<Message>,
    }
    read::<File>(name).messages
}

/// Returns the path of a key, certificate or token for tests.
pub(crate) fn key(name: &str) -> PathBuf {
    folder().join("keys").join(name)
}

fn read<T: DeserializeOwned>(name: &str) -> T {
    let text = std::fs::read_to_string(folder().join(name)).unwrap();
    serde_json::from_str(&text).unwrap()
}

/// Returns the folder of the recordings. Tests of other crates use this module too, so it is not at
/// a fixed place beside the manifest.
fn folder() -> PathBuf {
    let folders = Path::new(env!("CARGO_MANIFEST_DIR")).ancestors();
    let mut folders = folders.map(|folder| folder.join("crates/common/wire/tests/vectors"));
    folders.find(|folder| folder.is_dir()).expect("the recordings are in the workspace")
}
