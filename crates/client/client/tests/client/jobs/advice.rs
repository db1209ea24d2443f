//! Each step that an unfinished job prints is followed. No step makes a node repeat an action, or leaves a
//! node out, unless its text says so, and the steps lead to a finished job.

use std::collections::BTreeSet;

use serde_json::Value;

use super::undone::{ROLLOUT, STEPS};
use super::{Site, Switch, Us, assert_ends};
use crate::machines::{self, changes};

const NODES: [&str; 4] = ["a", "b", "c", "d.far.us"];
const REQUEST: &str = "req puppet disable --job x";
/// The keys of `jobs show -j`. An undone node is also listed as failed, so that key comes first.
const STATES: [&str; 6] = ["undone", "failed", "passed", "silent", "running", "missed"];
const WORDS_FOR_REPEATING: [&str; 2] = ["again", "repeat"];
const WORDS_FOR_LEAVING_OUT: [&str; 2] = ["without", "leave"];

/// A state in which a job can stop.
#[derive(Clone, Copy, Debug)]
enum Stop {
    Failed,
    FailedTask,
    Silent,
    SilentAndRunning,
    Running,
    Missed,
    MayNotMatch,
    RegionLost,
    SiteAway,
    RegionRemoved,
    AtLimit,
    TooManyFailures,
    Held,
    Passed,
    Undone,
    UndoneByLocalStep,
    UndoneBySilentNode,
}

struct Stopped {
    site: Site,
    us: Switch,
    line: String,
    messages: String,
    /// The nodes for which a step has announced a repetition that has not happened yet.
    may_repeat: BTreeSet<&'static str>,
}

impl Stopped {
    async fn new(stop: Stop) -> Self {
        let (site, us) = Site::of_machines(&NODES).await;
        let break_b = || machines::with("b", |machine| machine.is_broken = true);
        let mute_b = |after| machines::with("b", |machine| machine.answers_left = Some(after));
        let keep_c_busy = || machines::with("c", |machine| machine.is_busy = true);
        let task = site.task() + " --job x --timeout 200";
        let playbook = |steps: &str| site.playbook("{}", steps) + " --job x";
        let set_us = |state| {
            site.set_power("d.far.us", false);
            site.lists.forget("d.far.us");
            us.set(state);
        };
        match stop {
            Stop::Failed | Stop::FailedTask | Stop::TooManyFailures => break_b(),
            Stop::Held | Stop::Passed | Stop::Undone => break_b(),
            Stop::Silent => mute_b(1),
            Stop::UndoneBySilentNode => mute_b(2),
            Stop::SilentAndRunning => {
                // The node has started the task, but has not confirmed that.
                mute_b(2);
                machines::with("b", |machine| machine.changes = 1);
                keep_c_busy();
            }
            Stop::Running => keep_c_busy(),
            Stop::Missed | Stop::MayNotMatch => site.set_power("b", false),
            Stop::RegionLost | Stop::RegionRemoved => set_us(Us::Lost),
            Stop::SiteAway => set_us(Us::Away),
            Stop::AtLimit | Stop::UndoneByLocalStep => {}
        }
        let line = match stop {
            Stop::Failed | Stop::Silent | Stop::Missed => REQUEST.to_owned(),
            Stop::RegionLost | Stop::SiteAway | Stop::RegionRemoved => REQUEST.to_owned(),
            Stop::FailedTask | Stop::SilentAndRunning | Stop::Running => task,
            Stop::MayNotMatch => format!("{REQUEST} -C old"),
            Stop::AtLimit => format!("{REQUEST} --limit 2"),
            Stop::TooManyFailures => format!("{REQUEST} --batch 1 --stop-at 0"),
            Stop::Held => playbook(ROLLOUT),
            Stop::Passed => {
                playbook(&format!("{ROLLOUT}, {{name: last, on: fleet, action: puppet.status}}"))
            }
            Stop::Undone | Stop::UndoneBySilentNode => playbook(STEPS),
            Stop::UndoneByLocalStep => {
                let check = "{name: check, command: [/bin/sh, -c, test -e repaired]}, {name: roll";
                playbook(&STEPS.replace("{name: roll", check))
            }
        };
        let mut ended = site.run(&line, &[]).await;
        if matches!(stop, Stop::RegionRemoved) {
            us.set(Us::Removed);
            ended = site.run(&line, &[]).await;
        }
        assert!(ended.err.contains("Job x is not finished"), "{stop:?}: {ended:#?}");
        let messages = with_details(&site, ended.err).await;
        Self { site, us, line, messages, may_repeat: BTreeSet::new() }
    }

