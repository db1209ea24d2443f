use std::path::Path;

use super::super::*;

/// The minimal node in Choria's documentation.
const SERVER_CONF: &str = "\
# a node
identity = n1.example.net
collectives = mcollective, other
main_collective = mcollective
logfile = stdout
classesfile = /tmp/t/n1/classes.txt
plugin.yaml = /tmp/t/n1/facts.json:/tmp/t/n1/more.yaml
rpcauthorization = false
registration = file_content
registerinterval = 10
plugin.choria.registration.file_content.data = /tmp/t/n1/facts.json
plugin.choria.use_srv = false
plugin.choria.middleware_hosts = nats://127.0.0.1:4222, b2:4222
plugin.choria.status_file_path = /tmp/t/n1/status.json
plugin.security.provider = file
plugin.security.file.certificate = /tmp/t/pki/n1.example.net.pem
plugin.security.file.key = /tmp/t/pki/n1.example.net-key.pem
plugin.security.file.ca = /tmp/t/pki/ca.pem
plugin.nats.pass = secret
";

fn load(text: &str, plugin: Option<(&str, &str)>) -> Result<NodeConfig, ConfigError> {
    let folder = tempfile::tempdir().unwrap();
    let path = folder.path().join("server.conf");
    std::fs::write(&path, text).unwrap();
    if let Some((name, text)) = plugin {
        std::fs::create_dir(folder.path().join("plugin.d")).unwrap();
        std::fs::write(folder.path().join("plugin.d").join(name), text).unwrap();
    }
    NodeConfig::load(&path)
}

#[test]
fn the_file_of_an_existing_node_works_as_it_is() {
    let plugin = ("choria.cfg", "security.certname_whitelist = /^ops/, alice\n");
    let config = load(SERVER_CONF, Some(plugin)).unwrap();
    assert_eq!(config.identity.as_str(), "n1.example.net");
    assert_eq!(config.collectives.len(), 2);
    let servers: Vec<String> =
        config.broker.common.servers.iter().map(ToString::to_string).collect();
    assert_eq!(servers, ["nats://127.0.0.1:4222", "nats://b2:4222"]);
    assert_eq!(config.facts_files.len(), 2);
    assert_eq!(config.authorization, Authorization::Off);
    assert_eq!(config.status_file.as_deref(), Some(Path::new("/tmp/t/n1/status.json")));
    let registration = config.registration.unwrap();
    assert_eq!(registration.interval, Duration::from_secs(10));
    let SecurityConfig::V1(v1) = config.security else { panic!("the provider is v1's") };
    assert_eq!(v1.allow, ["/^ops/", "alice"]);
    assert_eq!(v1.privileged, PRIVILEGED_NAMES);
    assert_eq!(config.items["logfile"], "stdout");
    assert!(!config.items.contains_key("plugin.nats.pass"), "secrets are not returned");
}

#[test]
fn a_file_that_names_no_brokers_leaves_them_to_dns_and_then_to_the_default() {
    let hosts = "plugin.choria.middleware_hosts = nats://127.0.0.1:4222, b2:4222";
    let servers = |text: &str| {
        let broker = load(text, None).unwrap().broker;
        let servers: Vec<String> = broker.common.servers.iter().map(ToString::to_string).collect();
        (servers, broker.srv)
    };
    let puppet = vec!["nats://puppet:4222".to_owned()];
    let without = SERVER_CONF.replace(hosts, "");
    assert_eq!(servers(&without), (puppet.clone(), None), "use_srv is off");
    let with = without.replace("use_srv = false", "srv_domain = example.net");
    let srv = Srv::brokers(Some("example.net".to_owned()));
    assert_eq!(servers(&with), (puppet, Some(srv)));
    let named = SERVER_CONF.replace("use_srv = false", "use_srv = true");
    assert_eq!(servers(&named).1, None, "configured brokers are not looked up");
}

#[test]
fn a_file_without_policies_denies_as_choria_does() {
    let text = SERVER_CONF.replace("rpcauthorization = false", "");
    let config = load(&text, None).unwrap();
    let Authorization::ActionPolicy { folder, default: None, .. } = config.authorization else {
        panic!("policies are on by default");
    };
    assert!(folder.ends_with("policies"));
}

