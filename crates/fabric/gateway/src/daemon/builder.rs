//! Builds a daemon from its parts.

use std::{collections::BTreeMap, sync::Arc};

use antiphon_core::{Gateway, GatewayState, Hello, Member, Now};
use antiphon_errors::with_sources;
use antiphon_identity::vault::Keeper;
use antiphon_proto::Greeting;
use futures_util::FutureExt as _;
use tokio::{
    net::TcpListener,
    sync::{mpsc, watch},
    task::{Id, JoinSet},
};
use tokio_util::sync::CancellationToken;

use super::{Daemon, SHELL};
use crate::{
    audit::{AuditLog, Author},
    clock::Clock,
    config::Config,
    credentials::{notary::Notary, tls_files::LoadedCredentials},
    environment::{Environment, LinkSource},
    gossip::{Gossip, GossipEvent, Identity, gossip},
    link::{self, LinkCommand, LinkConfig, LinkHandle, LinkTls, Links, TlsTransport, Transport},
    nodes::Nodes,
    operator::{
        admin::{self, AdminListener},
        http::{self, Pages},
        metrics::Metrics,
        policies::Policies,
        reload::Reloader,
    },
    record::{Begin, Recorder},
    shell::{
        BrokerOut, Buckets, ExpectedStorage, Inputs, NameFetches, OrderStorage, Regions,
        Reloadable, Reloads, Shell, ShellError, ShellHandle, State, TaskSlot, Timer, TrustUsers,
        answers, copy_nodes, interest, verifier_pool,
    },
};

/// The parts of a daemon that the others need, and the tasks that were started so far.
pub(super) struct Builder {
    config: Arc<Config>,
    clock: Clock,
    notary: Arc<Notary>,
    loaded: LoadedCredentials,
    member: Member,
    audit: AuditLog,
    tasks: JoinSet<Result<(), ShellError>>,
    task_names: BTreeMap<Id, &'static str>,
    cancelled: CancellationToken,
}

/// The state that was read from the state directory.
pub(super) struct Restored {
    pub(super) orders: OrderStorage,
    pub(super) regions: Regions,
}

impl Builder {
    pub(super) fn new(
        config: Config,
        clock: Clock,
        loaded: LoadedCredentials,
        notary: Notary,
    ) -> Self {
        let member = Member {
            gateway: config.gateway.clone(),
            region: config.region.clone(),
            incarnation: clock.incarnation(),
            endpoint: config.link.advertise.clone(),
            reach: config.reach,
            state: GatewayState::Starting,
            version: config.core.contact.version.clone(),
        };
        let author =
            Author { region: member.region.clone(), gateway: member.gateway.clone(), clock };
        let (audit, writer) = AuditLog::new(author, config.audit.clone());
        let mut builder = Self {
            config: Arc::new(config),
            clock,
            notary: Arc::new(notary),
            loaded,
            member,
            audit,
            tasks: JoinSet::new(),
            task_names: BTreeMap::new(),
            cancelled: CancellationToken::new(),
        };
        if let Some(writer) = writer {
            builder.spawn("audit", writer.run(builder.cancelled.clone()));
        }
        builder
    }

    /// Starts the shell, and the services for operators.
    pub(super) fn build(
        mut self,
        environment: Environment,
        restored: Restored,
        admin: AdminListener,
        http: Option<TcpListener>,
    ) -> Daemon {
        let metrics = Arc::new(Metrics::new());
        let (reloads, reload_orders) = Reloads::new();
        let reloadable = Reloadable { orders: reloads.clone(), vouch: self.slot("vouch") };
        let (mut shell, handle) = self.shell(environment, restored, reloadable, &metrics);
        shell.watch_link_files(&self.loaded);
        shell.start_verifying();
        shell.configure_buckets();
        let links = shell.links.clone();
        let nodes = Arc::clone(&shell.nodes);
        self.spawn_for_shell("signatures", shell.renew_orders(handle.clone()));
        self.spawn_fallible(SHELL, shell.run());
        let policies = Policies::new(self.config.policy.clone(), handle.clone());
        let reloader = Reloader {
            config: Arc::clone(&self.config),
            shell: handle.clone(),
            policies: policies.clone(),
            operators: admin.operators.clone(),
            drain_grace: watch::Sender::new(self.config.drain_grace),
            audit: self.audit.clone(),
            invalid: None,
        };
        let service = admin::Service {
            shell: handle.clone(),
            policies: policies.clone(),
            drain_grace: reloader.drain_grace.subscribe(),
            audit: self.audit.clone(),
        };
        self.spawn_for_shell("reload", reloader.run(reload_orders));
        self.spawn("admin", admin::serve(admin, service, self.cancelled.clone()));
        if let Some(listener) = http {
            let pages = Pages { shell: handle.clone(), metrics, nodes };
            self.spawn("http", http::serve(listener, pages, self.cancelled.clone()));
        }
        Daemon {
            shell: handle,
            policies,
            reloads,
            links,
            tasks: self.tasks,
            names: self.task_names,
            _guard: self.cancelled.clone().drop_guard(),
            cancelled: self.cancelled,
        }
    }

