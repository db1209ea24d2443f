//! A connection that this crate has logged in, for another NATS library in the same process.
//!
//! async-nats signs a server's nonce only with a second cryptography library, and takes no open
//! stream. So it connects to a port on loopback, with a random token, and its bytes are passed on.

use std::{
    io,
    net::{Ipv4Addr, SocketAddr},
    time::Duration,
};

use antiphon_errors::with_sources;
use data_encoding::HEXLOWER;
use ring::rand::{SecureRandom as _, SystemRandom};
use tokio::{
    io::{AsyncBufReadExt as _, AsyncReadExt as _, AsyncWriteExt as _, BufReader},
    net::{TcpListener, TcpStream},
    time::timeout,
};

use crate::{
    BrokerConfig,
    connection::{Dialled, Toward, dial},
    servers::Servers,
};

/// Limits for the CONNECT of the library.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(2);
const CONNECT_BYTES_MAX: u64 = 4096;

/// The source of relays to one broker.
#[derive(Debug)]
pub struct Relays {
    config: BrokerConfig,
    servers: Servers,
}

/// A connection that is logged in, and the port on which it is offered once.
pub struct Relay {
    dialled: Dialled,
    listener: TcpListener,
    address: SocketAddr,
    token: String,
}

impl Relays {
    /// Creates the source. It uses the servers of `config` and those that they advertise.
    pub fn new(mut config: BrokerConfig) -> Self {
        config.no_responders = true;
        Self {
            servers: Servers::new(config.servers.clone(), config.discover, config.first),
            config,
        }
    }

    /// Logs in at the next server that allows it.
    pub async fn open(&mut self) -> Result<Relay, String> {
        let mut reason = String::new();
        for _ in 0..self.servers.count() {
            let Some(server) = self.servers.take_turn() else { break };
            let url = server.url.to_string();
            match Box::pin(dial(server, Toward::Any, &self.config)).await {
                Ok(dialled) => {
                    self.servers.learn(&dialled.server, &dialled.info.connect_urls);
                    let relay = Relay::bind(dialled).await;
                    return relay.map_err(|error| format!("cannot listen on 127.0.0.1: {error}"));
                }
                Err(error) => reason = format!("cannot connect to {url}: {}", with_sources(&error)),
            }
        }
        Err(reason)
    }
}

impl Relay {
    async fn bind(dialled: Dialled) -> io::Result<Self> {
        let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).await?;
        let mut token = [0; 16];
        SystemRandom::new().fill(&mut token).map_err(|_| io::Error::other("no random bytes"))?;
        let (address, token) = (listener.local_addr()?, HEXLOWER.encode(&token));
        Ok(Self { dialled, listener, address, token })
    }

    /// Returns the address that the library connects to, without TLS.
    pub fn address(&self) -> SocketAddr {
        self.address
    }

    /// Returns the token that the library logs in with.
    pub fn token(&self) -> String {
        self.token.clone()
    }

    /// Waits for the library, and passes bytes on until one side closes.
    pub async fn run(&mut self) -> io::Result<()> {
        let client = loop {
            let (client, _) = self.listener.accept().await?;
            let greeting = greet(client, self.dialled.info.max_payload, &self.token);
            if let Ok(Ok(client)) = timeout(CONNECT_TIMEOUT, greeting).await {
                break client;
            }
        };
        let (mut from_client, mut to_client) = tokio::io::split(client);
        to_client.write_all(self.dialled.incoming.room()).await?;
        let (mut from_server, mut to_server) = tokio::io::split(&mut self.dialled.stream);
        tokio::select! {
            copied = tokio::io::copy(&mut from_client, &mut to_server) => copied.map(drop),
            copied = tokio::io::copy(&mut from_server, &mut to_client) => copied.map(drop),
        }
    }
}

/// Sends INFO, and reads a CONNECT with the token.
async fn greet(
    client: TcpStream,
    max_payload: usize,
    token: &str,
) -> io::Result<BufReader<TcpStream>> {
    client.set_nodelay(true)?;
    let (mut client, mut line) = (BufReader::new(client), String::new());
    let info = format!("INFO {{\"proto\":1,\"headers\":true,\"max_payload\":{max_payload}}}\r\n");
    client.write_all(info.as_bytes()).await?;
    (&mut client).take(CONNECT_BYTES_MAX).read_line(&mut line).await?;
    let connect = serde_json::from_str::<serde_json::Value>(line.trim_start_matches("CONNECT"))?;
    let is_ours = connect.get("auth_token").is_some_and(|given| given == token);
    if is_ours { Ok(client) } else { Err(io::ErrorKind::PermissionDenied.into()) }
}
