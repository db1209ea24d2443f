//! Lists as lines of text, with one or more columns. Every row gives a name, or the list is refused.

mod header;
mod pieces;

use self::header::{Header, known_headers, likely_separator};
pub(super) use self::pieces::visit;
use super::records::{Record, Records, SEPARATORS, before_comment, lines, unquoted};
use super::row::{Label, Row, words};
use super::spellings::abbreviations;
use super::{ListFormat, NAMES_MAX, Names, Purpose, is_full_name, node, rundeck};
use crate::request::filter::{RANGE_ADVICE, is_range};

/// The names that spreadsheets give to a last row with totals.
const SUMS: [&str; 4] = ["total", "totals", "grand total", "sum"];

/// The values that spreadsheets export for a formula that has failed.
const FORMULA_ERRORS: [&str; 8] =
    ["#N/A", "#REF!", "#NAME?", "#VALUE!", "#DIV/0!", "#NULL!", "#NUM!", "#ERROR!"];

/// The meaning of the columns of a table.
struct Table {
    /// The columns with names. Only a list of nodes to spare has several.
    columns: Vec<(usize, Label)>,
    /// The column `nodename`, if the nodes to ask are in `hostname`. It counts where that is an address.
    nodename: Option<usize>,
    /// The cells of the header.
    labels: Vec<String>,
    separator: char,
    /// True if the header has a blank after each separator, so that rows look like sentences.
    is_spaced: bool,
}

/// Adds all names in the text.
pub(super) fn read(text: &str, format: ListFormat, names: &mut Names) -> Result<(), String> {
    let text = without_separator_line(text);
    let separator = likely_separator(text);
    let Some(header) = Header::find(text, separator, format) else {
        return read_plain(Records::new(text, separator), names);
    };
    if header.record.width() > 1 && format == ListFormat::Text {
        return Err(format!(
            "line {} has several columns; a file with a table must have a name that ends in .csv",
            header.record.line
        ));
    }
    for Record { line, .. } in &header.titles {
        let title = format!("line {line} is ignored, because it is above the table's header");
        names.left_out.push(title);
    }
    let table = Table::new(&header, names.purpose);
    names.has_other_cells = table.labels.len() > 1 || !header.titles.is_empty();
    table.read(table.rows(&header), names)
}

/// Removes the line with the separator, which Excel may write before the table.
fn without_separator_line(text: &str) -> &str {
    text.strip_prefix("sep=").map_or(text, |rest| rest.trim_start_matches(SEPARATORS))
}

/// Reads a list without a header. Other data cannot be recognised there, so several columns must be
/// full names, or one row of short ones.
fn read_plain(records: Records<'_>, names: &mut Names) -> Result<(), String> {
    let no_header = |line: usize| {
        let headers = known_headers();
        format!("line {line} has several columns, but none has the header of names: {headers}")
    };
    let mut first_wide_line = None;
    let mut rows = 0;
    let mut all_full = true;
    let mut has_dot = false;
    for record in records {
        let record = record?;
        check_formula(&record)?;
        check_range(&record, names.purpose)?;
        if has_column_behind_comment(record.text) {
            return Err(no_header(record.line));
        }
        let cells = record.cells.iter().filter(|cell| !cell.is_empty());
        rows += usize::from(record.width() > 0);
        all_full &= cells.clone().all(|cell| is_full_name(cell));
        has_dot |= cells.clone().any(|cell| cell.contains('.'));
        first_wide_line = first_wide_line.or((record.width() > 1).then_some(record.line));
        if let Some(line) = first_wide_line.filter(|_| !all_full && (rows > 1 || has_dot)) {
            return Err(no_header(line));
        }
        for cell in cells {
            names.add_row(&[cell], Some(record.line)).map_err(|error| {
                let error = at_line(&error, &record);
                if rows > 1 {
                    return error;
                }
                format!("{error}; if that is a header, use one of these: {}", known_headers())
            })?;
        }
    }
    Ok(())
}

