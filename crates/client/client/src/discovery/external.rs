//! Asks an external program for nodes, in the same way as Choria (go-choria
//! `providers/discovery/external`): the request and the reply are JSON files.

use std::collections::BTreeMap;
use std::io::{Read as _, Write as _};
use std::path::Path;
use std::time::Duration;

use antiphon_wire::{Cluster, Collective, FactFilter, Filter};
use serde::Deserialize;
use serde_json::{Value, json};
use tempfile::NamedTempFile;

use super::Discovered;
use crate::environment::program::{Program, Variables};

pub(crate) const REQUEST: &str = "io.choria.choria.discovery.v1.external_request";
pub(crate) const REPLY: &str = "io.choria.choria.discovery.v1.external_reply";
const SCHEMA: &str = "https://choria.io/schemas/choria/discovery/v1/external_request.json";

/// The shortest time that a program gets, as in Choria.
const TIMEOUT_MIN: Duration = Duration::from_secs(1);

/// The limit in bytes for a reply. The names of a million nodes need less.
const REPLY_BYTES_MAX: u64 = 64 << 20;

/// The limit in bytes for what a program prints. It is only used in messages.
const OUTPUT_BYTES_MAX: u64 = 64 << 10;

/// A question to an external program.
pub(crate) struct Question<'a> {
    /// The program and its arguments.
    pub(crate) command: &'a [String],
    pub(crate) collective: &'a Collective,
    pub(crate) filter: &'a Filter,
    pub(crate) federations: &'a [Cluster],
    /// The options of the user, which only the program interprets.
    pub(crate) options: &'a BTreeMap<String, String>,
    pub(crate) timeout: Duration,
}

/// The reason why an external program found no nodes.
#[derive(Debug, thiserror::Error)]
#[error("external discovery: {0}")]
pub struct ExternalError(String);

#[derive(Deserialize)]
struct Reply {
    #[serde(default)]
    protocol: String,
    nodes: Option<Vec<String>>,
    error: Option<String>,
}

impl Question<'_> {
    /// Runs the program and returns the nodes that it names.
    pub(crate) async fn ask(&self) -> Result<Discovered, ExternalError> {
        let name = self.command.first().map_or("", String::as_str);
        let reply = self.reply().await.map_err(ExternalError)?;
        let invalid = |problem: String| ExternalError(format!("{name}: {problem}"));
        if reply.is_empty() {
            return Err(invalid("wrote nothing to the file in CHORIA_EXTERNAL_REPLY".to_owned()));
        }
        let reply: Reply = serde_json::from_slice(&reply)
            .map_err(|error| invalid(format!("wrote a reply that is not valid JSON: {error}")))?;
        if let Some(error) = reply.error.filter(|error| !error.is_empty()) {
            return Err(invalid(error));
        }
        if reply.protocol != REPLY {
            let found = reply.protocol;
            return Err(invalid(format!("its reply has the protocol {found:?}, not {REPLY:?}")));
        }
        let mut discovered = Discovered::default();
        discovered.add_names(reply.nodes.unwrap_or_default(), name);
        Ok(discovered)
    }

    /// Runs the program and returns the content of its reply.
    async fn reply(&self) -> Result<Vec<u8>, String> {
        let failed = |error| format!("cannot write a temporary file: {error}");
        let (mut request, reply) =
            (NamedTempFile::new().map_err(failed)?, NamedTempFile::new().map_err(failed)?);
        request.write_all(self.request().to_string().as_bytes()).map_err(failed)?;
        let path = |file: &NamedTempFile| file.path().display().to_string();
        let arguments = [path(&request), path(&reply), REQUEST.to_owned()];
        let words: Vec<_> = self.command.iter().cloned().chain(arguments).collect();
        let program = Program {
            words: &words,
            folder: &std::env::temp_dir(),
            variables: Variables::Only(vec![
                ("CHORIA_EXTERNAL_REQUEST", request.path().into()),
                ("CHORIA_EXTERNAL_REPLY", reply.path().into()),
                ("CHORIA_EXTERNAL_PROTOCOL", REQUEST.into()),
                ("PATH", std::env::var_os("PATH").unwrap_or_default()),
            ]),
            output_bytes_max: OUTPUT_BYTES_MAX,
        };
        program.succeed(self.timeout()).await?;
        // The program may have replaced the file.
        read(reply.path()).map_err(|error| format!("cannot read the reply: {error}"))
    }

    fn timeout(&self) -> Duration {
        self.timeout.max(TIMEOUT_MIN)
    }

    fn request(&self) -> Value {
        let seconds = self.timeout().as_secs_f64();
        json!({
            "$schema": SCHEMA,
            "protocol": REQUEST,
            "collective": self.collective,
            "federations": self.federations,
            "filter": filter_json(self.filter),
            "options": self.options,
            "timeout": seconds,
        })
    }
}

/// Returns a filter in the form that a request has.
pub(crate) fn filter_json(filter: &Filter) -> Value {
    let Filter { fact, class, agent, identity, compound } = filter;
    let condition = |condition: &FactFilter| {
        let FactFilter { fact, operator, value } = condition;
        json!({"fact": fact, "operator": operator, "value": value})
    };
    let expression = |text: &String| json!({"expr": text});
    let compound = compound.iter().map(|group| group.iter().map(expression).collect::<Value>());
    json!({
        "fact": fact.iter().map(condition).collect::<Value>(),
        "cf_class": class,
        "agent": agent,
        "identity": identity,
        "compound": compound.collect::<Value>(),
    })
}

fn read(path: &Path) -> std::io::Result<Vec<u8>> {
    let mut bytes = Vec::new();
    let file = std::fs::File::open(path)?;
    if file.take(REPLY_BYTES_MAX + 1).read_to_end(&mut bytes)? as u64 > REPLY_BYTES_MAX {
        let problem = format!("it is larger than {REPLY_BYTES_MAX} bytes");
        return Err(std::io::Error::other(problem));
    }
    Ok(bytes)
}
