//! Keys, certificates, signatures and tokens, and the trust in their holders.
//!
//! A gateway proves its region with a certificate that a CA of the fabric has signed
//! ([`Credentials`], [`TrustBundle`]). [`Names`] maps a peer's certificate to its region and
//! gateway. The TLS configurations in [`tls`] and signed statements ([`Signer`],
//! [`StatementVerifier`]) use both.
//!
//! [`vault`] obtains certificates from Vault. [`v1`] and [`v2`] are the security layers of Choria's
//! two protocols, as its nodes and clients use them. [`vouch`] signs requests of callers that our
//! nodes do not know.
//!
//! `ring` makes and verifies every signature: RSA from 2048 bits (up to 4096 for our own keys, up
//! to 8192 for the keys of others), ECDSA on P-256 and P-384, and Ed25519. Nothing here depends on
//! a process-wide crypto provider.

mod certificate;
mod credentials;
mod date;
mod error;
pub mod inspect;
mod lifetime;
mod names;
mod peer;
mod pem;
pub mod puppet_ca;
mod rsa_key;
mod statement;
pub mod tls;
mod trust;
pub mod v1;
pub mod v2;
mod validity;
pub mod vault;
pub mod vouch;

pub use certificate::{Fingerprint, Leaf, earliest_expiry};
pub use credentials::{CredentialFiles, Credentials, CredentialsError, KeyAccess};
pub use date::Date;
pub use error::IdentityError;
pub use lifetime::{ExpiryStage, Lifetime};
pub use names::{CommonName, Names, NamesError, UriRules};
pub use peer::PeerIdentity;
pub use pem::{contains_private_key, only_certificates, only_crls};
pub use rustls::pki_types::{CertificateDer, UnixTime};
pub use statement::{
    Context, SignError, Signature, Signer, Statement, StatementVerifier, VerifyError,
};
pub use trust::{
    Authority, CrlUpdateError, Denied, InstalledCrls, IssuingCa, Lineage, ListedCas, ListedRegion,
    OtherCas, Purpose, Revocation, Standing, TrustBundle, TrustError, UpdatedCrls, key_of,
};
pub use validity::Validity;
