//! Choria's configuration format: the `server.conf` of an existing node, with its `plugin.d`
//! folder.
//!
//! The format has `key = value` lines, `#` comments and no sections. `antiphon_choria_config::keys`
//! defines the handling of each key. Existing files have many keys that this node does not use;
//! they are only kept for `rpcutil#get_config_item`. But a key that forbids, narrows or
//! authenticates something in a way that this node does not support is a problem.

mod keys;
mod security;
mod tasks;

use std::fs::File;
use std::path::Path;
use std::time::Duration;

use antiphon_broker::config::CONNECT_TIMEOUT_DEFAULT;
use antiphon_broker::{Auth, Secret, ServerUrl, Srv};
use antiphon_choria_config::LIST_SYNTAX;
use antiphon_config::BrokerSection;
use antiphon_errors::with_sources;
use antiphon_wire::{Collective, Identity};

use tracing::warn;

use super::file::MACHINE_AGENTS;
use super::{
    AgentsConfig, AuditLog, Authorization, BrokerConfig, ConfigError, NodeConfig, Problems,
    PuppetSplay, REGISTRATION_INTERVAL, Registration, RegistrationContent, RubyAgents, RubyShim,
    STATUS_INTERVAL, TlsFiles,
};
use crate::backend::puppet::Layout;
use keys::Keys;

/// The broker if a file names none, as in Choria.
const DEFAULT_BROKER: &str = "puppet:4222";

/// Reads a `server.conf`.
pub(super) fn load(path: &Path) -> Result<NodeConfig, ConfigError> {
    let mut problems = Problems::of(path);
    let keys = match Keys::read(path) {
        Ok(keys) => keys,
        Err(error) => {
            problems.add("", with_sources(&error));
            return problems.finish(None);
        }
    };
    for (file, line) in keys.invalid_lines() {
        warn!("{}:{line}: expected `key = value` or a comment", file.display());
    }
    let config = read(&keys, path, &mut problems);
    keys.check(&mut problems);
    problems.finish(config)
}

fn read(keys: &Keys, path: &Path, problems: &mut Problems) -> Option<NodeConfig> {
    let identity = identity(keys, problems);
    let collectives = collectives(keys, problems);
    let main_collective = match keys.text("main_collective") {
        Some(name) => problems.keep("main_collective", Collective::try_from(name)),
        None => collectives.first().cloned(),
    };
    if let Some(main) = main_collective.as_ref().filter(|main| !collectives.contains(main)) {
        problems.add("main_collective", format_args!("{main} is not one of `collectives`"));
    }
    let name = identity.as_ref().map_or("", Identity::as_str);
    let tls = security::tls(keys, name, problems);
    if let Some(tls) = tls.as_ref().filter(|_| keys.is_empty()) {
        require_default_files(tls, problems);
    }
    let security = security::security(keys, tls.as_ref(), problems);
    let (servers, srv) = servers(keys, problems);
    let registration = registration(keys, main_collective.as_ref(), problems);
    let mut agents = agents(keys, problems);
    let puppet_tls = tls.as_ref().and_then(|tls| security::puppet_server(keys, name, tls));
    agents.tasks = puppet_tls.and_then(|tls| tasks::tasks(keys, tls, &agents, problems));
    let authorization = authorization(keys, path, problems);
    let audit = audit(keys, problems);
    let status_interval =
        keys.seconds("plugin.choria.status_update_interval", problems).unwrap_or(STATUS_INTERVAL);
    let connect_timeout = keys
        .duration("plugin.choria.network.connect_timeout", problems)
        .unwrap_or(CONNECT_TIMEOUT_DEFAULT);
    let handshake_first = keys.flag("plugin.antiphon.handshake_first", false, problems);
    let legacy_certificates = security::legacy_certificates(keys, problems);
    let common = BrokerSection { servers, handshake_first, legacy_certificates, auth: auth(keys) };
    let tls = Some(tls?);
    let config = NodeConfig {
        source: path.to_owned(),
        identity: identity?,
        main_collective: main_collective?,
        collectives,
        broker: BrokerConfig { common, srv, connect_timeout, tls },
        security: security?,
        status_file: keys.path("plugin.choria.status_file_path"),
        status_interval,
        facts_files: keys.paths("plugin.yaml"),
        classes_file: keys.path("classesfile").or_else(|| Some(Layout::installed().classes())),
        authorization,
        run_copies: keys.flag("plugin.antiphon.run_copies", false, problems),
        audit,
        registration,
        agents,
        items: keys.items(),
    };
    Some(config.with_token_login().with_items())
}

/// Reports a file without settings, unless Choria's defaults can work on this machine. Otherwise the
/// node would blame a file of Puppet that the operator has never named.
fn require_default_files(tls: &TlsFiles, problems: &mut Problems) {
    let mut files = [&tls.ca, &tls.certificate, &tls.key].into_iter().flatten();
    if let Some(missing) = files.find(|file| File::open(file).is_err()) {
        let reason = format!(
            "the file has no settings: it is empty, or the wrong file. Choria's defaults do not work \
             here, because {} cannot be read",
            missing.display()
        );
        problems.add("", reason);
    }
}

