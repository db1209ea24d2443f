//! Output as an SVG document, without external programs.

use antiphon_core::RegionId;
use maud::{Html, html};

use super::{
    Bundle, Mark, Topology, human_label,
    map::{self, COLOURS, Map, STYLE},
    matrix,
};

/// The heights of the title above the map, and of the legend below it.
const TITLE: f64 = 34.0;
const LEGEND: f64 = 30.0;
/// The gap on both sides of the matrix, which is next to the map.
const GAP: f64 = 24.0;
/// The smallest width, which is enough for the title and the legend.
const WIDTH_MIN: f64 = 470.0;

const OWN_STYLE: &str = "\
svg { background: var(--paper); }
.title { font: 600 15px system-ui, \"Segoe UI\", \"DejaVu Sans\", sans-serif; fill: var(--ink); }
";

/// Returns the topology as an SVG document. It follows the viewer's setting for light or dark mode.
pub fn svg(topology: &Topology) -> String {
    let map = map_of(topology).condensed();
    let bundles = topology.bundles();
    let is_whole = map.regions.len() == topology.regions.len();
    let beside = (is_whole && map.is_crowded()).then(|| matrix::size(topology));
    let (map_width, map_height) = map.size();
    let (wide, high) = beside.unwrap_or_default();
    let width = (map_width + if beside.is_some() { GAP + wide + GAP } else { 0.0 }).max(WIDTH_MIN);
    let height = TITLE + map_height.max(high) + LEGEND;
    let (width, height) = (width.ceil(), height.ceil());
    let title = format!("fabric {}", topology.fabric);
    let picture = html! {
        svg xmlns="http://www.w3.org/2000/svg" width=(width) height=(height) viewBox={ "0 0 " (width) " " (height) } {
            style { (Html::from_already_escaped([COLOURS, STYLE, OWN_STYLE].concat())) }
            text class="title" x="14" y="23" { (title) }
            g transform={ "translate(0 " (TITLE) ")" } {
                (map.svg())
                @if beside.is_some() { (matrix::draw(topology, &bundles, map_width + GAP, 14.0)) }
            }
            g class="map" transform={ "translate(0 " (height - LEGEND) ")" } { (legend()) }
        }
    };
    format!("{}\n", picture.into_string())
}

/// Returns the legend of shapes and colours.
fn legend() -> Html {
    let marks = [
        (Mark::Good, "good", 20.0),
        (Mark::Warning, "partly up, or held down", 90.0),
        (Mark::Problem, "down", 262.0),
    ];
    html! {
        @for (mark, word, x) in marks {
            (map::shape(mark, x, 12.0))
            text x=(x + 11.0) y="16" { (word) }
        }
    }
}

/// Converts the topology to a map.
pub(crate) fn map_of(topology: &Topology) -> Map {
    let place = |name: &RegionId| topology.regions.iter().position(|region| region.name == *name);
    let bundles = topology.bundles();
    let lines = bundles.iter().filter(|bundle| bundle.regions[0] != bundle.regions[1]);
    let lines = lines.filter_map(|bundle| {
        let [region, other] = &bundle.regions;
        Some(map::Line {
            between: [place(region)?, place(other)?],
            mark: bundle.mark(),
            label: label(bundle),
            title: title(bundle),
            link: None,
            chosen: false,
        })
    });
    let regions = topology.regions.iter().map(|region| map::Region {
        name: region.name.to_string(),
        note: String::new(),
        mark: region.mark,
        gateways: region.gateways.iter().map(gateway).collect(),
        link: None,
        chosen: false,
    });
    let title = format!("fabric {}", topology.fabric);
    Map { title, regions: regions.collect(), lines: lines.collect() }
}

fn gateway(gateway: &super::Gateway) -> map::Gateway {
    let (name, state) = (gateway.name.to_string(), gateway.state.to_owned());
    map::Gateway { name, mark: gateway.mark, state, link: None, chosen: false }
}

/// Returns the two lines of a label: the cost, and the number of links that are up unless all are.
fn label(bundle: &Bundle) -> [String; 2] {
    let first = match bundle.cost {
        Some(cost) => format!("cost {cost}"),
        None => human_label(bundle).to_owned(),
    };
    let whole = bundle.mark() == Mark::Good || bundle.cost.is_none();
    let second =
        if whole { String::new() } else { format!("{} of {} up", bundle.up, bundle.known) };
    [first, second]
}

fn title(bundle: &Bundle) -> String {
    let [region, other] = &bundle.regions;
    let cost = bundle.cost.map(|cost| format!(", cost {cost}")).unwrap_or_default();
    let held = if bundle.held > 0 { format!(", {} held down", bundle.held) } else { String::new() };
    format!("{region} – {other}: {} of {} links up{held}{cost}", bundle.up, bundle.known)
}
