//! The topology of a fabric, and the ways to draw it: as text, for Graphviz and Mermaid, and as
//! SVG.

mod dot;
pub(crate) mod map;
mod matrix;
mod mermaid;
mod roles;
mod svg;
mod text;
mod topology;

pub use dot::dot;
pub use mermaid::mermaid;
pub use svg::svg;
pub use text::{summary, tables};
pub(crate) use topology::LOST;
pub use topology::{Bundle, Gateway, Link, LinkState, Mark, Region, Topology};

use std::f64::consts::TAU;

use crate::output::table::Tone;

/// Returns evenly spaced angles. The first one lies `turn` of a full turn before the right, so that
/// 0.25 means the top.
pub(crate) fn directions(count: usize, turn: f64) -> impl Iterator<Item = f64> {
    let steps = count.max(1) as f64;
    (0..count).map(move |index| TAU * (index as f64 / steps - turn))
}

/// Returns the label for links that carry no messages.
const fn human_label(bundle: &Bundle) -> &'static str {
    if bundle.is_held() { "held" } else { "down" }
}

/// Returns the CSS class of a table cell with this tone.
pub(crate) const fn tone_class(tone: Tone) -> &'static str {
    match tone {
        Tone::Plain => "",
        Tone::Good => Mark::Good.class(),
        Tone::Warning => Mark::Warning.class(),
        Tone::Problem => Mark::Problem.class(),
    }
}