/// Refuses a range of names that was copied from the table of `--group`.
fn check_range(record: &Record<'_>, purpose: Purpose) -> Result<(), String> {
    let mut words = before_comment(record.text).split_whitespace();
    let Some(range) = words.find(|word| is_range(word)) else { return Ok(()) };
    let option = match purpose {
        Purpose::Ask => "--nodes",
        Purpose::Spare => "--except",
    };
    let line = record.line;
    Err(format!(
        "line {line}: a range such as {range:?} is not accepted, {RANGE_ADVICE} {option} -"
    ))
}

/// Returns true for a line such as `#4711,db1.example.net`, which is a row of a table and no comment.
fn has_column_behind_comment(line: &str) -> bool {
    let Some((before, comment)) = line.split_once('#') else { return false };
    // Tabs also align the words of a comment.
    let mut cells = comment.split([',', ';', '|']);
    let first = cells.next().unwrap_or_default();
    let is_remark = comment.starts_with(' ')
        || (first.starts_with(char::is_alphabetic) && first.contains(": "))
        || words(first).any(is_full_name);
    !is_remark
        && !before.split(SEPARATORS).any(|cell| is_full_name(unquoted(cell)))
        && cells.any(|cell| !cell.starts_with(' ') && is_full_name(unquoted(cell)))
}

/// Refuses a line that begins with the error of a spreadsheet's formula, and so seems to be a comment.
fn check_formula(record: &Record<'_>) -> Result<(), String> {
    let first = record.text.split(SEPARATORS).next().unwrap_or_default().trim();
    if FORMULA_ERRORS.contains(&first) {
        return Err(format!("line {} has no node name, but the error {first}", record.line));
    }
    Ok(())
}

impl Table {
    fn new(header: &Header<'_>, purpose: Purpose) -> Self {
        let labels = header.record.cells.clone();
        let known = labels.iter().enumerate().filter_map(|(at, cell)| Some((at, Label::of(cell)?)));
        let mut columns: Vec<_> =
            known.filter(|(at, _)| purpose == Purpose::Spare || *at == header.column).collect();
        // Beside `hostname`, a `Puppet server` is another node.
        if columns.iter().any(|(_, label)| *label == Label::Sure) {
            columns.retain(|(_, label)| *label != Label::Qualified);
        }
        let separator = header.rows.separator;
        let is_hostname = labels.get(header.column).is_some_and(|it| rundeck::is_hostname(it));
        let nodename = labels.iter().position(|label| rundeck::is_nodename(label));
        let nodename = nodename.filter(|_| purpose == Purpose::Ask && is_hostname);
        let is_spaced = is_spaced(header.record.text, separator);
        Self { columns, nodename, labels, separator, is_spaced }
    }

