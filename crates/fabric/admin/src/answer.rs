//! Replies of gateways, and their usual envelope.

use std::time::Duration;

use antiphon_core::{GatewayId, RegionId};
use serde::{Deserialize, Serialize, de::DeserializeOwned};

use crate::Report;

/// The reply to a [`Question`](crate::Question). It may come from a hostile region, so commands
/// check these values first.
pub trait Reply: Serialize + DeserializeOwned + Send + 'static {
    /// Returns the gateway that the reply names as its author, and its region.
    fn origin(&self) -> Option<(&GatewayId, &RegionId)> {
        None
    }

    /// Returns the number of gateways or regions in the reply, whichever is greater.
    fn members(&self) -> usize {
        0
    }
}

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

impl<T: Serialize + DeserializeOwned + Send + 'static> Reply for Answer<T> {
    fn origin(&self) -> Option<(&GatewayId, &RegionId)> {
        Some((&self.gateway, &self.region))
    }
}

impl Reply for Report {
    fn origin(&self) -> Option<(&GatewayId, &RegionId)> {
        Some((&self.core.gateway, &self.core.region))
    }

    fn members(&self) -> usize {
        self.core.gateways.len().max(self.core.regions.len())
    }
}
