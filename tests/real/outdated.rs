//! Tests the refusal of a gateway of 0.5.0. Its adverts arrive through a real gateway of 0.6.0, the only
//! release that links with both that one and this build.

use std::{
    env, fs,
    path::{Path, PathBuf},
    time::Duration,
};

use antiphon_gateway::{Daemon, real_environment, stored_link_rules};
use antiphon_lab::wait;
use antiphon_tests::{Fabric, run};
use tokio::time::timeout;

const PATIENCE: Duration = Duration::from_secs(30);

/// Runs a gateway in this process, whose hello and adverts have the version 0.5.0.
async fn start_outdated(file: &Path) -> Daemon {
    let mut config = antiphon_gateway::config::check(file).unwrap();
    config.core.contact.version = "0.5.0".to_owned();
    let rules = stored_link_rules(&config).unwrap();
    let mut environment = Box::pin(real_environment(&config, rules)).await.unwrap();
    environment.state = None;
    Box::pin(Daemon::start(config, environment)).await.unwrap()
}

/// `ap-1` dials `eu-1`, and its adverts also arrive there through `us-1`, which links with both.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs the release 0.6.0: make test-outdated"]
async fn an_outdated_gateway_is_refused_with_advice_until_it_is_upgraded() {
    const ADVICE: &str = "runs 0.5.0 or earlier: upgrade it to 0.6.0 first";
    let oldest = PathBuf::from(env::var_os("OLDEST").expect("OLDEST is the path of a program"));
    let mut fabric = Fabric::up(|options| (options.regions, options.gateways) = (3, 1)).await;
    fabric.restart_as("us-1", &oldest).await;
    fabric.whole().await;
    let seed = format!("localhost:{}", fabric.lab.gateway("us-1").unwrap().link().port());
    let file = fabric.lab.gateway("ap-1").unwrap().config();
    let mut settings: toml::Table = fs::read_to_string(file).unwrap().parse().unwrap();
    settings["link"]["seeds"].as_array_mut().unwrap().push(seed.into());
    fs::write(file, settings.to_string()).unwrap();
    let file = file.to_owned();
    fabric.lab.gateway_mut("ap-1").unwrap().process_mut().kill();
    let outdated = start_outdated(&file).await;

    for place in ["place=\"link\"", "place=\"advert\""] {
        let labels = [place, "kind=\"version\""];
        let refused = wait::until(PATIENCE, async || {
            (fabric.metric("eu", "antiphon_identity_refusals_total", &labels).await > 0)
                .then_some(())
        });
        assert!(refused.await.is_some(), "{place}");
    }
    let current = fabric.lab.gateway("eu-1").unwrap();
    let log = fs::read_to_string(current.process().log()).unwrap();
    assert!(log.contains(&format!("refused: ap-1 {ADVICE}")), "{log}");
    let admin = current.admin();
    let words_of = async |command: &str| {
        let output = run(&[command, "--admin", &admin]).await;
        String::from_utf8_lossy(&output.stdout).split_whitespace().collect::<Vec<_>>().join(" ")
    };
    for command in ["status", "check"] {
        let shown = words_of(command).await;
        assert!(shown.contains(&format!("refuses ap-1, which {ADVICE}")), "{shown}");
    }

    run(&["drain", "--admin", &fabric.lab.gateway("ap-1").unwrap().admin()]).await;
    timeout(2 * PATIENCE, outdated.wait()).await.unwrap().unwrap();
    let upgraded = fabric.lab.gateway_mut("ap-1").unwrap();
    upgraded.process_mut().replace_program(&oldest);
    upgraded.start().await.unwrap();
    fabric.whole().await;
    let gone =
        wait::until(PATIENCE, async || (!words_of("status").await.contains(ADVICE)).then_some(()));
    assert!(gone.await.is_some(), "the advice outlasts the upgrade");
}
