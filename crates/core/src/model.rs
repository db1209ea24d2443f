//! Types shared by the state machine and its drivers: events, actions, frames, control messages,
//! ids, policies and snapshots.

pub(crate) mod action;
pub(crate) mod advert;
pub(crate) mod audit;
pub(crate) mod audit_names;
pub(crate) mod bucket;
pub(crate) mod config;
pub(crate) mod control;
pub(crate) mod decision;
pub(crate) mod drop_reason;
pub(crate) mod event;
pub(crate) mod expected;
pub(crate) mod expiring_map;
pub(crate) mod explanation;
pub(crate) mod frame;
pub(crate) mod hash;
pub(crate) mod hints;
pub(crate) mod id;
pub(crate) mod link;
pub(crate) mod node_event;
pub(crate) mod node_query;
pub(crate) mod now;
pub(crate) mod order;
pub mod policy;
pub(crate) mod priority;
pub(crate) mod probe;
pub(crate) mod question;
pub mod regions;
pub(crate) mod release;
pub(crate) mod return_address;
pub(crate) mod route;
pub(crate) mod snapshot;
pub(crate) mod spokes;
pub(crate) mod steady_clock;
pub(crate) mod subject_pattern;
pub(crate) mod tally;
