//! Tests of homes that are restored, restarted or led by other servers.

use std::sync::atomic::Ordering;

use antiphon_buckets::State;
use antiphon_lab::wait;
use async_nats::jetstream::{kv, stream::Info};
use serde_json::{Value, json};

use crate::{Copying, PATIENCE, RECEIVE, Region, SEND, advised, backup::Backup, regions};

impl Region {
    /// Returns the state of the bucket, as soon as it has a leader.
    async fn info(&self) -> Info {
        let info = wait::until(PATIENCE, async || {
            let info = self.jetstream.get_stream("KV_CONFIG").await.ok()?.cached_info().clone();
            info.cluster.as_ref().is_none_or(|cluster| cluster.leader.is_some()).then_some(info)
        });
        Box::pin(info).await.unwrap()
    }

    /// Puts a value, and repeats that only if the bucket lacks it.
    async fn put(&self, key: &str, value: &str) {
        let put = wait::until(PATIENCE, async || {
            let stream = self.jetstream.get_stream("KV_CONFIG").await.ok()?;
            let subject = format!("$KV.CONFIG.{key}");
            let last = stream.get_last_raw_message_by_subject(&subject).await;
            if last.is_ok_and(|last| last.payload == value) {
                return Some(());
            }
            let sent = self.jetstream.publish(subject, value.to_owned().into()).await.ok()?;
            sent.await.ok().map(drop)
        });
        Box::pin(put).await.unwrap();
    }

    async fn restart(&mut self) {
        self.servers[0].restart().await;
        self.info().await;
    }

    /// Removes a key without a marker.
    async fn purge(&self, key: &str) {
        self.store().await.stream.purge().filter(format!("$KV.CONFIG.{key}")).await.unwrap();
    }

    async fn writes(&self) -> u64 {
        self.info().await.state.last_sequence
    }
}

#[tokio::test]
async fn restored_cluster_is_copied_once_under_every_leader() {
    let (home, copy) = (Region::cluster(SEND).await, Region::start(RECEIVE).await);
    let keys = [("a", "1"), ("b", "1")];
    home.create(kv::Config { num_replicas: 3, ..Default::default() }, &keys).await;
    let _copying = Copying::start(&home, &copy, None);
    copy.has(&keys).await;
    Backup::take(&home.jetstream).await.restore(&home.jetstream).await;

    let (mut leaders, mut puts) = (std::collections::BTreeSet::new(), 0);
    while leaders.len() < 3 {
        puts += 1;
        assert!(puts < 30, "only {leaders:?} have led");
        home.put("a", &format!("put {puts}")).await;
        copy.has(&[("a", &format!("put {puts}"))]).await;
        leaders.insert(home.info().await.cluster.unwrap().leader);
        let request = json!({});
        let step_down = home.jetstream.request("STREAM.LEADER.STEPDOWN.KV_CONFIG", &request);
        let _answer: Option<Value> = step_down.await.ok();
    }
    home.put("a", "last").await;
    copy.has(&[("a", "last")]).await;
    assert_eq!(copy.writes().await, home.writes().await, "each revision is written once");
    home.purge("b").await;
    copy.has(&[("b", "")]).await;
}

#[tokio::test]
async fn restored_value_needs_consent_and_later_put_does_not() {
    let (mut home, copy) = regions().await;
    home.create(kv::Config::default(), &[("same", "1"), ("a", "v1"), ("b", "v1")]).await;
    home.restart().await;
    let backup = Backup::take(&home.jetstream).await;
    for key in ["a", "added", "b"] {
        home.put(key, "v2").await;
    }
    let mut copying = Copying::start(&home, &copy, None);
    copy.has(&[("a", "v2"), ("added", "v2"), ("b", "v2")]).await;

    backup.restore(&home.jetstream).await;
    copying.until(|status| status.state == State::Current && status.differing == 3).await;
    assert_eq!(copy.writes().await, 4);
    home.put("b", "v3").await;
    copy.has(&[("b", "v3"), ("a", "v2"), ("added", "v2")]).await;
    let advice = copying.reports("a is newer here than at home").await;
    drop(copying);
    let mut copying = Copying::start(&home, &copy, advised(&advice));
    copy.has(&[("a", "v1"), ("added", ""), ("b", "v3")]).await;
    assert_eq!(copy.writes().await, 7);

    // The consent is used up.
    backup.restore(&home.jetstream).await;
    copying.reports("b is newer here than at home").await;
    assert_eq!(copy.writes().await, 7);
}

#[tokio::test]
async fn restore_over_a_new_home_needs_consent_although_its_revisions_are_higher() {
    let (home, copy) = regions().await;
    home.create(kv::Config::default(), &[("a", "1"), ("a", "2"), ("a", "3"), ("a", "old")]).await;
    let backup = Backup::take(&home.jetstream).await;
    home.jetstream.delete_key_value("CONFIG").await.unwrap();
    home.create(kv::Config::default(), &[("a", "new")]).await;
    let mut copying = Copying::start(&home, &copy, None);
    copy.has(&[("a", "new")]).await;
    let created = home.info().await.created;
    backup.restore(&home.jetstream).await;
    if home.info().await.created < created {
        // Server 2.9 restores the creation time. That looks like a leader whose clock is behind.
        copy.has(&[("a", "old")]).await;
        return;
    }
    copying.reports("a is newer here than at home").await;
    assert_eq!(copy.writes().await, 1);
}

