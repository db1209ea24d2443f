//! The map: regions on an ellipse, their gateways inside, and links between them. The console, the
//! pages of simulations, and `antiphon topology -o svg` all use it.
//!
//! Positions depend only on names, so that nothing moves while states and numbers change. Each
//! state has a colour and a shape.

mod condense;
mod labels;
mod layout;
mod shape;

use maud::{Html, html};

pub(crate) use self::shape::shape;
use self::{labels::Label, layout::Layout};
use super::Mark;

/// The colours as CSS variables, for light and dark mode.
pub(crate) const COLOURS: &str = include_str!("map/colours.css");
/// The styles of the map.
pub(crate) const STYLE: &str = include_str!("map/map.css");

/// The number of regions from which the map is crowded. On a crowded map, gateways have no names,
/// and only broken or selected links have labels.
pub(crate) const CROWDED: usize = 7;

/// The content of a map.
#[derive(Clone, Debug, Default, PartialEq)]
pub(crate) struct Map {
    /// The description for screen readers.
    pub(crate) title: String,
    /// The regions, clockwise from the top.
    pub(crate) regions: Vec<Region>,
    /// The lines between the regions.
    pub(crate) lines: Vec<Line>,
}

/// One region.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Region {
    /// Its name.
    pub(crate) name: String,
    /// A few words next to the name.
    pub(crate) note: String,
    /// The state.
    pub(crate) mark: Mark,
    /// The gateways, ordered by name.
    pub(crate) gateways: Vec<Gateway>,
    /// The address that a click opens.
    pub(crate) link: Option<String>,
    /// True if the region is selected.
    pub(crate) chosen: bool,
}

/// One gateway.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Gateway {
    /// Its name.
    pub(crate) name: String,
    /// The state.
    pub(crate) mark: Mark,
    /// The state in one or two words.
    pub(crate) state: String,
    /// The address that a click opens.
    pub(crate) link: Option<String>,
    /// True if the gateway is selected.
    pub(crate) chosen: bool,
}

/// All links between two regions, which are drawn as one line.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Line {
    /// The indices of the two regions.
    pub(crate) between: [usize; 2],
    /// The state.
    pub(crate) mark: Mark,
    /// The two lines of the label. The first is the more important one.
    pub(crate) label: [String; 2],
    /// The description in words.
    pub(crate) title: String,
    /// The address that a click opens.
    pub(crate) link: Option<String>,
    /// True if the line is selected, or belongs to a selected route.
    pub(crate) chosen: bool,
}

impl Map {
    /// Returns true if there are too many regions to label everything.
    pub(crate) const fn is_crowded(&self) -> bool {
        self.regions.len() >= CROWDED
    }

    /// Returns width and height.
    pub(crate) fn size(&self) -> (f64, f64) {
        Layout::new(self).size
    }

    /// Returns the map as one SVG element, without colours and styles.
    pub(crate) fn svg(&self) -> Html {
        let layout = Layout::new(self);
        let (width, height) = layout.size;
        let class = if self.is_crowded() { "map crowded" } else { "map" };
        html! {
            svg class=(class) xmlns="http://www.w3.org/2000/svg" role="group" aria-label=(self.title)
                viewBox={ "0 0 " (n(width)) " " (n(height)) } width=(n(width)) height=(n(height)) {
                (self.inner(&layout))
            }
        }
    }

    /// Returns the content of the SVG element. Good links are drawn first, so that broken ones are
    /// on top.
    fn inner(&self, layout: &Layout) -> Html {
        let mut lines: Vec<&Line> = self.lines.iter().collect();
        lines.sort_by_key(|line| (line.chosen, line.mark));
        let wanted =
            |line: &&&Line| !self.is_crowded() || line.chosen || line.mark == Mark::Problem;
        let labels = labels::place(self.lines.iter().filter(|line| wanted(&line)), layout);
        html! {
            @for line in &lines { (draw_line(line, layout)) }
            @for label in &labels { (draw_label(label)) }
            @for (region, place) in self.regions.iter().zip(&layout.places) {
                (draw_region(region, place, self.is_crowded()))
            }
        }
    }
}

