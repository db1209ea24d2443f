//! Registration data of different nodes, and the bytes that it takes on the links. Emulated nodes have
//! the same facts, so their messages could be compressed together.

use std::{ops::Range, time::Duration};

use antiphon_tests::{Fabric, Peer, noise, registration};
use bytes::Bytes;
use tokio::time::Instant;

use crate::{CENTRE, REGISTRATION, SENDERS};

/// The number of messages, which stay below the rate limit.
pub(crate) const MESSAGES: usize = 500;
const PATIENCE: Duration = Duration::from_secs(30);
/// The length of a message without its content.
const ENVELOPE_BYTES: usize = 850;

pub(crate) async fn measure(fabric: &Fabric, message_bytes: usize) {
    let mut centre = Peer::connect(&fabric.lab, CENTRE).await;
    centre.subscribe(REGISTRATION).await;
    let mut broker = Peer::connect(&fabric.lab, SENDERS[0]).await;
    let before = link_bytes(fabric).await;
    for message in messages(0..MESSAGES, message_bytes) {
        broker.publish(REGISTRATION, message).await;
    }
    let mut sent = 0;
    for _ in 0..MESSAGES {
        let message = centre.message(Instant::now() + PATIENCE).await;
        sent += message.expect("all data arrives").payload.len();
    }
    let crossed = link_bytes(fabric).await - before;
    println!(
        "a message of {} bytes takes {} bytes on a link",
        sent / MESSAGES,
        crossed / MESSAGES as u64
    );
}

/// Returns registration messages of about this length. Each number has its own node and content.
pub(crate) fn messages(numbers: Range<usize>, message_bytes: usize) -> Vec<Bytes> {
    let message = |number: usize| {
        let content = content(number as u64, message_bytes);
        registration(&format!("n{number}.example.net"), &content)
    };
    numbers.map(message).collect()
}

/// Returns a text that can be compressed no better than a node's facts, which are compressed and
/// encoded in base64. The whole text is encoded once more within the message.
fn content(seed: u64, message_bytes: usize) -> String {
    const CHARACTERS: &[u8; 64] =
        b"ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789+/";
    let length = message_bytes.saturating_sub(ENVELOPE_BYTES) * 3 / 4;
    let character = |byte| char::from(CHARACTERS[usize::from(byte % 64)]);
    noise(seed, length).into_iter().map(character).collect()
}

/// Returns the bytes that have crossed the links to the centre, in both directions.
async fn link_bytes(fabric: &Fabric) -> u64 {
    let to_centre = format!("region=\"{CENTRE}\"");
    fabric.metric(SENDERS[0], "antiphon_link_bytes_total", &[&to_centre]).await
}
