use super::*;

const MBIT: u64 = 125_000;
const FRAME: u64 = 20_000;
const STEP: Duration = Duration::from_millis(1);

fn millis(millis: u64) -> Duration {
    Duration::from_millis(millis)
}

/// A line with an unlimited queue in front of it, which pings pass too.
struct Line {
    window: SendWindow,
    bytes_per_second: u64,
    /// The round trip without our frames.
    trip: Duration,
    /// The factor by which frames shrink on the wire.
    compression: u64,
    now: Duration,
    free_at: Duration,
    next: u64,
    /// The time of the acknowledgement of each frame on the line.
    acks: VecDeque<Duration>,
    /// The time and the round trip of each pong.
    pongs: VecDeque<(Duration, Duration)>,
}

/// The result of sending as much as the window allows.
#[derive(Debug)]
struct Load {
    /// The share of the time in which the line was busy.
    used: f64,
    /// The longest time that a ping would have waited behind our frames.
    wait: Duration,
}

impl Line {
    fn new(bytes_per_second: u64, trip: Duration) -> Self {
        let mut line = Self {
            window: SendWindow::default(),
            bytes_per_second,
            trip,
            compression: 1,
            now: Duration::ZERO,
            free_at: Duration::ZERO,
            next: 0,
            acks: VecDeque::new(),
            pongs: VecDeque::new(),
        };
        line.pause(10);
        line
    }

    /// Lets a millisecond pass, in which up to `frames` are sent. Returns their number.
    fn step(&mut self, frames: u64) -> u64 {
        self.now += STEP;
        if self.now.subsec_millis() == 0 {
            let trip = self.trip + self.wait();
            self.pongs.push_back((self.now + trip, trip));
        }
        while let Some((_, trip)) = self.pongs.front().copied().filter(|(at, _)| *at <= self.now) {
            self.pongs.pop_front();
            self.window.on_round_trip(trip);
        }
        while self.acks.front().is_some_and(|at| *at <= self.now) {
            self.acks.pop_front();
        }
        self.window.on_acknowledged(self.next - self.acks.len() as u64, self.now);
        let first = self.next;
        while self.next - first < frames && self.window.may_send(Service::Fair, self.now) {
            let wire = FRAME / self.compression;
            self.window.on_sent(self.next, FRAME, self.now);
            self.next += 1;
            self.window.on_frames_compressed(self.next, FRAME, wire);
            let sending = Duration::from_micros(wire * 1_000_000 / self.bytes_per_second);
            self.free_at = self.free_at.max(self.now) + sending;
            self.acks.push_back(self.free_at + self.trip + millis(5));
        }
        self.next - first
    }

    fn wait(&self) -> Duration {
        self.free_at.saturating_sub(self.now)
    }

    fn pause(&mut self, seconds: u64) {
        (0..seconds * 1000).for_each(|_| assert_eq!(self.step(0), 0));
    }

    fn load(&mut self, seconds: u32) -> Load {
        let mut wait = Duration::ZERO;
        let mut busy = 0_u32;
        for _ in 0..seconds * 1000 {
            busy += u32::from(self.free_at > self.now);
            self.step(u64::MAX);
            wait = wait.max(self.wait());
        }
        Load { used: f64::from(busy) / f64::from(seconds * 1000), wait }
    }

    /// Returns the time for which the window holds back the last frame of a burst.
    fn burst(&mut self, mut frames: u64) -> Duration {
        let start = self.now + STEP;
        while frames > 0 {
            frames -= self.step(frames);
        }
        self.now - start
    }
}

#[test]
fn window_fills_a_line_and_keeps_its_queue_short() {
    for mbit in [2, 10, 100] {
        for trip in [1, 80, 600, 2500].map(millis) {
            let mut line = Line::new(mbit * MBIT, trip);
            line.load(40);
            let load = line.load(20);
            let is_good = load.used > 0.98 && load.wait < trip / 2 + millis(400);
            assert!(is_good, "{mbit} Mbit/s, {trip:?}: {load:?}");
        }
    }
}

#[test]
fn window_keeps_the_queue_short_from_the_start() {
    let load = Line::new(10 * MBIT, millis(80)).load(5);
    assert!(load.used > 0.98 && load.wait < millis(350), "{load:?}");
}

#[test]
fn window_remembers_the_rate_over_a_pause() {
    let mut line = Line::new(1000 * MBIT, millis(250));
    assert!(line.burst(200) < millis(800), "4 MB take three round trips at first");
    line.pause(600);
    assert_eq!(line.burst(200), Duration::ZERO);
}

#[test]
fn window_counts_bytes_on_the_wire() {
    let mut line = Line::new(10 * MBIT, millis(80));
    line.compression = 20;
    assert_eq!(line.burst(200), Duration::ZERO, "4 MB of weight fit into the first window");
    line.load(5);
    line.compression = 1;
    let load = line.load(5);
    assert!(load.wait < millis(200), "frames that do not shrink do not flood the line: {load:?}");
}

#[test]
fn window_follows_a_line_that_gets_slower() {
    let mut line = Line::new(100 * MBIT, millis(80));
    line.load(5);
    line.bytes_per_second = 10 * MBIT;
    line.load(10);
    let load = line.load(30);
    assert!(load.used > 0.98 && load.wait < millis(600), "{load:?}");
}

#[test]
fn window_keeps_its_share_of_a_queue_that_others_fill() {
    // The other traffic begins before our transfer, or in the middle of it.
    for earlier_seconds in [0, 5] {
        let mut line = Line::new(100 * MBIT, millis(80));
        line.load(earlier_seconds);
        line.trip = millis(2000);
        line.bytes_per_second = 20 * MBIT;
        line.pause(if earlier_seconds == 0 { 10 } else { 0 });
        line.load(30);
        let load = line.load(20);
        assert!(load.used > 0.95, "after {earlier_seconds} s: {load:?}");
    }
}

#[test]
fn express_frames_pass_a_full_window_within_a_limit() {
    let mut window = SendWindow::default();
    let now = Duration::ZERO;
    window.on_sent(0, 8 << 20, now);
    assert!(!window.may_send(Service::Fair, now));
    let mut next = 1;
    while window.may_send(Service::Express, now) {
        window.on_sent(next, 4096, now);
        next += 1;
    }
    assert_eq!((next - 1) * 4096, EXPRESS_BYTES_MAX);
    window.on_acknowledged(next, now);
    assert_eq!((window.in_flight, window.beyond_window), (0, 0));
}
