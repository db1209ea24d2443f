//! Tests of copies between two real brokers. The two ends talk to each other without a gateway.

#![allow(clippy::unwrap_used, clippy::indexing_slicing, reason = "a test fails by panicking")]

mod backup;
mod restores;

use std::{
    sync::{
        Arc,
        atomic::{AtomicU32, Ordering},
    },
    time::Duration,
};

use antiphon_broker::{Auth, Secret};
use antiphon_buckets::{Changes, Heads, Home, Machine, Replica, State, Status};
use antiphon_core::{BucketSource, Creator, Incarnation};
use antiphon_jetstream::{Connection, Driver, Host};
use antiphon_lab::{ports, wait};
use antiphon_testkit::{adapter, nats::NatsServer};
use async_nats::jetstream::{self, kv, stream};
use bytes::Bytes;
use tempfile::TempDir;
use tokio::sync::{mpsc, watch};
use tokio_util::task::AbortOnDropHandle;

const PATIENCE: Duration = Duration::from_secs(60);
/// The example of the nkeys documentation.
const SEED: &str = "SUACSSL3UAHUDXKFSNVUZRF5UHPMWZ6BFDTJ7M6USDXIEDNPPQYYYCU3VY";
const PUBLIC: &str = "UDXU4RCSJNZOIQHZNWXHXORDPRTGNJAHAHFRGZNEEJCPQTT2M7NLCNF4";
/// The subjects in `docs/tools/buckets.md`.
const BOTH: &str = r#""$JS.API.STREAM.INFO.KV_CONFIG", "$JS.API.CONSUMER.*.KV_CONFIG",
    "$JS.API.CONSUMER.*.KV_CONFIG.>", "$JS.FC.>""#;
const SEND: &str = r#""$JS.API.STREAM.MSG.GET.KV_CONFIG""#;
const RECEIVE: &str = r#""$KV.CONFIG.>", "$JS.API.STREAM.CREATE.KV_CONFIG""#;

/// A broker, and a client with all rights. The gateway logs in with an nkey.
struct Region {
    servers: Vec<NatsServer>,
    jetstream: jetstream::Context,
    _folder: TempDir,
}

impl Region {
    async fn start(permitted: &str) -> Self {
        Box::pin(Self::with_servers(permitted, &[String::new()])).await
    }

    async fn cluster(permitted: &str) -> Self {
        let routes = [(); 3].map(|()| ports::local(ports::free().unwrap()));
        let urls = routes.map(|route| format!("nats://{route}"));
        let lines = routes.map(|route| {
            let cluster = format!("name: c, listen: \"{route}\", routes: {urls:?}");
            format!("server_name: n{}\ncluster {{ {cluster} }}", route.port())
        });
        Box::pin(Self::with_servers(permitted, &lines)).await
    }

    /// Starts a server with each of these further settings.
    async fn with_servers(permitted: &str, settings: &[String]) -> Self {
        let (folder, mut servers) = (tempfile::tempdir().unwrap(), Vec::new());
        for lines in settings {
            let config = format!(
                "jetstream {{ store_dir: {:?} }}\n{lines}\n{}",
                folder.path().join(servers.len().to_string()),
                users(permitted)
            );
            servers.push(NatsServer::start(&config).await);
        }
        let options =
            async_nats::ConnectOptions::with_user_and_password("admin".into(), "p".into());
        let jetstream = jetstream::new(Box::pin(options.connect(servers[0].url())).await.unwrap());
        // A cluster takes streams only when its servers have found each other.
        let probe = stream::Config {
            name: "PROBE".into(),
            num_replicas: servers.len(),
            ..Default::default()
        };
        let is_ready = async || jetstream.create_stream(probe.clone()).await.ok();
        Box::pin(wait::until(PATIENCE, is_ready)).await.unwrap();
        Self { servers, jetstream, _folder: folder }
    }

    async fn create(&self, config: kv::Config, values: &[(&str, &str)]) -> kv::Store {
        // `create_key_value` does not work with nats-server 2.9.
        let config = stream::Config {
            name: "KV_CONFIG".into(),
            subjects: vec!["$KV.CONFIG.>".into()],
            max_messages_per_subject: config.history.max(1),
            max_age: config.max_age,
            max_message_size: config.max_value_size,
            num_replicas: config.num_replicas,
            allow_rollup: true,
            ..Default::default()
        };
        self.jetstream.create_stream(config).await.unwrap();
        let store = self.store().await;
        for (key, value) in values {
            // In a cluster, our server may learn of the leader's subscription only after the reply.
            let put = async || store.put(key, value.to_string().into()).await.ok();
            wait::until(PATIENCE, put).await.expect("the new bucket takes a value");
        }
        store
    }

