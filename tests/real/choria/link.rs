//! The link named `choria`, in front of Choria's client code. Choria's servers record who acts.

use std::fs;

use futures_util::future::join_all;

use super::site::{ALL, Run, Site};

/// The call of Ruby's `mco`, which closes a pipe on standard input.
const RUBY: &str = ": | choria discover -j --silent --config .choriarc -T mcollective";

/// Scripts, and the nodes that act. `act` is `choria req puppet disable`.
const CASES: [(&str, &str); 31] = [
    ("act", ALL),
    ("act -F dc=us", "c d_1"),
    // Antiphon's own commands correct or refuse these four.
    ("act -F 'dc!=u*'", ALL),
    ("act -F 'dc!=/us/'", "c d_1"),
    ("act -F 'release<9'", "a b d_1"),
    ("act -C '' -F dc=eu", "a b"),
    ("act -Cweb", "a c"),
    ("act --wc=/^d/", "b d_1"),
    ("act -A package", ALL),
    ("act -A absent", ""),
    ("act -I '/^[ad]/'", "a d_1"),
    ("act -I c.us.example.net -A absent", "c"),
    ("act -I c.us.example.net -I b.eu.example.net -C db", "b"),
    ("act -W 'dc=eu web'", "a"),
    (r#"act -S 'with("db") or with("dc=eu")'"#, "a b d_1"),
    (r#"act -S 'with("db")' --dm choria"#, "b d_1"),
    (r#"act -S 'with("absent")'"#, ""),
    ("act -F dc", ""),
    ("act --region us", ""),
    ("act -T absent", ""),
    ("act --batch 3 -T mcollective", ALL),
    ("act --federations us", "c d_1"),
    ("export CHORIA_FED_COLLECTIVE=eu; act --federations us", "a b"),
    ("printf '%s\n' -C db > options; act @options", "b d_1"),
    ("echo a.eu.example.net > list; act --nodes list -C db", "a"),
    ("choria req package status -jCweb | act", "a c"),
    (r#"echo '{"replies": []}' | act"#, ""),
    ("echo text | act -C db", "b d_1"),
    ("export TMPDIR=absent; act -C db", "b d_1"),
    ("export TMPDIR=real; act -C db", "b d_1"),
    ("{ /bin/cat .choriarc; echo 'color = auto'; } > auto; act --config auto -C db", "b d_1"),
];

impl Site {
    async fn linked(&self, script: &str) -> Run {
        self.run("link:real", script).await
    }

    /// Checks that the link changes neither nodes, exit code nor output, and returns the output.
    async fn assert_same(&self, script: &str, nodes: &str) -> String {
        let alone = self.alone(script).await;
        let linked = self.linked(script).await;
        let both = format!("{script}: {alone:#?} {linked:#?}");
        assert_eq!([alone.acted, linked.acted], [nodes, nodes], "{both}");
        assert_eq!(alone.ended.code, linked.ended.code, "{both}");
        assert_eq!(alone.ended.out, linked.ended.out, "{both}");
        assert!(linked.ended.code != Some(0) || linked.ended.err.is_empty(), "{both}");
        linked.ended.out
    }

    fn kill_gateways(&mut self, region: &str) {
        for number in [1, 2] {
            self.fabric
                .lab
                .gateway_mut(&format!("{region}-{number}"))
                .unwrap()
                .process_mut()
                .kill();
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs Choria's commands: make test-choria"]
async fn link_selects_the_same_nodes_as_choria() {
    let site = Site::up().await;
    for cases in CASES.chunks(2) {
        join_all(cases.iter().map(|(script, nodes)| site.assert_same(script, nodes))).await;
    }
    // Choria takes the nodes that answer first, so two runs may differ.
    for script in ["act -C web --limit 1", "act -C web --limit 50%"] {
        for run in [site.alone(script).await, site.linked(script).await] {
            assert!(["a", "c"].contains(&run.acted.as_str()), "{script}: {run:#?}");
        }
    }
    let filters = r#"-I /example/ -C web -F dc==us -A puppet -S 'with("web")' --do a=b"#;
    let found = site.assert_same(&format!("{RUBY} {filters} --federations us --dm mc"), "").await;
    assert_eq!(found, "[\n  \"c.us.example.net\"\n]\n");
    assert_eq!(site.assert_same(&format!("{RUBY} -C absent --dm mc"), "").await, "[]\n");
    let names = site.assert_same("choria discover -W 'web dc=us'", "").await;
    assert_eq!(site.linked("choria ping --names -W 'web dc=us'").await.ended.out, names);
    assert_eq!(site.linked("choria ping -C absent").await.ended.code, Some(1));
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs Choria's commands: make test-choria"]
async fn link_stops_before_acting_if_a_region_is_down() {
    let mut site = Site::up().await;
    site.kill_gateways("us");

    let alone = site.alone("act").await;
    assert_eq!((alone.ended.code, alone.acted.as_str()), (Some(0), "a b"), "{alone:#?}");
    let ruby = format!("{RUBY} -A puppet --dm mc");
    let scripts = ["act", "act -C web --batch 1", "choria facts dc", "choria ping", &ruby];
    for run in join_all(scripts.map(|script| site.linked(script))).await {
        assert!(run.acted.is_empty() && run.ended.fails_with("region us"), "{run:#?}");
        assert!(run.ended.err.contains("set ANTIPHON_ALLOW_MISSING_REGIONS=us"), "{run:#?}");
    }
    let found = site.linked("choria find").await.ended;
    assert!(found.fails_with("the printed list may lack nodes"), "{found:#?}");
    let piped = site.linked("choria req package status -j | act --federations eu").await;
    assert_eq!((piped.ended.code, piped.acted.as_str()), (Some(1), ""), "{piped:#?}");
    for script in ["export ANTIPHON_ALLOW_MISSING_REGIONS=us; act", "act --federations eu"] {
        let run = site.linked(script).await;
        assert_eq!((run.ended.code, run.acted.as_str()), (Some(0), "a b"), "{run:#?}");
    }

    // Dead gateways stop a user who has seen them. For other users, this is plain Choria.
    site.kill_gateways("eu");
    let run = site.linked("act").await;
    assert!(run.acted.is_empty() && run.ended.fails_with("no gateway answers"), "{run:#?}");
    fs::remove_dir_all(site.user.home().join(".local")).unwrap();
    site.assert_same("act", "a b").await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs Choria's commands: make test-choria"]
async fn link_notices_what_a_script_behind_it_adds() {
    let site = Site::up().await;
    let behind = async |wrapper: &str, script: &str| {
        let write = format!("/bin/mkdir -p site; echo '#!/bin/bash\n{wrapper}' > site/choria");
        site.run("link:site", &format!("{write}; /bin/chmod +x site/choria; {script}")).await
    };

    let closing = r#"for n in {3..20}; do eval "exec $n>&-"; done; exec real/choria $@"#;
    assert_eq!(behind(closing, "act -C db").await.acted, "b d_1");
    let found = behind(closing, &format!("{RUBY} -W 'web' -F dc=us")).await.ended;
    assert_eq!(found.out, "[\n  \"c.us.example.net\"\n]\n", "{found:#?}");

    let filtering = r#"exec real/choria "$1" -C web "${@:2}""#;
    for script in ["act", RUBY] {
        let Run { ended, acted, .. } = behind(filtering, script).await;
        assert_eq!((ended.code, acted.as_str()), (Some(1), ""), "{ended:#?}");
        assert!(ended.err.contains("\nantiphon: ./site/choria looks for other"), "{ended:#?}");
    }
    assert_eq!(behind(filtering, "act -C web").await.acted, "a c");
    let pinged = behind(r#"echo "$1" by the script"#, "choria ping").await.ended;
    assert_eq!((pinged.code, pinged.out.as_str()), (Some(0), "ping by the script\n"));

    let appending = r#"exec real/choria "$@" --config .choriarc --discovery-timeout 30"#;
    assert_eq!(behind(appending, "act -C db").await.acted, "b d_1");
    let by_agent = r#"[ $2 = puppet ] && set -- "$@" -C web; exec real/choria "$@""#;
    assert_eq!(behind(by_agent, "act").await.acted, "");
    assert_eq!(behind(by_agent, "act -C web").await.acted, "a c");

    let selecting = r#"exec real/choria "$1" -S "with(\"web\")" "${@:2}""#;
    assert_eq!(behind(selecting, r#"act -S 'with("dc=us")'"#).await.acted, "");
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs Choria's commands: make test-choria"]
async fn link_prints_answers_to_a_ping_before_it_is_interrupted() {
    let site = Site::up().await;
    let script = "choria ping --timeout 3600 > answers &
        until [ $(/bin/grep -c time= answers) = 4 ]; do /bin/sleep 0.1; done
        kill -INT $!; wait; /bin/cat answers";
    let ended = site.linked(script).await.ended;
    assert!(ended.out.contains("\n4 replies max: "), "{ended:#?}");
}
