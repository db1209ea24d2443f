//! The link named `choria`: Antiphon does the broadcast discovery of a command, and stops it if a
//! region is missing. Choria's program does everything else.

mod error;
mod failure;
mod filter;
mod handover;
mod line;
mod program;
mod search;
mod temporary;

use std::ffi::OsString;
use std::fs::File;
use std::io::{self, Read as _, Write as _};
use std::path::PathBuf;
use std::process::ExitCode;

use rustix::fs::{FileType, fstat};

use self::error::LinkError;
pub use self::handover::answer_choria;
use self::line::{Line, Verb};
use self::program::Choria;
use self::search::{ALLOW_VARIABLE, Found, Job, Printer};
use super::{CommandError, ConnectArgs};
use crate::config::{LinkSettings, Profile};
use crate::environment::Environment;
use crate::text::message_line;
use crate::{one_line, request::ddl};

/// The name of the link, and of Choria's program.
pub const LINK_NAME: &str = "choria";

/// The services whose descriptions are built into Choria's program.
const SERVICES: [&str; 2] = ["aaa_signer", "choria_registry"];

/// The maximum size of standard input. A larger input stops the command.
const INPUT_BYTES_MAX: u64 = 1 << 30;

/// Runs a command line of Choria, without the program's name. Returns only if Choria's program does
/// not replace this process. Must be called outside a Tokio runtime.
pub fn run_link(arguments: &[OsString]) -> ExitCode {
    let line = match Line::parse(arguments.iter().cloned().collect()) {
        Ok(Some(line)) => line,
        Ok(None) => {
            let exec = |choria: Choria| choria.command(arguments).exec();
            return fail(&Choria::find().map_or_else(|error| error, exec));
        }
        Err(error) => return fail(&error),
    };
    run(&line).unwrap_or_else(|error| {
        let code = fail(&error);
        if let Err(unwritten) = failure::write_output(&line, &message(&error))
            && !matches!(error, LinkError::OutputFile { .. })
        {
            report(&unwritten);
        }
        code
    })
}

fn message(error: &LinkError) -> String {
    format!("antiphon: {}", message_line(&one_line(error)))
}

fn report(error: &LinkError) {
    writeln!(io::stderr(), "{}", message(error)).ok();
}

fn fail(error: &LinkError) -> ExitCode {
    report(error);
    error.exit_code()
}

fn run(line: &Line) -> Result<ExitCode, LinkError> {
    let choria = Choria::find()?;
    line.check()?;
    let pass_on = |input| Err(choria.command(&line.words(&[], &[])).with_input(input).exec());
    if line.is_for_choria_alone() {
        return pass_on(None);
    }
    let filter = filter::of(line)?;
    let is_ping = line.verb == Verb::Ping;
    if !is_ping && filter::names_its_nodes(&filter) {
        return pass_on(None);
    }
    let environment = environment();
    let settings =
        LinkSettings::read(line.path("config"), &environment).map_err(CommandError::from)?;
    if !is_ping {
        // These rules are those of go-choria's `client/discovery`.
        let method = line.value("dm").unwrap_or(settings.discovery_method());
        let is_broadcast = matches!(method, "mc" | "broadcast");
        let needs_broadcast = !filter.compound.is_empty() && method != "inventory";
        if !(is_broadcast || needs_broadcast) || is_service(line, &settings.libraries(&environment))
        {
            return pass_on(None);
        }
        if is_broadcast
            && !line.has("dm")
            && let Some(results) = piped_results()?
        {
            return pass_on(Some(results));
        }
    }
    failure::clear_output_file(line)?;
    let connect = connect_args(line, &environment);
    let profile =
        settings.into_profile(&connect.federations, &environment).map_err(CommandError::from)?;
    // Lists of nodes feed actions, so a filter that a site's script adds must apply to them too.
    let printer = match line.verb {
        Verb::Discover | Verb::Ping if !choria.is_script() => Printer::Link,
        Verb::Discover | Verb::Ping | Verb::Request | Verb::Facts => Printer::Choria,
    };
    let job = Job { line, filter: &filter, connect: &connect, environment: &environment, printer };
    broadcast(&job, profile, &choria)
}

/// Does the discovery of a command, and lets Choria's program do the rest.
fn broadcast(job: &Job<'_>, profile: Profile, choria: &Choria) -> Result<ExitCode, LinkError> {
    let line = job.line;
    if job.printer == Printer::Link {
        return job.find(profile)?.completeness.map(|()| ExitCode::SUCCESS);
    }
    // Choria's ping takes no nodes from outside.
    if line.verb == Verb::Ping {
        return choria
            .command(&line.words(&[], &[]))
            .run_beside(|| job.find(profile)?.completeness);
    }
    // The copy is made first, because shells can only name descriptors up to 9.
    let messages = rustix::io::dup(io::stderr()).ok();
    let Found { discovery, completeness } = job.find(profile)?;
    let arguments = discovery.arguments(line, choria, messages)?;
    let command = choria.command(&arguments.words).with_temporary_folder()?;
    if line.verb == Verb::Discover && completeness.is_err() {
        return command.run_beside(|| completeness);
    }
    completeness?;
    Err(command.exec())
}

/// Returns the environment as Choria sees it.
fn environment() -> Environment {
    let mut environment = Environment::of_process();
    environment.folder = environment.logical_folder().to_owned();
    environment.options.allow_missing_regions = list(environment.get(ALLOW_VARIABLE));
    environment
}

fn connect_args(line: &Line, environment: &Environment) -> ConnectArgs {
    // In Choria, the variable replaces the option.
    let is_replaced = environment.get("CHORIA_FED_COLLECTIVE").is_some();
    ConnectArgs {
        config: line.path("config").map(Into::into),
        federations: list(line.value("federations").filter(|_| !is_replaced)),
        ..ConnectArgs::default()
    }
}

/// Splits names at commas. Keeps empty names, so that `--federations ,` is refused.
fn list(text: Option<&str>) -> Vec<String> {
    text.iter().flat_map(|text| text.split(',')).map(|name| name.trim().to_owned()).collect()
}

/// Returns true if the agent is known to be a service. For other services, Choria ignores the nodes.
fn is_service(line: &Line, libraries: &[PathBuf]) -> bool {
    line.agent().is_some_and(|agent| {
        SERVICES.contains(&agent)
            || ddl::find(agent, libraries).is_ok_and(|ddl| ddl.metadata.service)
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
    is_object.then(|| temporary::unnamed_file(&bytes)).transpose()
}
