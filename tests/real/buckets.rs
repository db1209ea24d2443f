//! Tests of key-value buckets that gateways copy from `eu` to the other regions.

#[path = "../../crates/fabric/jetstream/tests/jetstream/backup.rs"]
mod backup;

use std::{cell::RefCell, collections::BTreeMap, fs, path::PathBuf, time::Duration};

use antiphon_lab::{Gateway, Options, Relayed, http, relay::Direction, wait};
use antiphon_tests::{Fabric, Peer, run};
use async_nats::jetstream::{self, consumer, kv};
use bytes::Bytes;
use futures_util::{StreamExt as _, TryStreamExt as _};
use serde_json::Value;
use tokio::time::{Instant, interval, timeout};
use tokio_util::sync::CancellationToken;

pub(crate) use self::backup::Backup;

const PATIENCE: Duration = Duration::from_secs(90);
const HOME: &str = "eu";

thread_local! {
    /// The folder of the lab that this thread starts.
    static FOLDER: RefCell<PathBuf> = RefCell::default();
}

/// Gives a lab's brokers JetStream, and leaves out the nodes.
pub(crate) fn with_jetstream(options: &mut Options) {
    FOLDER.set(options.dir.clone());
    options.nodes = 0;
    options.broker_extra = |region| {
        format!("jetstream {{ store_dir: {:?} }}", FOLDER.with_borrow(|lab| lab.join(region)))
    };
}

/// Creates the bucket `CONFIG` in `eu`, and makes the gateways copy it by a reload.
pub(crate) async fn copy_config(fabric: &Fabric) -> kv::Store {
    let home = create(fabric, HOME, "CONFIG").await;
    for gateway in fabric.gateways() {
        let is_home = gateway.name().starts_with(HOME);
        let line = if is_home {
            "send = ['CONFIG']"
        } else {
            "receive = [{ name = 'CONFIG', from = 'eu' }]"
        };
        let text = fs::read_to_string(gateway.config()).unwrap();
        fs::write(gateway.config(), format!("{text}\n[buckets]\n{line}\n")).unwrap();
        antiphon(gateway, &["gateway", "reload"]).await;
    }
    home
}

pub(crate) async fn streams(fabric: &Fabric, region: &str) -> jetstream::Context {
    Peer::connect(&fabric.lab, region).await.jetstream()
}

async fn create(fabric: &Fabric, region: &str, bucket: &str) -> kv::Store {
    create_with_history(&streams(fabric, region).await, bucket, 1).await
}

/// Creates the stream directly, because `create_key_value` does not work with nats-server 2.9.
async fn create_with_history(
    streams: &jetstream::Context,
    bucket: &str,
    history: i64,
) -> kv::Store {
    let config = jetstream::stream::Config {
        name: format!("KV_{bucket}"),
        subjects: vec![format!("$KV.{bucket}.>")],
        max_messages_per_subject: history,
        allow_rollup: true,
        ..Default::default()
    };
    streams.create_stream(config).await.unwrap();
    streams.get_key_value(bucket).await.unwrap()
}

/// Waits until a gateway advises `replace`, and follows the advice.
pub(crate) async fn consent(fabric: &Fabric, region: &str) {
    let gateways = fabric.lab.region(region).unwrap().gateways();
    let advice = wait::until(PATIENCE, async || {
        let status = antiphon(&gateways[0], &["status"]).await;
        Some(status.split_once("replace =")?.1.split('"').nth(1)?.to_owned())
    });
    let line = format!("from = 'eu', replace = '{}'", advice.await.expect("advice"));
    for gateway in gateways {
        let text = fs::read_to_string(gateway.config()).unwrap();
        fs::write(gateway.config(), text.replace("from = 'eu'", &line)).unwrap();
        antiphon(gateway, &["gateway", "reload"]).await;
    }
}

/// Runs a command at a gateway, and returns what it prints.
async fn antiphon(gateway: &Gateway, command: &[&str]) -> String {
    let admin = gateway.admin();
    let output = run(&[command, &["--admin", admin.as_str()]].concat()).await;
    let errors = String::from_utf8_lossy(&output.stderr);
    assert!(output.status.success() || !output.stdout.is_empty(), "{command:?}: {errors}");
    String::from_utf8(output.stdout).unwrap()
}

pub(crate) async fn until_printed(gateway: &Gateway, command: &[&str], words: &str) {
    let found = wait::until(PATIENCE, async || {
        antiphon(gateway, command).await.contains(words).then_some(())
    });
    assert!(found.await.is_some(), "no {words:?} in {}", antiphon(gateway, command).await);
}

