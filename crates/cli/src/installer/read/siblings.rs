//! The other machines of the broker's cluster.
//!
//! Choria may know them by aliases or addresses, while gateways are admitted by the names in their
//! certificates. So each broker is asked for its certificate.

use std::{collections::BTreeSet, sync::Arc, time::Duration};

use antiphon_broker::{ServerUrl, Srv};
use antiphon_https::tcp;
use antiphon_identity::{Credentials, Leaf, Purpose, TrustBundle, UnixTime, tls::BrokerTls};
use anyhow::Context;
use futures_util::future::join_all;
use tokio::{
    io::{AsyncBufReadExt, AsyncReadExt, BufReader},
    net::TcpStream,
    time::timeout,
};
use tokio_rustls::{TlsConnector, rustls::pki_types::ServerName};

use super::{
    choria::{ChoriaFile, DEFAULT},
    site::Found,
};
use crate::{
    Failure,
    installer::{args, notes::Notes, record::Certnames, stop},
};

const PEERS: &str = "plugin.choria.network.peers";
const TIMEOUT: Duration = Duration::from_secs(5);
/// The limit for the line that a broker sends before the TLS handshake.
const INFO_BYTES_MAX: u64 = 64 << 10;

/// The means to ask the servers of the cluster for their certificates.
pub(crate) struct Probe<'a> {
    pub(crate) own: &'a Credentials,
    /// The CA without its CRL, because a broker keeps presenting the certificate that a renewal revoked.
    pub(crate) trust: TrustBundle,
    pub(crate) client_port: u16,
}

/// Returns the hosts of the cluster as Choria finds them. They may include this machine.
pub(crate) async fn hosts(
    broker: &ChoriaFile,
    own: &str,
    notes: &mut Notes,
) -> Result<Found<BTreeSet<String>>, Failure> {
    if broker.flag("plugin.choria.use_srv") != Some(false) {
        let configured = broker.text("plugin.choria.srv_domain").map(|found| found.value);
        let domain = configured.or_else(|| Some(own.split_once('.')?.1.to_owned()));
        let records = Srv::cluster_peers(domain);
        match records.look_up().await {
            Ok(servers) if servers.is_empty() => {}
            Ok(servers) => return Ok(Found::new(servers.iter().map(host_of).collect(), records)),
            // Choria also falls back to its file, and many sites have no name server for this domain.
            Err(error) => notes.warn(format_args!(
                "{records}: {error}: if they name other brokers, give --sibling"
            )),
        }
    }
    let Some(Found { value: peers, source }) = broker.list(PEERS) else {
        return Ok(Found::new(BTreeSet::new(), DEFAULT));
    };
    let mut hosts = BTreeSet::new();
    for peer in &peers {
        // The part before the host is not needed, and may contain a password.
        let address = peer.rsplit(['/', '@']).find(|part| !part.is_empty()).unwrap_or_default();
        let server = format!("nats://{address}").parse::<ServerUrl>();
        hosts.insert(host_of(
            &server.map_err(|error| stop(format_args!("{source}: {PEERS}: {error}")))?,
        ));
    }
    Ok(Found::new(hosts, source))
}

fn host_of(server: &ServerUrl) -> String {
    server.host().trim_end_matches('.').to_ascii_lowercase()
}

impl Probe<'_> {
    /// Returns the certificate name of each host. `known` supplies it if a server does not answer.
    pub(crate) async fn certnames(
        &self,
        hosts: &Found<BTreeSet<String>>,
        known: &Certnames,
    ) -> Result<Certnames, Failure> {
        let answers = join_all(hosts.value.iter().map(|host| Box::pin(self.certname(host)))).await;
        let mut names = Certnames::new();
        for (host, answer) in hosts.value.iter().zip(answers) {
            let name = answer.or_else(|error| known.get(host).cloned().ok_or(error));
            let name = name.map_err(|error| {
                stop(format_args!(
                    "{}: cannot read the certificate of the broker {host} at port {}: {error:#}: start \
                     that broker, or give the certnames of all other brokers of this cluster with \
                     --sibling HOST,HOST",
                    hosts.source, self.client_port
                ))
            })?;
            names.insert(host.clone(), name);
        }
        Ok(names)
    }

    async fn certname(&self, host: &str) -> anyhow::Result<String> {
        // The chain is verified below. The handshake would also compare the host name.
        let tls =
            TlsConnector::from(Arc::new(BrokerTls::default().client_config(None, Some(self.own))?));
        let name = ServerName::try_from(host.to_owned())?;
        let handshake = async |mut stream: TcpStream| {
            BufReader::new((&mut stream).take(INFO_BYTES_MAX))
                .read_line(&mut String::new())
                .await?;
            tls.connect(name.clone(), stream).await
        };
        let limited = |stream| timeout(TIMEOUT, handshake(stream));
        let greeted = tcp::open_with((host, self.client_port), TIMEOUT, limited).await?;
        let stream = greeted.context("no TLS handshake")??;
        let chain = stream.get_ref().1.peer_certificates().unwrap_or_default();
        let (leaf, intermediates) = chain.split_first().context("it presents none")?;
        self.trust.verify(leaf, intermediates, UnixTime::now(), Purpose::ServerAuthentication)?;
        certname(&Leaf::parse(leaf)?).context("it contains no DNS name")
    }
}

/// Returns the DNS name of a certificate's subject, or else its first one. Further names are often
/// shared, such as `puppet` or that of a load balancer.
pub(crate) fn certname(leaf: &Leaf) -> Option<String> {
    let subject = leaf.dns_names.iter().filter(|name| leaf.common_names.contains(name));
    subject.chain(&leaf.dns_names).find_map(|name| args::host(name).ok())
}
