//! A table of coloured cells with the direct cost between each two regions. It accompanies crowded
//! maps, on which single lines are hard to follow.

use std::collections::BTreeMap;

use maud::{Html, html};

use super::{Bundle, Topology, human_label, map::n};

/// The side length of a cell.
const CELL: f64 = 30.0;
const LETTER: f64 = 7.4;
/// The height of the title.
const TITLE: f64 = 24.0;

/// Returns width and height.
pub(super) fn size(topology: &Topology) -> (f64, f64) {
    let side = head(topology) + CELL * topology.regions.len() as f64;
    (side, side + TITLE + 14.0)
}

fn head(topology: &Topology) -> f64 {
    let longest = topology.regions.iter().map(|region| region.name.as_str().len()).max();
    16.0 + LETTER * longest.unwrap_or(0) as f64
}

/// Draws the matrix with its upper left corner at `x`, `y`.
pub(super) fn draw(topology: &Topology, bundles: &[Bundle], x: f64, y: f64) -> Html {
    let head = head(topology);
    let by_pair: BTreeMap<_, &Bundle> =
        bundles.iter().map(|bundle| (bundle.regions.each_ref(), bundle)).collect();
    let (left, top) = (x + head, y + head + TITLE);
    let places = |index: usize| CELL * index as f64;
    html! {
        g class="map matrix" {
            text class="name" x=(n(x)) y=(n(y + 12.0)) { "direct cost" }
            @for (row, from) in topology.regions.iter().enumerate() {
                @let middle = places(row) + CELL / 2.0;
                @let (up_x, up_y) = (n(left + middle + 4.0), n(top - 8.0));
                text class="end" x=(n(left - 8.0)) y=(n(top + middle + 4.0)) { (from.name) }
                text x=(up_x) y=(up_y) transform={ "rotate(-90 " (up_x) " " (up_y) ")" } { (from.name) }
                @for (column, to) in topology.regions.iter().enumerate() {
                    @let pair = sorted([&from.name, &to.name]);
                    (cell(by_pair.get(&pair).copied(), left + places(column), top + places(row)))
                }
            }
        }
    }
}

fn sorted<T: Ord>(mut pair: [T; 2]) -> [T; 2] {
    pair.sort();
    pair
}

fn cell(bundle: Option<&Bundle>, x: f64, y: f64) -> Html {
    let (class, text, title) = match bundle {
        None => ("none", "·".to_owned(), "no link".to_owned()),
        Some(bundle) => {
            let [region, other] = &bundle.regions;
            let text =
                bundle.cost.map_or_else(|| human_label(bundle).to_owned(), |cost| cost.to_string());
            let title = format!("{region} – {other}: {} of {} up", bundle.up, bundle.known);
            (bundle.mark().class(), text, title)
        }
    };
    html! {
        g class={ "cell " (class) } {
            title { (title) }
            rect x=(n(x + 1.0)) y=(n(y + 1.0)) width=(CELL - 2.0) height=(CELL - 2.0) rx="4" {}
            text x=(n(x + CELL / 2.0)) y=(n(y + CELL / 2.0 + 4.0)) { (text) }
        }
    }
}
