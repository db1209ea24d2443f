//! The file that keeps the list of nodes while all gateways of the region restart.
//!
//! It is compressed with gzip. Each line is a JSON object: first a [`Header`], then a page of the
//! list, as gateways send it to each other.

use std::{
    fs::File,
    io::{self, BufRead as _, BufReader, Read as _, Write},
    path::Path,
};

use antiphon_admin::nodes::{NodesQuery, NodesView};
use antiphon_core::RegionId;
use flate2::{Compression, read::GzDecoder, write::GzEncoder};
use serde::{Deserialize, Serialize};

/// The version of the format. Fields may be added to it; a gateway ignores those that it does not
/// know.
const FORMAT: &str = "antiphon.nodes-file.v1";
/// Limit for the size of the unpacked file, in bytes. A full list with long names is smaller.
const BYTES_MAX: u64 = 512 << 20;
/// Limit for the size of a line, in bytes. A page of ordinary nodes has about 3 MiB.
pub(super) const LINE_BYTES_MAX: u64 = 32 << 20;

/// The first line of the file.
#[derive(Debug, Serialize, Deserialize)]
struct Header {
    format: String,
    region: RegionId,
}

/// The reason why the file cannot be read.
#[derive(Debug, thiserror::Error)]
pub(super) enum NodesFileError {
    /// The file cannot be opened, or its content is damaged.
    #[error("cannot read it")]
    Read(#[from] io::Error),
    /// A line is not the expected JSON object.
    #[error("line {line} is invalid")]
    Invalid { line: usize, source: serde_json::Error },
    /// A line exceeds [`LINE_BYTES_MAX`].
    #[error("line {line} is longer than {} MiB", LINE_BYTES_MAX >> 20)]
    LineTooLong { line: usize },
    /// Another release wrote the file.
    #[error("expected format {FORMAT}, found {found:?}")]
    UnknownFormat { found: String },
    /// The file is a copy from another region.
    #[error("it belongs to region {region}")]
    OtherRegion { region: RegionId },
}

/// Reads the file, and passes on its pages. A missing file has none.
pub(super) fn read(
    path: &Path,
    region: &RegionId,
    mut on_page: impl FnMut(NodesView),
) -> Result<(), NodesFileError> {
    let file = match File::open(path) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(()),
        opened => opened?,
    };
    let mut unpacked = BufReader::new(GzDecoder::new(BufReader::new(file)).take(BYTES_MAX));
    for line in 1.. {
        let mut text = Vec::new();
        if unpacked.by_ref().take(LINE_BYTES_MAX + 1).read_until(b'\n', &mut text)? == 0 {
            break;
        }
        if text.len() as u64 > LINE_BYTES_MAX {
            return Err(NodesFileError::LineTooLong { line });
        }
        let invalid = |source| NodesFileError::Invalid { line, source };
        if line == 1 {
            let header: Header = serde_json::from_slice(&text).map_err(invalid)?;
            header.check(region)?;
        } else {
            on_page(serde_json::from_slice(&text).map_err(invalid)?);
        }
    }
    Ok(())
}

impl Header {
    fn check(self, region: &RegionId) -> Result<(), NodesFileError> {
        if self.format != FORMAT {
            return Err(NodesFileError::UnknownFormat { found: self.format });
        }
        if self.region != *region {
            return Err(NodesFileError::OtherRegion { region: self.region });
        }
        Ok(())
    }
}

/// Returns the content of the file for the list that has these pages.
pub(super) fn pack(
    region: &RegionId,
    page: impl Fn(&NodesQuery) -> NodesView,
) -> io::Result<Vec<u8>> {
    let mut packer = GzEncoder::new(Vec::new(), Compression::fast());
    write_lines(&mut packer, region, page)?;
    packer.finish()
}

/// Writes each line at once, because the compressor clears a buffer of 32 KiB for each write.
pub(super) fn write_lines(
    output: &mut impl Write,
    region: &RegionId,
    page: impl Fn(&NodesQuery) -> NodesView,
) -> io::Result<()> {
    output.write_all(&line_of(&Header { format: FORMAT.to_owned(), region: region.clone() })?)?;
    let mut query = NodesQuery::everything();
    loop {
        let view = page(&query);
        let line = line_of(&view)?;
        // Nodes in many collectives can make a page longer than `read` accepts.
        if line.len() as u64 > LINE_BYTES_MAX && view.nodes.len() > 1 {
            query.limit = Some(view.nodes.len() / 2);
            continue;
        }
        output.write_all(&line)?;
        match view.nodes.last() {
            Some(last) if view.more => query.after = Some(last.name.clone()),
            Some(_) | None => return Ok(()),
        }
    }
}

fn line_of(content: &impl Serialize) -> io::Result<Vec<u8>> {
    let mut line = serde_json::to_vec(content)?;
    line.push(b'\n');
    Ok(line)
}
