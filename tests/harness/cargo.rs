//! Queries to cargo about the workspace. They never use the network: building the tests has already
//! fetched everything that cargo needs.

use std::collections::BTreeSet;
use std::env;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::OnceLock;

use cargo_metadata::{Metadata, MetadataCommand};

/// Returns the folder of the workspace.
///
/// # Panics
/// If the package is not in a checkout.
#[must_use]
pub fn workspace_root() -> PathBuf {
    let tests = Path::new(env!("CARGO_MANIFEST_DIR"));
    tests.parent().expect("this package lies in the workspace's folder").to_owned()
}

/// Returns every package in a build for this machine, with its dependencies.
///
/// # Panics
/// If cargo fails.
#[must_use]
pub fn metadata() -> &'static Metadata {
    static METADATA: OnceLock<Metadata> = OnceLock::new();
    METADATA.get_or_init(query_metadata)
}

fn query_metadata() -> Metadata {
    let only_this_machine = ["--locked", "--offline", "--filter-platform", &host()];
    MetadataCommand::new()
        .current_dir(workspace_root())
        .other_options(only_this_machine.map(str::to_owned))
        .exec()
        .unwrap_or_else(|error| panic!("cargo metadata: {error}"))
}

/// Returns the names of all packages that a build of `package` alone contains, itself included.
/// Dependencies of tests and build scripts do not count.
///
/// # Panics
/// If cargo fails.
#[must_use]
pub fn normal_tree(package: &str) -> BTreeSet<String> {
    let arguments = ["tree", "--locked", "--offline", "-e", "normal", "--prefix", "none"];
    let mut cargo = Command::new(env::var_os("CARGO").unwrap_or("cargo".into()));
    cargo.args(arguments).args(["--format", "{p}", "-p", package]);
    let text = output(&mut cargo);
    text.lines().filter_map(|line| line.split(' ').next()).map(str::to_owned).collect()
}

/// Returns the libraries that cargo builds for the workspace with these arguments of `cargo tree`,
/// each with its version and features.
///
/// # Panics
/// If cargo fails.
#[must_use]
pub fn libraries(arguments: &[&str]) -> BTreeSet<String> {
    let mut cargo = Command::new(env::var_os("CARGO").unwrap_or("cargo".into()));
    cargo.args(["tree", "--locked", "--offline", "--workspace", "--prefix", "none"]);
    cargo.args(["--format", "{p} {f}"]).args(arguments);
    let text = output(&mut cargo);
    let others = text.lines().filter(|line| !line.starts_with("antiphon-"));
    others.map(|line| line.trim_end_matches("(*)").trim_end().to_owned()).collect()
}

/// Returns the target triple of this machine.
fn host() -> String {
    let text = output(Command::new(env::var_os("RUSTC").unwrap_or("rustc".into())).arg("-vV"));
    let host = text.lines().find_map(|line| line.strip_prefix("host: "));
    host.expect("rustc -vV names the host").to_owned()
}

fn output(command: &mut Command) -> String {
    let output = command.current_dir(workspace_root()).output();
    let output = output.unwrap_or_else(|error| panic!("{command:?}: {error}"));
    let problem = String::from_utf8_lossy(&output.stderr);
    assert!(output.status.success(), "{command:?}: {problem}");
    String::from_utf8(output.stdout).expect("cargo and rustc write UTF-8")
}