#[test]
fn a_v2_node_needs_its_token_and_someone_to_trust() {
    let text = "identity = n4.example.net\n\
        plugin.security.provider = choria\n\
        plugin.choria.middleware_hosts = localhost:4222\n\
        plugin.security.choria.ca = /ca.pem\n\
        plugin.security.choria.token_file = /n4.jwt\n\
        plugin.security.choria.seed_file = /n4.seed\n\
        plugin.security.issuer.names = choria\n\
        plugin.security.issuer.choria.public = 00ff\n";
    let config = load(text, None).unwrap();
    assert_eq!(config.main_collective.as_str(), "choria");
    let SecurityConfig::V2(v2) = config.security else { panic!("the provider is v2's") };
    assert!(v2.sign_replies && v2.issuers["choria"] == "00ff");
    let without = load(&text.replace("plugin.security.choria.ca = /ca.pem\n", ""), None).unwrap();
    assert_eq!(without.broker.tls.unwrap().ca, None, "a v2 node is identified by its token");
    let error = load(&text.replace("issuer.names", "issuer.nobody"), None).unwrap_err();
    assert!(error.0[0].key.contains("trusted_signers"), "{error}");
}

#[test]
fn every_problem_is_told_at_once() {
    let text = "identity = a b\nplugin.security.provider = pkcs11\nrpcaudit = perhaps\n\
        registration = magic\nregisterinterval = 0\n";
    let error = load(text, None).unwrap_err();
    let keys: Vec<&str> = error.0.iter().map(|problem| problem.key.as_str()).collect();
    for key in ["identity", "plugin.security.provider", "rpcaudit", "registration"] {
        assert!(keys.contains(&key), "{key} is missing from {keys:?}");
    }
}

#[test]
fn a_byte_order_mark_and_utf_16_change_nothing() {
    let mark = load(&format!("\u{feff}{SERVER_CONF}").replace("# a node\n", ""), None).unwrap();
    assert_eq!(mark.identity.as_str(), "n1.example.net");
    let folder = tempfile::tempdir().unwrap();
    let path = folder.path().join("server.conf");
    let units = std::iter::once(0xfeff).chain(SERVER_CONF.encode_utf16());
    std::fs::write(&path, units.flat_map(u16::to_le_bytes).collect::<Vec<_>>()).unwrap();
    assert_eq!(NodeConfig::load(&path).unwrap().identity.as_str(), "n1.example.net");
}

#[test]
fn settings_that_forbid_are_honoured_or_refused() {
    let audit = "rpcaudit = 1\nplugin.rpcaudit.logfile = /var/log/audit.log\n\
        plugin.rpcaudit.logfile.mode = 0600\nplugin.rpcaudit.logfile.group = root\n";
    let plugin = ("package.cfg", "activate_agent = false\n");
    let config = load(&format!("{SERVER_CONF}{audit}"), Some(plugin)).unwrap();
    let expected = AuditLog { file: "/var/log/audit.log".into(), mode: 0o600, group: Some(0) };
    assert_eq!(config.audit, Some(expected));
    assert_eq!(config.agents.inactive, ["package"]);
    assert!(!config.agents.puppet_server_override);
    let puppet = ("puppet.cfg", "allow_server_override = true\n");
    assert!(load(SERVER_CONF, Some(puppet)).unwrap().agents.puppet_server_override);

    let narrowed = format!("{SERVER_CONF}plugin.security.cipher_suites = TLS_AES_128_GCM_SHA256\n");
    let error = load(&narrowed, None).unwrap_err();
    let problem = &error.0[0];
    assert_eq!((problem.key.as_str(), problem.line), ("plugin.security.cipher_suites", Some(20)));
}

#[test]
fn file_without_settings_is_named_as_the_cause() {
    for text in ["", "\n# Managed by Puppet\n"] {
        let ConfigError(problems) = load(text, None).unwrap_err();
        let [problem] = problems.as_slice() else { panic!("{problems:?}") };
        assert!(problem.to_string().contains("server.conf: the file has no settings"), "{problem}");
    }
}

#[test]
fn a_name_with_a_stray_sign_is_refused() {
    let text = "identity = n1.example.net;\ncollectives = mcollective, 'eu\n";
    let ConfigError(problems) = load(text, None).unwrap_err();
    for key in ["identity", "collectives"] {
        assert!(problems.iter().any(|problem| problem.key == key), "{key}: {problems:?}");
    }
}

