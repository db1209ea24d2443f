//! The regions of a large fabric, by name. The map has room for only a few of them.

use maud::{Html, html};

use super::mark;
use crate::{
    console::{
        fabric::{Fabric, Region},
        url::PageUrl,
    },
    drawing::Mark,
    output::human,
};

/// Returns a link to each region: those with a fault first, and the others behind a summary.
pub(super) fn regions(fabric: &Fabric, url: &PageUrl) -> Html {
    let url = url.without("gateway").without("link");
    let (healthy, faulty): (Vec<&Region>, Vec<&Region>) =
        fabric.regions.iter().partition(|region| worst(region) == Mark::Good);
    let list = |regions: &[&Region]| {
        html! {
            ul class="findings names" { @for region in regions {
                li { (mark(worst(region))) div { a href=(url.with("region", region.name.as_str())) { (region.name) } } }
            } }
        }
    };
    html! {
        section aria-label="Regions" {
            div id="faulty" { @if !faulty.is_empty() {
                h3 { (human::count(faulty.len() as u64, "region")) " with a fault" }
                (list(&faulty))
            } }
            details id="healthy" {
                summary { (human::count(healthy.len() as u64, "region")) " whose gateways all work" }
                (list(&healthy))
            }
        }
    }
}

fn worst(region: &Region) -> Mark {
    region.gateways.iter().map(|gateway| gateway.mark).fold(region.mark, Mark::max)
}
