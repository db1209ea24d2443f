//! The defaults that `separate_teams` changes.

use antiphon_core::policy::{Follow, Halts, Rate};

use super::*;

/// Reads a configuration with `separate_teams`, further keys of `[broker]`, and a policy file.
fn separate(more: &str, policy: Option<&str>) -> Config {
    let authority = Authority::new();
    authority.issue("gw", &["antiphon://acme/eu/eu-1"], &[]);
    fs::write(authority.folder().join("policy.toml"), policy.unwrap_or_default()).unwrap();
    let file = if policy.is_some() { "[policy]\nfile = 'policy.toml'" } else { "" };
    let text = format!(
        "fabric = 'acme'\nregion = 'eu'\nseparate_teams = true\n\
         [link]\nlisten = '0.0.0.0:7440'\nadvertise = 'localhost:7440'\n\
         tls = {{ certificate = 'gw.pem', key = 'gw-key.pem', ca = 'ca.pem' }}\n\
         [export]\ncollectives = ['mcollective']\n{file}\n\
         [broker]\nservers = ['nats://localhost:4222']\n{more}"
    );
    check_text(&authority, &text).unwrap()
}

#[test]
fn separate_teams_changes_the_defaults_with_and_without_a_policy_file() {
    for policy in [None, Some("[default]")] {
        let config = separate("", policy);
        assert_eq!(config.policy.policy, Policy::for_separate_teams());
        assert_eq!(config.joinable, Some([].into()));
        assert!(config.shows_only_involved);
        assert_eq!(
            config.answer.keys().collect::<Vec<_>>(),
            ["audit", "forget", "missed-nodes", "node-changes", "nodes", "reload"]
        );
        let applied =
            config.policy.read_text(Path::new("other.toml"), "shut_out = ['us']").unwrap();
        let shut_out = ["us".parse().unwrap()].into();
        assert_eq!(applied.policy, Policy { shut_out, ..Policy::for_separate_teams() });
    }
}

#[test]
fn each_default_of_separate_teams_can_be_set_on_its_own() {
    let policy = "follow_halts = 'any'\nhalts = 'shared'\ncarriers = 'all'\n\
                  nodes = { us = ['*.us.example.net'] }\n\
                  [limits]\nanswers = { per_second = 5, burst = 7 }";
    let config =
        separate("joined = 'all'\n[admin.answer]\nrequests = 'all'\nnodes = 'all'", Some(policy));
    let Policy { follow_halts, halts, carriers, nodes, limits, .. } = &config.policy.policy;
    assert_eq!((follow_halts, halts, carriers), (&Follow::Any, &Halts::Shared, &None));
    assert_eq!(limits.answers, Some(Rate { per_second: 5, burst: 7 }));
    assert!(limits.events.is_some() && !nodes.allows(&config.region, "n1.us.example.net"));
    assert_eq!((&config.joinable, config.shows_only_involved), (&None, false));
    assert_eq!(config.answer.keys().collect::<Vec<_>>(), ["audit", "forget", "reload"]);
}
