//! The commands for users of Choria: `ping`, `find`, `req`, `facts`, `playbook`, `tasks`, `jobs`.

mod gateways;

use std::{process::ExitCode, sync::Arc, time::Duration};

use antiphon_admin::Report;
use antiphon_client::{
    Console, Environment,
    cli::{
        ConnectArgs, ExpectedRegions, FactsArgs, FindArgs, JobsArgs, PingArgs, PlaybookCommand,
        ReqArgs, TasksCommand,
    },
};
use tokio::{signal::unix::SignalKind, time::timeout};

use self::gateways::Gateways;
use super::runtime;
use crate::{
    Failure,
    context::{Context, Contexts},
    source::admin::{AdminArgs, ssh},
};

/// The time for which a ping waits for the admin API, if no gateway answers on the broker.
const PATIENCE: Duration = Duration::from_secs(1);

/// A command for users of Choria, with its arguments.
#[derive(Debug)]
pub enum Ask {
    /// A discovery ping.
    Ping(PingArgs),
    /// A search for nodes.
    Find(FindArgs),
    /// A request to an agent.
    Req(Box<ReqArgs>),
    /// A summary of the values of a fact.
    Facts(FactsArgs),
    /// A playbook command.
    Playbook(PlaybookCommand),
    /// A command for Puppet's tasks.
    Tasks(TasksCommand),
    /// A command for stored jobs.
    Jobs(JobsArgs),
}

impl Ask {
    /// Returns the options that choose the client, if the command looks for nodes.
    fn connect(&self) -> Option<&ConnectArgs> {
        match self {
            Self::Ping(args) => Some(&args.connect),
            Self::Find(args) => Some(&args.connect),
            Self::Req(args) => Some(&args.connect),
            Self::Facts(args) => Some(&args.connect),
            Self::Playbook(PlaybookCommand::Plan(args)) => Some(&args.connect),
            Self::Playbook(PlaybookCommand::Run(args)) => Some(&args.connect),
            Self::Tasks(TasksCommand::Run(args)) => Some(&args.connect),
            Self::Tasks(TasksCommand::Status(args)) => Some(&args.connect),
            Self::Playbook(_) | Self::Tasks(_) | Self::Jobs(_) => None,
        }
    }

    /// Returns true if the command prints a JSON result, which the next command in a pipe may read.
    fn prints_json_result(&self) -> bool {
        match self {
            Self::Ping(args) => args.format.is_json(),
            Self::Find(args) => args.format.is_json(),
            Self::Req(args) => args.format.is_json(),
            Self::Facts(args) => args.format.is_json(),
            Self::Tasks(TasksCommand::Run(args)) => args.format.is_json(),
            Self::Tasks(TasksCommand::Status(args)) => args.format.is_json(),
            Self::Playbook(_) | Self::Tasks(_) | Self::Jobs(_) => false,
        }
    }
}

/// Returns the arguments for a gateway of the client's fabric: the lab's, or that of the saved
/// context, unless another client is named. Other clients use the gateway of this host.
fn gateway_of(connect: &ConnectArgs, context: Option<&Context>) -> AdminArgs {
    let context = context.filter(|context| context.client == connect.config);
    match context {
        Some(context) if connect.lab.is_none() => AdminArgs::of_context(context),
        _ => AdminArgs::of_lab(connect.lab.clone()),
    }
}

/// Returns the regions with nodes that may get the ping, as a gateway knows them. Returns none if there
/// is no gateway that can be asked without further options, or if it does not answer at once.
async fn expected_regions(admin: AdminArgs, gateways: &Gateways) -> ExpectedRegions {
    let report = async { admin.connect().await?.report().await };
    let Ok(Ok(Report { core, .. })) = timeout(PATIENCE, report).await else {
        return ExpectedRegions::default();
    };
    let mut expected =
        ExpectedRegions { nearest: core.region.to_string(), ..ExpectedRegions::default() };
    for view in
        core.regions.iter().filter(|view| !gateways.excludes(&view.region) && !view.is_away())
    {
        let is_empty = |collective: &String| {
            core.hints.iter().any(|hints| {
                let same = hints.region == view.region && hints.collective == *collective;
                same && hints.complete && hints.identities == 0
            })
        };
        let collectives = view.collectives.iter().filter(|name| !is_empty(name)).cloned();
        expected.collectives.insert(view.region.to_string(), collectives.collect());
    }
    expected
}

/// Runs the command. The client library prints its own errors, in the terms that users of Choria
/// know.
pub fn run(ask: Ask, mut environment: Environment) -> Result<ExitCode, Failure> {
    let context = Contexts::chosen().ok().flatten();
    let admin = ask.connect().map(|connect| gateway_of(connect, context.as_ref()));
    let admin = admin.unwrap_or_default();
    let gateways = Gateways::new(admin.clone());
    // Details such as the name of the own region are not worth a login with ssh for every command, so
    // they come from a saved fabric only if it was saved with this client.
    let admin = match ask.connect() {
        Some(ConnectArgs { config: None, lab, .. }) => AdminArgs::of_lab(lab.clone()),
        Some(_) | None => admin,
    };
    environment.fabric = Some(Arc::new(gateways.clone()));
    let asked = async {
        ssh::leave_to_command(SignalKind::interrupt());
        ssh::leave_to_command(SignalKind::terminate());
        let mut console =
            Console { owes_result: ask.prints_json_result(), ..Console::of_process() };
        match ask {
            Ask::Ping(args) => {
                let expected = expected_regions(admin, &gateways);
                Box::pin(args.run(&mut console, &environment, expected)).await
            }
            Ask::Find(mut args) => {
                if args.is_inventory() {
                    args.gateway_region = gateway_region(admin).await;
                }
                Box::pin(args.run(&mut console, &environment)).await
            }
            Ask::Req(args) => Box::pin(args.run(&mut console, &environment)).await,
            Ask::Facts(args) => Box::pin(args.run(&mut console, &environment)).await,
            Ask::Playbook(command) => Box::pin(command.run(&mut console, &environment)).await,
            Ask::Tasks(command) => Box::pin(command.run(&mut console, &environment)).await,
            Ask::Jobs(args) => args.run(&mut console, &environment),
        }
    };
    Ok(runtime()?.block_on(asked))
}

/// Returns the region of a gateway, if it answers.
async fn gateway_region(admin: AdminArgs) -> Option<String> {
    let report = admin.connect().await.ok()?.report().await.ok()?;
    Some(report.core.region.to_string())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_client_from_a_saved_context_asks_the_gateway_of_that_context() {
        let context = Context {
            admin: Some("unix:/run/acme.sock".to_owned()),
            client: Some("client.toml".into()),
            ..Context::default()
        };
        let gateway = |config: &str| {
            let connect = ConnectArgs { config: Some(config.into()), ..ConnectArgs::default() };
            gateway_of(&connect, Some(&context)).options()
        };
        assert_eq!(gateway("client.toml"), [("--admin", "unix:/run/acme.sock".to_owned())]);
        assert_eq!(gateway("other.toml"), [], "a client of another fabric");
    }

    #[test]
    fn context_without_a_client_serves_the_client_in_the_usual_place() {
        let context =
            Context { admin: Some("unix:/run/acme.sock".to_owned()), ..Context::default() };
        let gateway = gateway_of(&ConnectArgs::default(), Some(&context));
        assert_eq!(gateway.options(), [("--admin", "unix:/run/acme.sock".to_owned())]);
    }
}
