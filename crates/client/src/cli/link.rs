//! The link named `choria`: Antiphon does the broadcast discovery of a command, and stops it if a
//! region is missing. Choria's program does everything else.

mod error;
mod filter;
mod line;
mod program;
mod search;

use std::ffi::OsString;
use std::fs::File;
use std::io::{self, Read as _, Write as _};
use std::process::ExitCode;

use rustix::fs::{FileType, fstat};
use serde_json::json;

use self::error::LinkError;
use self::line::{Line, Verb};
use self::program::Choria;
use self::search::{ALLOW_VARIABLE, Job};
use super::ConnectArgs;
use crate::config::Config;
use crate::environment::Environment;
use crate::text::message_line;
use crate::{ddl, one_line};

/// The name of the link, and of Choria's program.
pub const LINK_NAME: &str = "choria";

/// The services whose descriptions are built into Choria's program.
const SERVICES: [&str; 2] = ["aaa_signer", "choria_registry"];

/// The maximum size of standard input. A larger input stops the command.
const INPUT_BYTES_MAX: u64 = 1 << 30;

/// Runs a command line of Choria, without the program's name. Returns only if Choria's program does
/// not replace this process. Must be called outside a Tokio runtime.
pub fn run_link(arguments: &[OsString]) -> ExitCode {
    let Err(error) = run(arguments) else { return ExitCode::SUCCESS };
    writeln!(io::stderr(), "antiphon: {}", message_line(&one_line(&error))).ok();
    error.exit_code()
}

fn run(arguments: &[OsString]) -> Result<(), LinkError> {
    let choria = Choria::find()?;
    let words = arguments.iter().map(|word| word.to_string_lossy().into_owned());
    let Some(line) = Line::parse(words.collect())? else {
        return Err(choria.exec(arguments, None));
    };
    let result = run_line(&line, &choria);
    // After empty output, the next `choria req` in a pipeline would discover nodes by itself.
    if result.is_err() && line.verb == Verb::Request && line.has("json") {
        let nothing = if line.has("senders") { json!([]) } else { json!({"replies": []}) };
        writeln!(io::stdout(), "{nothing}").ok();
    }
    result
}

fn run_line(line: &Line, choria: &Choria) -> Result<(), LinkError> {
    line.check()?;
    let pass_on = |input| Err(choria.exec(&line.words(&[], &[]), input));
    if line.is_for_choria_alone() {
        return pass_on(None);
    }
    let filter = filter::of(line)?;
    let is_ping = line.verb == Verb::Ping;
    if !is_ping && filter::names_its_nodes(&filter) {
        return pass_on(None);
    }
    let mut environment = Environment::of_process();
    environment.allow_missing_regions = list(environment.get(ALLOW_VARIABLE));
    let connect = connect_args(line, &environment);
    let profile = connect.profile(&environment)?;
    if !is_ping {
        // These rules are those of go-choria's `client/discovery`.
        let method = line.value("dm").unwrap_or(&profile.config.discovery_method);
        let is_broadcast = matches!(method, "mc" | "broadcast");
        let needs_broadcast = !filter.compound.is_empty() && method != "inventory";
        if !(is_broadcast || needs_broadcast) || is_service(line, &profile.config) {
            return pass_on(None);
        }
        if is_broadcast
            && !line.has("dm")
            && let Some(results) = piped_results()?
        {
            return pass_on(Some(results));
        }
    }
    let job = Job { line, filter: &filter, connect: &connect, environment: &environment };
    let runtime = tokio::runtime::Runtime::new().map_err(LinkError::Runtime)?;
    let nodes = runtime.block_on(Box::pin(job.find(profile)));
    runtime.shutdown_background();
    match line.verb {
        Verb::Discover | Verb::Ping => nodes.map(drop),
        Verb::Request | Verb::Facts => Err(choria.exec_on(line, &nodes?)),
    }
}

fn connect_args(line: &Line, environment: &Environment) -> ConnectArgs {
    // In Choria, the variable replaces the option.
    let is_replaced = environment.get("CHORIA_FED_COLLECTIVE").is_some();
    ConnectArgs {
        config: line.value("config").map(Into::into),
        federations: list(line.value("federations").filter(|_| !is_replaced)),
        ..ConnectArgs::default()
    }
}

/// Splits names at commas. Keeps empty names, so that `--federations ,` is refused.
fn list(text: Option<&str>) -> Vec<String> {
    text.iter().flat_map(|text| text.split(',')).map(|name| name.trim().to_owned()).collect()
}

/// Returns true if the agent is known to be a service. For other services, Choria ignores the nodes.
fn is_service(line: &Line, config: &Config) -> bool {
    line.agent().is_some_and(|agent| {
        SERVICES.contains(&agent)
            || ddl::find(agent, &config.libraries).is_ok_and(|ddl| ddl.metadata.service)
    })
}

/// Reads standard input to its end, as Choria does. Returns a copy if Choria would take it for the
/// results of a request.
fn piped_results() -> Result<Option<File>, LinkError> {
    let kind = fstat(io::stdin()).map(|status| FileType::from_raw_mode(status.st_mode));
    if matches!(kind, Ok(FileType::CharacterDevice) | Err(_)) {
        return Ok(None);
    }
    let mut bytes = Vec::new();
    let mut input = io::stdin().take(INPUT_BYTES_MAX);
    input.read_to_end(&mut bytes).map_err(LinkError::Input)?;
    if input.limit() == 0 {
        return Err(LinkError::Input(io::ErrorKind::FileTooLarge.into()));
    }
    let text = String::from_utf8_lossy(&bytes);
    let is_object = text.trim_start().starts_with('{') && text.trim_end().ends_with('}');
    is_object.then(|| program::inherited_file(&bytes)).transpose()
}
