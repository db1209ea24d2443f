//! Ruby agents, which run through Choria's shim (go-choria `providers/agent/mcorpc/ruby`).

use std::path::{Path, PathBuf};
use std::process::Stdio;

use antiphon_errors::with_sources;
use antiphon_text::read_text;
use serde_json::{Value, json};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::process::Command;
use tracing::{info, warn};

use super::Agent;
use super::external::{REPLY_BYTES_MAX, Reply};
use crate::config::{AgentsConfig, RubyShim, TasksConfig};
use crate::ddl::Ddl;
use crate::rpc::{Answer, Call};

/// The agents that Choria's nodes never run in Ruby.
const NEVER_RUBY: [&str; 3] = ["choria_util", "discovery", "rpcutil"];

/// The key of the shim.
const SHIM: &str = "plugin.choria.agent_provider.mcorpc.agent_shim";

/// A Ruby agent.
#[derive(Debug)]
pub(crate) struct Ruby {
    shim: RubyShim,
}

/// The reason why the shim gave no answer.
#[derive(Debug, thiserror::Error)]
enum ShimError {
    #[error("cannot run {}", program.display())]
    Run { program: PathBuf, source: std::io::Error },
    #[error("the reply is larger than {REPLY_BYTES_MAX} bytes")]
    TooLarge,
    #[error("the reply is invalid")]
    Reply(#[from] serde_json::Error),
}

/// Returns the Ruby agents that can run. Problems are logged.
pub(super) fn load(config: &AgentsConfig) -> Vec<Agent> {
    let (agents, shim) = (agents(config), config.ruby.shim.as_ref());
    problems_of(&agents, shim).iter().for_each(|message| warn!("{message}"));
    let Some(shim) = shim.filter(|shim| shim.missing().is_none()) else { return Vec::new() };
    let agents = agents.into_iter().map(|(ddl, file)| {
        info!(agent = ddl.metadata.name, file = %file.display(), "Ruby agent loaded");
        Agent::ruby(ddl, Ruby { shim: shim.clone() })
    });
    agents.collect()
}

/// Returns a message for each Ruby agent that does not run, or that is not safe, with the setting
/// that changes this.
pub(crate) fn problems(config: &AgentsConfig) -> Vec<String> {
    problems_of(&agents(config), config.ruby.shim.as_ref())
}

fn problems_of(agents: &[(Ddl, PathBuf)], shim: Option<&RubyShim>) -> Vec<String> {
    let reason = match shim {
        Some(shim) => match shim.missing() {
            Some(file) => format!("{} does not exist", file.display()),
            None => return unsafe_tasks(agents).into_iter().collect(),
        },
        None => format!("{SHIM} and .config are not set"),
    };
    let left_out = agents.iter().map(|(ddl, file)| {
        let name = &ddl.metadata.name;
        let own = match name.as_str() {
            "package" | "service" | "puppet" => {
                format!("; plugin.antiphon.agents = {name} enables the one of this node")
            }
            "shell" => "; plugin.antiphon.shell = yes enables the one of this node".to_owned(),
            TasksConfig::AGENT => {
                "; plugin.antiphon.tasks = yes enables the one of this node".to_owned()
            }
            _ => String::new(),
        };
        format!("{}: the agent {name} does not run: {reason}{own}", file.display())
    });
    left_out.collect()
}

/// Returns a warning if Choria's agent for tasks is among the agents that run.
fn unsafe_tasks(agents: &[(Ddl, PathBuf)]) -> Option<String> {
    let (_, file) = agents.iter().find(|(ddl, _)| ddl.metadata.name == TasksConfig::AGENT)?;
    Some(format!(
        "{}: with Choria's agent {}, a caller who may run one task can run the files of any other; \
         plugin.antiphon.tasks = yes enables the agent of this node",
        file.display(),
        TasksConfig::AGENT
    ))
}

/// Returns the Ruby agents that the node should run, with their files. An agent consists of
/// `NAME.rb` and its description `NAME.json`.
fn agents(config: &AgentsConfig) -> Vec<(Ddl, PathBuf)> {
    let mut folders = config.ruby.folders.clone();
    let mut agents = Vec::new();
    while let Some(folder) = folders.pop() {
        let entries = std::fs::read_dir(folder).into_iter().flatten().flatten();
        for entry in entries {
            let path = entry.path();
            if entry.file_type().is_ok_and(|kind| kind.is_dir()) {
                folders.push(path);
            } else if path.extension().is_some_and(|end| end == "json") {
                let program = path.with_extension("rb");
                agents.extend(agent(&path).filter(|_| program.is_file()).map(|ddl| (ddl, program)));
            }
        }
    }
    agents.retain(|(ddl, _)| !config.has(&ddl.metadata.name));
    agents.sort_by(|(ddl, _), (other, _)| ddl.metadata.name.cmp(&other.metadata.name));
    agents
}

/// Reads the description of a Ruby agent.
fn agent(description: &Path) -> Option<Ddl> {
    let text = read_text(description).inspect_err(|error| {
        if error.kind() != std::io::ErrorKind::NotFound {
            warn!(ddl = %description.display(), %error, "Ruby agent ignored");
        }
    });
    match Ddl::parse(&text.ok()?.content) {
        Ok(ddl) => {
            let is_ruby = matches!(ddl.origin.provider.as_deref(), None | Some("" | "ruby"));
            (is_ruby && !NEVER_RUBY.contains(&&*ddl.metadata.name)).then_some(ddl)
        }
        Err(error) => {
            warn!(ddl = %description.display(), error = with_sources(&error), "Ruby agent ignored");
            None
        }
    }
}

impl Ruby {
    /// Runs an action. The shim checks the inputs.
    pub(super) async fn run(&self, call: &Call) -> Answer {
        match self.ask(&request(call)).await {
            Ok(reply) => reply.into(),
            Err(error) => Answer::aborted(with_sources(&error)),
        }
    }

    /// Passes a request to the shim, and returns its reply. The shim is not killed if the caller's
    /// time is up, because its agent may be changing a package.
    async fn ask(&self, request: &Value) -> Result<Reply, ShimError> {
        let RubyShim { program, config } = &self.shim;
        let failed = |source| ShimError::Run { program: program.clone(), source };
        // A name without a folder is a file in the working folder, not a program in `PATH`.
        let mut command = Command::new(std::path::absolute(program).map_err(failed)?);
        command.arg("--config").arg(config).process_group(0);
        command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::null());
        let mut shim = command.spawn().map_err(failed)?;
        if let Some(mut stdin) = shim.stdin.take() {
            stdin.write_all(request.to_string().as_bytes()).await.map_err(failed)?;
        }
        let mut stdout =
            shim.stdout.take().ok_or_else(|| failed(std::io::ErrorKind::BrokenPipe.into()))?;
        let mut text = Vec::new();
        loop {
            let read = stdout.read_buf(&mut text).await.map_err(failed)?;
            // Programs that the agent started may keep the output open, so the end of the reply
            // counts, not that of the output.
            match serde_json::from_slice(&text) {
                Ok(reply) => return Ok(reply),
                Err(error) if read == 0 || !error.is_eof() => return Err(error.into()),
                Err(_) if text.len() as u64 > REPLY_BYTES_MAX => return Err(ShimError::TooLarge),
                Err(_) => {}
            }
        }
    }
}

fn request(call: &Call) -> Value {
    let (agent, caller) = (&call.request.agent, &call.request.caller);
    let body =
        json!({ "agent": agent, "action": call.action, "data": call.data, "caller": caller });
    call.for_program([("body", body)])
}
