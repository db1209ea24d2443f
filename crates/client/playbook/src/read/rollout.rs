//! The parser of `rollout`.

use std::{collections::BTreeSet, time::Duration};

use super::{
    step::{Place, steps},
    table::{Field, Reader, Table},
};
use crate::{
    Confirm, Count, Grouping, Name, Rollout, Steps, Wanted, template::REGION, yaml::characters,
};

const REST: &str = "rest";

pub(super) fn read(reader: &mut Reader, field: &Field<'_>) -> Option<Rollout> {
    let mut table = reader.table(field)?;
    let regions = table.take("regions").map(|field| regions(reader, &field));
    let by = grouping(reader, &mut table);
    let batch = table.take("batch").and_then(|field| {
        let batch = reader.count(&field)?;
        if matches!(batch, Count::Nodes(0) | Count::Percent(0)) {
            reader.problem(&field, "must be at least 1".to_owned());
        }
        Some(batch)
    });
    let pause = table.take("pause").and_then(|field| reader.duration(&field));
    let stop_at = table.take("stop_at").and_then(|field| reader.count(&field));
    let settle = table.take("settle").and_then(|field| reader.duration(&field));
    let check = table.take("check").map_or_else(Steps::default, |field| {
        let named = reader.names.insert(REGION.to_owned());
        let place = Place { check: true, rollout: false, ..Place::default() };
        let check = steps(reader, &field, Place { inherits: true, ..place }, "check");
        if named {
            reader.names.remove(REGION);
        }
        check
    });
    let words = [("never", Confirm::Never), ("first", Confirm::First), ("each", Confirm::Each)];
    let confirm = table.take("confirm").and_then(|field| reader.choice(&field, &words));
    reader.finish(table, "a rollout");
    Some(Rollout {
        regions: regions.unwrap_or_else(|| vec![Wanted::Rest]),
        by,
        batch: batch.unwrap_or(Count::Percent(100)),
        pause: pause.unwrap_or(Duration::ZERO),
        stop_at: stop_at.unwrap_or(Count::Nodes(0)),
        settle: settle.unwrap_or(Duration::ZERO),
        check,
        confirm: confirm.unwrap_or_default(),
        line: field.line,
    })
}

/// Parses `by` and `order`.
fn grouping(reader: &mut Reader, table: &mut Table<'_>) -> Option<Grouping> {
    let by = table.take("by");
    let order = table.take("order");
    if let (None, Some(order)) = (&by, &order) {
        reader.problem(order, "needs by, the fact that divides regions into groups".to_owned());
    }
    let by = by?;
    let fact = reader.plain(&by)?;
    if fact.trim().is_empty() {
        reader.problem(&by, "is empty: name a fact, such as location.rack".to_owned());
    }
    let mut seen = BTreeSet::new();
    let (mut first, mut last) = (Vec::new(), Vec::new());
    for item in order.map(|field| reader.items(&field)).unwrap_or_default() {
        let Some(value) = reader.text_or_integer(&item) else { continue };
        if !seen.insert(value.clone()) {
            reader.problem(&item, format!("{value:?} is named twice"));
        }
        if value == REST {
            continue;
        }
        let groups = if seen.contains(REST) { &mut last } else { &mut first };
        groups.push(Name::from(value));
    }
    Some(Grouping { fact: fact.trim().into(), first, last })
}

fn regions(reader: &mut Reader, field: &Field<'_>) -> Vec<Wanted> {
    let mut seen = BTreeSet::new();
    let mut wanted = Vec::new();
    for item in reader.items(field) {
        let alone = characters(item.node).is_some();
        let names: Vec<Name> = reader.texts(&item).into_iter().map(Name::from).collect();
        for name in &names {
            if !seen.insert(name.clone()) {
                reader.problem(&item, format!("region {name:?} is named twice"));
            }
            if &**name == REST && !alone {
                let message = "write rest by itself: each of its regions is a wave of its own";
                reader.problem(&item, message.to_owned());
            }
        }
        match names.as_slice() {
            [] => reader.problem(&item, "contains no region".to_owned()),
            [only] if &**only == REST => wanted.push(Wanted::Rest),
            _ => wanted.push(Wanted::Regions(names)),
        }
    }
    if wanted.is_empty() {
        reader.problem(field, "contains no region; the default is [rest]".to_owned());
    }
    wanted
}
