//! Decides which values of a field set their rows apart, and which are noise.

use std::collections::{HashMap, HashSet};
use std::hash::Hash;

use super::fields::FieldKind;
use super::quantity::magnitude;

/// The number of nodes below which equal numbers may be a coincidence.
const NODES_MIN: u64 = 10;
/// The number of different values up to which a field is more like a setting than like a measurement.
const FEW: usize = 6;
/// A value is rare if at most one in this many nodes has it.
const RARE_ONE_IN: u64 = 10;
/// The percentage from which nodes get their own row, if they are rare.
const HIGH_PERCENTAGE: f64 = 90.0;

/// The share of the nodes that must agree on a number, so that the other nodes get their own rows.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(in crate::report::render::table) enum Majority {
    Simple,
    NineInTen,
}

/// The values of a field that get their own rows.
enum Apart<'t> {
    All,
    Only(Vec<&'t str>),
}

/// Returns the positions of the rows in each shape. `fields` has each field's value in every row, and
/// `nodes` the size of every row.
pub(super) fn divide<'t>(
    fields: impl Iterator<Item = (FieldKind, Vec<&'t str>)>,
    nodes: &[u64],
    majority: Majority,
) -> Vec<Vec<usize>> {
    let all = nodes.iter().sum();
    let mut shape_of_row = vec![0; nodes.len()];
    for (kind, values) in fields {
        if values.iter().all(|value| Some(value) == values.first()) {
            continue;
        }
        let apart = match kind {
            FieldKind::Name => continue,
            FieldKind::Id => ids_apart(&values, all),
            FieldKind::Number | FieldKind::Percentage | FieldKind::Time if all < NODES_MIN => {
                continue;
            }
            FieldKind::Number | FieldKind::Percentage => {
                numbers_apart(&values, nodes, all, majority)
            }
            // Nodes often do the same at the same time, which means nothing.
            FieldKind::Time => {
                Apart::Only(Vec::from_iter(usual(&values, nodes, Majority::NineInTen)))
            }
        };
        match apart {
            Apart::All => refine(&mut shape_of_row, values.iter()),
            Apart::Only(apart) if apart.is_empty() => {}
            Apart::Only(apart) => {
                let keys = values.iter().map(|value| apart.iter().position(|it| it == value));
                refine(&mut shape_of_row, keys);
            }
        }
        if kind == FieldKind::Percentage {
            let is_high = values.iter().map(|value| magnitude(value) >= Some(HIGH_PERCENTAGE));
            let high = is_high.clone().zip(nodes).filter(|(is_high, _)| *is_high);
            // A range shows that some disk is full, but the user also needs to know which.
            if high.map(|(_, nodes)| nodes).sum::<u64>() * RARE_ONE_IN <= all {
                refine(&mut shape_of_row, is_high);
            }
        }
    }
    let mut shapes = Vec::<Vec<usize>>::new();
    for (row, shape) in shape_of_row.into_iter().enumerate() {
        match shapes.get_mut(shape) {
            Some(rows) => rows.push(row),
            None => shapes.push(vec![row]),
        }
    }
    shapes
}

/// Divides the shapes by one more key of each row. Shapes are numbered in the order of their first rows.
fn refine<T: Eq + Hash>(shape_of_row: &mut [usize], keys: impl Iterator<Item = T>) {
    let mut numbers = HashMap::new();
    for (shape, key) in shape_of_row.iter_mut().zip(keys) {
        let next = numbers.len();
        *shape = *numbers.entry((*shape, key)).or_insert(next);
    }
}

/// Keeps ids apart unless most nodes have their own, because a checksum that many share is like a version.
fn ids_apart<'t>(values: &[&'t str], all: u64) -> Apart<'t> {
    let different = values.iter().collect::<HashSet<_>>().len() as u64;
    if different * 4 > all * 3 { Apart::Only(Vec::new()) } else { Apart::All }
}

fn numbers_apart<'t>(values: &[&'t str], nodes: &[u64], all: u64, majority: Majority) -> Apart<'t> {
    let usual = usual(values, nodes, majority);
    match (few(values, nodes), usual) {
        (Some(_), Some(_)) => Apart::All,
        (Some(counts), None) if counts.iter().all(|(value, _)| may_be_version_or_status(value)) => {
            Apart::All
        }
        (Some(counts), None) => {
            let rare = counts.into_iter().filter(|(_, count)| count * RARE_ONE_IN <= all);
            Apart::Only(rare.map(|(value, _)| value).collect())
        }
        (None, usual) => Apart::Only(Vec::from_iter(usual)),
    }
}

/// Returns true for a number such as `1.24`, or one in the range of HTTP's status codes.
fn may_be_version_or_status(number: &str) -> bool {
    match number.split_once('.') {
        Some((_, fraction)) => fraction.bytes().all(|byte| byte.is_ascii_digit()),
        None => number.parse().is_ok_and(|status: u16| (100..600).contains(&status)),
    }
}

/// Returns the value that a majority of the nodes has. Boyer and Moore's vote finds it without hashing.
fn usual<'t>(values: &[&'t str], nodes: &[u64], majority: Majority) -> Option<&'t str> {
    let (mut leader, mut lead) = ("", 0);
    for (value, count) in values.iter().zip(nodes) {
        if *value == leader {
            lead += count;
        } else if *count > lead {
            (leader, lead) = (value, count - lead);
        } else {
            lead -= count;
        }
    }
    let (mut agreeing, mut others) = (0, 0);
    for (value, count) in values.iter().zip(nodes) {
        *if *value == leader { &mut agreeing } else { &mut others } += count;
    }
    let is_enough = match majority {
        Majority::Simple => agreeing > others,
        Majority::NineInTen => agreeing >= 9 * others,
    };
    is_enough.then_some(leader)
}

/// Returns the number of nodes with each value, unless there are more than [`FEW`] values.
fn few<'t>(values: &[&'t str], nodes: &[u64]) -> Option<Vec<(&'t str, u64)>> {
    let mut counts = Vec::<(&str, u64)>::new();
    for (value, nodes) in values.iter().zip(nodes) {
        if let Some((_, count)) = counts.iter_mut().find(|(known, _)| known == value) {
            *count += nodes;
        } else if counts.len() < FEW {
            counts.push((value, *nodes));
        } else {
            return None;
        }
    }
    Some(counts)
}
