//! A token that expires while a command runs.

use std::fs;
use std::path::PathBuf;
use std::time::Duration;

use antiphon_broker::MemoryBroker;
use antiphon_client::Client;
use antiphon_client::run::playbook::{Event, News, Question, Run, Watcher};

use super::*;
use crate::playbook::Stage;
use crate::puppet_nodes::{self, with};
use crate::support::Ended;

const NODES: [&str; 2] = ["eu1", "eu2"];
const REASON: &str = "token is expired";

/// A user of an AAA service that refuses the first token as soon as a node is at work.
struct User {
    config: Config,
    broker: MemoryBroker,
    log: Log,
    home: tempfile::TempDir,
}

/// A watcher that accepts warnings.
struct Unwatched;

impl Watcher for Unwatched {
    fn tell(&mut self, _: Duration, _: &News) {}
    fn show(&mut self, _: &Run) {}
    fn warn(&mut self, _: &str) {}
    fn ask(&mut self, _: &Question) -> Option<tokio::sync::oneshot::Receiver<String>> {
        None
    }
}

fn first_token() -> String {
    fs::read_to_string(vectors().join("keys/v2-alice.jwt")).unwrap().trim().to_owned()
}

/// Returns a token with the same claims. The client does not verify its signature.
fn second_token() -> String {
    format!("{}.{}", first_token().rsplit_once('.').unwrap().0, "A".repeat(86))
}

fn sign_until_expired(asked: &Value) -> Value {
    if asked["token"] == first_token() && runs(NODES) != [0, 0] {
        return json!({"error": REASON});
    }
    let secure = json!({"protocol": "io.choria.protocol.v2.secure_request", "request": asked["request"],
        "signature": "cw==", "caller": "theirs", "signer": "the delegator"});
    json!({"secure_request": BASE64.encode(secure.to_string().as_bytes())})
}

impl User {
    fn with_service(url: String) -> Self {
        let home = tempfile::tempdir().unwrap();
        let [token, seed] = ["token", "seed"].map(|name| home.path().join(name));
        fs::write(&token, first_token()).unwrap();
        fs::copy(vectors().join("keys/v2-alice.seed"), &seed).unwrap();
        let mut config = remote(url, config_v2());
        config.security = Security::V2 { token: token.clone(), seed: seed.clone() };
        let signer = config.remote_signer.as_mut().unwrap();
        (signer.token, signer.seed) = (token, Some(seed));
        Self { config, broker: memory(), log: Log::default(), home }
    }

    async fn with_nodes() -> Self {
        puppet_nodes::reset();
        let user = Self::with_service(service(sign_until_expired).await.0);
        for name in NODES {
            with(name, |node| node.run_time = Duration::from_secs(3600));
            node(user.broker.connect(name), name, puppet_node, &user.log).await;
        }
        fs::write(user.file("nodes"), NODES.join("\n")).unwrap();
        fs::write(user.file("client.conf"), "").unwrap();
        user
    }

    fn file(&self, name: &str) -> PathBuf {
        self.home.path().join(name)
    }

    fn log_in(&self) {
        fs::write(self.file("token"), second_token()).unwrap();
    }

    async fn client(&self) -> Client {
        let config = Config { origin: self.file("client.conf"), ..self.config.clone() };
        client(config, self.broker.connect("alice"), &Default::default()).await
    }

    async fn roll_out(&self, options: &str) -> Ended {
        self.request(&format!("shell start command=x --wait {options}")).await
    }

    async fn request(&self, arguments: &str) -> Ended {
        let line = format!("req {arguments} --nodes {}", self.file("nodes").display());
        let home = ("HOME".to_owned(), self.home.path().display().to_string());
        let environment = Environment::new([home], self.home.path().to_owned());
        crate::grouping::run_in(&mut self.client().await, &line, environment).await
    }
}

fn end_all_work() {
    NODES.iter().for_each(|name| with(name, |node| node.run_time = Duration::ZERO));
}

/// Returns a user whose list has more nodes than one group behind a gateway that announces no limits, and
/// their names.
async fn user_with_two_groups() -> (User, Vec<&'static str>) {
    let user = User::with_nodes().await;
    crate::evidence::gateway(&user.broker, "eu-1", |answer, _| {
        answer.regions.remove("ap");
        (answer.carried, answer.limits) = (u64::MAX, None);
    })
    .await;
    let mut names = NODES.to_vec();
    for number in 0..110 {
        let name: &'static str = format!("n{number}.far.us").leak();
        node(user.broker.connect(name), name, puppet_node, &user.log).await;
        names.push(name);
    }
    fs::write(user.file("nodes"), names.join("\n")).unwrap();
    (user, names)
}

