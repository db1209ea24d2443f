//! The layout of the map. The regions lie on an ellipse, so that no line between two of them
//! crosses a third.

use super::{CROWDED, Map, Region, labels};
use crate::drawing::directions;

/// The margin around the map.
const MARGIN: f64 = 14.0;
/// The smallest gap between two regions. On a crowded map it is narrower, because readable names
/// matter more than distance.
const ROOM: f64 = 16.0;
const ROOM_CROWDED: f64 = 5.0;
/// The factor by which the ellipse grows while regions or labels overlap.
const GROWTH: f64 = 1.05;
/// The width of the ellipse divided by its height, as on usual screens.
const STRETCH: f64 = 1.5;
/// Half the height of the smallest ellipse.
const RADIUS_MIN: f64 = 120.0;
const RADIUS_CROWDED: f64 = 210.0;
/// The gap between the regions if there are only two, which is enough for a label.
const BETWEEN: f64 = 170.0;
/// The padding inside a region's box.
pub(super) const PADDING: f64 = 12.0;
/// The height of a box's header, and of each gateway's row below it.
const HEAD: f64 = 30.0;
const ROW: f64 = 20.0;
/// The distance between gateways on a crowded map, where they have no names.
const STEP: f64 = 16.0;
/// The number of gateways in one row of a crowded map.
const ACROSS: usize = 8;
/// The width of a letter in the widest of the common fonts.
const LETTER: f64 = 7.4;
/// The factor for the width of a region's name, which is larger and bold.
const BOLD: f64 = 1.25;
/// The width that is reserved for a gateway's state, enough for the longest one.
const STATE: f64 = 86.0;
/// The greatest number of letters of a name on the map. The title of the element has the whole
/// name.
const NAME_MAX: usize = 26;

/// The box of one region.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) struct Place {
    /// The middle of the box.
    pub(super) x: f64,
    pub(super) y: f64,
    pub(super) width: f64,
    pub(super) height: f64,
    crowded: bool,
}

/// The boxes in the order of the regions, and the size of the map.
#[derive(Clone, Debug, PartialEq)]
pub(super) struct Layout {
    pub(super) places: Vec<Place>,
    pub(super) size: (f64, f64),
}

/// The curve from the middle of one box to that of another. It bends towards the middle of the map,
/// to avoid the boxes between the two.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) struct Curve {
    from: (f64, f64),
    by: (f64, f64),
    to: (f64, f64),
}

impl Layout {
    pub(super) fn new(map: &Map) -> Self {
        let crowded = map.is_crowded();
        let sizes: Vec<(f64, f64)> =
            map.regions.iter().map(|region| size(region, crowded)).collect();
        match sizes.as_slice() {
            [size, other] => Self::of(beside([*size, *other])),
            sizes => around(sizes, crowded),
        }
    }

    /// Returns the layout with these boxes, moved so that all of them are inside the map.
    fn of(mut places: Vec<Place>) -> Self {
        let edge = |of: fn(&Place) -> f64| places.iter().map(of).fold(0.0, f64::max);
        let left = edge(|place| place.width / 2.0 - place.x);
        let right = edge(|place| place.width / 2.0 + place.x);
        let above = edge(|place| place.height / 2.0 - place.y);
        let below = edge(|place| place.height / 2.0 + place.y);
        for place in &mut places {
            place.x += left + MARGIN;
            place.y += above + MARGIN;
        }
        Self { places, size: (left + right + 2.0 * MARGIN, above + below + 2.0 * MARGIN) }
    }

    /// Returns the curve of a line, or `None` if one of the regions does not exist.
    pub(super) fn curve(&self, [region, other]: [usize; 2]) -> Option<Curve> {
        let (place, other) = (self.places.get(region)?, self.places.get(other)?);
        let bend = match self.places.len() {
            0..5 => 0.0,
            5..CROWDED => 0.25,
            // The lines between neighbours bend far enough inwards to leave room for a label.
            _ => {
                let apart = (place.x - other.x).hypot(place.y - other.y) / self.size.0;
                0.1 + 0.7 * (1.0 - apart.min(1.0)).powi(2)
            }
        };
        let middle = (self.size.0 / 2.0, self.size.1 / 2.0);
        let (x, y) = ((place.x + other.x) / 2.0, (place.y + other.y) / 2.0);
        let by = (x + (middle.0 - x) * bend, y + (middle.1 - y) * bend);
        Some(Curve { from: (place.x, place.y), by, to: (other.x, other.y) })
    }
}

