//! Simulations of copies of a bucket. Each gateway also runs its end of the copy, on a simulated
//! JetStream that checks every write.

mod defect;
mod streams;

use std::{cell::RefCell, collections::VecDeque, time::Duration};

use antiphon_buckets::{
    Entry, Heads, Home, Input, Opened, Output, Replica, State, Trouble, Values, WriteError,
};
use antiphon_core::{Action, BucketMessage, Config, Creator, Event, Gateway, Now, Snapshot};
use antiphon_sim::{BEGIN, Chance, Concern, Machine, Outcome, Scenario, run};
use bytes::Bytes;

use self::{
    defect::Stalling,
    streams::{Bucket, Load, Streams},
};

const HOME: &str = "eu";
/// The time that an operation on a bucket takes, and the delay of its watch.
const STEP: Duration = Duration::from_millis(50);

thread_local! {
    static STREAMS: RefCell<Option<Streams>> = const { RefCell::new(None) };
}

fn streams<T>(work: impl FnOnce(&mut Streams) -> T) -> T {
    STREAMS.with_borrow_mut(|streams| work(streams.as_mut().unwrap()))
}

/// A gateway with its end of the copy.
#[derive(Debug)]
struct Copying {
    gateway: Gateway,
    name: String,
    region: String,
    machine: Box<dyn antiphon_buckets::Machine>,
    has_broker: bool,
    /// The last message that the watch has reported; `None` while the bucket is closed.
    watched: Option<u64>,
    /// The creation time that the bucket had when it was opened.
    created: u64,
    /// The messages that are about to leave, each with its time.
    delayed: Vec<(Duration, Creator, Bytes)>,
    /// The operation that ends with the next step. Inputs wait for its result.
    operation: Option<Output>,
    inputs: VecDeque<Input>,
    steps: u32,
    /// True if the bucket has to be counted. An operation delays that, as in the real driver.
    is_count_due: bool,
    next: Duration,
}

fn copying(mut config: Config, seed: u64, now: Now) -> Box<dyn Machine> {
    let (region, bucket) = (config.region.to_string(), || "CONFIG".parse().unwrap());
    let mut machine: Box<dyn antiphon_buckets::Machine> = if region == HOME {
        config.buckets.send.insert(bucket());
        Box::new(Home::new(bucket(), &Heads::default()))
    } else {
        config.buckets.receive.insert(bucket(), HOME.parse().unwrap());
        let number = now.unix.as_nanos().try_into().unwrap();
        Box::new(Replica::new(bucket(), &Heads::default(), None, number))
    };
    if streams(|streams| streams.load.has_defect) {
        machine = Box::new(Stalling::new(machine, region == HOME, now.mono));
    }
    Box::new(Copying {
        name: config.gateway.to_string(),
        gateway: Gateway::new(config, seed, now),
        region,
        machine,
        has_broker: false,
        watched: None,
        created: 0,
        delayed: Vec::new(),
        operation: None,
        inputs: VecDeque::new(),
        steps: 0,
        is_count_due: false,
        next: now.mono,
    })
}

impl Copying {
    fn step(&mut self, bucket: &mut Bucket) {
        self.steps += 1;
        if self.steps.is_multiple_of(10) {
            let source = self.gateway.bucket_source(&"CONFIG".parse().unwrap());
            self.inputs.push_back(Input::Source(source));
        }
        self.inputs.push_back(Input::Tick);
        self.is_count_due |= self.steps.is_multiple_of(40);
        if let Some(operation) = self.operation.take() {
            return self.finish(operation, bucket);
        }
        let is_due = std::mem::take(&mut self.is_count_due);
        match self.watched {
            Some(_) if !self.has_broker => {
                self.watched = None;
                self.inputs.push_back(Input::Closed(Trouble::Unreadable("down".into())));
            }
            Some(_) if is_due && self.created != bucket.created => self.open(bucket),
            Some(_) => {
                self.watch(bucket);
                self.inputs.extend(is_due.then_some(Input::Counted(bucket.count())));
            }
            None if is_due && self.has_broker => self.open(bucket),
            None => {}
        }
    }