#[tokio::test]
async fn nodes_of_a_group_that_is_not_sent_are_not_listed_as_silent() {
    let (user, names) = user_with_two_groups().await;

    let ended = user.request("shell start command=x").await;

    let unsent = names.iter().filter(|name| runs([**name]) == [0]).count();
    assert!(ended.out.contains(&format!("\nNot sent to: {unsent}\n")), "{}", ended.out);
    assert!(!ended.out.contains("No Responses"), "{}", ended.out);
    assert_eq!(ended.code(), 2);
}

#[tokio::test]
async fn replies_of_earlier_groups_are_kept_if_a_later_one_cannot_be_signed() {
    let (user, names) = user_with_two_groups().await;

    let ended = user.request("shell start command=x -j").await;

    let started = names.iter().filter(|name| runs([**name]) == [1]).count();
    assert_eq!(started, 100, "{}", ended.err);
    assert_eq!(ended.json()["replies"].as_array().unwrap().len(), started);
    assert!(ended.code() == 2 && ended.err.contains(REASON), "{}", ended.err);
}

#[tokio::test]
async fn each_signature_uses_the_current_token_and_seed() {
    let (url, mut asked) = service(sign_v2).await;
    let user = User::with_service(url);
    let signer = Signer::new(&user.config).unwrap();
    user.log_in();
    fs::copy(vectors().join("keys/v2-n4.seed"), user.file("seed")).unwrap();

    let secure: Value = serde_json::from_slice(&signer.secure(b"r").await.unwrap()).unwrap();

    let asked = asked.recv().await.unwrap();
    assert_eq!([&asked["token"], &secure["caller"]], [&json!(second_token()); 2]);
    let signature = HEXLOWER.decode(asked["signature"].as_str().unwrap().as_bytes()).unwrap();
    assert!(Seed::from_file(&user.file("seed")).unwrap().public().verify(b"r", &signature));
}

#[tokio::test]
async fn token_of_another_caller_does_not_continue_a_command() {
    let user = User::with_service(service(sign_v2).await.0);
    let signer = Signer::new(&user.config).unwrap();
    let token = first_token();
    let claims = token.split('.').nth(1).unwrap();
    let encoding = data_encoding::BASE64URL_NOPAD;
    let text = String::from_utf8(encoding.decode(claims.as_bytes()).unwrap()).unwrap();
    let of_bob = encoding.encode(text.replace("alice", "bob").as_bytes());
    fs::write(user.file("token"), token.replace(claims, &of_bob)).unwrap();

    let error = signer.secure(b"r").await.unwrap_err();

    assert!(error.to_string().contains("now belongs to"), "{error}");
}

#[tokio::test]
async fn proxy_without_its_service_is_no_refusal() {
    let sign = async |answer: fn(&Value) -> Value| {
        let user = User::with_service(service(answer).await.0);
        Signer::new(&user.config).unwrap().secure(b"r").await.unwrap_err()
    };

    let down = sign(|_| json!({"status": "503 Service Unavailable"})).await;
    let expired = sign(|_| json!({"status": "401 Unauthorized", "error": REASON})).await;

    assert!(matches!(down, SignError::Unreachable { .. }), "{down}");
    assert!(matches!(&expired, SignError::Refused { detail, .. } if detail.ends_with(REASON)));
}

#[tokio::test]
async fn refused_poll_ends_the_rollout_and_the_printed_option_finishes_it() {
    for (batch, slots) in [("--batch 1", 1), ("--batch 2", 2)] {
        let user = User::with_nodes().await;

        let refused = user.roll_out(batch).await;

        assert_eq!(refused.code(), 2, "{refused:?}");
        assert!((1..=slots).contains(&runs(NODES).iter().sum::<usize>()), "{refused:?}");
        assert!(one_line(refused.result.as_ref().unwrap_err()).contains(REASON), "{refused:?}");
        assert!(!refused.err.contains("rebooting"), "{refused:?}");

        user.log_in();
        end_all_work();
        let option = refused.err.lines().find(|line| line.starts_with("  --except ")).unwrap();
        let finished = user.roll_out(&format!("{batch} {option}")).await;

        assert_eq!((finished.code(), runs(NODES)), (0, [1, 1]), "{finished:?}");
    }
}

