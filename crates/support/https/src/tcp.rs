//! Connections to a name that may have several addresses, some of which may not answer.

use std::collections::VecDeque;
use std::convert::Infallible;
use std::io::{Error, ErrorKind};
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr, UdpSocket};
use std::time::Duration;

use futures_util::FutureExt as _;
use futures_util::stream::{FuturesUnordered, StreamExt as _};
use tokio::net::{TcpSocket, TcpStream};
use tokio::task::JoinSet;
use tokio::time::{sleep, timeout};

use crate::dns::{self, LOOK_UP_TIMEOUT, Pool};
use crate::error::plain;

/// The time that an address is tried alone before the next one is tried in parallel (RFC 8305,
/// section 5).
const HEAD_START: Duration = Duration::from_millis(250);
/// The time after which the next server is tried beside one that has not completed its handshake. The first one
/// is not abandoned, because all of them may be behind a slow line.
pub const SERVER_HEAD_START: Duration = Duration::from_secs(2);

/// The reasons why no address of a name has completed a handshake.
#[derive(Debug)]
pub struct Failures<E> {
    /// The addresses that accepted no connection.
    pub unreachable: Vec<(SocketAddr, Error)>,
    /// The addresses at which the handshake failed.
    pub refused: Vec<(SocketAddr, E)>,
}

/// Returns the address of this machine for itself: 127.0.0.1, or ::1 without IPv4.
pub fn loopback() -> IpAddr {
    let has_ipv4 = UdpSocket::bind((Ipv4Addr::LOCALHOST, 0)).is_ok();
    if has_ipv4 { Ipv4Addr::LOCALHOST.into() } else { Ipv6Addr::LOCALHOST.into() }
}

/// Resolves a name, and returns at least one address, in the order in which to try them. IPv4 and
/// IPv6 addresses alternate, and the family that the system prefers comes first (RFC 8305, section
/// 4). In each family, the address with the index `first` comes first. The index wraps around.
///
/// A look-up that exceeds `limit` goes on, and a later call returns its result.
pub async fn resolve(
    place: (&str, u16),
    first: usize,
    limit: Duration,
) -> Result<VecDeque<SocketAddr>, Error> {
    Ok(in_turn(dns::addresses(place, Pool::Servers, limit).await?, first))
}

/// Resolves the name of another gateway as [`resolve`] does, without delaying any other look-up.
pub async fn resolve_peer(
    place: (&str, u16),
    limit: Duration,
) -> Result<VecDeque<SocketAddr>, Error> {
    Ok(in_turn(dns::addresses(place, Pool::Peers, limit).await?, 0))
}

fn in_turn(addresses: Vec<SocketAddr>, first: usize) -> VecDeque<SocketAddr> {
    let preferred = addresses.first().is_some_and(SocketAddr::is_ipv6);
    let (mut leading, mut other): (Vec<_>, Vec<_>) =
        addresses.into_iter().partition(|address| address.is_ipv6() == preferred);
    for family in [&mut leading, &mut other] {
        let by = first.checked_rem(family.len()).unwrap_or_default();
        family.rotate_left(by);
    }
    let (mut leading, mut other) = (leading.into_iter(), other.into_iter());
    let mut order = VecDeque::new();
    loop {
        let pair = [leading.next(), other.next()];
        if pair == [None, None] {
            return order;
        }
        order.extend(pair.into_iter().flatten());
    }
}

/// Opens a TCP connection to a name, and completes a handshake over it. Each address has the time `limit` to
/// connect, after the look-up. The caller must limit the time of the handshakes.
///
/// Returns the result of the first handshake that ends, even if that is an error. Fails if the name has no
/// address or none answered. That error names each address with its reason, unless there is only one.
pub async fn open_with<T, F>(
    place: (&str, u16),
    limit: Duration,
    handshake: impl Fn(TcpStream) -> F,
) -> Result<T, Error>
where
    F: Future<Output = T>,
{
    open_any(resolve(place, 0, LOOK_UP_TIMEOUT).await?, limit, |_| Ok(()), handshake).await
}

/// Connects as [`open_with`] does, to addresses that are already known. `prepare` sets the options
/// of each socket before it connects.
pub async fn open_any<T, F>(
    addresses: VecDeque<SocketAddr>,
    limit: Duration,
    prepare: impl Fn(&TcpSocket) -> Result<(), Error> + Copy + Send + 'static,
    handshake: impl Fn(TcpStream) -> F,
) -> Result<T, Error>
where
    F: Future<Output = T>,
{
    let attempt = move |address: SocketAddr| async move {
        let socket = if address.is_ipv4() { TcpSocket::new_v4() } else { TcpSocket::new_v6() }?;
        prepare(&socket)?;
        within(limit, socket.connect(address)).await
    };
    let handshake = |stream, _| handshake(stream).map(Ok::<_, Infallible>);
    let greeted = first_handshake(addresses, attempt, handshake).await;
    greeted.map_err(|failures| of_all(failures.unreachable))
}

