//! A user in `eu` who has only a `client.conf`: no context, and no access to a gateway's admin API.

use std::{
    fs::{self, Permissions},
    os::unix::{
        fs::{PermissionsExt as _, chown},
        process::ExitStatusExt as _,
    },
    path::{Path, PathBuf},
    process::Stdio,
};

use antiphon_lab::{relay::Relay, wait};
use antiphon_tests::{Fabric, assert_no_crash, program};
use tokio::{process::Command, time::timeout};

use super::PATIENCE;

/// The user and the group `nobody`.
const NOBODY: u32 = 65_534;

pub(crate) struct User {
    home: PathBuf,
    program: PathBuf,
    /// The id of the user and of the group, if they are not those of the test.
    id: Option<u32>,
}

#[derive(Debug)]
pub(crate) struct Ended {
    pub(crate) code: Option<i32>,
    pub(crate) out: String,
    pub(crate) err: String,
}

impl Ended {
    /// Returns true if the command exited with 2, and its messages contain this text.
    pub(crate) fn fails_with(&self, text: &str) -> bool {
        self.code == Some(2) && self.err.contains(text)
    }
}

impl User {
    /// Returns a user with the lab's certificate.
    pub(crate) fn of(fabric: &Fabric) -> Self {
        let files = fabric.lab.manifest().client;
        let settings = format!(
            "collectives = mcollective\n\
             plugin.security.provider = file\n\
             plugin.security.file.certificate = {}\n\
             plugin.security.file.key = {}\n\
             plugin.security.file.ca = {}\n",
            files.certificate.display(),
            files.key.display(),
            files.ca.display(),
        );
        Self::with(fabric, &settings)
    }

    /// Returns a user with the lab's certificate who is not root, even if the test is.
    pub(crate) fn unprivileged(fabric: &Fabric) -> Self {
        let user = Self::of(fabric);
        if !rustix::process::geteuid().is_root() {
            return user;
        }
        let Self { home, program, .. } = user;
        fs::set_permissions(fabric.folder(), Permissions::from_mode(0o711)).unwrap();
        let copy = |file: &Path| {
            let copy = home.join(file.file_name().unwrap());
            // If this process wrote the program, another test's child could inherit the open file.
            // Starting the copy would then fail with "Text file busy".
            let copied = std::process::Command::new("cp").arg(file).arg(&copy).status().unwrap();
            assert!(copied.success());
            chown(&copy, Some(NOBODY), None).unwrap();
            copy
        };
        let files = fabric.lab.manifest().client;
        let mut config = fs::read_to_string(home.join(".choriarc")).unwrap();
        for file in [files.certificate, files.key, files.ca] {
            config = config.replace(file.to_str().unwrap(), copy(&file).to_str().unwrap());
        }
        fs::write(home.join(".choriarc"), config).unwrap();
        chown(&home, Some(NOBODY), None).unwrap();
        // The checkout may be in root's home directory.
        Self { program: copy(&program), home, id: Some(NOBODY) }
    }

    pub(crate) fn with(fabric: &Fabric, settings: &str) -> Self {
        let home = fabric.folder().join("home");
        fs::create_dir_all(&home).unwrap();
        let brokers = fabric.lab.region("eu").unwrap().broker().urls().join(",");
        let config = format!(
            "plugin.choria.use_srv = false\nplugin.choria.middleware_hosts = {brokers}\n\
             plugin.choria.federation_middleware_hosts = {brokers}\n{settings}"
        );
        fs::write(home.join(".choriarc"), config).unwrap();
        Self { home, program: program(), id: None }
    }

    /// Puts a relay between this user and the broker, which must have a single server.
    pub(crate) async fn connect_through_relay(&self, fabric: &Fabric) -> Relay {
        let url = fabric.lab.region("eu").unwrap().broker().urls().remove(0);
        let (host, port) = url.rsplit_once(':').unwrap();
        let relay = Relay::start(format!("127.0.0.1:{port}").parse().unwrap()).await.unwrap();
        let file = self.home.join(".choriarc");
        let relayed = format!("{host}:{}", relay.address().port());
        fs::write(&file, fs::read_to_string(&file).unwrap().replace(&url, &relayed)).unwrap();
        relay
    }

    pub(crate) fn home(&self) -> &Path {
        &self.home
    }

    /// Returns the process for a command line. `launcher` is a program that starts it, with its options.
    pub(crate) fn command(&self, launcher: &[&str], line: &str) -> Command {
        let mut words =
            launcher.iter().copied().chain(self.program.to_str()).chain(line.split(' '));
        let mut command = Command::new(words.next().unwrap());
        if let Some(id) = self.id {
            command.uid(id).gid(id);
        }
        command.args(words).current_dir(&self.home).stdin(Stdio::null()).kill_on_drop(true);
        command
            .env_clear()
            .env("HOME", &self.home)
            .env("MCOLLECTIVE_CERTNAME", antiphon_lab::names::USER);
        command
    }

    pub(crate) async fn run(&self, line: &str) -> Ended {
        end_of(self.command(&[], line), line).await
    }

    /// Runs a script as Debian's cron does: with `LOGNAME` but without `USER`, and with an empty pipe as
    /// its input. Only the program's directory is added to the `PATH`.
    pub(crate) async fn run_as_cron(&self, script: &str) -> Ended {
        let mut command = Command::new("/bin/sh");
        if let Some(id) = self.id {
            command.uid(id).gid(id);
        }
        let login = antiphon_lab::names::USER.strip_suffix(".mcollective").unwrap();
        let path = format!("{}:/usr/bin:/bin", self.program.parent().unwrap().display());
        let (input, _) = std::io::pipe().unwrap();
        command.args(["-c", script]).current_dir(&self.home).stdin(input).kill_on_drop(true);
        command.env_clear().env("HOME", &self.home);
        command.envs([("LOGNAME", login), ("SHELL", "/bin/sh"), ("PATH", &path)]);
        end_of(command, script).await
    }

    /// Runs a command that a script of the test ends with SIGKILL.
    pub(crate) async fn run_until_killed(&self, line: &str) {
        let output =
            timeout(PATIENCE, self.command(&[], line).output()).await.expect(line).unwrap();
        let kill = rustix::process::Signal::KILL.as_raw();
        assert_eq!(output.status.signal(), Some(kill), "{output:?}");
    }

    /// Repeats a command until it finds a node of `us`, without any warning or note.
    pub(crate) async fn until_good(&self) {
        let is_good = async || {
            let ended = self.run("find --discovery-timeout 0.5").await;
            (ended.code == Some(0) && ended.err.is_empty() && ended.out.contains(".us."))
                .then_some(())
        };
        assert!(wait::until(PATIENCE, is_good).await.is_some(), "{:?}", self.run("find").await);
    }
}

async fn end_of(mut command: Command, line: &str) -> Ended {
    let output = timeout(PATIENCE, command.output()).await.expect(line).unwrap();
    assert_no_crash(&output);
    let text = |bytes| String::from_utf8(bytes).unwrap();
    Ended { code: output.status.code(), out: text(output.stdout), err: text(output.stderr) }
}