    /// Returns the records below the header.
    fn rows<'t>(&self, header: &Header<'t>) -> Records<'t> {
        let mut rows = header.rows.clone();
        rows.comment_column = self.labels.len() - 1;
        rows
    }

    fn read(&self, rows: Records<'_>, names: &mut Names) -> Result<(), String> {
        let mut sum = None;
        for record in rows {
            let record = record?;
            if record.is_comment() {
                self.check_comment(&record, names.purpose)?;
                check_formula(&record)?;
                continue;
            }
            // Only the last row can be a sum.
            if let Some(earlier) = sum.take() {
                self.add(&earlier, names)?;
            }
            if self.is_sum(&record) { sum = Some(record) } else { self.add(&record, names)? }
        }
        names.left_out.extend(sum.map(|Record { line, .. }| {
            format!("line {line} is ignored, because it contains a total and not a node")
        }));
        Ok(())
    }

    fn add(&self, record: &Record<'_>, names: &mut Names) -> Result<(), String> {
        let mut row = Row { line: Some(record.line), ..Row::default() };
        for (label, cell) in self.names_in(&record.cells) {
            if is_list_of_hosts(cell) {
                let hosts = lines(cell).map(str::trim).filter(|host| !host.is_empty());
                row.labelled.extend(hosts.take(NAMES_MAX + 1).map(|host| (label, host)));
            } else {
                row.labelled.push((label, cell));
            }
        }
        if !row.has_name() {
            return Err(format!("line {} has no node name", record.line));
        }
        self.check_width(record)?;
        match names.purpose {
            Purpose::Spare => {
                names.has_other_cells |= record.width() > 1;
                row.others.extend(record.text.split(self.separator).map(unquoted));
            }
            Purpose::Ask if record.cells.len() > 1 => {
                names.left_out.extend(self.row_in_quotes(record));
                if names.choice.is_none() {
                    names.choice = self.choice(record);
                }
            }
            Purpose::Ask => {}
        }
        row.add_to(names).map_err(|error| at_line(&error, record))
    }

    /// Returns the cells in the columns with names.
    fn names_in<'c>(&self, cells: &'c [String]) -> impl Iterator<Item = (Label, &'c str)> {
        let name = |(at, label): &(usize, Label)| {
            Some((*label, value(cells, self.column_in(cells, *at))?))
        };
        self.columns.iter().filter_map(name)
    }

    /// Returns the column that has the name in this row, in place of the usual one.
    fn column_in(&self, cells: &[String], usual: usize) -> usize {
        let has_name = |at: &usize| value(cells, *at).is_some_and(|name| !name.is_empty());
        let has_address = |_: &usize| value(cells, usual).is_some_and(rundeck::is_address);
        self.nodename.filter(has_name).filter(has_address).unwrap_or(usual)
    }

    fn is_sum(&self, record: &Record<'_>) -> bool {
        let is_sum = |cell: &str| SUMS.iter().any(|sum| sum.eq_ignore_ascii_case(cell));
        self.labels.len() > 1
            && record.cells.iter().any(|cell| is_sum(cell))
            && !record.cells.iter().any(|cell| is_full_name(cell))
            && self.names_in(&record.cells).all(|(_, name)| name.is_empty() || is_sum(name))
    }

    /// Refuses a row with more cells than the header, if they may have moved its name or be names too.
    fn check_width(&self, record: &Record<'_>) -> Result<(), String> {
        // What seems to be a comment may be a cell such as `see #4711`, and the cells after it.
        let has_comment =
            record.text.rsplit_once('#').is_some_and(|(_, end)| !end.starts_with(' '));
        let uncut = has_comment.then(|| self.cells_of(record.text)).flatten();
        let cells = uncut.as_ref().unwrap_or(&record.cells);
        if cells.iter().skip(self.labels.len()).all(String::is_empty) {
            return Ok(());
        }
        let full = cells.iter().filter(|cell| is_full_name(before_comment(cell))).count();
        let full_names = self.names_in(cells).filter(|(_, name)| is_full_name(name)).count();
        let is_first = self.labels.len() > 1 && self.columns.iter().all(|(at, _)| *at == 0);
        if full <= full_names && (full_names > 0 || is_first) {
            return Ok(());
        }
        Err(format!(
            "line {} has more cells than the header; put a cell with {:?} in double quotes",
            record.line, self.separator
        ))
    }

    /// Refuses a comment that may be a row whose first cell is `#4711` or `#DIV/0!`.
    fn check_comment(&self, record: &Record<'_>, purpose: Purpose) -> Result<(), String> {
        let Some((_, comment)) = record.text.split_once('#') else { return Ok(()) };
        let has_blank = comment.starts_with(' ');
        // Editors disable a row with `# `. If that guess is wrong, a node that is to be spared acts.
        if has_blank && purpose == Purpose::Ask {
            return Ok(());
        }
        let line = record.text.replace('#', " ");
        let parsed = self.cells_of(&line);
        // The name may follow on a later line, after a cell with line breaks.
        let is_continued = parsed.is_none() && !has_blank;
        let split = || line.split(self.separator).map(|cell| unquoted(cell).to_owned()).collect();
        let cells: Vec<_> = parsed.unwrap_or_else(split);
        if self.is_disabled_row(&cells) {
            return Ok(());
        }
        let has_words = cells.first().is_some_and(|cell| cell.contains(' '));
        let is_set_off = comment.trim_start_matches('#').starts_with(' ') && !self.is_spaced;
        let is_prose = is_spaced(comment, self.separator) && (has_words || is_set_off);
        let later = self.columns.iter().filter(|(at, _)| *at > 0);
        let mut later = later.filter_map(|(at, _)| cells.get(*at));
        let name = later.find(|name| is_full_name(name) || (!is_prose && node(name).is_ok()));
        let moved = || cells.iter().skip(1).find(|cell| !is_prose && is_full_name(cell));
        if name.or_else(moved).is_none() && !is_continued {
            return Ok(());
        }
        Err(format!(
            "line {} begins with #, but may be the row of a node; put its first cell in double quotes, or remove the line",
            record.line
        ))
    }

    /// Returns true if the `#` of a comment with these cells is directly before the name of a node.
    fn is_disabled_row(&self, cells: &[String]) -> bool {
        let Some(first) = cells.first() else { return false };
        let names = self.names_in(cells).map(|(_, name)| name);
        let full: Vec<_> = names.filter(|name| is_full_name(name)).collect();
        let is_short_form = full.iter().any(|name| abbreviations(name).any(|short| short == first));
        is_short_form
            || self.columns.first().is_some_and(|(at, label)| {
                let is_only_name =
                    self.columns.len() == 1 || (*label == Label::Sure && full.is_empty());
                *at == 0 && (is_only_name || is_full_name(first))
            })
    }

    /// Returns a warning if a line of a cell looks like a row, which two stray quotes have enclosed.
    fn row_in_quotes(&self, record: &Record<'_>) -> Option<String> {
        let (column, _) = self.columns.first()?;
        let own = before_comment(record.cells.get(*column)?);
        let mut later = record.text.lines().zip(record.line..).skip(1);
        later.find_map(|(text, line)| {
            let cells = text.split(self.separator);
            let name = unquoted(cells.clone().nth(*column)?);
            let is_row = cells.count() == self.labels.len()
                && !is_spaced(text, self.separator)
                && node(name).is_ok()
                && is_full_name(name) == is_full_name(own)
                && !record.cells.iter().any(|cell| before_comment(cell) == name);
            is_row.then(|| {
                format!("{name} is not asked, because line {line} is part of a cell in quotes")
            })
        })
    }

    /// Returns the column with the names, and another in which this row has a full host name.
    fn choice(&self, record: &Record<'_>) -> Option<(String, String)> {
        let used = self.column_in(&record.cells, self.columns.first()?.0);
        let mut cells = record.cells.iter().enumerate();
        let (other, _) = cells.find(|(at, cell)| *at != used && is_full_name(cell))?;
        let describe = |at: usize| Some(format!("column {} ({})", at + 1, self.labels.get(at)?));
        Some((describe(used)?, describe(other)?))
    }

    /// Splits a record into cells as if it had no comment. Returns `None` if a quote is not closed.
    fn cells_of(&self, text: &str) -> Option<Vec<String>> {
        let mut records = Records::new(text, self.separator);
        records.comment_column = usize::MAX;
        records.next().map_or(Some(Vec::new()), |record| Some(record.ok()?.cells))
    }
}

/// Returns a cell without its quotes and comment.
fn value(cells: &[String], column: usize) -> Option<&str> {
    Some(unquoted(before_comment(cells.get(column)?)))
}

/// Returns true if a cell has several lines, each with a full host name.
fn is_list_of_hosts(cell: &str) -> bool {
    cell.contains('\n')
        && lines(cell).map(str::trim).all(|line| line.is_empty() || is_full_name(line))
}

/// Returns true if every separator in a text is followed by a blank, as in a sentence.
fn is_spaced(text: &str, separator: char) -> bool {
    text.split(separator).skip(1).all(|part| part.is_empty() || part.starts_with(' '))
}

fn at_line(error: &str, record: &Record<'_>) -> String {
    format!("{error} (line {})", record.line)
}
