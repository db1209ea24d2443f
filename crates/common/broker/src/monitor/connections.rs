//! The connections of one server, page by page.

use std::ops::ControlFlow;

use super::{
    BODY_BYTES_MAX,
    documents::{Connection, Connz, Varz},
    escaped,
    http::Client,
};

/// Connections in a small page: a few megabytes if nodes run dozens of agents.
const SMALL_PAGE_LEN: usize = 1000;
/// The number of connections that count as the latest.
const LATEST_LEN: usize = 256;
/// Connections that two pages have in common, as long as none end.
const OVERLAP: usize = 50;
/// The most pages of one server: enough for fifty million connections.
const PAGES_MAX: usize = 50_000;
/// The most closed connections that are read from one server. It remembers this many, unless
/// `max_closed_clients` is set.
const CLOSED_MAX: usize = 10_000;
/// Closed connections in the first page.
const FIRST_CLOSED_PAGE_LEN: usize = 32;
/// The factor by which each further page of closed connections grows.
const CLOSED_PAGE_GROWTH: usize = 32;
/// The usual size of a connection in a page, in bytes, without its subscriptions.
const CONNECTION_BYTES: u64 = 800;
/// The same, with its account, token and certificates.
const CONNECTION_WITH_ACCOUNT_BYTES: u64 = 3000;
/// The usual size of a subscription in a page, in bytes.
const SUBSCRIPTION_BYTES: u64 = 60;

/// The size of pages.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum PageSize {
    /// About half of [`BODY_BYTES_MAX`].
    Large,
    /// [`SMALL_PAGE_LEN`] connections.
    Small,
}

/// A query for open connections.
#[derive(Debug)]
pub(super) struct Listing {
    /// Further parameters, each after an `&`.
    parameters: String,
    page_len: usize,
}

impl Listing {
    /// Returns the query for the connections of one account, or of all.
    pub(super) fn of_account(server: &Varz, account: Option<&str>, size: PageSize) -> Self {
        let parameters = account.map(|account| format!("&acc={}", escaped(account)));
        let page_len = match size {
            PageSize::Large => large_page_len(server, CONNECTION_BYTES),
            PageSize::Small => SMALL_PAGE_LEN,
        };
        Self { parameters: parameters.unwrap_or_default(), page_len }
    }

    /// Returns the query for all connections, with their accounts.
    pub(super) fn with_accounts(server: &Varz) -> Self {
        let page_len = large_page_len(server, CONNECTION_WITH_ACCOUNT_BYTES);
        Self { parameters: "&auth=1".to_owned(), page_len }
    }

    /// Returns true if this server's pages may have more connections than small ones.
    pub(super) fn is_large(&self, server: &Varz) -> bool {
        self.page_len > SMALL_PAGE_LEN && server.connections > SMALL_PAGE_LEN as u64
    }
}

fn large_page_len(server: &Varz, connection_bytes: u64) -> usize {
    let subscriptions = server.subscriptions.div_ceil(server.connections.max(1));
    let bytes = subscriptions.saturating_mul(SUBSCRIPTION_BYTES).saturating_add(connection_bytes);
    let bytes = usize::try_from(bytes).unwrap_or(usize::MAX);
    (BODY_BYTES_MAX / 2 / bytes).max(SMALL_PAGE_LEN)
}

/// Calls `on` once for each open connection.
pub(super) async fn read_connections(
    client: &mut Client,
    Listing { parameters, page_len }: &Listing,
    on: &mut (impl FnMut(&Connection) + Send),
) -> Result<(), String> {
    let mut offset = 0_usize;
    let mut last = 0_u64;
    for _ in 0..PAGES_MAX {
        let query = format!("/connz?subs=1&sort=cid&limit={page_len}&offset={offset}{parameters}");
        let page: Connz = client.get(&query).await?;
        let first = page.connections.first().map_or(u64::MAX, |connection| connection.cid);
        if offset > 0 && first > last {
            // So many connections have ended that this page does not overlap with the last one.
            // Step back, so that none is missed.
            offset = offset.saturating_sub(SMALL_PAGE_LEN);
            continue;
        }
        for some in page.connections.chunks(SMALL_PAGE_LEN) {
            some.iter().filter(|connection| connection.cid > last).for_each(&mut *on);
            tokio::task::yield_now().await;
        }
        last = page.connections.last().map_or(last, |connection| last.max(connection.cid));
        let read = offset + page.connections.len();
        if read >= page.total || page.connections.is_empty() {
            return Ok(());
        }
        offset = read.saturating_sub(OVERLAP).max(offset + 1);
    }
    Err("its connections change too fast".to_owned())
}

/// Returns the open connections that began last.
pub(super) async fn read_latest(
    client: &mut Client,
    Listing { parameters, .. }: &Listing,
) -> Result<Vec<Connection>, String> {
    let query = format!("/connz?subs=1&sort=uptime&limit={LATEST_LEN}{parameters}");
    Ok(client.get::<Connz>(&query).await?.connections)
}

/// Calls `on` for the closed connections, the latest first, until it returns [`ControlFlow::Break`].
/// Pages grow, because the caller usually needs only the latest ones.
pub(super) async fn read_closed(
    client: &mut Client,
    server: &Varz,
    on: &mut (impl FnMut(&Connection) -> ControlFlow<()> + Send),
) -> Result<ControlFlow<()>, String> {
    let (mut offset, mut len) = (0, FIRST_CLOSED_PAGE_LEN);
    while offset < CLOSED_MAX {
        let query = format!("/connz?state=closed&subs=1&sort=stop&limit={len}&offset={offset}");
        let page: Connz = client.get(&query).await?;
        if page.connections.iter().try_for_each(&mut *on).is_break() {
            return Ok(ControlFlow::Break(()));
        }
        offset += page.connections.len();
        if offset >= page.total || page.connections.is_empty() {
            break;
        }
        len =
            large_page_len(server, CONNECTION_BYTES).min(CLOSED_MAX).min(len * CLOSED_PAGE_GROWTH);
    }
    Ok(ControlFlow::Continue(()))
}
