//! The commands for Choria's users, ready for use in a command line: `ping`, `find`, `req`,
//! `facts`, `tasks`, `playbook` and `jobs`.
//!
//! Each `…Args` type parses its options with clap. Its `run` method connects, does the work,
//! prints the result and returns the exit code.

mod answering;
pub(crate) mod console;
mod discovery;
mod end;
mod error;
mod facts;
mod failed_result;
mod find;
mod job;
mod jobs;
mod judgement;
mod link;
mod missing;
mod names;
mod offline;
mod options;
mod ping;
mod piped;
mod playbook;
mod progress;
mod region;
mod req;
mod scope;
mod session;
mod tasks;
mod view;

use std::process::ExitCode;

pub(crate) use discovery::DiscoveryArgs;
pub use error::CommandError;
pub use facts::FactsArgs;
pub use failed_result::failed_result;
pub use find::FindArgs;
pub use jobs::{JobDocument, JobsArgs, JobsDocument};
pub use link::{LINK_NAME, answer_choria, run_link};
pub use missing::ExpectedRegions;
pub use options::ConnectArgs;
pub(crate) use options::{FilterArgs, FormatArgs};
pub use ping::PingArgs;
pub use playbook::{
    PlanDocument, PlaybookCommand, RunsDocument, SimulatePlaybookArgs, SimulationDocument,
    VirtualRegion,
};
pub(crate) use req::BatchArgs;
pub use req::{AgentHelp, ReqArgs};
pub use session::Session;
pub(crate) use tasks::TaskSourceArgs;
pub use tasks::{TaskDocument, TasksCommand, TasksDocument};

use antiphon_errors::Exit;
use antiphon_wire::Filter;

use self::piped::Effect;
use crate::cli::console::Console;
use crate::config::Profile;
use crate::connection::client::Client;
use crate::connection::connect::connect;
use crate::connection::known_brokers::Memory;
use crate::environment::Environment;
use crate::one_line;
pub use crate::report::outcome::Verdict;
use crate::report::render::Style;

/// Connects, runs `work` with the client, disconnects and returns the exit code.
async fn with_client(
    options: &ConnectArgs,
    console: &mut Console,
    environment: &Environment,
    work: impl AsyncFnOnce(&mut Session<'_>) -> Result<Exit, CommandError>,
) -> ExitCode {
    let result = match client(options, console, environment).await {
        Ok(mut client) => {
            let result = work(&mut Session::new(&mut client, console)).await;
            Box::pin(client.close()).await;
            result
        }
        Err(error) => Err(error),
    };
    conclude(result, console)
}

/// Connects to a broker as the options specify.
async fn client(
    options: &ConnectArgs,
    console: &mut Console,
    environment: &Environment,
) -> Result<Client, CommandError> {
    let profile = profile(options, console, environment)?;
    connected(profile, options, console, environment).await
}

/// Reads the configuration, and prints what the user should know about it.
fn profile(
    options: &ConnectArgs,
    console: &mut Console,
    environment: &Environment,
) -> Result<Profile, CommandError> {
    let profile = options.profile(environment)?;
    if let Err(ignored) = options.check_region() {
        console.warn(&ignored.to_string());
    }
    if !profile.colour {
        console.style = Style::Plain;
    }
    if profile.anonymous_tls {
        let file = profile.config.origin.display();
        console.warn(&format!(
            "the broker's certificate is not verified: no CA in {file}; add one there"
        ));
    }
    for (file, line) in &profile.ignored_lines {
        console.warn(&format!(
            "{}:{line}: ignored, because it is not key = value; correct or remove it",
            file.display()
        ));
    }
    Ok(profile)
}

async fn connected(
    profile: Profile,
    options: &ConnectArgs,
    console: &Console,
    environment: &Environment,
) -> Result<Client, CommandError> {
    let mut client = tokio::select! {
        client = connect(profile, console.stop.clone()) => client?,
        () = console.stop.cancelled() => return Err(CommandError::Interrupted),
    };
    if let Some(fabric) = &environment.fabric {
        // A configuration in a pipe cannot be read again, which is no reason to stop.
        let region = options.configured_region(&client.config, environment).ok().flatten();
        client.set_fabric(fabric.clone(), region);
    }
    // A lab's ports are soon used again, and its admin API shows whether gateways should answer.
    if options.lab.is_none() {
        client.memory = Memory::of(&client.config, environment);
    }
    client.keep_jobs(environment);
    client.use_options(environment);
    Ok(client)
}

/// Checks the filter of a command that only reads, and looks for a list of nodes on standard input.
async fn prepare(
    discovery: &mut DiscoveryArgs,
    filter: Result<Filter, CommandError>,
    console: &mut Console,
    environment: &Environment,
) -> Result<(), CommandError> {
    discovery.take_input(&filter?, Effect::Reads, console, environment).await
}

/// Does the same as [`prepare`] for a command that runs an action.
async fn prepare_action(
    discovery: &mut DiscoveryArgs,
    filter: Result<Filter, CommandError>,
    is_change: bool,
    console: &mut Console,
    environment: &Environment,
) -> Result<(), CommandError> {
    let effect = if is_change { Effect::Changes } else { Effect::Acts };
    discovery.take_input(&filter?, effect, console, environment).await
}

/// Prints the error, if there is one, and returns the exit code.
fn conclude(result: Result<Exit, CommandError>, console: &mut Console) -> ExitCode {
    let code = result.map(Exit::code).unwrap_or_else(|error| {
        let message = one_line(&error);
        if !error.is_quiet() {
            console.say(&format!("error: {message}"));
        }
        if console.owes_result {
            // The exit code already reports a failure.
            console.print(&failed_result(&message)).ok();
        }
        error.code()
    });
    ExitCode::from(code)
}
