//! `antiphon topology` for programs.

use schemars::JsonSchema;
use serde::Serialize;

use super::document::Header;
use crate::{
    drawing::{Link, Region, Topology},
    source::{absence::AbsentRegion, archive::Silent},
};

/// The topology of the fabric, as known to the gateways that were asked.
#[derive(Debug, Serialize, JsonSchema)]
#[serde(tag = "schema", rename = "antiphon.topology.v1")]
pub struct Document<'a> {
    #[serde(flatten)]
    header: Header<'a>,
    /// Ordered by name. Sites that are away are only in `absent`.
    regions: &'a [Region],
    /// Ordered by the names of their gateways.
    links: &'a [Link],
    /// The gateways that did not answer. Left out if there are none.
    #[serde(skip_serializing_if = "<[_]>::is_empty")]
    #[schemars(extend("$comment" = "since 0.2.0"))]
    pub(crate) silent: &'a [Silent],
    /// The regions that are away, lost or have never joined. Left out if there are none.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    #[schemars(extend("$comment" = "since 0.3.0"))]
    pub(crate) absent: Vec<AbsentRegion>,
}

/// Returns the topology for programs.
#[must_use]
pub fn document<'a>(header: Header<'a>, topology: &'a Topology) -> Document<'a> {
    Document {
        header,
        regions: &topology.regions,
        links: &topology.links,
        silent: &[],
        absent: Vec::new(),
    }
}
