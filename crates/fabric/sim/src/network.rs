//! The virtual network between gateways.

mod line;
mod tcp;

use std::time::Duration;

pub(crate) use self::{
    line::{Line, Sender, transmission},
    tcp::{Timeout, Transfer},
};
use crate::{chance::Chance, world::Slot};

/// The properties of the path from one gateway to another. Each direction has its own path.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct Path {
    /// The minimum one-way delay.
    pub latency_min: Duration,
    /// The maximum one-way delay.
    pub latency_max: Duration,
    /// The share of lost packets. TCP repeats them, which delays their message.
    pub loss: f64,
    /// The share of frames that the receiving gateway gets twice.
    pub duplicate: f64,
    /// The bandwidth of each connection, in bytes per second. `None` means unlimited.
    pub bandwidth: Option<u64>,
    /// The line that this path shares with others.
    pub line: Option<LineId>,
    /// The state of the path.
    pub flow: Flow,
}

/// The index of one direction of a line.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct LineId(usize);

/// The state of a path.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Flow {
    /// Data arrives.
    Open,
    /// Data is lost without notice. Each connection repeats it, with growing pauses.
    BlackHole,
    /// Connections are reset, and new ones are refused.
    Cut,
}

impl Path {
    /// Creates a path with a constant one-way delay, without losses or limits.
    pub fn with_latency(latency: Duration) -> Self {
        Self {
            latency_min: latency,
            latency_max: latency,
            loss: 0.0,
            duplicate: 0.0,
            bandwidth: None,
            line: None,
            flow: Flow::Open,
        }
    }

    /// Returns a random one-way delay.
    pub fn latency(&self, chance: &mut Chance) -> Duration {
        chance.between(self.latency_min, self.latency_max)
    }

    /// Returns true if data passes without losses, limits or queues.
    pub(crate) fn is_flawless(&self) -> bool {
        let unlimited = self.bandwidth.is_none() && self.line.is_none();
        unlimited && self.flow == Flow::Open && self.loss <= 0.0
    }
}

/// The paths between all gateways.
#[derive(Debug)]
pub struct Network {
    default: Path,
    /// The paths that differ from the default, by sender and receiver.
    paths: Vec<Vec<Option<Path>>>,
    /// The lines: two for each entry of a scenario that describes one.
    lines: Vec<Line>,
    /// True if paths no longer lose packets at random.
    resting: bool,
}

impl Network {
    /// Creates a network with the same path between all gateways.
    pub fn new(default: Path) -> Self {
        Self { default, paths: Vec::new(), lines: Vec::new(), resting: false }
    }

    /// Returns the path from one gateway to another.
    pub fn path(&self, from: Slot, to: Slot) -> Path {
        let path = self.paths.get(from.0).and_then(|paths| paths.get(to.0));
        path.copied().flatten().unwrap_or(self.default)
    }

    /// Changes the path from one gateway to another.
    pub fn edit(&mut self, from: Slot, to: Slot, edit: impl FnOnce(&mut Path)) {
        let default = self.default;
        let paths = at(&mut self.paths, from.0);
        edit(at(paths, to.0).get_or_insert(default));
    }

    /// Returns true if data passes in both directions.
    pub fn passes(&self, a: Slot, b: Slot) -> bool {
        self.path(a, b).flow == Flow::Open && self.path(b, a).flow == Flow::Open
    }

    /// Returns true if connections between these gateways are reset or refused.
    pub fn is_cut(&self, a: Slot, b: Slot) -> bool {
        self.path(a, b).flow == Flow::Cut || self.path(b, a).flow == Flow::Cut
    }

    pub(crate) fn rest(&mut self) {
        self.resting = true;
    }

    pub(crate) fn add_line(&mut self, line: Line) -> LineId {
        self.lines.push(line);
        LineId(self.lines.len() - 1)
    }

    fn line(&self, path: &Path) -> Option<&Line> {
        self.lines.get(path.line?.0)
    }

    pub(crate) fn line_mut(&mut self, path: &Path) -> Option<&mut Line> {
        self.lines.get_mut(path.line?.0)
    }

    /// Returns the share of packets that a path loses, on the way or in the queue of its line.
    pub(crate) fn loss(&self, path: &Path) -> f64 {
        if self.resting && path.loss < 1.0 {
            return 0.0;
        }
        path.loss + self.line(path).map_or(0.0, Line::loss)
    }

    /// Returns the time that a packet waits in the queue of a path's line.
    fn wait(&self, now: Duration, path: &Path) -> Duration {
        self.line(path).map_or(Duration::ZERO, |line| line.wait(now))
    }

    /// Returns the round trip between two hosts without variation and queues.
    pub(crate) fn shortest_round_trip(&self, a: Slot, b: Slot) -> Duration {
        self.path(a, b).latency_min + self.path(b, a).latency_min
    }

    /// Returns the first retransmission timeout of a connection between two hosts.
    pub(crate) fn timeout(&self, now: Duration, a: Slot, b: Slot) -> Timeout {
        let longest = |path: Path| path.latency_max + self.wait(now, &path);
        Timeout::after(longest(self.path(a, b)) + longest(self.path(b, a)))
    }

    /// Sends one packet there and one back. Returns the round trip, or `None` if a packet is lost.
    pub(crate) fn exchange(
        &self,
        now: Duration,
        a: Slot,
        b: Slot,
        chance: &mut Chance,
    ) -> Option<Duration> {
        let mut one_way = |path: Path| {
            let arrives = path.flow == Flow::Open && !chance.happens(self.loss(&path));
            arrives.then(|| path.latency(chance) + self.wait(now, &path))
        };
        Some(one_way(self.path(a, b))? + one_way(self.path(b, a))?)
    }
}

/// Returns the element at an index. Missing elements are added.
fn at<T: Default>(all: &mut Vec<T>, index: usize) -> &mut T {
    if all.len() <= index {
        all.resize_with(index + 1, T::default);
    }
    all.get_mut(index).expect("the list was just extended")
}
