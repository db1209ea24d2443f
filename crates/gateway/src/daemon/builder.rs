//! Builds a daemon from its parts.

use std::{collections::BTreeMap, sync::Arc};

use antiphon_admin::Use;
use antiphon_core::{Gateway, GatewayState, Hello, Member, Now};
use antiphon_errors::with_sources;
use antiphon_identity::{Credentials, Names};
use antiphon_proto::Greeting;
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
    credentials::{
        certificates::OwnCertificates,
        notary::Notary,
        renewal::{Files, Renewal},
        tls_files::LoadedCredentials,
        vouch::Voucher,
    },
    environment::{Environment, LinkSource},
    gossip::{Gossip, GossipEvent, Identity, gossip},
    link::{self, LinkCommand, LinkConfig, LinkHandle, LinkTls, Links, TlsTransport, Transport},
    nodes::Nodes,
    operator::{
        admin::{self, AdminListener},
        http::{self, Pages},
        metrics::Metrics,
        policies::Policies,
    },
    record::{Begin, Recorder},
    shell::{
        BrokerOut, Inputs, Shell, ShellError, ShellHandle, State, Verdict, VerifierPool, answers,
        copy_nodes, interest, verifier_pool,
    },
};

/// Limit for renewed credentials that wait for the shell.
const RENEWALS_LEN_MAX: usize = 1;

/// The parts of a daemon that the others need, and the tasks that were started so far.
pub(super) struct Builder {
    config: Arc<Config>,
    clock: Clock,
    names: Arc<Names>,
    notary: Arc<Notary>,
    loaded: LoadedCredentials,
    member: Member,
    audit: AuditLog,
    tasks: JoinSet<Result<(), ShellError>>,
    task_names: BTreeMap<Id, &'static str>,
    cancelled: CancellationToken,
}

