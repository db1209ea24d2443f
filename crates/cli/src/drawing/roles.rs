//! The regions of a large fabric that a picture shows on their own.

use std::cmp::Reverse;

use super::Mark;

/// The most regions that count as hubs.
const HUBS_MAX: usize = 6;

/// The reason to show a region.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Role {
    /// It has links with many more regions than most others have.
    Hub,
    /// It has a fault, or one of its links has.
    Faulty,
    /// There is no reason.
    Healthy,
}

/// Returns the role of each region. `regions` has the worst state of each region's gateways, and
/// `lines` the state of the links between two regions, which are given by their indices.
pub(super) fn roles(regions: &[Mark], lines: &[([usize; 2], Mark)]) -> Vec<Role> {
    let hubs = hubs(regions.len(), lines);
    let is_good = |index: &usize| regions.get(*index) == Some(&Mark::Good);
    let mut roles: Vec<Role> = regions
        .iter()
        .map(|mark| if *mark == Mark::Good { Role::Healthy } else { Role::Faulty })
        .collect();
    // A region with a fault explains its broken links, so the other ends stay healthy.
    let broken =
        lines.iter().filter(|(ends, mark)| *mark != Mark::Good && ends.iter().all(is_good));
    let faulty = broken.flat_map(|(ends, _)| ends).map(|index| (*index, Role::Faulty));
    for (index, role) in faulty.chain(hubs.into_iter().map(|index| (index, Role::Hub))) {
        if let Some(known) = roles.get_mut(index) {
            *known = role;
        }
    }
    roles
}

/// Returns the regions that have more than twice the median number of neighbours.
fn hubs(regions: usize, lines: &[([usize; 2], Mark)]) -> Vec<usize> {
    let mut neighbours: Vec<(usize, usize)> = (0..regions).map(|index| (index, 0)).collect();
    let ends = lines.iter().filter(|([from, to], _)| from != to).flat_map(|(ends, _)| ends);
    for index in ends {
        if let Some((_, count)) = neighbours.get_mut(*index) {
            *count += 1;
        }
    }
    neighbours.sort_by_key(|(_, count)| Reverse(*count));
    let median = neighbours.get(regions / 2).map_or(0, |(_, count)| *count);
    let hubs = neighbours.into_iter().take(HUBS_MAX).filter(|(_, count)| *count > 2 * median);
    hubs.map(|(index, _)| index).collect()
}