    /// Creates the shell, and starts the tasks that work for it.
    fn shell(
        &mut self,
        environment: Environment,
        restored: Restored,
        reloadable: Reloadable,
        metrics: &Metrics,
    ) -> (Shell, ShellHandle) {
        let Environment { seed, broker, monitors, links, enrolment, certificates, state, .. } =
            environment;
        for renewal in environment.renewals {
            self.spawn_for_shell("broker certificate", renewal.run());
        }
        let (handle, queries) = ShellHandle::new();
        let buckets =
            Buckets::new(environment.jetstream.map(|it| *it), handle.clone(), self.audit.clone());
        let (transport, handshakes) = self.transport(links);
        let trust_users = TrustUsers {
            configured: self.loaded.credentials.clone(),
            handshakes,
            renewal: self.slot("renewal"),
            enrolment: enrolment.as_ref().map(Keeper::target),
        };
        let (links, link_events) = link::start(self.links(transport), &self.cancelled);
        let (gossip, gossip_events) = self.gossip(links.clone());
        let (verifiers, verifier, verdicts) = verifier_pool(self.audit.clone());
        self.spawn_for_shell("verifier", verifier.run());
        let (expected, storing) = ExpectedStorage::open(state.as_deref(), &self.config);
        self.spawn_for_shell("expected", storing);
        let nodes = Arc::new(if monitors.is_some() {
            Nodes::open(self.clock, state.as_deref(), &self.config)
        } else {
            Nodes::unused(self.clock, &self.config)
        });
        let interest = monitors.map(|monitors| {
            let (interest, reader, events) = interest(monitors, Arc::clone(&nodes));
            self.spawn_for_shell("interest", reader.run());
            self.spawn_for_shell("nodes", copy_nodes(handle.clone(), Arc::clone(&nodes)));
            self.spawn_for_shell("nodes file", Arc::clone(&nodes).keep_saved());
            (interest, events)
        });
        let (interest, interest_events) = interest.unzip();
        let enrolment = enrolment.map(|keeper| {
            let state = keeper.watch();
            self.spawn_for_shell("enrolment", keeper.run());
            state
        });
        let (answers, packing) = answers(handle.clone(), &self.config);
        self.spawn_for_shell("answers", packing);
        let (names, fetching) = NameFetches::new(handle.clone());
        self.spawn_for_shell("names", fetching);
        let mut core = self.config.core(self.member.incarnation);
        core.origin_key = self.notary.origin_key();
        let now = self.clock.now();
        let shell = Shell {
            recorder: self.recorder(&core, seed, now),
            core: Gateway::new(core, seed, now),
            config: Arc::clone(&self.config),
            member: self.member.clone(),
            clock: self.clock,
            notary: Arc::clone(&self.notary),
            certificates,
            enrolment,
            inputs: Inputs {
                timer: Timer::default(),
                broker: broker.events.into(),
                links: link_events,
                gossip: gossip_events,
                interest: interest_events,
                queries,
                // The shell replaces this when it starts to watch the files.
                renewals: mpsc::channel(1).1,
                verdicts,
            },
            broker: BrokerOut::new(
                broker.commands,
                broker.budget,
                broker.stats,
                metrics.barrier.clone(),
            )
            .with_readers(broker.readers),
            links,
            gossip,
            interest,
            nodes,
            verifiers,
            buckets,
            answers,
            names,
            audit: self.audit.clone(),
            orders: restored.orders,
            list: restored.regions,
            expected,
            trust_users,
            reloadable,
            drain_end: handle.drain_end.clone(),
            state: State::default(),
        };
        (shell, handle)
    }

