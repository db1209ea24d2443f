//! A connection that speaks the protocol line by line. Unlike the adapter, it stays on a server that
//! is about to stop.

use tokio::{
    io::{AsyncBufReadExt, AsyncWriteExt, BufReader},
    net::TcpStream,
};

use super::NatsServer;

pub(crate) struct RawClient(BufReader<TcpStream>);

impl RawClient {
    pub(crate) async fn connect(server: &NatsServer) -> Self {
        let stream = TcpStream::connect(("127.0.0.1", server.port())).await.unwrap();
        let mut client = Self(BufReader::new(stream));
        client.send("CONNECT {\"verbose\":false}").await;
        client
    }

    /// Sends a line, and waits until the server has processed it.
    pub(crate) async fn send(&mut self, line: &str) {
        self.0.write_all(format!("{line}\r\nPING\r\n").as_bytes()).await.unwrap();
        self.until("PONG").await;
    }

    /// Reads up to the first line that begins with `start`.
    pub(crate) async fn until(&mut self, start: &str) {
        let mut line = String::new();
        while !line.starts_with(start) {
            line.clear();
            assert!(self.0.read_line(&mut line).await.unwrap() > 0, "the server closed");
        }
    }
}
