//! Tests of the parts of the harness that decide whether other tests can be trusted.

use std::{
    fs, panic,
    path::PathBuf,
    pin::pin,
    process::{Command, Output},
    sync::mpsc,
    thread,
};

use antiphon_tests::{Folder, Machine, Turn, assert_no_crash, document};
use futures_util::FutureExt;

fn shell(script: &str) -> Output {
    Command::new("sh").args(["-c", script]).output().unwrap()
}

#[test]
fn crash_is_no_empty_result() {
    for script in ["echo {}; exit 101", "echo {}; kill -KILL $$", "sh -c 'kill -KILL $$'; exit"] {
        assert!(panic::catch_unwind(|| assert_no_crash(&shell(script))).is_err(), "{script}");
    }
    assert!(panic::catch_unwind(|| document(&shell("echo refused >&2; exit 1"))).is_err());
    assert_eq!(document(&shell("echo '{\"silent\": 1}'; exit 2"))["silent"], 1);
}

#[test]
fn folder_is_kept_with_the_load_only_after_a_failure() {
    let (passed, failed) = (Folder::create(), Folder::create());
    let [removed, kept] = [passed.path(), failed.path()].map(PathBuf::from);
    fs::write(kept.join("eu-1.log"), "evidence").unwrap();

    drop(passed);
    let test = thread::spawn(move || {
        let _folder = failed;
        panic!("a planted failure");
    });

    assert!(test.join().is_err());
    assert!(!removed.exists());
    assert_eq!(fs::read_to_string(kept.join("eu-1.log")).unwrap(), "evidence");
    assert!(fs::read_to_string(kept.join("load.txt")).unwrap().starts_with("cores: "));
    fs::remove_dir_all(kept).unwrap();
}

#[test]
fn panic_in_a_log_fails_a_test_that_would_pass() {
    let folder = Folder::create();
    let kept = PathBuf::from(folder.path());
    let log = "ready\n\nthread 'tokio-runtime-worker' (7) panicked at src/link.rs:1:1:\nplanted\n";
    fs::create_dir(kept.join("eu")).unwrap();
    fs::write(kept.join("eu/eu-1.log"), log).unwrap();

    assert!(thread::spawn(move || drop(folder)).join().is_err());

    assert_eq!(fs::read_to_string(kept.join("eu/eu-1.log")).unwrap(), log);
    fs::remove_dir_all(kept).unwrap();
}

/// Returns true if another test would get this turn without waiting.
fn is_free<F: Future<Output = Turn>>(turn: impl FnOnce() -> F + Send + 'static) -> bool {
    thread::spawn(|| turn().now_or_never().is_some()).join().unwrap()
}

#[test]
fn machine_is_shared_unless_a_test_has_reserved_it() {
    static MACHINE: Machine = Machine::new();

    let shared = MACHINE.share().now_or_never().unwrap();
    assert!(is_free(|| MACHINE.share()));
    assert!(!is_free(|| MACHINE.reserve()));
    drop(shared);

    let reserved = MACHINE.reserve().now_or_never().unwrap();
    let own_fabric = MACHINE.share().now_or_never().unwrap();
    drop(reserved);
    assert!(!is_free(|| MACHINE.share()));
    drop(own_fabric);
    assert!(is_free(|| MACHINE.reserve()));
}

#[test]
fn second_fabric_does_not_queue_behind_a_reservation_that_waits_for_the_first() {
    static MACHINE: Machine = Machine::new();
    let first = MACHINE.share().now_or_never().unwrap();
    let ((queued, is_queued), (ended, has_ended)) = (mpsc::channel(), mpsc::channel());
    let load = thread::spawn(move || {
        let mut reservation = pin!(MACHINE.reserve());
        queued.send(reservation.as_mut().now_or_never().is_none()).unwrap();
        has_ended.recv().unwrap();
        reservation.now_or_never().is_some()
    });
    assert!(is_queued.recv().unwrap());

    let second = MACHINE.share().now_or_never().expect("the test keeps its turn");

    assert!(!is_free(|| MACHINE.share()), "later tests wait behind the reservation");
    drop((first, second));
    ended.send(()).unwrap();
    assert!(load.join().unwrap());
}

#[test]
#[should_panic(expected = "before the first fabric")]
fn late_reservation_fails_instead_of_waiting_for_itself() {
    static MACHINE: Machine = Machine::new();
    let _fabric = MACHINE.share().now_or_never().unwrap();
    drop(MACHINE.reserve().now_or_never());
}
