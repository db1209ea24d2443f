//! A person does exactly what the first step says, again and again, and repairs the fleet at some time.

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use antiphon_reach::Absence;
use rand_chacha::ChaCha8Rng;
use rand_core::{Rng as _, SeedableRng as _};
use regex::regex;
use serde_json::Value;

use crate::jobs::{Site, Switch, Us};
use crate::machines::{self, machine};
use crate::puppet_nodes::{self, puppet_node};
use crate::support::Ended;

const NODES: [&str; 9] = ["a", "b", "c", "d", "e", "f", "plain", "g.far.us", "h.far.us"];
const ROUNDS: usize = 9;
const STEPS: &str = "{name: quiet, on: fleet, action: puppet.status, undo: {action: puppet.enable}}, \
    {name: roll, on: fleet, rollout: {batch: 2}, steps: [{name: change, action: shell.run, inputs: {command: x}}]}";
/// The words of which each step has one.
const MARKS: [&str; 8] = [
    "antiphon jobs retry",
    "antiphon jobs dismiss",
    "antiphon playbook ",
    "--stop-at 100%",
    "erun this command",
    "erun the original command",
    "run the playbook again",
    "Check whether the silent nodes",
];

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Fault {
    Offline,
    /// The node makes the change, and does not reply.
    Hanging,
    Disabled,
    Failing,
}

thread_local! {
    static FAULTS: RefCell<BTreeMap<&'static str, Fault>> = RefCell::default();
    /// Each attempt at the change, with its node and whether it has succeeded.
    static ATTEMPTS: RefCell<Vec<(String, bool)>> = RefCell::default();
    /// The nodes that have started the task of the current command. They ignore a repeated start.
    static STARTED: RefCell<BTreeSet<String>> = RefCell::default();
}

fn faulty_node(identity: &str, body: &Value) -> Vec<String> {
    let fault = FAULTS.with_borrow(|faults| faults.get(identity).copied());
    if fault == Some(Fault::Offline) {
        return Vec::new();
    }
    let is_broken = fault == Some(Fault::Failing);
    machines::with(identity, |machine| machine.is_broken = is_broken);
    puppet_nodes::with(identity, |node| {
        node.is_broken = is_broken;
        node.lock = if fault == Some(Fault::Disabled) { Some("maintenance") } else { None };
    });
    let action = body["action"].as_str().unwrap_or_default();
    let is_task = ["download", "run_no_wait", "task_status"].contains(&action);
    let replies = if is_task { machine(identity, body) } else { puppet_node(identity, body) };
    let is_refused = action == "runonce" && fault == Some(Fault::Disabled);
    if !["run", "runonce", "run_no_wait"].contains(&action) || is_refused {
        return replies;
    }
    if !is_task || STARTED.with_borrow_mut(|started| started.insert(identity.to_owned())) {
        ATTEMPTS.with_borrow_mut(|attempts| attempts.push((identity.to_owned(), !is_broken)));
    }
    if fault == Some(Fault::Hanging) { Vec::new() } else { replies }
}

struct World {
    site: Site,
    us: Switch,
    command: String,
    has_filter: bool,
    is_at_terminal: bool,
    /// The option with which the command continues a job without a name.
    continuation: String,
    /// The nodes that were undone or left midway.
    may_repeat: BTreeSet<String>,
    /// All commands and messages so far, for a test that fails.
    history: String,
}

impl World {
    async fn new(draw: &mut impl FnMut(usize) -> usize) -> Self {
        puppet_nodes::reset();
        ATTEMPTS.take();
        let (site, us) = Site::with_us(Us::Disconnected(0), &[]).await;
        let is_lost = draw(4) == 0;
        let share_of_failing = [0, 2, 10][draw(3)];
        let mut faults = BTreeMap::new();
        for node in NODES {
            site.start(&[(node, faulty_node)]).await;
            let other = [Fault::Offline, Fault::Hanging, Fault::Disabled].get(draw(12)).copied();
            let fault = if draw(10) < share_of_failing { Some(Fault::Failing) } else { other };
            let is_cut_off = is_lost && node.ends_with(".us");
            let fault = if is_cut_off { Some(Fault::Offline) } else { fault };
            let is_offline = fault == Some(Fault::Offline);
            site.lists
                .set(&[node], if is_offline { Absence::Disconnected } else { Absence::Silent });
            faults.extend(fault.map(|fault| (node, fault)));
        }
        us.set(if is_lost { Us::Lost } else { Us::Disconnected(0) });

        let has_filter = draw(3) == 0;
        let filter = if has_filter { " -C web" } else { "" };
        let mut command = match draw(6) {
            0 => format!("req shell run command=x --np{filter}"),
            1 => format!("req shell run command=x --np --batch {}{filter}", 1 + draw(3)),
            2 => format!("req puppet runonce --wait --np{filter}"),
            3 => format!("req puppet runonce --wait --np --batch {}{filter}", 1 + draw(3)),
            4 => format!("{} --batch {}{filter}", site.task(), 1 + draw(3)),
            _ => site.playbook(if has_filter { "{classes: [web]}" } else { "{}" }, STEPS),
        };
        if draw(3) > 0 {
            command.push_str(" --job x");
        }
        let history = format!("{faults:?}, us is lost: {is_lost}\n");
        FAULTS.set(faults);
        let (continuation, may_repeat) = Default::default();
        Self {
            site,
            us,
            command,
            has_filter,
            is_at_terminal: draw(2) == 0,
            continuation,
            may_repeat,
            history,
        }
    }

