//! The files of an installation: planned and checked in memory, and then written.

use std::{
    collections::BTreeSet,
    net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr},
    path::Path,
    time::Duration,
};

use antiphon_core::{Endpoint, GatewayId, RegionId};
use antiphon_gateway::config::{self, Config};
use antiphon_https::tcp;
use antiphon_identity::TrustBundle;
use antiphon_text::read_sound_text;
use serde::{Deserialize, Serialize};
use toml_edit::DocumentMut;

use super::{
    super::{is_there, text::quoted},
    Args, args,
    choria::Choria,
    merge::{self, Change},
    options::Options,
    peer_ca::{self, PeerCa},
    siblings::Certnames,
    site::{Site, show},
    stop,
    vouch::NewVouch,
};
use crate::{
    Failure,
    identity::holder::{LINK_PORT, check_dialable},
    installer::folder::{self, Folder, Role},
    output::screen::message,
};

/// The name of the fabric. It is constant, because the regions share nothing to derive one from.
pub(super) const FABRIC_DEFAULT: &str = "choria";
/// The copy of a configuration that `--force` has replaced.
const BACKUP: &str = "gateway.toml.old";
const LOOK_UP_TIMEOUT: Duration = Duration::from_secs(5);

/// The gateway that this run installs.
pub(super) struct Plan<'a> {
    pub(super) folder: &'a Folder,
    pub(super) region: RegionId,
    pub(super) gateway: GatewayId,
    pub(super) advertise: Endpoint,
    pub(super) listen: SocketAddr,
    pub(super) options: Options,
    pub(super) site: Site,
    pub(super) peer_cas: Vec<PeerCa>,
    previous: Option<Record>,
    /// The new configuration, with the operator's edits.
    document: DocumentMut,
}

/// The state that a run leaves for the next one.
#[derive(Serialize, Deserialize)]
struct Record {
    region: RegionId,
    gateway: GatewayId,
    /// The generated text. Where the configuration differs from it, the operator has edited it.
    generated: String,
    options: Options,
    certnames: Certnames,
}

impl<'a> Plan<'a> {
    /// Finds and prints all values. Writes nothing.
    pub(super) async fn make(args: &Args, folder: &'a Folder) -> Result<Self, Failure> {
        let file = folder.file(folder::CONFIG);
        let previous = if file.exists() && !args.force {
            Some(folder.load::<Record>(folder::RECORD)?.ok_or_else(|| is_there(&file))?)
        } else {
            None
        };
        let region = region(args, previous.as_ref())?;
        let mut options = previous.as_ref().map(|last| last.options.clone()).unwrap_or_default();
        options.apply(args)?;
        options.check_peers(&region)?;

        let choria = Choria::read(&options)?;
        if previous.is_none() && options.servers.is_none() {
            choria.require_no_obstacle()?;
        }
        let known = previous.as_ref().map(|last| last.certnames.clone()).unwrap_or_default();
        let site = Box::pin(Site::find(choria, &options, &known)).await?;
        if let Some((peer, own)) =
            options.gateways().find(|(_, peer)| site.hosts().contains(peer.host()))
        {
            return Err(stop(format_args!(
                "--peer {peer}: {} is a broker of this cluster: name this data centre with --region, \
                 and the brokers of the other one with --peer",
                own.host()
            )));
        }

        // The name stays when siblings come and go, because the gateway's state is stored under it.
        let named = options.gateway.as_ref().or(previous.as_ref().map(|last| &last.gateway));
        let gateway = named.cloned().map_or_else(|| gateway_name(&region, &site), Ok)?;
        let advertise = match options.advertise.clone() {
            Some(address) => address,
            None => args::address(&site.host, LINK_PORT).map_err(stop)?,
        };
        check_dialable("--advertise", &advertise)?;
        let mut plan = Self {
            listen: listen_address(&advertise).await,
            peer_cas: Vec::new(),
            document: DocumentMut::new(),
            folder,
            region,
            gateway,
            advertise,
            options,
            site,
            previous,
        };
        plan.show_names();
        plan.read_peer_cas(args)?;
        plan.document = plan.with_edits(args)?;
        Ok(plan)
    }

    pub(super) fn is_first(&self) -> bool {
        self.previous.is_none()
    }

