//! The shapes for states, which readers can tell apart without seeing colours.

use maud::{Html, html};

use super::n;
use crate::drawing::Mark;

/// Returns a disc for a good state, a triangle for a warning, or a cross for a problem. Its middle
/// is at `x`, `y`.
pub(crate) fn shape(mark: Mark, x: f64, y: f64) -> Html {
    let class = mark.class();
    match mark {
        Mark::Good => html! { circle class={ "dot " (class) } cx=(n(x)) cy=(n(y)) r="4.5" {} },
        Mark::Warning => {
            let path = format!("M{} {}l5.5 9.5h-11z", n(x), n(y - 5.5));
            html! { path class={ "dot " (class) } d=(path) {} }
        }
        Mark::Problem => {
            let path = format!("M{} {}l8 8m0 -8l-8 8", n(x - 4.0), n(y - 4.0));
            html! { path class={ "dot cross " (class) } d=(path) {} }
        }
    }
}
