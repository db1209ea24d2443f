//! The HTTP client of all our programs, over TLS or plain TCP, and TCP connections to names with
//! several addresses.
//!
//! Each address of a name has its own time limit, which includes the TLS handshake. The next address
//! is tried after a quarter of a second, so an address that does not answer delays a request but
//! does not block it. The clients of hyper-util and reqwest choose an address before they start TLS,
//! so a server that accepts connections and then does not answer would block them.
//!
//! Requests use HTTP/1.1. A [`Client`] opens a connection for each request. To send several requests
//! to the same server, keep a [`Connection`].

mod body;
mod client;
mod connection;
pub mod dns;
mod error;
mod proxy;
mod redirect;
mod stream;
pub mod tcp;
mod time;

#[cfg(test)]
mod tests;

pub use body::Body;
pub use bytes::Bytes;
pub use client::Client;
pub use connection::Connection;
pub use error::Error;
pub use http::{Request, Response, StatusCode, Uri};
pub use proxy::HttpProxy;
pub use stream::{Duplex, Stream};
pub use time::TimeLimit;
