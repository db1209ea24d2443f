//! Simulations of copies of a bucket. Each gateway also runs its end of the copy, on a simulated
//! JetStream that checks every write.

use std::{
    cell::RefCell,
    collections::{BTreeMap, VecDeque},
    time::Duration,
};

use antiphon_buckets::{
    Count, Entry, Home, Input, Opened, Output, Replica, Stored, Trouble, Version, Write, WriteError,
};
use antiphon_core::{Action, BucketMessage, Config, Event, Gateway, Now, Snapshot};
use antiphon_sim::{BEGIN, Chance, Concern, Machine, Outcome, Scenario, run};
use bytes::Bytes;

const HOME: &str = "eu";
/// The time that an operation on a bucket takes, and the delay of its watch.
const STEP: Duration = Duration::from_millis(50);

thread_local! {
    static STREAMS: RefCell<Option<Streams>> = const { RefCell::new(None) };
}

fn streams<T>(work: impl FnOnce(&mut Streams) -> T) -> T {
    STREAMS.with_borrow_mut(|streams| work(streams.as_mut().unwrap()))
}

/// The buckets of all regions, and the clients that write to them.
struct Streams {
    buckets: BTreeMap<String, Bucket>,
    chance: Chance,
    load: Load,
    /// The time of the next change.
    next: Duration,
    /// The last time at which a copy differed from its home.
    differed: Duration,
    compared: Duration,
}

#[derive(Clone, Copy)]
struct Load {
    keys: usize,
    /// The interval between changes, and the time of the last one.
    every: Duration,
    until: Duration,
    /// True if clients also write to the copies, and purge their keys.
    is_careless: bool,
}

#[derive(Default)]
struct Bucket {
    last: u64,
    messages: BTreeMap<String, (u64, Option<Bytes>, Option<Version>)>,
    keys: BTreeMap<u64, String>,
    /// The latest version that a gateway has written for each key, and true for a removal.
    written: BTreeMap<String, (Version, bool)>,
    writes: usize,
}

impl Bucket {
    fn store(&mut self, key: &str, value: Option<Bytes>, version: Option<Version>) -> u64 {
        self.purge(key);
        self.last += 1;
        self.messages.insert(key.to_owned(), (self.last, value, version));
        self.keys.insert(self.last, key.to_owned());
        self.last
    }

    fn purge(&mut self, key: &str) {
        if let Some((sequence, ..)) = self.messages.remove(key) {
            self.keys.remove(&sequence);
        }
    }

    fn write(&mut self, write: Write) -> Result<u64, WriteError> {
        let Write { key, value, version, expected } = write;
        let present = self.messages.get(&key);
        if present.map_or(0, |(sequence, ..)| *sequence) != expected {
            return Err(WriteError::Conflict);
        }
        // Only the correction of a local write or purge may repeat a version.
        let is_correction = present.is_none_or(|(.., version)| version.is_none());
        let new = (version, value.is_none());
        if let Some(old) = self.written.insert(key.clone(), new) {
            let is_removed_again = old.1 && new.1;
            assert!(
                old < new || (is_correction && (old == new || is_removed_again)),
                "{key}: {old:?}, {new:?}"
            );
        }
        self.writes += 1;
        Ok(self.store(&key, value, Some(version)))
    }

    fn values(&self) -> impl Iterator<Item = (&String, &Bytes)> {
        self.messages.iter().filter_map(|(key, (_, value, _))| Some((key, value.as_ref()?)))
    }
}

impl Streams {
    fn advance(&mut self, now: Duration) {
        while self.next <= now.min(self.load.until) {
            self.next += self.load.every;
            let key = format!("key.{}", self.chance.below(self.load.keys));
            let (what, value) = (self.chance.below(100), value(self.next.as_millis()));
            let is_local = self.load.is_careless && self.chance.happens(0.05);
            let bucket = self.buckets.get_mut(if is_local { "us" } else { HOME }).unwrap();
            match what {
                0..2 => bucket.purge(&key),
                2..10 => drop(bucket.store(&key, None, None)),
                _ => drop(bucket.store(&key, Some(value), None)),
            }
        }
        if now >= self.load.until && now >= self.compared + 10 * STEP {
            self.compared = now;
            let home = &self.buckets[HOME];
            if self.buckets.values().any(|copy| !copy.values().eq(home.values())) {
                self.differed = now;
            }
        }
    }
}

fn value(number: u128) -> Bytes {
    format!("{number:0100}").into()
}

/// A gateway with its end of the copy.
#[derive(Debug)]
struct Copying {
    gateway: Gateway,
    region: String,
    machine: Box<dyn antiphon_buckets::Machine>,
    has_broker: bool,
    /// The last message that the watch has reported; `None` while the bucket is closed.
    watched: Option<u64>,
    /// The operation that ends with the next step. Inputs wait for its result.
    operation: Option<Output>,
    inputs: VecDeque<Input>,
    steps: u32,
    next: Duration,
}

