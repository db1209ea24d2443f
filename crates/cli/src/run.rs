//! Runs the command that a command line names.

use std::process::ExitCode;

use antiphon_client::Environment;

use crate::{
    Failure,
    args::{self, Cli, Command},
    command::{
        block_on,
        change::{drain, halt, link, log_level, observe, policy, undrain},
        choria::{self, Ask},
        completion, config, context, gateway, identity, lab, man, node,
        read::{self, archive, check, explain, requests, top, topology, trace},
        region,
        sim::{self, replay},
        version,
    },
    console,
    resource::Resource,
};

/// Runs a command and returns its exit code.
pub(crate) fn run(cli: Cli, commit: Option<&str>) -> Result<ExitCode, Failure> {
    let read = |resource, args| block_on(read::run(&resource, &args));
    let ask = |ask| choria::run(ask, Environment::of_process());
    match cli.command {
        Command::Gateway(command) => gateway::run(command),
        Command::Config(command) => config::run(command).map(Into::into),
        Command::Identity(command) => identity::run(command).map(Into::into),
        Command::Region(command) => region::run(command).map(Into::into),
        Command::Node(command) => node::run(command),
        Command::Lab(command) => lab::run(command).map(Into::into),
        Command::Status { args, strict } => read(Resource::Status { strict }, args),
        Command::Regions(args) => read(Resource::Regions, args),
        Command::Gateways(args) => read(Resource::Gateways, args),
        Command::Nodes(args) => block_on(args.run()),
        Command::Links(args) => read(Resource::Links, args),
        Command::Routes { args, region, all } => read(Resource::Routes { to: region, all }, args),
        Command::Collectives(args) => read(Resource::Collectives, args),
        Command::Drops { args, examples } => read(Resource::Drops { examples }, args),
        Command::Check(args) => check::run(&args).map(Into::into),
        Command::Console(args) => console::run(&args).map(Into::into),
        Command::Archive(args) => archive::run(&args).map(Into::into),
        Command::Explain(args) => explain::run(&args).map(Into::into),
        Command::Trace(args) => trace::run(&args).map(Into::into),
        Command::Requests(args) => block_on(requests::run(&args)),
        Command::Audit(args) => block_on(args.run()),
        Command::Events(args) => block_on(args.run()),
        Command::Drain(args) => block_on(drain::run(&args)),
        Command::Policy(command) => block_on(policy::run(command)),
        Command::Ping(args) => ask(Ask::Ping(args)),
        Command::Find(args) => ask(Ask::Find(args)),
        Command::Req(args) => ask(Ask::Req(Box::new(args))),
        Command::Facts(args) => ask(Ask::Facts(args)),
        Command::Playbook(command) => ask(Ask::Playbook(command)),
        Command::Tasks(command) => ask(Ask::Tasks(command)),
        Command::Jobs(args) => ask(Ask::Jobs(args)),
        Command::Sim(command) => sim::run(command),
        Command::Undrain(args) => block_on(undrain::run(&args)),
        Command::Halt(args) => block_on(halt::halt(&args)),
        Command::Resume(args) => block_on(halt::resume(&args)),
        Command::Observe(args) => block_on(observe::run(&args)),
        Command::Link(command) => block_on(link::run(command)),
        Command::LogLevel(args) => block_on(log_level::run(&args)),
        Command::Topology(args) => topology::run(&args).map(Into::into),
        Command::Top(args) => top::run(&args).map(Into::into),
        Command::Man(args) => man::run(&args, args::command()).map(Into::into),
        Command::Replay(args) => replay::run(&args).map(Into::into),
        Command::Context(command) => context::run(command).map(Into::into),
        Command::Completion(args) => completion::run(&args, args::command()).map(Into::into),
        Command::Version(args) => version::run(&args, commit).map(Into::into),
    }
}