    async fn store(&self) -> kv::Store {
        self.jetstream.get_key_value("CONFIG").await.unwrap()
    }

    /// Waits until the keys have these values. An empty one stands for none.
    async fn has(&self, expected: &[(&str, &str)]) {
        for (key, value) in expected {
            let has = wait::until(PATIENCE, async || {
                let store = self.jetstream.get_key_value("CONFIG").await.ok()?;
                let found = Box::pin(store.get(*key)).await.ok()?;
                (found.as_deref() == Some(value.as_bytes()).filter(|it| !it.is_empty()))
                    .then_some(())
            });
            assert!(Box::pin(has).await.is_some(), "{key} is not {value:?}");
        }
    }
}

fn users(permitted: &str) -> String {
    format!(
        "authorization {{ users: [{{ user: admin, password: p }}, {{ nkey: {PUBLIC}, permissions: {{
           subscribe: \"antiphon.buckets.>\", publish: [{BOTH}, {permitted}] }} }}] }}"
    )
}

/// The other ends. The second one gets as many messages as the number states, the first all others.
struct Other(Vec<mpsc::Sender<(Creator, Bytes)>>, Arc<AtomicU32>);

fn gateway() -> Creator {
    let (region, gateway) = ("eu".parse().unwrap(), "eu-1".parse().unwrap());
    Creator { region, gateway, incarnation: Incarnation(1) }
}

impl Host for Other {
    async fn send(&self, to: Creator, payload: Bytes) {
        let count = self.1.try_update(Ordering::Relaxed, Ordering::Relaxed, |it| it.checked_sub(1));
        self.0[usize::from(count.is_ok())].send((to, payload)).await.unwrap();
    }

    async fn source(&self) -> BucketSource {
        BucketSource::Gateways(vec![gateway()])
    }

    fn audit(&self, _: Changes) {}
}

/// Both ends of a copy, until this is dropped.
struct Copying {
    status: watch::Receiver<Status>,
    /// The number of the next pulls that the second home answers.
    stale_pulls: Arc<AtomicU32>,
    _tasks: Vec<AbortOnDropHandle<()>>,
}

/// Runs one end of a copy on a broker.
fn drive(
    server: &NatsServer,
    machine: Box<dyn Machine>,
    host: Other,
    messages: mpsc::Receiver<(Creator, Bytes)>,
) -> (AbortOnDropHandle<()>, watch::Receiver<Status>) {
    let mut config = adapter::config(&[server.url()]);
    config.auth = Auth::Nkey { seed: Secret::Text(SEED.to_owned()) };
    let connection = Arc::new(Connection::new(config, "antiphon.buckets.eu-1".to_owned()));
    let (status, latest) = watch::channel(Status::default());
    let driver =
        Driver { name: "CONFIG".parse().unwrap(), machine, connection, host, messages, status };
    (AbortOnDropHandle::new(tokio::spawn(Box::pin(driver.run()))), latest)
}

fn home_machine() -> Box<dyn Machine> {
    Box::new(Home::new("CONFIG".parse().unwrap(), &Heads::default()))
}

impl Copying {
    fn start(home: &Region, copy: &Region, replace: Option<u64>) -> Self {
        Self::of_leaders(&[home], copy, replace)
    }

    fn of_leaders(homes: &[&Region], copy: &Region, replace: Option<u64>) -> Self {
        let (to_copy, pages) = mpsc::channel(64);
        let start = |home: &&Region| {
            let (to_home, pulls) = mpsc::channel(64);
            let other = Other(vec![to_copy.clone()], Arc::default());
            (to_home, drive(&home.servers[0], home_machine(), other, pulls).0)
        };
        let (to_homes, mut tasks): (_, Vec<_>) = homes.iter().map(start).unzip();
        let stale_pulls = Arc::default();
        let replica = Replica::new("CONFIG".parse().unwrap(), &Heads::default(), replace, 0);
        let other = Other(to_homes, Arc::clone(&stale_pulls));
        let (task, status) = drive(&copy.servers[0], Box::new(replica), other, pages);
        tasks.push(task);
        Self { status, stale_pulls, _tasks: tasks }
    }