/// Formats a coordinate with at most one decimal.
pub(super) fn n(value: f64) -> String {
    let text = format!("{value:.1}");
    text.strip_suffix(".0").map(str::to_owned).unwrap_or(text)
}

/// Makes the content a link if there is an address.
fn linked(link: Option<&String>, name: &str, inner: &Html) -> Html {
    html! {
        @if let Some(link) = link {
            a href=(link) aria-label=(name) { (inner) }
        } @else { (inner) }
    }
}

fn chosen(is: bool) -> &'static str {
    if is { " chosen" } else { "" }
}

fn draw_line(line: &Line, layout: &Layout) -> Html {
    let Some(curve) = layout.curve(line.between) else { return html! {} };
    let path = curve.path();
    let inner = html! {
        title { (line.title) }
        path class={ "link " (line.mark.class()) (chosen(line.chosen)) } d=(path) {}
        // An invisible wide line, because a thin one is hard to click.
        @if line.link.is_some() { path class="reach" d=(path) {} }
    };
    linked(line.link.as_ref(), &line.title, &html! { g { (inner) } })
}

fn draw_label(label: &Label<'_>) -> Html {
    let [first, second] = &label.line.label;
    let (x, y) = label.middle;
    let (width, height) = label.size;
    html! {
        g class={ "label " (label.line.mark.class()) (chosen(label.line.chosen)) } aria-hidden="true" {
            rect x=(n(x - width / 2.0)) y=(n(y - height / 2.0)) width=(n(width)) height=(n(height)) rx="6" {}
            @if second.is_empty() {
                text x=(n(x)) y=(n(y + 4.0)) { (first) }
            } @else {
                text x=(n(x)) y=(n(y - 3.0)) { (first) }
                text class="faint" x=(n(x)) y=(n(y + 10.0)) { (second) }
            }
        }
    }
}

fn draw_region(region: &Region, place: &layout::Place, crowded: bool) -> Html {
    let (left, top) = place.corner();
    let gateways = region.gateways.iter().enumerate();
    let hint = format!("region {}: {}", region.name, region.mark.class());
    let head = html! {
        g {
            title { (hint) }
            rect class={ "box " (region.mark.class()) (chosen(region.chosen)) }
                x=(n(left)) y=(n(top)) width=(n(place.width)) height=(n(place.height)) rx="9" {}
            text class="name" x=(n(left + layout::PADDING)) y=(n(top + 20.0)) { (layout::cut(&region.name)) }
            @if !crowded {
                text class="faint end" x=(n(left + place.width - layout::PADDING)) y=(n(top + 20.0)) { (region.note) }
            }
        }
    };
    html! {
        g class="region" {
            (linked(region.link.as_ref(), &hint, &head))
            @for (index, gateway) in gateways { (draw_gateway(gateway, place.gateway(index), place, crowded)) }
        }
    }
}

fn draw_gateway(
    gateway: &Gateway,
    (x, y): (f64, f64),
    place: &layout::Place,
    crowded: bool,
) -> Html {
    let hint = format!("gateway {}: {}", gateway.name, gateway.state);
    let (left, _) = place.corner();
    let inner = html! {
        g class={ "gateway " (gateway.mark.class()) (chosen(gateway.chosen)) } {
            title { (hint) }
            @if crowded {
                circle class="reach" cx=(n(x)) cy=(n(y)) r="8" {}
            } @else {
                rect class="reach" x=(n(left + 5.0)) y=(n(y - 10.0)) width=(n(place.width - 10.0)) height="20" rx="5" {}
            }
            (shape(gateway.mark, x, y))
            @if !crowded {
                text x=(n(x + 11.0)) y=(n(y + 4.0)) { (layout::cut(&gateway.name)) }
                " "
                text class="state end" x=(n(left + place.width - layout::PADDING)) y=(n(y + 4.0)) { (gateway.state) }
            }
        }
    };
    linked(gateway.link.as_ref(), &hint, &inner)
}
