//! Two commands at once with one `--job`, which are killed at random points while nodes return.

mod decisions;
mod first_steps;
mod table;

use std::future::poll_fn;
use std::task::Poll;
use std::time::Duration;

use antiphon_reach::Absence;
use rand_chacha::ChaCha8Rng;
use rand_core::{Rng as _, SeedableRng as _};
use tokio::time::sleep;

use super::{Site, Us};

const SEEDS: u64 = 30;
const ROUNDS: usize = 12;
const LINE: &str = "req puppet disable --job freeze --batch 1 -C web";
const LOCAL: [&str; 2] = ["a", "b"];
const FAR: [&str; 3] = ["c.far.us", "d.far.us", "e.far.us"];

/// The point at which a command is killed.
#[derive(Clone, Copy)]
enum Kill {
    /// It has been woken so many times. That point varies between runs, because `select!` is not seeded.
    AfterWakes(usize),
    /// A node has acted, and the command has not read its reply.
    BeforeReply,
    Never,
}

/// Runs the command after a delay. Returns its exit code, unless it is killed.
async fn run_or_kill(site: &Site, line: &str, delay: Duration, kill: Kill) -> Option<u8> {
    sleep(delay).await;
    let acted = site.acted();
    let mut wakes = 0;
    let mut command = Box::pin(site.run(line, &[]));
    poll_fn(|context| {
        let is_due = match kill {
            Kill::AfterWakes(limit) => wakes == limit,
            Kill::BeforeReply => site.acted() != acted,
            Kill::Never => false,
        };
        if is_due {
            return Poll::Ready(None);
        }
        wakes += 1;
        command.as_mut().poll(context).map(|ended| Some(ended.code()))
    })
    .await
}

/// Returns true if the job was finished.
async fn run_world(seed: u64) -> bool {
    let mut random = ChaCha8Rng::seed_from_u64(seed);
    let (site, us) = Site::listed(&LOCAL).await;
    us.set(Us::Lost);
    let mut down = FAR.to_vec();
    down.insert(random.next_u32() as usize % 4, "plain.far.us");
    site.lists.set(&down, Absence::Disconnected);
    if seed.is_multiple_of(3) {
        site.lists.refuse_names("us");
    }
    for _ in 0..ROUNDS {
        if random.next_u32() % 3 > 0
            && let Some(node) = down.pop()
        {
            site.connect(&[node]).await;
            us.set(Us::Disconnected(0));
        }
        let [first, second] = [(); 2].map(|()| {
            let delay = Duration::from_secs(u64::from(random.next_u32() % 3));
            run_or_kill(&site, LINE, delay, Kill::AfterWakes(random.next_u32() as usize % 60))
        });
        let codes = <[_; 2]>::from(tokio::join!(first, second));
        // The last message of a killed command may be on its way.
        sleep(Duration::from_secs(1)).await;

        let acted = site.acted();
        assert!(acted.windows(2).all(|pair| pair[0] != pair[1]), "seed {seed}: {acted:?}");
        assert!(codes.iter().flatten().all(|code| *code <= 2), "seed {seed}: {codes:?}");
        if codes.contains(&Some(0)) {
            assert_eq!(acted, [&LOCAL[..], &FAR].concat(), "seed {seed}");
            return true;
        }
    }
    false
}

#[tokio::test(start_paused = true)]
async fn killed_commands_act_once_and_claim_no_false_finish() {
    let mut finished = 0;
    for seed in 0..SEEDS {
        finished += u64::from(run_world(seed).await);
    }
    assert!(finished >= 3, "{finished} of {SEEDS} jobs were finished");
}

/// Random kills seldom hit this point, so it is tried for each node.
#[tokio::test(start_paused = true)]
async fn kill_before_a_reply_leaves_the_job_unfinished_and_repeats_no_action() {
    let nodes = [&LOCAL[..], &FAR].concat();
    for kills in 1..=nodes.len() {
        let (site, _) = Site::listed(&nodes).await;
        for _ in 0..kills {
            assert_eq!(run_or_kill(&site, LINE, Duration::ZERO, Kill::BeforeReply).await, None);
        }
        assert_eq!(site.acted().len(), kills);

        let ended = site.run(LINE, &[]).await;
        assert_ne!(ended.code(), 0);
        assert!(ended.err.contains(&format!("{kills} silent")), "{}", ended.err);
        assert_eq!(site.acted(), nodes);
    }
}
