//! `--peer-ca`: the CA of another region, and its CRL if the same file contains it.

use std::path::{Path, PathBuf};

use antiphon_core::RegionId;
use antiphon_identity::{
    Revocation, TrustBundle, contains_private_key, inspect::Inspected, only_certificates,
};
use antiphon_text::Text;

use super::{site::show, stop};
use crate::{
    Failure,
    identity::files::issuing_cas,
    installer::folder::{self, Folder, Role},
};

/// The command that prints the file for `--peer-ca`, on a machine of that region.
pub(super) const EXPORT: &str =
    r#"cat "$(puppet config print localcacert)" "$(puppet config print hostcrl)""#;

/// The files of another region's CA: those of this command line, or the installed ones.
pub(super) struct PeerCa {
    pub(super) region: RegionId,
    pub(super) ca: PathBuf,
    pub(super) crl: Option<PathBuf>,
    pub(super) bundle: TrustBundle,
    /// True if the gateway does not have these CAs yet.
    pub(super) is_new: bool,
}

impl PeerCa {
    /// Reads and prints the CA of a region, from the `given` file or else from the folder.
    pub(super) fn read(
        region: &RegionId,
        given: Option<&Path>,
        folder: &Folder,
    ) -> Result<Self, Failure> {
        let installed = folder.file(&ca_name(region));
        let ca = std::path::absolute(given.unwrap_or(&installed))?;
        let invalid = |reason: String| wrong_file(region, &reason);
        let content = folder::read(&ca).map_err(|error| invalid(error.to_string()))?;
        if contains_private_key(&content) {
            return Err(invalid(format!("{} contains a private key", ca.display())));
        }
        let certificates =
            Inspected::from_pem(&content, &ca).map_err(|error| invalid(error.to_string()))?;
        if let Some(other) = certificates.iter().find(|certificate| !certificate.is_ca) {
            return Err(invalid(format!("{} is not a CA certificate", other.subject)));
        }
        let bundle =
            TrustBundle::from_pem(&content, &ca).map_err(|error| invalid(error.to_string()))?;
        if let Some(first) = certificates.first() {
            let value = format!("{}, SHA-256 {}", first.subject, first.leaf.fingerprint);
            show(&format!("ca of {region}"), value, &ca.display().to_string());
        }

        let is_new = std::fs::read(&installed).ok().and_then(|old| only_certificates(&old))
            != only_certificates(&content);
        let installed_crl = folder.file(&crl_name(region));
        let crl = if Text::decode(&content).content.contains("BEGIN X509 CRL") {
            if std::fs::read(&installed_crl).is_ok_and(|old| has_older_crl(&content, &old)) {
                return Err(stop(format_args!(
                    "--peer-ca {region}: {} has an older CRL than {}, and may admit revoked users \
                     again: leave the option out, or run on the Puppet Server of {region}: {EXPORT} > {}",
                    ca.display(),
                    installed_crl.display(),
                    ca_name(region)
                )));
            }
            Some(ca.clone())
        } else {
            // The same CA without its CRL must not admit the revoked users again.
            (!is_new && installed_crl.exists()).then_some(installed_crl)
        };
        Ok(Self { region: region.clone(), ca, crl, bundle, is_new })
    }

    /// Fails if the file contains the issuing CA of this machine. A common root is allowed.
    pub(super) fn require_other_than(&self, own: &Path) -> Result<(), Failure> {
        let issuers = |file| folder::read(file).map(|pem| issuing_cas(&Text::decode(&pem).content));
        let own = issuers(own)?;
        if issuers(&self.ca)?.iter().any(|issuer| own.contains(issuer)) {
            let reason = format!(
                "{} contains this region's own CA. If both regions use it, leave the option out",
                self.ca.display()
            );
            return Err(wrong_file(&self.region, &reason));
        }
        Ok(())
    }

    /// Copies the files to the folder.
    pub(super) fn install(&self, folder: &Folder) -> Result<(), Failure> {
        let certificates = only_certificates(&folder::read(&self.ca)?).unwrap_or_default();
        // The CRL is copied first, because the operator may have put the file in the place of the CA.
        match &self.crl {
            Some(crl) => {
                folder.put(&crl_name(&self.region), &folder::read(crl)?, Role::Public).map(drop)?
            }
            None => folder.remove(&crl_name(&self.region))?,
        }
        folder.put(&ca_name(&self.region), certificates.as_bytes(), Role::Ca).map(drop)
    }
}

pub(super) fn ca_name(region: &RegionId) -> String {
    format!("{region}-ca.pem")
}

pub(super) fn crl_name(region: &RegionId) -> String {
    format!("{region}-crl.pem")
}

/// Returns a name that two different CAs have. The CRL of one would block the other's certificates.
pub(super) fn shared_name<'a>(bundles: impl Iterator<Item = &'a TrustBundle>) -> Option<String> {
    let all: Vec<_> = bundles.flat_map(TrustBundle::authorities).collect();
    let shared = all.iter().find(|ca| {
        all.iter().any(|other| other.name == ca.name && other.fingerprint != ca.fingerprint)
    });
    shared.map(|ca| ca.name.to_owned())
}

/// Returns true if `installed` has a newer CRL of some CA than `given`. That happens easily, because
/// an agent of Puppet 7 downloads its CRL only once.
fn has_older_crl(given: &[u8], installed: &[u8]) -> bool {
    let given = Revocation::all_in(given);
    Revocation::all_in(installed).iter().any(|current| {
        let of_issuer = given.iter().filter(|list| list.issuer == current.issuer);
        let newest = of_issuer.map(|list| list.this_update.as_secs()).max();
        newest.is_some_and(|made| made < current.this_update.as_secs())
    })
}

fn wrong_file(region: &RegionId, reason: &str) -> Failure {
    stop(format_args!(
        "--peer-ca {region}: {reason}. To get the right file, run on the Puppet Server of {region}: {EXPORT} > {}",
        ca_name(region)
    ))
}
