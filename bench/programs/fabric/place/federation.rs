//! Choria Federation, set up as Choria's manual advises where high availability is not needed: one
//! broker for the federation, one for the member, and the Federation Broker next to the member's.
//! The Federation Broker has no settings for its workers or queues.

use std::{fs, path::Path};

use antiphon_lab::{
    pki::{Profile, TlsFiles},
    process::Process,
    relay::Relay,
};

use super::{Line, Place, joined, keys, loopback, server};
use crate::{message::Addressing, process::Watched};

/// The start of the names of a Federation Broker's connections.
pub(crate) const CONNECTION_NAME: &str = "choria_nats_";
/// The connections that a Federation Broker opens to each side: ten read, and ten write.
const CONNECTIONS: usize = 20;
const MEMBER: &str = "us";
const IDENTITY: &str = "federation.us.example.net";

/// Starts both brokers and the Federation Broker. Its connections to the client's broker are the
/// long-distance link.
pub(super) async fn up(line: Line, folder: &Path, choria: &Path) -> Place {
    let pki = keys(folder);
    pki.issue(&[Profile::client(IDENTITY)], &|_| ()).expect("a certificate");
    let centre = server(folder, &pki, "a", String::new()).await;
    let member = server(folder, &pki, "b", String::new()).await;
    let tls = pki.files(IDENTITY);
    let mut place = Place::of(pki, vec![centre, member], Vec::new());

    let centre_url = match line {
        Line::Direct => place.client_url.clone(),
        Line::Relayed => {
            let relay = Relay::start(loopback(&place.client_url)).await.expect("a relay");
            let url = format!("nats://localhost:{}", relay.address().port());
            place.relays.push(relay);
            url
        }
    };
    let config = folder.join("federation.conf");
    fs::write(&config, settings(&centre_url, &place.nodes_url, &tls)).expect("a file");
    let arguments = vec![config.into(), "federation".into(), "run".into()];
    let mut process = Process::new(IDENTITY, choria, arguments, &folder.join("federation.log"));
    process.start().expect("the Federation Broker starts");
    let connected = format!("\"num_connections\":{CONNECTIONS},");
    for cluster in 0..2 {
        joined(place.monitor(cluster), "/connz", &connected).await;
    }

    let pid = process.pid().expect("the process runs");
    place.watched.push(Watched { pid, is_gateway: true });
    Place { addressing: Addressing::Federated(MEMBER), _federation_broker: Some(process), ..place }
}

fn settings(centre_url: &str, member_url: &str, tls: &TlsFiles) -> String {
    format!(
        "identity = {IDENTITY}\n\
         collectives = mcollective\n\
         loglevel = warn\n\
         plugin.choria.use_srv = false\n\
         plugin.choria.broker_federation = true\n\
         plugin.choria.federation.cluster = {MEMBER}\n\
         plugin.choria.federation_middleware_hosts = {centre_url}\n\
         plugin.choria.middleware_hosts = {member_url}\n\
         plugin.security.provider = file\n\
         plugin.security.file.certificate = {}\n\
         plugin.security.file.key = {}\n\
         plugin.security.file.ca = {}\n",
        tls.certificate.display(),
        tls.key.display(),
        tls.ca.display(),
    )
}