    fn finish(&mut self, operation: Output, bucket: &mut Bucket) {
        let result = match operation {
            Output::Read(_) if !self.has_broker => Input::Read(Err("down".into())),
            Output::Read(keys) => {
                let entry = |key: String| match bucket.messages.get(&key) {
                    Some((stored, value)) => {
                        Entry::found(key, stored.sequence, stored.time, value.clone())
                    }
                    None => Entry::missing(key),
                };
                let entries = keys.into_iter().take(500).map(entry).collect();
                Input::Read(Ok(Values { entries, last: bucket.last }))
            }
            Output::Write(writes) => {
                // A broker that stops has made the writes, and does not confirm them.
                let results = writes.into_iter().map(|write| bucket.write(write));
                let lost = || Err(WriteError::Failed("down".into()));
                Input::Written(
                    results.map(|it| if self.has_broker { it } else { lost() }).collect(),
                )
            }
            Output::Reopen => {
                self.inputs.retain(|input| !matches!(input, Input::Stored(_) | Input::Counted(_)));
                return self.open(bucket);
            }
            Output::Create { .. } | Output::Send { .. } | Output::Audit(_) => {
                panic!("{operation:?}")
            }
        };
        self.inputs.push_front(result);
    }

    fn open(&mut self, bucket: &Bucket) {
        self.created = bucket.created;
        let opened = Opened {
            created: self.created,
            last: bucket.last,
            is_marked: true,
            ..Opened::default()
        };
        self.inputs.push_back(Input::Opened(opened));
        self.watched = Some(0);
        self.watch(bucket);
        self.inputs.push_back(Input::Loaded);
    }

    fn watch(&mut self, bucket: &Bucket) {
        for (sequence, key) in bucket.keys.range(self.watched.unwrap() + 1..) {
            self.inputs.push_back(Input::Stored(bucket.messages[key].0.clone()));
            self.watched = Some(*sequence);
        }
    }

    /// Loses, delays or misdirects some messages, until the last fault.
    fn send(&mut self, mut to: Creator, payload: Bytes, now: Duration) {
        streams(|Streams { chance, load, .. }| {
            let mut happens =
                || now < load.until && load.mishaps > 0.0 && chance.happens(load.mishaps);
            let [is_lost, is_misdirected, is_late] = [happens(), happens(), happens()];
            if is_misdirected {
                let sibling = if to.gateway.as_str().ends_with('1') { 2 } else { 1 };
                to.gateway = format!("{}-{sibling}", to.region).parse().unwrap();
            }
            let mut due = now;
            if is_late {
                due = load.until.min(now + Duration::from_millis(chance.within(1..=10_000) as u64));
            }
            self.delayed.extend((!is_lost).then_some((due, to, payload)));
        });
    }

    /// Checks the invariant: a minute after the last fault, a copy equals its home or reports that
    /// it does not.
    fn judge(&self, streams: &mut Streams, now: Now) {
        let is_due = now.unix - BEGIN >= streams.load.until + Duration::from_secs(60);
        if is_due && self.region != HOME && self.steps.is_multiple_of(20) {
            let status = self.machine.status(now.mono);
            let is_lie = status.state == State::Current
                && status.differing == 0
                && !streams.is_equal(&self.region);
            *streams.lied.entry(self.name.clone()).or_default() |= is_lie;
        }
    }
}

