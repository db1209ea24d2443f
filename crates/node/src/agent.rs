//! The agents of a node, whose actions clients can call.

mod choria_util;
mod discovery;
mod external;
mod package;
mod puppet;
mod rpcutil;
mod ruby;
mod service;
mod shell;
mod tasks;

use std::collections::BTreeMap;
use std::collections::btree_map::Entry;
use std::sync::{Arc, LazyLock};
use std::time::Duration;

use antiphon_errors::with_sources;
use serde_json::Value;
use tracing::{info, warn};

use crate::backend::Programs;
use crate::backend::jobs::Jobs;
use crate::backend::packages::Packages;
use crate::backend::puppet::{Puppet, SimulatedPuppet};
use crate::backend::services::Services;
use crate::backend::tasks::Tasks;
use crate::config::{AgentsConfig, NodeConfig, TasksConfig};
use crate::ddl::Ddl;
use crate::node::Node;
use crate::rpc::{Answer, Call, Status};

pub(crate) use discovery::is_ping;
use external::External;
pub(crate) use external::input_problems;
use ruby::Ruby;
pub(crate) use ruby::problems as ruby_problems;

/// The agent that answers pings. It does not use the RPC layer.
pub(crate) const DISCOVERY: &str = "discovery";

/// An agent: its description, and the handler for its actions.
#[derive(Debug)]
pub(crate) struct Agent {
    /// The agent's description. All nodes of a process share it.
    pub(crate) ddl: Arc<Ddl>,
    handler: Handler,
}

/// The handler for the actions of an agent.
#[derive(Debug)]
enum Handler {
    /// Pings, which do not use the RPC layer.
    Discovery,
    /// Facts, inventory and statistics.
    Rpcutil,
    /// The node's connection.
    ChoriaUtil,
    /// The packages of the machine.
    Package(Packages),
    /// The services of the machine.
    Service(Services),
    /// Puppet's agent.
    Puppet(Arc<Puppet>),
    /// Any shell command of the caller.
    Shell(Jobs),
    /// Puppet's tasks.
    Tasks(Arc<Tasks>),
    /// An external program.
    External(External),
    /// A Ruby agent of Choria.
    Ruby(Ruby),
}

/// Agents by name.
pub(crate) type Agents = BTreeMap<String, Arc<Agent>>;

impl Agent {
    fn new(ddl: &LazyLock<Arc<Ddl>>, handler: Handler) -> Self {
        Self { ddl: Arc::clone(ddl), handler }
    }

    fn external(ddl: Ddl, external: External) -> Self {
        Self { ddl: Arc::new(ddl), handler: Handler::External(external) }
    }

    fn ruby(ddl: Ddl, ruby: Ruby) -> Self {
        Self { ddl: Arc::new(ddl), handler: Handler::Ruby(ruby) }
    }

    /// Returns true if inputs that are not in the description are ignored, as in Choria's nodes.
    pub(crate) fn ignores_unknown_inputs(&self) -> bool {
        matches!(self.handler, Handler::Tasks(_))
    }

    /// Returns true if the node checks inputs. Choria's own agents accept all inputs. For them, a
    /// missing name of a fact is an empty name. Ruby agents check their inputs themselves.
    pub(crate) fn checks_inputs(&self) -> bool {
        match self.handler {
            Handler::Discovery | Handler::Rpcutil | Handler::ChoriaUtil | Handler::Ruby(_) => false,
            Handler::Package(_)
            | Handler::Service(_)
            | Handler::Puppet(_)
            | Handler::Shell(_)
            | Handler::Tasks(_)
            | Handler::External(_) => true,
        }
    }

