//! Questions for the list of nodes, and the answers.

pub use antiphon_nodes::{NodeCounts, NodeState, NodeView, NodesQuery, NodesView, NoticeKind};
