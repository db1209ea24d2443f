//! nats-server processes.

use std::{
    fs,
    path::{Path, PathBuf},
    process::{Child, Command, Stdio},
    thread,
    time::{Duration, Instant},
};

use serde_json::Value;
use tempfile::TempDir;

/// The time limit for a server to start listening.
const START_TIMEOUT: Duration = Duration::from_secs(30);

/// A running server. It is killed when this value is dropped.
#[derive(Debug)]
pub(crate) struct NatsServer {
    process: Child,
    folder: TempDir,
    config: String,
    ports: Value,
}

impl NatsServer {
    /// Starts a server on free ports of 127.0.0.1. `config` is added to its configuration file.
    pub(crate) fn start(config: &str) -> Self {
        Self::start_in(tempfile::tempdir().unwrap(), config, -1)
    }

    /// Starts a member of a cluster, which discovers the others through `seed`.
    pub(crate) fn start_member(name: &str, seed: Option<&Self>) -> Self {
        let routes: Vec<String> = seed.map(|seed| seed.address("cluster")).into_iter().collect();
        Self::start_routed(name, &routes, "")
    }

    /// Starts a member of a cluster that connects to `routes`. `more` is added to the `cluster`
    /// section. The member keeps its clients for a minute when it is about to stop.
    pub(crate) fn start_routed(name: &str, routes: &[String], more: &str) -> Self {
        let own = format!("server_name: {name}\nlame_duck_grace_period: \"60s\"");
        let cluster = "name: c, host: 127.0.0.1, port: -1, no_advertise: false";
        Self::start(&format!("{own}\ncluster {{ {cluster}, routes: {routes:?}, {more} }}"))
    }

    fn start_in(folder: TempDir, config: &str, port: i32) -> Self {
        let ports = folder.path().join("ports");
        fs::remove_dir_all(&ports).ok();
        fs::create_dir(&ports).unwrap();
        let file = configure(folder.path(), config, port);
        let mut command = Command::new(binary());
        command.arg("-c").arg(&file).stdout(Stdio::null()).stderr(Stdio::null());
        let process = command.spawn().unwrap();
        let config = config.to_owned();
        let mut server = Self { process, folder, config, ports: Value::Null };
        server.ports = server.await_ports(&ports);
        server
    }

    /// Waits for the file with the server's ports, which it writes when it listens.
    fn await_ports(&mut self, folder: &Path) -> Value {
        let deadline = Instant::now() + START_TIMEOUT;
        while Instant::now() < deadline {
            let files = fs::read_dir(folder).unwrap().filter_map(Result::ok);
            let texts = files.filter_map(|file| fs::read_to_string(file.path()).ok());
            if let Some(ports) = texts.filter_map(|text| serde_json::from_str(&text).ok()).next() {
                return ports;
            }
            if let Ok(Some(status)) = self.process.try_wait() {
                panic!("nats-server ended with {status}: {}", self.log());
            }
            thread::yield_now();
        }
        panic!("nats-server does not listen: {}", self.log());
    }

    /// Returns `nats://127.0.0.1:port`.
    pub(crate) fn url(&self) -> String {
        self.address("nats").replace("tls://", "nats://")
    }

    /// Returns the port for clients.
    pub(crate) fn port(&self) -> u16 {
        self.port_for("nats")
    }

    /// Returns the port of the address of this kind.
    pub(crate) fn port_for(&self, kind: &str) -> u16 {
        self.address(kind).rsplit(':').next().unwrap().parse().unwrap()
    }

    /// Returns the first address of a kind, as reported by the server: `nats`, `monitoring` or
    /// `cluster`.
    pub(crate) fn address(&self, kind: &str) -> String {
        self.ports[kind][0].as_str().unwrap_or_else(|| panic!("{kind}: {}", self.ports)).to_owned()
    }

    /// Returns the major and minor version of the installed server.
    pub(crate) fn version() -> [u32; 2] {
        let output = Command::new(binary()).arg("--version").output().unwrap();
        let text = String::from_utf8(output.stdout).unwrap();
        let (_, version) = text.trim().rsplit_once('v').unwrap();
        let mut numbers = version.split('.').map(|number| number.parse().unwrap());
        [numbers.next().unwrap(), numbers.next().unwrap()]
    }

    /// Kills the process.
    pub(crate) fn kill(&mut self) {
        self.process.kill().ok();
        self.process.wait().unwrap();
    }

    /// Starts the server again on the same port.
    pub(crate) fn restart(mut self) -> Self {
        self.kill();
        let (port, config) = (i32::from(self.port()), self.config.clone());
        let folder = std::mem::replace(&mut self.folder, tempfile::tempdir().unwrap());
        Self::start_in(folder, &config, port)
    }

    /// Puts the server into lame duck mode.
    pub(crate) fn retire(&self) {
        self.signal("ldm");
    }

    /// Makes the server load another configuration.
    pub(crate) fn reload(&self, config: &str) {
        configure(self.folder.path(), config, -1);
        self.signal("reload");
    }

    fn signal(&self, name: &str) {
        let signal = format!("{name}={}", self.process.id());
        let status = Command::new(binary()).arg("--signal").arg(signal).status().unwrap();
        assert!(status.success());
    }

    fn log(&self) -> String {
        fs::read_to_string(self.folder.path().join("nats.log")).unwrap_or_default()
    }
}

/// Writes a server's configuration file. `config` is added to the settings of its ports and its
/// log.
fn configure(folder: &Path, config: &str, port: i32) -> PathBuf {
    let file = folder.join("nats.conf");
    let (log, ports) = (folder.join("nats.log"), folder.join("ports"));
    let own = format!("host: 127.0.0.1\nport: {port}\nports_file_dir: \"{}\"\n", ports.display());
    fs::write(&file, format!("{own}log_file: \"{}\"\n{config}\n", log.display())).unwrap();
    file
}

impl Drop for NatsServer {
    fn drop(&mut self) {
        self.process.kill().ok();
        self.process.wait().ok();
    }
}

/// Returns `$NATS_SERVER`, or the program on `PATH`, or the one in the project's cache.
fn binary() -> PathBuf {
    if let Some(path) = std::env::var_os("NATS_SERVER") {
        return path.into();
    }
    let on_path = std::env::var_os("PATH").unwrap_or_default();
    let home = std::env::var_os("HOME").unwrap_or_default();
    let own = Path::new(&home).join(".cache/antiphon");
    let folders = std::env::split_paths(&on_path).chain([own]);
    let mut found = folders.map(|folder| folder.join("nats-server")).filter(|file| file.is_file());
    found.next().expect(
        "these tests need nats-server: set NATS_SERVER, or put it on PATH or into ~/.cache/antiphon \
         (go install github.com/nats-io/nats-server/v2@latest, or apt-get install nats-server)",
    )
}
