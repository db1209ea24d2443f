//! Conversions of questions between regions about nodes that both regions may have.

use antiphon_core::{IdentityHash, NODE_NAME_BYTES_MAX, NodeQuery, QUERIED_NODES_MAX, QueriedNode};

use crate::{
    FieldError,
    field::{each, name, small_number, text},
    v1,
};

impl From<&NodeQuery> for v1::RollCall {
    fn from(query: &NodeQuery) -> Self {
        let node = |node: &QueriedNode| v1::Called {
            identity: node.identity.0,
            name: node.name.clone(),
            held: node.held,
        };
        Self {
            from: query.from.to_string(),
            to: query.to.to_string(),
            limit: query.limit.into(),
            collective: query.collective.to_string(),
            nodes: query.nodes.iter().map(node).collect(),
        }
    }
}

impl TryFrom<v1::RollCall> for NodeQuery {
    type Error = FieldError;

    fn try_from(message: v1::RollCall) -> Result<Self, FieldError> {
        let node = |node: v1::Called| -> Result<QueriedNode, FieldError> {
            Ok(QueriedNode {
                identity: IdentityHash(node.identity),
                name: text("nodes.name", node.name, NODE_NAME_BYTES_MAX)?,
                held: node.held,
            })
        };
        Ok(Self {
            from: name("from", &message.from)?,
            to: name("to", &message.to)?,
            limit: small_number("limit", message.limit)?,
            collective: name("collective", &message.collective)?,
            nodes: each("nodes", message.nodes, QUERIED_NODES_MAX, node)?,
        })
    }
}
