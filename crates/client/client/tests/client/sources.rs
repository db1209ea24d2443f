//! Nodes from PuppetDB, external programs and inventory files.

use std::path::Path;
use std::process::ExitCode;
use std::sync::{Arc, Mutex};

use antiphon_client::Console;
use antiphon_client::cli::FindArgs;
use antiphon_client::config::Profile;
use antiphon_client::report::render::Style;
use antiphon_testkit::pki::{Authority, Clients, Subject};
use serde_json::{Value, json};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpListener;
use tokio_rustls::TlsAcceptor;
use tokio_util::sync::CancellationToken;
use tokio_util::task::AbortOnDropHandle;

use crate::config::{Files, environment};
use crate::signing::Parse;
use crate::support::{Log, Written, client as connected, config, good, memory, node, run, vectors};

impl Parse for FindArgs {}

/// An answer that was recorded from PuppetDB 7.12.
const EU: &str = r#"[{"certname":"n1.eu.example.net","deactivated":null},{"certname":"n2.eu.example.net","deactivated":null}]"#;

/// Runs `antiphon find` with a configuration file. Returns the exit code and both outputs.
async fn find(config: &Path, line: &[&str]) -> (ExitCode, String, String) {
    let (out, err) = (Written::default(), Written::default());
    let mut console = Console {
        out: Box::new(out.clone()),
        err: Box::new(err.clone()),
        input: Box::new(std::io::empty()),
        style: Style::Plain,
        progress: false,
        stop: CancellationToken::new(),
        owes_result: false,
    };
    let config = config.display().to_string();
    let words: Vec<_> = ["--config", &config].into_iter().chain(line.iter().copied()).collect();
    let code = Box::pin(FindArgs::parse(&words).run(&mut console, &environment(&[]))).await;
    (code, out.text(), err.text())
}

fn is(code: ExitCode, number: u8) -> bool {
    format!("{code:?}") == format!("{:?}", ExitCode::from(number))
}

/// A PuppetDB that gives one answer, with a CA of its own.
pub(crate) struct PuppetDb {
    port: u16,
    ca: Authority,
    /// The queries that it received.
    queries: Arc<Mutex<Vec<String>>>,
    _server: AbortOnDropHandle<()>,
}

impl PuppetDb {
    pub(crate) async fn start(status: &'static str, answer: &'static str) -> Self {
        let ca = Authority::new(&format!("CA {answer:.40}"));
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let port = listener.local_addr().unwrap().port();
        let acceptor = TlsAcceptor::from(ca.server_config(Clients::Certified));
        let queries = Arc::<Mutex<Vec<String>>>::default();
        let asked = queries.clone();
        let server = tokio::spawn(async move {
            while let Ok((tcp, _)) = listener.accept().await {
                // A client that does not trust this server closes the connection.
                let Ok(mut stream) = acceptor.accept(tcp).await else { continue };
                let query = query(&mut stream).await;
                asked.lock().unwrap().push(query);
                let length = answer.len();
                let reply =
                    format!("HTTP/1.1 {status}\r\ncontent-length: {length}\r\n\r\n{answer}");
                stream.write_all(reply.as_bytes()).await.unwrap();
                stream.shutdown().await.ok();
            }
        });
        Self { port, ca, queries, _server: AbortOnDropHandle::new(server) }
    }

    /// Writes the CA and a certificate for the client, and returns the entry for `[puppetdb]`.
    pub(crate) fn entry(&self, name: &str, files: &Files) -> String {
        let alice = Subject::dns("alice");
        files.write(&format!("{name}-ca.pem"), &self.ca.pem());
        files.write(&format!("{name}.pem"), &self.ca.sign(&alice));
        files.write(&format!("{name}-key.pem"), &alice.key_pem());
        format!(
            "{name} = {{ url = \"https://localhost:{}\", ca = \"{name}-ca.pem\", \
             certificate = \"{name}.pem\", key = \"{name}-key.pem\" }}\n",
            self.port
        )
    }
}

