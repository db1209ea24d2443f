//! Draws the regions of a run as rows, each with a bar.

use std::fmt::Write as _;

use crate::run::playbook::{Region, Run};
use crate::text::{clean, cut};

/// The width if that of the terminal is unknown. The picture is at least half as wide.
const COLUMNS: usize = 80;
/// The minimum width of a bar.
const BAR_MIN: usize = 10;
/// The maximum width of a bar.
const BAR_MAX: usize = 60;
/// The width of the numbers in a row: five columns, and the space around the bar.
const NUMBERS: usize = 5 * 8 + 2;

/// Returns the width of the terminal.
pub(super) fn columns() -> usize {
    let size = rustix::termios::tcgetwinsize(std::io::stderr());
    usable(size.map_or(0, |size| usize::from(size.ws_col)))
}

/// Returns the width of the picture on a terminal of `columns`. Some terminals report 0.
fn usable(columns: usize) -> usize {
    if columns == 0 { COLUMNS } else { columns.max(COLUMNS / 2) }
}

/// Returns the table of regions, and one line with the current and the next step.
pub(super) fn draw(run: &Run, columns: usize) -> (String, String) {
    let regions: Vec<_> = run.regions().iter().map(|(name, region)| (&**name, *region)).collect();
    let next = run.upcoming().map(|next| format!("; then {next}")).unwrap_or_default();
    // The elapsed time is printed before this text.
    let position = cut(&format!("{}{next}", run.position()), columns.saturating_sub(12));
    (clean(&table(&regions, columns)).into_owned(), clean(&position).into_owned())
}

fn table(regions: &[(&str, Region)], columns: usize) -> String {
    let width = regions.iter().map(|(name, _)| name.chars().count()).max().unwrap_or_default();
    let width = width.max("region".len());
    // Some terminals start a new line after a character in the last column.
    let bar_width = columns.saturating_sub(width + NUMBERS + 1).clamp(BAR_MIN, BAR_MAX);
    let mut table = format!("{:<width$}  {:<bar_width$}", "region", "");
    for title in ["nodes", "good", "asked", "failed", "silent"] {
        write!(table, "  {title:>6}").ok();
    }
    for (name, region) in regions {
        let Region { nodes, asked, good, failed, silent } = *region;
        write!(table, "\n{name:<width$}  {}", bar(region, bar_width)).ok();
        for count in [nodes, good, asked, failed, silent] {
            write!(table, "  {count:>6}").ok();
        }
    }
    table
}

fn bar(region: &Region, width: usize) -> String {
    let cells = |part: usize| (part * width).checked_div(region.nodes).unwrap_or_default();
    let good = cells(region.good);
    let bad = cells(region.good + region.failed + region.silent) - good;
    let asked = cells(region.good + region.failed + region.silent + region.asked) - good - bad;
    let rest = width.saturating_sub(good + bad + asked);
    ["█".repeat(good), "x".repeat(bad), "▒".repeat(asked), "·".repeat(rest)].concat()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_line_fits_the_terminal_and_columns_are_aligned() {
        let region = Region { nodes: 400, asked: 50, good: 200, failed: 40, silent: 10 };
        let regions = [("ap-southeast", Region { nodes: 3, ..Region::default() }), ("eu", region)];
        for columns in [80, 120] {
            let table = table(&regions, columns);
            let widths: Vec<_> = table.lines().map(|line| line.chars().count()).collect();
            assert!(widths.iter().all(|width| *width == widths[0] && *width < columns), "{table}");
        }
        assert_eq!(bar(&region, 40), format!("{}xxxxx▒▒▒▒▒{}", "█".repeat(20), "·".repeat(10)));
    }

    #[test]
    fn an_unknown_width_is_the_usual_one() {
        assert_eq!([0, 10, 60, 200].map(usable), [80, 40, 60, 200]);
    }

    #[test]
    fn a_long_text_is_cut() {
        assert_eq!(cut("wave 1", 6), "wave 1");
        assert_eq!(cut("wave 10", 6), "wave …");
    }
}
