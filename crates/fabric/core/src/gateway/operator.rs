//! Answers for operators: the state of this gateway, explanations, traces, and questions to other
//! gateways.

pub(crate) mod explain;
mod involved;
pub(crate) mod node_changes;
pub(crate) mod probes;
pub(crate) mod questions;
mod traces;
pub(crate) mod view;