fn identity(keys: &Keys, problems: &mut Problems) -> Option<Identity> {
    let host_name = || std::fs::read_to_string("/proc/sys/kernel/hostname").ok();
    let name = keys.text("identity").map(str::to_owned).or_else(host_name).unwrap_or_default();
    if name.trim().contains(LIST_SYNTAX) {
        problems.add("identity", format_args!("{name:?} is not an identity"));
    }
    problems.keep("identity", Identity::try_from(name.trim()))
}

fn collectives(keys: &Keys, problems: &mut Problems) -> Vec<Collective> {
    let mut names = keys.list("collectives");
    if names.is_empty() {
        names.push(if security::is_v2(keys) { "choria" } else { "mcollective" });
    }
    for name in names.iter().filter(|name| name.contains(LIST_SYNTAX)) {
        problems.add("collectives", format_args!("{name:?} is not a collective"));
    }
    let made = names.into_iter().map(Collective::try_from);
    made.filter_map(|made| problems.keep("collectives", made)).collect()
}

/// Returns the configured brokers. If there are none, returns Choria's default broker, and the DNS
/// records to try before it.
fn servers(keys: &Keys, problems: &mut Problems) -> (Vec<ServerUrl>, Option<Srv>) {
    const KEY: &str = "plugin.choria.middleware_hosts";
    let use_srv = keys.flag("plugin.choria.use_srv", true, problems);
    let mut hosts = keys.list(KEY);
    let srv = (hosts.is_empty() && use_srv).then(|| Srv::brokers(srv_domain(keys)));
    if hosts.is_empty() {
        hosts.push(DEFAULT_BROKER);
    }
    let servers = hosts.into_iter().map(str::parse::<ServerUrl>);
    (servers.filter_map(|server| problems.keep(KEY, server)).collect(), srv)
}

/// Returns the domain for SRV records. As in Choria, the environment variable has precedence.
fn srv_domain(keys: &Keys) -> Option<String> {
    let variable = std::env::var("CHORIA_SRV_DOMAIN").ok().filter(|domain| !domain.is_empty());
    variable.or_else(|| keys.text("plugin.choria.srv_domain").map(str::to_owned))
}

/// Returns the credentials for plain NATS. As in Choria, environment variables have precedence over
/// the file.
fn auth(keys: &Keys) -> Auth {
    let value = |name: &str| {
        let variable = std::env::var(format!("MCOLLECTIVE_NATS_{}", name.to_uppercase()));
        variable.ok().or_else(|| keys.text(&format!("plugin.nats.{name}")).map(str::to_owned))
    };
    let user = value("username").or_else(|| value("user"));
    let password = value("password").or_else(|| value("pass"));
    match (value("credentials"), user, password) {
        (Some(file), ..) => {
            Auth::Credentials { credentials: Secret::File(keys::expand_home(&file)) }
        }
        (None, Some(user), Some(password)) => {
            Auth::Password { user, password: Secret::Text(password) }
        }
        (None, ..) => Auth::Anonymous,
    }
}

fn authorization(keys: &Keys, path: &Path, problems: &mut Problems) -> Authorization {
    if !keys.flag("rpcauthorization", true, problems) {
        return Authorization::Off;
    }
    let provider = keys.text("rpcauthprovider").unwrap_or("action_policy");
    if provider == "aaasvc" {
        return Authorization::Token;
    }
    if provider != "action_policy" {
        problems.add("rpcauthprovider", "must be action_policy or aaasvc");
    }
    let default = keys
        .flag("plugin.actionpolicy.enable_default", false, problems)
        .then(|| keys.text("plugin.actionpolicy.default_name").unwrap_or("default").to_owned());
    Authorization::ActionPolicy {
        folder: path.parent().unwrap_or(Path::new("")).join("policies"),
        default,
        allow_unconfigured: keys.flag("plugin.actionpolicy.allow_unconfigured", false, problems),
    }
}

fn audit(keys: &Keys, problems: &mut Problems) -> Option<AuditLog> {
    const FILE: &str = "plugin.rpcaudit.logfile";
    const MODE: &str = "plugin.rpcaudit.logfile.mode";
    const GROUP: &str = "plugin.rpcaudit.logfile.group";
    if !keys.flag("rpcaudit", false, problems) {
        return None;
    }
    let Some(file) = keys.path(FILE) else {
        problems.add(FILE, "is missing, but `rpcaudit` is enabled");
        return None;
    };
    let mut log = AuditLog::at(file);
    if let Some(text) = keys.text(MODE) {
        let mode = u32::from_str_radix(text.trim_start_matches("0o"), 8).ok();
        match mode.filter(|mode| *mode <= 0o777) {
            Some(mode) => log.mode = mode,
            None => problems.add(MODE, "must be a mode in octal digits, such as 0640"),
        }
    }
    if let Some(name) = keys.text(GROUP) {
        log.group = group_id(name);
        if log.group.is_none() {
            problems.add(GROUP, format_args!("{name:?} is not a group in /etc/group"));
        }
    }
    Some(log)
}

