//! Commands that change something report where it took effect, and if it had none.

use std::time::Duration;

use antiphon_lab::wait;
use antiphon_tests::{Fabric, run};

/// Runs a command at one gateway. Returns its exit code and its messages.
async fn at(fabric: &Fabric, gateway: &str, arguments: &[&str]) -> (Option<i32>, String) {
    let admin = fabric.lab.gateway(gateway).unwrap().admin();
    let output = run(&[arguments, &["--admin", &admin]].concat()).await;
    (output.status.code(), String::from_utf8_lossy(&output.stderr).into_owned())
}

#[tokio::test(flavor = "multi_thread")]
async fn orders_and_policies_report_their_effect_on_the_whole_region() {
    let fabric = Fabric::up(|options| {
        options.regions = 2;
        options.nodes = 1;
    })
    .await;

    let (code, text) = at(&fabric, "eu-1", &["link", "down", "uss"]).await;
    assert!(code == Some(64) && text.contains("did you mean us?"), "{text}");
    let (_, text) = at(&fabric, "eu-1", &["halt", "--between", "eu", "mars"]).await;
    assert!(text.contains("does not know region mars"), "{text}");

    // Only one gateway of the region has taken the last request of the caller.
    fabric.ping("eu").await;
    for (gateway, caller) in [("eu-1", "alice*"), ("eu-2", "alic*")] {
        let (code, text) = at(&fabric, gateway, &["halt", "--caller", caller]).await;
        assert!(code == Some(0) && !text.contains("no request of"), "{text}");
    }
    let (_, text) = at(&fabric, "eu-1", &["halt", "--caller", "carol"]).await;
    let last = text.trim_end().lines().last().unwrap();
    assert!(last.contains("warning: ") && last.contains("was seen by eu-1, eu-2"), "{text}");

    let file = fabric.folder().join("policy.toml");
    std::fs::write(&file, "[default]\nexport = \"deny\"\n").unwrap();
    let apply = ["policy", "apply", file.to_str().unwrap()];
    for (gateway, words) in [
        ("eu-1", "is in force at eu-1, but not yet at eu-2"),
        ("eu-2", "is in force at eu-1, eu-2"),
    ] {
        // On a busy machine, the sibling may answer too late.
        let reported = wait::until(Duration::from_secs(30), async || {
            at(&fabric, gateway, &apply).await.1.contains(words).then_some(())
        });
        assert!(reported.await.is_some(), "{:?}", at(&fabric, gateway, &apply).await);
    }
}
