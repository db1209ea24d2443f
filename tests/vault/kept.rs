//! Tests of the renewal of certificates and log-ins, and of the recovery from errors.

use std::{fs, sync::mpsc, time::Duration};

use antiphon_identity::vault::{Enrolment, Keeper, VaultConfig};
use tokio::{
    sync::watch,
    task::{self, JoinHandle},
    time::{self, timeout},
};

use crate::server::{PATIENCE, Vault, any};

fn keep(vault: &Vault, config: VaultConfig) -> (watch::Receiver<Enrolment>, JoinHandle<()>) {
    let mut keeper = Keeper::new(config, vault.files(), any).unwrap();
    let state = keeper.watch();
    let run = tokio::spawn(async move {
        keeper.first().await;
        keeper.run().await;
    });
    (state, run)
}

async fn reached(
    state: &mut watch::Receiver<Enrolment>,
    what: impl FnMut(&Enrolment) -> bool,
) -> Enrolment {
    let reached = timeout(2 * PATIENCE, state.wait_for(what)).await;
    reached.expect("in time").expect("the keeper runs").clone()
}

#[tokio::test]
async fn certificates_follow_each_other_on_one_log_in_that_is_kept_alive() {
    let vault = Vault::up().await;
    let approle = vault.approle("");
    vault.run(&["write", approle.trim_end_matches('/'), "token_ttl=9s", "token_max_ttl=1h"]);
    let mut config = vault.config();
    config.ttl = Some(Duration::from_secs(12));
    let (mut state, run) = keep(&vault, config);
    reached(&mut state, |state| state.renewals == 1).await;
    let first = vault.files().load().unwrap();
    // Each renewal comes after two thirds of 12 s, or a little earlier. The log-in lasts 9 s, so it
    // must have been renewed.
    reached(&mut state, |state| state.renewals == 4).await;
    run.abort();
    let last = vault.files().load().unwrap();
    let between = last.not_after().as_secs() - first.not_after().as_secs();
    assert!((16..=40).contains(&between), "three renewals at two thirds: {between} s");
    assert_eq!(vault.asked("auth/approle/login"), 1);
    assert!(vault.asked("auth/token/renew-self") >= 2, "{}", vault.asked("auth/token/renew-self"));
}

/// Simulates the response to a leak: the secret id and every log-in made with it are revoked while
/// a gateway runs.
#[tokio::test]
async fn a_revoked_secret_id_is_told_and_a_new_one_in_the_file_is_taken_without_a_restart() {
    let vault = Vault::up().await;
    let mut config = vault.config();
    config.ttl = Some(Duration::from_secs(6));
    let secret = config.secret_id.clone().unwrap().file;
    let (mut state, run) = keep(&vault, config);
    reached(&mut state, |state| state.renewals == 1).await;
    let revoked = format!("secret_id={}", fs::read_to_string(&secret).unwrap());
    vault.run(&["write", &vault.approle("secret-id/destroy"), &revoked]);
    vault.run(&["lease", "revoke", "-sync", "-prefix", "auth/approle/login"]);
    let met = reached(&mut state, |state| state.last_failure.is_some()).await;
    // One more renewal may have been in progress.
    let (renewals, before) = (met.renewals, vault.files().load().unwrap().fingerprint());
    let failure = met.last_failure.unwrap();
    assert_eq!(failure.kind, "login-refused", "{failure:?}");
    assert!(failure.text.contains("make a new secret id"), "{}", failure.text);

    let new = vault.run(&["write", "-f", "-field=secret_id", &vault.approle("secret-id")]);
    fs::write(secret, new).unwrap();
    let now = reached(&mut state, |state| state.renewals > renewals).await;
    assert_eq!(now.last_failure, None);
    assert_ne!(vault.files().load().unwrap().fingerprint(), before);
    run.abort();
}

/// After a restart, the unwrapped secret id is lost, but the certificate is still valid for days.
#[tokio::test]
async fn a_spent_wrapping_is_told_at_the_start_and_a_new_one_is_used_before_it_ends() {
    let vault = Vault::up().await;
    let wrapped = || {
        let path = vault.approle("secret-id");
        vault.run(&["write", "-wrap-ttl=10m", "-field=wrapping_token", "-f", &path])
    };
    let config = vault.config_with(&wrapped(), true);
    let secret = config.secret_id.clone().unwrap().file;
    let (mut state, run) = keep(&vault, config.clone());
    reached(&mut state, |state| state.renewals == 1).await;
    run.abort();
    let before = vault.files().load().unwrap().fingerprint();

    let (mut state, run) = keep(&vault, config);
    let met = reached(&mut state, |state| state.last_failure.is_some()).await;
    assert_eq!((met.renewals, met.last_failure.unwrap().kind), (0, "wrapping-spent"));
    assert_eq!(vault.files().load().unwrap().fingerprint(), before);
    fs::write(secret, wrapped()).unwrap();
    let now = reached(&mut state, |state| state.renewals == 1).await;
    assert_eq!(now.last_failure, None);
    assert_eq!(vault.asked("auth/approle/login"), 2);
    run.abort();
}

/// Simulates ten minutes: after each attempt, the test advances the clock by the pause before the
/// next.
#[tokio::test]
async fn sealed_for_ten_minutes_costs_nothing_but_alarms() {
    let vault = Vault::up().await;
    let mut config = vault.config();
    config.ttl = Some(Duration::from_secs(3600));
    let (mut state, run) = keep(&vault, config);
    reached(&mut state, |state| state.renewals == 1).await;
    let before = vault.files().load().unwrap().fingerprint();
    vault.seal();

    let held = hold_the_clock();
    time::advance(Duration::from_secs(3600)).await;
    let mut sealed = Duration::ZERO;
    let mut attempts = 0;
    while sealed < Duration::from_secs(600) {
        attempts += 1;
        let now = reached(&mut state, |state| state.failures >= attempts).await;
        let failure = now.last_failure.expect("the state contains the error");
        assert_eq!(failure.kind, "sealed");
        assert!(failure.text.contains("unseal it"), "{}", failure.text);
        assert_eq!(vault.files().load().unwrap().fingerprint(), before);
        // The longest pause after this many failures.
        let pause = Duration::from_millis(1250) * 2u32.pow((attempts - 1).min(6));
        time::advance(pause.min(Duration::from_secs(75))).await;
        sealed += pause.min(Duration::from_secs(75));
    }
    assert!((8..=30).contains(&attempts), "backoff: {attempts} attempts in ten minutes");

    vault.unseal().await;
    let mut renewed = None;
    while renewed.is_none() {
        time::advance(Duration::from_secs(75)).await;
        let change = time::timeout(Duration::MAX, state.changed()).await;
        change.unwrap().unwrap();
        let now = state.borrow_and_update().clone();
        renewed = (now.renewals == 2).then_some(now);
    }
    assert_eq!(renewed.unwrap().last_failure, None);
    assert_ne!(vault.files().load().unwrap().fingerprint(), before);
    run.abort();
    drop(held);
}

/// Stops the clock of the runtime until the test advances it. A blocking task keeps the clock from
/// running ahead while the runtime waits for sockets. Dropping the returned sender ends that task.
fn hold_the_clock() -> mpsc::Sender<()> {
    let (held, end) = mpsc::channel::<()>();
    task::spawn_blocking(move || end.recv());
    time::pause();
    held
}
