//! The names of this gateway, and its certificate for links, which has to agree with them.

use std::{collections::BTreeMap, str::FromStr, sync::Arc};

use antiphon_admin::regions::Unlisted;
use antiphon_config::Table;
use antiphon_core::{GatewayId, RegionId};
use antiphon_errors::with_sources;
use antiphon_identity::{
    CommonName, Credentials, IdentityError, Names, Purpose, UnixTime, UriRules, vault::VaultConfig,
};
use antiphon_wire::IdError;

use super::{Link, NamingRules, files::Files, vault::vault};

/// The names of this gateway, and the section `[identity]`. A value that is missing or
/// invalid has been reported.
pub(super) struct Identity {
    pub(super) fabric: Option<RegionId>,
    pub(super) region: Option<RegionId>,
    pub(super) gateway: Option<GatewayId>,
    pub(super) naming: NamingRules,
    pub(super) vault: Option<VaultConfig>,
}

/// Reads the names and the section `[identity]`.
pub(super) fn identity(root: &Table<'_>, link: Option<&Link>, files: &Files) -> Identity {
    let fabric = root.parsed("fabric").required().map(|FabricName(fabric)| fabric);
    let region = root.parsed("region").required();
    let configured = root.parsed("gateway").optional();
    let table = root.section("identity");
    let mut naming = NamingRules {
        names: table.get::<BTreeMap<String, Vec<String>>>("names").parse_keys().or_default(),
        common_name: table.flag("common_name").or(false),
        uris: uri_rules(&table),
    };
    if let (Some(fabric), Some(region), Some(link)) = (&fabric, &region, link) {
        naming.check_patterns(link, &table);
        naming.complete(fabric, region, link, root);
    }
    let gateway = match (&fabric, &region, link) {
        (Some(fabric), Some(region), Some(link)) => {
            match (table.keep("names", naming.to_names(fabric)), link.tls.credentials()) {
                (Some(names), Ok(loaded)) => {
                    let own =
                        LinkCertificate { credentials: &loaded.credentials, link, names: &names };
                    own.gateway_name(region, configured, root)
                }
                // Vault issues the certificate when the gateway starts.
                (Some(_), Err(_)) if table.has("vault") => configured.or_else(|| host_name(root)),
                // The error has been reported.
                (Some(_) | None, _) => None,
            }
        }
        _ => configured,
    };
    let names = fabric.as_ref().zip(region.as_ref()).zip(gateway.as_ref());
    let uri =
        names.map(|((fabric, region), gateway)| format!("antiphon://{fabric}/{region}/{gateway}"));
    let vault = table.table("vault").optional().and_then(|table| vault(&table, uri, files));
    Identity { fabric, region, gateway, naming, vault }
}

fn uri_rules(table: &Table<'_>) -> UriRules {
    let regions: Vec<RegionId> = table.each("uri_regions").or_default();
    let unnamed: Unlisted = table.get("unnamed").or(Unlisted::Allow);
    UriRules {
        regions: regions.iter().map(RegionId::to_string).collect(),
        refuses_unnamed: !unnamed.is_allowed(),
    }
}

/// The name of a fabric, which has the same form as the name of a region.
struct FabricName(RegionId);

impl FromStr for FabricName {
    type Err = IdError;

    fn from_str(text: &str) -> Result<Self, IdError> {
        text.parse().map(Self).map_err(|error| IdError { kind: "a fabric", ..error })
    }
}

/// The certificate for links, and the rules by which it names this gateway.
struct LinkCertificate<'a> {
    credentials: &'a Credentials,
    link: &'a Link,
    names: &'a Names,
}

