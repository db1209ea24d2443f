//! External agents: programs in any language, each with a DDL file next to it (go-choria
//! `mcorpc/external`).

use std::path::{Path, PathBuf};
use std::time::Duration;

use antiphon_errors::with_sources;
use antiphon_text::{Text, read_text};
use serde::Deserialize;
use serde_json::{Value, json};
use tokio::process::Command;
use tokio::time::timeout;
use tracing::{info, warn};

use super::Agent;
use crate::backend::{ProgramError, output};
use crate::config::AgentsConfig;
use crate::ddl::Ddl;
use crate::node::Node;
use crate::rpc::{Answer, Call, Status};

const ACTIVATION: &str = "io.choria.mcorpc.external.v1.activation_request";
const RPC: &str = "io.choria.mcorpc.external.v1.rpc_request";

/// The timeout for an agent to decide if it wants to run here.
const ACTIVATION_TIMEOUT: Duration = Duration::from_secs(5);

/// The limit in bytes for replies of agents. Larger ones would not fit into a message.
pub(super) const REPLY_BYTES_MAX: u64 = 768 << 10;

/// The reply of an agent. Programs in many languages write null for members that were not set.
#[derive(Debug, Deserialize)]
pub(super) struct Reply {
    statuscode: Option<u8>,
    statusmsg: Option<String>,
    data: Option<Value>,
}

impl From<Reply> for Answer {
    fn from(reply: Reply) -> Self {
        Self {
            status: Status::of_code(reply.statuscode.unwrap_or_default()),
            message: reply.statusmsg.filter(|text| !text.is_empty()).unwrap_or("OK".to_owned()),
            data: reply.data.unwrap_or_else(|| json!({})).to_string(),
        }
    }
}

/// A program that answers requests.
#[derive(Debug)]
pub(crate) struct External {
    program: PathBuf,
    settings: PathBuf,
}

