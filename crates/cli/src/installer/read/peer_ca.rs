//! `--peer-ca`: the CA of another region, and its CRL if the same file contains it.

use std::{
    env, fs,
    path::{Path, PathBuf},
};

use antiphon_core::RegionId;
use antiphon_identity::{
    Date, Revocation, TrustBundle, contains_private_key, inspect::Inspected, only_certificates,
};
use antiphon_text::Text;
use tempfile::{NamedTempFile, TempPath};

use crate::{
    Failure,
    identity::files::issuing_cas,
    installer::{
        folder::{self, FileCopy, Folder, Role, ca_name, crl_name},
        notes::Notes,
        record::Record,
        retired, stop,
    },
};

/// The command that prints the file for `--peer-ca`, on a machine of that region.
pub(crate) const EXPORT: &str =
    r#"cat "$(puppet config print localcacert)" "$(puppet config print hostcrl)""#;

/// The files of another region's CA: those of this command line, or the installed ones.
pub(crate) struct PeerCa {
    pub(crate) region: RegionId,
    /// The file that was read.
    file: PathBuf,
    certificates: TempPath,
    /// The CRLs of that file, and the installed ones that they do not replace.
    pub(crate) crl: Option<TempPath>,
    /// True if the file contains a CRL.
    pub(crate) brings_crl: bool,
    /// The names of the issuing CAs that have no CRL.
    pub(crate) uncovered: Vec<String>,
    pub(crate) bundle: TrustBundle,
    /// True if the gateway does not have these CAs yet.
    pub(crate) is_new: bool,
}

impl PeerCa {
    /// Reads the CA of a region, from the `given` file or else from the folder.
    pub(crate) fn read(
        region: &RegionId,
        given: Option<&Path>,
        folder: &Folder,
        previous: Option<&Record>,
        notes: &mut Notes,
    ) -> Result<Self, Failure> {
        let installed = folder.file(&ca_name(region));
        let ca = std::path::absolute(given.unwrap_or(&installed))?;
        let invalid = |reason: String| wrong_file(region, &reason);
        let content = folder::read(&ca).map_err(|error| invalid(error.to_string()))?;
        let text = with_separate_sections(&content);
        let content = text.as_bytes();
        if contains_private_key(content) {
            return Err(invalid(format!("{} contains a private key", ca.display())));
        }
        let certificates =
            Inspected::from_pem(content, &ca).map_err(|error| invalid(error.to_string()))?;
        if let Some(other) = certificates.iter().find(|certificate| !certificate.is_ca) {
            return Err(invalid(format!("{} is not a CA certificate", other.subject)));
        }
        let bundle =
            TrustBundle::from_pem(content, &ca).map_err(|error| invalid(error.to_string()))?;
        let only = only_certificates(content);
        let is_new = only_certificates(&folder.read_or_empty(&ca_name(region))?) != only;
        if let Some(first) = certificates.first().filter(|_| is_new) {
            let (subject, fingerprint) = (&first.subject, &first.leaf.fingerprint);
            notes.detail(format_args!("CA of {region}: {subject}, SHA-256 {fingerprint}"));
        }

        // CAs that stay have their newest CRLs in the region's own file. Comparing with other regions
        // too would make a repeated command fail, once one of them has a newer CRL of a common root.
        let stays = !is_new && previous.is_some_and(|last| last.options.own_cas.contains(region));
        let known = if stays { Vec::new() } else { retired::known_crls(folder)? };
        let crls = bundle
            .update_crls(&text, &retired::installed_crls(folder, region.as_str())?, &known)
            .map_err(|error| invalid(format!("{} {error}", ca.display())))?;
        if crls.given.is_empty() {
            require_readable_crl(region, folder)?;
        }
        if given.is_some() {
            note_crls(region, &crls.given, &ca, notes);
            note_crls(region, &crls.kept, &folder.file(&crl_name(region)), notes);
        }
        Ok(Self {
            region: region.clone(),
            file: ca,
            is_new,
            certificates: stage(&only.unwrap_or_default())?,
            crl: (!crls.pem.is_empty()).then(|| stage(&crls.pem)).transpose()?,
            brings_crl: !crls.given.is_empty(),
            uncovered: crls.uncovered,
            bundle,
        })
    }

    /// Fails if the file contains the issuing CA of this machine. A common root is allowed.
    pub(crate) fn require_other_than(&self, own: &Path) -> Result<(), Failure> {
        let issuers =
            |file: &Path| folder::read(file).map(|pem| issuing_cas(&Text::decode(&pem).content));
        let own = issuers(own)?;
        if issuers(&self.certificates)?.iter().any(|issuer| own.contains(issuer)) {
            let reason = format!(
                "{} contains this region's own CA. If both regions use it, leave the option out",
                self.file.display()
            );
            return Err(wrong_file(&self.region, &reason));
        }
        Ok(())
    }

    /// Returns the files to copy. The CRL is the first, so that no CA is trusted without it.
    pub(crate) fn files(&self) -> impl Iterator<Item = FileCopy> {
        let crl = self.crl.iter().map(|crl| FileCopy::new(&crl_name(&self.region), crl, Role::Crl));
        crl.chain([FileCopy::new(&ca_name(&self.region), &self.certificates, Role::Ca)])
    }
}

/// Fails if a region's installed CRL is damaged, because the gateway would be configured without it.
fn require_readable_crl(region: &RegionId, folder: &Folder) -> Result<(), Failure> {
    let file = folder.file(&crl_name(region));
    if file.exists() && Revocation::all_in(&folder::read(&file)?).is_empty() {
        let reason = format!(
            "the installed CRL {} is damaged: give this option with a file that has the CA and its CRL",
            file.display()
        );
        return Err(wrong_file(region, &reason));
    }
    Ok(())
}

/// Returns a name that two different CAs have. The CRL of one would block the other's certificates.
pub(crate) fn shared_name<'a>(bundles: impl Iterator<Item = &'a TrustBundle>) -> Option<String> {
    let all: Vec<_> = bundles.flat_map(TrustBundle::authorities).collect();
    let shared = all.iter().find(|ca| {
        all.iter().any(|other| other.name == ca.name && other.fingerprint != ca.fingerprint)
    });
    shared.map(|ca| ca.name.to_owned())
}

/// Returns a text with a line break between the sections that `cat` has joined without one.
fn with_separate_sections(content: &[u8]) -> String {
    Text::decode(content).content.replace("-----BEGIN ", "\n-----BEGIN ")
}

fn note_crls(region: &RegionId, lists: &[Revocation], source: &Path, notes: &mut Notes) {
    for Revocation { issuer, revoked, this_update, .. } in lists {
        let value = format!("{issuer}, made {}, {revoked} revoked", Date(*this_update));
        notes.detail(format_args!("CRL of {region}: {value} ({})", source.display()));
    }
}

/// Writes a temporary file, with which the configuration is checked before anything is installed.
fn stage(content: &str) -> Result<TempPath, Failure> {
    let staged = NamedTempFile::new().and_then(|file| fs::write(&file, content).map(|()| file));
    let staged = staged.map_err(|error| folder::failed("write to", &env::temp_dir(), &error))?;
    Ok(staged.into_temp_path())
}

fn wrong_file(region: &RegionId, reason: &str) -> Failure {
    stop(format_args!(
        "--peer-ca {region}: {reason}. To get the right file, run on the Puppet Server of {region}: {EXPORT} > {}",
        ca_name(region)
    ))
}