impl Machine for Copying {
    fn handle(&mut self, event: Event, now: Now) -> Vec<Action> {
        self.has_broker =
            matches!(event, Event::BrokerUp(_)) || (self.has_broker && event != Event::BrokerDown);
        let is_due = self.gateway.next_deadline().is_some_and(|due| due <= now.mono);
        let mut actions = Vec::new();
        if is_due || event != Event::Tick {
            actions = self.gateway.handle(event, now);
        }
        for action in &actions {
            if let Action::AboutBucket { from, message } = action {
                let (from, payload) = (from.clone(), message.payload.clone());
                self.inputs.push_back(Input::Message { from, payload });
            }
        }
        if self.next <= now.mono {
            self.next = now.mono + STEP;
            streams(|streams| {
                streams.advance(now.unix - BEGIN);
                self.step(streams.buckets.get_mut(&self.region).unwrap());
                self.judge(streams, now);
            });
        }
        while self.operation.is_none()
            && let Some(input) = self.inputs.pop_front()
        {
            for output in self.machine.handle(input, now.mono) {
                if let Output::Send { to, payload } = output {
                    self.send(to, payload, now.unix - BEGIN);
                } else if !matches!(output, Output::Audit(_)) {
                    self.operation = Some(output);
                }
            }
        }
        for (_, to, payload) in self.delayed.extract_if(.., |(due, ..)| *due <= now.unix - BEGIN) {
            let (bucket, is_from_home) = ("CONFIG".parse().unwrap(), self.region == HOME);
            let message = BucketMessage { bucket, is_from_home, payload };
            actions.extend(self.gateway.handle(Event::AboutBucket { to, message }, now));
        }
        actions
    }

    fn next_deadline(&self) -> Option<Duration> {
        Some(self.gateway.next_deadline().map_or(self.next, |due| due.min(self.next)))
    }

    fn snapshot(&self, now: Now) -> Snapshot {
        self.gateway.snapshot(now)
    }

    fn gateway(&self) -> Option<&Gateway> {
        Some(&self.gateway)
    }
}

/// Runs three regions with these further lines of a scenario. Returns the outcome, and the time
/// from which all copies were equal.
fn simulate(lines: &str, seed: u64, load: Load) -> (Outcome, Duration) {
    let text = format!(
        "about = ''\nseeds = [1]\nrun_for = '{}s'\nsettle = '75s'\n\
         regions = {{ eu = {{}}, us = {{}}, ap = {{}} }}\n{lines}",
        load.until.as_secs() + 15
    );
    let plan = Scenario::parse("buckets", &text).unwrap().plan("buckets", &text).unwrap();
    STREAMS.set(Some(Streams::new(seed, load)));
    let outcome = run(&plan, seed, copying);
    assert!(outcome.is_good(), "seed {seed}: {:?}", outcome.violations.first());
    (outcome, streams(|streams| streams.differed + 10 * STEP))
}

/// Returns the gateways that broke the invariant in the last simulation.
fn liars() -> Vec<String> {
    let lied = streams(|streams| std::mem::take(&mut streams.lied));
    assert_eq!(lied.len(), 4, "all gateways with a copy are judged");
    lied.into_iter().filter_map(|(gateway, has_lied)| has_lied.then_some(gateway)).collect()
}

fn load(keys: usize, every: u64, until: u64) -> Load {
    let (every, until) = (Duration::from_millis(every), Duration::from_secs(until));
    Load { keys, every, until, ..Load::default() }
}

/// Faults that end at 60 s. While the gateways of `us` cannot reach each other, both write.
fn faults(seed: u64) -> String {
    let mut chance = Chance::new(seed, Concern::Links);
    let all = [
        "partition = ['eu', 'us']",
        "black_hole = ['eu', 'ap']",
        "isolate = ['us']",
        "partition = ['us-1', 'us-2']",
        "kill = ['eu-1']",
        "drain = ['eu-2']",
        "kill = ['us-1']",
        "power_off = ['ap-1']",
        "pause = ['us-1']",
        "pause = ['eu-1']",
        "broker_down = ['eu']",
        "broker_down = ['us']",
    ];
    let steps = all.map(|fault| {
        let lasts = chance.within(1..=15);
        format!("{{ at = '{}s', for = '{lasts}s', {fault} }}", chance.within(10..=60 - lasts))
    });
    format!("step = [{}]", steps.join(", "))
}

