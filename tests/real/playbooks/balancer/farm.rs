//! Four nodes with a web server each, HAProxy in front of them, and clients that keep it busy.
//!
//! HAProxy has no health checks and repeats no request here, so only the playbook protects the clients.

use std::os::unix::fs::PermissionsExt as _;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};
use std::{fs, path::Path, path::PathBuf, time::Duration};

use antiphon_lab::{ports, process::Process, wait};
use antiphon_tests::{Fabric, program, workspace_root};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::{TcpListener, TcpStream, UnixStream};
use tokio::{task::JoinSet, time::sleep};

use super::super::{PATIENCE, blocks, run};

const NODES: [&str; 4] =
    ["n1.eu.example.net", "n2.eu.example.net", "n3.eu.example.net", "n4.eu.example.net"];
const CLIENTS: usize = 8;
/// The time that a server needs for a request, so that some are always in progress.
const WORK: Duration = Duration::from_millis(200);

/// A node's `systemctl`. Like a real service, the server is still down when the restart returns.
const SYSTEMCTL: &str = r#"cd "$(dirname "$0")"
[ "$1" = restart ] || exec printf 'LoadState=loaded\nActiveState=active\n'
touch down; echo >> restarts
(sleep 1; [ -e fast ] || sleep 2; [ -e broken ] || rm -f down) > /dev/null 2>&1 &"#;

pub(super) struct Farm {
    _tasks: JoinSet<()>,
    _processes: Vec<Process>,
    counts: Arc<Counts>,
    fabric: Fabric,
}

#[derive(Default)]
struct Counts {
    good: AtomicUsize,
    failed: AtomicUsize,
}

impl Farm {
    pub(super) async fn up() -> Self {
        let mut fabric = Fabric::up(|it| (it.regions, it.gateways, it.nodes) = (1, 1, 4)).await;
        for shared in fabric.lab.region_mut("eu").unwrap().nodes_mut() {
            shared.process_mut().kill();
        }
        let folder = fabric.folder();
        let (mut tasks, mut processes, mut servers) = (JoinSet::new(), Vec::new(), Vec::new());
        for node in NODES {
            let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
            let address = listener.local_addr().unwrap().to_string();
            processes.push(start_node(&fabric, node, &address));
            servers.push(format!("  server {node} {address}\n"));
            tasks.spawn(serve(listener, folder.join(node).join("down")));
        }
        let port = ports::free().unwrap();
        processes.push(start_haproxy(folder, port, &servers.concat()));
        write_recipe(folder);
        let is_up = async || {
            let (_, found) = run(folder, "find -A service --lab lab").await;
            (NODES.iter().all(|node| found.contains(node)) && get(port).await).then_some(())
        };
        wait::until(PATIENCE, is_up).await.expect("the nodes and HAProxy have started");

        let counts = Arc::new(Counts::default());
        for _ in 0..CLIENTS {
            let counts = counts.clone();
            tasks.spawn(async move {
                loop {
                    let count = if get(port).await { &counts.good } else { &counts.failed };
                    count.fetch_add(1, Relaxed);
                }
            });
        }
        Self { _tasks: tasks, _processes: processes, counts, fabric }
    }

    pub(super) fn folder(&self) -> &Path {
        self.fabric.folder()
    }

    pub(super) fn break_at_restart(&self, node: &str) {
        fs::write(self.folder().join(node).join("broken"), "").unwrap();
    }

    /// Lets each server be down for one second instead of three.
    pub(super) fn restart_faster(&self) {
        for node in NODES {
            fs::write(self.folder().join(node).join("fast"), "").unwrap();
        }
    }

    pub(super) fn restarts(&self) -> [usize; 4] {
        NODES.map(|node| {
            fs::read(self.folder().join(node).join("restarts")).unwrap_or_default().len()
        })
    }

    /// Returns for each server whether HAProxy has it in maintenance.
    pub(super) async fn drained(&self) -> [bool; 4] {
        let mut socket = UnixStream::connect(self.folder().join("admin.sock")).await.unwrap();
        socket.write_all(b"show stat\n").await.unwrap();
        let mut table = String::new();
        socket.read_to_string(&mut table).await.unwrap();
        NODES.map(|node| table.lines().find(|row| row.contains(node)).unwrap().contains(",MAINT,"))
    }

    pub(super) fn assert_no_request_failed(&self) {
        let (good, failed) = (self.counts.good.load(Relaxed), self.counts.failed.load(Relaxed));
        println!("{good} requests succeeded, {failed} failed");
        assert!(good > 100 && failed == 0);
    }

