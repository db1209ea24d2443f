//! A Vault or OpenBao server with TLS, an audit log, and a PKI that is set up as by an operator.

use std::{
    fs,
    os::unix::fs::PermissionsExt,
    path::{Path, PathBuf},
    process::{Child, Command, Output, Stdio},
    sync::LazyLock,
    time::Duration,
};

use antiphon_identity::{
    CredentialFiles, Credentials, IdentityError,
    vault::{KeyType, SecretId, Subject, VaultConfig},
};
use antiphon_lab::{
    pki::{Pki, Profile},
    ports, wait,
};
use antiphon_tests::{Folder, workspace_root};
use serde_json::Value;

/// The time limit for each operation of a test.
pub(crate) const PATIENCE: Duration = Duration::from_secs(30);
/// The URI of the gateway that the tests play.
pub(crate) const URI: &str = "antiphon://acme/eu/eu-1";
/// The name of the gateway's role in the PKI, and of its AppRole.
pub(crate) const ROLE: &str = "antiphon-gateway-eu";

/// The first line that the server's program prints about itself.
static VERSION: LazyLock<String> =
    LazyLock::new(|| said(Command::new(program()).arg("version").output().unwrap()));

/// A running server. It stops when this is dropped.
pub(crate) struct Vault {
    folder: Folder,
    port: u16,
    process: Child,
    root: String,
    unseal: String,
    /// The namespace in which commands run.
    pub(crate) namespace: Option<String>,
}

impl Vault {
    /// Starts a server, unseals it, and sets up the fabric `acme` with the region `eu`.
    pub(crate) async fn up() -> Self {
        let vault = Self::bare().await;
        vault.set_up(&["--fabric", "acme", "--region", "eu:gw.eu.example.net"]);
        vault
    }

    /// Starts a server and unseals it.
    pub(crate) async fn bare() -> Self {
        let folder = Folder::create();
        let pki = Pki::create(&folder.path().join("tls")).unwrap();
        pki.issue(&[Profile::broker("vault")], &|_| ()).unwrap();
        let (port, process) = start(folder.path(), &pki);
        let (root, unseal) = (String::new(), String::new());
        let mut vault = Self { folder, port, process, root, unseal, namespace: None };
        // Another process may take a port between its choice and its use.
        let mut attempts = 1;
        while !vault.answers().await {
            let taken = vault.log().contains("address already in use");
            assert!(taken && attempts < ports::ATTEMPTS, "{}", vault.log());
            attempts += 1;
            (vault.port, vault.process) = start(vault.folder(), &pki);
        }
        let made =
            vault.run(&["operator", "init", "-key-shares=1", "-key-threshold=1", "-format=json"]);
        let made: Value = serde_json::from_str(&made).unwrap();
        vault.root = made["root_token"].as_str().unwrap().to_owned();
        vault.unseal = made["unseal_keys_b64"][0].as_str().unwrap().to_owned();
        vault.unseal().await;
        if !is_openbao() {
            let file = format!("file_path={}/audit.log", vault.folder().display());
            vault.run(&["audit", "enable", "file", &file, "log_raw=true"]);
        }
        vault
    }

    pub(crate) async fn unseal(&self) {
        self.run(&["operator", "unseal", &self.unseal]);
        // An unsealed server is not active at once.
        let active = wait::until(PATIENCE, async || {
            self.command(&["secrets", "list"]).output().unwrap().status.success().then_some(())
        });
        assert!(active.await.is_some(), "{}", self.log());
    }

    pub(crate) fn seal(&self) {
        self.run(&["operator", "seal"]);
    }

    /// Kills the server, as in a crash.
    pub(crate) fn kill(&mut self) {
        self.process.kill().unwrap();
        self.process.wait().unwrap();
    }

    /// Runs `deploy/vault/setup` and returns its output.
    pub(crate) fn set_up(&self, arguments: &[&str]) -> String {
        said(self.set_up_by(Path::new(&program()), arguments))
    }

    /// Runs `deploy/vault/setup` with another program in place of the real one.
    pub(crate) fn set_up_by(&self, program: &Path, arguments: &[&str]) -> Output {
        let mut command = Command::new(workspace_root().join("deploy/vault/setup"));
        command.args(arguments).env("VAULT", program);
        self.told(&mut command).output().unwrap()
    }

    /// Writes a script that can run in place of the program, and finds the real one as `$vault`.
    pub(crate) fn instead(&self, script: &str) -> PathBuf {
        let file = self.folder().join("instead");
        fs::write(&file, format!("#!/usr/bin/env bash\nvault='{}'\n{script}\n", program()))
            .unwrap();
        fs::set_permissions(&file, fs::Permissions::from_mode(0o755)).unwrap();
        file
    }

    /// Runs the program with the root token and returns its output.
    pub(crate) fn run(&self, arguments: &[&str]) -> String {
        said(self.command(arguments).output().unwrap())
    }

    /// Returns a command with the root token, without running it.
    pub(crate) fn command(&self, arguments: &[&str]) -> Command {
        let mut command = Command::new(program());
        command.args(arguments);
        self.told(&mut command);
        command
    }

    /// Returns the settings of a client, with a new secret id in a file.
    pub(crate) fn config(&self) -> VaultConfig {
        let secret = self.run(&["write", "-f", "-field=secret_id", &self.approle("secret-id")]);
        self.config_with(&secret, false)
    }

