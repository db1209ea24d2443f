//! Simulated runs of a playbook, to test whether it stops when it should.
//!
//! They use the state machine of real runs and produce the same kind of journal. Only the nodes are
//! simulated.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
    time::Duration,
};

use crate::{
    Action, Answer, Asked, Decision, Event, HERE, Name, News, Outcome, Playbook, Purpose, Request,
    Run, Setup, Step, Steps, Work, journal::Record,
};

/// The faults of the simulated nodes.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Trouble {
    /// The share of nodes that fail, from 0 to 1.
    pub fail: f64,
    /// The share of nodes that fail in single regions, instead of [`fail`](Self::fail).
    pub fail_in: BTreeMap<Name, f64>,
    /// The step at which the nodes fail, in every attempt. `None` means that each fails at a random
    /// step.
    pub fail_at: Option<String>,
    /// The response times of regions. Regions without an entry always answer within [`ANSWER`].
    pub reach: BTreeMap<Name, Reach>,
    /// The times at which the process that runs the playbook crashes. It is resumed at once, but the
    /// answers that were on their way are lost.
    pub crashes: BTreeSet<Duration>,
    /// The seed for random choices. The same seed leads to the same run.
    pub seed: u64,
}

/// The response time of a region, from each of these times on. `None` means that it is unreachable.
pub type Reach = BTreeMap<Duration, Option<Duration>>;

/// A playbook with its nodes, ready for simulated runs.
#[derive(Clone, Debug)]
pub struct Trial {
    playbook: Playbook,
    setup: Setup,
    /// The steps that ask each node in a run without faults.
    steps: BTreeMap<Name, Vec<Name>>,
}

/// The result of a simulated run.
#[derive(Clone, Debug)]
pub struct Simulated {
    /// The journal, in the format of real runs.
    pub records: Vec<Record>,
    /// The progress messages, with their times.
    pub news: Vec<(Duration, News)>,
    /// The nodes that the steps of a rollout asked. For a playbook without a rollout, all nodes
    /// that were asked.
    pub reached: BTreeSet<Name>,
    /// The simulated duration.
    pub took: Duration,
    /// The outcome.
    pub outcome: Outcome,
}

/// The default response time of a node.
pub const ANSWER: Duration = Duration::from_millis(100);
/// The longest outage that a running task survives. The client repeatedly asks for the result of a
/// task, and gives up after this time without an answer.
const TASK_PATIENCE: Duration = Duration::from_secs(30);
/// The event after a crash. Steps that may have been executed are not repeated, unless their
/// `after_crash` is `again`.
const RESUMED: Event = Event::Resumed { published: true, decision: Some(Decision::Skip) };

impl Trial {
    /// Prepares a playbook. Its expectations are removed, so that they accept every node that
    /// works.
    pub fn new(playbook: &Playbook, setup: Setup) -> Self {
        let playbook = without_expectations(playbook);
        let mut trial = Self { playbook, setup, steps: BTreeMap::new() };
        for record in trial.run(&Trouble::default()).records {
            let Record::Asked(asked) = record else { continue };
            if asked.purpose == Purpose::Undo {
                continue;
            }
            let step: Name = asked.step.into();
            // Programs do not fail for single nodes, so `on_behalf_of` does not count here.
            for node in asked.nodes {
                trial.steps.entry(node).or_default().push(step.clone());
            }
        }
        trial
    }

    /// Returns the playbook without its expectations. The journals of simulated runs belong to it.
    pub fn playbook(&self) -> &Playbook {
        &self.playbook
    }

    /// Runs the playbook in virtual time. Programs and webhooks are not executed and count as
    /// successful, unless `fail_at` names their step. Questions to the user are answered with yes.
    pub fn run(&self, trouble: &Trouble) -> Simulated {
        let mut run = Run::new(self.playbook.clone(), self.setup.clone());
        let (mut records, mut news, mut reached) = (Vec::new(), Vec::new(), BTreeSet::new());
        // The names of the steps in a rollout start with the name of the rollout.
        let mut rollout = if self.playbook.has_rollout() { None } else { Some(String::new()) };
        let mut agenda = Agenda { crashes: trouble.crashes.clone(), ..Agenda::default() };
        agenda.plan(Duration::ZERO, Event::Started);
        let mut now = Duration::ZERO;
        while !run.is_done() {
            let Some((at, event)) = agenda.next(run.next_deadline()) else { break };
            now = now.max(at);
            records.push(Record::Event { at: now, event: event.clone() });
            for action in run.handle(event, now) {
                match action {
                    Action::Ask(asked) => {
                        self.answer(&asked, trouble, now, &mut agenda);
                        let inside = |name: &String| asked.step.starts_with(name.as_str());
                        if asked.purpose == Purpose::Do && rollout.as_ref().is_some_and(inside) {
                            reached.extend(asked.nodes.iter().chain(&asked.on_behalf_of).cloned());
                        }
                        records.push(Record::Asked(asked));
                    }
                    Action::Confirm { ask, .. } => {
                        agenda.plan(now, Event::Confirmed { ask, go_on: true });
                    }
                    // `RESUMED` contains the decision already.
                    Action::Doubt { .. } | Action::Done(_) => {}
                    Action::Tell(item) => {
                        if let News::Wave { step, .. } = &item {
                            rollout = Some(format!("{step} / "));
                        }
                        news.push((now, item));
                    }
                }
            }
        }
        reached.remove(HERE);
        Simulated { records, news, reached, took: now, outcome: run.outcome() }
    }

