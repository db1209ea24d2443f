//! Tests that the example playbooks are valid.

use antiphon_playbook::{Playbook, Work};

#[test]
fn every_example_is_a_playbook() {
    let folder = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/examples");
    let files: Vec<_> =
        std::fs::read_dir(folder).unwrap().map(|file| file.unwrap().path()).collect();
    assert!(files.len() >= 3);
    for path in files {
        let text = std::fs::read_to_string(&path).unwrap();
        let playbook = Playbook::parse(&text);
        let playbook = playbook.unwrap_or_else(|problems| panic!("{}: {problems}", path.display()));
        assert!(playbook.all_steps().iter().any(|step| matches!(step.work, Work::Request(_))));
    }
}