    /// Returns true if this run adds the gateway, or changes the CA of its region.
    pub(super) fn is_new(&self, region: &RegionId, gateway: &Endpoint) -> bool {
        let known = self.previous.as_ref().and_then(|last| last.options.peers.get(region));
        !known.is_some_and(|known| known.contains(gateway))
            || self.peer_cas.iter().any(|peer| peer.region == *region && peer.is_new)
    }

    pub(super) fn fabric(&self) -> &str {
        self.options.fabric.as_ref().map_or(FABRIC_DEFAULT, RegionId::as_str)
    }

    /// Returns the gateway's own region, and then its peers.
    pub(super) fn regions(&self) -> impl Iterator<Item = &RegionId> {
        [&self.region].into_iter().chain(self.options.peers.keys())
    }

    /// Returns true if the gateway has adopted a signed list of regions.
    pub(super) fn has_list(&self) -> bool {
        self.document.contains_key("regions")
    }

    /// Returns true if the configuration names the key to vouch with that this command manages.
    pub(super) fn needs_vouch_key(&self) -> bool {
        let key = self.document.get("vouch").and_then(|vouch| vouch.get("key"));
        key.and_then(|key| key.as_str()) == Some(folder::VOUCH_KEY)
    }

    /// Checks the configuration without `[vouch]`, whose certificate may be missing or expired.
    pub(super) fn check_without_vouching(&self) -> Result<Config, Failure> {
        let mut document = self.document.clone();
        document.remove("vouch");
        self.check(document.to_string())
    }

    /// Checks the whole configuration, and writes all files.
    pub(super) fn write(&self, vouch: Option<&NewVouch>) -> Result<Config, Failure> {
        let text = self.document.to_string();
        let mut draft = text.clone();
        for (name, original, _) in vouch.iter().flat_map(|vouch| vouch.files()) {
            draft = with_original(&draft, name, original);
        }
        self.check(draft)?;

        self.folder.store(folder::SOURCES, &self.site.sources)?;
        self.site.sources.copy_to(self.folder)?;
        self.peer_cas.iter().try_for_each(|peer| peer.install(self.folder))?;
        if let Some(vouch) = vouch {
            vouch.install(self.folder)?;
        }
        self.write_config(&text)?;
        config::check(&self.folder.file(folder::CONFIG)).map_err(Failure::usage)
    }

    /// Writes configuration and record, in an order that lets the command resume after a crash.
    fn write_config(&self, text: &str) -> Result<(), Failure> {
        let record = Record {
            region: self.region.clone(),
            gateway: self.gateway.clone(),
            generated: self.generated(),
            options: self.options.clone(),
            certnames: self.site.certnames.clone(),
        };
        let file = self.folder.file(folder::CONFIG);
        if !file.exists() {
            // A configuration without a record would count as the operator's own.
            self.folder.store(folder::RECORD, &record)?;
            return self.folder.put(folder::CONFIG, text.as_bytes(), Role::Public).map(drop);
        }
        let current = folder::read(&file)?;
        if current != text.as_bytes() {
            if self.is_first() {
                self.folder.put(BACKUP, &current, Role::Public)?;
                message(format_args!(
                    "The previous file is now {}.",
                    self.folder.file(BACKUP).display()
                ));
            }
            self.folder.edit(folder::CONFIG, text)?;
        }
        // With the new record beside the old file, the changes would look as if undone by hand.
        self.folder.store(folder::RECORD, &record)
    }

    /// Checks a text with the original files in place of their copies, which may not exist yet.
    fn check(&self, mut text: String) -> Result<Config, Failure> {
        for (name, original, _) in self.site.sources.files() {
            text = with_original(&text, name, original);
        }
        for PeerCa { region, ca, crl, .. } in &self.peer_cas {
            text = with_original(&text, &peer_ca::ca_name(region), ca);
            if let Some(crl) = crl {
                text = with_original(&text, &peer_ca::crl_name(region), crl);
            }
        }
        let file = self.folder.file(folder::CONFIG);
        config::check_text(&file, &text).map_err(|problems| {
            // The broker and the links use the same certificate files: some problems occur twice.
            let mut shown = BTreeSet::new();
            for problem in problems.list().iter().filter(|problem| shown.insert(&problem.reason)) {
                message(format_args!("{}: {}", problem.key, problem.reason));
            }
            stop(format_args!(
                "{} not written: a gateway would not start with these values",
                file.display()
            ))
        })
    }