    /// Plans the answers to a request.
    fn answer(&self, asked: &Asked, trouble: &Trouble, now: Duration, agenda: &mut Agenda) {
        let is_task = matches!(asked.request, Request::Task { .. });
        for node in &asked.nodes {
            let region = self.setup.fleet.region(node);
            let reach = region.and_then(|region| trouble.reach.get(region));
            let Some(at) = arrival(reach, now, is_task) else { continue };
            let answer = match asked.purpose == Purpose::Do && self.fails(node, asked, trouble) {
                true => {
                    let message = "simulated failure".to_owned();
                    Answer { status: 1, message, ..Answer::default() }
                }
                false => Answer::default(),
            };
            agenda.plan(at, Event::Answered { ask: asked.id, node: node.clone(), answer });
        }
    }

    fn fails(&self, node: &Name, asked: &Asked, trouble: &Trouble) -> bool {
        let step = asked.step.as_str();
        let is_here = &**node == HERE;
        // This host belongs to no region. Each of its steps fails or succeeds separately, and only
        // if `fail_at` names the step.
        let drawn = chance(trouble.seed, if is_here { step } else { node });
        let region = self.setup.fleet.region(node);
        let share = region.and_then(|region| trouble.fail_in.get(region)).unwrap_or(&trouble.fail);
        // An `f64` represents a fraction of 53 bits exactly.
        #[expect(clippy::cast_precision_loss, reason = "53 bits fit")]
        let fraction = (drawn >> 11) as f64 / (1_u64 << 53) as f64;
        if fraction >= *share {
            return false;
        }
        match &trouble.fail_at {
            Some(name) => is_called(step, name),
            None if is_here => false,
            None => {
                let steps = self.steps.get(node).map_or(&[][..], Vec::as_slice);
                let count = u64::try_from(steps.len()).unwrap_or(u64::MAX).max(1);
                let at = usize::try_from(chance(drawn, node) % count).unwrap_or_default();
                steps.get(at).is_some_and(|fails_at| **fails_at == *step)
            }
        }
    }
}

/// The events to come.
#[derive(Default)]
struct Agenda {
    /// The events, sorted by time. Events at the same time keep the order in which they were planned.
    events: BTreeMap<(Duration, u64), Event>,
    planned: u64,
    crashes: BTreeSet<Duration>,
}

impl Agenda {
    fn plan(&mut self, at: Duration, event: Event) {
        self.planned += 1;
        self.events.insert((at, self.planned), event);
    }

    /// Returns the next event and its time. If nothing happens before the deadline of the run, this
    /// is a tick.
    fn next(&mut self, deadline: Option<Duration>) -> Option<(Duration, Event)> {
        let first = self.events.first_key_value().map(|((at, _), _)| *at);
        let at = first.into_iter().chain(deadline).min()?;
        if let Some(crash) = self.crashes.first().copied().filter(|crash| *crash <= at) {
            self.crashes.remove(&crash);
            self.events.clear();
            return Some((crash, RESUMED));
        }
        let due = self.events.first_entry().filter(|first| first.key().0 <= at);
        Some((at, due.map_or(Event::Tick, |first| first.remove())))
    }
}

/// Returns the time at which the answer to a request arrives that is sent now. `None` if it is
/// lost.
fn arrival(reach: Option<&Reach>, now: Duration, is_task: bool) -> Option<Duration> {
    let Some(reach) = reach else { return Some(now.saturating_add(ANSWER)) };
    let takes =
        |at: Duration| reach.range(..=at).next_back().map_or(Some(ANSWER), |(_, takes)| *takes);
    let at = now.saturating_add(takes(now)?);
    if takes(at).is_some() {
        return Some(at);
    }
    // The answer is lost. For a task, the client asks for the result again.
    let (back, _) = reach.range(at..).find(|(_, takes)| takes.is_some())?;
    (is_task && back.saturating_sub(at) < TASK_PATIENCE).then_some(*back)
}

/// Returns true if the path of a step ends with this name.
fn is_called(path: &str, name: &str) -> bool {
    let around = path.strip_suffix(name);
    around.is_some_and(|around| around.is_empty() || around.ends_with(" / "))
}

/// Returns a pseudo-random number for a seed and a text: an FNV-1a hash, mixed like in
/// `SplitMix64`.
fn chance(seed: u64, text: &str) -> u64 {
    let hash = text.bytes().fold(0xcbf2_9ce4_8422_2325 ^ seed, |hash, byte| {
        (hash ^ u64::from(byte)).wrapping_mul(0x0100_0000_01b3)
    });
    let hash = (hash ^ (hash >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
    let hash = (hash ^ (hash >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
    hash ^ (hash >> 31)
}

fn without_expectations(playbook: &Playbook) -> Playbook {
    Playbook {
        steps: expecting_nothing(&playbook.steps),
        on_success: expecting_nothing(&playbook.on_success),
        on_failure: expecting_nothing(&playbook.on_failure),
        always: expecting_nothing(&playbook.always),
        ..playbook.clone()
    }
}

fn expecting_nothing(steps: &Steps) -> Steps {
    let step = |step: &Arc<Step>| {
        let mut step = Step::clone(step);
        step.expect.clear();
        if let Work::Steps { steps, rollout } = &mut step.work {
            *steps = expecting_nothing(steps);
            if let Some(rollout) = rollout {
                rollout.check = expecting_nothing(&rollout.check);
            }
        }
        Arc::new(step)
    };
    steps.iter().map(step).collect()
}