/// Returns all messages of `CONFIG`: key, value or none, and the revision that a gateway has noted.
async fn messages(streams: &jetstream::Context) -> Option<Vec<(String, Option<Bytes>, u64)>> {
    let stream = streams.get_stream("KV_CONFIG").await.ok()?;
    let deliver_subject = streams.client().new_inbox();
    let config = consumer::push::OrderedConfig { deliver_subject, ..Default::default() };
    let consumer = stream.create_consumer(config).await.ok()?;
    let count = usize::try_from(consumer.cached_info().num_pending).unwrap();
    let all = consumer.messages().await.ok()?.take(count).map_ok(|message| {
        let header = |name| Some(message.headers.as_ref()?.get(name)?.to_string());
        let value = header("KV-Operation").is_none().then(|| message.payload.clone());
        let revision =
            header("Antiphon-Copy").map(|it| it.split(' ').nth(2).unwrap().parse().unwrap());
        (message.subject.to_string(), value, revision.unwrap_or_default())
    });
    timeout(Duration::from_secs(20), all.try_collect()).await.ok()?.ok()
}

async fn values(streams: &jetstream::Context) -> Option<BTreeMap<String, Bytes>> {
    let latest: BTreeMap<_, _> =
        messages(streams).await?.into_iter().map(|it| (it.0, it.1)).collect();
    Some(latest.into_iter().filter_map(|(key, value)| Some((key, value?))).collect())
}

async fn until_equal(fabric: &Fabric, region: &str) {
    let (home, copy) = (streams(fabric, HOME).await, streams(fabric, region).await);
    let equal = wait::until(PATIENCE, async || {
        (values(&home).await? == values(&copy).await?).then_some(())
    });
    assert!(Box::pin(equal).await.is_some(), "the copy in {region} differs");
}

/// Waits until the copy of a region is current at this revision or a later one.
async fn until_current(fabric: &Fabric, region: &str, revision: u64) {
    let gateways = fabric.lab.region(region).unwrap().gateways();
    let current = wait::until(PATIENCE, async || {
        for gateway in gateways {
            let status = antiphon(gateway, &["status", "-o", "json"]).await;
            let bucket = &serde_json::from_str::<Value>(&status).unwrap()["buckets"][0];
            if bucket["state"] == "current" && bucket["revision"].as_u64() >= Some(revision) {
                return Some(());
            }
        }
        None
    });
    assert!(current.await.is_some(), "{}", antiphon(&gateways[0], &["status"]).await);
}