impl Builder {
    pub(super) fn new(
        config: Config,
        clock: Clock,
        loaded: LoadedCredentials,
        names: Arc<Names>,
    ) -> Self {
        let member = Member {
            gateway: config.gateway.clone(),
            region: config.region.clone(),
            incarnation: clock.incarnation(),
            endpoint: config.link.advertise.clone(),
            reach: config.reach,
            state: GatewayState::Starting,
            version: env!("CARGO_PKG_VERSION").to_owned(),
        };
        let credentials = loaded.credentials.clone();
        let notary = Notary::new(config.fabric.clone(), Arc::clone(&names), credentials);
        let author =
            Author { region: member.region.clone(), gateway: member.gateway.clone(), clock };
        let (audit, writer) = AuditLog::new(author, config.audit.clone());
        let mut builder = Self {
            config: Arc::new(config),
            clock,
            names,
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
        admin: AdminListener,
        http: Option<TcpListener>,
    ) -> Daemon {
        let metrics = Arc::new(Metrics::new());
        let (shell, handle) = self.shell(environment, &metrics);
        let links = shell.links.clone();
        self.spawn_fallible(SHELL, shell.run());
        let policies = Policies::new(self.config.policy.clone(), handle.clone());
        let service = admin::Service {
            shell: handle.clone(),
            policies: policies.clone(),
            drain_grace: self.config.drain_grace,
            audit: self.audit.clone(),
        };
        self.spawn("admin", admin::serve(admin, service, self.cancelled.clone()));
        if let Some(listener) = http {
            let pages = Pages { shell: handle.clone(), metrics };
            self.spawn("http", http::serve(listener, pages, self.cancelled.clone()));
        }
        Daemon {
            shell: handle,
            policies,
            links,
            tasks: self.tasks,
            names: self.task_names,
            _guard: self.cancelled.clone().drop_guard(),
            cancelled: self.cancelled,
        }
    }

    /// Creates the shell, and starts the tasks that work for it.
    fn shell(&mut self, environment: Environment, metrics: &Metrics) -> (Shell, ShellHandle) {
        let Environment { seed, broker, monitors, links, enrolment, certificates, state, .. } =
            environment;
        let (handle, queries) = ShellHandle::new();
        let (transport, renewals) = self.transport(links, certificates.clone());
        let (links, link_events) = link::start(self.links(transport), &self.cancelled);
        let (gossip, gossip_events) = self.gossip(links.clone());
        let (verifiers, verdicts) = self.verifiers(&certificates);
        let state = state.filter(|_| monitors.is_some());
        let (gateway, region) = (self.member.gateway.as_str(), &self.member.region);
        let nodes = Arc::new(Nodes::open(self.clock, state.as_deref(), gateway, region));
        let interest = monitors.map(|monitors| {
            let (interest, reader, events) = interest(monitors, Arc::clone(&nodes));
            self.spawn_for_shell("interest", reader.run());
            self.spawn_for_shell("nodes", copy_nodes(handle.clone(), Arc::clone(&nodes)));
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
                broker: broker.events,
                links: link_events,
                gossip: gossip_events,
                interest: interest_events,
                queries,
                renewals,
                verdicts,
            },
            broker: BrokerOut::new(
                broker.commands,
                broker.budget,
                broker.stats,
                metrics.barrier.clone(),
            ),
            links,
            gossip,
            interest,
            nodes,
            verifiers,
            answers,
            audit: self.audit.clone(),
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

    /// Creates the transport for links, and the queue of renewed certificates. For sockets, also
    /// starts the task that watches the certificates.
    fn transport(
        &mut self,
        links: LinkSource,
        own: OwnCertificates,
    ) -> (Transport, mpsc::Receiver<Credentials>) {
        let (renewed, renewals) = mpsc::channel(RENEWALS_LEN_MAX);
        let files = self.config.link.tls.files.clone();
        let transport = match links {
            LinkSource::Memory(memory) => {
                own.used(Use::Link, &files, &self.notary.credentials());
                Transport::Memory(memory)
            }
            LinkSource::Sockets(listener) => {
                let tls = LinkTls::new(&self.notary.credentials(), &self.names);
                let (links, tls) = watch::channel(tls);
                let (region, gateway) = (&self.config.region, &self.config.gateway);
                let check =
                    Renewal::same_identity(&self.names, region.to_string(), gateway.to_string());
                let files = Files::new((Use::Link, files), &self.loaded, own, check);
                let names = Arc::clone(&self.names);
                let renewal = Renewal { files, names, links, shell: renewed };
                self.spawn_for_shell("renewal", renewal.run());
                Transport::Tls(TlsTransport { listener, tls })
            }
        };
        (transport, renewals)
    }

    fn links(&self, transport: Transport) -> Links {
        let mut config = LinkConfig::new(&self.config.limits, &self.config.periods);
        config.dial = self.config.link.dial.clone();
        config.dial_only = self.config.link.dial_only.clone();
        config.proxy = self.config.link.proxy.clone();
        let hello = Hello {
            region: self.member.region.clone(),
            gateway: self.member.gateway.clone(),
            incarnation: self.member.incarnation,
            version: self.member.version.clone(),
            endpoint: self.member.endpoint.clone(),
            grouped_replies: true,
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
        let carry = Arc::new(move |gateway, message| {
            links.submit(LinkCommand::Gossip { gateway, message });
        });
        let (gossip, driver, events) = gossip(identity, Arc::clone(&self.notary), carry);
        self.spawn("gossip", driver.run(self.cancelled.clone()));
        (gossip, events)
    }

    /// Starts the threads that verify callers, and that sign requests for callers of other regions.
    fn verifiers(&mut self, own: &OwnCertificates) -> (VerifierPool, mpsc::Receiver<Verdict>) {
        let voucher = self.config.vouch.clone().map(|first| {
            let (voucher, following) = Voucher::start(first, own.clone());
            self.spawn_for_shell("vouch", following);
            voucher
        });
        let callers = self.config.policy.callers.clone();
        let (pool, verifier, verdicts) = verifier_pool(callers, voucher, self.audit.clone());
        self.spawn_for_shell("verifier", verifier.run());
        (pool, verdicts)
    }

    /// Starts a task that works for the shell, and stops it when the daemon closes. If the task has
    /// nothing more to do before, it is kept open until then, because any task that ends before the
    /// shell counts as a failure.
    fn spawn_for_shell(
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
        let id = self.tasks.spawn(task).id();
        self.task_names.insert(id, name);
    }
}