/// Reads a request and returns its query.
async fn query(stream: &mut (impl tokio::io::AsyncRead + Unpin)) -> String {
    let mut text = String::new();
    while !text.contains("\r\n\r\n") {
        let mut chunk = [0; 4096];
        let read = stream.read(&mut chunk).await.unwrap();
        assert_ne!(read, 0, "the request ends before its body");
        text.push_str(std::str::from_utf8(&chunk[..read]).unwrap());
    }
    let path = text.split_whitespace().nth(1).unwrap();
    let (path, query) = path.split_once('?').unwrap();
    assert_eq!(path, "/pdb/query/v4");
    let (_, query) = form_urlencoded::parse(query.as_bytes()).next().unwrap();
    query.into_owned()
}

/// Writes the configuration of a client whose broker cannot be reached.
pub(crate) fn client(files: &Files, more: &str) -> std::path::PathBuf {
    let keys = vectors().join("keys").display().to_string();
    let text = format!(
        "collectives = [\"mcollective\"]\n[broker]\nservers = [\"tls://localhost:1\"]\n\
         [security.v1]\ncertificate = \"{keys}/alice.mcollective.pem\"\n\
         key = \"{keys}/alice.mcollective-key.pem\"\nca = \"{keys}/ca.pem\"\n{more}"
    );
    files.write("client.toml", &text)
}

#[tokio::test]
async fn the_nodes_of_all_puppetdbs_are_merged() {
    let files = Files::new();
    let eu = r#"[{"certname":"n1.eu.example.net","facts.os.release.major":"9"},
        {"certname":"n2.eu.example.net","facts.os.release.major":"12"},
        {"certname":"n3.eu.example.net","facts.os.release.major":"7"}]"#;
    let eu = PuppetDb::start("200 OK", eu).await;
    let us = r#"[{"certname":"n1.us.example.net","facts.os.release.major":10},
        {"certname":"n2.eu.example.net","facts.os.release.major":"12"},
        {"certname":"n2.us.example.net","facts.os.release.major":null}]"#;
    let us = PuppetDb::start("200 OK", us).await;
    let tables = format!("[puppetdb]\n{}{}", eu.entry("eu", &files), us.entry("us", &files));
    let config = client(&files, &tables);

    let (code, out, err) = find(&config, &["--dm", "puppetdb", "-F", "os.release.major>=9"]).await;

    assert_eq!((&*out, &*err), ("n1.eu.example.net\nn2.eu.example.net\nn1.us.example.net\n", ""));
    assert!(is(code, 0));
    let query = eu.queries.lock().unwrap().clone();
    assert_eq!(query, *us.queries.lock().unwrap());
    assert!(query[0].starts_with("inventory[certname, facts.os.release.major] {"), "{query:?}");
    let (code, _, err) = find(&config, &["--dm", "puppetdb", "-A", "/PUPPET/"]).await;
    assert!(is(code, 64) && err.contains("write agents in lower case"), "{err}");
}

#[tokio::test]
async fn a_puppetdb_that_is_down_is_named_and_the_others_count() {
    let files = Files::new();
    let eu = PuppetDb::start("200 OK", EU).await;
    let us = PuppetDb::start("200 OK", "[]").await;
    let tables = format!("[puppetdb]\n{}{}", eu.entry("eu", &files), us.entry("us", &files));
    let config = client(&files, &tables);
    let port = us.port;
    drop(us);

    let (code, out, err) = find(&config, &["--query", "nodes[certname] {}"]).await;

    assert_eq!(out, "n1.eu.example.net\nn2.eu.example.net\n");
    assert_eq!(
        err,
        format!(
            "warning: PuppetDB us (https://localhost:{port}) did not answer: connection refused; \
             its nodes are missing; use --dm broadcast to discover nodes directly\n"
        )
    );
    assert!(is(code, 2));
    assert_eq!(*eu.queries.lock().unwrap(), ["nodes[certname] {}"]);
}

#[tokio::test]
async fn a_puppetdb_without_a_usable_answer_is_named_with_the_reason() {
    let files = Files::new();
    let rows = r#"[{"title": "ntp"}]"#;
    let wrong = "PQL parse error at line 1, column 1:\n\nnodes(";
    for (status, answer, reason) in [
        ("200 OK", rows, "found rows without certname: begin the query with nodes[certname]"),
        (
            "400 Bad Request",
            wrong,
            "rejected the query: 400 Bad Request: PQL parse error at line 1",
        ),
        ("200 OK", "{}", "sent an answer that is not a list of rows"),
    ] {
        let eu = PuppetDb::start(status, answer).await;
        let config = client(&files, &format!("[puppetdb]\n{}", eu.entry("eu", &files)));
        let (code, out, err) = find(&config, &["--query", "nodes("]).await;
        let url = format!("error: PuppetDB eu (https://localhost:{}) ", eu.port);
        assert!(err.starts_with(&format!("{url}{reason}")) && out.is_empty(), "{err}");
        assert!(is(code, 2));
    }
    // The broker's CA did not issue this certificate.
    let eu = PuppetDb::start("200 OK", EU).await;
    let table = format!("[puppetdb]\neu = \"https://localhost:{}\"\n", eu.port);
    let (_, _, err) = find(&client(&files, &table), &["--dm", "puppetdb"]).await;
    assert!(err.contains("did not answer: TLS: invalid peer certificate: UnknownIssuer"), "{err}");
}