    /// Repairs the fleet, and lets the requests of earlier runs expire.
    async fn repair(&mut self) {
        self.us.set(Us::Disconnected(0));
        for node in NODES {
            self.site.set_power(node, true);
            machines::with(node, |machine| (machine.is_broken, machine.is_busy) = (false, false));
        }
        self.site.write("repaired", "");
        if self.messages.contains("To continue, raise the limit or remove it") {
            self.line = self.line.replace(" --limit 2", "");
        }
        self.site.set_stored_time("x", "requests_expire_ms", |_| 0).await;
    }

    /// Returns the number of requests that may have changed each node.
    fn actions(&self) -> [usize; NODES.len()] {
        let acted = self.site.acted();
        NODES.map(|node| changes([node])[0] + acted.iter().filter(|name| *name == node).count())
    }

    /// Follows a step, which may be empty, and repeats the job's command. Returns its exit code.
    async fn follow(&mut self, step: &str) -> u8 {
        let (before, mut actions) = (self.site.nodes_of("x").await, self.actions());
        let mut step = step.to_owned();
        if step.ends_with(" NODE") {
            step = step.replace("NODE", before["missed"][0].as_str().unwrap());
        }
        if let Some((_, command)) = step.split_once(": antiphon ") {
            let ended = self.site.run(command, &[]).await;
            assert!(ended.result.is_ok(), "{step}: {ended:#?}");
            // The request that undoes a step does not repeat it.
            if command.starts_with("playbook undo") {
                actions = self.actions();
            }
        }
        let ended = self.site.run(&self.line, &[]).await;

        let after = self.site.nodes_of("x").await;
        for ((node, earlier), now) in NODES.into_iter().zip(actions).zip(self.actions()) {
            let says = |words: &[&str]| {
                words.iter().any(|word| step.contains(word)) && mentions(&step, node, &before)
            };
            let has_repeated = earlier > 0 && now > earlier;
            self.may_repeat.extend(says(&WORDS_FOR_REPEATING).then_some(node));
            assert!(!has_repeated || self.may_repeat.remove(node), "{node} has repeated: {step}");
            let was_dropped = has(&after, "left_out", node) && !has(&before, "left_out", node);
            assert!(!was_dropped || says(&WORDS_FOR_LEAVING_OUT), "{node} is left out: {step}");
        }
        let code = ended.code();
        self.messages = with_details(&self.site, ended.err).await;
        code
    }
}

/// Adds the steps that a run leaves to `jobs show`.
async fn with_details(site: &Site, mut messages: String) -> String {
    for line in site.jobs("show x").await.out.lines() {
        if line.contains(": antiphon ") && !messages.contains(line) {
            messages.push_str(&format!("  {line}\n"));
        }
    }
    messages
}

fn has(nodes: &Value, state: &str, node: &str) -> bool {
    nodes[state].as_array().unwrap().iter().any(|name| name == node)
}

/// Returns true if a step names a node, its region or its state.
fn mentions(step: &str, node: &str, nodes: &Value) -> bool {
    let state = STATES.into_iter().find(|state| has(nodes, state, node));
    if step.contains(" --region ") {
        node.ends_with(".far.us")
    } else if NODES.iter().any(|name| step.ends_with(&format!(" {name}"))) {
        step.ends_with(&format!(" {node}"))
    } else {
        let is_unfinished =
            matches!(state, Some("passed" | "undone")) && step.contains("unfinished");
        let is_midway = state == Some("passed") && step.contains("left midway");
        is_unfinished || is_midway || state.is_some_and(|state| step.contains(state))
    }
}

/// Returns the lines that end with a command.
fn steps(messages: &str) -> Vec<String> {
    let lines = messages.lines().skip_while(|line| !line.starts_with("Job x is not finished"));
    lines.filter(|line| line.contains(": antiphon ")).map(str::to_owned).collect()
}

async fn follow_each_step(stop: Stop) {
    let count = steps(&Stopped::new(stop).await.messages).len();
    assert!(count > 1, "{stop:?}");
    for index in 0..count {
        let mut job = Stopped::new(stop).await;
        let mut step = steps(&job.messages).remove(index);
        let mut followed = Vec::new();
        loop {
            job.repair().await;
            if job.follow(&step).await == 0 {
                break;
            }
            followed.push(step);
            assert!(followed.len() < 5, "{stop:?}: {followed:#?} do not help: {}", job.messages);
            let mut next = steps(&job.messages).into_iter();
            let changes_job =
                |step: &String| step.contains("jobs retry") || step.contains("jobs dismiss");
            step = next.find(changes_job).unwrap_or_default();
        }
        let nodes = job.site.nodes_of("x").await;
        for node in NODES {
            let is_excused = has(&nodes, "left_out", node)
                || (node.ends_with(".far.us") && step.contains("--region us"));
            let is_served = has(&nodes, "done", node) && changes([node]) != [0];
            assert!(is_served || is_excused, "{stop:?}, {step}: {node}: {nodes}");
        }
    }
}