    /// Starts the recording, if one is configured. If that fails, the gateway runs without it.
    fn recorder(&self, core: &antiphon_core::Config, seed: u64, now: Now) -> Option<Recorder> {
        let record = self.config.record.as_ref()?;
        let begin = Begin::new(core.clone(), seed, now);
        match Recorder::begin(record, begin) {
            Ok(recorder) => {
                tracing::info!(file = %recorder.file().display(), "recording all messages, payloads included");
                Some(recorder)
            }
            Err(error) => {
                tracing::error!(error = with_sources(&error), "cannot start the recording");
                None
            }
        }
    }

    /// Creates the transport for links, and for sockets the handle that replaces its TLS settings.
    fn transport(&self, links: LinkSource) -> (Transport, Option<watch::Sender<LinkTls>>) {
        match links {
            #[cfg(feature = "in-memory")]
            LinkSource::Memory(memory) => (Transport::Memory(memory), None),
            LinkSource::Sockets(listener) => {
                let tls = LinkTls::new(&self.notary.credentials(), &self.notary.names());
                let (handshakes, tls) = watch::channel(tls);
                (Transport::Tls(TlsTransport { listener, tls }), Some(handshakes))
            }
        }
    }

    fn links(&self, transport: Transport) -> Links {
        let mut config = LinkConfig::new(&self.config.limits, &self.config.periods);
        if !self.config.core.spokes.is_empty() {
            // Distant spokes that return together must not be closed to make room for each other.
            config.setups_max = config.pending_max;
        }
        config.dial = self.config.link.dial.clone();
        config.dial_only = self.config.link.dial_only.clone();
        config.proxy = self.config.link.proxy.clone();
        let hello = Hello {
            region: self.member.region.clone(),
            gateway: self.member.gateway.clone(),
            incarnation: self.member.incarnation,
            version: self.member.version.clone(),
            endpoint: self.member.endpoint.clone(),
        };
        let own = Greeting::own(self.config.fabric.clone(), hello);
        let notary = Arc::clone(&self.notary) as Arc<dyn link::Notary>;
        Links { config, transport, own, notary }
    }

    fn gossip(&mut self, links: LinkHandle) -> (Gossip, mpsc::Receiver<GossipEvent>) {
        let identity = Identity {
            fabric: self.config.fabric.clone(),
            gateway: self.config.gateway.clone(),
            incarnation: self.member.incarnation,
        };
        let carry = Arc::new(move |link, message| {
            #[cfg(test)]
            if super::tests::DROPS_GOSSIP.get() {
                return;
            }
            links.submit(LinkCommand::Gossip { link, message });
        });
        let (gossip, driver, events) = gossip(identity, Arc::clone(&self.notary), carry);
        self.spawn_for_shell("gossip", driver.run(self.cancelled.clone()));
        (gossip, events)
    }

    /// Starts a task whose work the shell sets.
    fn slot(&mut self, name: &'static str) -> TaskSlot {
        let (slot, task) = TaskSlot::new();
        self.spawn_for_shell(name, task);
        slot
    }

    /// Starts a task that works for the shell, and stops it when the daemon closes. If the task has
    /// nothing more to do before, it is kept open until then, because any task that ends before the
    /// shell counts as a failure.
    pub(super) fn spawn_for_shell(
        &mut self,
        name: &'static str,
        task: impl Future<Output = ()> + Send + 'static,
    ) {
        let token = self.cancelled.clone();
        self.spawn(name, async move {
            if token.run_until_cancelled(task).await.is_some() {
                token.cancelled().await;
            }
        });
    }

    fn spawn(&mut self, name: &'static str, task: impl Future<Output = ()> + Send + 'static) {
        self.spawn_fallible(name, async move {
            task.await;
            Ok(())
        });
    }

    fn spawn_fallible(
        &mut self,
        name: &'static str,
        task: impl Future<Output = Result<(), ShellError>> + Send + 'static,
    ) {
        // Boxed, so that the runtime's code for a task is compiled once, and not for each future.
        let id = self.tasks.spawn(task.boxed()).id();
        self.task_names.insert(id, name);
    }
}
