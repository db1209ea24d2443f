//! Questions for the list of nodes, and the answers.

pub use antiphon_node_list::{NodeCounts, NodeState, NodeView, NodesQuery, NodesView, NoticeKind};
