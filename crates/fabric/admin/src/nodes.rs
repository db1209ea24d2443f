//! Questions for the list of nodes, and the answers.

pub use antiphon_node_list::{
    Ending, NodeCounts, NodeState, NodeView, NodesQuery, NodesView, NoticeKind,
};
