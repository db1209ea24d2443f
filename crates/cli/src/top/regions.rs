//! The traffic of each region. It replaces the matrix in large fabrics.

use std::collections::BTreeMap;

use antiphon_core::RegionId;

use super::{Crossing, Matrix, Metric, matrix::per_second};
use crate::output::{
    human,
    table::{Cell, Column, Table, Tone},
};

/// The traffic between one region and all others.
#[derive(Debug, Default)]
struct Sum {
    /// The messages per second that the region sends.
    sent: Option<f64>,
    /// The traffic to the region: the whole rate, the shortest round trip and the highest loss.
    received: Crossing,
    /// The number of regions that have no route to it.
    cut: u64,
}

/// Returns one row for each region.
pub(super) fn rows(matrix: &Matrix) -> Table {
    let mut sums: BTreeMap<&RegionId, Sum> =
        matrix.to.iter().map(|region| (region, Sum::default())).collect();
    let add =
        |sum: Option<f64>, more: Option<f64>| sum.into_iter().chain(more).reduce(|a, b| a + b);
    for ((from, to), crossing) in matrix.cells().filter(|((from, to), _)| from != to) {
        let sender = sums.entry(from).or_default();
        sender.sent = add(sender.sent, crossing.rate);
        let Sum { received, cut, .. } = sums.entry(to).or_default();
        received.rate = add(received.rate, crossing.rate);
        received.round_trip = received.round_trip.into_iter().chain(crossing.round_trip).min();
        received.loss = received.loss.into_iter().chain(crossing.loss).reduce(f64::max);
        received.held |= crossing.held;
        *cut += u64::from(crossing.cut);
    }
    let columns = vec![
        Column::words("REGION"),
        Column::numbers("FROM IT"),
        Column::numbers("TO IT"),
        Column::numbers("RTT"),
        Column::numbers("LOSS"),
        Column::words("STATE"),
    ];
    let mut table = Table::new(columns);
    table.rows = sums.iter().map(|(region, sum)| row(region, sum)).collect();
    table
}

fn row(region: &RegionId, Sum { sent, received, cut }: &Sum) -> Vec<Cell> {
    let state = match cut {
        0 if received.held => Cell::from("links held down").tone(Tone::Warning),
        0 => Cell::from("reachable").tone(Tone::Good),
        _ => Cell::from(format!("lost for {}", human::count(*cut, "region"))).tone(Tone::Problem),
    };
    let round_trip = received.round_trip.map_or_else(
        || "-".into(),
        |took| Cell::measure(human::round_trip(took), crate::resource::micros(took)),
    );
    let (loss, tone) = Crossing { held: false, ..*received }.show(Metric::Loss);
    let loss = Cell { number: received.loss.map(thousandths), ..Cell::from(loss).tone(tone) };
    vec![region.as_str().into(), rate(*sent), rate(received.rate), round_trip, loss, state]
}

fn rate(rate: Option<f64>) -> Cell {
    rate.map_or_else(|| "-".into(), |rate| Cell::measure(per_second(rate), thousandths(rate)))
}

#[allow(clippy::cast_possible_truncation, reason = "the number only orders rows")]
fn thousandths(value: f64) -> u64 {
    (value * 1000.0) as u64
}
