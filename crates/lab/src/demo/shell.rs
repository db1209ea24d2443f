//! Runs the commands of the demonstration, and shows them with their output.

use std::{
    env,
    fs::{self, File},
    io,
    path::{Path, PathBuf},
    process::{ExitStatus, Stdio},
};

use serde_json::{Value, json};
use tokio::process::Command;

use super::{DemoError, HOME, say};
use crate::{Lab, config_file::table, names};

/// The file in the lab's folder with the whole output of the last command that was shown or failed.
const OUTPUT: &str = "last-command.log";
/// The most lines of a command's output in an error.
const REASON_LINES: usize = 3;
/// The number of lines that are shown from a list of nodes.
const NODES_SHOWN: usize = 2;
/// The prefixes of the user's variables that would lead a command to another fabric.
const FOREIGN_VARIABLES: [&str; 3] = ["ANTIPHON_", "CHORIA_", "MCOLLECTIVE_"];

/// The shell of a user in the region [`HOME`]. It has its own context and its own jobs in the lab's
/// folder, so commands need no option for the lab, and the real user's files stay as they are.
pub(super) struct Shell {
    program: PathBuf,
    dir: PathBuf,
}

impl Shell {
    /// Writes the configuration of the client, and the context that selects it.
    pub(super) fn of(lab: &Lab, program: &Path) -> io::Result<Self> {
        let manifest = lab.manifest();
        let home = manifest.regions.get(HOME).expect("it is the first region of a lab");
        let (user, dir) = (&manifest.client, lab.dir());
        let client = table(&json!({
            "collectives": [names::COLLECTIVE_V1],
            "broker": { "servers": home.brokers },
            "security": { "v1": { "certificate": user.certificate, "key": user.key, "ca": user.ca } },
        }));
        let client_file = dir.join("client.toml");
        fs::write(&client_file, client.to_string())?;
        let gateway = home.gateways.values().next().expect("its regions have gateways");
        let contexts = table(&json!({
            "current": "demo",
            "context": { "demo": { "admin": gateway.admin, "client": client_file } },
        }));
        fs::create_dir_all(dir.join("antiphon"))?;
        fs::write(dir.join("antiphon/contexts.toml"), contexts.to_string())?;
        Ok(Self { program: program.to_owned(), dir: dir.to_owned() })
    }

    /// Runs a command, shows it with its output, and returns the whole output. Fails unless the
    /// command exits with `code`.
    pub(super) async fn show(&self, line: &str, code: i32) -> Result<String, DemoError> {
        say(&format!("\n$ antiphon {line}"));
        let file = self.dir.join(OUTPUT);
        let run = async {
            // One file for both streams keeps the order that a terminal would show.
            let output = File::create(&file)?;
            let status = self.command(line).stdout(output.try_clone()?).stderr(output).status();
            io::Result::Ok((status.await?, fs::read_to_string(&file)?))
        };
        let (status, text) = run.await.map_err(|source| not_run(line, source))?;
        say(&shortened(&text));
        if status.code() == Some(code) { Ok(text) } else { Err(unexpected(line, status, &text)) }
    }

    /// Runs a command without showing it, and returns its JSON document, whatever the exit code.
    pub(super) async fn json(&self, line: &str) -> Result<Value, DemoError> {
        let line = format!("{line} -o json");
        let output = self.command(&line).output().await.map_err(|source| not_run(&line, source))?;
        serde_json::from_slice(&output.stdout).map_err(|_| {
            // The reason is enough if the whole output cannot be kept.
            fs::write(self.dir.join(OUTPUT), [&*output.stdout, &output.stderr].concat()).ok();
            unexpected(&line, output.status, &String::from_utf8_lossy(&output.stderr))
        })
    }

    fn command(&self, line: &str) -> Command {
        let mut command = Command::new(&self.program);
        command.args(line.split(' ')).stdin(Stdio::null()).kill_on_drop(true);
        for (name, _) in env::vars_os() {
            if FOREIGN_VARIABLES.iter().any(|prefix| name.to_string_lossy().starts_with(prefix)) {
                command.env_remove(name);
            }
        }
        command.env("XDG_CONFIG_HOME", &self.dir).env("XDG_STATE_HOME", &self.dir);
        command.env("COLUMNS", "80");
        command
    }
}

fn not_run(line: &str, source: io::Error) -> DemoError {
    DemoError::Run { command: line.to_owned(), source }
}

/// Returns the error for a command, with the last lines of its output as the reason.
fn unexpected(line: &str, status: ExitStatus, text: &str) -> DemoError {
    let lines: Vec<&str> = text.lines().map(str::trim).filter(|line| !line.is_empty()).collect();
    let last = lines.iter().skip(lines.len().saturating_sub(REASON_LINES)).copied();
    let whole = format!("its output is in {OUTPUT}");
    let reason = last.chain([&*whole]).collect::<Vec<_>>().join("; ");
    DemoError::Unexpected { command: line.to_owned(), status, reason }
}

/// Returns the node with whose name a line begins.
pub(super) fn node_of(line: &str) -> Option<&str> {
    line.split(' ').next().filter(|word| word.ends_with(names::DOMAIN))
}

/// Replaces the middle of each long list of nodes with `…`. All other lines stay as they are.
fn shortened(text: &str) -> String {
    let lines: Vec<&str> = text.lines().collect();
    let lists = lines.chunk_by(|line, next| node_of(line).is_some() && node_of(next).is_some());
    let shown = lists.flat_map(|list| match list {
        [first, .., last] if list.len() > NODES_SHOWN + 1 => vec![*first, "…", *last],
        _ => list.to_vec(),
    });
    shown.collect::<Vec<_>>().join("\n")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_long_lists_of_nodes_are_shortened() {
        let nodes = |count| (1..=count).map(|number| names::node("eu", number) + " 3 ms\n");
        let text = |count| format!("warning\n\n{}\nend", nodes(count).collect::<String>());
        let short = "warning\n\nn1.eu.example.net 3 ms\n…\nn9.eu.example.net 3 ms\n\nend";
        assert_eq!(shortened(&text(9)), short);
        assert_eq!(shortened(&text(3)), text(3));
    }

    #[test]
    fn failed_command_is_explained_by_its_last_lines() {
        let error = unexpected("ping", ExitStatus::default(), "a\nb\n\nc\nd\n").to_string();
        assert!(error.ends_with(": b; c; d; its output is in last-command.log"), "{error}");
    }
}
