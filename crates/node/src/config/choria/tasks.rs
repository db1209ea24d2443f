//! Puppet's tasks on a node with a `server.conf`. The node's own agent replaces Choria's Ruby agent
//! `bolt_tasks`, which runs any file of the Puppet Server under the name of any task.

use std::path::Path;

use antiphon_broker::Srv;
use antiphon_errors::with_sources;
use antiphon_puppet::{ENVIRONMENT, Modules, Server, ServerError, TlsFiles};
use antiphon_text::read_text;

use super::super::{AgentsConfig, Environments, Problems, PuppetServer, TaskFiles, TasksConfig};
use super::keys::{Keys, expand_home};
use super::srv_domain;

const ENABLED: &str = "plugin.antiphon.tasks";
const SERVER: &str = "plugin.antiphon.tasks.server";
const MODULES: &str = "plugin.antiphon.tasks.modules";
const ENVIRONMENTS: &str = "plugin.antiphon.tasks.environments";

/// The files that may contain Puppet's settings: of its own packages, and of Debian's.
const PUPPET_CONF: [&str; 2] = ["/etc/puppetlabs/puppet/puppet.conf", "/etc/puppet/puppet.conf"];

/// The folder for runs of a node that does not run as root, in the home folder.
const SPOOL: &str = "~/.local/state/antiphon-node/tasks";

/// Reads the settings for tasks. Without settings, callers can run tasks if they could do so with
/// Choria's agent. Returns `None` if they cannot, or if the agent for tasks must not run.
pub(super) fn tasks(
    keys: &Keys,
    tls: TlsFiles,
    agents: &AgentsConfig,
    problems: &mut Problems,
) -> Option<TasksConfig> {
    let (server, modules) = (keys.text(SERVER), keys.text(MODULES));
    let is_wanted =
        server.is_some() || modules.is_some() || agents.ruby.can_run(TasksConfig::AGENT);
    let is_inactive = agents.inactive.iter().any(|name| name == TasksConfig::AGENT);
    if !keys.flag(ENABLED, is_wanted, problems) || is_inactive {
        return None;
    }
    let files = match (server, modules) {
        (Some(_), Some(_)) => {
            problems.add(SERVER, format_args!("cannot be combined with {MODULES}"));
            return None;
        }
        (None, Some(_)) => TaskFiles::Modules(Modules::new(keys.paths(MODULES))),
        (Some(url), None) => {
            // Missing certificates are no mistake in this file: `node check` reports them.
            if let Err(error @ ServerError::Url { .. }) = Server::new(url, &tls) {
                problems.add(SERVER, with_sources(&error));
            }
            TaskFiles::Server(PuppetServer { url: url.to_owned(), srv: None, tls })
        }
        (None, None) => TaskFiles::Server(of_choria(keys, tls, problems)),
    };
    let names: Vec<_> = keys.list(ENVIRONMENTS).into_iter().map(str::to_owned).collect();
    let environments = match names.is_empty() {
        true => Environments::new([ENVIRONMENT.to_owned()].into_iter().chain(own_environment())),
        false => Environments::new(names),
    };
    let is_root = rustix::process::geteuid().is_root();
    let spool = keys.path("plugin.antiphon.tasks.spool");
    let spool = spool.or_else(|| (!is_root).then(|| expand_home(SPOOL)));
    Some(TasksConfig::new(files, problems.keep(ENVIRONMENTS, environments)?, spool))
}

/// Returns the Puppet Server from which Choria's agent would download tasks.
fn of_choria(keys: &Keys, tls: TlsFiles, problems: &mut Problems) -> PuppetServer {
    let host = keys.text("plugin.choria.puppetserver_host").unwrap_or("puppet");
    let port = keys.text("plugin.choria.puppetserver_port").unwrap_or("8140");
    let use_srv = keys.flag("plugin.choria.use_srv", true, problems);
    let srv = use_srv.then(|| Srv::puppet_servers(srv_domain(keys)));
    PuppetServer { url: format!("https://{host}:{port}"), srv, tls }
}

/// Returns the Puppet environment of this machine. Its catalogs come from there, so its tasks may
/// too.
fn own_environment() -> Option<String> {
    let file = PUPPET_CONF.into_iter().map(Path::new).find(|file| file.exists())?;
    let text = read_text(file).inspect_err(|error| {
        tracing::warn!(file = %file.display(), %error, "cannot read the Puppet environment");
    });
    let environment = environment(&text.ok()?.content)?;
    Environments::new([environment.clone()]).is_ok().then_some(environment)
}

/// Returns the environment in a `puppet.conf`. The section `agent` has precedence over `main`.
fn environment(text: &str) -> Option<String> {
    let (mut section, mut agent, mut main) = ("main", None, None);
    for line in text.lines().map(str::trim) {
        if let Some(name) = line.strip_prefix('[').and_then(|line| line.strip_suffix(']')) {
            section = name.trim();
        } else if let Some((key, value)) = line.split_once('=')
            && key.trim() == "environment"
        {
            match section {
                "agent" => agent = Some(value.trim().to_owned()),
                "main" => main = Some(value.trim().to_owned()),
                _ => {}
            }
        }
    }
    agent.or(main)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_environment_of_puppet_s_agent_is_found() {
        for (text, found) in [
            ("[main]\nenvironment = staging\n", Some("staging")),
            ("[agent]\n  environment=a\n[main]\nenvironment = b\n", Some("a")),
            ("[server]\nenvironment = a\n# environment = b\n", None),
        ] {
            assert_eq!(environment(text).as_deref(), found, "{text}");
        }
    }
}
