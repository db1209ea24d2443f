//! The broker cluster of this machine as the installer detects it, for `antiphon region request`.

use std::{collections::BTreeSet, path::Path};

use antiphon_core::{GatewayId, RegionId};
use antiphon_identity::puppet_ca::GATEWAY_SUFFIX;

use super::{
    notes::Notes,
    read::{
        choria::{Choria, has_broker_file},
        peering::{FABRIC_DEFAULT, gateway_name},
        site::Site,
    },
    record::{Certnames, Options},
    stop,
};
use crate::{Failure, output::screen::message};

/// The values from Choria's and Puppet's files.
pub(crate) struct BrokerCluster(Site);

impl BrokerCluster {
    /// Reads the files, and asks the other brokers for the names in their certificates.
    pub(crate) fn of_this_machine() -> Result<Self, Failure> {
        if !has_broker_file() {
            return Err(stop(
                "give --ca and --certificate, or run the command as root on a machine with Choria's broker",
            ));
        }
        let options = Options::default();
        let known = Certnames::new();
        let mut notes = Notes::default();
        let finding = Site::find(Choria::read(&options)?, &options, &known, &mut notes);
        // The installer's advice names options that this command does not have.
        let site = crate::runtime::runtime()?.block_on(Box::pin(finding)).map_err(|failure| {
            stop(format_args!(
                "{failure}\nFor this command, give --ca, and --certificate for each broker instead"
            ))
        })?;
        notes.warnings.iter().for_each(message);
        Ok(Self(site))
    }

    pub(crate) fn default_fabric() -> Option<RegionId> {
        FABRIC_DEFAULT.parse().ok()
    }

    pub(crate) fn ca(&self) -> &Path {
        &self.0.sources.ca
    }

    /// Returns the certificate of this machine's broker.
    pub(crate) fn certificate(&self) -> &Path {
        &self.0.sources.certificate
    }

    pub(crate) fn hosts(&self) -> BTreeSet<&str> {
        self.0.hosts()
    }

    pub(crate) fn gateway_name(&self, region: &RegionId, host: &str) -> Result<GatewayId, Failure> {
        gateway_name(region, host, &self.0)
    }

    /// Returns the name of the certificate that the installer will request on a Puppet Server.
    pub(crate) fn name_of_own_certificate(&self) -> Option<String> {
        let Site { host, has_signing_key, .. } = &self.0;
        if *has_signing_key { Some(format!("{host}{GATEWAY_SUFFIX}")) } else { None }
    }
}
