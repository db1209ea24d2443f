//! Keeps the generated pages of the manual current.

use std::{fs, path::Path};

/// Asserts that a page of `docs/reference` has this text. With `UPDATE=1`, writes the page first.
///
/// Below its title, the page gets a comment that names its `source`, and the `command` that runs the
/// calling test.
pub fn assert_generated(name: &str, source: &str, command: &str, text: &str) {
    let (title, body) = text.split_once("\n\n").expect("a page begins with its title");
    let page = format!("{title}\n\n<!-- Generated from {source}: UPDATE=1 {command} -->\n\n{body}");
    let path = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../../docs/reference").join(name);
    if std::env::var_os("UPDATE").is_some_and(|value| value == "1") {
        fs::write(&path, &page).unwrap();
    }
    let written = fs::read_to_string(&path).unwrap_or_default();
    assert!(written == page, "docs/reference/{name} differs from {source}: run UPDATE=1 {command}");
}
