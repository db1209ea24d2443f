//! Runs the programs and webhooks of a playbook on this host.

use std::collections::BTreeMap;
use std::path::Path;
use std::time::Duration;

use antiphon_playbook::{Answer, Request};
use serde_json::{Value, json};

use super::webhook::Webhook;
use crate::environment::program::{Program, Variables};

/// The maximum size of a program's output that is kept.
const OUTPUT_BYTES_MAX: u64 = 64 << 10;

/// Runs a program or calls a webhook. Returns the result with status 0 on success.
pub(super) async fn act(request: &Request, folder: &Path, timeout: Duration) -> Answer {
    let done = match request {
        Request::Command { program, env } => command(program, env, folder, timeout).await,
        Request::Webhook { url, method, headers, body } => {
            let webhook = Webhook { url, method, headers, body: body.as_ref() };
            webhook.call(timeout).await
        }
        Request::Action { .. } | Request::Task { .. } => {
            Err("this request is only for nodes".to_owned())
        }
    };
    match done {
        Ok(data) => Answer { data, ..Answer::default() },
        Err(message) => Answer { status: 1, message, ..Answer::default() },
    }
}

async fn command(
    program: &[String],
    env: &BTreeMap<String, String>,
    folder: &Path,
    timeout: Duration,
) -> Result<Value, String> {
    let program = Program {
        words: program,
        folder,
        variables: Variables::More(env),
        output_bytes_max: OUTPUT_BYTES_MAX,
    };
    let output = program.run(timeout).await?;
    match output.failure() {
        Some(failure) => Err(failure),
        None => {
            let (stdout, stderr) = (output.stdout.text(), output.stderr.text());
            Ok(json!({"exitcode": 0, "stdout": stdout, "stderr": stderr}))
        }
    }
}
