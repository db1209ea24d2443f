//! Turns the table of topics into types.

use serde::{Serialize, de::DeserializeOwned};

use super::Topic;
use crate::Reply;

/// The query of a topic.
pub trait Question: Serialize + DeserializeOwned + Send + Sync + 'static {
    /// The topic.
    const TOPIC: Topic;
    /// The answer of the gateway.
    type Reply: Reply;
}

/// The key of `[admin.answer]` that lists the other regions that get answers on a topic.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Audience {
    Report,
    Requests,
    Explain,
    Nodes,
    Audit,
    /// No key: only the gateways of the same region may ask.
    Siblings,
    /// No key: the answer shows only adverts, links, orders or the list of regions, which all gateways know.
    Fabric,
}

macro_rules! topics {
    ($(
        $(#[$doc:meta])*
        $topic:ident($query:ty) -> $reply:ty {
            name: $name:literal, right: $right:ident, audience: $audience:ident, paged: $paged:literal
        }
    )*) => {
        /// A topic on which gateways answer.
        #[derive(Clone, Copy, Debug, PartialEq, Eq)]
        pub enum Topic { $($(#[$doc])* $topic,)* }

        /// The query of any topic, as a gateway receives it.
        #[derive(Debug)]
        pub enum AnyQuestion { $($(#[$doc])* $topic($query),)* }

        $(impl Question for $query {
            const TOPIC: Topic = Topic::$topic;
            type Reply = $reply;
        })*

        impl Topic {
            /// All topics of this release.
            pub const ALL: &[Self] = &[$(Self::$topic),*];

            /// Returns its name between gateways.
            pub const fn as_str(self) -> &'static str {
                match self { $(Self::$topic => $name,)* }
            }

            /// Returns the topic with this name, or `None` if this release does not know it.
            pub fn named(name: &str) -> Option<Self> {
                Self::ALL.iter().copied().find(|topic| topic.as_str() == name)
            }

            /// Returns the right that an operator needs to ask.
            pub const fn right(self) -> Right {
                match self { $(Self::$topic => Right::$right,)* }
            }

            /// Returns the other regions that get an answer.
            pub const fn audience(self) -> Audience {
                match self { $(Self::$topic => Audience::$audience,)* }
            }

            /// Returns true if commands ask for many pages in a row, and the gateway's loop only
            /// passes the questions on. Such questions have no limit on their rate.
            pub const fn is_paged(self) -> bool {
                match self { $(Self::$topic => $paged,)* }
            }

            /// Parses a query on this topic.
            pub fn read(self, body: &[u8]) -> serde_json::Result<AnyQuestion> {
                match self { $(Self::$topic => table::read(body).map(AnyQuestion::$topic),)* }
            }
        }
    };
}
pub(super) use topics;

pub(super) fn read<Q: Question>(body: &[u8]) -> serde_json::Result<Q> {
    // Only a query without parameters can be read from `null`. Its body is ignored, because commands of
    // 0.11.0 send an object with their release.
    serde_json::from_slice(b"null").or_else(|_| serde_json::from_slice(body))
}
