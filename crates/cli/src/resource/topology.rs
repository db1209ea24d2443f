//! `antiphon topology` for programs.

use schemars::JsonSchema;
use serde::Serialize;

use super::document::Header;
use crate::{
    drawing::{Link, Region, Topology},
    source::archive::Silent,
};

/// The topology of the fabric, as known to the gateways that were asked.
#[derive(Debug, Serialize, JsonSchema)]
#[serde(tag = "schema", rename = "antiphon.topology.v1")]
pub struct Document<'a> {
    #[serde(flatten)]
    header: Header<'a>,
    /// Ordered by name.
    regions: &'a [Region],
    /// Ordered by the names of their gateways.
    links: &'a [Link],
    /// The gateways that did not answer. Left out if there are none.
    #[serde(skip_serializing_if = "<[_]>::is_empty")]
    #[schemars(extend("$comment" = "since 0.2.0"))]
    pub(crate) silent: &'a [Silent],
}

/// Returns the topology for programs.
#[must_use]
pub fn document<'a>(header: Header<'a>, topology: &'a Topology) -> Document<'a> {
    Document { header, regions: &topology.regions, links: &topology.links, silent: &[] }
}
