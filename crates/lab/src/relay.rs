//! A TCP relay that can delay, hold or cut connections. With it, tests simulate a faulty network
//! between two programs.

mod connection;

use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use tokio::net::{TcpListener, TcpStream};
use tokio::sync::watch;
use tokio::task::{JoinHandle, JoinSet};
use tokio::time::sleep;

use crate::ports;

/// Most simultaneous connections. Further connections are closed immediately.
const CONNECTIONS_MAX: usize = 1024;
/// Pause after an error when accepting a connection, for example because no file descriptor is
/// free.
const ACCEPT_PAUSE: Duration = Duration::from_millis(100);

/// The direction of bytes on a connection.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Direction {
    /// From the client to the target.
    Forward,
    /// From the target to the client.
    Backward,
}

/// A listener on this machine that forwards connections to a target. Dropping it closes all of them.
///
/// Each connection buffers at most four mebibytes in each direction. After that, the sender must
/// wait until the target reads.
#[derive(Debug)]
pub struct Relay {
    address: SocketAddr,
    network: watch::Sender<Network>,
    bytes: Arc<Bytes>,
    task: JoinHandle<()>,
}

/// The simulated state of the network.
#[derive(Clone, Debug)]
struct Network {
    target: SocketAddr,
    /// False if the network is cut. New connections are then closed immediately.
    open: bool,
    /// Number of times that all connections were closed. A change closes the current connections.
    cuts: u64,
    forward: Lane,
    backward: Lane,
}

/// The simulated state of one direction.
#[derive(Clone, Copy, Debug, Default)]
struct Lane {
    /// The time by which bytes are delayed.
    delay: Duration,
    /// True if no bytes are forwarded.
    held: bool,
}

/// The numbers of forwarded bytes.
#[derive(Debug, Default)]
struct Bytes {
    forward: AtomicU64,
    backward: AtomicU64,
}

impl Relay {
    /// Listens on a free port and forwards connections to `target`, which may start listening
    /// later.
    pub async fn start(target: SocketAddr) -> io::Result<Self> {
        let listener = TcpListener::bind(ports::local(0)).await?;
        let address = listener.local_addr()?;
        let (forward, backward) = (Lane::default(), Lane::default());
        let network =
            watch::Sender::new(Network { target, open: true, cuts: 0, forward, backward });
        let bytes = Arc::new(Bytes::default());
        let task = tokio::spawn(accept(listener, network.subscribe(), Arc::clone(&bytes)));
        Ok(Self { address, network, bytes, task })
    }

    /// Returns the address on which the relay listens.
    pub fn address(&self) -> SocketAddr {
        self.address
    }

    /// Sets the target of new connections.
    pub fn set_target(&self, target: SocketAddr) {
        self.network.send_modify(|network| network.target = target);
    }

    /// Sets the delay for bytes that arrive from now on.
    pub fn set_delay(&self, direction: Direction, delay: Duration) {
        self.network.send_modify(|network| network.lane(direction).delay = delay);
    }

    /// Stops forwarding in one direction but keeps connections open, like packet loss that TCP
    /// repairs later.
    pub fn hold(&self, direction: Direction) {
        self.network.send_modify(|network| network.lane(direction).held = true);
    }

    /// Stops forwarding in both directions. Keeps connections open and accepts new ones, like a
    /// disconnected cable.
    pub fn black_hole(&self) {
        self.hold(Direction::Forward);
        self.hold(Direction::Backward);
    }

    /// Closes all connections, and immediately closes new ones.
    pub fn cut(&self) {
        self.network.send_modify(|network| {
            network.open = false;
            network.cuts += 1;
        });
    }

    /// Closes all connections, but accepts new ones.
    pub fn reset(&self) {
        self.network.send_modify(|network| network.cuts += 1);
    }

    /// Ends the effect of [`Relay::cut`], [`Relay::hold`] and [`Relay::black_hole`], and forwards
    /// the held bytes. Delays remain.
    pub fn restore(&self) {
        self.network.send_modify(|network| {
            network.open = true;
            network.forward.held = false;
            network.backward.held = false;
        });
    }

    /// Returns the number of bytes forwarded so far, on all connections.
    pub fn bytes(&self, direction: Direction) -> u64 {
        self.bytes.counter(direction).load(Ordering::Relaxed)
    }
}

impl Drop for Relay {
    fn drop(&mut self) {
        self.task.abort();
    }
}

impl Network {
    fn lane(&mut self, direction: Direction) -> &mut Lane {
        match direction {
            Direction::Forward => &mut self.forward,
            Direction::Backward => &mut self.backward,
        }
    }

    fn lane_now(&self, direction: Direction) -> Lane {
        match direction {
            Direction::Forward => self.forward,
            Direction::Backward => self.backward,
        }
    }
}

impl Bytes {
    fn counter(&self, direction: Direction) -> &AtomicU64 {
        match direction {
            Direction::Forward => &self.forward,
            Direction::Backward => &self.backward,
        }
    }
}

/// Accepts connections. This task owns them, so they end when it ends.
async fn accept(listener: TcpListener, network: watch::Receiver<Network>, bytes: Arc<Bytes>) {
    let mut connections = JoinSet::new();
    loop {
        let accepted = tokio::select! {
            accepted = listener.accept() => accepted,
            Some(_) = connections.join_next() => continue,
        };
        let Ok((client, _)) = accepted else {
            sleep(ACCEPT_PAUSE).await;
            continue;
        };
        let state = network.borrow().clone();
        if state.open && connections.len() < CONNECTIONS_MAX {
            connections.spawn(serve(client, state, network.clone(), Arc::clone(&bytes)));
        }
    }
}

/// Serves one connection until one side closes it or the network is cut.
async fn serve(
    client: TcpStream,
    state: Network,
    mut network: watch::Receiver<Network>,
    bytes: Arc<Bytes>,
) {
    let lanes = network.clone();
    let cut = network.wait_for(|now| now.cuts != state.cuts);
    tokio::select! {
        () = connection::run(client, state.target, &lanes, &bytes) => {}
        // An error means that the relay was dropped, which also ends the connection.
        _ = cut => {}
    }
}

#[cfg(test)]
mod tests;
