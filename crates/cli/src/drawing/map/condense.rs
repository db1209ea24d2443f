//! The map of a large fabric: hubs, regions with faults and selected ones, and a box for the rest.

use std::collections::{BTreeMap, BTreeSet};

use super::{Gateway, Line, Map, Region};
use crate::{
    drawing::{
        Mark,
        roles::{Role, roles},
    },
    output::{human, summary::Detail},
};

/// The most regions with faults that get a box of their own.
const FAULTY_MAX: usize = 8;
/// The most selected lines whose regions get a box of their own. A request to all nodes selects
/// all lines.
const CHOSEN_MAX: usize = 4;

/// The box that represents a region.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Place {
    /// Its own, with the region's index.
    Own(usize),
    /// The box of the regions with faults for which there is no room.
    Faulty,
    /// The box of the healthy regions.
    Healthy,
}

impl Map {
    /// Returns a map with a limited number of boxes. That of a small fabric stays as it is.
    pub(crate) fn condensed(self) -> Self {
        if Detail::of(self.regions.len()) == Detail::Whole {
            return self;
        }
        let places = places(&self);
        let mut boxes: BTreeMap<Place, Vec<Region>> = BTreeMap::new();
        for (region, place) in self.regions.into_iter().zip(&places) {
            boxes.entry(*place).or_default().push(region);
        }
        let box_of =
            |region: usize| boxes.keys().position(|place| places.get(region) == Some(place));
        let mut bundles: BTreeMap<[usize; 2], Vec<Line>> = BTreeMap::new();
        for line in self.lines {
            if let [Some(from), Some(to)] = line.between.map(box_of)
                && from != to
            {
                bundles.entry([from.min(to), from.max(to)]).or_default().push(line);
            }
        }
        Self {
            title: self.title,
            regions: boxes.into_iter().map(|(place, all)| merge_regions(place, all)).collect(),
            lines: bundles.into_iter().map(|(ends, all)| merge_lines(ends, all)).collect(),
        }
    }
}

fn places(map: &Map) -> Vec<Place> {
    let marks: Vec<Mark> = map.regions.iter().map(worst).collect();
    let lines: Vec<_> = map.lines.iter().map(|line| (line.between, line.mark)).collect();
    let chosen: Vec<&Line> = map.lines.iter().filter(|line| line.chosen).collect();
    let chosen = if chosen.len() > CHOSEN_MAX { Vec::new() } else { chosen };
    let chosen: BTreeSet<usize> = chosen.iter().flat_map(|line| line.between).collect();
    let mut faulty = 0;
    let place = |(index, (region, role)): (usize, (&Region, Role))| {
        let is_chosen = region.chosen
            || chosen.contains(&index)
            || region.gateways.iter().any(|gateway| gateway.chosen);
        faulty += usize::from(role == Role::Faulty);
        match role {
            Role::Faulty if !is_chosen && faulty > FAULTY_MAX => Place::Faulty,
            Role::Healthy if !is_chosen => Place::Healthy,
            Role::Hub | Role::Faulty | Role::Healthy => Place::Own(index),
        }
    };
    map.regions.iter().zip(roles(&marks, &lines)).enumerate().map(place).collect()
}

fn worst(region: &Region) -> Mark {
    region.gateways.iter().map(|gateway| gateway.mark).fold(region.mark, Mark::max)
}

fn merge_regions(place: Place, regions: Vec<Region>) -> Region {
    let regions = match <[Region; 1]>::try_from(regions) {
        Ok([only]) => return only,
        Err(several) => several,
    };
    let (name, state, least) = match place {
        Place::Faulty => ("more with faults", "faults", Mark::Warning),
        Place::Own(_) | Place::Healthy => ("healthy regions", "active", Mark::Good),
    };
    let mark = regions.iter().map(worst).fold(least, Mark::max);
    let gateways: usize = regions.iter().map(|region| region.gateways.len()).sum();
    let gateways = Gateway {
        name: human::count(gateways as u64, "gateway"),
        mark,
        state: state.to_owned(),
        link: None,
        chosen: false,
    };
    Region {
        name: format!("{} {name}", regions.len()),
        note: String::new(),
        mark,
        gateways: vec![gateways],
        link: None,
        chosen: false,
    }
}

fn merge_lines(between: [usize; 2], lines: Vec<Line>) -> Line {
    let lines = match <[Line; 1]>::try_from(lines) {
        Ok([only]) => return Line { between, ..only },
        Err(several) => several,
    };
    let up = lines.iter().filter(|line| line.mark != Mark::Problem).count();
    let mark = match up {
        0 => Mark::Problem,
        _ if lines.iter().all(|line| line.mark == Mark::Good) => Mark::Good,
        _ => Mark::Warning,
    };
    Line {
        between,
        mark,
        label: [format!("{up} of {} up", lines.len()), String::new()],
        title: format!("links are up between {up} of {} pairs of regions", lines.len()),
        link: None,
        chosen: lines.iter().any(|line| line.chosen),
    }
}