fn copying(mut config: Config, seed: u64, now: Now) -> Box<dyn Machine> {
    let (region, name) = (config.region.to_string(), "CONFIG".parse().unwrap());
    let machine: Box<dyn antiphon_buckets::Machine> = if region == HOME {
        config.buckets.send.insert(name);
        Box::new(Home::new())
    } else {
        config.buckets.receive.insert(name, HOME.parse().unwrap());
        Box::new(Replica::new(None, now.unix.as_nanos().try_into().unwrap()))
    };
    Box::new(Copying {
        gateway: Gateway::new(config, seed, now),
        region,
        machine,
        has_broker: false,
        watched: None,
        operation: None,
        inputs: VecDeque::new(),
        steps: 0,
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
        if let Some(operation) = self.operation.take() {
            return self.finish(operation, bucket);
        }
        let is_due = self.steps.is_multiple_of(40);
        match self.watched {
            Some(_) if !self.has_broker => {
                self.watched = None;
                self.inputs.push_back(Input::Closed(Trouble::Unreadable("down".into())));
            }
            Some(_) => {
                self.watch(bucket);
                let first = bucket.keys.keys().next().map_or(bucket.last + 1, |first| *first);
                let count = Count { first, last: bucket.last, keys: bucket.keys.len() as u64 };
                self.inputs.extend(is_due.then_some(Input::Counted(count)));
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
                    Some((revision, value, _)) => Entry::found(key, *revision, 0, value.clone()),
                    None => Entry::missing(key),
                };
                Input::Read(Ok(keys.into_iter().take(500).map(entry).collect()))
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
            Output::Create | Output::Send { .. } | Output::Audit(_) => panic!("{operation:?}"),
        };
        self.inputs.push_front(result);
    }

    fn open(&mut self, bucket: &Bucket) {
        let opened = Opened { created: 7, last: bucket.last, is_marked: true, expires: false };
        self.inputs.push_back(Input::Opened(opened));
        self.watched = Some(0);
        self.watch(bucket);
        self.inputs.push_back(Input::Loaded);
    }

    fn watch(&mut self, bucket: &Bucket) {
        for (sequence, key) in bucket.keys.range(self.watched.unwrap() + 1..) {
            let (_, value, version) = &bucket.messages[key];
            let (key, sequence, has_value) = (key.clone(), *sequence, value.is_some());
            self.inputs.push_back(Input::Stored(Stored {
                key,
                sequence,
                time: 0,
                has_value,
                version: *version,
            }));
            self.watched = Some(sequence);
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
            });
        }
        while self.operation.is_none()
            && let Some(input) = self.inputs.pop_front()
        {
            for output in self.machine.handle(input, now.mono) {
                if let Output::Send { to, payload } = output {
                    let (bucket, is_from_home) = ("CONFIG".parse().unwrap(), self.region == HOME);
                    let message = BucketMessage { bucket, is_from_home, payload };
                    actions.extend(self.gateway.handle(Event::AboutBucket { to, message }, now));
                } else if !matches!(output, Output::Audit(_)) {
                    self.operation = Some(output);
                }
            }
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
    let mut buckets: BTreeMap<String, Bucket> =
        [HOME, "us", "ap"].map(|region| (region.to_owned(), Bucket::default())).into();
    for key in 0..load.keys {
        buckets.get_mut(HOME).unwrap().store(&format!("key.{key}"), Some(value(0)), None);
    }
    let (chance, zero) = (Chance::new(seed, Concern::Nodes), Duration::ZERO);
    STREAMS.set(Some(Streams {
        buckets,
        chance,
        load,
        next: load.every,
        differed: zero,
        compared: zero,
    }));
    let outcome = run(&plan, seed, copying);
    assert!(outcome.is_good(), "seed {seed}: {:?}", outcome.violations.first());
    (outcome, streams(|streams| streams.differed + 10 * STEP))
}

fn load(keys: usize, every: u64, until: u64) -> Load {
    let (every, until) = (Duration::from_millis(every), Duration::from_secs(until));
    Load { keys, every, until, is_careless: false }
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
        "kill = ['us-1']",
        "power_off = ['ap-1']",
        "pause = ['us-1']",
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
    assert!(late <= Duration::from_secs(10), "seed {seed}: {late:?} after {}", faults(seed));
    late
}

#[test]
fn copies_converge_after_faults_and_no_key_goes_back() {
    converges(1, load(100, 20, 60));
    converges(8, Load { is_careless: true, ..load(50, 10, 60) });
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