    pub(super) async fn until_a_request_fails(&self) {
        let has_failed = async || (self.counts.failed.load(Relaxed) > 0).then_some(());
        wait::until(PATIENCE, has_failed).await.expect("a failed request");
    }
}

/// Writes the playbook and the script of the manual. Only the path of HAProxy's socket differs.
fn write_recipe(folder: &Path) {
    let page = fs::read_to_string(workspace_root().join("docs/tools/playbooks.md")).unwrap();
    let block = |mark| blocks(&page, mark).next().unwrap();
    fs::write(folder.join("restart.yaml"), block("```yaml restart.yaml\n")).unwrap();
    let script = block("```sh balancer\n");
    assert!(script.contains(" /run/haproxy/admin.sock"));
    write_script(
        &folder.join("balancer"),
        &script.replace("/run/haproxy", folder.to_str().unwrap()),
    );
}

fn write_script(path: &Path, text: &str) {
    fs::write(path, text).unwrap();
    fs::set_permissions(path, fs::Permissions::from_mode(0o755)).unwrap();
}

/// Starts a node for which `localhost` is the web server at this address.
fn start_node(fabric: &Fabric, node: &str, address: &str) -> Process {
    let own = fabric.folder().join(node);
    fs::create_dir(&own).unwrap();
    write_script(&own.join("systemctl"), &format!("#!/bin/sh\n{SYSTEMCTL}\n"));
    let curl =
        format!("#!/bin/sh\nexec /usr/bin/curl --noproxy '*' --connect-to ::{address} \"$@\"\n");
    write_script(&own.join("curl"), &curl);
    let path = format!("{}:/usr/bin:/bin", own.display());
    let config = fs::read_to_string(fabric.lab.dir().join(format!("eu/nodes/{node}.toml")));
    let mut config: toml::Table = config.unwrap().parse().unwrap();
    config["backends"] = toml::Table::from_iter([("path".to_owned(), path.as_str().into())]).into();
    config["agents"].as_table_mut().unwrap().insert("machine".to_owned(), vec!["service"].into());
    let file = own.join("node.toml");
    fs::write(&file, config.to_string()).unwrap();
    let arguments = vec!["node".into(), "run".into(), "--config".into(), file.into()];
    let mut process = Process::new(node, &program(), arguments, &own.join("node.log"))
        .with_variable("PATH", path);
    process.start().unwrap();
    process
}

fn start_haproxy(folder: &Path, port: u16, servers: &str) -> Process {
    let (file, socket) = (folder.join("haproxy.cfg"), folder.join("admin.sock"));
    let config = format!(
        "global\n  maxconn 100\n  stats socket {} level admin\n\
         listen web\n  mode http\n  bind 127.0.0.1:{port}\n  balance roundrobin\n  retries 0\n  \
         timeout connect 30s\n  timeout client 30s\n  timeout server 30s\n{servers}",
        socket.display()
    );
    fs::write(&file, config).unwrap();
    let arguments = vec!["-db".into(), "-f".into(), file.into()];
    let program = Path::new("/usr/sbin/haproxy");
    let mut process = Process::new("haproxy", program, arguments, &folder.join("haproxy.log"));
    process.start().unwrap();
    process
}

/// Serves requests. While the file `down` exists, it drops them, even those that are in progress.
async fn serve(listener: TcpListener, down: PathBuf) {
    loop {
        let (mut stream, _) = listener.accept().await.unwrap();
        let down = down.clone();
        tokio::spawn(async move {
            let has_request = stream.read(&mut [0; 4096]).await.is_ok();
            sleep(WORK).await;
            if has_request && !down.exists() {
                let reply = b"HTTP/1.1 200 OK\r\nContent-Length: 0\r\nConnection: close\r\n\r\n";
                stream.write_all(reply).await.ok();
            }
        });
    }
}

/// Returns true if a request through HAProxy succeeds.
async fn get(port: u16) -> bool {
    let request = async {
        let mut stream = TcpStream::connect(ports::local(port)).await?;
        stream.write_all(b"GET / HTTP/1.1\r\nHost: web\r\nConnection: close\r\n\r\n").await?;
        let mut reply = String::new();
        stream.read_to_string(&mut reply).await.map(|_| reply)
    };
    request.await.is_ok_and(|reply| reply.starts_with("HTTP/1.1 200"))
}