    /// Returns a call without its secret inputs, for the audit log. Returns `None` if it has none.
    pub(crate) async fn without_secrets(&self, call: &Call) -> Option<Call> {
        match &self.handler {
            Handler::Tasks(tasks) => tasks::without_secrets(call, tasks).await,
            Handler::Ruby(_) if self.ddl.metadata.name == TasksConfig::AGENT => {
                tasks::without_inputs(call)
            }
            Handler::Discovery
            | Handler::Rpcutil
            | Handler::ChoriaUtil
            | Handler::Package(_)
            | Handler::Service(_)
            | Handler::Puppet(_)
            | Handler::Shell(_)
            | Handler::External(_)
            | Handler::Ruby(_) => None,
        }
    }

    /// Returns the time after which the node gives up a call. The time that the caller allows a shell
    /// command is added, so that the node still replies after it has killed that command.
    pub(crate) fn timeout(&self, call: &Call) -> Duration {
        let is_shell = matches!(self.handler, Handler::Shell(_));
        let requested = shell::requested_timeout(call).filter(|_| is_shell);
        self.ddl.timeout().saturating_add(requested.unwrap_or_default())
    }

    /// Runs one action, which must be in the description.
    pub(crate) async fn run(&self, call: &Call, node: &Arc<Node>) -> Answer {
        match &self.handler {
            Handler::Discovery => unknown_action(call),
            Handler::Rpcutil => rpcutil::run(call, node).await,
            Handler::ChoriaUtil => choria_util::run(call, node),
            Handler::Package(packages) => package::run(call, packages, node).await,
            Handler::Service(services) => service::run(call, services).await,
            Handler::Puppet(puppet) => puppet::run(call, puppet, node).await,
            Handler::Shell(jobs) => shell::run(call, jobs, node).await,
            Handler::Tasks(tasks) => tasks::run(call, tasks, node).await,
            Handler::External(external) => external.run(call, &self.ddl, node).await,
            Handler::Ruby(ruby) => ruby.run(call).await,
        }
    }
}

/// Returns the agents that a configuration enables. External agents are first asked if they want to
/// run.
pub(crate) async fn load(config: &NodeConfig) -> Agents {
    let mut all = vec![
        Agent::new(&DISCOVERY_DDL, Handler::Discovery),
        Agent::new(&RPCUTIL_DDL, Handler::Rpcutil),
        Agent::new(&CHORIA_UTIL_DDL, Handler::ChoriaUtil),
    ];
    let machine = config.agents.machine.iter();
    all.extend(machine.filter_map(|name| machine_agent(name, &config.agents)));
    if config.agents.shell {
        let jobs = Jobs::new(config.agents.jobs_folder(), "shell");
        all.push(Agent::new(&SHELL_DDL, Handler::Shell(jobs)));
    }
    if let Some(tasks) = &config.agents.tasks {
        all.push(Agent::new(&TASKS_DDL, Handler::Tasks(Arc::new(Tasks::new(tasks)))));
    }
    for folder in &config.agents.external {
        all.extend(external::load(folder, &config.source).await);
    }
    all.extend(ruby::load(&config.agents));
    let mut agents = Agents::new();
    for agent in all {
        if config.agents.inactive.contains(&agent.ddl.metadata.name) {
            info!(agent = agent.ddl.metadata.name, "agent disabled by the configuration");
            continue;
        }
        match agents.entry(agent.ddl.metadata.name.clone()) {
            Entry::Vacant(free) => drop(free.insert(Arc::new(agent))),
            Entry::Occupied(taken) => {
                warn!(agent = taken.key(), "agent ignored: another agent has the same name")
            }
        }
    }
    agents
}

