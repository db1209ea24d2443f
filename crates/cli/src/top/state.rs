//! The state of the display.

use std::time::Duration;

use crate::{
    output::{
        pick::PickArgs,
        summary::{self, Detail},
        table::{Column, Table},
    },
    resource::{drops, links, status},
    source::view::View,
};

use super::{Matrix, Metric, regions};

/// One of the pages.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Tab {
    /// The traffic between regions.
    #[default]
    Regions,
    /// All gateways.
    Gateways,
    /// All links.
    Links,
    /// The dropped messages of all gateways.
    Drops,
}

impl Tab {
    /// All pages, from left to right.
    pub const ALL: [Self; 4] = [Self::Regions, Self::Gateways, Self::Links, Self::Drops];

    /// Returns the title.
    #[must_use]
    pub const fn title(self) -> &'static str {
        match self {
            Self::Regions => "1 regions",
            Self::Gateways => "2 gateways",
            Self::Links => "3 links",
            Self::Drops => "4 drops",
        }
    }
}

/// Everything that determines the content of the screen.
#[derive(Clone, Debug, Default)]
pub struct State {
    /// The latest reports.
    pub(super) now: Option<View>,
    /// The reports before them, which are needed for rates.
    pub(super) before: Option<View>,
    /// The reason why the latest query failed.
    pub(super) trouble: Option<String>,
    /// The selected page.
    pub tab: Tab,
    /// The value that the matrix shows.
    pub metric: Metric,
    /// True if the display is paused.
    pub paused: bool,
    /// True if the help is shown.
    pub help: bool,
    /// The index of the column by which rows are sorted. `None` keeps the original order.
    pub(super) sort: Option<usize>,
    pub(super) reverse: bool,
    /// The text that rows must contain.
    pub(super) filter: String,
    /// True while the user types the filter.
    pub(super) typing: bool,
    /// The numbers of rows above and columns to the left of the visible part.
    pub(super) scroll: usize,
    pub(super) shift: usize,
}

impl State {
    /// Stores new reports, unless the display is paused.
    pub fn take(&mut self, view: View) {
        self.trouble = None;
        if !self.paused {
            self.before = self.now.replace(view);
        }
    }

    /// Records that a query failed. The previous reports stay visible.
    pub fn fail(&mut self, why: String) {
        self.trouble = Some(why);
    }

    /// Returns the traffic between regions, or `None` if there is no report yet.
    pub fn matrix(&self) -> Option<Matrix> {
        Some(Matrix::new(self.now.as_ref()?, self.before.as_ref()))
    }

    /// Returns true if the fabric is too large for the matrix.
    pub(super) fn is_large(&self) -> bool {
        self.now.as_ref().is_some_and(|view| view.detail() == Detail::Summary)
    }

    /// Returns true if healthy rows are only counted: in a large fabric, until the user sorts or
    /// filters.
    pub(super) fn is_summary(&self) -> bool {
        self.is_large() && self.sort.is_none() && self.filter.is_empty() && self.tab != Tab::Drops
    }

    /// Returns the table of the selected page, sorted and filtered. The page with the matrix has no
    /// table.
    pub(super) fn table(&self) -> Option<Table> {
        let view = self.now.as_ref()?;
        let fold = |table, noun| {
            if self.is_summary() { summary::fold(table, noun, summary::has_fault) } else { table }
        };
        let mut table = match self.tab {
            Tab::Regions if self.is_large() => fold(regions::rows(&self.matrix()?), "region"),
            Tab::Regions => return None,
            Tab::Gateways if self.is_summary() => status::brief_summary(view),
            Tab::Gateways => status::summary(view),
            Tab::Links => fold(joined(view, links::rows), "link end"),
            Tab::Drops => joined(view, |report| drops::rows(&report.core)),
        };
        table.rows.retain(|row| row.iter().any(|cell| cell.text.contains(&self.filter)));
        if let Some(column) = self.sort {
            PickArgs::sort_by(&mut table, column, self.reverse);
        }
        Some(table)
    }

    /// Returns the time of the latest reports, since 1970-01-01 UTC.
    pub(super) fn at(&self) -> Option<Duration> {
        self.now.as_ref().map(View::at)
    }
}

/// Returns one table with the rows of all gateways.
fn joined(view: &View, rows: impl Fn(&antiphon_admin::Report) -> Table) -> Table {
    let mut all: Option<Table> = None;
    for report in view.reports() {
        let whose = report.core.gateway.as_str().into();
        let table = match view.reports.len() {
            1 => rows(report),
            _ => rows(report).led_by(Column::words("OF"), &whose),
        };
        match &mut all {
            Some(all) => all.rows.extend(table.rows),
            None => all = Some(table),
        }
    }
    all.unwrap_or_else(|| Table::new(Vec::new()))
}
