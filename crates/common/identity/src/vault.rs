//! Certificates from Vault or OpenBao, signed by a role of its PKI engine after a log-in with
//! AppRole.
//!
//! The private key is generated here and never sent. [`Enroller::enrol`] generates a key, has a
//! certificate signed for it, checks the result, and stores both in the files of
//! [`CredentialFiles`](crate::CredentialFiles). So a program that watches these files needs to know
//! nothing about Vault. A [`Keeper`] renews the certificate for as long as a process runs.

pub use config::{KeyType, SecretId, Subject, VaultConfig, VaultUrl, VaultUrlError};
pub use enroller::{Enroller, Rehearsal};
pub use error::VaultError;
pub use keeper::{Keeper, KeeperTarget, is_due};
pub use schedule::{backoff, renewal_due, renewal_due_of};
pub use state::{Enrolment, EnrolmentFailure};

mod client;
mod config;
mod enroller;
mod error;
mod keeper;
mod request;
mod schedule;
mod session;
mod state;
mod store;
