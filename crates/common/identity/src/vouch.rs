//! Vouching for callers that our nodes do not know. The request is verified with the CA or issuer
//! of the caller's own region, and then signed again with a key that our nodes trust.
//!
//! Choria lets signing services sign for other callers. A request may name any caller if it is
//! signed with a *privileged* certificate (v1), or with a token that has `authentication_delegator`
//! (v2). See go-choria `providers/security/filesec/file_security.go`, `ShouldAllowCaller`, and
//! `providers/security/choria/choria_security.go`, `verifyByteSignatureByDelegation`. So a region's
//! gateway can vouch for callers of a region with another CA.
//!
//! A [`CallerGroup`] defines which callers we accept, and their names at our nodes. [`Keys`] sign
//! the requests. All functions here depend only on their arguments. The gateway decides elsewhere
//! which regions may send requests, whether a policy permits them, and how often they are
//! published.

mod callers;
mod error;
mod keys;
mod name;

pub use callers::{CallerGroup, Proved, Trust};
pub use error::RequestError;
pub use keys::{CallerToken, Delegator, KeyError, Keys, PrivilegedCertificate, Vouched};
pub use name::{NameTemplate, TemplateError};
