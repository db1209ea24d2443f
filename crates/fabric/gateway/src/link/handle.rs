//! Starts the links, and passes commands to them.

use std::sync::Arc;

use antiphon_admin::LinkTraffic;
use antiphon_core::{DialTarget, LinkFact, LinkOrder};
use antiphon_proto::Greeting;
use tokio::sync::{Semaphore, mpsc};
use tokio_util::sync::CancellationToken;

use super::{
    config::LinkConfig,
    context::LinkContext,
    dial::{Dial, Purpose},
    events::{self, LinkEvents},
    outbox::{ControlItem, DataItem},
    packet_sizes::PacketSizes,
    pending::PendingLinks,
    port::{LinkCommand, Notary},
    registry::Registry,
    server,
    stats::LinkCounters,
    tasks::LinkTasks,
    tcp_info::Diagnostics,
    transport::{Dialer, Transport},
};

/// Limit for queued dials. The core has only a few in progress at the same time.
const DIALS_MAX: usize = 1024;
/// Limit for messages whose adverts are verified at the same time. Each needs a thread, which takes
/// memory.
const VERIFYING_MAX: usize = 2;

/// The parts that the links need to start.
pub struct Links {
    /// Limits and timeouts.
    pub config: LinkConfig,
    /// The source of the connections.
    pub transport: Transport,
    /// Our own greeting, which must agree with our certificate.
    pub own: Greeting,
    /// The notary that verifies adverts before the shell receives them.
    pub notary: Arc<dyn Notary>,
}

/// A handle that passes commands to the links without waiting. Cheap to clone.
#[derive(Clone, Debug)]
pub struct LinkHandle {
    registry: Arc<Registry>,
    dials: mpsc::Sender<DialOrder>,
    tasks: LinkTasks,
    gossip_queue_max: usize,
}

/// An order for the task that dials.
#[derive(Debug)]
enum DialOrder {
    Begin(Dial),
    Abandon(DialTarget),
}

/// Accepts and dials connections until `shutdown` is cancelled. Must be called in a runtime.
///
/// If a task of the links panics, all links end, and [`LinkEvents::recv`] returns `None`.
pub fn start(links: Links, shutdown: &CancellationToken) -> (LinkHandle, LinkEvents) {
    let Links { config, transport, own, notary } = links;
    let (events, received) = events::channel(&config);
    let (listener, dialer) = transport.split(&config);
    let (dials, orders) = mpsc::channel(DIALS_MAX);
    let (gossip_queue_max, pending_max) = (config.gossip_queue_max, config.pending_max);
    let context = Arc::new(LinkContext {
        config,
        own,
        notary,
        events,
        registry: Arc::default(),
        pending: PendingLinks::new(pending_max),
        packet_sizes: PacketSizes::default(),
        tasks: LinkTasks::new(shutdown),
        verifying: Semaphore::new(VERIFYING_MAX),
    });
    let registry = Arc::clone(&context.registry);
    let tasks = context.tasks.clone();
    tasks.spawn("accept", server::accept(Arc::clone(&context), listener));
    tasks.spawn("dial", dial(context, dialer, orders));
    (LinkHandle { registry, dials, tasks, gossip_queue_max }, received)
}

impl LinkHandle {
    /// Passes on a command without waiting.
    ///
    /// The core never sends more than the queues hold, so a full queue is a bug. It is counted
    /// ([`LinkHandle::counters`]) and logged as an error, and it ends the link, so that its session
    /// reports the lost frames. A command for a link that has just ended is ignored, because the
    /// event for the end is on its way.
    pub fn submit(&self, command: LinkCommand) {
        let begin = |target, endpoint, via, purpose| {
            let over = CancellationToken::new();
            self.dial(DialOrder::Begin(Dial { target, endpoint, via, purpose, over }));
        };
        match command {
            LinkCommand::Dial { target, endpoint, via } => {
                begin(target, endpoint, via, Purpose::Link)
            }
            LinkCommand::Abandon { target } => self.dial(DialOrder::Abandon(target)),
            LinkCommand::Try { gateway, endpoint, via } => {
                let target = DialTarget::Member { gateway, endpoint: endpoint.clone() };
                begin(target, endpoint, via, Purpose::Try);
            }
            LinkCommand::Order(order) => self.on_order(order),
            LinkCommand::Gossip { link, message } => {
                self.registry.gossip(link, message, self.gossip_queue_max);
            }
        }
    }

    fn on_order(&self, order: LinkOrder) {
        match order {
            LinkOrder::CloseLink { link, reason } => self.registry.close(link, reason),
            LinkOrder::Ping { link, connection, nonce } => {
                self.registry.ping(link, connection, nonce);
            }
            LinkOrder::Pong { link, connection, nonce } => {
                self.registry.pong(link, connection, nonce);
            }
            LinkOrder::Control { link, message } => {
                self.registry.control(link, ControlItem::Message(message));
            }
            LinkOrder::Send { link, sequenced } => {
                self.registry.data(link, DataItem::Frame(sequenced));
            }
        }
    }

    /// Returns the counters of each link that is up.
    pub fn stats(&self) -> Vec<LinkTraffic> {
        self.registry.stats()
    }

    /// Returns TCP's counts of sent and repeated segments, for each link for which the system
    /// reports them.
    pub fn segments(&self) -> Vec<LinkFact> {
        let Some(diagnostics) = Diagnostics::open() else { return Vec::new() };
        let meters = self.registry.meters().into_iter();
        meters.filter_map(|(link, meter)| meter.segments(link, &diagnostics)).collect()
    }

    /// Returns the counters over all links.
    pub fn counters(&self) -> LinkCounters {
        self.registry.counters()
    }

    /// Waits until all connections are closed, after the shutdown.
    pub async fn ended(&self) {
        self.tasks.ended().await;
    }

    fn dial(&self, order: DialOrder) {
        if let Err(error) = self.dials.try_send(order) {
            self.registry.dial_refused();
            tracing::error!(%error, "cannot queue a dial");
        }
    }
}

async fn dial(context: Arc<LinkContext>, dialer: Dialer, mut orders: mpsc::Receiver<DialOrder>) {
    // The setups in progress. The core has at most one for each target.
    let mut setups: Vec<(DialTarget, CancellationToken)> = Vec::new();
    while let Some(order) = orders.recv().await {
        setups.retain(|(_, over)| !over.is_cancelled());
        match order {
            DialOrder::Begin(dial) => {
                setups.push((dial.target.clone(), dial.over.clone()));
                context.tasks.spawn("link", dial.run(Arc::clone(&context), dialer.clone()));
            }
            DialOrder::Abandon(abandoned) => {
                for (_, over) in setups.iter().filter(|(target, _)| *target == abandoned) {
                    over.cancel();
                }
            }
        }
    }
}
