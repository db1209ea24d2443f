//! Choria's servers in two regions, which record who acts, and a user who runs scripts against them.

use std::{cell::Cell, env, fs, os::unix::fs::symlink, path::Path, process::Stdio};

use antiphon_lab::{names::USER, process::Process, wait};
use antiphon_tests::{Fabric, program};
use serde_json::json;
use tokio::{process::Command, time::timeout};

use super::{PATIENCE, arguments};
use crate::real::reach::user::{Ended, User};

/// The nodes: short name, region, class, and release. Choria's `--nodes` refuses the underscore.
const NODES: [[&str; 4]; 4] = [
    ["a", "eu", "web", "8"],
    ["b", "eu", "db", "10"],
    ["c", "us", "web", "9"],
    ["d_1", "us", "db", "12"],
];
pub(super) const ALL: &str = "a b c d_1";

/// The user's directory `real` has Choria's program, `link` our link with that name, and `ours` has `antiphon`.
pub(super) struct Site {
    nodes: Vec<Process>,
    pub(super) user: User,
    runs: Cell<u32>,
    pub(super) fabric: Fabric,
}

#[derive(Debug)]
pub(super) struct Run {
    pub(super) ended: Ended,
    /// A short name for each time that a node has acted, sorted.
    pub(super) acted: String,
    /// The same names, in the order in which the nodes have acted.
    pub(super) order: String,
}

fn start_node(
    choria: &Path,
    fabric: &Fabric,
    [name, region, class, release]: [&str; 4],
) -> Process {
    let identity = format!("{name}.{region}.example.net");
    let arguments = arguments(fabric, region, &identity, ["server", "run"]);
    let facts = fabric.folder().join(format!("{name}.json"));
    let classes = facts.with_extension("txt");
    fs::write(&facts, json!({"dc": region, "release": release}).to_string()).unwrap();
    fs::write(&classes, class).unwrap();
    let more = format!("plugin.yaml = {}\nclassesfile = {}\n", facts.display(), classes.display());
    let config = fs::read_to_string(&arguments[0]).unwrap() + "rpcauthorization = false\n" + &more;
    fs::write(&arguments[0], config).unwrap();
    let arguments = arguments.into_iter().map(Into::into).collect();
    let mut node = Process::new(name, choria, arguments, &facts.with_extension("log"));
    node.start().unwrap();
    node
}

impl Site {
    pub(super) async fn up() -> Self {
        Self::on(Fabric::up(|options| (options.regions, options.nodes) = (2, 0)).await).await
    }

    pub(super) async fn on(fabric: Fabric) -> Self {
        let choria = env::var_os("CHORIA").expect("CHORIA is the path of a program");
        let choria = Path::new(&choria);
        let nodes = NODES.map(|node| start_node(choria, &fabric, node)).into();
        let user = User::of(&fabric);
        let ours = program();
        for (directory, name, target) in
            [("real", "choria", choria), ("link", "choria", &ours), ("ours", "antiphon", &ours)]
        {
            fs::create_dir(user.home().join(directory)).unwrap();
            symlink(target, user.home().join(directory).join(name)).unwrap();
        }
        let site = Self { nodes, user, runs: Cell::new(0), fabric };
        site.until_choria_reaches_all().await;
        site
    }

    pub(super) async fn until_choria_reaches_all(&self) {
        let is_ready = async || (self.alone("act").await.acted == ALL).then_some(());
        assert!(wait::until(PATIENCE, is_ready).await.is_some(), "{:#?}", self.alone("act").await);
    }

    /// Runs a script with Choria's client.
    pub(super) async fn alone(&self, script: &str) -> Run {
        self.run("real", script).await
    }

    /// Runs a script with `antiphon` in the place of `choria`.
    pub(super) async fn ours(&self, script: &str) -> Run {
        self.run("ours", &format!("choria() {{ antiphon \"$@\"; }}; {script}")).await
    }

    /// Runs a script with this `PATH`. Its function `act` disables Puppet, and `$fault` ends the message of that.
    pub(super) async fn run(&self, path: &str, script: &str) -> Run {
        let mark = self.runs.replace(self.runs.get() + 1);
        let act = format!("act() {{ choria req puppet disable message={mark}:$fault \"$@\"; }}");
        let script = format!("{act}; {script}");
        let mut shell = Command::new("/bin/sh");
        shell.args(["-c", &script]).current_dir(self.user.home()).stdin(Stdio::null()).env_clear();
        shell.env("PATH", path).env("HOME", self.user.home()).env("MCOLLECTIVE_CERTNAME", USER);
        let output = timeout(PATIENCE, shell.kill_on_drop(true).output()).await;
        let output = output.expect(&script).unwrap();
        let record = format!(" acted on {mark}:");
        let mut acts: Vec<(u64, _)> = Vec::new();
        for (node, [name, ..]) in self.nodes.iter().zip(NODES) {
            let log = fs::read_to_string(node.log()).unwrap();
            let records = log.lines().filter_map(|line| line.split_once(&record));
            acts.extend(records.map(|(time, _)| (time.parse().unwrap(), name)));
        }
        let names = |acts: &[(u64, &str)]| Vec::from_iter(acts.iter().map(|act| act.1)).join(" ");
        let acted = names(&acts);
        acts.sort_unstable();
        let text = |bytes| String::from_utf8(bytes).unwrap();
        let code = output.status.code();
        let ended = Ended { code, out: text(output.stdout), err: text(output.stderr) };
        Run { ended, acted, order: names(&acts) }
    }
}
