//! The reports of several gateways from one time, in memory and as a file: `antiphon archive FILE`.
//!
//! The file is JSON that is compressed with gzip. Uncompressed files from other tools can be read
//! too, and so can the report of a single gateway, as the admin service returns it.

use std::{
    fs::File,
    io::{self, Read, Write},
    path::Path,
    time::Duration,
};

use antiphon_admin::{Answer, REPORT_SCHEMA, Report};
use antiphon_core::{GatewayId, RegionId, RequestsQuery, RequestsView};
use anyhow::{Context, anyhow};
use flate2::{Compression, read::GzDecoder, write::GzEncoder};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::target::Target;
use crate::output::human;

/// The schema of [`Archive`] as JSON.
pub const SCHEMA: &str = "antiphon.archive.v1";

/// The first bytes of every gzip file (RFC 1952, 2.3.1).
const GZIP: [u8; 2] = [0x1f, 0x8b];
/// The greatest size of an archive in bytes, after decompression.
const BYTES_MAX: u64 = 1 << 30;

/// The reports of several gateways.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Archive {
    /// [`SCHEMA`].
    pub schema: String,
    /// The gateway that was queried first. Its own report is included.
    pub asked: GatewayId,
    /// The reports, ordered by gateway.
    pub reports: Vec<Report>,
    /// Gateways that are known but did not answer.
    #[serde(default)]
    pub silent: Vec<Silent>,
    /// The latest requests that each gateway remembered.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub requests: Vec<Answer<RequestsView>>,
    /// The data for returning to this moment, if the gateways were simulated.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub simulated: Option<Simulated>,
}

/// A moment in a simulation.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Simulated {
    /// The path of the scenario file, as the user typed it.
    pub file: String,
    /// The scenario as TOML, with the faults that `--what-if` added.
    pub scenario: String,
    /// The seed.
    pub seed: u64,
    /// The simulated time since the beginning.
    pub at: Duration,
}

/// A gateway that did not answer.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Silent {
    /// Its name.
    pub gateway: GatewayId,
    /// Its region.
    pub region: RegionId,
    /// The reason, for people.
    pub reason: String,
    /// True if its region is a site that is away, so that no answer is due. Left out if false.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    #[schemars(extend("$comment" = "since 0.3.0"))]
    pub away: bool,
}

impl Silent {
    /// Creates the entry of a gateway that was asked.
    pub(crate) fn new(target: Target, reason: impl Into<String>) -> Self {
        let Target { gateway, region } = target;
        Self { gateway, region, reason: reason.into(), away: false }
    }
}

impl Archive {
    /// Creates an archive, and sorts its content by gateway.
    #[must_use]
    pub fn new(asked: GatewayId, mut reports: Vec<Report>, mut silent: Vec<Silent>) -> Self {
        reports.sort_by(|report, other| report.core.gateway.cmp(&other.core.gateway));
        silent.sort_by(|entry, other| entry.gateway.cmp(&other.gateway));
        Self {
            schema: SCHEMA.to_owned(),
            asked,
            reports,
            silent,
            requests: Vec::new(),
            simulated: None,
        }
    }

    /// Returns the report of a gateway.
    #[must_use]
    pub fn report(&self, gateway: &GatewayId) -> Option<&Report> {
        self.reports.iter().find(|report| report.core.gateway == *gateway)
    }

    /// Returns what each gateway remembered of the wanted requests. Empty if the archive contains no
    /// requests at all.
    #[must_use]
    pub fn recorded(&self, wanted: &RequestsQuery) -> Vec<Answer<RequestsView>> {
        self.requests.iter().map(|answer| matching(answer, wanted)).collect()
    }

    /// Reads an archive from a file.
    pub fn read(path: &Path) -> anyhow::Result<Self> {
        let name = || path.display().to_string();
        let bytes = contents(path, BYTES_MAX).with_context(name)?;
        let value: serde_json::Value = serde_json::from_slice(&bytes)
            .map_err(|_| anyhow!("{}: neither JSON nor compressed JSON", name()))?;
        match value.get("schema").and_then(|schema| schema.as_str()) {
            Some(SCHEMA) => serde_json::from_slice(&bytes).with_context(name),
            Some(REPORT_SCHEMA) => {
                let report: Report = serde_json::from_slice(&bytes).with_context(name)?;
                Ok(Self::new(report.core.gateway.clone(), vec![report], Vec::new()))
            }
            Some(other) => Err(anyhow!("{}: expected schema {SCHEMA}, found {other}", name())),
            None => Err(anyhow!("{}: expected schema {SCHEMA}, found none", name())),
        }
    }

    /// Replaces the file atomically, and returns its size in bytes.
    pub fn write(&self, path: &Path) -> io::Result<u64> {
        let mut packed = GzEncoder::new(Vec::new(), Compression::default());
        packed.write_all(&serde_json::to_vec(self)?)?;
        let packed = packed.finish()?;
        antiphon_text::replace_file(path, &packed)?;
        Ok(packed.len() as u64)
    }
}

/// Returns the decompressed content of a file. Fails if it is larger than `bytes_max`.
fn contents(path: &Path, bytes_max: u64) -> anyhow::Result<Vec<u8>> {
    let bytes = read_to_end(File::open(path)?, bytes_max)?;
    match bytes.starts_with(&GZIP) {
        true => read_to_end(GzDecoder::new(bytes.as_slice()), bytes_max),
        false => Ok(bytes),
    }
}

fn read_to_end(source: impl Read, bytes_max: u64) -> anyhow::Result<Vec<u8>> {
    let mut bytes = Vec::new();
    source.take(bytes_max + 1).read_to_end(&mut bytes)?;
    if bytes.len() as u64 > bytes_max {
        return Err(anyhow!("larger than {}, the limit for archives", human::bytes(bytes_max)));
    }
    Ok(bytes)
}

/// Returns the archived requests that match the query, as the gateway itself would have answered.
fn matching(answer: &Answer<RequestsView>, wanted: &RequestsQuery) -> Answer<RequestsView> {
    let mut answer = answer.clone();
    let begin = wanted.request.as_deref().unwrap_or_default();
    answer.content.requests.retain(|request| request.request.starts_with(begin));
    answer.content.requests.truncate(wanted.limit);
    answer
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_file_over_the_limit_is_refused_and_not_cut() {
        let folder = tempfile::tempdir().unwrap();
        let file = folder.path().join("archive");
        let mut packed = GzEncoder::new(Vec::new(), Compression::default());
        packed.write_all(&[b' '; 2000]).unwrap();
        for content in [vec![b' '; 2000], packed.finish().unwrap()] {
            std::fs::write(&file, content).unwrap();
            assert_eq!(contents(&file, 2000).unwrap().len(), 2000);
            let error = contents(&file, 1999).unwrap_err().to_string();
            assert!(error.starts_with("larger than 1.9 KiB"), "{error}");
        }
    }
}
