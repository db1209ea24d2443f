//! Real nats-servers in temporary folders. Dropping a value kills its servers.

use std::{fs, net::SocketAddr, process::Command};

use antiphon_identity::CredentialFiles;
use antiphon_lab::{
    nats::{Cluster, ClusterOptions, Server, find},
    ports,
};
use tempfile::TempDir;

/// Servers with the same configuration, which form a cluster if there are several.
#[derive(Debug)]
pub struct NatsCluster {
    pub cluster: Cluster,
    _folder: TempDir,
}

impl NatsCluster {
    /// Starts `servers` servers. `config` is added to the configuration file of each.
    pub async fn start(servers: usize, config: &str) -> Self {
        let folder = tempfile::tempdir().unwrap();
        let plain = ClusterOptions::plain("n", folder.path());
        let plain = plain.unwrap_or_else(|error| panic!("{error}"));
        let options = ClusterOptions { servers, extra: config.to_owned(), ..plain };
        let cluster = Cluster::start(&options).await.unwrap_or_else(|error| panic!("{error}"));
        Self { cluster, _folder: folder }
    }
}

/// One server with a configuration of its own.
#[derive(Debug)]
pub struct NatsServer {
    own: NatsCluster,
    /// The launcher's part of the configuration file, which a reload keeps.
    base_config: String,
    /// The address for the other servers of its cluster, if it is a member of one.
    route: Option<SocketAddr>,
}

impl NatsServer {
    /// Starts a server on free ports. `config` is added to its configuration file.
    pub async fn start(config: &str) -> Self {
        let own = NatsCluster::start(1, config).await;
        let text = fs::read_to_string(own.cluster.servers()[0].config()).unwrap();
        let base_config = text.strip_suffix(config).unwrap().to_owned();
        Self { own, base_config, route: None }
    }

    /// Starts a member of a cluster, which discovers the others through `seed`.
    pub async fn start_member(name: &str, seed: Option<&Self>) -> Self {
        let routes: Vec<SocketAddr> = seed.map(Self::route).into_iter().collect();
        Self::start_routed(name, &routes, "").await
    }

    /// Starts a member of a cluster that connects to `routes`. `more` is added to the `cluster`
    /// section. The member keeps its clients for a minute when it is about to stop.
    pub async fn start_routed(name: &str, routes: &[SocketAddr], more: &str) -> Self {
        let route = ports::local(ports::free().unwrap());
        let routes: Vec<String> = routes.iter().map(|route| format!("nats://{route}")).collect();
        // This name replaces the launcher's, because the last value of a key counts.
        let own = format!("server_name: {name}\nlame_duck_grace_period: \"60s\"");
        let cluster = format!("name: c, listen: \"{route}\", routes: {routes:?}, {more}");
        let server = Self::start(&format!("{own}\ncluster {{ {cluster} }}")).await;
        Self { route: Some(route), ..server }
    }

    /// Returns the major and minor version of the installed server.
    pub fn version() -> [u32; 2] {
        let output = Command::new(find().unwrap()).arg("--version").output().unwrap();
        let text = String::from_utf8(output.stdout).unwrap();
        let (_, version) = text.trim().rsplit_once('v').unwrap();
        let mut numbers = version.split('.').map(|number| number.parse().unwrap());
        [numbers.next().unwrap(), numbers.next().unwrap()]
    }

    /// Returns the URL for clients, with the address that the server advertises.
    pub fn url(&self) -> String {
        format!("nats://{}", ports::local(self.port()))
    }

    /// Returns the port for clients.
    pub fn port(&self) -> u16 {
        self.server().port()
    }

    /// Returns the monitoring URL.
    pub fn monitor(&self) -> String {
        self.server().monitor()
    }

    /// Returns the address for the other servers of its cluster.
    pub fn route(&self) -> SocketAddr {
        self.route.expect("the server is a member of a cluster")
    }

    /// Kills the process.
    pub fn kill(&mut self) {
        self.server_mut().process_mut().kill();
    }

    /// Kills the process if it runs, and starts it again on the same ports.
    pub async fn restart(&mut self) {
        self.kill();
        self.server_mut().start().await.unwrap_or_else(|error| panic!("{error}"));
    }

    /// Puts the server into lame duck mode.
    pub fn retire(&self) {
        self.signal("ldm");
    }

    /// Makes the server load `config` in place of the one that it started with.
    pub fn reload(&self, config: &str) {
        fs::write(self.server().config(), format!("{}{config}", self.base_config)).unwrap();
        self.signal("reload");
    }

    fn signal(&self, name: &str) {
        let signal = format!("{name}={}", self.server().process().pid().unwrap());
        let status = Command::new(find().unwrap()).arg("--signal").arg(signal).status().unwrap();
        assert!(status.success());
    }

    fn server(&self) -> &Server {
        &self.own.cluster.servers()[0]
    }

    fn server_mut(&mut self) -> &mut Server {
        &mut self.own.cluster.servers_mut()[0]
    }
}

/// Returns the `tls` section of a server that requires client certificates.
pub fn tls_section(files: &CredentialFiles) -> String {
    let CredentialFiles { certificate, key, ca, .. } = files;
    format!(
        "tls {{ cert_file: {certificate:?}, key_file: {key:?}, ca_file: {ca:?}, verify: true }}"
    )
}