/// Changes a hundred keys a second while links are cut, gateways are killed and brokers restart.
/// Each fault lasts for `changes` changes.
async fn survives_faults(regions: &[&str], keys: u64, changes: u64) {
    let mut fabric = Fabric::up(|options| {
        with_jetstream(options);
        (options.regions, options.relayed) = (1 + regions.len(), Relayed::Links);
    })
    .await;
    // The history of each key shows whether it went back.
    for region in regions {
        create_with_history(&streams(&fabric, region).await, "CONFIG", 64).await;
    }
    let home = copy_config(&fabric).await;
    for key in 0..keys {
        home.put(format!("key.{key}"), format!("{key:0100}").into()).await.unwrap();
    }
    until_current(&fabric, "us", keys).await;
    let (stop, (count, mut counted)) = (CancellationToken::new(), tokio::sync::watch::channel(0));
    let (store, client) = (home.clone(), streams(&fabric, HOME).await.client());
    let writer = tokio::spawn(stop.clone().run_until_cancelled_owned(async move {
        let mut ticks = interval(Duration::from_millis(10));
        for number in 1..u64::MAX {
            ticks.tick().await;
            let key = format!("key.{}", number * 7919 % keys);
            if number % 23 == 0 {
                timeout(Duration::from_millis(100), store.delete(key)).await.ok();
            } else {
                let subject = format!("$KV.CONFIG.{key}");
                client.publish(subject, format!("{number:0100}").into()).await.unwrap();
            }
            count.send_replace(number);
        }
    }));
    let mut go_on = async || {
        let until = *counted.borrow() + changes;
        timeout(PATIENCE, counted.wait_for(|count| *count >= until)).await.unwrap().unwrap();
    };
    for region in regions {
        fabric.lab.link_relays(HOME, region).iter().for_each(|relay| relay.cut());
    }
    go_on().await;
    for region in regions {
        fabric.lab.link_relays(HOME, region).iter().for_each(|relay| relay.restore());
    }
    for name in ["us-1", "eu-1"] {
        go_on().await;
        fabric.lab.gateway_mut(name).unwrap().process_mut().kill();
        go_on().await;
        fabric.lab.gateway_mut(name).unwrap().start().await.unwrap();
    }
    for region in [HOME, "us"] {
        go_on().await;
        let server = &mut fabric.lab.region_mut(region).unwrap().broker_mut().servers_mut()[0];
        server.process_mut().kill();
        server.start().await.unwrap();
    }
    let last_fault = Instant::now();
    stop.cancel();
    writer.await.unwrap();
    let last =
        wait::until(PATIENCE, async || home.put("last", "1".into()).await.ok()).await.unwrap();
    for region in regions {
        until_current(&fabric, region, last).await;
    }
    println!(
        "{last} revisions; all copies were current {:?} after the last fault",
        last_fault.elapsed()
    );
    for region in regions {
        until_equal(&fabric, region).await;
        let mut latest = BTreeMap::new();
        for (key, _, revision) in messages(&streams(&fabric, region).await).await.unwrap() {
            let before = latest.insert(key.clone(), revision).unwrap_or_default();
            assert!(before < revision, "{key} in {region}: {before}, then {revision}");
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_copy_survives_cut_links_killed_gateways_and_restarted_brokers() {
    Box::pin(survives_faults(&["us"], 50, 50)).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "takes two minutes: make test-buckets"]
async fn large_buckets_survive_faults() {
    Box::pin(survives_faults(&["us", "ap"], 10_000, 500)).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn copy_follows_while_its_home_gateway_drains() {
    let mut fabric = Fabric::up(|options| {
        with_jetstream(options);
        options.regions = 2;
    })
    .await;
    let home = copy_config(&fabric).await;
    until_current(&fabric, "us", 0).await;
    for name in ["eu-1", "eu-2"] {
        let gateway = fabric.lab.gateway_mut(name).unwrap();
        gateway.process().terminate();
        let ended = wait::until(PATIENCE, async || {
            home.put("key", "draining".into()).await.unwrap();
            gateway.process_mut().end(Duration::from_millis(700)).await
        });
        assert!(ended.await.is_some(), "{name}");
        until_current(&fabric, "us", home.put("key", "drained".into()).await.unwrap()).await;
        fabric.lab.gateway_mut(name).unwrap().start().await.unwrap();
        fabric.whole().await;
    }
}

mod upgrade {
    use super::*;

    #[tokio::test(flavor = "multi_thread")]
    #[ignore = "needs the previous release: make test-upgrade PREVIOUS=FILE"]
    async fn previous_release_at_either_end_writes_each_value_once() {
        let previous = PathBuf::from(std::env::var_os("PREVIOUS").expect("PREVIOUS is a program"));
        let mut fabric = Fabric::up(|options| {
            with_jetstream(options);
            (options.regions, options.gateways) = (2, 1);
        })
        .await;
        let (home, copy) = (copy_config(&fabric).await, streams(&fabric, "us").await);
        let writes =
            async || copy.get_stream("KV_CONFIG").await.unwrap().cached_info().state.last_sequence;
        let present = antiphon_tests::program();
        let steps =
            [("eu-1", &previous), ("us-1", &previous), ("eu-1", &present), ("us-1", &present)];
        until_current(&fabric, "us", home.put("first", "1".into()).await.unwrap()).await;
        for (number, (gateway, program)) in (1..).zip(steps) {
            fabric.restart_as(gateway, program).await;
            home.put(format!("key.{number}"), "1".into()).await.unwrap();
            until_current(&fabric, "us", home.put("purged", "1".into()).await.unwrap()).await;
            home.stream.purge().filter("$KV.CONFIG.purged").await.unwrap();
            until_equal(&fabric, "us").await;
            assert_eq!(
                writes().await,
                1 + 3 * number,
                "after {gateway} became {}",
                program.display()
            );
        }

        // The previous release keeps the keys of an earlier home bucket. So does this one after it.
        fabric.restart_as("us-1", &previous).await;
        streams(&fabric, HOME).await.delete_stream("KV_CONFIG").await.unwrap();
        let home = create(&fabric, HOME, "CONFIG").await;
        for _ in 0..20 {
            home.put("first", "2".into()).await.unwrap();
        }
        until_printed(fabric.lab.gateway("us-1").unwrap(), &["status"], "differs in 4 keys").await;
        let before = writes().await;
        fabric.restart_as("us-1", &present).await;
        until_printed(fabric.lab.gateway("us-1").unwrap(), &["status"], "differs in 4 keys").await;
        assert_eq!(writes().await, before);
        consent(&fabric, "us").await;
        until_equal(&fabric, "us").await;
    }
}

/// A change costs three messages: a notice, a pull and a page. An unchanged bucket costs the last
/// two, 288 times a day, and all buckets of a home gateway cost 1,728 summaries, which are smaller.
/// The link's own traffic is included, so the result is too high.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "takes half a minute: make test-buckets"]
async fn unchanged_buckets_cost_less_than_a_megabyte_a_day() {
    let fabric = Fabric::up(|options| {
        with_jetstream(options);
        (options.regions, options.gateways, options.relayed) = (2, 1, Relayed::Links);
    })
    .await;
    let home = copy_config(&fabric).await;
    until_current(&fabric, "us", 0).await;
    let relays = fabric.lab.link_relays(HOME, "us");
    let both = |relay: &&antiphon_lab::relay::Relay| {
        relay.bytes(Direction::Forward) + relay.bytes(Direction::Backward)
    };
    let (before, copy) = (relays.iter().map(both).sum::<u64>(), streams(&fabric, "us").await);
    let mut watch = copy.get_key_value("CONFIG").await.unwrap().watch_all().await.unwrap();
    for _ in 0..288 {
        home.put("key", "1".into()).await.unwrap();
        timeout(PATIENCE, watch.next()).await.unwrap().unwrap().unwrap();
    }
    let bytes = relays.iter().map(both).sum::<u64>() - before;
    println!("288 exchanges took {bytes} bytes of TLS");
    let summaries = bytes * 1728 / (3 * 288);
    println!("so the summaries of a day take {summaries} bytes in each direction");
    assert!(2 * summaries < 1_000_000);
}

mod smoke {
    use super::*;

    #[tokio::test(flavor = "multi_thread")]
    async fn operators_see_copies_and_what_stays_in_a_region() {
        let fabric = Fabric::up(|options| {
            with_jetstream(options);
            (options.regions, options.gateways) = (2, 1);
            let settings = "audit.file = 'audit-{gateway}.jsonl'";
            options.gateway_settings.extend(settings.parse::<toml::Table>().unwrap());
        })
        .await;
        let (eu, us) = (fabric.lab.gateway("eu-1").unwrap(), fabric.lab.gateway("us-1").unwrap());
        for region in [HOME, "us"] {
            create(&fabric, region, "PLUGINS").await;
            create(&fabric, region, "CHORIA_LEADER_ELECTION").await;
            streams(&fabric, region).await.create_stream("GOVERNOR_backup").await.unwrap();
        }
        let monitor = fabric.lab.region("us").unwrap().broker().monitors().remove(0);
        let monitor = format!("127.0.0.1:{}", monitor.rsplit(':').next().unwrap()).parse().unwrap();
        let has_second =
            async || http::get(monitor, "/connz").await.unwrap().body.contains("buckets of");
        assert!(!has_second().await);
        let home = copy_config(&fabric).await;
        home.put("version", "secret".into()).await.unwrap();
        until_printed(us, &["status"], "CONFIG from eu, current at revision 1, 1 key").await;
        assert!(has_second().await);
        assert_eq!(fabric.metric("us", "antiphon_bucket_writes_total", &["CONFIG"]).await, 1);
        let page = http::get(us.http(), "/metrics").await.unwrap().body;
        assert!(
            crate::real::metrics::OF_COPIES
                .iter()
                .all(|name| page.contains(&format!("\n{name}{{"))),
            "{page}"
        );
        until_printed(us, &["audit"], "bucket CONFIG: 1 written").await;

        let check = ["check", "-o", "json"];
        until_printed(eu, &check, "governor backup exists in regions eu, us").await;
        let checked = antiphon(eu, &check).await;
        assert!(checked.contains("bucket PLUGINS exists in regions eu, us"), "{checked}");
        assert!(!checked.contains("bucket CONFIG") && !checked.contains("ELECTION"), "{checked}");

        antiphon(eu, &["halt", "--between", "eu", "us", "--reason", "test"]).await;
        until_printed(us, &["status"], "a halt applies").await;
        let revision = home.put("version", "2".into()).await.unwrap();
        until_printed(eu, &check, "us-1: bucket CONFIG is not up to date").await;
        assert_eq!(
            values(&streams(&fabric, "us").await).await.unwrap()["$KV.CONFIG.version"],
            "secret"
        );
        antiphon(eu, &["resume", "--between", "eu", "us"]).await;
        until_current(&fabric, "us", revision).await;
    }
}