#[tokio::test]
async fn put_that_reuses_the_last_revision_arrives() {
    let (home, copy) = regions().await;
    home.create(kv::Config::default(), &[("a", "v1")]).await;
    let backup = Backup::take(&home.jetstream).await;
    home.put("a", "v2").await;
    let _copying = Copying::start(&home, &copy, None);
    copy.has(&[("a", "v2")]).await;
    backup.restore(&home.jetstream).await;
    home.put("a", "v3").await;
    copy.has(&[("a", "v3")]).await;
    assert_eq!(copy.writes().await, 2);
}

#[tokio::test]
async fn changed_settings_and_restarts_write_nothing_again() {
    let (mut home, copy) = regions().await;
    let keys = [("a", "1"), ("b", "1")];
    home.create(kv::Config::default(), &keys).await;
    let _copying = Copying::start(&home, &copy, None);
    copy.has(&keys).await;

    home.restart().await;
    let mut config = home.info().await.config;
    config.max_messages_per_subject = 5;
    home.jetstream.update_stream(config).await.unwrap();
    home.restart().await;

    home.purge("b").await;
    copy.has(&[("a", "1"), ("b", "")]).await;
    home.put("c", "1").await;
    copy.has(&[("c", "1")]).await;
    assert_eq!(copy.writes().await, 4);
}

#[tokio::test]
async fn lost_keys_stay_when_the_home_passes_their_revisions() {
    for is_restored in [true, false] {
        let (home, copy) = regions().await;
        home.create(kv::Config::default(), &[]).await;
        home.put("hot", "0").await;
        let backup = Backup::take(&home.jetstream).await;
        home.put("lost", "1").await;
        let mut copying = Copying::start(&home, &copy, None);
        copy.has(&[("lost", "1")]).await;
        if is_restored {
            backup.restore(&home.jetstream).await;
        } else {
            home.jetstream.delete_key_value("CONFIG").await.unwrap();
            home.create(kv::Config::default(), &[]).await;
        }
        copying.reports("is missing in a restored or new home").await;
        for value in ["1", "2", "3"] {
            home.put("hot", value).await;
        }
        home.put("purged", "1").await;
        copy.has(&[("hot", "3"), ("purged", "1")]).await;

        // Now only the copy shows that the home has lost a key.
        drop(copying);
        home.purge("purged").await;
        let mut copying = Copying::start(&home, &copy, None);
        copying.until(|status| status.state == State::Current && status.differing == 1).await;
        copy.has(&[("lost", "1"), ("purged", "")]).await;
    }
}

/// Two brokers stand for two leaders. Revision 1 is stored last, so its leader's clock seems ahead.
#[tokio::test]
async fn leaders_with_different_clocks_do_not_turn_a_key_back() {
    let (former, copy) = regions().await;
    let present = Region::start(SEND).await;
    present.create(kv::Config::default(), &[("a", "v1"), ("a", "v2")]).await;
    former.create(kv::Config::default(), &[("a", "v1")]).await;
    let mut copying = Copying::of_leaders(&[&present, &former], &copy, None);
    copying.stale_pulls.store(u32::MAX, Ordering::Relaxed);
    copy.has(&[("a", "v1")]).await;
    copying.stale_pulls.store(0, Ordering::Relaxed);
    former.put("wake", "1").await;
    copy.has(&[("a", "v2")]).await;
    copying.until(|status| status.state == State::Current).await;
    let writes = copy.writes().await;

    copying.stale_pulls.store(1, Ordering::Relaxed);
    former.purge("wake").await;
    present.put("b", "1").await;
    copy.has(&[("a", "v2"), ("b", "1")]).await;
    let status = copying.until(|status| status.state == State::Current).await;
    assert_eq!(copying.stale_pulls.load(Ordering::Relaxed), 0);
    let stream = copy.store().await.stream;
    let last = stream.get_last_raw_message_by_subject("$KV.CONFIG.a").await.unwrap();
    assert!(last.sequence <= writes, "a was written again: {status:?}");
}

#[tokio::test]
async fn new_copy_gets_the_replicas_of_its_home() {
    let (home, cluster) = (Region::cluster(SEND).await, Region::cluster(RECEIVE).await);
    home.create(kv::Config { num_replicas: 3, ..Default::default() }, &[("a", "1")]).await;
    let replicas = async |copy: &Region| {
        let mut copying = Copying::start(&home, copy, None);
        let status = copying.until(|status| status.state == State::Current).await;
        (copy.info().await.config.num_replicas, status.replicas, status.home_replicas)
    };
    assert_eq!(replicas(&cluster).await, (3, 3, 3));
    assert_eq!(replicas(&Region::start(RECEIVE).await).await, (1, 0, 3));
    cluster.jetstream.delete_key_value("CONFIG").await.unwrap();
    cluster.create(kv::Config::default(), &[]).await;
    assert_eq!(replicas(&cluster).await, (1, 1, 3));
}
