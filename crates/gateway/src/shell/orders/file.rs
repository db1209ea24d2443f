//! The file that keeps halts and other orders while all gateways restart.
//!
//! It has two lines of JSON: a [`Header`], and the list of orders. A changed byte in a caller's name
//! would lift a halt, so the header has a digest.

use std::{
    fs::{self, File},
    io::{self, Write as _},
    path::{Path, PathBuf},
};

use antiphon_core::{Config, RegionId, StoredOrder};
use base64::{Engine as _, engine::general_purpose::STANDARD};
use ring::digest::{SHA256, digest};
use serde::{Deserialize, Serialize};

/// The version of the format. Fields may be added to it; a gateway ignores those that it does not
/// know.
const FORMAT: &str = "antiphon.orders-file.v1";

/// The file of one gateway.
#[derive(Clone, Debug)]
pub(crate) struct OrdersFile {
    pub(super) path: PathBuf,
    fabric: RegionId,
}

/// The first line of the file.
#[derive(Debug, Serialize, Deserialize)]
struct Header {
    format: String,
    fabric: RegionId,
    /// SHA-256 of the fabric's name and the rest of the file, in base64.
    sha256: String,
}

/// The error for a file of orders that cannot be used. The gateway does not start then, because it
/// would let halted requests pass.
#[derive(Debug, thiserror::Error)]
#[error(
    "{}: cannot read the stored halts: {reason}; remove the file to start without them, then compare \
     `antiphon halt list` with another gateway",
    path.display()
)]
pub struct OrdersFileError {
    path: PathBuf,
    reason: String,
}

impl OrdersFile {
    pub(crate) fn new(folder: &Path, config: &Config) -> Self {
        let path = folder.join(format!("{}.orders", config.gateway));
        Self { path, fabric: config.fabric.clone() }
    }

    /// Returns the stored orders. A missing file has none, and so has that of another fabric.
    pub(crate) fn read(&self) -> Result<Vec<StoredOrder>, OrdersFileError> {
        use io::ErrorKind::{NotADirectory, NotFound, PermissionDenied};
        let failed = |reason| OrdersFileError { path: self.path.clone(), reason };
        match self.path.symlink_metadata().map_err(|error| error.kind()) {
            Err(NotFound | NotADirectory) => return Ok(Vec::new()),
            // A gateway that an ordinary user starts cannot enter the folder of the service, and
            // has never stored anything there.
            Err(PermissionDenied) => {
                let file = self.path.display();
                tracing::warn!(%file, "no access to the state directory: halts are not stored");
                return Ok(Vec::new());
            }
            Ok(_) | Err(_) => {}
        }
        let text = fs::read_to_string(&self.path).map_err(|error| failed(error.to_string()))?;
        self.parse(&text).map_err(failed)
    }

    fn parse(&self, text: &str) -> Result<Vec<StoredOrder>, String> {
        let (header, orders) = text.split_once('\n').ok_or("the file is incomplete")?;
        let invalid = |line, error| format!("line {line} is invalid ({error})");
        let header: serde_json::Value =
            serde_json::from_str(header).map_err(|error| invalid(1, error))?;
        if let Some(found) = header.get("format").filter(|found| **found != FORMAT) {
            return Err(format!("expected the format {FORMAT}, found {found}"));
        }
        let Header { fabric, sha256, .. } =
            serde_json::from_value(header).map_err(|error| invalid(1, error))?;
        if sha256 != checksum(&fabric, orders) {
            return Err("the file is damaged or incomplete (wrong checksum)".to_owned());
        }
        // The halts of a trial must not stop the fabric that the gateway joins afterwards. A new name
        // of the region changes nothing, because each order names the region that gave it.
        if fabric != self.fabric {
            let file = self.path.display();
            tracing::warn!(%file, %fabric, "ignored the stored halts of another fabric");
            return Ok(Vec::new());
        }
        serde_json::from_str(orders).map_err(|error| invalid(2, error))
    }

    /// Replaces the file in one step, so that a crash leaves the old one or the new one.
    pub(super) fn write(&self, orders: &[StoredOrder]) -> io::Result<()> {
        let orders = serde_json::to_string(orders)? + "\n";
        let header = serde_json::to_string(&Header {
            format: FORMAT.to_owned(),
            fabric: self.fabric.clone(),
            sha256: checksum(&self.fabric, &orders),
        })?;
        let beside = self.path.with_extension("orders.new");
        let mut file = File::create(&beside)?;
        file.write_all(format!("{header}\n{orders}").as_bytes())?;
        file.sync_all()?;
        fs::rename(&beside, &self.path)?;
        // The new name survives a loss of power only once its folder is written.
        self.path.parent().map_or(Ok(()), |folder| File::open(folder)?.sync_all())
    }
}

fn checksum(fabric: &RegionId, orders: &str) -> String {
    STANDARD.encode(digest(&SHA256, format!("{fabric}\n{orders}").as_bytes()))
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use antiphon_core::{FOREVER, Order, Stop};

    use super::*;
    use crate::testing::core_config;

    /// A file of the first format, which every later release has to read.
    const V1: &str = include_str!("v1.orders");

    fn halt() -> Vec<StoredOrder> {
        let order = Order {
            stop: Stop::Caller { caller: "choria=alice.mcollective".parse().unwrap() },
            is_stop: true,
            by: "root at eu-1".to_owned(),
            reason: "lost laptop".to_owned(),
            made: Duration::from_secs(1_795_478_400),
            until: FOREVER,
        };
        vec![StoredOrder { region: "eu".parse().unwrap(), order }]
    }

    #[test]
    fn orders_are_read_as_they_were_written() {
        let folder = tempfile::tempdir().unwrap();
        let file = OrdersFile::new(folder.path(), &core_config());
        assert_eq!(file.read().unwrap(), []);
        fs::write(folder.path().join("eu-1.orders.new"), "left by a crash").unwrap();
        file.write(&halt()).unwrap();
        assert_eq!(file.read().unwrap(), halt());
        assert_eq!(file.parse(V1).unwrap(), halt());
    }

    #[test]
    fn orders_outlast_a_new_name_of_the_region_but_stay_in_their_fabric() {
        let renamed = Config { region: "emea".parse().unwrap(), ..core_config() };
        assert_eq!(OrdersFile::new(Path::new("state"), &renamed).parse(V1).unwrap(), halt());
        let moved = Config { fabric: "other".parse().unwrap(), ..core_config() };
        assert_eq!(OrdersFile::new(Path::new("state"), &moved).parse(V1).unwrap(), []);
    }

    #[test]
    fn a_cut_or_changed_file_is_an_error() {
        let file = OrdersFile::new(Path::new("state"), &core_config());
        for at in 0..V1.len() {
            assert!(file.parse(&V1[..at]).is_err(), "cut at {at}");
            let mut changed = V1.as_bytes().to_vec();
            changed[at] ^= 1;
            assert!(file.parse(&String::from_utf8(changed).unwrap()).is_err(), "changed at {at}");
        }
        let newer = file.parse(&V1.replace(".v1", ".v2")).unwrap_err();
        assert!(newer.contains("found \"antiphon.orders-file.v2\""), "{newer}");
    }
}
