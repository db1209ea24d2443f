//! Describes the regions that a gateway's configuration trusts, for `antiphon region init --config`.

use std::{
    collections::BTreeSet,
    path::{Path, PathBuf},
};

use antiphon_admin::{
    Address,
    regions::{Description, ListedGateway, Request},
};
use antiphon_core::{Endpoint, MemberView, RegionId};
use antiphon_gateway::config::{self, Config};
use anyhow::anyhow;

use super::files;
use crate::{Failure, command::runtime, output::screen::message, source::admin::AdminArgs};

/// Returns a request for each region that the configuration names, or that its gateway knows.
pub(super) fn requests(file: &Path, admin: &AdminArgs) -> Result<Vec<Request>, Failure> {
    let config = config::check(file).map_err(|problems| Failure::usage(anyhow!("{problems}")))?;
    let members = members(&config, admin).unwrap_or_else(|failure| {
        message(format_args!(
            "{failure}\nThe list gets no addresses, and only the regions that the file names \
             (warning)"
        ));
        Vec::new()
    });
    let trust = &config.link.tls.files;
    if !trust.crl.is_empty() {
        message(
            "[link] tls.crl stays in force only at the gateways that name it. For all others, run \
             antiphon region revoke REGION --crl FILE (warning)",
        );
    }
    let mut regions: BTreeSet<RegionId> = config.naming.names.keys().cloned().collect();
    regions.extend(trust.region_cas.keys().filter_map(|region| region.parse().ok()));
    regions.extend(members.iter().map(|member| member.region.clone()));
    regions.insert(config.region.clone());
    let request = |region: RegionId| {
        let description = describe(&config, &region, &members)?;
        Ok(Request { fabric: config.fabric.clone(), region, description })
    };
    regions.into_iter().map(request).collect()
}

/// Returns the gateways whose signed adverts the configuration's gateway holds.
fn members(config: &Config, admin: &AdminArgs) -> Result<Vec<MemberView>, Failure> {
    let address = match config.admin.socket().filter(|_| !admin.is_named()) {
        Some(path) => Address::Unix(path.clone()),
        None => admin.address()?,
    };
    let asking = async { admin.connect_to(&address).await?.report().await };
    let mut core = runtime()?.block_on(asking)?.core;
    if (&core.fabric, &core.region) != (&config.fabric, &config.region) {
        return Err(Failure::usage(anyhow!("{address} is not a gateway of {}", config.region)));
    }
    core.gateways.retain(|member| member.state.is_some());
    Ok(core.gateways)
}

fn describe(
    config: &Config,
    region: &RegionId,
    members: &[MemberView],
) -> Result<Description, Failure> {
    let trust = &config.link.tls.files;
    let names = config.naming.names.get(region).into_iter().flatten();
    let ca = match trust.region_cas.get(region.as_str()) {
        Some(file) => files::read_cas(file)?,
        None => unbound_cas(config, region)?,
    };
    // This gateway needs no entry for a region with its own CA, but the gateways of a third one do.
    let callers = callers_ca(config, region).map(|file| files::read_cas(file)).transpose()?;
    let mut description = Description {
        callers_ca: Some(callers.unwrap_or_else(|| ca.clone())),
        ca,
        names: names.map(|name| name.to_ascii_lowercase()).collect(),
        ..Description::default()
    };
    for member in members.iter().filter(|member| member.region == *region) {
        // A gateway reports no address for itself.
        let (address, reach) = if member.gateway == config.gateway {
            (Some(config.link.advertise.clone()), config.reach)
        } else {
            (member.endpoint.parse::<Endpoint>().ok(), member.reach)
        };
        let host = address.as_ref().map(|address| address.host().to_ascii_lowercase());
        let listed = ListedGateway {
            host: host.and_then(|host| description.names.take(&host)),
            address: address.filter(|_| reach.is_all()),
        };
        description.gateways.insert(member.gateway.clone(), listed);
    }
    Ok(description)
}

/// Returns the CAs for a region that `[identity] cas` does not name: those of `[link] tls.ca` that
/// are not bound to another region.
fn unbound_cas(config: &Config, region: &RegionId) -> Result<String, Failure> {
    let trust = &config.link.tls.files;
    let bound = trust.region_cas.values().map(|file| files::read_cas(file));
    let bound = bound.collect::<Result<String, _>>()?;
    let all = files::read_cas(&trust.ca)?;
    let unbound: String =
        all.split_inclusive(files::PEM_END).filter(|ca| !bound.contains(ca)).collect();
    match files::issuing_cas(&unbound).len() {
        0 => Err(files::invalid(&trust.ca, format_args!("has no CA for region {region}"))),
        1 => Ok(unbound),
        count => {
            message(format_args!(
                "{region} gets {count} CAs of [link] tls.ca, which can all act in its name: later, \
                 run antiphon region update {region} --ca FILE (warning)"
            ));
            Ok(unbound)
        }
    }
}

/// Returns the file with the CAs of a region's callers, if the configuration names one.
fn callers_ca<'a>(config: &'a Config, region: &RegionId) -> Option<&'a PathBuf> {
    let vouch = config.vouch.as_ref().map(|vouching| vouching.settings());
    if *region == config.region {
        let of_nodes = vouch.and_then(|vouch| vouch.tls.as_ref());
        let of_broker = config.broker.tls.as_ref().map(|tls| &tls.files);
        return of_nodes.or(of_broker).map(|files| &files.ca);
    }
    let entries = vouch?.callers.iter().filter(|entry| entry.from.contains(region));
    entries.filter_map(|entry| entry.trust.ca.as_ref()).next()
}
