//! Descriptions of regions from options and certificates, and `antiphon region request`.

use std::{
    path::{Path, PathBuf},
    str::FromStr,
};

use antiphon_admin::regions::{Description, ListedGateway, Request, bundle, mixed_names_warning};
use antiphon_core::{Endpoint, GatewayId, RegionId};
use antiphon_errors::with_sources;
use antiphon_identity::{inspect::Inspected, only_certificates};
use anyhow::anyhow;

use super::files::{self, invalid};
use crate::{
    Exit, Failure,
    identity::holder::{Holder, LINK_PORT, check_dialable},
    installer::BrokerCluster,
    output::screen::{message, print},
};

/// The arguments of `antiphon region request`.
#[derive(Clone, Debug, clap::Args)]
pub struct RequestArgs {
    /// The name of the fabric [default: from a URI in the certificates; without --certificate, choria]
    #[arg(long, value_name = "NAME")]
    fabric: Option<RegionId>,
    /// The name of the new region [default: from a URI in the certificates]
    #[arg(long, value_name = "NAME")]
    region: Option<RegionId>,
    #[command(flatten)]
    facts: Facts,
}

/// The options that describe a region, or the changed part of it.
#[derive(Clone, Debug, clap::Args)]
pub(super) struct Facts {
    /// The CAs of the region's gateways (PEM). They also apply to its callers, unless the list has
    /// separate CAs for them
    #[arg(long, value_name = "FILE")]
    ca: Option<PathBuf>,
    /// The CAs of the region's callers (PEM)
    #[arg(long, value_name = "FILE")]
    callers_ca: Option<PathBuf>,
    /// Do not let other regions vouch for this region's callers
    #[arg(long, conflicts_with = "callers_ca")]
    no_callers: bool,
    /// The certificate of a gateway (PEM), which supplies its name and host; may be repeated
    #[arg(long, value_name = "FILE")]
    certificate: Vec<PathBuf>,
    /// The name and address of a gateway, if no certificate supplies them; may be repeated
    #[arg(long = "gateway", value_name = "NAME=HOST[:PORT]")]
    gateways: Vec<Named>,
    /// Declare that other regions cannot open connections to these gateways
    #[arg(long)]
    behind_firewall: bool,
    /// Also accept certificates with this DNS name as gateways; * matches any characters
    #[arg(long, value_name = "DNS")]
    name: Vec<String>,
}

/// A gateway with its address.
#[derive(Clone, Debug)]
struct Named {
    gateway: GatewayId,
    address: Endpoint,
}

impl FromStr for Named {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let (gateway, address) = text.split_once('=').ok_or("expected NAME=HOST[:PORT]")?;
        let address = address.parse::<Endpoint>().or_else(|error| at_host(address).ok_or(error));
        Ok(Self {
            gateway: gateway.parse::<GatewayId>().map_err(|error| error.to_string())?,
            address: address.map_err(|error| error.to_string())?,
        })
    }
}

fn at_host(host: &str) -> Option<Endpoint> {
    format!("{host}:{LINK_PORT}").parse().ok()
}

/// Returns the name of the gateway on a host, unless the operator gives another.
pub(super) fn default_name(host: &str) -> Option<GatewayId> {
    host.split('.').next()?.parse().ok()
}

/// Adds the CAs through which a gateway's certificate leads to those of its region, unless its issuer
/// is one of the region's issuing CAs.
fn add_issuers(file: &Path, description: &mut Description) -> Result<(), Failure> {
    let chain = Inspected::from_file(file).map_err(Failure::usage)?;
    let chain: Vec<_> = chain.into_iter().map(|it| it.certificate).collect();
    let presented = only_certificates(&files::read(file)?).unwrap_or_default();
    let above = presented.split_once(files::PEM_END).unwrap_or_default().1;
    let (Some(listed), Some(all)) =
        (bundle(&description.ca), bundle(&(description.ca.clone() + above)))
    else {
        return Ok(());
    };
    let lineage = all.lineage(&chain);
    let is_listed = |ca: &_| listed.authorities().any(|listed| listed.fingerprint == *ca);
    let issuing = files::issuing_cas(&description.ca);
    let direct = lineage.cas().first().filter(|ca| !issuing.contains(ca));
    let wanted: Vec<_> =
        lineage.cas().iter().take_while(|ca| !is_listed(ca)).chain(direct).collect();
    for (ca, pem) in all.authorities().zip(all.pems()) {
        if wanted.contains(&&ca.fingerprint) && !description.issuers.contains(&pem) {
            description.issuers += &pem;
        }
    }
    Ok(())
}