    pub(crate) fn config_with(&self, secret: &str, wrapped: bool) -> VaultConfig {
        let file = self.folder().join("secret-id");
        fs::write(&file, secret).unwrap();
        let role_id = self.run(&["read", "-field=role_id", &self.approle("role-id")]);
        VaultConfig {
            address: self.address().parse().unwrap(),
            namespace: None,
            ca: Some(self.ca()),
            auth_mount: "approle".to_owned(),
            role_id: role_id.trim().to_owned(),
            secret_id: Some(SecretId { file, wrapped }),
            mount: "pki".to_owned(),
            role: ROLE.to_owned(),
            subject: Subject { uris: vec![URI.to_owned()], ..Subject::default() },
            ttl: None,
            key_type: KeyType::EcdsaP256,
        }
    }

    /// Returns the path of `what` in the AppRole of the tests.
    pub(crate) fn approle(&self, what: &str) -> String {
        format!("auth/approle/role/{ROLE}/{what}")
    }

    pub(crate) fn address(&self) -> String {
        format!("https://localhost:{}", self.port)
    }

    pub(crate) fn ca(&self) -> PathBuf {
        self.folder().join("tls/ca.pem")
    }

    pub(crate) fn folder(&self) -> &Path {
        self.folder.path()
    }

    /// Returns the paths of a test's certificate files.
    pub(crate) fn files(&self) -> CredentialFiles {
        let file = |name: &str| self.folder().join("gateway").join(name);
        CredentialFiles::new(file("gw.pem"), file("gw-key.pem"), file("ca.pem"))
    }

    /// Returns every request and response of the server, in plain text.
    pub(crate) fn audit(&self) -> Vec<Value> {
        let text = fs::read_to_string(self.folder().join("audit.log")).unwrap();
        text.lines().map(|line| serde_json::from_str(line).unwrap()).collect()
    }

    /// Returns the number of requests for this path.
    pub(crate) fn asked(&self, path: &str) -> usize {
        let asked = |line: &&Value| line["type"] == "request" && line["request"]["path"] == path;
        self.audit().iter().filter(asked).count()
    }

    fn told<'a>(&self, command: &'a mut Command) -> &'a mut Command {
        command
            .env("VAULT_NAMESPACE", self.namespace.as_deref().unwrap_or_default())
            .env("VAULT_ADDR", self.address())
            .env("VAULT_CACERT", self.ca())
            .env("VAULT_TOKEN", &self.root)
            // OpenBao prefers its own variables, which may name the developer's server.
            .env_remove("BAO_ADDR")
            .env_remove("BAO_CACERT")
            .env_remove("BAO_NAMESPACE")
            .env_remove("BAO_TOKEN")
            .env("HOME", self.folder())
    }

    /// Returns true if the server reports its status before it exits or the time is up.
    async fn answers(&mut self) -> bool {
        let answered = wait::until(PATIENCE, async || {
            let status = self.command(&["status", "-format=json"]).output().unwrap();
            let answered = String::from_utf8_lossy(&status.stdout).contains("initialized");
            (answered || self.process.try_wait().unwrap().is_some()).then_some(answered)
        });
        answered.await.unwrap_or_default()
    }

    fn log(&self) -> String {
        fs::read_to_string(self.folder().join("server.log")).unwrap_or_default()
    }
}

impl Drop for Vault {
    fn drop(&mut self) {
        self.process.kill().ok();
        self.process.wait().ok();
    }
}

/// Accepts any certificate.
pub(crate) fn any(_: &Credentials) -> Result<(), IdentityError> {
    Ok(())
}

/// Returns true for OpenBao and Vault Enterprise.
pub(crate) fn has_namespaces() -> bool {
    is_openbao() || VERSION.contains("+ent")
}

fn is_openbao() -> bool {
    VERSION.starts_with("OpenBao")
}

fn program() -> String {
    std::env::var("VAULT").expect("VAULT is not set: run make test-vault")
}

/// Starts the server, and returns the port on which it listens.
fn start(folder: &Path, pki: &Pki) -> (u16, Child) {
    // By default, it takes the next port for its cluster, which another test may have been given.
    let (port, cluster) = (ports::free().unwrap(), ports::free().unwrap());
    let (tls, shown) = (pki.files("vault"), folder.display());
    let (certificate, key) = (tls.certificate.display(), tls.key.display());
    // OpenBao takes audit devices only from its configuration, and Vault only from its API. Vault
    // would lock its memory, which needs privileges.
    let own = if is_openbao() {
        format!(
            r#"audit "file" "test" {{
  options {{
    file_path = "{shown}/audit.log"
    log_raw = "true"
  }}
}}"#
        )
    } else {
        "disable_mlock = true".to_owned()
    };
    let config = format!(
        r#"
storage "inmem" {{}}
listener "tcp" {{
  address = "127.0.0.1:{port}"
  cluster_address = "127.0.0.1:{cluster}"
  tls_cert_file = "{certificate}"
  tls_key_file = "{key}"
}}
{own}
api_addr = "https://localhost:{port}"
"#
    );
    fs::write(folder.join("server.hcl"), config).unwrap();
    let log = fs::File::create(folder.join("server.log")).unwrap();
    let mut command = Command::new(program());
    command.arg("server").arg("-config").arg(folder.join("server.hcl"));
    command.stdin(Stdio::null()).stdout(log.try_clone().unwrap()).stderr(log);
    (port, command.spawn().unwrap())
}

pub(crate) fn said(output: Output) -> String {
    let (out, err) =
        (String::from_utf8_lossy(&output.stdout), String::from_utf8_lossy(&output.stderr));
    assert!(output.status.success(), "{out}{err}");
    out.into_owned()
}