#[tokio::test(start_paused = true)]
async fn steps_for_asked_nodes_do_what_they_say() {
    use Stop::{Failed, FailedTask, Running, Silent, SilentAndRunning, TooManyFailures};
    for stop in [Failed, FailedTask, Silent, SilentAndRunning, Running, TooManyFailures] {
        Box::pin(follow_each_step(stop)).await;
    }
}

#[tokio::test(start_paused = true)]
async fn steps_for_missed_nodes_and_regions_do_what_they_say() {
    use Stop::{AtLimit, MayNotMatch, Missed, RegionLost, RegionRemoved, SiteAway};
    for stop in [Missed, MayNotMatch, RegionLost, SiteAway, RegionRemoved, AtLimit] {
        Box::pin(follow_each_step(stop)).await;
    }
}

#[tokio::test(start_paused = true)]
async fn steps_for_a_failed_playbook_do_what_they_say() {
    use Stop::{Held, Passed, Undone, UndoneByLocalStep, UndoneBySilentNode};
    for stop in [Held, Passed, Undone, UndoneByLocalStep, UndoneBySilentNode] {
        Box::pin(follow_each_step(stop)).await;
    }
}

#[tokio::test(start_paused = true)]
async fn unfinished_job_has_a_short_screen_and_leaves_dismissals_to_its_details() {
    let (site, us) = Site::of_machines(&["a", "b"]).await;
    us.set(Us::Lost);
    site.set_power("b", false);

    let ended = site.run(REQUEST, &[]).await;

    assert_ends(&ended, 2, "Job x is not finished: 1 done in eu; left: 1 missed, us not reached");
    assert!(ended.out.lines().count() + ended.err.lines().count() <= 8, "{ended:#?}");
    assert!(ended.err.ends_with("finish without it: antiphon jobs show x\n"), "{ended:#?}");
    let details = site.jobs("show x").await.out;
    assert!(details.contains("dismiss x --region us") && details.contains("dismiss x NODE"));
    assert!(details.contains("dismiss x --missed"), "{details}");
}

#[tokio::test(start_paused = true)]
async fn result_names_only_the_regions_that_have_done_nodes() {
    let (site, _) = Site::of_machines(&["a", "d.far.us"]).await;
    site.set_power("d.far.us", false);
    assert_ends(&site.run(REQUEST, &[]).await, 1, ": 1 done in eu; left: ");

    site.set_power("d.far.us", true);
    let last = site.run(REQUEST, &[]).await;

    assert_ends(&last, 0, ": 2 done in eu, us\n");
    assert!(!last.err.contains("leaves out"), "{last:#?}");
}

#[tokio::test(start_paused = true)]
async fn file_of_an_expired_job_does_not_hide_a_failed_node() {
    let (site, _) = Site::of_machines(&NODES).await;
    machines::with("b", |machine| machine.is_broken = true);
    site.set_power("c", false);
    site.run(&format!("{REQUEST} --expires 0s"), &[]).await;
    site.set_power("c", true);
    let (line, file) = ("req puppet disable --strict", site.file_of("x").await);

    assert_ends(&site.run(line, &[&file]).await, 2, "again: antiphon jobs retry x\n");
    assert_eq!(changes(NODES), [1; 4]);

    machines::with("b", |machine| machine.is_broken = false);
    assert_ends(&site.jobs("retry x").await, 0, &format!("with: --except {file} --strict\n"));
    assert_eq!((site.run(line, &[&file]).await.code(), changes(NODES)), (0, [1, 2, 1, 1]));
}

#[tokio::test(start_paused = true)]
async fn missing_regions_are_offered_only_if_that_lets_the_job_change_nodes() {
    const OPTION: &str = "--allow-missing-regions us";
    let (site, us) = Site::of_machines(&["a", "b"]).await;
    us.set(Us::Lost);
    let playbook = site.playbook("{}", ROLLOUT) + " --job y";

    assert!(!site.run(REQUEST, &[]).await.err.contains(OPTION));
    assert_ends(&site.run(&playbook, &[]).await, 2, OPTION);
    site.set_power("b", false);
    assert_eq!(site.run(&format!("{playbook} {OPTION}"), &[]).await.code(), 1);
    let waiting = site.run(&playbook, &[]).await;
    assert!(waiting.code() == 2 && !waiting.err.contains(OPTION), "{waiting:#?}");
    site.set_power("b", true);
    assert_ends(&site.run(&playbook, &[]).await, 2, OPTION);
}
