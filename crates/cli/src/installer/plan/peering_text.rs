//! The text of the configuration for `--peer`, before the operator's edits.

use std::collections::BTreeSet;

use antiphon_gateway::config::ADMIN_FOLDER_DEFAULT;
use antiphon_https::tcp::loopback;

use super::text::{federation_section, list, quoted};
use crate::installer::{
    folder::{CA, CERTIFICATE, CRL, KEY, VOUCH_CERTIFICATE, VOUCH_KEY, ca_name, crl_name},
    read::{answers::http_port, choria::Choria, peer_ca::PeerCa, peering::Peering, teams},
};

impl Peering {
    /// Returns the text of a new file.
    pub(crate) fn generated(&self) -> String {
        let Self { region, gateway, site, options, .. } = self;
        let tls = format!(r#"certificate = "{CERTIFICATE}", key = "{KEY}", ca = "{CA}""#);
        let servers: Vec<_> = site.servers.iter().filter_map(|url| url.parse().ok()).collect();
        let http =
            std::net::SocketAddr::new(loopback(), http_port(self.advertise.port(), &servers));
        let speaks_tls = servers.iter().any(antiphon_broker::ServerUrl::wants_tls);
        format!(
            r#"# After a change, run antiphon gateway reload. antiphon config new --install keeps your changes.
fabric = "{fabric}"
region = "{region}"
gateway = "{gateway}"
# Forward nothing, and record what would be forwarded: antiphon observe shows it.
observe = {observe}
# Other teams run the other regions, so these may do less here.
separate_teams = {separate_teams}

[broker]
servers = {servers}
# The monitoring ports of all servers of the cluster, or only this machine's, on loopback.
monitors = {monitors}
# Without a CRL, because Choria's broker keeps presenting its old certificate after a renewal.
{plain}tls = {{ {tls} }}

[link]
listen = "{listen}"
advertise = {advertise}
seeds = {seeds}
# The service antiphon-certificates keeps these copies of the agent's files up to date.
tls = {{ {tls}, crl = {crls} }}
{identity}
[export]
# Collectives whose requests may pass to and from other regions.
collectives = {collectives}
{federation}
[http]
# Serves /readyz, /healthz and /metrics. Use 0.0.0.0 if Prometheus runs on another host.
listen = "{http}"

[admin]
listen = "unix:{ADMIN_FOLDER_DEFAULT}/{gateway}.sock"
{vouch}"#,
            fabric = self.fabric(),
            observe = options.observe,
            separate_teams = options.separate_teams,
            servers = list(&site.servers),
            monitors = list(&site.monitors),
            plain = if speaks_tls { "" } else { "# " },
            listen = self.listen,
            advertise = quoted(&self.advertise),
            seeds = list(self.seeds()),
            crls = list(self.link_crls()),
            identity = self.identity_section(),
            collectives = list(&site.collectives),
            federation = self.federation_section(),
            vouch = self.vouch_section(),
        )
    }

    pub(crate) fn link_crls(&self) -> Vec<String> {
        if self.options.no_crl {
            return Vec::new();
        }
        let own = self.site.sources.crl.iter().map(|_| CRL.to_owned());
        let peers = self.peer_cas.iter().filter(|peer| peer.crl.is_some());
        own.chain(peers.map(|peer| crl_name(&peer.region))).collect()
    }

    fn identity_section(&self) -> String {
        let mut text = format!(
            "\n[identity]\n\
             # Only the hosts below are gateways, whatever URI the CA has signed for a node.\n\
             unnamed = \"refuse\"\n\
             \n\
             [identity.names]\n\
             {} = {}\n",
            self.region,
            self.certnames(self.site.hosts())
        );
        for (region, gateways) in &self.options.peers {
            text += &format!(
                "{region} = {}\n",
                self.certnames(gateways.iter().map(|gateway| gateway.host()))
            );
        }
        if self.peer_cas.is_empty() {
            return text;
        }
        // A CA that is bound to one region counts for no other, so each region needs an entry.
        text += "\n[identity.cas]\n";
        for region in self.regions() {
            let file =
                if self.options.own_cas.contains(region) { ca_name(region) } else { CA.to_owned() };
            text += &format!("{region} = {}\n", quoted(file));
        }
        text
    }

    /// Returns the list of the names that admit these hosts. The agent's name stays beside that of a
    /// gateway's own certificate, because links and halts from before the switch still use it.
    fn certnames<'a>(&self, hosts: impl IntoIterator<Item = &'a str>) -> String {
        let names =
            hosts.into_iter().flat_map(|host| [host.to_owned(), self.options.certname(host)]);
        list(names.collect::<BTreeSet<_>>())
    }

    fn federation_section(&self) -> String {
        // The Federation Broker and the gateway would each take a share of the requests for a name.
        if self.site.choria.has_federation_broker() {
            return String::new();
        }
        federation_section(self.regions())
    }

    fn vouch_section(&self) -> String {
        if self.peer_cas.is_empty() {
            return String::new();
        }
        let entries: String = self.peer_cas.iter().map(|peer| self.callers_entry(peer)).collect();
        vouch_keys(Some(&self.site.choria)) + &entries
    }

    fn callers_entry(&self, PeerCa { region, crl, .. }: &PeerCa) -> String {
        let name = if self.options.separate_teams {
            teams::renamed(region.as_str())
        } else {
            teams::SAME_NAMES.to_owned()
        };
        // Nodes skip their whitelist for a privileged signature, so the gateway has to apply it.
        let whitelist =
            self.site.choria.allowed_users().filter(|_| self.options.whitelisted.contains(region));
        let allow =
            whitelist.map(|found| format!("allow = {}\n", list(found.value))).unwrap_or_default();
        format!(
            r#"
[[vouch.callers]]
from = ["{region}"]
ca = "{ca}"
crl = {crl}
callers = ["choria=*.mcollective"]
{allow}as = "{name}"
"#,
            ca = ca_name(region),
            crl = list(crl.iter().map(|_| crl_name(region))),
        )
    }
}

/// Returns the section `[vouch]` without its callers. `choria` supplies the settings of the nodes.
pub(super) fn vouch_keys(choria: Option<&Choria>) -> String {
    let mut text = format!(
        r#"
[vouch]
# Signs the requests of the callers below again. This key can command every node of the region.
certificate = "{VOUCH_CERTIFICATE}"
key = "{VOUCH_KEY}"
ca = "{CA}"
"#
    );
    if let Some(patterns) = choria.and_then(Choria::privileged_users) {
        text += &format!("node_privileged = {}\n", list(patterns.value));
    }
    if let Some(patterns) = choria.and_then(Choria::allowed_users) {
        text += &format!("node_allow = {}\n", list(patterns.value));
    }
    text
}
