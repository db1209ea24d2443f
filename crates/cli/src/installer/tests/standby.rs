//! The file that keeps a new gateway out. `tests/choria/layout` has running siblings.

use antiphon_admin::Standby;
use antiphon_gateway::config::StandbyFile;

use super::*;

#[tokio::test]
async fn new_gateway_is_on_standby_in_all_reruns_until_it_has_a_policy() {
    let machine = Machine::new("");
    let first = machine.install(&format!("{JOIN} --forward --sibling b2.example.net")).await;
    let siblings = vec!["b2.example.net:7440".parse().unwrap()];
    assert_eq!(first.standby, Some(StandbyFile { reason: Standby::Unasked, siblings }));
    for options in ["--forward".to_owned(), format!("{JOIN} --force")] {
        assert!(machine.install(&options).await.standby.is_some(), "{options}");
    }

    fs::write(machine.folder.file("policy.toml"), "[default]").unwrap();
    machine.edit(|text| text + "[policy]\nfile = 'policy.toml'\n");

    assert_eq!(machine.install("").await.standby, None);
    machine.edit(|text| text.replace("file = 'policy.toml'", ""));
    assert_eq!(machine.install("").await.standby, None, "it has forwarded");
}
