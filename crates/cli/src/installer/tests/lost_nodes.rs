//! The share of nodes that a region may lose. `tests/choria/cluster` has new siblings.

use super::*;
use crate::installer::may_lose;

#[tokio::test]
async fn share_is_a_quarter_only_in_a_new_installation() {
    let machine = Machine::new("");
    let first = machine.run(JOIN).await;
    assert_eq!(first.config.may_lose_percent, Some(25));
    assert!(first.consequences.contains("more than 25%"), "{}", first.consequences);

    machine.edit(|text| {
        let mut document: toml_edit::DocumentMut = text.parse().unwrap();
        may_lose::set(&mut document, None);
        document.to_string()
    });

    for options in [String::new(), JOIN.to_owned(), format!("{JOIN} --force")] {
        assert!(!machine.install(&options).await.text.contains("[nodes]"), "{options}");
    }
}

#[tokio::test]
async fn share_survives_later_runs() {
    let machine = Machine::new("");
    assert_eq!(machine.run(&format!("{JOIN} --may-lose 100%")).await.warnings, "");

    for options in [String::new(), format!("{JOIN} --force")] {
        assert_eq!(machine.install(&options).await.may_lose_percent, Some(100), "{options}");
    }
}

#[tokio::test]
async fn share_gets_a_warning_only_if_it_rises() {
    let machine = Machine::new("");
    machine.install(JOIN).await;

    let raised = machine.run("--may-lose 100%").await;
    let lowered = machine.run(&format!("{JOIN} --force --may-lose 10%")).await;

    assert!(raised.warnings.ends_with("--install --may-lose 25%"), "{}", raised.warnings);
    assert_eq!(lowered.warnings, "");
    assert_eq!(lowered.config.may_lose_percent, Some(10));
}

#[tokio::test]
async fn share_must_be_a_percentage() {
    let machine = Machine::new("");
    for share in ["25", "0.25", "101%", "off"] {
        let error = machine.error(&format!("{JOIN} --may-lose {share}")).await;
        assert!(error.contains("expected a whole percentage"), "{error}");
    }
}

#[test]
fn share_of_the_region_outweighs_that_of_another_new_sibling() {
    for share in [None, Some(10), Some(25), Some(100)] {
        assert_eq!(may_lose::of_region([Some(25), share].into_iter()), share);
    }
}

#[tokio::test]
async fn time_for_which_nodes_are_known_survives_later_runs() {
    let machine = Machine::new("");
    assert_eq!(machine.run(JOIN).await.config.declared_known_for, None);

    for options in ["--known-for 7d".to_owned(), String::new(), format!("{JOIN} --force")] {
        assert_eq!(machine.install(&options).await.known_for().as_secs(), 7 * 86_400, "{options}");
    }
    let error = machine.error("--known-for 31d").await;
    assert!(error.contains("from a second to 30 days"), "{error}");
}
