//! TLS handshake with a server that may send an error in plain text instead.
//!
//! A server at its connection limit sends INFO, then `-ERR 'maximum connections exceeded'`, and
//! closes without TLS (nats-server, `createClient` in `server/server.go`). When a handshake fails,
//! the first bytes are searched for such an error.

use std::{
    sync::{Arc, Mutex, PoisonError},
    time::Duration,
};

use rustls_pki_types::ServerName;
use tokio::{
    io::{AsyncReadExt, BufReader},
    time::timeout,
};
use tokio_rustls::TlsConnector;
use tokio_util::io::InspectReader;

use super::dial::{DialError, Stream};
use crate::{config::TlsOptions, protocol::ServerOp, servers::Server};

/// Size of the read buffer, in bytes. Without it, the TLS library would read only a quarter of a
/// record at a time.
const READ_BYTES: usize = 32 * 1024;

/// The most bytes that are kept of the beginning: enough for an error and its line end.
const HEAD_BYTES_MAX: usize = 512;

/// The time limit for the rest of a plain-text error.
const REST_TIMEOUT: Duration = Duration::from_millis(500);

/// Starts TLS as a client.
///
/// Returns the error that the server sent in plain text, if there is one; its sender is not
/// authenticated. Otherwise returns the reason why TLS failed.
pub(super) async fn encrypt(
    stream: Stream,
    server: &Server,
    tls: &mut TlsOptions,
) -> Result<Stream, DialError> {
    let name =
        ServerName::try_from(server.certified_name.clone()).map_err(DialError::ServerName)?;
    let connector = TlsConnector::from(tls.take_latest());
    let head = Arc::new(Mutex::new(Vec::new()));
    // The copy ends with this function, because the stream holds only a weak reference.
    let noted = Arc::downgrade(&head);
    let stream = InspectReader::new(BufReader::with_capacity(READ_BYTES, stream), move |read| {
        if let Some(Ok(mut head)) = noted.upgrade().as_deref().map(Mutex::lock) {
            let room = HEAD_BYTES_MAX.saturating_sub(head.len());
            head.extend(read.iter().take(room));
        }
    });
    let (error, stream) = match connector.connect(name, stream).into_fallible().await {
        Ok(stream) => return Ok(Box::new(stream)),
        Err(failure) => failure,
    };
    let head = head.lock().unwrap_or_else(PoisonError::into_inner).clone();
    Err(plain_error(stream.into_inner(), head)
        .await
        .map_or(DialError::Tls(error), DialError::Refused))
}

/// Returns the error that the server sent in plain text, if there is one. `head` has been read already.
async fn plain_error(mut stream: BufReader<Stream>, mut head: Vec<u8>) -> Option<String> {
    let rest = async {
        while head.len() < HEAD_BYTES_MAX && !head.contains(&b'\n') {
            // Fails or returns zero if the server has closed the connection.
            if !stream.read_buf(&mut head).await.is_ok_and(|count| count > 0) {
                return;
            }
        }
    };
    // Whatever has arrived is decoded, also after a timeout.
    timeout(REST_TIMEOUT, rest).await.unwrap_or_default();
    match crate::protocol::Decoder::default().decode(&mut head.as_slice().into()) {
        Ok(Some(ServerOp::Error(text))) => Some(text),
        Ok(_) | Err(_) => None,
    }
}
