//! The values of a gateway on a machine that runs Choria's broker.

use std::net::SocketAddr;

use antiphon_core::{Endpoint, GatewayId, RegionId};
use antiphon_identity::TrustBundle;
use toml_edit::DocumentMut;

use super::{
    choria::Choria,
    join::Join,
    listen,
    peer_ca::{self, PeerCa},
    site::Site,
    teams,
};
use crate::{
    Failure,
    identity::holder::{LINK_PORT, check_dialable},
    installer::{
        Args, args, document,
        folder::Folder,
        notes::Notes,
        record::{Options, Record},
        removal::Removal,
        stop,
    },
};

/// The name of the fabric. It is constant, because the regions share nothing to derive one from.
pub(crate) const FABRIC_DEFAULT: &str = "choria";

/// The values from Choria's and Puppet's files, and from the options of this run and of earlier ones.
pub(crate) struct Peering {
    pub(crate) region: RegionId,
    pub(crate) gateway: GatewayId,
    pub(crate) advertise: Endpoint,
    pub(crate) listen: SocketAddr,
    pub(crate) options: Options,
    /// True if an option or an edit of the configuration has set `separate_teams`.
    pub(crate) has_separate_teams: bool,
    pub(crate) site: Site,
    pub(crate) peer_cas: Vec<PeerCa>,
    pub(crate) removal: Removal,
    /// The record of the last run, unless this one starts afresh.
    pub(crate) previous: Option<Record>,
}

impl Peering {
    /// Finds all values. `installed` is the installation that this run changes.
    pub(crate) async fn read(
        args: &Args,
        folder: &Folder,
        installed: Option<(Record, &DocumentMut)>,
        join: Option<&Join>,
        notes: &mut Notes,
    ) -> Result<Self, Failure> {
        let removal = match &installed {
            Some((last, document)) => Removal::find(args, last, document)?,
            None if args.peers.remove.is_empty() => Removal::default(),
            None => {
                return Err(stop(
                    "--remove changes an installed gateway, and cannot be used with --force",
                ));
            }
        };
        let is_set_by_hand =
            installed.as_ref().is_some_and(|(_, document)| teams::are_separate(document));
        let previous = installed.map(|(last, _)| last);
        let named_region = region(args, previous.as_ref())?;
        if named_region.is_none() && join.is_none() {
            return Err(stop("missing: --region NAME, a name of your choice for this data centre"));
        }
        let mut options = previous.as_ref().map(|last| last.options.clone()).unwrap_or_default();
        options.remove(&removal);
        options.apply(args)?;
        named_region.iter().try_for_each(|region| options.check_peers(region))?;

        let choria = Choria::read(&options)?;
        if previous.is_none() && options.servers.is_none() {
            choria.require_no_obstacle()?;
        }
        let known = previous.as_ref().map(|last| last.certnames.clone()).unwrap_or_default();
        let site = Box::pin(Site::find(choria, &options, &known, notes)).await?;
        require_other_hosts(&site, &options, &removal)?;
        let listed_region = join.and_then(|join| join.region_of(&site.host)).cloned();
        let region = named_region.or(listed_region).ok_or_else(|| {
            stop(format_args!(
                "--join: no member of the list has the host {}: add it with antiphon region update \
                 REGION --certificate {}, and export the list again",
                site.host,
                site.sources.certificate.display()
            ))
        })?;
        if let (Some(join), None) = (join, &previous) {
            follow_list(&mut options, join, &region, &site.host);
        }

        // The name stays when siblings come and go, because the gateway's state is stored under it.
        let named = options.gateway.as_ref().or(previous.as_ref().map(|last| &last.gateway));
        let gateway =
            named.cloned().map_or_else(|| gateway_name(&region, &site.host, &site), Ok)?;
        let advertise = match options.advertise.clone() {
            Some(address) => address,
            None => args::address(&site.host, LINK_PORT).map_err(stop)?,
        };
        check_dialable("--advertise", &advertise)?;
        let last_listen = previous.as_ref().and_then(|last| last_listen(last, &advertise));
        let listen = match last_listen {
            // Another answer of the name server must not restart a gateway that works.
            Some(address) if args.advertise.is_none() => address,
            Some(_) | None => listen::address(&advertise).await,
        };
        let mut peering = Self {
            region,
            gateway,
            advertise,
            listen,
            has_separate_teams: options.separate_teams || is_set_by_hand,
            options,
            site,
            peer_cas: Vec::new(),
            removal,
            previous,
        };
        peering.note_names(notes);
        peering.read_peer_cas(args, folder, notes)?;
        Ok(peering)
    }

    /// Returns true if this run adds the gateway, or changes the CA of its region.
    pub(crate) fn is_new(&self, region: &RegionId, gateway: &Endpoint) -> bool {
        let known = self.previous.as_ref().and_then(|last| last.options.peers.get(region));
        !known.is_some_and(|known| known.contains(gateway))
            || self.peer_cas.iter().any(|peer| peer.region == *region && peer.is_new)
    }

    pub(crate) fn fabric(&self) -> &str {
        self.options.fabric.as_ref().map_or(FABRIC_DEFAULT, RegionId::as_str)
    }

    /// Returns the gateway's own region, and then its peers.
    pub(crate) fn regions(&self) -> impl Iterator<Item = &RegionId> {
        [&self.region].into_iter().chain(self.options.peers.keys())
    }

    /// Returns the siblings and the hosts of all peers, each with its region.
    pub(crate) fn other_hosts(&self) -> impl Iterator<Item = (&RegionId, &str)> {
        let siblings = self.site.siblings.iter().map(|host| (&self.region, host.as_str()));
        siblings.chain(self.options.gateways().map(|(region, gateway)| (region, gateway.host())))
    }

