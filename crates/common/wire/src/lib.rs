//! Choria v1 and v2 messages and subjects: decode, edit headers in place, encode.
//!
//! A message has three nested layers. The outermost is a *transport*: unsigned headers, and `data`
//! in base64. The `data` is a *secure* request or reply, with a signature or hash. It contains the
//! *request* or *reply* itself.
//!
//! Gateways read the transport and the main members of the signed request. They edit the headers of
//! the transport without changing any other byte. Nodes and clients read and build all three
//! layers.
//!
//! - [`Transport`] decodes a payload without copying it. [`Transport::edit`] changes headers in
//!   place.
//! - [`Transport::request_head`], [`Transport::request`] and [`Transport::reply`] read the `data`.
//! - [`NewRequest`], [`NewSecureRequest`], [`NewReply`], [`NewSecureReply`] and [`NewTransport`]
//!   build messages.
//! - [`Subject`] and [`ReplySubject`] parse and build Choria's subjects.
//!
//! Choria's programs decode with Go's `encoding/json`, which ignores the case of keys and uses the
//! last of duplicate keys. This crate rejects messages that such a decoder could read differently
//! ([`Fault::AmbiguousKey`]).
//!
//! This crate is pure: it uses no clock, randomness or I/O. No input makes it panic.

#![warn(missing_docs)]

mod base64;
mod caller;
mod fault;
mod federation;
mod id;
mod json;
mod lifecycle;
mod node_change;
pub mod reach;
mod registration;
mod reply;
mod request;
mod subject;
mod transport;
mod v1;
mod v2;
mod version;
pub mod wildcard;

pub use caller::CallerParts;
pub use fault::{
    DecodeError, EncodeError, Fault, FaultKind, Layer, ReplyError, RequestError, TransportError,
};
pub use federation::{Federation, TARGETS_MAX};
pub use id::{Agent, CallerId, Cluster, Collective, IdError, Identity, RequestId};
pub use lifecycle::lifecycle_identity;
pub use node_change::NodeChange;
pub use registration::Registration;
pub use reply::{NewReply, NewSecureReply, Reply, ReplyProof, SecureReply};
pub use request::{
    Credentials, FactFilter, Filter, Fingerprint, NewRequest, NewSecureRequest, Proof, Request,
    RequestHead, SchemaError,
};
pub use subject::{
    EventKind, EventSubject, NodeSubjects, ReplySubject, SUBJECT_BYTES_MAX, Subject, SubjectError,
    legal_publish_subject,
};
pub use transport::{Edit, NewTransport, PAYLOAD_BYTES_MAX, Transport};
pub use version::Version;

/// Dependencies of the code that [`token_id!`] generates. Not for direct use.
#[doc(hidden)]
pub mod __private {
    pub use serde;
}