fn converges(seed: u64, load: Load) -> Duration {
    let (_, equal) = simulate(&faults(seed), seed, load);
    let late = equal.saturating_sub(load.until);
    let limit = Duration::from_secs(if load.mishaps > 0.0 { 60 } else { 10 });
    assert!(late <= limit, "seed {seed}: {late:?} after {}", faults(seed));
    assert_eq!(liars(), [""; 0], "seed {seed}");
    late
}

fn unreliable() -> Load {
    Load { mishaps: 0.1, ..load(50, 200, 60) }
}

/// Restores the home amid faults. Keys that it has lost differ, so the copies must report that.
fn survives_restore(seed: u64) {
    let mut chance = Chance::new(seed, Concern::Nodes);
    let restore =
        Some([10..=30, 35..=58].map(|range| Duration::from_secs(chance.within(range) as u64)));
    simulate(&faults(seed), seed, Load { restore, keys: 200, ..unreliable() });
    assert_eq!(liars(), [""; 0], "seed {seed}");
}

#[test]
fn copies_converge_although_messages_are_lost_late_or_misdirected() {
    converges(2, unreliable());
}

/// An old marker has a later time than the puts after it, because the next leader's clock was behind.
#[test]
fn purged_key_disappears_although_clocks_of_leaders_differ() {
    converges(10, unreliable());
}

#[test]
fn restored_home_turns_no_key_back_and_copies_report_it() {
    survives_restore(1);
    assert!(streams(|streams| !streams.is_equal("us")), "the restore has lost nothing");
}

#[test]
fn planted_stall_breaks_the_invariant() {
    // The drain waits for a peer that is frozen, so `eu-1` still notifies the copies.
    let drain = "step = [{ at = '19s', for = '5s', pause = ['ap-2'] }, \
                 { at = '20s', for = '15s', drain = ['eu-1'] }]";
    let finds = |has_defect| {
        simulate(drain, 1, Load { has_defect, ..load(5, 2100, 40) });
        !liars().is_empty()
    };
    assert_eq!([finds(true), finds(false)], [true, false]);
}

mod long {
    use super::*;

    #[test]
    fn copies_converge_after_faults_and_no_key_goes_back() {
        converges(1, load(100, 20, 60));
        converges(8, Load { is_careless: true, ..load(50, 10, 60) });
    }
}

#[test]
fn a_region_that_was_away_gets_only_the_latest_values() {
    let (_, equal) =
        simulate("step = [{ at = '1ms', for = '30s', isolate = ['us'] }]", 1, load(20, 10, 29));
    assert!(equal < Duration::from_secs(60), "{equal:?}");
    let [away, present] = ["us", "ap"].map(|region| streams(|it| it.buckets[region].writes));
    assert!(away <= 20 && present > 500, "{away} and {present}");
}

#[test]
#[ignore = "takes a minute: make test-buckets"]
fn many_buckets_converge() {
    let seeds = (1..=20)
        .map(|seed| converges(seed, Load { is_careless: seed % 2 == 0, ..load(50, 10, 60) }));
    println!("20 random orders of faults: equal after at most {:?}", seeds.max().unwrap());
    let seeds = (1..=20).map(|seed| converges(seed, unreliable()));
    println!("with lost, late and misdirected messages: after at most {:?}", seeds.max().unwrap());
    (1..=20).for_each(survives_restore);
    println!("10,000 keys: equal after {:?}", converges(1, load(10_000, 10, 60)));
}

#[test]
#[ignore = "takes a minute: make test-buckets"]
fn buckets_hardly_delay_requests() {
    let lines = "links = [{ between = ['eu', 'us'], latency = '40ms', bandwidth = 1250000 }]\n\
                 traffic = [{ from = 'us', every = '37ms' }]";
    let [idle, busy] = [load(1, 100_000, 60), load(10_000, 10, 60)]
        .map(|load| simulate(lines, 1, load).0.regions["us"].took);
    println!("round trips without changes: {idle:?}\nwith 100 changes a second: {busy:?}");
    assert!(busy.p50 <= idle.p50.mul_f64(1.05) && busy.p90 <= idle.p90.mul_f64(1.05));
}
