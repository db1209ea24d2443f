//! A region that is joined with no other.

use super::*;

const ALONE: &str = "--region eu --sibling b2.example.net";

fn seeds(config: &Config) -> Vec<String> {
    config.seeds.iter().map(ToString::to_string).collect()
}

#[tokio::test]
async fn siblings_are_seeds_while_no_other_region_is_joined() {
    let machine = Machine::new("");

    let alone = machine.run(ALONE).await;
    assert_eq!(seeds(&alone.config), ["b2.example.net:7440"]);
    assert!(alone.config.is_only_region());
    assert!(alone.consequences.contains("No other region is joined"), "{}", alone.consequences);
    assert_eq!(alone.warnings, "");

    let joined = machine.install("--peer us=broker.us.example.net").await;
    assert_eq!(seeds(&joined), ["broker.us.example.net:7440"]);
    assert!(!joined.is_only_region());

    let left = machine.install("--remove us").await;
    assert_eq!(seeds(&left), ["b2.example.net:7440"]);
    assert!(left.is_only_region());
}

#[tokio::test]
async fn region_that_may_have_others_is_not_the_only_one() {
    for (written, edited) in [
        ("seeds = [", "seeds = [\"broker.us.example.net:7440\", "),
        ("unnamed = \"refuse\"", "unnamed = \"refuse\"\nuri_regions = [\"us\"]"),
        ("unnamed = \"refuse\"", ""),
    ] {
        let machine = Machine::new("");
        machine.install(ALONE).await;

        machine.edit(|text| text.replace(written, edited));

        assert!(!machine.install("").await.is_only_region(), "{edited}");
    }
}

#[tokio::test]
async fn force_without_a_peer_does_not_leave_the_fabric() {
    let machine = Machine::new("");
    machine.install(ALONE).await;
    machine.install("--force --region europe").await;
    machine.install("--peer us=broker.us.example.net").await;

    let error = machine.error("--force --region eu").await;

    assert!(error.contains("missing: --peer") && error.contains("--remove"), "{error}");
}
