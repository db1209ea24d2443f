//! The table with the medians of all ways side by side. It is made from the JSON alone.

use std::collections::BTreeMap;

use serde_json::Value;

use crate::{
    place::Kind,
    verdict::{BURST, DIRECTED, FAR_TRIP, PACED, TRIP},
};

/// A figure in the JSON, and how the table shows it.
struct Figure {
    key: &'static str,
    what: &'static str,
    show: fn(f64) -> String,
}

const TRIP_TIME: Figure =
    Figure { key: "wall_s", what: "time", show: |seconds| format!("{:.2} ms", seconds * 1e3) };
const OF_MANY_ANSWERS: [Figure; 6] = [
    Figure { key: "lost", what: "lost", show: |count| format!("{count:.0}") },
    Figure { key: "wall_s", what: "the last answer after", show: seconds },
    Figure { key: "link_bytes", what: "bytes between the regions", show: megabytes },
    Figure { key: "cpu_s", what: "CPU time of brokers and gateways", show: seconds },
    Figure { key: "gateway_cpu_s", what: "CPU time of the gateways", show: seconds },
    Figure { key: "gateway_peak_mib", what: "peak memory of a gateway", show: mebibytes },
];

/// Returns the table in Markdown, without the ways and the work that were not measured. With a
/// previous program, the last column has the ratio of the fabric's figure to that program's.
pub(crate) fn table(run: &Value) -> String {
    let mut rows = Vec::new();
    let mut add = |work: &str, figure: &Figure| {
        let median = |kind: Kind| run["work"][work][kind.label()]["median"][figure.key].as_f64();
        rows.push(Row::new(format!("{work}: {}", figure.what), figure.show, median));
    };
    for work in [TRIP, FAR_TRIP] {
        add(work, &TRIP_TIME);
    }
    for work in [PACED, BURST, DIRECTED] {
        for figure in &OF_MANY_ANSWERS {
            add(work, figure);
        }
    }
    let at_rest = |kind| match kind {
        Kind::Fabric => run["at_rest"]["resident_mib"]["median"].as_f64(),
        Kind::Previous => run["previous_at_rest"]["resident_mib"]["median"].as_f64(),
        Kind::Flat | Kind::Gateways | Kind::Leaf | Kind::Federation | Kind::OwnCas => None,
    };
    rows.push(Row::new("memory of an idle gateway".to_owned(), mebibytes, at_rest));
    rows.retain(|row| !row.medians.is_empty());
    markdown(&rows)
}

struct Row {
    what: String,
    show: fn(f64) -> String,
    medians: BTreeMap<Kind, f64>,
}

impl Row {
    fn new(what: String, show: fn(f64) -> String, median: impl Fn(Kind) -> Option<f64>) -> Self {
        let measured = Kind::ALL.into_iter().filter_map(|kind| Some((kind, median(kind)?)));
        Self { what, show, medians: measured.collect() }
    }

    fn cell(&self, kind: Kind) -> String {
        self.medians.get(&kind).copied().map_or_else(|| "–".to_owned(), self.show)
    }

    fn ratio_to_previous(&self) -> String {
        match (self.medians.get(&Kind::Fabric), self.medians.get(&Kind::Previous)) {
            (Some(now), Some(before)) if *before > 0.0 => format!("{:.2}", now / before),
            _ => "–".to_owned(),
        }
    }
}

fn markdown(rows: &[Row]) -> String {
    let is_measured = |kind: &Kind| rows.iter().any(|row| row.medians.contains_key(kind));
    let kinds: Vec<Kind> = Kind::ALL.into_iter().filter(is_measured).collect();
    let has_previous = kinds.contains(&Kind::Previous);
    let mut head: Vec<&str> = kinds.iter().map(|kind| kind.label()).collect();
    head.extend(has_previous.then_some("ratio"));
    let mut table =
        format!("| median | {} |\n|---|{}\n", head.join(" | "), "--:|".repeat(head.len()));
    for row in rows {
        let mut cells: Vec<String> = kinds.iter().map(|kind| row.cell(*kind)).collect();
        cells.extend(has_previous.then(|| row.ratio_to_previous()));
        table += &format!("| {} | {} |\n", row.what, cells.join(" | "));
    }
    table
}

fn seconds(seconds: f64) -> String {
    format!("{seconds:.2} s")
}

fn megabytes(bytes: f64) -> String {
    format!("{:.2} MB", bytes / 1e6)
}

fn mebibytes(size: f64) -> String {
    format!("{size:.1} MiB")
}