    async fn until(&mut self, is_so: impl FnMut(&Status) -> bool) -> Status {
        let reached = tokio::time::timeout(PATIENCE, self.status.wait_for(is_so)).await.is_ok();
        let status = self.status.borrow().clone();
        assert!(reached, "{status:?}");
        status
    }

    async fn reports(&mut self, words: &str) -> String {
        let text = |status: &Status| status.trouble.clone().or(status.difference.clone());
        text(&self.until(|status| text(status).is_some_and(|it| it.contains(words))).await).unwrap()
    }
}

async fn regions() -> (Region, Region) {
    (Box::pin(Region::start(SEND)).await, Box::pin(Region::start(RECEIVE)).await)
}

/// Returns the value of `replace` that a text advises.
fn advised(text: &str) -> Option<u64> {
    let time = humantime::parse_rfc3339(text.split('"').nth(1).unwrap()).unwrap();
    time.duration_since(std::time::UNIX_EPOCH).unwrap().as_nanos().try_into().ok()
}

#[tokio::test]
async fn values_and_removals_arrive_once_also_after_restarts() {
    let (mut home, mut copy) = regions().await;
    let keys = [("a", "1"), ("deleted", "1"), ("purged", "1"), ("no.trace", "1")];
    let store = home.create(kv::Config { history: 5, ..Default::default() }, &keys).await;
    // This key is not copied, and must not hide the purge of another.
    home.jetstream.publish("$KV.CONFIG.in:valid", "1".into()).await.unwrap().await.unwrap();
    let mut copying = Copying::start(&home, &copy, None);
    copy.has(&keys).await;
    store.put("a", "1".into()).await.unwrap();
    store.delete("deleted").await.unwrap();
    store.purge("purged").await.unwrap();
    store.stream.purge().filter("$KV.CONFIG.no.trace").await.unwrap();
    copy.has(&[("a", "1"), ("deleted", ""), ("purged", ""), ("no.trace", "")]).await;
    copying.until(|status| status.state == State::Current && status.written == 8).await;

    home.servers[0].restart().await;
    copy.servers[0].restart().await;
    let put = wait::until(PATIENCE, async || store.put("b", "2".into()).await.ok());
    put.await.unwrap();
    copy.has(&[("a", "1"), ("b", "2")]).await;
    drop(copying);
    let written = copy.store().await.stream.cached_info().state.last_sequence;
    let status = Copying::start(&home, &copy, None).until(|it| it.state == State::Current).await;
    assert_eq!((status.written, status.keys, status.local_writes), (0, 2, 0));
    assert!((9..=10).contains(&written), "b is put twice only if its confirmation was lost");
}

#[tokio::test]
async fn expired_keys_disappear() {
    let (home, copy) = regions().await;
    let max_age = Duration::from_secs(3);
    let store = home.create(kv::Config { max_age, ..Default::default() }, &[]).await;
    let mut copying = Copying::start(&home, &copy, None);
    copying.until(|status| status.state == State::Current).await;
    let copied = wait::until(PATIENCE, async || {
        store.put("a", "1".into()).await.unwrap();
        (copying.status.borrow().keys == 1).then_some(())
    });
    copied.await.unwrap();
    copy.has(&[("a", "")]).await;
}

#[tokio::test]
async fn local_changes_are_reported_and_undone() {
    let (home, copy) = regions().await;
    let keys = [("a", "1"), ("b", "2"), ("c", "3")];
    home.create(kv::Config::default(), &keys).await;
    let mut copying = Copying::start(&home, &copy, None);
    copy.has(&keys).await;
    let local = copy.store().await;
    local.put("a", "local".into()).await.unwrap();
    local.delete("b").await.unwrap();
    local.put("new", "local".into()).await.unwrap();
    copy.has(&[("a", "1"), ("b", "2"), ("new", "")]).await;
    let status = copying.until(|status| status.local_writes == 3).await;
    assert_eq!(status.local_write.as_deref(), Some("new"));
    local.stream.purge().filter("$KV.CONFIG.c").await.unwrap();
    copy.has(&keys).await;
    copy.jetstream.delete_key_value("CONFIG").await.unwrap();
    copy.has(&keys).await;
}