    fn show_names(&self) {
        let Options { fabric, gateway, advertise, .. } = &self.options;
        show("fabric", self.fabric(), if fabric.is_some() { "--fabric" } else { "the default" });
        show(
            "gateway",
            &self.gateway,
            if gateway.is_some() { "--gateway" } else { "region and host" },
        );
        show(
            "advertise",
            &self.advertise,
            if advertise.is_some() { "--advertise" } else { "the host" },
        );
    }

    fn read_peer_cas(&mut self, args: &Args) -> Result<(), Failure> {
        for region in &self.options.own_cas {
            let given = args.peers.peer_ca.iter().rfind(|(named, _)| named == region);
            let peer = PeerCa::read(region, given.map(|(_, file)| file.as_path()), self.folder)?;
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

    /// Returns the generated configuration, or the existing one with the changes since the last run.
    fn with_edits(&self, args: &Args) -> Result<DocumentMut, Failure> {
        let file = self.folder.file(folder::CONFIG);
        let parse = |text: &str| {
            text.parse::<DocumentMut>()
                .map_err(|error| stop(format_args!("{}: {error}", file.display())))
        };
        let new = parse(&self.generated())?;
        let Some(previous) = &self.previous else { return Ok(new) };
        let old = parse(&previous.generated)?;
        let current =
            read_sound_text(&file).map_err(|error| folder::failed("read", &file, &error))?;
        let mut document = parse(&current)?;
        if document.contains_key("regions") && previous.options.peers != self.options.peers {
            return Err(stop(
                "--peer: this gateway uses a list of regions: change that with antiphon region add or update",
            ));
        }
        // These options are orders, so they also apply to a value that was edited.
        if args.observe || args.peers.forward {
            merge::set(document.as_table_mut(), "observe", new.get("observe"));
        }
        let change: Change<&dyn toml_edit::TableLike> =
            Change { old: old.as_table(), new: new.as_table() };
        for key in merge::merge(document.as_table_mut(), change) {
            message(format_args!(
                "{}: {key} is not updated, because it was edited by hand (warning)",
                file.display()
            ));
        }
        Ok(document)
    }
}

fn region(args: &Args, previous: Option<&Record>) -> Result<RegionId, Failure> {
    match (args.region.as_ref(), previous.map(|last| &last.region)) {
        (Some(given), Some(installed)) if given != installed => Err(stop(format_args!(
            "--region {given}: this machine is a gateway of {installed}: to start again without the \
             earlier options and edits, add --force"
        ))),
        (Some(region), _) | (None, Some(region)) => Ok(region.clone()),
        (None, None) => {
            Err(stop("missing: --region NAME, a name of your choice for this data centre"))
        }
    }
}

/// Returns a name that is unique in the fabric. It begins with the region, because the brokers of
/// different regions often have the same short host name.
fn gateway_name(region: &RegionId, site: &Site) -> Result<GatewayId, Failure> {
    let prefix = format!("{region}-");
    let short = |host: &str| {
        let label = host.split('.').next().unwrap_or(host);
        label.strip_prefix(&prefix).unwrap_or(label).to_owned()
    };
    let is_taken = site.siblings.iter().any(|sibling| short(sibling) == short(&site.host));
    let name = if is_taken { site.host.replace('.', "-") } else { short(&site.host) };
    format!("{prefix}{name}").parse::<GatewayId>().map_err(|error| {
        stop(format_args!(
            "cannot name the gateway after its host: {error}: give --gateway {region}-1"
        ))
    })
}

/// Returns the address for links: all interfaces, and with IPv6 if peers may dial such an address.
async fn listen_address(advertise: &Endpoint) -> SocketAddr {
    let addresses = tcp::resolve((advertise.host(), advertise.port()), 0, LOOK_UP_TIMEOUT).await;
    let has_ipv6 = addresses.is_ok_and(|addresses| addresses.iter().any(SocketAddr::is_ipv6));
    let all: IpAddr =
        if has_ipv6 { Ipv6Addr::UNSPECIFIED.into() } else { Ipv4Addr::UNSPECIFIED.into() };
    SocketAddr::new(all, advertise.port())
}

fn with_original(text: &str, copy: &str, original: &Path) -> String {
    text.replace(&quoted(copy), &quoted(original.display()))
}
