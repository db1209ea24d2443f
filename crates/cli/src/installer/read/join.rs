//! `--join`: the values that come from a signed list of regions.

use std::path::{Path, PathBuf};

use antiphon_admin::regions::{Description, ListedGateway, RegionList, denied};
use antiphon_core::{Endpoint, GatewayId, RegionId};
use antiphon_identity::key_of;
use antiphon_wire::wildcard::matches_ignoring_case;
use anyhow::anyhow;

use crate::{
    Failure,
    identity::{files, holder::Holder},
    output::{human, screen::message},
};

/// The file of a list, and its content.
pub(crate) struct Join {
    pub(crate) file: PathBuf,
    pub(crate) list: RegionList,
}

impl Join {
    /// Reads the file, and shows its fingerprint and the operators that the gateway will trust.
    pub(crate) fn read(file: PathBuf, fingerprint: Option<&str>) -> Result<Self, Failure> {
        let read = files::read_list(&file)?;
        files::compare(&file, &read.fingerprint(), fingerprint)?;
        // A saved change has the same format, and a gateway that starts from one knows no other region.
        if read.list().regions().count() < 2 {
            message(
                "the file has only one region: if it is a saved change, apply it, and join with the result of antiphon region export (warning)",
            );
        }
        for group in &read.signers {
            let (required, keys) = (group.required, human::list(&group.keys));
            message(format_args!("changes of the list need {required} of the keys {keys}"));
        }
        Ok(Self { file, list: read.list() })
    }

    /// Returns the region and the name of the listed gateway with a host name of this holder.
    pub(crate) fn find(&self, holder: &Holder) -> Option<(RegionId, GatewayId)> {
        let is_held = |host: &String| holder.names.iter().any(|it| it.eq_ignore_ascii_case(host));
        self.list.regions().find_map(|region| {
            let mut gateways = self.list.member_description(region)?.gateways.iter();
            let (gateway, _) = gateways.find(|(_, it)| it.host.as_ref().is_some_and(is_held))?;
            Some((region.clone(), gateway.clone()))
        })
    }

    /// Returns the region whose gateways include this host.
    pub(crate) fn region_of(&self, host: &str) -> Option<&RegionId> {
        self.list
            .members()
            .find(|(_, description)| has_host(description, host))
            .map(|(name, _)| name)
    }

    /// Returns the listed gateway on a host of a region.
    pub(crate) fn gateway_on(
        &self,
        region: &RegionId,
        host: &str,
    ) -> Option<(&GatewayId, &ListedGateway)> {
        let mut gateways = self.list.member_description(region)?.gateways.iter();
        gateways.find(|(_, listed)| listed.host.as_deref() == Some(host))
    }

    /// Returns the addresses of a hub's gateways.
    pub(crate) fn addresses(&self, hub: &RegionId) -> Result<Vec<Endpoint>, Failure> {
        let gateways =
            self.list.member_description(hub).into_iter().flat_map(|it| it.gateways.values());
        let addresses: Vec<_> = gateways.filter_map(|it| it.address.clone()).collect();
        if addresses.is_empty() {
            let file = self.file.display();
            return Err(Failure::usage(anyhow!("--hub: {file} has no address of region {hub}")));
        }
        Ok(addresses)
    }

    /// Returns what the list states about a gateway. Fails if other gateways would refuse it.
    pub(crate) fn require(
        &self,
        region: &RegionId,
        gateway: &GatewayId,
        certificate: &Path,
    ) -> Result<Option<&ListedGateway>, Failure> {
        let refused = |reason: String| Failure::usage(anyhow!("{}: {reason}", self.file.display()));
        let Some(description) = self.list.member_description(region) else {
            return Err(refused(format!(
                "region {region} is not a member: see antiphon region list --list FILE"
            )));
        };
        if !files::is_issued_by(certificate, &description.ca)? {
            return Err(refused(format!("no CA of {region} has issued {}", certificate.display())));
        }
        let revoked = denied(&self.list.all_revoked(region));
        if revoked.gateways.contains(gateway.as_str()) {
            return Err(refused(format!("the gateway {gateway} is revoked")));
        }
        if key_of(&files::read(certificate)?).is_ok_and(|key| revoked.keys.contains(&key)) {
            return Err(refused(format!("the key of {} is revoked", certificate.display())));
        }
        Ok(description.gateways.get(gateway))
    }
}

/// Returns true if a region's description admits certificates with this name.
pub(crate) fn has_host(description: &Description, host: &str) -> bool {
    description.host_names().any(|name| matches_ignoring_case(name, host))
}
