//! The security layer of Choria's protocol v2: Ed25519 signatures, and tokens (JWT) that contain
//! the holder's key and permissions.
//!
//! It matches go-choria's `choria` security provider (`providers/security/choria/`,
//! `protocol/v2/secure_request.go`). The token formats are those of `choria-io/tokens`.

pub use claims::{
    ClientClaims, ClientPermissions, ServerClaims, ServerPermissions, StandardClaims,
};
pub use issuer::{ClientToken, IssueError, Issuer, ServerToken};
pub use keys::{KeyError, PublicKey, Seed};
pub use ksuid::encode as ksuid;
pub use rights::Rights;
pub use token::{Claims, Token, TokenError};
pub use verifier::{Caller, CallerError, Issuers, SecureRequest, Verifier};

mod chain;
mod claims;
mod issuer;
mod keys;
mod ksuid;
mod rights;
mod token;
mod verifier;