/// Returns the id of a group on this machine.
fn group_id(name: &str) -> Option<u32> {
    if let Ok(id) = name.parse() {
        return Some(id);
    }
    let groups = std::fs::read_to_string("/etc/group").ok()?;
    let line = groups.lines().find(|line| line.split(':').next() == Some(name))?;
    line.split(':').nth(2)?.parse().ok()
}

fn registration(
    keys: &Keys,
    main_collective: Option<&Collective>,
    problems: &mut Problems,
) -> Option<Registration> {
    let kind = *keys.list("registration").first()?;
    let key = |name: &str| format!("plugin.choria.registration.{kind}.{name}");
    let content = match kind {
        "file_content" => match keys.path(&key("data")) {
            Some(file) => Some(RegistrationContent::File(file)),
            None => {
                problems.add(key("data"), "is missing");
                None
            }
        },
        "inventory_content" => Some(RegistrationContent::Inventory),
        other => {
            problems.add(
                "registration",
                format_args!("must be file_content or inventory_content, not {other:?}"),
            );
            None
        }
    };
    let collective = match keys.text("registration_collective") {
        Some(name) => problems.keep("registration_collective", Collective::try_from(name)),
        None => main_collective.cloned(),
    };
    Some(Registration {
        interval: keys.seconds("registerinterval", problems).unwrap_or(REGISTRATION_INTERVAL),
        target: keys.text(&key("target")).map(str::to_owned),
        compress: keys.flag(&key("compression"), true, problems),
        content: content?,
        collective: collective?,
    })
}

/// Reads the settings of agents. External agents are in Choria's folders. Our own agents that
/// change the machine are enabled by keys that only this node has.
fn agents(keys: &Keys, problems: &mut Problems) -> AgentsConfig {
    const MACHINE: &str = "plugin.antiphon.agents";
    let machine: Vec<String> = keys.list(MACHINE).into_iter().map(str::to_owned).collect();
    for name in machine.iter().filter(|name| !MACHINE_AGENTS.contains(&name.as_str())) {
        problems.add(MACHINE, format_args!("must be package, service or puppet, not {name:?}"));
    }
    let folders = keys.text("plugin.choria.agent_provider.mcorpc.libdir").unwrap_or_default();
    let folders = folders.split([':', ',']).map(str::trim).filter(|folder| !folder.is_empty());
    let folders: Vec<_> =
        folders.map(|folder| keys::expand_home(folder).join("mcollective/agent")).collect();
    AgentsConfig {
        machine,
        path: keys.text("plugin.antiphon.path").map(str::to_owned),
        jobs: keys.path("plugin.antiphon.jobs"),
        puppet_state: keys.path("plugin.antiphon.puppet_state"),
        puppet_server_override: keys.flag("plugin.puppet.allow_server_override", false, problems),
        puppet_splay: puppet_splay(keys, problems),
        inactive: keys.switched_off("plugin.", ".activate_agent", problems),
        simulated: keys.flag("plugin.antiphon.simulated", false, problems),
        shell: keys.flag("plugin.antiphon.shell", false, problems),
        ruby: RubyAgents { folders: folders.clone(), shim: ruby_shim(keys) },
        external: folders,
        tasks: None,
    }
}

/// Returns Choria's shim for Ruby agents, if it is configured.
fn ruby_shim(keys: &Keys) -> Option<RubyShim> {
    let program = keys.path("plugin.choria.agent_provider.mcorpc.agent_shim")?;
    Some(RubyShim { program, config: keys.path("plugin.choria.agent_provider.mcorpc.config")? })
}

/// Reads the settings of Choria's `puppet` agent for delayed runs.
fn puppet_splay(keys: &Keys, problems: &mut Problems) -> PuppetSplay {
    const LIMIT: &str = "plugin.puppet.splaylimit";
    let default = PuppetSplay::default();
    let limit = keys.text(LIMIT).map(str::parse);
    if matches!(limit, Some(Err(_))) {
        problems.add(LIMIT, "must be a number of seconds");
    }
    PuppetSplay {
        enabled: keys.flag("plugin.puppet.splay", default.enabled, problems),
        limit: limit.and_then(Result::ok).map_or(default.limit, Duration::from_secs),
    }
}

/// Parses a number of seconds, at least one.
fn whole_seconds(text: &str) -> Option<Duration> {
    let seconds = text.parse().ok().filter(|seconds| *seconds > 0)?;
    Some(Duration::from_secs(seconds))
}

#[cfg(test)]
mod tests;
