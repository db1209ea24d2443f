//! Targets for what a broker sends: the NATS protocol, and monitoring pages.

use std::{io, ops::ControlFlow, sync::LazyLock, time::Duration};

use antiphon_broker::{
    Monitors,
    protocol::{Decoder, ServerOp},
};
use bytes::BytesMut;
use tokio::{
    io::{AsyncBufReadExt as _, AsyncWriteExt as _, BufReader},
    net::{TcpListener, TcpStream},
    runtime::{Builder, Runtime},
};

use crate::Meter;

/// The bytes that each page counts for besides its own, because of its request and headers.
const HTTP_BYTES: usize = 256;

static RUNTIME: LazyLock<Runtime> =
    LazyLock::new(|| Builder::new_current_thread().enable_all().build().unwrap());

/// Decodes a stream at once and byte by byte, which must give the same operations.
pub(crate) fn stream(bytes: &[u8], meter: Meter) -> bool {
    let whole = meter.measure(bytes.len(), || decode(bytes, usize::MAX));
    assert_eq!(meter.measure(bytes.len(), || decode(bytes, 1)), whole);
    let (operations, is_valid) = whole;
    is_valid && !operations.is_empty()
}

/// Returns the operations before the first error, and true if there is no error.
fn decode(bytes: &[u8], read_bytes: usize) -> (Vec<ServerOp>, bool) {
    let (mut decoder, mut buffer) = (Decoder::default(), BytesMut::new());
    let mut operations = Vec::new();
    for read in bytes.chunks(read_bytes) {
        buffer.extend_from_slice(read);
        while let Some(decoded) = decoder.decode(&mut buffer).transpose() {
            let Ok(operation) = decoded else { return (operations, false) };
            operations.push(operation);
        }
    }
    (operations, true)
}

pub(crate) fn stream_seeds() -> Vec<Vec<u8>> {
    let streams = [
        "INFO {\"server_id\":\"A\",\"max_payload\":1048576,\"connect_urls\":[\"b:4222\"],\"ldm\":true}\r\n",
        "MSG a.b 1 2\r\nhi\r\nPING\r\nMSG a.b 2 c.d 0\r\n\r\nPONG\r\n+OK\r\n",
        "HMSG a.b 1 c 18 20\r\nNATS/1.0\r\nA: b\r\n\r\nhi\r\n",
        "-ERR 'Permissions Violation for Publish to \"a.b\"'\r\n",
    ];
    streams.map(|stream| stream.as_bytes().to_vec()).to_vec()
}

/// Reads the monitoring pages of a server on loopback. Each line of the input is a path, a space
/// and a page.
pub(crate) fn pages(bytes: &[u8], meter: Meter) -> bool {
    let listener = RUNTIME.block_on(TcpListener::bind("127.0.0.1:0")).unwrap();
    let url = format!("http://{}", listener.local_addr().unwrap());
    let monitors = Monitors::new(vec![url.parse().unwrap()], None);
    let serve = async || {
        while let Ok((connection, _)) = listener.accept().await {
            // The reader may close its connection at any time.
            answer(connection, bytes).await.ok();
        }
    };
    let read = async || {
        let coverage = monitors.read(|_| ()).await;
        monitors.read_closed(|_| ControlFlow::Continue(())).await;
        monitors.question("a.b").listeners().await;
        monitors.question("a.b").has_same_listener().await;
        monitors.latest_subjects().await;
        monitors.question("a.b").has_left(Duration::from_secs(3)).await.ok();
        coverage.servers == 1
    };
    meter.measure(bytes.len() + HTTP_BYTES * bytes.split(|byte| *byte == b'\n').count(), || {
        RUNTIME.block_on(Box::pin(async {
            tokio::select! {
                is_valid = read() => is_valid,
                () = serve() => panic!("the server of the target cannot accept connections"),
            }
        }))
    })
}

/// Answers each request of a connection with the next unused page for its path.
async fn answer(connection: TcpStream, input: &[u8]) -> io::Result<()> {
    // An orderly close would block the port for a minute, and a fuzzer would use up all ports.
    connection.set_zero_linger()?;
    let mut pages: Vec<_> = input.split(|byte| *byte == b'\n').collect();
    let (mut connection, mut line) = (BufReader::new(connection), String::new());
    let mut path = String::new();
    while connection.read_line(&mut line).await? > 0 {
        if let Some(target) = line.strip_prefix("GET ") {
            path = format!("{} ", target.split(['?', ' ']).next().unwrap_or_default());
        } else if line == "\r\n" {
            let index = pages.iter().position(|page| page.starts_with(path.as_bytes()));
            let page = index.and_then(|index| pages.remove(index).get(path.len()..));
            let status = if page.is_some() { "200 OK" } else { "404 Not Found" };
            let page = page.unwrap_or_default();
            let head = format!("HTTP/1.1 {status}\r\ncontent-length: {}\r\n\r\n", page.len());
            connection.write_all(&[head.as_bytes(), page].concat()).await?;
        }
        line.clear();
    }
    Ok(())
}

pub(crate) fn page_seeds() -> Vec<Vec<u8>> {
    vec![include_bytes!("../seeds/monitoring.txt").to_vec()]
}