/// Returns an agent that manages the machine, or a simulation of it.
fn machine_agent(name: &str, config: &AgentsConfig) -> Option<Agent> {
    let programs = Programs::of(config.path.as_deref());
    let agent = match (name, config.simulated) {
        ("package", false) => {
            let jobs = Jobs::new(config.jobs_folder(), name);
            Agent::new(&PACKAGE_DDL, Handler::Package(Packages::Machine(programs, jobs)))
        }
        ("package", true) => Agent::new(&PACKAGE_DDL, Handler::Package(Packages::simulated())),
        ("service", false) => {
            Agent::new(&SERVICE_DDL, Handler::Service(Services::Machine(programs)))
        }
        ("service", true) => Agent::new(&SERVICE_DDL, Handler::Service(Services::simulated())),
        ("puppet", false) => {
            let path = config.path.as_deref();
            let puppet = Arc::new(Puppet::of_machine(config.puppet_state.clone(), path));
            Agent::new(&PUPPET_DDL, Handler::Puppet(puppet))
        }
        ("puppet", true) => {
            let puppet = Puppet::Simulated(SimulatedPuppet::new(config.puppet_state.as_deref()));
            Agent::new(&PUPPET_DDL, Handler::Puppet(Arc::new(puppet)))
        }
        _ => return None,
    };
    Some(agent)
}

/// Returns the answer for an action that the agent does not have.
pub(crate) fn unknown_action(call: &Call) -> Answer {
    let (action, agent) = (&call.action, &call.request.agent);
    let message = format_args!("Unknown action {action} for agent {agent}");
    Answer::failed(Status::UnknownAction, message)
}

/// The failure of an action on the machine, with the outputs that the action has nevertheless.
struct Failure {
    message: String,
    data: Value,
}

impl Failure {
    fn new(message: impl ToString, data: Value) -> Self {
        Self { message: message.to_string(), data }
    }
}

impl<E: std::error::Error> From<E> for Failure {
    fn from(error: E) -> Self {
        Self::new(with_sources(&error), Value::Object(serde_json::Map::new()))
    }
}

/// Returns the answer of an action on the machine. The answer states if the action was only
/// simulated.
fn outcome(result: Result<Value, Failure>, simulated: bool) -> Answer {
    let mark = |mut data: Value| {
        if let (true, Some(members)) = (simulated, data.as_object_mut()) {
            members.insert("simulated".to_owned(), Value::Bool(true));
        }
        data
    };
    match result {
        Ok(data) => Answer::ok(&mark(data)),
        Err(Failure { message, data }) => Answer::aborted_with(message, &mark(data)),
    }
}

/// Declares the description of one of our agents. It is parsed once.
macro_rules! ddl {
    ($name:ident, $file:literal) => {
        static $name: LazyLock<Arc<Ddl>> = LazyLock::new(|| {
            let ddl = Ddl::parse(include_str!(concat!("../ddl/", $file)));
            Arc::new(ddl.expect("our descriptions are checked by a test"))
        });
    };
}

ddl!(DISCOVERY_DDL, "discovery.json");
ddl!(RPCUTIL_DDL, "rpcutil.json");
ddl!(CHORIA_UTIL_DDL, "choria_util.json");
ddl!(PACKAGE_DDL, "package.json");
ddl!(SERVICE_DDL, "service.json");
ddl!(PUPPET_DDL, "puppet.json");
ddl!(SHELL_DDL, "shell.json");
ddl!(TASKS_DDL, "bolt_tasks.json");

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_description_can_be_read() {
        for ddl in [
            &DISCOVERY_DDL,
            &RPCUTIL_DDL,
            &CHORIA_UTIL_DDL,
            &PACKAGE_DDL,
            &SERVICE_DDL,
            &PUPPET_DDL,
            &SHELL_DDL,
            &TASKS_DDL,
        ] {
            assert!(ddl.timeout().as_secs() > 0, "{}", ddl.metadata.name);
        }
    }

    #[test]
    fn what_is_simulated_says_so_even_when_it_fails() {
        let answer = outcome(Ok(serde_json::json!({"a": 1})), true);
        assert_eq!(answer.data, r#"{"a":1,"simulated":true}"#);
        let answer = outcome(Err(std::fmt::Error.into()), true);
        assert_eq!(
            (answer.status, answer.data.as_str()),
            (Status::Aborted, r#"{"simulated":true}"#)
        );
        assert_eq!(outcome(Err(std::fmt::Error.into()), false).data, "{}");
    }
}
