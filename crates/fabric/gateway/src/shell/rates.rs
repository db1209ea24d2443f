//! The current traffic of each link, in bytes per second.

use std::{
    collections::{BTreeMap, VecDeque},
    time::Duration,
};

use antiphon_admin::LinkTraffic;

/// Interval between two samples.
const PERIOD: Duration = Duration::from_secs(2);
/// Limit for the samples. A rate is the average of the last ten seconds.
const SAMPLES_MAX: usize = 6;

/// Samples of the byte counts of each link. There are at most [`SAMPLES_MAX`] for each link.
#[derive(Debug, Default)]
pub(super) struct Rates {
    samples: VecDeque<Sample>,
}

#[derive(Debug)]
struct Sample {
    at: Duration,
    links: BTreeMap<u64, Counts>,
}

#[derive(Clone, Copy, Debug, Default)]
struct Counts {
    bytes_in: u64,
    bytes_out: u64,
}

impl Rates {
    /// Returns when the next sample is due, in core time.
    pub(super) fn next_deadline(&self) -> Duration {
        self.samples.back().map_or(Duration::ZERO, |last| last.at + PERIOD)
    }

    /// Adds a sample, and forgets the oldest one.
    pub(super) fn sample(&mut self, now: Duration, links: Vec<LinkTraffic>) {
        let counts = |stats: LinkTraffic| {
            let bytes_in = stats.control.bytes_in + stats.data.bytes_in;
            let bytes_out = stats.control.bytes_out + stats.data.bytes_out;
            (stats.link, Counts { bytes_in, bytes_out })
        };
        if self.samples.len() == SAMPLES_MAX {
            self.samples.pop_front();
        }
        let links = links.into_iter().map(counts).collect();
        self.samples.push_back(Sample { at: now, links });
    }

    /// Sets the rates of a link: how much its byte counts have grown per second since its oldest
    /// sample.
    pub(super) fn fill(&self, now: Duration, traffic: &mut LinkTraffic) {
        let oldest = self.samples.iter().find_map(|sample| {
            let counts = sample.links.get(&traffic.link)?;
            (sample.at < now).then_some((now.saturating_sub(sample.at), *counts))
        });
        let Some((span, before)) = oldest else { return };
        let a_second = |bytes: u64| -> u64 {
            let micros = span.as_micros().max(1);
            u64::try_from(u128::from(bytes) * 1_000_000 / micros).unwrap_or(u64::MAX)
        };
        let grown = |control: u64, data: u64, before: u64| (control + data).saturating_sub(before);
        let (control, data) = (traffic.control, traffic.data);
        traffic.rate_in = a_second(grown(control.bytes_in, data.bytes_in, before.bytes_in));
        traffic.rate_out = a_second(grown(control.bytes_out, data.bytes_out, before.bytes_out));
    }
}

#[cfg(test)]
mod tests {
    use antiphon_admin::Connection;

    use super::*;

    fn stats(bytes: u64) -> LinkTraffic {
        LinkTraffic {
            link: 4,
            gateway: "us-1".parse().unwrap(),
            region: "us".parse().unwrap(),
            control: Connection { bytes_in: bytes, bytes_out: 0, queued: 0 },
            data: Connection { bytes_in: bytes, bytes_out: 2 * bytes, queued: 0 },
            frames_out: 0,
            batches_out: 0,
            frames_in: 0,
            small_segment_bytes: None,
            rate_in: 0,
            rate_out: 0,
            certificate_end: None,
            certificate_life: None,
        }
    }

    fn rates(rates: &Rates, now: u64, bytes: u64) -> (u64, u64) {
        let mut traffic = stats(bytes);
        rates.fill(Duration::from_secs(now), &mut traffic);
        (traffic.rate_in, traffic.rate_out)
    }

    #[test]
    fn a_rate_is_that_of_the_last_ten_seconds() {
        let mut kept = Rates::default();
        assert_eq!(rates(&kept, 5, 100), (0, 0));
        for second in 0..=60 {
            // A thousand bytes a second for half a minute, then nothing.
            let bytes = 1000 * second.min(30);
            let now = Duration::from_secs(second);
            if kept.next_deadline() <= now {
                kept.sample(now, vec![stats(bytes)]);
            }
            match second {
                20 => assert_eq!(rates(&kept, 20, 20_000), (2000, 2000)),
                60 => assert_eq!(rates(&kept, 60, 30_000), (0, 0)),
                _ => assert!(kept.samples.len() <= SAMPLES_MAX),
            }
        }
    }
}