    /// Takes a failing node down, or lets an offline one return to a change that fails there too.
    fn worsen(&mut self, node: &'static str) {
        let (fault, absence) = match FAULTS.with_borrow(|faults| faults.get(node).copied()) {
            Some(Fault::Failing) => (Fault::Offline, Absence::Disconnected),
            Some(Fault::Offline) if !node.ends_with(".us") => (Fault::Failing, Absence::Silent),
            _ => return,
        };
        FAULTS.with_borrow_mut(|faults| faults.insert(node, fault));
        self.site.lists.set(&[node], absence);
        self.history.push_str(&format!("{node} is now {fault:?}.\n"));
    }

    fn repair(&mut self) {
        FAULTS.take();
        self.site.lists.set(&NODES, Absence::Silent);
        self.us.set(Us::Disconnected(0));
        self.history.push_str("The fleet is repaired.\n");
    }

    async fn run(&mut self, line: &str) -> Ended {
        STARTED.take();
        let ended = if self.is_at_terminal {
            self.site.run_on_screen(line, 24).await
        } else {
            self.site.run_with_options(line).await
        };
        self.history.push_str(&format!("$ {line}\n{}{:?}\n", ended.err, ended.result));
        ended
    }

    /// Does what a step says, except for the rerun. Returns false if it leaves nothing to do.
    async fn follow(&mut self, step: &str, is_repaired: bool) -> bool {
        let gives_up = ["jobs dismiss", "100%", "--silent"].iter().any(|it| step.contains(it));
        assert!(!gives_up, "the first step gives up: {step}\n{}", self.history);
        let Some(found) =
            regex!(r"antiphon (jobs (retry|show) (\S+)|playbook \w+ \S+)").captures(step)
        else {
            return !step.contains("run the playbook again");
        };
        if let Some(job) = found.get(3) {
            let nodes = self.site.nodes_of(job.as_str()).await;
            let midway = ["undone", "passed"].iter().flat_map(|it| nodes[it].as_array().unwrap());
            self.may_repeat.extend(midway.map(|node| node.as_str().unwrap().to_owned()));
        }
        if found.get(2).is_none_or(|verb| verb.as_str() == "retry") {
            let ended = self.run(&found[1]).await;
            assert!(ended.result.is_ok(), "{}", self.history);
        } else if is_repaired {
            // The person has checked the silent nodes.
            self.run(&format!("jobs dismiss {} --silent", &found[3])).await;
        }
        true
    }
}

/// Returns the first step, with the line below it that may have its command.
fn first_step(ended: &Ended) -> Option<String> {
    let lines: Vec<_> = ended.err.lines().collect();
    let has_mark = |line: &&str| MARKS.iter().any(|mark| line.contains(mark));
    let at = lines.iter().position(has_mark)?;
    let command = lines.get(at + 1).filter(|_| lines[at].ends_with(':'));
    Some(format!("{} {}", lines[at], command.unwrap_or(&"").trim()))
}

fn reached() -> BTreeSet<String> {
    ATTEMPTS.with_borrow(|attempts| attempts.iter().map(|(node, _)| node.clone()).collect())
}

async fn follow_first_steps(seed: u64) {
    let mut random = ChaCha8Rng::seed_from_u64(seed);
    let mut draw = |choices: usize| random.next_u32() as usize % choices;
    let mut world = World::new(&mut draw).await;
    let repair_round = 1 + draw(3);
    let has_job = world.command.ends_with("--job x");
    let (mut code, mut reached_at_stop) = (0, None);
    for round in 0..ROUNDS {
        if round == repair_round {
            world.repair();
        } else if round > 0 {
            (0..draw(4)).for_each(|_| world.worsen(NODES[draw(NODES.len())]));
        }
        let is_repaired = round >= repair_round;
        let ended = world.run(&format!("{} {}", world.command, world.continuation)).await;
        code = ended.code();
        if let Some(reached_at_stop) = reached_at_stop.as_ref().filter(|_| !is_repaired) {
            assert_eq!(&reached(), reached_at_stop, "seed {seed}: {}", world.history);
        }
        if regex!("most nodes so far|is held|has failed or was stopped").is_match(&ended.err) {
            reached_at_stop = Some(reached());
        }
        if let Some(found) = regex!(r"(?m)^\s+(--except \S+)$").captures(&ended.err) {
            world.continuation = found[1].to_owned();
        }
        let Some(step) = first_step(&ended) else { break };
        if !world.follow(&step, is_repaired).await || (!has_job && world.continuation.is_empty()) {
            break;
        }
        tokio::time::sleep(Duration::from_secs(60)).await;
    }

    let context = format!("seed {seed}: {}", world.history);
    assert!(code == 0 || !has_job, "{context}");
    for node in NODES {
        let succeeded = (node.to_owned(), true);
        let changes = ATTEMPTS.with_borrow(|all| all.iter().filter(|it| **it == succeeded).count());
        assert!(changes <= 1 || world.may_repeat.contains(node), "{node} has repeated, {context}");
        if node == "plain" && world.has_filter {
            assert_eq!(changes, 0, "{context}");
        } else if has_job {
            assert!(changes > 0, "{node} lacks the change, {context}");
        }
    }
}

#[tokio::test(start_paused = true)]
async fn first_steps_spread_no_failure_and_finish_every_job() {
    for seed in 0..150 {
        Box::pin(follow_first_steps(seed)).await;
    }
}
