//! The client's question on Choria's own broker, which replaces the lab's servers on their ports.

use std::{env, fs, path::Path};

use antiphon_lab::{
    pki::{Profile, Tokens},
    ports,
    process::Process,
};
use antiphon_tests::Fabric;

use crate::real::reach::{assert_dead_gateway_is_noticed, user::User};

const BROKER: &str = "broker.example.net";

/// Starts Choria's broker in the place of each server of both regions, with this security provider and more
/// settings.
pub(super) fn replace_brokers(fabric: &mut Fabric, provider: &str, settings: &str) -> Vec<Process> {
    let choria = env::var_os("CHORIA").expect("CHORIA is the path of a program");
    fabric.lab.pki().issue(&[Profile::broker(BROKER)], &|_| {}).unwrap();
    let files = fabric.lab.pki().files(BROKER);
    let folder = fabric.folder().to_owned();
    let mut brokers = Vec::new();
    for region in ["eu", "us"] {
        let servers = fabric.lab.region_mut(region).unwrap().broker_mut().servers_mut();
        let routes: Vec<_> = servers.iter().map(|_| ports::free().unwrap()).collect();
        let peers: Vec<_> = routes.iter().map(|port| format!("nats://localhost:{port}")).collect();
        for (server, route) in servers.iter_mut().zip(routes) {
            server.process_mut().kill();
            let mut content = format!(
                "identity = {BROKER}\n\
                 collectives = mcollective, choria\n\
                 plugin.choria.use_srv = false\n\
                 plugin.choria.broker_network = true\n\
                 plugin.choria.network.listen_address = 127.0.0.1\n\
                 plugin.choria.network.client_port = {}\n\
                 plugin.choria.stats_address = 127.0.0.1\n\
                 plugin.choria.stats_port = {}\n\
                 plugin.security.provider = {provider}\n\
                 plugin.security.{provider}.certificate = {}\n\
                 plugin.security.{provider}.key = {}\n\
                 plugin.security.{provider}.ca = {}\n\
                 {settings}",
                server.port(),
                server.monitor().rsplit(':').next().unwrap(),
                files.certificate.display(),
                files.key.display(),
                files.ca.display(),
            );
            if peers.len() > 1 {
                content = format!(
                    "{content}identity = {route}.{BROKER}\n\
                     plugin.choria.network.peer_port = {route}\n\
                     plugin.choria.network.peers = {}\n",
                    peers.join(",")
                );
            }
            let config = folder.join(format!("broker-{region}-{route}.conf"));
            fs::write(&config, content).unwrap();
            let arguments = vec![config.clone().into(), "broker".into(), "run".into()];
            let log = config.with_extension("log");
            let mut broker = Process::new(region, Path::new(&choria), arguments, &log);
            broker.start().unwrap();
            brokers.push(broker);
        }
    }
    brokers
}

fn token_settings(token: &Path, seed: &Path) -> String {
    format!(
        "plugin.security.choria.token_file = {}\nplugin.security.choria.seed_file = {}\n",
        token.display(),
        seed.display()
    )
}

async fn assert_dead_gateways_are_noticed(fabric: &mut Fabric, user: &User) {
    user.until_good().await;
    fabric.whole().await;
    for gateway in ["eu-2", "us-2"] {
        assert_dead_gateway_is_noticed(fabric, user, gateway).await;
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs Choria's commands: make test-choria"]
async fn dead_gateway_is_noticed_with_protocol_v1() {
    let mut fabric = Fabric::up(|options| {
        options.regions = 2;
        options.nodes = 1;
    })
    .await;
    let _brokers = replace_brokers(&mut fabric, "file", "");
    let user = User::of(&fabric);
    assert_dead_gateways_are_noticed(&mut fabric, &user).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs Choria's commands: make test-choria"]
async fn dead_gateway_is_noticed_with_protocol_v2() {
    let mut fabric = Fabric::up(|options| {
        options.regions = 2;
        options.nodes = 0;
        options.v2_nodes = 1;
    })
    .await;
    let manifest = fabric.lab.manifest();
    let tokens = Tokens::open(manifest.pki.issuer_seed.parent().unwrap()).unwrap();
    let broker = tokens.server(BROKER, &["choria"]).unwrap();
    let settings = format!(
        "{}plugin.security.issuer.names = choria\nplugin.security.issuer.choria.public = {}\n",
        token_settings(&broker.token, &broker.seed),
        tokens.public_key(),
    );
    let _brokers = replace_brokers(&mut fabric, "choria", &settings);
    for name in ["eu-1", "eu-2", "us-1", "us-2"] {
        let login = tokens.gateway(name).unwrap();
        let gateway = fabric.lab.gateway_mut(name).unwrap();
        let mut config: toml::Table =
            fs::read_to_string(gateway.config()).unwrap().parse().unwrap();
        let keys = serde_json::json!({
            "choria": { "token": login.token, "seed": login.seed },
            "reply_subject": "choria.federation.{collective}.collective",
        });
        config["broker"].as_table_mut().unwrap().extend(toml::Table::try_from(keys).unwrap());
        fs::write(gateway.config(), config.to_string()).unwrap();
        gateway.process_mut().kill();
        gateway.start().await.unwrap();
    }
    let settings = format!(
        "collectives = choria\nplugin.security.provider = choria\nplugin.security.choria.ca = {}\n{}",
        manifest.client.ca.display(),
        token_settings(&manifest.client.token, &manifest.client.seed),
    );
    let user = User::with(&fabric, &settings);
    assert_dead_gateways_are_noticed(&mut fabric, &user).await;
}
