//! Evidence from an archive.

use std::path::Path;

use crate::{
    Failure,
    check::{Evidence, evidence::GatewayAnswer},
    source::archive::Archive,
};

/// Reads a file that `antiphon archive` wrote. The gateway that was queried for it comes first.
pub(super) fn read(file: &Path) -> Result<Evidence, Failure> {
    Archive::read(file).map(evidence).map_err(Failure::usage)
}

/// Converts an archive to evidence.
pub(super) fn evidence(archive: Archive) -> Evidence {
    let Archive { asked, reports, silent, requests, .. } = archive;
    let (first, others): (Vec<_>, Vec<_>) =
        reports.into_iter().partition(|report| report.core.gateway == asked);
    let all = first.into_iter().chain(others);
    let answers = all.map(|report| GatewayAnswer { report, local: false, took: None, here: None });
    let silent = silent.into_iter().map(|gateway| (gateway.gateway.to_string(), gateway.reason));
    let mut evidence = Evidence {
        asked: answers.collect(),
        silent: silent.collect(),
        whole: true,
        callers: super::callers::of(requests).collect(),
        ..Evidence::default()
    };
    evidence.set_aside_absent();
    evidence
}
