//! Ed25519 keys in Choria's format: 32 bytes in hex.

use std::fmt;
use std::path::{Path, PathBuf};

use antiphon_text::read_sound_text;
use data_encoding::{HEXLOWER, HEXLOWER_PERMISSIVE};
use ring::rand::{SecureRandom, SystemRandom};
use ring::signature::{ED25519, Ed25519KeyPair, KeyPair, UnparsedPublicKey};

use crate::statement::SignError;

/// The seed of an Ed25519 key, which is secret. Its `Debug` output is redacted.
#[derive(Clone)]
pub struct Seed([u8; 32]);

/// An Ed25519 public key. Its `Display` output is 64 lower-case hex characters.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct PublicKey([u8; 32]);

/// The reason why a text is not a seed or public key.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum KeyError {
    /// The file is missing or unreadable.
    #[error("{what} file {}: cannot be read", path.display())]
    Read {
        /// `seed` or `public key`.
        what: &'static str,
        /// The file.
        path: PathBuf,
        /// The cause.
        source: std::io::Error,
    },
    /// The file does not contain 64 hex characters.
    #[error("{what} file {}: not 64 hex characters", path.display())]
    File {
        /// `seed` or `public key`.
        what: &'static str,
        /// The file.
        path: PathBuf,
    },
    /// The text is not 64 hex characters.
    #[error("{what}: not 64 hex characters")]
    Hex {
        /// `seed` or `public key`.
        what: &'static str,
    },
}

impl Seed {
    /// Generates a new key.
    pub fn generate() -> Result<Self, SignError> {
        let mut bytes = [0; 32];
        let filled = SystemRandom::new().fill(&mut bytes);
        filled.map_err(|error| SignError { detail: error.to_string() })?;
        Ok(Self(bytes))
    }

    /// Creates a seed from its bytes.
    #[must_use]
    pub fn from_bytes(bytes: [u8; 32]) -> Self {
        Self(bytes)
    }

    /// Parses 64 hex characters of either case.
    pub fn from_hex(text: &str) -> Result<Self, KeyError> {
        decode(text).map(Self).ok_or(KeyError::Hex { what: "seed" })
    }

    /// Reads a file with 64 hex characters. White space around them is ignored.
    pub fn from_file(path: &Path) -> Result<Self, KeyError> {
        read("seed", path).map(Self)
    }

    /// Returns the secret as 64 lower-case hex characters, so that it can be written to a seed
    /// file.
    #[must_use]
    pub fn reveal_hex(&self) -> String {
        HEXLOWER.encode(&self.0)
    }

    /// Returns the public key.
    #[must_use]
    pub fn public(&self) -> PublicKey {
        let mut bytes = [0; 32];
        bytes.copy_from_slice(self.pair().public_key().as_ref());
        PublicKey(bytes)
    }

    /// Signs bytes, such as the JSON of a request or reply, or a broker's nonce. The same bytes
    /// always result in the same signature.
    #[must_use]
    pub fn sign(&self, message: &[u8]) -> [u8; 64] {
        let mut signature = [0; 64];
        signature.copy_from_slice(self.pair().sign(message).as_ref());
        signature
    }

    fn pair(&self) -> Ed25519KeyPair {
        Ed25519KeyPair::from_seed_unchecked(&self.0).expect("a seed has 32 bytes")
    }
}

impl fmt::Debug for Seed {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Seed([redacted])")
    }
}

impl PublicKey {
    /// Creates a key from its bytes. Invalid bytes are noticed only when a signature is verified.
    #[must_use]
    pub fn from_bytes(bytes: [u8; 32]) -> Self {
        Self(bytes)
    }

    /// Parses 64 hex characters of either case.
    pub fn from_hex(text: &str) -> Result<Self, KeyError> {
        decode(text).map(Self).ok_or(KeyError::Hex { what: "public key" })
    }

    /// Reads a file with 64 hex characters. White space around them is ignored.
    pub fn from_file(path: &Path) -> Result<Self, KeyError> {
        read("public key", path).map(Self)
    }

    /// Returns the bytes of the key.
    #[must_use]
    pub fn as_bytes(&self) -> &[u8; 32] {
        &self.0
    }

    /// Returns true if the holder of this key signed these bytes. `signature` may have any length.
    #[must_use]
    pub fn verify(&self, message: &[u8], signature: &[u8]) -> bool {
        UnparsedPublicKey::new(&ED25519, &self.0).verify(message, signature).is_ok()
    }
}

impl fmt::Display for PublicKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&HEXLOWER.encode(&self.0))
    }
}

impl fmt::Debug for PublicKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}

fn decode(text: &str) -> Option<[u8; 32]> {
    HEXLOWER_PERMISSIVE.decode(text.as_bytes()).ok()?.try_into().ok()
}

fn read(what: &'static str, path: &Path) -> Result<[u8; 32], KeyError> {
    let path_buf = || path.to_owned();
    let text = read_sound_text(path).map_err(|source| KeyError::Read {
        what,
        path: path_buf(),
        source,
    })?;
    decode(text.trim()).ok_or_else(|| KeyError::File { what, path: path_buf() })
}