#[tokio::test]
async fn printed_option_finishes_a_refused_rollout_within_its_limit() {
    for (options, expected) in [("--limit 1", [1, 0]), ("--limit 2 --batch 1", [1, 1])] {
        let user = User::with_nodes().await;
        let refused = user.roll_out(options).await;
        assert_eq!((refused.code(), runs(NODES)), (2, [1, 0]), "{refused:?}");
        user.log_in();
        end_all_work();

        let option = refused.err.lines().find(|line| line.starts_with("  --job "));
        let finished = user.roll_out(&format!("{options} {}", option.expect(&refused.err))).await;

        assert_eq!((finished.code(), runs(NODES)), (0, expected), "{finished:?}");
    }
}

#[tokio::test]
async fn deleted_token_ends_the_rollout_like_a_refusal() {
    let user = User::with_nodes().await;
    user.log_in();
    let rollout = tokio::time::timeout(Duration::from_secs(120), user.roll_out("--batch 1"));
    let start = std::time::Instant::now();

    let (ended, ()) = tokio::join!(rollout, async {
        while runs(NODES) == [0, 0] {
            assert!(start.elapsed() < Duration::from_secs(120), "no node is started");
            tokio::time::sleep(Duration::from_millis(20)).await;
        }
        fs::remove_file(user.file("token")).unwrap();
    });

    let ended = ended.expect("the rollout stops waiting");
    assert_eq!(runs(NODES), [1, 0]);
    assert!(one_line(ended.result.as_ref().unwrap_err()).contains("cannot sign"), "{ended:?}");
    assert!(ended.err.contains("  --except ") && !ended.err.contains("rebooting"), "{ended:?}");
}

#[tokio::test]
async fn running_node_keeps_its_slot_after_a_refusal() {
    let user = User::with_nodes().await;
    let options = "--batch 1 --job deploy";
    assert!(user.roll_out(options).await.err.contains("Rerun this command"));
    user.log_in();
    let requests = || user.log.lock().unwrap().len();
    let before = requests();
    let start = std::time::Instant::now();

    let (finished, ()) = tokio::join!(user.roll_out(options), async {
        while requests() < before + 3 {
            assert!(start.elapsed() < Duration::from_secs(120), "the rerun does not poll");
            tokio::time::sleep(Duration::from_millis(20)).await;
        }
        assert_eq!(runs(NODES), [1, 0]);
        end_all_work();
    });

    assert_eq!((finished.code(), runs(NODES)), (0, [1, 1]), "{finished:?}");
}

#[tokio::test]
async fn refusal_interrupts_a_playbook_and_resume_sends_what_is_left() {
    let start = |name: &str, follow: bool| {
        format!(
            "{{name: {name}, on: fleet, action: shell.start, inputs: {{command: x}}, follow: {follow}}}"
        )
    };
    for (case, steps, expected_runs) in [
        ("refused poll", start("first", true), [1, 1]),
        ("refused undo", start("first", false), [1, 1]),
        ("refused start", format!("{}, {}", start("first", false), start("second", true)), [2, 2]),
    ] {
        let user = User::with_nodes().await;
        let disable =
            "{name: lock, on: fleet, action: puppet.disable, undo: {action: puppet.enable}}";
        let text = format!(
            "playbook: 1\nname: update\nnodes: {{fleet: {{agents: [shell]}}}}\nsteps: [{disable}, {steps}]\n"
        );
        let stage = Stage::with(&text, &NODES, "fleet", &[]);
        let (mut driver, _) = stage.take();

        let error = driver.drive(&mut user.client().await, &mut Unwatched, [Event::Started]).await;

        assert!(one_line(&error.unwrap_err()).contains(REASON), "{case}");
        drop(driver);
        user.log_in();
        end_all_work();

        let (mut driver, taken) = stage.take();
        let resumed = Event::Resumed { published: taken.published, decision: None };
        let outcome =
            driver.drive(&mut user.client().await, &mut Unwatched, [resumed]).await.unwrap();

        assert_eq!((outcome.error, runs(NODES)), (None, expected_runs), "{case}");
        let log = user.log.lock().unwrap();
        let is_undo = |message: &[u8]| String::from_utf8_lossy(message).contains(r#""enable""#);
        assert_eq!(log.iter().filter(|(_, it)| is_undo(&it.message)).count(), 2, "{case}");
    }
}
