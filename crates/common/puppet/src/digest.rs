//! SHA-256 digests, which identify the files of tasks.

use std::fs::File;
use std::io::{self, Read as _};
use std::path::Path;

use data_encoding::HEXLOWER;
use ring::digest::{Context, SHA256};

/// The SHA-256 digest of the bytes added so far.
#[derive(Clone)]
pub struct Sha256(Context);

impl Default for Sha256 {
    fn default() -> Self {
        Self(Context::new(&SHA256))
    }
}

impl Sha256 {
    /// Adds bytes to the digest.
    pub fn update(&mut self, bytes: &[u8]) {
        self.0.update(bytes);
    }

    /// Returns the digest as 64 lower-case hexadecimal digits.
    pub fn hex(self) -> String {
        HEXLOWER.encode(self.0.finish().as_ref())
    }

    /// Returns a file's size in bytes and its digest.
    pub fn of_file(path: &Path) -> io::Result<(u64, String)> {
        let mut file = File::open(path)?;
        let mut digest = Self::default();
        let mut buffer = vec![0; 64 << 10];
        let mut size = 0;
        loop {
            let read = file.read(&mut buffer)?;
            let Some(bytes @ [_, ..]) = buffer.get(..read) else { break };
            digest.update(bytes);
            size += u64::try_from(read).unwrap_or(u64::MAX);
        }
        Ok((size, digest.hex()))
    }
}
