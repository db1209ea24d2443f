//! Inspection of certificates: their content, and whether a gateway would accept them.

pub(crate) mod files;
pub(crate) mod holder;
mod show;

use std::{path::Path, time::Duration};

use antiphon_identity::{
    CredentialsError, IdentityError, Names, PeerIdentity, Purpose, TrustBundle, UnixTime,
    inspect::Inspected,
};
use schemars::JsonSchema;
use serde::Serialize;

pub use show::{Document, document, tables};

/// The rules for judging certificates.
#[derive(Clone, Debug, Default)]
pub struct Rules {
    /// The names that identify regions. If `None`, only a URI in the certificate does.
    pub names: Option<Names>,
    /// The trusted CAs, and the revoked certificates. If `None`, the chain is not verified.
    pub trust: Option<TrustBundle>,
    /// The uses that the certificate must permit.
    pub purposes: Vec<Purpose>,
    /// The region that the certificate must identify.
    pub region: Option<String>,
    /// The gateway that the certificate must permit.
    pub gateway: Option<String>,
}

/// The part of a certificate that identifies the region.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub enum Rule {
    /// A URI `antiphon://fabric/region`, with or without a gateway.
    Uri,
    /// A DNS name that the configuration assigns to the region.
    DnsName,
    /// The Common Name, which is used only if nothing else identifies the region.
    CommonName,
}

/// The result of inspecting a file of certificates. The first certificate is the holder's.
#[derive(Clone, Debug)]
pub struct InspectedFile {
    /// The name of the file, for output.
    pub file: String,
    /// The time of the inspection, since 1970-01-01 UTC.
    pub at: Duration,
    /// The holder's certificate, followed by the certificates that are presented with it.
    pub certificates: Vec<Inspected>,
    /// The fabric, the member that the certificate identifies, and the rule that applied. `None` if
    /// it identifies no member.
    pub member: Option<(String, PeerIdentity, Rule)>,
    /// True if the chain leads to a trusted CA. `None` if no CA was given.
    pub trusted: Option<bool>,
    /// The reasons why a gateway would reject the certificate, one in each line. Empty if it would
    /// accept it.
    pub refusals: Vec<String>,
}

impl InspectedFile {
    /// Reads a file and judges its certificates.
    pub fn at(file: &Path, rules: &Rules, at: Duration) -> Result<Self, CredentialsError> {
        let certificates = Inspected::from_file(file)?;
        let mut inspected = Self {
            file: file.display().to_string(),
            at,
            certificates,
            member: None,
            trusted: None,
            refusals: Vec::new(),
        };
        inspected.look_at_names(rules);
        inspected.look_at_chain(rules);
        Ok(inspected)
    }

    fn look_at_names(&mut self, rules: &Rules) {
        let Some(names) = rules.names.clone().or_else(|| self.own_names()) else { return };
        let Some(first) = self.certificates.first() else { return };
        let identity = match &rules.trust {
            Some(trust) => trust.identify(&names, &first.certificate),
            None => names.identify_leaf(&first.leaf),
        };
        match identity {
            Err(error) => self.refusals.push(error.to_string()),
            Ok(identity) => {
                let wrong = [
                    rules.region.as_deref().map(|region| identity.require_region(region)),
                    rules.gateway.as_deref().map(|gateway| identity.require_gateway(gateway)),
                ];
                let wrong = wrong.into_iter().flatten().filter_map(Result::err);
                self.refusals.extend(wrong.map(|error| error.to_string()));
                let rule = rule(&names, first);
                self.member = Some((names.fabric().to_owned(), identity, rule));
            }
        }
    }

    /// Returns the names for the fabric in the certificate's URI. They are used if no fabric was
    /// given.
    fn own_names(&self) -> Option<Names> {
        let uris = &self.certificates.first()?.leaf.uris;
        let fabric = uris.iter().find_map(|uri| uri.strip_prefix("antiphon://")?.split('/').next());
        Names::new(fabric?, &[].into(), antiphon_identity::CommonName::Ignored).ok()
    }

    fn look_at_chain(&mut self, rules: &Rules) {
        let (Some(trust), Some((first, rest))) = (&rules.trust, self.certificates.split_first())
        else {
            return;
        };
        let rest: Vec<_> = rest.iter().map(|certificate| certificate.certificate.clone()).collect();
        let now = UnixTime::since_unix_epoch(self.at);
        let refused = |purpose: &Purpose| -> Option<IdentityError> {
            let leaf = &first.certificate;
            match &rules.names {
                Some(names) if self.member.is_some() => {
                    trust.verify_member(names, (leaf, &rest), now, *purpose).err()
                }
                // The certificate identifies no gateway, but its chain may have faults of its own.
                Some(_) | None => trust.verify(leaf, &rest, now, *purpose).err(),
            }
        };
        let mut reasons: Vec<_> =
            rules.purposes.iter().filter_map(refused).map(|error| error.to_string()).collect();
        reasons.dedup();
        self.trusted = Some(reasons.is_empty());
        self.refusals.extend(reasons);
    }
}

/// Returns the rule by which the certificate identifies its region. A URI takes precedence over DNS
/// names, and those over the Common Name: see [`Names`].
fn rule(names: &Names, certificate: &Inspected) -> Rule {
    let mut leaf = certificate.leaf.clone();
    // Only a pattern identifies it then.
    if names.identify_leaf(&leaf).is_err() && !leaf.dns_names.is_empty() {
        return Rule::DnsName;
    }
    leaf.common_names.clear();
    if names.identify_leaf(&leaf).is_err() {
        return Rule::CommonName;
    }
    leaf.dns_names.clear();
    if names.identify_leaf(&leaf).is_err() { Rule::DnsName } else { Rule::Uri }
}
