//! The [`Broker`] handle, and [`connect`], which starts an adapter.

use std::sync::Arc;

use tokio::{
    sync::{mpsc, watch},
    task::JoinHandle,
};
use tokio_util::sync::CancellationToken;

use crate::{
    budget::MemoryBudget,
    config::{BrokerConfig, ConfigError},
    driver::Driver,
    port::{BrokerCommand, BrokerEvent},
    port_end::PortEnd,
    readers::{Adapter, Readers},
    servers::Servers,
    state::AdapterState,
    stats::Stats,
};

/// A running adapter, real or in memory: its two channels, byte budget, counters and task.
#[derive(Debug)]
pub struct Broker {
    /// The command channel. Commands are carried out in order. Dropping every sender has the effect
    /// of [`BrokerCommand::Close`].
    pub commands: mpsc::Sender<BrokerCommand>,
    /// The event channel. Dropping the receiver ends the adapter at once.
    pub events: mpsc::Receiver<BrokerEvent>,
    /// The byte budget for messages that were delivered and not yet released.
    pub budget: MemoryBudget,
    /// The further connections for queue groups, which the caller may open.
    pub readers: Readers,
    /// The counters of the adapter.
    pub stats: Arc<Stats>,
    /// The adapter's task. Ends after [`BrokerEvent::Closed`], or when the shutdown token is
    /// cancelled.
    pub task: JoinHandle<()>,
}

/// Starts an adapter. It connects in the background, and retries until it is closed.
///
/// Cancelling `shutdown` ends the adapter at once, without a flush. [`BrokerCommand::Close`]
/// finishes earlier commands first. Must be called within a tokio runtime with I/O and time
/// enabled.
pub fn connect(config: BrokerConfig, shutdown: CancellationToken) -> Result<Broker, ConfigError> {
    config.check()?;
    let (commands, command_receiver) = mpsc::channel(config.queue_len_max);
    let (event_sender, events) = mpsc::channel(config.queue_len_max);
    let budget = MemoryBudget::new(config.memory_bytes_max);
    let stats = Arc::new(Stats::default());
    let mut servers = Servers::new(config.servers.clone(), config.discover, config.first);
    if config.spread {
        servers.shuffle();
    }
    let state = AdapterState::new(servers, stats.clone());
    let (place_sender, place) = watch::channel(None);
    let port = PortEnd::new(command_receiver, event_sender.clone(), state, shutdown);
    let readers = Readers::new(Adapter {
        config: config.clone(),
        budget: budget.clone(),
        stats: stats.clone(),
        commands: commands.downgrade(),
        events: event_sender.downgrade(),
        place,
        hold: port.hold.clone(),
        relieves_main: false,
    });
    let task = tokio::spawn(Driver::new(config, port, budget.clone(), place_sender).run());
    Ok(Broker { commands, events, budget, readers, stats, task })
}