#[tokio::test]
async fn an_existing_bucket_is_overwritten_only_with_consent() {
    let (home, copy) = regions().await;
    home.create(kv::Config::default(), &[("a", "home")]).await;
    let own = [("a", "own"), ("b", "own")];
    copy.create(kv::Config::default(), &own).await;
    let advice = Copying::start(&home, &copy, Some(1)).reports("other contents").await;
    copy.has(&own).await;
    let mut copying = Copying::start(&home, &copy, advised(&advice));
    copy.has(&[("a", "home"), ("b", "")]).await;
    assert_eq!(copying.until(|status| status.state == State::Current).await.local_writes, 0);
}

#[tokio::test]
async fn a_home_that_is_missing_or_new_does_not_empty_the_copy() {
    let (home, copy) = regions().await;
    let mut copying = Copying::start(&home, &copy, None);
    copying.reports("in the home region, the bucket does not exist").await;
    assert!(copy.jetstream.get_key_value("CONFIG").await.is_err());
    let old = [("a", "old"), ("b", "old"), ("c", "old")];
    home.create(kv::Config::default(), &old).await;
    copy.has(&old).await;
    home.jetstream.delete_key_value("CONFIG").await.unwrap();
    copying.reports("does not exist").await;
    let store = home.create(kv::Config::default(), &[("a", "new")]).await;
    copying.until(|status| status.state == State::Current && status.differing == 2).await;
    copy.has(&[("a", "new"), ("b", "old"), ("c", "old")]).await;
    store.delete("b").await.unwrap();
    let advice = copying.reports("c is missing in a restored or new home bucket").await;
    copy.has(&[("b", ""), ("c", "old")]).await;
    drop(copying);
    let _copying = Copying::start(&home, &copy, advised(&advice));
    copy.has(&[("a", "new"), ("c", "")]).await;
}

#[tokio::test]
async fn a_value_that_cannot_be_copied_does_not_stop_the_others() {
    let (home, copy) = regions().await;
    let (large, huge) = ("x".repeat(100_000), "x".repeat(600_000));
    home.create(kv::Config::default(), &[("large", &large), ("too.large", &huge), ("z", "1")])
        .await;
    copy.create(kv::Config { max_value_size: 1000, ..Default::default() }, &[]).await;
    let mut copying = Copying::start(&home, &copy, None);
    let status = copying.until(|status| status.state == State::Current).await;
    assert_eq!((status.keys, status.differing), (1, 2));
    assert!(status.difference.unwrap().starts_with("the broker refuses large"));
}

#[tokio::test]
async fn unfit_brokers_and_buckets_are_named() {
    let (home, denying) = (Region::start(SEND).await, Region::start(SEND).await);
    home.create(kv::Config::default(), &[("a", "1")]).await;
    let mut copying = Copying::start(&home, &denying, None);
    copying
        .reports("Permissions Violation for Publish to \"$JS.API.STREAM.CREATE.KV_CONFIG\"")
        .await;
    denying.create(kv::Config::default(), &[]).await;
    copying.reports("Permissions Violation for Publish to \"$KV.CONFIG.a\"").await;
    denying.jetstream.delete_key_value("CONFIG").await.unwrap();
    denying.create(kv::Config { max_age: PATIENCE, ..Default::default() }, &[]).await;
    copying.reports("TTL").await;
}

#[tokio::test]
async fn broker_without_jetstream_and_invalid_key_are_named() {
    let (home, plain) = (Region::start(SEND).await, NatsServer::start(&users(SEND)).await);
    home.create(kv::Config::default(), &[]).await;
    home.jetstream.publish("$KV.CONFIG.in:valid", "1".into()).await.unwrap().await.unwrap();
    for (server, words) in
        [(&plain, "has no JetStream"), (&home.servers[0], "\"in:valid\" has invalid")]
    {
        let (_sender, messages) = mpsc::channel(1);
        let (task, status) =
            drive(server, home_machine(), Other(Vec::new(), Arc::default()), messages);
        Copying { status, stale_pulls: Arc::default(), _tasks: vec![task] }.reports(words).await;
    }
}

#[tokio::test]
async fn consent_may_name_the_creation_time_of_the_home() {
    let (home, copy) = regions().await;
    let store = home.create(kv::Config::default(), &[("a", "home")]).await;
    copy.create(kv::Config::default(), &[("b", "own")]).await;
    let seconds = u64::try_from(store.stream.cached_info().created.unix_timestamp()).unwrap();
    let _copying = Copying::start(&home, &copy, Some(seconds * 1_000_000_000));
    copy.has(&[("a", "home"), ("b", "")]).await;
}