/// The file of a client that used Choria with PuppetDB and an external program.
#[tokio::test]
async fn sources_in_a_file_of_choria_are_honoured() {
    let files = Files::new();
    let eu = PuppetDb::start("200 OK", EU).await;
    eu.entry("eu", &files);
    let here = files.0.path().display();
    let inventory = files.write("fleet.yaml", INVENTORY);
    let base = format!(
        "plugin.choria.use_srv = false\nplugin.choria.middleware_hosts = localhost:1\n\
         plugin.security.provider = file\nplugin.security.file.certificate = {here}/eu.pem\n\
         plugin.security.file.key = {here}/eu-key.pem\nplugin.security.file.ca = {here}/eu-ca.pem\n\
         plugin.choria.puppetdb_host = localhost\nplugin.choria.puppetdb_port = {}\n\
         plugin.choria.discovery.inventory.source = {}\n",
        eu.port,
        inventory.display()
    );
    for (method, nodes) in [
        ("choria", "n1.eu.example.net\nn2.eu.example.net\n"),
        ("puppetdb", "n1.eu.example.net\nn2.eu.example.net\n"),
        ("inventory", "db1\nweb1\nweb2\n"),
    ] {
        let text = format!("{base}default_discovery_method = {method}\n");
        let config = files.write("client.conf", &text);
        let (code, out, err) = find(&config, &[]).await;
        assert_eq!((&*out, &*err), (nodes, ""), "{method}");
        assert!(is(code, 0));
    }
    let named = format!(
        "{base}plugin.antiphon.puppetdb.eu = https://localhost:{}\n\
         plugin.antiphon.puppetdb.us = https://localhost:1\n\
         plugin.antiphon.puppetdb.us.ca = {here}/eu-ca.pem\n",
        eu.port
    );
    let config = files.write("client.conf", &named);
    let (code, out, err) = find(&config, &["--dm", "choria"]).await;
    assert!(err.starts_with("warning: PuppetDB us (https://localhost:1) did not answer"), "{err}");
    assert_eq!(out.lines().count(), 2);
    assert!(is(code, 2));
}

const INVENTORY: &str = "\
$schema: https://choria.io/schemas/choria/discovery/v1/inventory_file.json
groups:
- {name: web, filter: {classes: [apache]}}
- {name: big, filter: {compound: 'fact(\"cpus\") > 4'}}
nodes:
- {name: db1, collectives: [mcollective], facts: {cpus: 8, os: {family: RedHat}}, classes: [postgresql], agents: [rpcutil]}
- {name: web1, collectives: [mcollective], facts: {cpus: 2, os: {family: Debian}}, classes: [apache], agents: [rpcutil, puppet]}
- {name: web2, collectives: [mcollective, eu], facts: {cpus: 8, os: {family: Debian}}, classes: [apache], agents: [rpcutil]}
- {name: other, collectives: [eu], facts: {}, classes: [], agents: [rpcutil]}
";