    /// Returns the siblings' addresses for links, on the assumption that they use this gateway's port.
    pub(crate) fn sibling_addresses(&self) -> Vec<Endpoint> {
        let hosts = self.site.siblings.iter();
        hosts.filter_map(|host| args::address(host, self.advertise.port()).ok()).collect()
    }

    /// Returns the gateways to dial. Siblings find each other through other regions, if there are any.
    pub(crate) fn seeds(&self) -> Vec<Endpoint> {
        if self.options.peers.is_empty() {
            return self.sibling_addresses();
        }
        self.options.gateways().map(|(_, gateway)| gateway.clone()).collect()
    }

    /// Returns the state for the next run.
    pub(crate) fn record(&self) -> Record {
        Record {
            region: self.region.clone(),
            gateway: self.gateway.clone(),
            generated: self.generated(),
            options: self.options.clone(),
            certnames: self.site.certnames.clone(),
        }
    }

    fn note_names(&self, notes: &mut Notes) {
        let Options { fabric, gateway, advertise, .. } = &self.options;
        notes.value(
            "fabric",
            self.fabric(),
            if fabric.is_some() { "--fabric" } else { "the default" },
        );
        notes.value(
            "gateway",
            &self.gateway,
            if gateway.is_some() { "--gateway" } else { "region and host" },
        );
        notes.value(
            "advertise",
            &self.advertise,
            if advertise.is_some() { "--advertise" } else { "the host" },
        );
    }

    fn read_peer_cas(
        &mut self,
        args: &Args,
        folder: &Folder,
        notes: &mut Notes,
    ) -> Result<(), Failure> {
        for region in &self.options.own_cas {
            let given = args.peers.peer_ca.iter().rfind(|(named, _)| named == region);
            let given = given.map(|(_, file)| file.as_path());
            let peer = PeerCa::read(region, given, folder, self.previous.as_ref(), notes)?;
            peer.require_other_than(&self.site.sources.ca)?;
            self.peer_cas.push(peer);
        }
        let own = TrustBundle::from_file(&self.site.sources.ca).map_err(Failure::usage)?;
        let bundles = self.peer_cas.iter().map(|peer| &peer.bundle).chain([&own]);
        if let Some(name) = peer_ca::shared_name(bundles)
            && !self.link_crls().is_empty()
        {
            return Err(stop(format_args!(
                "two CAs are named {name}, so the CRL of one would block the gateways of the other: \
                 add --no-crl in all regions. Links then accept revoked certificates of the named hosts"
            )));
        }
        Ok(())
    }
}

/// Fails if `--peer` names a host of this cluster, or `--remove` this machine.
fn require_other_hosts(site: &Site, options: &Options, removal: &Removal) -> Result<(), Failure> {
    if removal.hosts.contains(&site.host) {
        return Err(stop(format_args!(
            "--remove {}: this is the gateway's own host: run the command on the other brokers, and \
             here systemctl disable --now antiphon-gateway",
            site.host
        )));
    }
    match options.gateways().find(|(_, peer)| site.hosts().contains(peer.host())) {
        Some((peer, own)) => Err(stop(format_args!(
            "--peer {peer}: {} is a broker of this cluster: name this data centre with --region, \
             and the brokers of the other one with --peer",
            own.host()
        ))),
        None => Ok(()),
    }
}

/// Takes the names and the address of a new gateway from the list, unless options give them.
fn follow_list(options: &mut Options, join: &Join, region: &RegionId, host: &str) {
    options.fabric.get_or_insert_with(|| join.list.fabric_name().clone());
    if let Some((gateway, listed)) = join.gateway_on(region, host) {
        options.gateway.get_or_insert_with(|| gateway.clone());
        options.advertise = options.advertise.take().or_else(|| listed.address.clone());
    }
}

/// Returns the region that an option or the last run has named.
fn region(args: &Args, previous: Option<&Record>) -> Result<Option<RegionId>, Failure> {
    match (args.region.as_ref(), previous.map(|last| &last.region)) {
        (Some(given), Some(installed)) if given != installed => Err(stop(format_args!(
            "--region {given}: this machine is a gateway of {installed}: to start again without the \
             earlier options and edits, add --force"
        ))),
        (given, installed) => Ok(given.or(installed).cloned()),
    }
}

/// Returns a name that is unique in the fabric. It begins with the region, because the brokers of
/// different regions often have the same short host name.
pub(crate) fn gateway_name(
    region: &RegionId,
    host: &str,
    site: &Site,
) -> Result<GatewayId, Failure> {
    let prefix = format!("{region}-");
    let short = |host: &str| {
        let label = host.split('.').next().unwrap_or(host);
        label.strip_prefix(&prefix).unwrap_or(label).to_owned()
    };
    let is_taken =
        site.hosts().into_iter().any(|other| other != host && short(other) == short(host));
    let name = if is_taken { host.replace('.', "-") } else { short(host) };
    format!("{prefix}{name}").parse::<GatewayId>().map_err(|error| {
        stop(format_args!(
            "cannot name the gateway after its host: {error}: give --gateway {region}-1"
        ))
    })
}

/// Returns the address to listen on that the last run chose, if it advertised the same address.
fn last_listen(last: &Record, advertise: &Endpoint) -> Option<SocketAddr> {
    let generated: DocumentMut = last.generated.parse().ok()?;
    let value = |key: &str| document::get(&generated, &["link", key])?.as_str();
    if value("advertise")? == advertise.to_string() { value("listen")?.parse().ok() } else { None }
}