/// The reason why a program gave no answer.
#[derive(Debug, thiserror::Error)]
enum ExternalError {
    #[error("cannot exchange files with the program")]
    Io(#[from] std::io::Error),
    #[error(transparent)]
    Program(#[from] ProgramError),
    #[error("the reply is larger than {REPLY_BYTES_MAX} bytes")]
    TooLarge,
    #[error("the reply is invalid")]
    Reply(#[from] serde_json::Error),
}

/// Returns the agents in a folder that want to run here. Their settings are in `plugin.d`, next to
/// the node's `config`. Agents that cannot be used are logged and left out.
pub(super) async fn load(folder: &Path, config: &Path) -> Vec<Agent> {
    let mut agents = Vec::new();
    for (ddl, program) in candidates(folder) {
        let Some(parsed) = read_ddl(&ddl) else { continue };
        problems_in(&parsed, &ddl).iter().for_each(|problem| warn!("{problem}"));
        let external = External { program, settings: settings(config, &parsed.metadata.name) };
        if external.wants_to_run(&parsed.metadata.name).await {
            info!(agent = parsed.metadata.name, "external agent loaded");
            agents.push(Agent::external(parsed, external));
        }
    }
    agents
}

/// Reads a DDL, if it describes an external agent.
fn read_ddl(file: &Path) -> Option<Ddl> {
    let text = read_text(file).inspect_err(|error| {
        if error.kind() != std::io::ErrorKind::NotFound {
            warn!(ddl = %file.display(), %error, "external agent ignored");
        }
    });
    match Ddl::parse(&text.ok()?.content) {
        Ok(ddl) => (ddl.origin.provider.as_deref() == Some("external")).then_some(ddl),
        Err(error) => {
            warn!(ddl = %file.display(), error = with_sources(&error), "external agent ignored");
            None
        }
    }
}

/// Describes the inputs of the enabled agents for which the node may refuse ordinary values. Runs no agent.
pub(crate) fn input_problems(config: &AgentsConfig) -> Vec<String> {
    let files = config.external.iter().flat_map(|folder| candidates(folder));
    let ddls = files.filter_map(|(file, _)| Some((read_ddl(&file)?, file)));
    let enabled = ddls.filter(|(ddl, _)| !config.inactive.contains(&ddl.metadata.name));
    enabled.flat_map(|(ddl, file)| problems_in(&ddl, &file)).collect()
}

fn problems_in(ddl: &Ddl, file: &Path) -> Vec<String> {
    let mut problems = Vec::new();
    for action in &ddl.actions {
        for (name, input) in &action.input {
            problems.extend(input.validation_problem().map(|cause| {
                format!("{}: input {name} of action {}: {cause}", file.display(), action.name)
            }));
        }
    }
    problems
}

/// Returns the file with an agent's settings. Choria expects a name without an extension, but
/// Puppet adds `.cfg`, and not every agent looks for such a file.
fn settings(config: &Path, agent: &str) -> PathBuf {
    let plain = config.parent().unwrap_or(Path::new("")).join("plugin.d").join(agent);
    let plain = std::path::absolute(&plain).unwrap_or(plain);
    let mut written = plain.clone().into_os_string();
    written.push(".cfg");
    match Path::new(&written) {
        written if !plain.exists() && written.exists() => written.to_owned(),
        _ => plain,
    }
}

/// Returns the DDL file and the program of each agent, sorted by name. They are `NAME.json` and
/// `NAME`, either in this folder or in a folder `NAME`.
fn candidates(folder: &Path) -> Vec<(PathBuf, PathBuf)> {
    let Ok(entries) = std::fs::read_dir(folder) else {
        warn!(folder = %folder.display(), "cannot list external agents");
        return Vec::new();
    };
    let mut paths: Vec<PathBuf> = entries.flatten().map(|entry| entry.path()).collect();
    paths.sort();
    paths.iter().filter_map(|path| candidate(path)).collect()
}

fn candidate(path: &Path) -> Option<(PathBuf, PathBuf)> {
    if path.is_dir() {
        let name = path.file_name()?.to_string_lossy();
        return candidate(&path.join(format!("{name}.json")));
    }
    if path.extension()? != "json" || !path.is_file() {
        return None;
    }
    let program = path.with_extension("");
    let system = format!("{}-linux_{}", program.display(), go_architecture());
    let program = [program, PathBuf::from(system)].into_iter().find(|program| program.is_file())?;
    Some((path.to_owned(), program))
}

/// Returns Go's name for the architecture.
fn go_architecture() -> &'static str {
    match std::env::consts::ARCH {
        "x86_64" => "amd64",
        "aarch64" => "arm64",
        other => other,
    }
}

impl External {
    async fn wants_to_run(&self, agent: &str) -> bool {
        #[derive(Deserialize)]
        struct Activation {
            activate: Option<bool>,
        }
        let request = json!({
            "$schema": "https://choria.io/schemas/mcorpc/external/v1/activation_request.json",
            "protocol": ACTIVATION,
            "agent": agent,
        });
        let asked = timeout(ACTIVATION_TIMEOUT, self.ask(&request, ACTIVATION, &json!({}))).await;
        let answer = asked.map(|reply| {
            reply.and_then(|text| {
                Ok(serde_json::from_str::<Activation>(&text)?.activate == Some(true))
            })
        });
        match answer {
            Ok(Ok(activate)) => activate,
            Ok(Err(error)) => {
                warn!(agent, error = with_sources(&error), "external agent ignored");
                false
            }
            Err(_) => {
                warn!(agent, "external agent ignored: timeout");
                false
            }
        }
    }

    /// Runs an action. Adds the defaults of outputs that the program did not return.
    pub(super) async fn run(&self, call: &Call, ddl: &Ddl, node: &Node) -> Answer {
        let facts = node.inventory().await.facts;
        let reply = self.ask(&request(call), RPC, &facts).await;
        match reply.and_then(|text| Ok(serde_json::from_str::<Reply>(&text)?)) {
            Ok(mut reply) => {
                let outputs = reply.data.get_or_insert_with(|| json!({})).as_object_mut();
                if let (Some(action), Some(outputs)) = (ddl.action(&call.action), outputs) {
                    action.fill_in_outputs(outputs);
                }
                reply.into()
            }
            Err(error) => Answer::aborted(format_args!(
                "{}: {}",
                self.program.display(),
                with_sources(&error)
            )),
        }
    }

    /// Runs the program with files for the request, the reply and the facts. Returns the content of
    /// the reply.
    async fn ask(
        &self,
        request: &Value,
        protocol: &str,
        facts: &Value,
    ) -> Result<String, ExternalError> {
        let folder = tempfile::tempdir()?;
        let file = |name: &str| folder.path().join(name);
        let (request_file, reply_file, facts_file) =
            (file("request"), file("reply"), file("facts"));
        tokio::fs::write(&request_file, request.to_string()).await?;
        tokio::fs::write(&reply_file, "").await?;
        tokio::fs::write(&facts_file, facts.to_string()).await?;
        let mut command = Command::new(&self.program);
        // Choria always passes rpc_request in this argument. The actual protocol is in the
        // environment.
        command.arg(&request_file).arg(&reply_file).arg(RPC).env_clear();
        command
            .env("CHORIA_EXTERNAL_REQUEST", &request_file)
            .env("CHORIA_EXTERNAL_REPLY", &reply_file)
            .env("CHORIA_EXTERNAL_PROTOCOL", protocol)
            .env("CHORIA_EXTERNAL_CONFIG", &self.settings)
            .env("CHORIA_EXTERNAL_FACTS", &facts_file)
            .env("PATH", std::env::var_os("PATH").unwrap_or_default());
        let program = self.program.display().to_string();
        output(&program, command).await?.success(&program)?;
        if tokio::fs::metadata(&reply_file).await?.len() > REPLY_BYTES_MAX {
            return Err(ExternalError::TooLarge);
        }
        Ok(Text::decode(&tokio::fs::read(&reply_file).await?).content)
    }
}

fn request(call: &Call) -> Value {
    let schema = json!("https://choria.io/schemas/mcorpc/external/v1/rpc_request.json");
    call.for_program([("$schema", schema), ("protocol", json!(RPC)), ("data", json!(call.data))])
}