impl Curve {
    pub(super) fn path(&self) -> String {
        let Self { from, by, to } = self;
        let point = |(x, y): &(f64, f64)| format!("{} {}", super::n(*x), super::n(*y));
        format!("M{}Q{} {}", point(from), point(by), point(to))
    }

    /// Returns the point at the given fraction of the curve, from 0 to 1.
    pub(super) fn at(&self, part: f64) -> (f64, f64) {
        let rest = 1.0 - part;
        let mix = |from: f64, by: f64, to: f64| {
            rest * rest * from + 2.0 * rest * part * by + part * part * to
        };
        (mix(self.from.0, self.by.0, self.to.0), mix(self.from.1, self.by.1, self.to.1))
    }
}

impl Place {
    pub(super) fn corner(&self) -> (f64, f64) {
        (self.x - self.width / 2.0, self.y - self.height / 2.0)
    }

    /// Returns the middle of a gateway's mark.
    pub(super) fn gateway(&self, index: usize) -> (f64, f64) {
        let (left, top) = self.corner();
        if self.crowded {
            let (row, column) = (index / ACROSS, index % ACROSS);
            let x = left + PADDING + 5.0 + STEP * column as f64;
            return (x, top + HEAD + 6.0 + STEP * row as f64);
        }
        (left + PADDING + 5.0, top + HEAD + ROW * (index as f64 + 0.5))
    }
}

/// Returns the name as the map shows it. Long names are shortened.
pub(super) fn cut(name: &str) -> String {
    antiphon_output::text::cut(name, NAME_MAX)
}

fn letters(text: &str) -> f64 {
    cut(text).chars().count() as f64 * LETTER
}

/// Returns width and height of a region's box. They do not depend on states, because states change.
fn size(region: &Region, crowded: bool) -> (f64, f64) {
    let count = region.gateways.len();
    let name = letters(&region.name) * BOLD + 2.0 * PADDING;
    if crowded {
        let across = count.min(ACROSS) as f64 * STEP + 2.0 * PADDING;
        return (name.max(across), HEAD + STEP * count.div_ceil(ACROSS) as f64 + 2.0);
    }
    let rows =
        region.gateways.iter().map(|gateway| letters(&gateway.name) + STATE + 2.0 * PADDING + 12.0);
    (rows.fold(name + letters(&region.note) + PADDING, f64::max), HEAD + ROW * count as f64 + 8.0)
}

fn beside([size, other]: [(f64, f64); 2]) -> Vec<Place> {
    let place = |x, (width, height)| Place { x, y: 0.0, width, height, crowded: false };
    vec![place(0.0, size), place((size.0 + other.0) / 2.0 + BETWEEN, other)]
}

/// Places the regions on the smallest ellipse on which they do not overlap, with the first at the
/// top. Unless the map is crowded, there is also room for a label on every line.
fn around(sizes: &[(f64, f64)], crowded: bool) -> Layout {
    let mut radius = match sizes.len() {
        0 | 1 => 0.0,
        _ if crowded => RADIUS_CROWDED,
        _ => RADIUS_MIN,
    };
    let room = if crowded { ROOM_CROWDED } else { ROOM };
    loop {
        let place = |(angle, (width, height)): (f64, &(f64, f64))| {
            let (x, y) = (STRETCH * radius * angle.cos(), radius * angle.sin());
            Place { x, y, width: *width, height: *height, crowded }
        };
        let places: Vec<Place> = directions(sizes.len(), 0.25).zip(sizes).map(place).collect();
        // The loop ends, because the distances between all boxes and labels grow.
        if !overlap(&places, room) {
            let layout = Layout::of(places);
            if crowded || labels::fit(&layout) {
                return layout;
            }
        }
        radius *= GROWTH;
    }
}

/// Returns true if any two boxes are closer than `room`.
fn overlap(places: &[Place], room: f64) -> bool {
    places.iter().enumerate().any(|(index, place)| {
        places.iter().skip(index + 1).any(|other| {
            let (x, y) = ((place.x - other.x).abs(), (place.y - other.y).abs());
            x < (place.width + other.width) / 2.0 + room
                && y < (place.height + other.height) / 2.0 + room
        })
    })
}