/// Returns the first handshake that succeeds at one of these addresses. Each has the time `limit` to connect.
/// The handshakes must limit their own time.
pub async fn log_in<T, E, F>(
    addresses: VecDeque<SocketAddr>,
    limit: Duration,
    handshake: impl Fn(TcpStream, SocketAddr) -> F,
) -> Result<T, Failures<E>>
where
    F: Future<Output = Result<T, E>>,
{
    first_handshake(addresses, |address| within(limit, TcpStream::connect(address)), handshake)
        .await
}

/// Connects to one address after the other, until a handshake succeeds. The kernel of a frozen server still accepts
/// connections, so a handshake has only [`SERVER_HEAD_START`] for itself.
async fn first_handshake<T, E, C, F>(
    mut addresses: VecDeque<SocketAddr>,
    connect: impl Fn(SocketAddr) -> C,
    handshake: impl Fn(TcpStream, SocketAddr) -> F,
) -> Result<T, Failures<E>>
where
    C: Future<Output = Result<TcpStream, Error>> + Send + 'static,
    F: Future<Output = Result<T, E>>,
{
    let mut failures = Failures { unreachable: Vec::new(), refused: Vec::new() };
    let mut handshakes = FuturesUnordered::new();
    let mut is_due = true;
    loop {
        let has_more = !addresses.is_empty();
        let next = async {
            if !is_due {
                sleep(SERVER_HEAD_START).await;
            }
            first(&mut addresses, &connect).await
        };
        is_due = tokio::select! {
            Some((address, result)) = handshakes.next() => match result {
                Ok(greeted) => return Ok(greeted),
                Err(error) => {
                    failures.refused.push((address, error));
                    true
                }
            },
            connected = next, if has_more => {
                match connected {
                    Ok((stream, address)) => {
                        let greeting = Box::pin(handshake(stream, address));
                        handshakes.push(async move { (address, greeting.await) });
                    }
                    Err(failed) => failures.unreachable.extend(failed),
                }
                false
            }
            else => return Err(failures),
        };
    }
}

/// Returns the result of the first of several servers that responds. The next one is tried as soon as an attempt
/// has failed, or has taken [`SERVER_HEAD_START`]. Returns the last error if all fail, and `None` without servers.
pub async fn first_server<T, E>(
    attempts: impl IntoIterator<Item: Future<Output = Result<T, E>>>,
) -> Option<Result<T, E>> {
    let mut waiting = attempts.into_iter().collect::<VecDeque<_>>();
    let mut trying = FuturesUnordered::new();
    let mut failed = None;
    loop {
        trying.extend(waiting.pop_front());
        tokio::select! {
            ended = trying.next() => match ended {
                Some(Ok(value)) => return Some(Ok(value)),
                Some(Err(error)) => failed = Some(Err(error)),
                None => return failed,
            },
            () = sleep(SERVER_HEAD_START), if !waiting.is_empty() => {}
        }
    }
}

/// Combines the errors of all addresses of a name. The result has the kind of the last one, unless
/// an address has refused the connection, which shows that the host is up.
pub(crate) fn of_all(mut failed: Vec<(SocketAddr, Error)>) -> Error {
    let each = failed.iter().map(|(address, error)| format!("{address}: {}", plain(error)));
    let each = each.collect::<Vec<_>>().join("; ");
    failed.sort_by_key(|(_, error)| error.kind() == ErrorKind::ConnectionRefused);
    match (failed.pop(), failed.is_empty()) {
        (Some((_, error)), true) => error,
        (Some((_, error)), false) => Error::new(error.kind(), each),
        (None, _) => Error::new(ErrorKind::NotFound, "the name has no address"),
    }
}

/// Waits for a connection to one address, and limits the time for it.
pub(crate) async fn within<T>(
    limit: Duration,
    attempt: impl Future<Output = Result<T, Error>>,
) -> Result<T, Error> {
    timeout(limit, attempt).await.unwrap_or_else(|_| Err(late()))
}

fn late() -> Error {
    Error::new(ErrorKind::TimedOut, "no answer in time")
}

/// Connects to the first address that answers, with a function that limits its own time, and may include a
/// handshake. The addresses that failed and the one that answered are removed from `addresses`.
pub(crate) async fn first<T, F>(
    addresses: &mut VecDeque<SocketAddr>,
    attempt: impl Fn(SocketAddr) -> F,
) -> Result<(T, SocketAddr), Vec<(SocketAddr, Error)>>
where
    T: Send + 'static,
    F: Future<Output = Result<T, Error>> + Send + 'static,
{
    let mut waiting = addresses.clone();
    let mut trying = JoinSet::new();
    let mut failed = Vec::new();
    loop {
        if let Some(address) = waiting.pop_front() {
            let attempt = attempt(address);
            trying.spawn(async move { (address, attempt.await) });
        }
        let has_more = !waiting.is_empty();
        let ended = tokio::select! {
            ended = trying.join_next() => ended,
            () = sleep(HEAD_START), if has_more => continue,
        };
        match ended {
            Some(Ok((address, result))) => {
                addresses.retain(|known| *known != address);
                match result {
                    Ok(connected) => return Ok((connected, address)),
                    Err(error) => failed.push((address, error)),
                }
            }
            // Our tasks are cancelled only when the runtime shuts down.
            Some(Err(_)) => {}
            None => return Err(failed),
        }
    }
}

