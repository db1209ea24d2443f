//! The file that keeps halts and other orders while all gateways restart.

use std::{
    path::{Path, PathBuf},
    time::UNIX_EPOCH,
};

use antiphon_core::{Config, OrderEntry};

use crate::shell::stored::StateFile;

const FORMAT: &str = "antiphon.orders-file.v1";

/// The file of one gateway.
#[derive(Clone, Debug)]
pub(crate) struct OrdersFile(pub(super) StateFile);

/// The error for a file of orders that cannot be used. The gateway does not start then, because it
/// would let halted requests pass.
#[derive(Debug, thiserror::Error)]
#[error(
    "{}: cannot read the stored halts: {reason}; remove the file, and the gateway takes them from \
     the other gateways",
    path.display()
)]
pub struct OrdersFileError {
    path: PathBuf,
    reason: String,
}

impl OrdersFile {
    pub(crate) fn new(folder: &Path, config: &Config) -> Self {
        let path = folder.join(format!("{}.orders", config.gateway));
        Self(StateFile { path, fabric: config.fabric.clone(), format: FORMAT, what: "halts" })
    }

    /// Returns the stored orders. A missing file has none, and so has that of another fabric.
    pub(crate) fn read(&self) -> Result<Vec<OrderEntry>, OrdersFileError> {
        let path = self.0.path.clone();
        if self.0.is_inaccessible() {
            let file = path.display();
            tracing::warn!(%file, "no access to the state directory: halts are not stored");
            return Ok(Vec::new());
        }
        let read = self.0.read().map_err(|reason| OrdersFileError { path, reason })?;
        let mut orders: Vec<OrderEntry> = read.unwrap_or_default();
        // A file of release 0.2.0 does not state when its gateway last ran, which was not before this time.
        let changed = self.0.path.metadata().and_then(|metadata| metadata.modified()).ok();
        let changed = changed.and_then(|time| time.duration_since(UNIX_EPOCH).ok());
        orders.iter_mut().for_each(|entry| entry.compared = entry.compared.or(changed));
        Ok(orders)
    }
}

#[cfg(test)]
mod tests {
    use std::{fs, time::Duration};

    use antiphon_core::{FOREVER, Order, Stop};

    use super::*;
    use crate::testing::core_config;

    /// A file of the first format, which every later release has to read.
    const V1: &str = include_str!("v1.orders");

    impl OrdersFile {
        fn parse(&self, text: &str) -> Result<Vec<OrderEntry>, String> {
            self.0.parse(text).map(Option::unwrap_or_default)
        }
    }

    fn halt() -> Vec<OrderEntry> {
        let order = Order {
            stop: Stop::Caller { caller: "choria=alice.mcollective".parse().unwrap() },
            is_stop: true,
            by: "root at eu-1".to_owned(),
            reason: "lost laptop".to_owned(),
            made: Duration::from_secs(1_795_478_400),
            until: FOREVER,
            ends: None,
        };
        vec![OrderEntry::unsigned("eu".parse().unwrap(), order)]
    }

    #[test]
    fn orders_are_read_as_they_were_written() {
        let folder = tempfile::tempdir().unwrap();
        let file = OrdersFile::new(folder.path(), &core_config());
        assert_eq!(file.read().unwrap(), []);
        fs::write(folder.path().join("eu-1.orders.new"), "left by a crash").unwrap();
        let mut signed = halt();
        signed[0].order.ends = Some(antiphon_core::EndedOrders::default());
        signed[0].sealed = vec![0, 255, 7].into();
        signed[0].suppliers = vec!["us".parse().unwrap()];
        signed[0].compared = Some(Duration::from_secs(1));
        file.0.write(&signed).unwrap();
        assert_eq!(file.read().unwrap(), signed);
        assert_eq!(file.parse(V1).unwrap(), halt());
        fs::write(&file.0.path, V1).unwrap();
        assert!(file.read().unwrap()[0].compared.is_some(), "the time of the file counts");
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
