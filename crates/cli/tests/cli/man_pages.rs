//! Tests of the pages that `antiphon man` writes.

use std::{collections::BTreeMap, fs, process::Command};

/// Returns all pages by file name.
fn pages() -> BTreeMap<String, String> {
    let folder = tempfile::tempdir().unwrap();
    let mut command = Command::new(env!("CARGO_BIN_EXE_antiphon"));
    assert!(command.arg("man").arg(folder.path()).output().unwrap().status.success());
    let files = folder.path().read_dir().unwrap().map(Result::unwrap);
    files
        .map(|file| {
            (file.file_name().into_string().unwrap(), fs::read_to_string(file.path()).unwrap())
        })
        .collect()
}

#[test]
fn every_option_has_its_text() {
    let (mut entries, mut bare) = (0, Vec::new());
    for (name, page) in pages() {
        for entry in page.split("\n.TP\n").skip(1) {
            let mut lines = entry.lines();
            let (option, text) = (lines.next().unwrap(), lines.next().unwrap_or_default());
            entries += 1;
            if text.trim().is_empty() || text.starts_with('.') || text.contains("Possible values") {
                bare.push(format!("{name}: {option}"));
            }
        }
    }
    assert!(entries > 500, "only {entries} entries were found");
    assert_eq!(bare, Vec::<String>::new());
}

#[test]
fn page_has_the_usage_and_ends_with_exit_codes_examples_and_the_manual() {
    let pages = pages();
    let page = &pages["antiphon-req.1"];
    let headings: Vec<&str> = page.lines().filter_map(|line| line.strip_prefix(".SH ")).collect();
    assert!(headings.ends_with(&["\"EXIT CODES\"", "EXAMPLES", "\"SEE ALSO\""]), "{headings:?}");
    assert!(page.contains("\\fBantiphon req\\fR [OPTIONS] <AGENT> <ACTION>"), "{page}");
    for (name, page) in &pages {
        let title = page.lines().find(|line| line.starts_with(".TH")).unwrap();
        assert!(title.contains(concat!("antiphon ", env!("CARGO_PKG_VERSION"))), "{title}");
        assert!(page.contains("\n.SH EXAMPLES\n"), "{name} has no examples");
    }
}
