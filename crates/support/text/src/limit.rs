//! The limits on the size of files. Parsing takes many times the memory of the text, so a wrong file
//! could otherwise end a running program.

use std::{
    fs::File,
    io::{self, Read},
    path::Path,
};

/// The content of a file, which decides how large it may be.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum FileKind {
    /// A configuration, a policy or a scenario.
    Settings,
    /// The inputs of a task. Nodes accept only a tenth of this limit, but a file may have comments.
    Inputs,
    /// Certificates or a key.
    Certificates,
    /// Lists of revoked certificates.
    Crl,
    /// Any other content that is read at once, such as a list of regions or of nodes.
    Data,
}

impl FileKind {
    /// Fails if this number of bytes exceeds the limit.
    pub fn check_size(self, bytes: u64) -> io::Result<()> {
        if bytes <= self.bytes_max() {
            return Ok(());
        }
        let problem = format!("it is larger than the limit of {} MiB", self.bytes_max() >> 20);
        Err(io::Error::new(io::ErrorKind::FileTooLarge, problem))
    }

    const fn bytes_max(self) -> u64 {
        match self {
            Self::Settings => 2 << 20,
            Self::Inputs => 1 << 20,
            // One file may contain a CA and its CRL.
            Self::Certificates | Self::Crl => 16 << 20,
            Self::Data => 128 << 20,
        }
    }
}

/// Reads a file, unless it exceeds the limit for its kind.
pub fn read_bytes(path: &Path, kind: FileKind) -> io::Result<Vec<u8>> {
    let file = File::open(path)?;
    let length = file.metadata()?.len();
    kind.check_size(length)?;
    let mut bytes = Vec::with_capacity(usize::try_from(length).unwrap_or_default());
    // A pipe or a device reports no length, and a file may still grow.
    file.take(kind.bytes_max() + 1).read_to_end(&mut bytes)?;
    kind.check_size(bytes.len() as u64)?;
    Ok(bytes)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn file_is_read_up_to_its_limit() {
        let file = tempfile::NamedTempFile::new().unwrap();
        file.as_file().set_len(2 << 20).unwrap();
        assert_eq!(read_bytes(file.path(), FileKind::Settings).unwrap().len(), 2 << 20);

        file.as_file().set_len((2 << 20) + 1).unwrap();

        for path in [file.path(), Path::new("/dev/zero")] {
            let error = read_bytes(path, FileKind::Settings).unwrap_err();
            assert_eq!(error.to_string(), "it is larger than the limit of 2 MiB");
        }
    }
}
