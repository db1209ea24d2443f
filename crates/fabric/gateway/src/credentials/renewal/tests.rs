mod succession;

use std::{fs, path::PathBuf};

use antiphon_identity::CommonName;
use tokio::time::{Duration, Instant, sleep, timeout};

use super::{
    notifications::Notifications,
    watcher::{PERIOD, RETRY},
    *,
};
use crate::testing::Authority;

const EU: &[&str] = &["antiphon://acme/eu/eu-1"];

struct Watched {
    authority: Authority,
    own: OwnCertificates,
    renewed: mpsc::Receiver<Credentials>,
}

async fn watched() -> Watched {
    watched_by(|_| {}).await
}

async fn watched_by(adjust: impl FnOnce(&mut Files)) -> Watched {
    let authority = Authority::new();
    let files = authority.issue("gw", EU, &[]);
    let names = Arc::new(Names::new("acme", &[].into(), CommonName::Ignored).unwrap());
    let first = LoadedCredentials::load(&files).unwrap();
    let (shell, renewed) = mpsc::channel(1);
    let check = Renewal::same_identity(&names, "eu".to_owned(), "eu-1".to_owned());
    let own = OwnCertificates::default();
    let mut files = Files::new((Use::Link, files), &first, own.clone(), check);
    adjust(&mut files);
    tokio::spawn(Renewal { files, shell }.run());
    tokio::task::yield_now().await;
    Watched { authority, own, renewed }
}

impl Watched {
    fn key(&self) -> PathBuf {
        self.authority.folder().join("gw-key.pem")
    }

    /// Waits until the content of the files is rejected. Returns the reason.
    async fn refusal(&mut self) -> String {
        let refused = async {
            loop {
                if let Some(reason) = self.own.all()[0].refused.clone() {
                    return reason;
                }
                sleep(RETRY).await;
            }
        };
        let reason = timeout(10 * PERIOD, refused).await.expect("a refusal");
        assert!(self.renewed.try_recv().is_err(), "the old certificate stays in use");
        reason
    }
}

#[tokio::test(start_paused = true)]
async fn a_renewed_certificate_reaches_the_shell() {
    let mut watched = watched().await;
    let files = watched.authority.issue("gw", EU, &[]);
    let renewed = watched.renewed.recv().await.unwrap();
    let expected = files.load().unwrap();
    assert_eq!(renewed.fingerprint(), expected.fingerprint());
    let own = &watched.own.all()[0];
    assert_eq!((own.of, own.renewals), (Use::Link, 1));
    assert_eq!(own.fingerprint, expected.fingerprint().to_string());
}

/// A gateway loads its files first, and watches them only once everything else is built.
#[tokio::test(start_paused = true)]
async fn files_replaced_before_the_watch_began_are_noticed() {
    let authority = Authority::new();
    let files = authority.issue("gw", EU, &[]);
    let first = LoadedCredentials::load(&files).unwrap();
    let second = authority.issue("gw", EU, &[]).load().unwrap();
    let own = OwnCertificates::default();
    let mut files = Files::new((Use::Link, files), &first, own, Box::new(|_| Ok(())));
    let renewed = timeout(PERIOD, files.renewed()).await.expect("the first check finds it");
    assert_eq!(renewed.fingerprint(), second.fingerprint());
}

#[tokio::test(start_paused = true)]
async fn the_certificate_of_another_region_is_not_used_and_the_file_is_named() {
    let mut watched = watched().await;
    watched.authority.issue("gw", &["antiphon://acme/us/us-1"], &[]);
    let reason = watched.refusal().await;
    assert!(reason.contains("gw.pem") && reason.contains("us"), "{reason}");
}

#[tokio::test(start_paused = true)]
async fn a_half_written_file_is_not_used_until_it_is_complete() {
    let mut watched = watched().await;
    fs::write(watched.key(), "-----BEGIN PRIVATE KEY-----\nMIIE").unwrap();
    let reason = watched.refusal().await;
    assert!(reason.contains("gw-key.pem"), "{reason}");
    watched.authority.issue("gw", EU, &[]);
    assert!(watched.renewed.recv().await.is_some());
    assert_eq!(watched.own.all()[0].refused, None);
}

#[tokio::test(start_paused = true)]
async fn the_key_of_another_certificate_is_not_used() {
    let mut watched = watched().await;
    let other = watched.authority.issue("other", EU, &[]);
    fs::copy(other.key, watched.key()).unwrap();
    let reason = watched.refusal().await;
    assert!(reason.contains("gw-key.pem") && reason.contains("does not belong"), "{reason}");
}

#[tokio::test(start_paused = true)]
async fn an_expired_certificate_is_not_used() {
    let mut watched = watched().await;
    watched.authority.issue_ended("gw", EU);
    let reason = watched.refusal().await;
    assert!(reason.contains("gw.pem") && reason.contains("expired"), "{reason}");
}

#[tokio::test(start_paused = true)]
async fn a_file_that_returns_unchanged_is_not_a_renewal() {
    let mut watched = watched().await;
    let key = fs::read(watched.key()).unwrap();
    fs::remove_file(watched.key()).unwrap();
    watched.refusal().await;
    fs::write(watched.key(), key).unwrap();
    let whole = async {
        while watched.own.all()[0].refused.is_some() {
            sleep(RETRY).await;
        }
    };
    timeout(10 * PERIOD, whole).await.expect("it is usable again");
    assert!(watched.renewed.try_recv().is_err());
}

#[tokio::test(start_paused = true)]
async fn regular_checks_find_changes_without_notification() {
    let mut watched =
        watched_by(|files| files.watcher.notifications = Notifications::new(Vec::new())).await;
    // The first check runs on another thread. The paused clock advances only when it has ended.
    tokio::time::sleep(Duration::from_millis(10)).await;
    watched.authority.issue("gw", EU, &[]);
    let began = Instant::now();
    assert!(watched.renewed.recv().await.is_some());
    assert!((Duration::from_secs(1)..=PERIOD).contains(&began.elapsed()));
}

#[tokio::test]
async fn notifications_are_faster_than_regular_checks() {
    let mut watched = watched().await;
    for _ in 0..3 {
        watched.authority.issue("gw", EU, &[]);
        let renewed = timeout(PERIOD / 2, watched.renewed.recv()).await;
        assert!(renewed.expect("a notification").is_some());
    }
}
