//! Reads and writes `lab.json`, which contains the addresses and files of a lab.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::{fs, io};

use serde::{Deserialize, Serialize};

/// The content of `lab.json`. All paths are absolute.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Manifest {
    /// The name of the fabric.
    pub fabric: String,
    /// The files of the CA and of the issuer. If regions have their own, those of the first region.
    pub pki: PkiFiles,
    /// The files of a user. If regions have their own CAs, a user of the first region.
    pub client: ClientFiles,
    /// The regions, by name.
    pub regions: BTreeMap<String, RegionEntry>,
}

/// The files of a CA and of an issuer of tokens. With them, anyone can issue credentials for any
/// name.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct PkiFiles {
    /// The certificate of the CA (PEM).
    pub ca: PathBuf,
    /// The private key of the CA (PEM). Clients with a certificate from this CA may connect to all
    /// brokers.
    pub ca_key: PathBuf,
    /// The seed of the issuer of v2 tokens, 64 hexadecimal digits.
    pub issuer_seed: PathBuf,
    /// The issuer's public key, 64 hexadecimal digits.
    pub issuer_public: PathBuf,
}

/// A user's files for both protocols.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ClientFiles {
    /// The certificate for `alice.mcollective` (PEM).
    pub certificate: PathBuf,
    /// The private key of the certificate (PEM).
    pub key: PathBuf,
    /// The certificate of the CA (PEM).
    pub ca: PathBuf,
    /// The v2 token for `up=alice`, a JWT.
    pub token: PathBuf,
    /// The seed of the token's key, 64 hexadecimal digits.
    pub seed: PathBuf,
}

/// A region.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct RegionEntry {
    /// The URL for clients of each broker server: `nats://localhost:PORT`.
    pub brokers: Vec<String>,
    /// The process ids of the servers, in the same order.
    pub broker_pids: Vec<u32>,
    /// The monitoring URLs of the servers, in the same order: `http://localhost:PORT`.
    pub monitors: Vec<String>,
    /// The gateways, by name.
    pub gateways: BTreeMap<String, GatewayEntry>,
    /// The identities of the nodes.
    pub nodes: Vec<String>,
    /// The files of the CA and of the issuer for this region.
    pub pki: Option<PkiFiles>,
    /// The files of a user that this region's nodes accept.
    pub client: Option<ClientFiles>,
}

/// A gateway.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct GatewayEntry {
    /// The path of the configuration file.
    pub config: PathBuf,
    /// The address of the admin API for `--admin` and the configuration: `unix:PATH`.
    pub admin: String,
    /// The address that serves `/metrics`, `/healthz` and `/readyz`: `127.0.0.1:PORT`.
    pub http: SocketAddr,
    /// The address that other gateways dial: `localhost:PORT`.
    pub link: String,
    /// The process id.
    pub pid: u32,
}

/// The error when `lab.json` cannot be read.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum ManifestError {
    /// The file is missing or cannot be read.
    #[error("cannot read {}", path.display())]
    Read {
        /// The file.
        path: PathBuf,
        /// The error of the operating system.
        source: io::Error,
    },
    /// The content of the file is invalid.
    #[error("{} is not a valid lab file", path.display())]
    Parse {
        /// The file.
        path: PathBuf,
        /// The error of the JSON parser.
        source: serde_json::Error,
    },
}

impl Manifest {
    /// Returns the path of the file in a lab's folder.
    pub fn file(dir: &Path) -> PathBuf {
        dir.join("lab.json")
    }

    /// Reads the file of a lab.
    pub fn read(dir: &Path) -> Result<Self, ManifestError> {
        let path = Self::file(dir);
        let text =
            fs::read(&path).map_err(|source| ManifestError::Read { path: path.clone(), source })?;
        serde_json::from_slice(&text).map_err(|source| ManifestError::Parse { path, source })
    }

    /// Writes the file atomically, so that readers never see a part of it.
    pub fn write(&self, dir: &Path) -> io::Result<()> {
        let file = tempfile::NamedTempFile::new_in(dir)?;
        fs::write(&file, serde_json::to_vec_pretty(self)?)?;
        file.persist(Self::file(dir))?;
        Ok(())
    }
}
