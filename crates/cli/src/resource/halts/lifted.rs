//! `antiphon halt list --lifted`: the halts that were lifted, and who lifted them.

use antiphon_admin::Report;
use antiphon_core::{Lift, Order, OrderId, OrderView, RegionId};
use schemars::JsonSchema;
use serde::Serialize;

use super::TEXT_WIDTH;
use crate::{
    output::{
        human,
        table::{Cell, Column, Table},
    },
    resource::document::Timestamp,
};

/// A halt with the order that has ended it.
pub(crate) struct Lifted<'a> {
    pub(crate) region: &'a RegionId,
    pub(crate) halt: &'a Order,
    pub(crate) lift: OrderId,
    /// Its first lift. That of another region may precede the order that ended it everywhere.
    first: Lift,
}

/// Returns the halts that their own region or another one has lifted.
pub(crate) fn among(orders: &[OrderView]) -> Vec<Lifted<'_>> {
    let mut lifted = Vec::new();
    for view in orders.iter().filter(|view| view.order.stop.is_halt()) {
        let region = &view.region;
        if !view.order.is_stop {
            let own = Lift { id: view.id(), by: view.order.by.clone() };
            lifted.extend(view.replaced.iter().map(|replaced| Lifted {
                region,
                halt: &replaced.order,
                lift: view.id(),
                first: replaced.lifted_by.as_deref().unwrap_or(&own).clone(),
            }));
        } else if let Some(lift) = &view.lifted_by {
            lifted.push(Lifted {
                region,
                halt: &view.order,
                lift: lift.id.clone(),
                first: Lift::clone(lift),
            });
        }
    }
    lifted
}

/// Returns one row for each lifted halt.
pub(crate) fn rows(report: &Report) -> Table {
    let columns = vec![
        Column::words("LIFTED"),
        Column::words("REGION"),
        Column::words("REASON").at_most(TEXT_WIDTH),
        Column::words("UNTIL"),
        Column::words("LIFTED IN"),
        Column::words("LIFTED BY").at_most(TEXT_WIDTH),
        Column::numbers("AGO"),
    ];
    let rows =
        among(&report.core.orders).into_iter().map(|Lifted { region, halt, first, .. }| {
            let ago = report.at.saturating_sub(first.id.made);
            let until =
                if halt.is_forever() { "forever".to_owned() } else { human::moment(halt.until) };
            vec![
                halt.stop.to_string().into(),
                region.as_str().into(),
                Cell::optional(Some(&halt.reason).filter(|text| !text.is_empty())),
                until.into(),
                first.id.region.as_str().into(),
                Cell::optional(Some(&first.by).filter(|text| !text.is_empty())),
                Cell::measure(human::span(ago), ago.as_secs()),
            ]
        });
    Table::new(columns).or_say("no lifted halt is known").with_rows(rows)
}

/// A halt that was lifted before its end.
#[derive(Debug, Serialize, JsonSchema)]
pub(super) struct LiftedHalt<'a> {
    /// The subject of the halt, for people.
    what: String,
    /// The region that gave the halt.
    region: &'a RegionId,
    /// The reason of the halt, for people; may be empty.
    reason: &'a str,
    /// The time when it would have expired, RFC 3339 in UTC; 9999-12-31T23:59:59Z for never.
    until: Timestamp,
    /// The region that lifted it.
    lifted_in: RegionId,
    /// The operator and the gateway of the lift, for people; empty if they are not known.
    lifted_by: String,
    /// The time of the lift, RFC 3339 in UTC.
    lifted_at: Timestamp,
}

pub(super) fn entries(report: &Report) -> Vec<LiftedHalt<'_>> {
    let entries =
        among(&report.core.orders).into_iter().map(|Lifted { region, halt, first, .. }| {
            LiftedHalt {
                what: halt.stop.to_string(),
                region,
                reason: &halt.reason,
                until: halt.until.into(),
                lifted_at: first.id.made.into(),
                lifted_in: first.id.region,
                lifted_by: first.by,
            }
        });
    entries.collect()
}
