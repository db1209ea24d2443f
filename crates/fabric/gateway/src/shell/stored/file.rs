//! A file in the state directory.
//!
//! It has two lines of JSON: a [`Header`], and the content. A changed byte in a caller's name would
//! lift a halt, and a missing entry would bring a removed region back, so the header has a digest.

use std::{io, path::PathBuf};

use antiphon_core::RegionId;
use antiphon_text::{FileKind, read_bytes};
use base64::{Engine as _, engine::general_purpose::STANDARD};
use ring::digest::{SHA256, digest};
use serde::{Deserialize, Serialize, de::DeserializeOwned};

/// One file of one gateway.
#[derive(Clone, Debug)]
pub(crate) struct StateFile {
    pub(crate) path: PathBuf,
    pub(crate) fabric: RegionId,
    /// The version of the format. Fields may be added to it; a gateway ignores those that it does
    /// not know.
    pub(crate) format: &'static str,
    /// The content, for logs, such as `halts`.
    pub(crate) what: &'static str,
}

/// The first line of the file.
#[derive(Debug, Serialize, Deserialize)]
struct Header {
    format: String,
    fabric: RegionId,
    /// SHA-256 of the fabric's name and the rest of the file, in base64.
    sha256: String,
}

impl StateFile {
    /// Returns true if the gateway cannot enter the folder. One that an ordinary user starts cannot
    /// enter that of the service, and has never stored anything there.
    pub(crate) fn is_inaccessible(&self) -> bool {
        let metadata = self.path.symlink_metadata();
        metadata.is_err_and(|error| error.kind() == io::ErrorKind::PermissionDenied)
    }

    /// Returns the content; `None` if the file is missing or belongs to another fabric.
    pub(crate) fn read<T: DeserializeOwned>(&self) -> Result<Option<T>, String> {
        use io::ErrorKind::{NotADirectory, NotFound};
        if let Err(NotFound | NotADirectory) = self.path.symlink_metadata().map_err(|it| it.kind())
        {
            return Ok(None);
        }
        let bytes = read_bytes(&self.path, FileKind::Data).map_err(|error| error.to_string())?;
        self.parse(str::from_utf8(&bytes).map_err(|error| error.to_string())?)
    }

    pub(crate) fn parse<T: DeserializeOwned>(&self, text: &str) -> Result<Option<T>, String> {
        let (header, content) = text.split_once('\n').ok_or("the file is incomplete")?;
        let invalid = |line, error| format!("line {line} is invalid ({error})");
        let header: serde_json::Value =
            serde_json::from_str(header).map_err(|error| invalid(1, error))?;
        if let Some(found) = header.get("format").filter(|found| **found != self.format) {
            return Err(format!("expected the format {}, found {found}", self.format));
        }
        let Header { fabric, sha256, .. } =
            serde_json::from_value(header).map_err(|error| invalid(1, error))?;
        if sha256 != checksum(&fabric, content) {
            return Err("the file is damaged or incomplete (wrong checksum)".to_owned());
        }
        // The state of a trial must not affect the fabric that the gateway joins afterwards. A new
        // name of the region changes nothing, because the content names its regions.
        if fabric != self.fabric {
            let file = self.path.display();
            tracing::warn!(%file, %fabric, "ignored the stored {} of another fabric", self.what);
            return Ok(None);
        }
        serde_json::from_str(content).map(Some).map_err(|error| invalid(2, error))
    }

    /// Replaces the file in one step, so that a crash leaves the old one or the new one.
    pub(crate) fn write(&self, content: &impl Serialize) -> io::Result<()> {
        let content = serde_json::to_string(content)? + "\n";
        let header = serde_json::to_string(&Header {
            format: self.format.to_owned(),
            fabric: self.fabric.clone(),
            sha256: checksum(&self.fabric, &content),
        })?;
        antiphon_text::replace_file(&self.path, format!("{header}\n{content}").as_bytes())
    }
}

fn checksum(fabric: &RegionId, content: &str) -> String {
    STANDARD.encode(digest(&SHA256, format!("{fabric}\n{content}").as_bytes()))
}
