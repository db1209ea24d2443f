//! Tests of the dependencies: their licences, their origin, and that important ones exist in one
//! version only.

use std::collections::{BTreeMap, BTreeSet};

use antiphon_tests::{libraries, metadata};
use cargo_metadata::Package;
use spdx::{Expression, ParseMode};

/// Licences under which the project may distribute its programs, by SPDX name.
const LICENCES: &[&str] = &[
    "0BSD",
    "Apache-2.0",
    "BSD-2-Clause",
    "BSD-3-Clause",
    "BSL-1.0",
    "CC0-1.0",
    "ISC",
    "MIT",
    "MIT-0",
    "Unicode-3.0",
    "Unlicense",
    "Zlib",
];

/// Cryptography libraries other than `ring`. Two providers in one process compete to be the
/// default, and double the code to watch for security fixes.
const OTHER_CRYPTO: &[&str] =
    &["aws-lc-rs", "aws-lc-sys", "boring", "native-tls", "openssl", "openssl-sys"];

/// Crates that may exist in one version only, because types of different versions are incompatible.
const ONCE: &[&str] = &[
    "async-nats",
    "bytes",
    "http",
    "hyper",
    "prost",
    "rustls",
    "rustls-webpki",
    "serde",
    "tokio",
    "tonic",
];

/// The only registry: crates.io.
const REGISTRY: &str = "registry+https://github.com/rust-lang/crates.io-index";

#[test]
fn licences_permit_what_we_do() {
    let refused: Vec<_> = others()
        .iter()
        .filter(|package| !is_permitted(package.license.as_deref()))
        .map(|package| format!("{} {}: {:?}", package.name, package.version, package.license))
        .collect();
    assert!(refused.is_empty(), "{refused:#?}");
}

#[test]
fn there_is_one_provider_of_cryptography() {
    let names: BTreeSet<_> = others().iter().map(|package| package.name.to_string()).collect();
    let found: Vec<_> = OTHER_CRYPTO.iter().filter(|one| names.contains(**one)).collect();
    assert!(found.is_empty(), "found {found:?} besides ring: cargo tree -i shows why");
}

#[test]
fn what_others_types_come_from_is_there_once() {
    let mut versions: BTreeMap<String, Vec<String>> = BTreeMap::new();
    for package in others() {
        versions.entry(package.name.to_string()).or_default().push(package.version.to_string());
    }
    for name in ONCE {
        let found = versions.get(*name).map_or(&[][..], Vec::as_slice);
        assert!(found.len() <= 1, "{name} has several versions: {found:?}");
    }
}

#[test]
fn everything_comes_from_the_one_registry() {
    for package in others() {
        let source = package.source.as_ref().map(|source| source.repr.as_str());
        assert_eq!(source, Some(REGISTRY), "{} {}", package.name, package.version);
    }
}

/// Otherwise `make test` compiles most of the workspace again after `make demo`.
#[test]
fn command_and_tests_use_the_same_features() {
    let command =
        libraries(&["-e", "normal,no-proc-macro", "--features", "antiphon-tests/as-tested"]);
    let tests = libraries(&["-e", "normal,dev,no-proc-macro"]);
    let different: Vec<_> = command.difference(&tests).collect();
    assert!(different.is_empty(), "add features to as-tested in tests/Cargo.toml: {different:#?}");
}

/// Returns the packages from outside the workspace that a build for this machine uses.
fn others() -> Vec<Package> {
    let metadata = metadata();
    let ours = &metadata.workspace_members;
    metadata.packages.iter().filter(|package| !ours.contains(&package.id)).cloned().collect()
}

fn is_permitted(licence: Option<&str>) -> bool {
    let Some(licence) = licence else { return false };
    // Older crates write `/` for `OR`.
    let Ok(expression) = Expression::parse_mode(licence, ParseMode::LAX) else { return false };
    expression.evaluate(|required| {
        required.license.id().is_some_and(|licence| LICENCES.contains(&licence.name))
    })
}