#[cfg(test)]
mod tests {
    use tokio::net::TcpListener;

    use super::*;

    const LIMIT: Duration = Duration::from_secs(30);

    async fn connect(
        addresses: &mut VecDeque<SocketAddr>,
        limit: Duration,
    ) -> Result<(TcpStream, SocketAddr), Vec<(SocketAddr, Error)>> {
        first(addresses, |address| within(limit, TcpStream::connect(address))).await
    }

    fn addresses(texts: &[&str]) -> Vec<SocketAddr> {
        texts.iter().map(|text| text.parse().unwrap()).collect()
    }

    #[test]
    fn families_take_turns_and_siblings_begin_with_different_addresses() {
        let all = || addresses(&["[::1]:1", "[::2]:1", "1.0.0.1:1", "1.0.0.2:1", "1.0.0.3:1"]);
        let first = addresses(&["[::1]:1", "1.0.0.1:1", "[::2]:1", "1.0.0.2:1", "1.0.0.3:1"]);
        assert_eq!(in_turn(all(), 0), first);
        let second = addresses(&["[::2]:1", "1.0.0.2:1", "[::1]:1", "1.0.0.3:1", "1.0.0.1:1"]);
        assert_eq!(in_turn(all(), 1), second);
        assert_eq!(in_turn(all(), 6), in_turn(all(), 0));
        assert_eq!(in_turn(Vec::new(), 1), []);
    }

    /// Returns an address that never answers: no program accepts connections, and the kernel's
    /// queue is full.
    async fn swallowing() -> (SocketAddr, Vec<TcpStream>, TcpListener) {
        let socket = TcpSocket::new_v4().unwrap();
        socket.bind("127.0.0.1:0".parse().unwrap()).unwrap();
        let listener = socket.listen(1).unwrap();
        let address = listener.local_addr().unwrap();
        let mut queued = Vec::new();
        while let Ok(Ok(stream)) =
            timeout(Duration::from_millis(200), TcpStream::connect(address)).await
        {
            queued.push(stream);
        }
        (address, queued, listener)
    }

    #[tokio::test]
    async fn an_address_that_swallows_packets_does_not_take_the_time_of_the_next() {
        let (dead, _queued, _listener) = swallowing().await;
        let alive = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let alive = alive.local_addr().unwrap();
        let mut addresses = VecDeque::from([dead, alive]);
        let (_, answered) = connect(&mut addresses, LIMIT).await.unwrap();
        assert_eq!(answered, alive);
        assert_eq!(addresses, [dead], "its time was not over");
    }

    #[tokio::test]
    async fn an_address_that_accepts_and_never_answers_does_not_block_the_next() {
        let servers = [0, 1].map(|_| std::net::TcpListener::bind("127.0.0.1:0").unwrap());
        let [silent, alive] = servers.each_ref().map(|server| server.local_addr().unwrap());
        let handshake = |stream: TcpStream| async move {
            if stream.peer_addr().unwrap() == silent {
                std::future::pending::<()>().await;
            }
            stream.peer_addr().unwrap()
        };
        let addresses = VecDeque::from([silent, alive]);
        let answered = open_any(addresses, Duration::MAX, |_| Ok(()), handshake).await;
        assert_eq!(answered.unwrap(), alive);
    }

    #[tokio::test(start_paused = true)]
    async fn slow_server_is_not_abandoned_when_the_next_is_tried() {
        let answer_after = |(name, seconds)| async move {
            sleep(Duration::from_secs(seconds)).await;
            if name == "refusing" { Err(name) } else { Ok(name) }
        };
        for (servers, first) in [
            ([("slow", 5), ("silent", 1000)], Ok("slow")),
            ([("silent", 1000), ("slow", 5)], Ok("slow")),
            ([("preferred", 1), ("quick", 0)], Ok("preferred")),
            ([("refusing", 0), ("refusing", 3)], Err("refusing")),
        ] {
            assert_eq!(first_server(servers.map(answer_after)).await, Some(first));
        }
    }

    #[tokio::test]
    async fn each_address_that_fails_is_named_with_its_reason() {
        let (dead, _queued, _listener) = swallowing().await;
        let closed = TcpListener::bind("127.0.0.1:0").await.unwrap().local_addr().unwrap();
        let mut addresses = VecDeque::from([dead, closed]);
        let failed = connect(&mut addresses, Duration::from_millis(400)).await.unwrap_err();
        let kinds: Vec<_> = failed.iter().map(|(place, error)| (*place, error.kind())).collect();
        assert_eq!(kinds, [(closed, ErrorKind::ConnectionRefused), (dead, ErrorKind::TimedOut)]);
        assert!(addresses.is_empty());
        let text = format!("{closed}: connection refused; {dead}: no answer in time");
        assert_eq!(of_all(failed).to_string(), text);
    }
}
