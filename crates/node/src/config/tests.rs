use super::*;

fn load(text: &str) -> Result<NodeConfig, ConfigError> {
    let folder = tempfile::tempdir().unwrap();
    let path = folder.path().join("node.toml");
    std::fs::write(&path, text).unwrap();
    NodeConfig::load(&path)
}

const SMALL: &str = r#"
identity = "n1.example.net"
collectives = ["mcollective", "other"]
facts_file = "facts.json"
[broker]
servers = ["nats://localhost:4222"]
tls = { certificate = "n1.pem", key = "/k/n1-key.pem", ca = "ca.pem" }
[security.v1]
ca = "ca.pem"
"#;

#[test]
fn a_small_file_gets_choria_defaults() {
    let config = load(SMALL).unwrap();
    assert_eq!(config.main_collective.as_str(), "mcollective");
    assert_eq!(config.status_interval, Duration::from_secs(30));
    assert_eq!(config.authorization, Authorization::Off);
    assert_eq!(config.items["collectives"], "mcollective,other");
    let folder = config.source.parent().unwrap().to_owned();
    assert_eq!(config.facts_files, [folder.join("facts.json")]);
    let tls = config.broker.tls.unwrap();
    assert_eq!(tls.key.unwrap(), Path::new("/k/n1-key.pem"));
    let SecurityConfig::V1(v1) = config.security else { panic!("v1 is configured") };
    assert_eq!(v1.allow, ALLOWED_NAMES);
}

#[test]
fn a_pattern_that_matches_no_caller_is_reported_with_its_line() {
    let folder = tempfile::tempdir().unwrap();
    let path = folder.path().join("node.toml");
    let with = |allow: &str| {
        let text = SMALL.replace("[security.v1]", &format!("[security.v1]\n{allow}"));
        std::fs::write(&path, text).unwrap();
        NodeConfig::load(&path)
    };
    let misread = with(r#"allow = ["\bops$"]"#).unwrap().misread_patterns().join("\n");
    assert!(misread.contains(r"toml:9: security.v1.allow: contains a backspace (\b)"), "{misread}");
    assert!(with(r"allow = ['\bops$']").unwrap().misread_patterns().is_empty());
    for (allow, problem) in [
        (r#"allow = ["\.ops$"]"#, "toml: line 9: a backslash in double quotes"),
        ("allow = ['ops(']", "toml:9: security.v1.allow: \"ops(\" is not a regular expression"),
    ] {
        let error = with(allow).unwrap_err().to_string();
        assert!(error.contains(problem), "{error}");
    }
}

#[test]
fn tls_may_start_before_the_server_sends_anything() {
    let text = SMALL.replace("[broker]", "[broker]\nhandshake_first = true");
    assert!(load(&text).unwrap().broker.common.handshake_first);
    assert!(!load(SMALL).unwrap().broker.common.handshake_first);
}

#[test]
fn every_problem_is_told_at_once_with_its_key() {
    let error = load(
        r#"
        identity = "two words"
        colectives = ["x"]
        status_interval = "fast"
        main_collective = "elsewhere"
        collectives = ["mcollective"]
        [broker]
        servers = []
        [security.v2]
        token = 7
        "#,
    )
    .unwrap_err();
    let keys: Vec<&str> = error.0.iter().map(|problem| problem.key.as_str()).collect();
    for key in [
        "identity",
        "colectives",
        "status_interval",
        "main_collective",
        "broker.servers",
        "broker.tls",
        "security.v2.issuers",
        "security.v2.token",
        "security.v2.seed",
    ] {
        assert!(keys.contains(&key), "{key} is missing from {keys:?}");
    }
    assert!(error.0.iter().all(|problem| problem.file.ends_with("node.toml")));
}

#[test]
fn a_node_speaks_one_protocol() {
    let both = format!(
        "{SMALL}\n[security.v2]\ntoken = \"t\"\nseed = \"s\"\nissuers = {{ choria = \"00\" }}\n"
    );
    let error = load(&both).unwrap_err();
    assert_eq!(error.0[0].key, "security.v1");
}

#[test]
fn broken_toml_names_the_file() {
    let error = load("identity = ").unwrap_err();
    assert_eq!(error.0.len(), 1);
    assert!(error.to_string().contains("node.toml"));
}

#[test]
fn environments_that_no_task_can_have_are_refused() {
    let load =
        |names: &str| load(&format!("{SMALL}[tasks]\nmodules = \"m\"\nenvironments = {names}\n"));
    for (names, allowed, denied) in [
        (r#"["production"]"#, "production", "production2"),
        (r#"["production", "shop_*"]"#, "shop_17", "shop"),
        (r#"["*"]"#, "Any_1", "../x"),
    ] {
        let environments = load(names).unwrap().agents.tasks.unwrap().environments;
        assert!(environments.allow(allowed) && !environments.allow(denied), "{names}");
    }
    for (names, problem) in [
        ("[]", "must name at least one environment"),
        (r#"["Produ ction"]"#, "\"Produ ction\" is not an environment"),
        (r#"["a*b"]"#, "\"a*b\" is not an environment"),
        (r#"["production", ""]"#, "\"\" is not an environment"),
    ] {
        let error = load(names).unwrap_err().to_string();
        assert!(error.contains(&format!("tasks.environments: {problem}")), "{error}");
    }
}

#[test]
fn certificate_is_a_temporary_problem_before_its_time_and_until_it_is_renewed() {
    use antiphon_testkit::pki::{Authority, Subject};

    let other_key = Subject::nameless().key_pem();
    for (subject, new_key) in [
        (Subject::nameless().far_future(), None),
        (Subject::nameless().long_expired(), None),
        (Subject::nameless(), Some(other_key.as_str())),
        (Subject::nameless(), Some("")),
    ] {
        let issued = Authority::new("ca").issue(&subject);
        if let Some(text) = new_key {
            std::fs::write(issued.path("key.pem"), text).unwrap();
        }
        let [certificate, key, ca] =
            ["certificate.pem", "key.pem", "ca.pem"].map(|name| issued.path(name));
        let tls = format!("{{ certificate = {certificate:?}, key = {key:?}, ca = {ca:?} }}");

        let loaded = load(&format!("{SMALL}[tasks]\nserver = 'https://localhost'\ntls = {tls}\n"));

        let ConfigError(problems) = loaded.unwrap_err();
        let found: Vec<_> = problems.iter().map(|it| (it.key.as_str(), it.is_temporary)).collect();
        assert_eq!(found, [("tasks.server", true)]);
    }
}