#[test]
fn settings_of_puppet_and_of_the_connection_are_those_of_choria() {
    let load = |more: &str| load(&format!("{SERVER_CONF}{more}"), None);
    let default = load("").unwrap();
    assert_eq!(default.agents.puppet_splay, PuppetSplay::default());
    let more = "plugin.puppet.splay = false\nplugin.puppet.splaylimit = 0\n\
                plugin.choria.network.connect_timeout = 1m30s\n\
                plugin.antiphon.handshake_first = yes\n";
    let config = load(more).unwrap();
    let splay = PuppetSplay { enabled: false, limit: Duration::ZERO };
    assert_eq!(config.agents.puppet_splay, splay);
    assert_eq!(config.broker.connect_timeout, Duration::from_secs(90));
    assert!(config.broker.common.handshake_first && !default.broker.common.handshake_first);
    for wrong in
        ["plugin.puppet.splaylimit = soon\n", "plugin.choria.network.connect_timeout = 0\n"]
    {
        let key = wrong.split(' ').next().unwrap();
        assert!(load(wrong).unwrap_err().to_string().contains(key));
    }
}

#[test]
fn tasks_come_from_the_puppet_server_of_choria_unless_the_file_names_a_source() {
    let tasks = |more: &str| load(&format!("{SERVER_CONF}{more}"), None).map(|it| it.agents.tasks);
    let server = |more: &str| match tasks(more).unwrap().unwrap().files {
        TaskFiles::Server(PuppetServer { url, srv, .. }) => (url, srv.is_some()),
        TaskFiles::Modules(_) => panic!("{more}"),
    };
    assert_eq!(tasks("").unwrap(), None, "Choria's agent is not installed");
    let on = "plugin.antiphon.tasks = yes\n";
    assert_eq!(server(on), ("https://puppet:8140".to_owned(), false));
    let host = "plugin.choria.puppetserver_host = p1\nplugin.choria.puppetserver_port = 81\n";
    let srv = "plugin.choria.use_srv = yes\n";
    assert_eq!(server(&format!("{on}{host}{srv}")), ("https://p1:81".to_owned(), true));
    let own = "plugin.antiphon.tasks.server = https://p2\n";
    assert_eq!(server(&format!("{own}{host}{srv}")), ("https://p2".to_owned(), false));
    let modules = "plugin.antiphon.tasks.modules = /a:/b\n";
    assert!(matches!(tasks(modules).unwrap().unwrap().files, TaskFiles::Modules(_)));
    let disabled = "plugin.bolt_tasks.activate_agent = no\n";
    assert_eq!(tasks(&format!("{on}{disabled}")).unwrap(), None);
    let ConfigError(problems) =
        tasks(&format!("{on}plugin.choria.use_srv = perhaps\n")).unwrap_err();
    assert_eq!(problems.len(), 1, "brokers and tasks depend on this key: {problems:?}");
    for (wrong, key) in [
        (format!("{own}{modules}"), "tasks.server"),
        ("plugin.antiphon.tasks.server = p2\n".to_owned(), "tasks.server"),
        (format!("{on}plugin.antiphon.tasks.environments = a b\n"), "tasks.environments"),
    ] {
        let error = tasks(&wrong).unwrap_err().to_string();
        assert!(error.contains(key), "{error}");
    }
}

#[test]
fn a_v2_node_uses_its_certificate_of_puppet_for_tasks() {
    let text = "identity = n4.example.net\n\
        plugin.security.provider = choria\n\
        plugin.choria.middleware_hosts = localhost:4222\n\
        plugin.choria.ssldir = /ssl\n\
        plugin.security.choria.token_file = /n4.jwt\n\
        plugin.security.choria.seed_file = /n4.seed\n\
        plugin.security.choria.trusted_signers = 00ff\n\
        plugin.antiphon.tasks = yes\n";
    let tasks = load(text, None).unwrap().agents.tasks.unwrap();
    assert!(tasks.problem().unwrap().contains("/ssl/"), "{:?}", tasks.problem());
    let TaskFiles::Server(server) = tasks.files else { panic!("there are no modules") };
    let own =
        ("/ssl/certs/n4.example.net.pem".into(), "/ssl/private_keys/n4.example.net.pem".into());
    assert_eq!(server.tls.own, Some(own));
}
