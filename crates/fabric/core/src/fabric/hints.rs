//! Hints: compact summaries of which nodes, agents and services are in which region.
//!
//! A client that addresses one node publishes on a subject with the node's name, which does not say
//! where the node is. Without hints, every region would get that request. Exchanging full lists of
//! names would make each gateway's memory grow with the whole fleet. So each region advertises a
//! *filter* of its node names (Choria's *identities*), with about ten bits for each. Like a Bloom
//! filter, it always matches its members, and matches fewer than one in a hundred other names.
//!
//! For example, a client in `eu` addresses `web7.us`. The filter of `us` matches, and that of `ap`
//! does not, so only `us` gets the request.
//!
//! Hints can be outdated, and a filter can match by chance. Three rules keep such errors from losing
//! a request:
//!
//! - Hints rule a region out only if they are *complete*, which means that a gateway there has
//!   recently read the subscriptions of all its servers. A *reading* is one such poll of the
//!   broker's monitoring endpoints. After a broker's restart, nodes take a while to reconnect, and
//!   readings do not count as complete until then ([`settling`]).
//! - If no region lists the node, all regions get the request, because the node may be newer than
//!   their hints (`gateway/message/prune.rs`).
//! - If the filter of `us` matched by chance, its receipt reports that it lacks the node. The
//!   request then goes to the regions that were left out (`gateway/message/fallback.rs`).
//!
//! A request can still miss a connected node in two cases. If that receipt is lost, there is no
//! second attempt, and the request is in doubt. And if a node has moved from `us` to `ap` without a
//! startup event, `us` confirms the node until its next reading. In both cases, the request's record
//! names the regions that hints ruled out.
//!
//! [`local`] has the exact hints of our own region, and [`layout`] divides them into adverts.
//! [`store`] has the advertised hints of all gateways. [`duplicates`] uses them to find node names
//! that exist in two regions.

mod duplicates;
mod layout;
mod local;
mod settling;
mod store;

pub(crate) use self::{
    duplicates::{DuplicateFinder, DuplicateIdentity, Proof, Suspect},
    layout::{Advertised, Layout},
    local::LocalHints,
    settling::{IdentityCountsAroundPoll, SettlingPollSchedule},
    store::{AssembledCollectiveHints, GatewayHints, HintStore},
};
