//! Listed regions that have gateways with host names, and others with URIs.

use antiphon_core::{RegionId, regions::Description};

/// Returns a warning if the hosts that an entry names shut out one of its own gateways.
#[must_use]
pub fn mixed_names_warning(region: &RegionId, description: &Description) -> Option<String> {
    let gateways = &description.gateways;
    let (gateway, _) = gateways.iter().find(|(_, listed)| listed.host.is_none())?;
    let has_hosts = gateways.values().any(|listed| listed.host.is_some());
    // One of the further names may be that of this gateway.
    (has_hosts && description.names.is_empty()).then(|| {
        format!(
            "region {region} names its gateways by host, so a URI admits {gateway} only where \
             [identity] uri_regions has {region}"
        )
    })
}