impl LinkCertificate<'_> {
    /// Returns the gateway's name: the configured one, else the one in the certificate, else the
    /// first label of the host name. Reports a certificate that belongs to another region or
    /// gateway.
    fn gateway_name(
        &self,
        region: &RegionId,
        configured: Option<GatewayId>,
        root: &Table<'_>,
    ) -> Option<GatewayId> {
        let Self { credentials, link, names } = self;
        let identity = match credentials.trust().identify(names, credentials.certificate()) {
            Ok(identity) => identity,
            Err(error) => {
                let file = link.tls.files.certificate.display();
                let reason = format_args!("{file}: {}", with_sources(&error));
                root.problem("link.tls.certificate", reason);
                return configured;
            }
        };
        if let Err(error) = identity.require_region(region.as_str()) {
            root.problem("region", disagreement(region.as_str(), &error));
        }
        // A list replaces these names, and may be outdated until the gateway has started and linked.
        // So with a list, only `antiphon config check` applies this rule.
        if !root.has("regions")
            && let Err(error) = credentials.trust().check_uri(names, credentials.certificate())
        {
            let file = link.tls.files.certificate.display();
            root.problem("link.tls.certificate", format_args!("{file}: {error}"));
        }
        // Only this error is reported. A chain that our own bundle does not accept is allowed,
        // because during a change of CAs only the other gateways may trust our CA.
        let own = credentials.verify_member(names, UnixTime::now(), Purpose::ClientAuthentication);
        if let Err(error @ IdentityError::ForeignCa { .. }) = own {
            let reason = format_args!("would reject the gateways of our own region: our {error}");
            // A renewal may write the file of a new CA after the certificate.
            root.temporary_problem("identity.cas", reason);
        }
        match (configured, identity.gateway) {
            (Some(configured), Some(certified)) if configured.as_str() != certified => {
                let (presented, expected) = (certified, configured.to_string());
                let error = IdentityError::GatewayMismatch { presented, expected };
                root.problem("gateway", disagreement(configured.as_str(), &error));
                Some(configured)
            }
            (Some(configured), _) => Some(configured),
            (None, Some(certified)) => root.keep("link.tls.certificate", certified.parse()),
            (None, None) => host_name(root),
        }
    }
}

/// Returns the first label of the host name.
fn host_name(root: &Table<'_>) -> Option<GatewayId> {
    let host = rustix::system::uname();
    let host = host.nodename().to_string_lossy();
    let label = host.split('.').next().unwrap_or_default();
    root.keep("gateway", label.parse())
}

impl NamingRules {
    /// Reports patterns for regions without a CA of their own. Any other CA could issue such names.
    fn check_patterns(&self, link: &Link, table: &Table<'_>) {
        for (region, names) in &self.names {
            let is_bound = link.tls.files.region_cas.contains_key(region.as_str());
            if let Some(name) = names.iter().find(|name| !is_bound && name.contains('*')) {
                let reason =
                    format_args!("{name} never matches: a pattern needs identity.cas.{region}");
                table.warn("names", reason);
            }
        }
    }

    /// Adds the names that may be left out, if the gateway's own certificate has no name that
    /// identifies a region. Other configurations keep accepting only what they name.
    fn complete(&mut self, fabric: &RegionId, region: &RegionId, link: &Link, root: &Table<'_>) {
        let (Ok(names), Ok(loaded)) = (self.to_names(fabric), link.tls.credentials()) else {
            return;
        };
        let (own, cas) = (loaded.credentials, &link.tls.files.region_cas);
        let identity = own.trust().identify(&names, own.certificate());
        if !matches!(identity, Err(IdentityError::UnknownRegion { .. })) {
            return;
        }
        if root.has("regions") {
            // Once the list has our region, its names replace these.
            let hosts = names.hosts_of(own.leaf()).flatten().filter(|host| !host.contains('*'));
            self.names.entry(region.clone()).or_default().extend(hosts.cloned());
        } else if self.names.is_empty() && cas.contains_key(region.as_str()) {
            let bound = cas.keys().filter_map(|region| region.parse().ok());
            self.names = bound.map(|region| (region, vec!["*".to_owned()])).collect();
            self.uris.regions.extend(cas.keys().cloned());
            let reason = "every certificate of these CAs can act as a gateway, also those of nodes: \
                          set identity.names, unless the CAs issue only certificates of gateways";
            root.warn("identity.cas", reason);
        }
    }

    /// Returns the rules by which certificates identify members of `fabric`.
    pub fn to_names(&self, fabric: &RegionId) -> Result<Arc<Names>, antiphon_identity::NamesError> {
        let regions: BTreeMap<String, Vec<String>> =
            self.names.iter().map(|(region, names)| (region.to_string(), names.clone())).collect();
        let common_name =
            if self.common_name { CommonName::LastResort } else { CommonName::Ignored };
        let names = Names::new(fabric.as_str(), &regions, common_name)?;
        Ok(Arc::new(names.with_uri_rules(self.uris.clone())))
    }
}

fn disagreement(configured: &str, error: &IdentityError) -> String {
    format!("{configured} is configured, but the {error}")
}