/// Returns those of a description's issuers that are still below its CAs.
fn remaining_issuers(Description { ca, issuers, .. }: &Description) -> String {
    let (Some(listed), Some(issuers), Some(all)) =
        (bundle(ca), bundle(issuers), bundle(&format!("{ca}{issuers}")))
    else {
        return String::new();
    };
    let pems = issuers.authorities().zip(issuers.pems());
    pems.filter(|(ca, _)| listed.accepts(&all.lineage_below(ca.fingerprint)))
        .map(|(_, pem)| pem)
        .collect()
}

pub(super) fn request(args: &RequestArgs) -> Result<Exit, Failure> {
    let mut holder = Holder::default();
    if let Some(first) = args.facts.certificate.first() {
        holder = Holder::read(first)?;
    }
    let missing = |flag| {
        Failure::usage(anyhow!(
            "add {flag}: no certificate has an antiphon:// URI that supplies it"
        ))
    };
    let mut facts = args.facts.clone();
    let mut cluster = None;
    if facts.certificate.is_empty() {
        holder.fabric = BrokerCluster::default_fabric();
        cluster = Some(BrokerCluster::of_this_machine()?);
    }
    let mut request = Request {
        fabric: args.fabric.clone().or(holder.fabric).ok_or_else(|| missing("--fabric"))?,
        region: args.region.clone().or(holder.region).ok_or_else(|| missing("--region"))?,
        description: Description { callers_ca: Some(String::new()), ..Description::default() },
    };
    if facts.ca.is_none() {
        facts.ca = Some(match &cluster {
            Some(cluster) => cluster.ca().to_owned(),
            None => BrokerCluster::of_this_machine()?.ca().to_owned(),
        });
    }
    facts.apply_cas(&mut request.description)?;
    if let Some(cluster) = &cluster {
        facts.add_cluster(cluster, &mut request)?;
    }
    facts.apply_gateways(&mut request)?;
    if request.description.gateways.is_empty() {
        let text = "the certificate names no single gateway: add --gateway NAME=HOST for each";
        return Err(Failure::usage(anyhow!(text)));
    }
    let text = request.to_text();
    Request::parse(&text).map_err(|error| Failure::usage(anyhow!(with_sources(&error))))?;
    message(format_args!("fingerprint of the request: {}", request.fingerprint()));
    print(&text)?;
    Ok(Exit::Good)
}

impl Facts {
    /// Changes the description in a request as the options state.
    pub(super) fn apply(&self, request: &mut Request) -> Result<(), Failure> {
        self.apply_cas(&mut request.description)?;
        self.apply_gateways(request)
    }

    fn apply_gateways(&self, request: &mut Request) -> Result<(), Failure> {
        request.description.names.extend(self.name.iter().map(|name| name.to_ascii_lowercase()));
        for named in &self.gateways {
            check_dialable("--gateway", &named.address)?;
        }
        let mut certified = Vec::new();
        for file in &self.certificate {
            let found = self.certified(file, request)?;
            add_issuers(file, &mut request.description)?;
            let Some((gateway, listed)) = found else { continue };
            if certified.contains(&gateway) {
                let advice = "name one of them with --gateway NAME=HOST";
                return Err(invalid(file, format_args!("two gateways are {gateway}: {advice}")));
            }
            certified.push(gateway.clone());
            request.description.gateways.insert(gateway, listed);
        }
        let description = &mut request.description;
        let has_hosts = description.gateways.values().any(|listed| listed.host.is_some());
        for Named { gateway, address } in &self.gateways {
            if has_hosts && !description.gateways.contains_key(gateway) {
                let advice = "add its --certificate, because this region's have no antiphon:// URI";
                return Err(Failure::usage(anyhow!("--gateway {gateway}: {advice}")));
            }
            let listed = description.gateways.entry(gateway.clone()).or_default();
            listed.address = (!self.behind_firewall).then(|| address.clone());
        }
        if let Some(warning) = mixed_names_warning(&request.region, description) {
            message(format_args!("{warning} (warning)"));
        }
        Ok(())
    }

