//! The envelope of an answer.

use std::time::Duration;

use antiphon_core::{GatewayId, RegionId};
use serde::{Deserialize, Serialize};

/// An answer, with its time and the gateway that gave it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Answer<T> {
    /// Kind and version of the answer.
    pub schema: String,
    /// Time of the answer, since 1970-01-01 UTC.
    pub at: Duration,
    /// The fabric.
    pub fabric: RegionId,
    /// The region of the gateway that answers.
    pub region: RegionId,
    /// The gateway that answers.
    pub gateway: GatewayId,
    /// The answer itself.
    #[serde(rename = "said")]
    pub content: T,
}

impl<T> Answer<T> {
    /// Replaces the content.
    pub fn map<U>(self, replace: impl FnOnce(T) -> U) -> Answer<U> {
        let Self { schema, at, fabric, region, gateway, content } = self;
        Answer { schema, at, fabric, region, gateway, content: replace(content) }
    }
}

/// Schema of a page of the list of nodes.
pub const NODES_SCHEMA: &str = "antiphon.nodes-page.v1";

/// Schema of the records of requests.
pub const RECORDS_SCHEMA: &str = "antiphon.records.v1";

/// Schema of the changes of nodes.
pub const NODE_CHANGES_SCHEMA: &str = "antiphon.node-changes.v1";

/// Schema of an explanation.
pub const EXPLANATION_SCHEMA: &str = "antiphon.explanation.v1";
