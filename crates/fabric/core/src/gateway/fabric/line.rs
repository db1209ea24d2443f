//! The network between this gateway and a peer, as measured over their links.

mod cost;
mod loss;
mod round_trip;

use std::{collections::VecDeque, time::Duration};

pub(crate) use self::loss::Segments;
use self::{cost::Cost, loss::Loss, round_trip::RoundTrip};
use crate::{LineView, Pace};

/// Time for which a silence counts after it has ended.
const SILENCE_MEMORY: Duration = Duration::from_secs(80);
/// Limit on the silences that are remembered. The oldest is forgotten first.
const SILENCES_MAX: usize = 16;
/// Limit on the silence that a long or uneven round trip excuses. It is also the silence that a
/// link is allowed before its first answer.
const EXCUSED_MAX: Duration = Duration::from_secs(20);

/// The measurements of the line to one peer. They outlive a link.
#[derive(Debug, Default)]
pub(crate) struct Line {
    pub(crate) round_trip: RoundTrip,
    pub(crate) loss: Loss,
    /// The end of each recent silence, oldest first. For one that still lasts, its start.
    silences: VecDeque<Duration>,
    cost: Cost,
}

impl Line {
    /// Returns the smoothed round trip, or `None` before the first answer to a ping.
    pub(crate) fn rtt(&self) -> Option<Duration> {
        self.round_trip.smoothed()
    }

    /// Returns the cost of the line for routes.
    pub(crate) fn cost(&self) -> u32 {
        self.cost.total()
    }

    /// Returns the silence after which a link on this line is suspect: the configured timeout, or
    /// more if TCP may need longer to repeat one lost ping.
    pub(crate) fn silence_max(&self, pace: Pace) -> Duration {
        let repeat = self.round_trip.timeout().unwrap_or(EXCUSED_MAX);
        pace.timeout.max((pace.ping + repeat).min(EXCUSED_MAX))
    }

    /// Returns true if the line has neither lost a packet nor fallen silent recently.
    pub(crate) fn is_clean(&self, now: Duration) -> bool {
        self.loss.is_zero(now) && self.recent_silences(now) == 0
    }

    /// Notes that a link has been silent since it was last `heard`.
    pub(crate) fn on_silence(&mut self, heard: Duration, now: Duration) {
        // TCP repeats everything while a line is dead. That does not make it a lossy line.
        self.loss.forget_after(heard);
        if self.silences.len() == SILENCES_MAX {
            self.silences.pop_front();
        }
        self.silences.push_back(now);
    }

    pub(crate) fn on_silence_ended(&mut self, now: Duration) {
        if let Some(last) = self.silences.back_mut() {
            *last = now;
        }
    }

    /// Updates the cost. A `configured` cost is always used. Returns true if the cost has changed.
    pub(crate) fn review_cost(&mut self, configured: Option<u32>, now: Duration) -> bool {
        let before = self.cost();
        let least = self.round_trip.take_least();
        match configured {
            Some(cost) => self.cost = Cost::fixed(cost),
            None => {
                self.cost.release();
                self.cost.review(least, self.trouble(now), now);
            }
        }
        self.cost() != before
    }

    /// Updates only the part of the cost that loss and silences cause. Returns true if the cost has
    /// changed.
    pub(crate) fn review_surcharge(&mut self, now: Duration) -> bool {
        let before = self.cost();
        self.cost.review(None, self.trouble(now), now);
        self.cost() != before
    }

    pub(crate) fn view(&self, now: Duration) -> LineView {
        LineView {
            rtt_floor: self.round_trip.floor(),
            queueing: self.round_trip.queueing(),
            loss_permille: self.loss.permille(now),
            lossy: self.loss.lasting_permille(now) > 0,
            silences: self.recent_silences(now),
        }
    }

    fn trouble(&self, now: Duration) -> cost::Trouble {
        let loss_permille = self.loss.lasting_permille(now);
        cost::Trouble { loss_permille, silences: self.recent_silences(now) }
    }

    fn recent_silences(&self, now: Duration) -> u32 {
        self.silences.iter().map(|at| u32::from(*at + SILENCE_MEMORY > now)).sum()
    }
}
