//! A gateway's machine with a real `sshd` on loopback, and a user whose `ssh` knows it under the names
//! `gateway` and `jump`. Its users, its `sudo` rules and its `/run` exist only in a mount namespace.

use std::{
    fs,
    io::{self, Write},
    os::unix::fs::PermissionsExt,
    path::{Path, PathBuf},
    process::Stdio,
    time::Duration,
};

use antiphon_lab::{Manifest, ports, wait};
use antiphon_tests::{Fabric, Folder, program};
use tokio::{
    process::{Child, Command},
    time::timeout,
};

pub(super) const PATIENCE: Duration = Duration::from_secs(60);

pub(super) struct Host {
    pub(super) fabric: Fabric,
    _sshd: Child,
    folder: Folder,
}

impl Host {
    /// Starts a gateway, and `sshd` with these further settings. Returns `None` if a tool is missing.
    pub(super) async fn start(settings: &str) -> Option<Self> {
        let tools = "test -x /usr/sbin/sshd && command -v sudo && command -v script";
        let probe = Command::new("unshare").args(["--mount", "sh", "-c", tools]).output().await;
        if !probe.is_ok_and(|probe| probe.status.success()) {
            // The test harness hides what `eprintln!` prints in a test that passes.
            let note = b"skipped: ssh:// needs root, sshd, sudo and script\n";
            io::stderr().write_all(note).unwrap();
            return None;
        }
        let fabric = Fabric::up(|options| {
            options.regions = 2;
            options.gateways = 1;
            options.nodes = 1;
            options.gateway_settings =
                toml::from_str("[audit]\nfile = 'audit-{gateway}.jsonl'").unwrap();
        })
        .await;
        let folder = Folder::create();
        let mut sshd = Command::new("unshare");
        sshd.args(["--mount", "sh", "-c", include_str!("host.sh")]).current_dir(folder.path());
        sshd.env("PORT", ports::free().unwrap().to_string()).env("SETTINGS", settings);
        sshd.env("PROGRAM", program()).env("SOCKET", socket_of(&fabric));
        sshd.stdin(Stdio::null()).stderr(fs::File::create(folder.path().join("sshd.log")).unwrap());
        let host = Self { fabric, _sshd: sshd.kill_on_drop(true).spawn().unwrap(), folder };
        host.until_written("sshd.log", "Server listening", 1).await;
        fs::write(host.path("client.toml"), client_of(&host.fabric)).unwrap();
        host.succeed("antiphon context add acme --admin ssh://gateway --client client.toml").await;
        Some(host)
    }

    /// Returns the real path of the gateway's socket. `/run/antiphon/other.sock` leads there too.
    pub(super) fn socket(&self) -> String {
        socket_of(&self.fabric)
    }

    pub(super) fn path(&self, name: &str) -> PathBuf {
        self.folder.path().join(name)
    }

    pub(super) fn read(&self, name: &str) -> String {
        String::from_utf8_lossy(&fs::read(self.path(name)).unwrap_or_default()).into_owned()
    }

    /// Replaces the user's own settings of `ssh`.
    pub(super) fn configure(&self, settings: &str) {
        fs::write(self.path("settings"), settings).unwrap();
    }

    /// Replaces the `antiphon` that root's logins find.
    pub(super) fn install(&self, program: &Path) {
        let file = self.path("remote/antiphon");
        fs::write(&file, format!("#!/bin/sh\nexec '{}' \"$@\"\n", program.display())).unwrap();
        fs::set_permissions(file, fs::Permissions::from_mode(0o755)).unwrap();
    }

    /// Returns a command that runs a line in the user's shell, without a terminal.
    pub(super) fn shell(&self, line: &str) -> Command {
        let mut shell = Command::new("setsid");
        shell.args(["sh", "-c", line]).current_dir(self.folder.path()).env_clear();
        shell.env("PATH", format!("{}:/usr/bin:/bin", self.path("bin").display()));
        shell.env("HOME", self.folder.path()).env("TEST_HOST", self.folder.path());
        shell.env("TMPDIR", self.folder.path()).stdin(Stdio::null()).kill_on_drop(true);
        shell
    }

    /// Runs a line that must exit with this code. Returns its output and its messages.
    pub(super) async fn exit_with(&self, code: i32, line: &str) -> String {
        let output = timeout(PATIENCE, self.shell(line).output()).await.expect(line).unwrap();
        let printed = String::from_utf8([output.stdout, output.stderr].concat()).unwrap();
        assert_eq!(
            output.status.code(),
            Some(code),
            "{line}: {printed}\n{}",
            self.read("sshd.log")
        );
        printed
    }

    pub(super) async fn succeed(&self, line: &str) -> String {
        self.exit_with(0, line).await
    }

    /// Returns the number of attempts to log in so far.
    pub(super) fn logins(&self) -> usize {
        self.read("sshd.log").matches("Connection from").count()
    }

    /// Waits until a file contains the text at least this often.
    pub(super) async fn until_written(&self, file: &str, text: &str, times: usize) {
        let is_written = async || (self.read(file).matches(text).count() >= times).then_some(());
        let written = wait::until(PATIENCE, is_written).await;
        assert!(written.is_some(), "{file} lacks {text:?}: {}", self.read(file));
    }

    /// Waits until the user has no process on either machine.
    pub(super) async fn until_no_process(&self) {
        wait::until(PATIENCE, async || self.processes().is_empty().then_some(())).await;
        assert_eq!(self.processes(), Vec::<String>::new());
    }

    fn processes(&self) -> Vec<String> {
        let mark = format!("TEST_HOST={}", self.folder.path().display());
        let read = |file: PathBuf| fs::read_to_string(file).unwrap_or_default();
        let all = fs::read_dir("/proc").unwrap().flatten().map(|entry| entry.path());
        let marked = all.filter(|process| read(process.join("environ")).contains(&mark));
        marked.map(|process| read(process.join("cmdline"))).collect()
    }
}

fn client_of(fabric: &Fabric) -> String {
    let Manifest { client, regions, .. } = Manifest::read(fabric.lab.dir()).unwrap();
    format!(
        "collectives = ['mcollective']\n[broker]\nservers = {:?}\n\
         [security.v1]\ncertificate = {:?}\nkey = {:?}\nca = {:?}\n",
        regions["eu"].brokers, client.certificate, client.key, client.ca
    )
}

fn socket_of(fabric: &Fabric) -> String {
    fabric.lab.gateway("eu-1").unwrap().admin().replace("unix:", "")
}
