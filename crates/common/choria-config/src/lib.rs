//! Reads Choria's configuration files, and records how Antiphon treats each of Choria's keys.
//!
//! The files may be in any common text encoding. They hold `key = value` lines. `plugin.d` beside
//! the file and `choria.conf` in the working folder and the folders above it add more settings.
//!
//! Clients and nodes read different keys from the same format. Both must know which keys they
//! support, and must not ignore a key that forbids, restricts or authenticates something: see
//! [`KeySupport`].

mod file;
mod keys;
mod owners;
mod values;

pub use file::{LIST_SYNTAX, ReadError, Setting, Settings};
pub use keys::{Key, KeySupport, Reader, Refusal, keys};
pub use owners::TrustedOwners;
pub use values::{parse_boolean, parse_duration};