#[tokio::test]
async fn an_inventory_file_is_searched_by_filters_and_groups() {
    let files = Files::new();
    files.write("fleet.yaml", INVENTORY);
    let config =
        client(&files, "[discovery]\nmethod = \"inventory\"\ninventory = \"fleet.yaml\"\n");
    for (filter, nodes) in [
        (&["-F", "os.family=debian"][..], "web1 web2"),
        (&["-F", "cpus>4", "-C", "/apa/"], "web2"),
        (&["-A", "puppet"], "web1"),
        (&["-I", "/^web/", "-I", "db1"], "db1 web1 web2"),
        (&["-S", r#"with("apache") and fact("cpus") == 8"#], "web2"),
        (&["-I", "group:web"], "web1 web2"),
        (&["-I", "group:big", "-I", "group:web"], "db1 web2 web1"),
    ] {
        let (_, out, err) = find(&config, filter).await;
        assert_eq!((out.trim().replace('\n', " "), &*err), (nodes.to_owned(), ""), "{filter:?}");
    }
    for (line, problem) in [
        (&["-I", "group:db"][..], "has no group \"db\"; its groups are web, big"),
        (&["-I", "group:web", "-C", "x"], "-I group:NAME cannot be combined with other filters"),
        (&["-I", "group:web", "--dm", "mc"], "-I group:NAME needs --dm inventory"),
        (&["-S", r#"fact("cpus") in 1..9"#], "cannot evaluate an expression with a range (..)"),
        (
            &["-S", "len(map(classes, #)) > 0"],
            "cannot evaluate an expression with the function map",
        ),
        (&["--do", "file=/nonexistent"], "cannot read inventory /nonexistent: No such file"),
    ] {
        let (code, out, err) = find(&config, line).await;
        assert!(err.contains(problem) && out.is_empty(), "{err}");
        assert!(is(code, 64));
    }
}

#[tokio::test]
async fn nodes_of_an_inventory_for_which_an_expression_fails_are_named() {
    let files = Files::new();
    files.write("fleet.yaml", &INVENTORY.replace("cpus: 2, ", ""));
    let config =
        client(&files, "[discovery]\nmethod = \"inventory\"\ninventory = \"fleet.yaml\"\n");

    let (_, out, err) = find(&config, &["-S", r#"fact("cpus") > 8"#]).await;

    assert_eq!(out, "");
    assert!(err.contains("left out 1 nodes for which the expression has no result, such as web1"));
}

/// `require_client_filter` forbids requests to all nodes, even if a source names them.
#[tokio::test(start_paused = true)]
async fn a_source_does_not_lift_the_ban_on_requests_to_all_nodes() {
    let (bus, files) = (memory(), Files::new());
    node(bus.connect("node"), "web1", good, &Log::default()).await;
    let mut profile = Profile::from(config());
    profile.require_filter = true;
    let mut client = connected(profile, bus.connect("alice"), &CancellationToken::new()).await;
    let file = files.write("fleet.yaml", INVENTORY).display().to_string();
    let all = format!("req rpcutil ping --dm inventory --do file={file}");

    let ended = run(&mut client, &all).await;

    assert_eq!(ended.code(), 64);
    assert!(ended.result.unwrap_err().to_string().contains("forbids requests to all nodes"));
    assert_eq!(run(&mut client, &format!("{all} -A puppet")).await.code(), 0);
}

#[tokio::test]
async fn an_inventory_file_with_a_mistake_is_refused_with_its_place() {
    let files = Files::new();
    let config =
        client(&files, "[discovery]\nmethod = \"inventory\"\ninventory = \"fleet.yaml\"\n");
    for (right, wrong, problem) in [
        (", agents: [rpcutil, puppet]", "", "node \"web1\" has no agents"),
        ("{name: big,", "{name: big, color: red,", "group \"big\" has an unknown key \"color\""),
        (
            "inventory_file.json",
            "x.json",
            "$schema is \"https://choria.io/schemas/choria/discovery",
        ),
    ] {
        files.write("fleet.yaml", &INVENTORY.replace(right, wrong));
        let (code, _, err) = find(&config, &[]).await;
        assert!(err.contains(&format!("fleet.yaml: {problem}")), "{err}");
        assert!(is(code, 64));
    }
    files.write("fleet.yaml", &INVENTORY.replace(", classes: [apache]", ""));
    let (_, out, _) = find(&config, &["--do", "novalidate=1"]).await;
    assert_eq!(out, "db1\nweb1\nweb2\n");
}

/// Writes an external program in the configuration's folder, and returns the configuration.
fn external(files: &Files, script: &str) -> std::path::PathBuf {
    use std::os::unix::fs::PermissionsExt as _;
    let path = files.write("find.sh", &format!("#!/bin/sh\n{script}\n"));
    std::fs::set_permissions(path, std::fs::Permissions::from_mode(0o700)).unwrap();
    client(files, "[discovery]\ncommand = [\"./find.sh\", \"--site\"]\ntimeout = \"60s\"\n")
}

#[tokio::test]
async fn an_external_program_gets_the_request_of_choria_and_names_nodes() {
    let files = Files::new();
    let here = files.0.path().display();
    let config = external(
        &files,
        &format!(
            "cp \"$CHORIA_EXTERNAL_REQUEST\" {here}/request\n\
             [ \"$1 $2 $3 $4\" = \"--site $CHORIA_EXTERNAL_REQUEST $CHORIA_EXTERNAL_REPLY $CHORIA_EXTERNAL_PROTOCOL\" ] || exit 1\n\
             echo '{{\"protocol\": \"io.choria.choria.discovery.v1.external_reply\", \
             \"nodes\": [\"n1\", \"n1\", \"a > b\", \"n2\"]}}' > \"$3\""
        ),
    );

    let line = ["--dm", "external", "-F", "country=mt", "-C", "/web/", "--do", "site=ams"];
    let (code, out, err) = find(&config, &line).await;

    assert_eq!(out, "n1\nn2\n", "{err}");
    assert!(err.contains("left out 1 names from") && err.contains("\"a > b\""), "{err}");
    assert!(is(code, 0));
    let request = std::fs::read_to_string(files.0.path().join("request")).unwrap();
    let expected = json!({
        "$schema": "https://choria.io/schemas/choria/discovery/v1/external_request.json",
        "protocol": "io.choria.choria.discovery.v1.external_request",
        "collective": "mcollective",
        "federations": [],
        "filter": {
            "fact": [{"fact": "country", "operator": "==", "value": "mt"}],
            "cf_class": ["/web/"], "agent": ["rpcutil"], "identity": [], "compound": [],
        },
        "options": {"site": "ams"},
        "timeout": 60.0,
    });
    assert_eq!(serde_json::from_str::<Value>(&request).unwrap(), expected);
}

#[tokio::test]
async fn an_external_program_that_fails_is_named_with_what_it_printed() {
    let files = Files::new();
    for (script, problem) in [
        ("echo 'no token for netbox' >&2; exit 4", "failed: exit code 4: no token for netbox"),
        ("echo hello", "wrote nothing to the file in CHORIA_EXTERNAL_REPLY"),
        ("echo hello > $3", "wrote a reply that is not valid JSON"),
        ("echo '{\"error\": \"no site ams\"}' > $3", "no site ams"),
        ("echo '{\"nodes\": []}' > $3", "its reply has the protocol \"\""),
    ] {
        let (code, out, err) = find(&external(&files, script), &["--dm", "external"]).await;
        assert!(err.starts_with("error: external discovery: "), "{err}");
        assert!(err.contains("/find.sh") && err.contains(problem) && out.is_empty(), "{err}");
        assert!(is(code, 2));
    }
    let slow = external(&files, "sleep 1000");
    let line = ["--dm", "external", "--discovery-timeout", "0"];
    let (_, _, err) = find(&slow, &line).await;
    assert!(err.contains("find.sh did not end within 1s"), "{err}");
    let (code, _, err) = find(&client(&files, ""), &["--dm", "external"]).await;
    assert_eq!(err, "error: --dm external needs --do command=PROGRAM\n");
    assert!(is(code, 64));
}

#[tokio::test]
async fn a_mistake_in_yaml_is_reported_with_its_line() {
    let files = Files::new();
    let config = client(&files, "");
    let inventory = |old, new| ("inventory", INVENTORY.replacen(old, new, 1));
    let list = |text: &str| ("flatfile", text.to_owned());
    for ((method, text), problem) in [
        (
            inventory("[mcollective, eu]", "[{a: b}]"),
            "line 8: invalid type: map, expected a string",
        ),
        (inventory("name: web1, ", ""), "line 7: missing field `name`"),
        (inventory("filter: {compound", "filter: {compund"), "unknown key \"compund\" (line 4)"),
        (inventory("classes: [], ", ""), "add --do novalidate=1 (line 9)"),
        (list("nodes:\n- n1\n- 7\n"), "7 is not the name of a node (line 3)"),
        (list("groups:\n- name: a\n  targets:\n  - n1\n  - [n2]\n"), "is not a target (line 5)"),
    ] {
        let file = format!("file={}", files.write("fleet.yaml", &text).display());
        let (_, _, err) = find(&config, &["--dm", method, "--do", &file]).await;
        assert!(err.contains(problem), "{problem}: {err}");
    }
}
