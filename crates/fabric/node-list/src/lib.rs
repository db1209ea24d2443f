//! The list of a region's nodes, as a state machine without I/O. The daemon and the simulator drive it.
//!
//! Each gateway has a [`NodeList`], which learns from three sources:
//!
//! - *Readings* of the broker's monitoring ports add nodes, and miss them. A cheap *glance* at the
//!   servers' counters shows when a reading is worth its cost. Each server is read by the first gateway,
//!   by name, that has its monitor.
//! - *Copies* bring the changes in the lists of siblings, and the servers that these read. So gateways
//!   that each read only their own server of a cluster still know all nodes.
//! - *Events* show that a node stops on purpose. Any client can publish them, so they neither add nor
//!   remove a node.
//!
//! This is the only state that grows with the number of nodes. Limits: 250,000 nodes, and 30 days for
//! those that have left.

mod budget;
mod calendar;
mod cluster;
mod list;
mod node;
mod schedule;
mod view;

pub use antiphon_wire::reach::{NamesPage, NamesQuery};
pub use budget::ReadingBudget;
pub use cluster::{Reading, ServerGlance};
pub use list::{DismissError, FoundNode, NodeList, attendance_subjects};
pub use schedule::{COPY_INTERVAL, GLANCE_INTERVAL};
pub use view::{
    Ending, ListDetails, NodeCounts, NodeDetails, NodeState, NodeView, NodesQuery, NodesView,
    Notice, NoticeKind, Sight,
};

#[cfg(test)]
mod tests;