    /// Adds a gateway for each broker of this machine's cluster, named as the installer names it.
    fn add_cluster(&self, cluster: &BrokerCluster, request: &mut Request) -> Result<(), Failure> {
        let Request { region, description, .. } = request;
        let certificate = cluster.certificate();
        if !files::is_issued_by(certificate, &description.ca)? {
            return Err(invalid(
                certificate,
                format_args!("no CA of region {region} has issued it"),
            ));
        }
        add_issuers(certificate, description)?;
        let hosts = cluster.hosts();
        for host in &hosts {
            let is_only = hosts.len() == 1 && self.gateways.len() == 1;
            let named = self.gateways.iter().find(|named| is_only || named.address.host() == *host);
            let gateway = match named {
                Some(named) => named.gateway.clone(),
                None => cluster.gateway_name(region, host)?,
            };
            let address = if self.behind_firewall { None } else { at_host(host) };
            let listed = ListedGateway { address, host: Some((*host).to_owned()) };
            description.gateways.insert(gateway, listed);
        }
        description.names.extend(cluster.name_of_own_certificate());
        Ok(())
    }

    fn apply_cas(&self, description: &mut Description) -> Result<(), Failure> {
        if let Some(file) = &self.ca {
            let ca = files::read_cas(file)?;
            if description.callers_ca.as_ref() == Some(&description.ca) {
                description.callers_ca = Some(ca.clone());
            }
            description.ca = ca;
            description.issuers = remaining_issuers(description);
        }
        if self.no_callers || self.callers_ca.is_some() {
            description.callers_ca = self.callers_ca.as_deref().map(files::read_cas).transpose()?;
        }
        Ok(())
    }

    /// Returns the gateway that holds a certificate, or `None` if the region's gateways share it.
    fn certified(
        &self,
        file: &Path,
        request: &Request,
    ) -> Result<Option<(GatewayId, ListedGateway)>, Failure> {
        let Request { fabric, region, description } = request;
        let holder = Holder::read(file)?;
        if !files::is_issued_by(file, &description.ca)? {
            return Err(invalid(file, format_args!("no CA of region {region} has issued it")));
        }
        let host = holder.host();
        let (gateway, certified_host) = match (&holder.fabric, &holder.region) {
            (Some(of), Some(within)) if (of, within) != (fabric, region) => {
                let reason = format_args!("is for {of}/{within}, expected {fabric}/{region}");
                return Err(invalid(file, reason));
            }
            (_, Some(_)) => (holder.gateway.clone(), None),
            (_, None) => {
                let no_name = || invalid(file, "has no antiphon:// URI, and no DNS name");
                let host = host.clone().ok_or_else(no_name)?;
                let taken = || invalid(file, "its gateway needs a name: add --gateway NAME=HOST");
                (Some(self.name_of(&host, request).ok_or_else(taken)?), Some(host))
            }
        };
        let Some(gateway) = gateway else { return Ok(None) };
        let address = host.as_deref().and_then(at_host).filter(|_| !self.behind_firewall);
        let is_named = self.gateways.iter().any(|named| named.gateway == gateway);
        if address.is_none() && !is_named && !self.behind_firewall {
            let advice = format_args!("has no host name: add --gateway {gateway}=HOST:PORT");
            return Err(invalid(file, advice));
        }
        Ok(Some((gateway, ListedGateway { address, host: certified_host })))
    }

    /// Returns the name of the gateway on a host: that of the option with this host or of the only
    /// one, that in the list, or the first part of the host name. If another host of the region has
    /// that, the region is put in front.
    fn name_of(
        &self,
        host: &str,
        Request { region, description, .. }: &Request,
    ) -> Option<GatewayId> {
        let only = match (self.gateways.as_slice(), self.certificate.len()) {
            ([only], 1) => Some(only),
            _ => None,
        };
        let named = self.gateways.iter().find(|named| named.address.host() == host).or(only);
        let mut listed = description.gateways.iter();
        let listed = listed.find(|(_, listed)| listed.host.as_deref() == Some(host));
        let known = named.map(|named| &named.gateway).or(listed.map(|(gateway, _)| gateway));
        known.cloned().or_else(|| {
            let short = default_name(host)?;
            let long = format!("{region}-{short}").parse().ok();
            let is_free = |name: &GatewayId| {
                description.gateways.get(name).is_none_or(|listed| listed.host.is_none())
            };
            [short].into_iter().chain(long).find(is_free)
        })
    }
}
