//! Inventories for OpenBolt.

use std::path::Path;

use antiphon_client::config::{Login, TlsFiles};
use antiphon_client::{Client, Environment};
use antiphon_text::yaml_documents;
use clap::Parser as _;
use serde_json::{Value, json};

use crate::nodes::among;
use crate::support::{Command, Ended, good, run, run_command, run_in};

/// The keys that make a file of Choria one for Ruby too.
const RUBY: &str = "connector = nats\nsecurityprovider = choria\n";

fn configure(client: &mut Client, file: &Path, text: &str) {
    std::fs::write(file, text).unwrap();
    client.config.origin = file.to_owned();
}

fn inventory(ended: &Ended) -> Value {
    yaml_documents(&ended.out).next().unwrap().unwrap().into_value()
}

#[tokio::test(start_paused = true)]
async fn an_inventory_has_a_group_for_each_region() {
    let (mut client, _log) = among(&[("n2", good), ("n1", good), ("n3.far.us", good)]).await;
    let folder = tempfile::tempdir().unwrap();
    let file = folder.path().join("client.conf");
    configure(&mut client, &file, RUBY);
    let inventory = |own: &str| {
        format!(
            "groups:\n- name: {own}\n  targets:\n  - n1\n  - n2\n- name: us\n  targets:\n  - n3.far.us\n\
             config:\n  transport: choria\n  choria:\n    collective: mcollective\n    config-file: {}\n    \
             brokers:\n    - memory:4222\n    mcollective-certname: alice.mcollective\n",
            file.display()
        )
    };
    let ended = run(&mut client, "find -o bolt").await;
    assert_eq!((ended.code(), ended.out), (0, inventory("local")));

    // The region of a gateway that delivered answers is not the client's own one.
    for (gateway_region, own) in [("eu", "eu"), ("us", "local")] {
        let mut command = Command::try_parse_from(["find", "-o", "bolt"]).unwrap();
        let Command::Find(find) = &mut command else { panic!("it is another command") };
        find.gateway_region = Some(gateway_region.to_owned());
        let ended = run_command(&mut client, command, "", &Environment::default()).await;
        assert_eq!(ended.out, inventory(own));
    }

    configure(&mut client, &file, &format!("{RUBY}plugin.antiphon.region = EU\n"));
    assert_eq!(run(&mut client, "find -o bolt").await.out, inventory("eu"));

    // The answers show the regions, so nodes of a list are asked too.
    let ended = run(&mut client, "find -o bolt -I n3.far.us -I gone").await;
    assert_eq!(
        (ended.code(), &*ended.err),
        (2, "warning: left out gone, which does not answer; check it and its name\n")
    );
    assert!(ended.out.starts_with("groups:\n- name: us\n"), "{}", ended.out);
}

#[tokio::test(start_paused = true)]
async fn a_configuration_that_ruby_cannot_use_gets_one_that_it_can() {
    let (mut client, _log) = among(&[("n1", good)]).await;
    let folder = tempfile::tempdir().unwrap();
    let home = [("HOME".to_owned(), folder.path().display().to_string())];
    let environment = Environment::new(home, folder.path().to_owned());
    let own = Some(("/pki/alice.pem".into(), "/pki/alice-key.pem".into()));
    client.config.tls = Some(TlsFiles { ca: "/pki/ca.pem".into(), own });
    client.config.login = Some(Login { user: "alice".into(), password: "hunter2".into() });
    let choria = "discovery_timeout = 2s\nplugin.nats.pass = hunter2\nplugin.choria.use_srv = no\n";
    for (name, text, copied) in [
        ("client.conf", choria, "plugin.choria.use_srv = no\n"),
        ("client.toml", "collectives = [\"mcollective\"]\n", ""),
    ] {
        configure(&mut client, &folder.path().join(name), text);

        let ended = run_in(&mut client, "find -o bolt", "", &environment).await;

        let mut options = inventory(&ended)["config"]["choria"].take();
        let file = options.as_object_mut().unwrap().remove("config-file").unwrap();
        let expected = json!({
            "collective": "mcollective", "brokers": ["memory:4222"],
            "mcollective-certname": "alice.mcollective", "ssl-ca": "/pki/ca.pem",
            "ssl-cert": "/pki/alice.pem", "ssl-key": "/pki/alice-key.pem",
        });
        assert_eq!(options, expected);
        let written = std::fs::read_to_string(file.as_str().unwrap()).unwrap();
        let rest = "collectives = mcollective,eu\nmain_collective = mcollective\nttl = 60\n";
        assert_eq!(written.split_once('\n').unwrap().1, format!("{copied}{RUBY}{rest}"));
        assert!(ended.err.contains("set MCOLLECTIVE_NATS_USERNAME"), "{}", ended.err);
    }

    let homeless = run(&mut client, "find -o bolt").await;
    assert!(homeless.err.contains("cannot write a configuration for OpenBolt"), "{homeless:?}");
}

#[tokio::test(start_paused = true)]
async fn a_name_never_becomes_another_kind_of_target() {
    let names = ["localhost", "ssh://root@db1", "db1:22", "a,b", "all", "us", "größe"];
    let mut nodes = names.map(|name| (name, good as _)).to_vec();
    nodes.extend([("n1.far.us", good as _), ("n2.far.US", good as _), ("1_000", good as _)]);
    let (mut client, _log) = among(&nodes).await;
    let folder = tempfile::tempdir().unwrap();
    configure(&mut client, &folder.path().join("client.conf"), RUBY);

    let ended = run(&mut client, "find -o bolt").await;

    let groups = "groups:\n- name: local\n  targets:\n  - '1_000'\n\
        - name: us\n  targets:\n  - n1.far.us\n  - n2.far.US\nconfig:";
    assert!(ended.out.starts_with(groups), "{}", ended.out);
    assert_eq!(ended.code(), 2);
    for name in names {
        assert!(ended.err.contains(&format!("left out {name:?}")), "{name}: {}", ended.err);
    }
}
