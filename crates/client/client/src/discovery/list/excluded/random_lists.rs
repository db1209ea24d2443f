//! Writes random lists in every format. Each must spare all nodes that it names, or stop the command.

use std::path::Path;

use antiphon_wire::Identity;
use rand_chacha::ChaCha8Rng;
use rand_core::{Rng as _, SeedableRng as _};
use serde_json::{Value, json};

use super::Excluded;
use crate::discovery::ListFormat;
use crate::one_line;

const LISTS: u64 = 600;

const NAME_LABELS: [&str; 6] = ["hostname", "fqdn", "certname", "name", "host", "node"];
const OTHER_LABELS: [&str; 7] =
    ["ticket", "reason", "Ticket #", "until", "os.family", "standby", "data"];
/// Labels of nodes that the reader does not know.
const UNKNOWN_LABELS: [&str; 4] = ["VM Name", "Rechner", "Standby host", "CI"];
const LIST_KEYS: [&str; 4] = ["nodes", "hosts", "servers", "identities"];

/// Values of other columns. Those of `TRICKY` may make a list ambiguous.
const PLAIN: [&str; 7] = ["4711", "ops", "", "see #4711", "a, b; c", "5\" disk", "one\ntwo words"];
const TRICKY: [&str; 10] =
    ["#4711", "# 4711", "#DIV/0!", "#", "\"open", "shut\"", "a,b", "alice.smith", "Total", "a # b"];
const COMMENTS: [&str; 6] = [
    "# freeze",
    "#",
    "  # until Friday, ask ops",
    "# \"open",
    "####",
    "# web0.us.example.net is done",
];

/// A node that only comments name.
const UNLISTED: &str = "web0.us.example.net";
/// The number of nodes that other columns may name.
const PEERS: usize = 3;

struct Writer {
    random: ChaCha8Rng,
    /// True if the list is one that must be read.
    is_ordinary: bool,
    nodes: Vec<String>,
}

impl Writer {
    fn new(seed: u64) -> Self {
        let random = ChaCha8Rng::seed_from_u64(seed);
        let mut writer = Self { random, is_ordinary: seed.is_multiple_of(2), nodes: Vec::new() };
        let domain = writer.pick(&["", ".eu.example.net", ".eu.example.net"]);
        writer.nodes = (0..=writer.below(5)).map(|index| format!("db{index}{domain}")).collect();
        writer
    }

    fn below(&mut self, limit: usize) -> usize {
        self.random.next_u32() as usize % limit
    }

    fn pick<T: Copy>(&mut self, choices: &[T]) -> T {
        choices[self.below(choices.len())]
    }

    fn value(&mut self) -> &'static str {
        if self.is_ordinary || self.below(2) == 0 { self.pick(&PLAIN) } else { self.pick(&TRICKY) }
    }

    /// Returns a value for another column than that of the nodes. It may name a further node.
    fn other_value(&mut self) -> String {
        if self.is_ordinary || self.below(6) > 0 {
            return self.value().to_owned();
        }
        let name =
            format!("peer{}{}", self.below(PEERS), self.pick(&["", ".us", ".us.example.net"]));
        let name = if self.below(3) == 0 { name.to_uppercase() } else { name };
        self.pick(&["@", "@", "after @.", "(@)", "a,@", "first\n @", "see#4711/@"])
            .replace('@', &name)
    }

    /// Returns different labels in random order, and the index of that with the nodes.
    fn labels(&mut self) -> (Vec<&'static str>, usize) {
        let is_known = self.is_ordinary || self.below(3) > 0;
        let own = if is_known { self.pick(&NAME_LABELS) } else { self.pick(&UNKNOWN_LABELS) };
        let mut labels = vec![self.pick(&OTHER_LABELS)];
        if !is_known {
            labels.insert(self.below(2), self.pick(&NAME_LABELS));
        }
        for _ in 0..self.below(4) {
            let is_rival = !self.is_ordinary && self.below(2) == 0;
            let label = if is_rival { self.pick(&NAME_LABELS) } else { self.pick(&OTHER_LABELS) };
            if label != own && !labels.contains(&label) {
                labels.push(label);
            }
        }
        let column = self.below(labels.len() + 1);
        labels.insert(column, own);
        (labels, column)
    }

    /// Returns the rows of a table, starting with its header.
    fn rows(&mut self) -> Vec<Vec<String>> {
        let (labels, column) = self.labels();
        let mut rows = vec![labels.iter().map(ToString::to_string).collect()];
        for node in self.nodes.clone() {
            let cell = |at| {
                if at == column {
                    node.clone()
                } else if NAME_LABELS.contains(&labels[at]) && self.below(4) > 0 {
                    "esx1.eu.example.net".to_owned()
                } else {
                    self.other_value()
                }
            };
            let mut row: Vec<String> = (0..labels.len()).map(cell).collect();
            // Such a line is a comment, unless the reader can recognise its node.
            let is_recognised = NAME_LABELS.contains(&labels[column])
                && (node.contains('.') || !NAME_LABELS.contains(&labels[0]));
            if row[0].starts_with('#') && !is_recognised {
                row[0] = "4711".to_owned();
            }
            rows.push(row);
        }
        rows
    }

    fn with_comments(&mut self, lines: Vec<String>) -> String {
        let end = self.pick(&["\n", "\r\n"]);
        let mut text = String::new();
        for line in lines {
            if self.below(4) == 0 {
                text += self.pick(&COMMENTS);
                text += end;
            }
            text += &line;
            text += end;
        }
        text
    }

    fn text(&mut self) -> String {
        let nodes = self.nodes.clone();
        let line = |node| {
            let quote = self.pick(&["", "\"", "'"]);
            format!("{quote}{node}{quote}{}", self.pick(&["", ",", " # move, \"soon", "\t#4711"]))
        };
        let lines = nodes.into_iter().map(line).collect();
        self.with_comments(lines)
    }

    fn table(&mut self) -> String {
        use csv::QuoteStyle::{Always, Necessary, Never};
        let separator = self.pick(b",;\t|");
        let styles = [Always, Necessary, Never];
        let style = self.pick(&styles[..if self.is_ordinary { 2 } else { 3 }]);
        let line = |mut row: Vec<String>| {
            // Without quotes, these characters would make another table, which may be valid too.
            if matches!(style, Never) {
                row.iter_mut()
                    .for_each(|cell| cell.retain(|c| c != '\n' && c != char::from(separator)));
            }
            let mut builder = csv::WriterBuilder::new();
            let mut csv = builder.delimiter(separator).quote_style(style).from_writer(Vec::new());
            csv.write_record(row).unwrap();
            let line = String::from_utf8(csv.into_inner().unwrap()).unwrap();
            line.trim_end_matches('\n').to_owned()
        };
        let lines = self.rows().into_iter().map(line).collect();
        self.with_comments(lines)
    }

    /// Returns the elements of a list: names or objects.
    fn elements(&mut self) -> Vec<Value> {
        let rows = self.rows();
        let object = |row: &Vec<String>| rows[0].iter().cloned().zip(row.clone()).collect();
        let pairs = rows[1..].iter().zip(self.nodes.clone());
        pairs
            .map(|(row, node)| if self.below(3) == 0 { json!(node) } else { object(row) })
            .collect()
    }

    /// Returns a key for each element. Keys may repeat only in a list that need not be read.
    fn keyed(&mut self) -> Vec<(&'static str, Vec<Value>)> {
        let mut first = self.elements();
        let second = first.split_off(self.below(first.len()));
        let (one, other) = (self.below(4), self.below(4));
        let other = if self.is_ordinary && one == other { (one + 1) % 4 } else { other };
        vec![(LIST_KEYS[one], first), (LIST_KEYS[other], second)]
    }

    fn json(&mut self) -> String {
        if self.below(2) == 0 {
            return format!("{:#}", json!(self.elements()));
        }
        let keyed = self.keyed().into_iter();
        let fields: Vec<_> = keyed.map(|(key, list)| format!("{key:?}: {}", json!(list))).collect();
        format!("{{{}}}", fields.join(",\n"))
    }

    fn yaml(&mut self) -> String {
        let mut lines = Vec::new();
        for (key, elements) in self.keyed() {
            lines.push(format!("{key}:"));
            for element in elements {
                let Some(fields) = element.as_object().filter(|_| self.below(2) == 0) else {
                    lines.push(format!("- {element}"));
                    continue;
                };
                lines.push("-".to_owned());
                for (key, value) in fields {
                    let is_quoted = self.is_ordinary || self.below(2) == 0;
                    let bare = value.as_str().unwrap().to_owned();
                    lines.push(format!(
                        "  {key:?}: {}",
                        if is_quoted { value.to_string() } else { bare }
                    ));
                }
            }
        }
        self.with_comments(lines)
    }
}

/// Returns the nodes of a fleet that act despite a list, or the error that stops the command.
fn acting(text: &str, format: ListFormat, fleet: &[String]) -> Result<Vec<String>, String> {
    let excluded = Excluded::parse(text.to_owned(), format, Path::new("list"));
    let excluded = excluded.map_err(|error| one_line(&error))?;
    let fleet = fleet.iter().map(|name| name.parse::<Identity>().unwrap());
    let (left_out, acting): (Vec<_>, Vec<_>) = fleet.partition(|it| excluded.nodes.contains(it));
    excluded.own.check(&left_out, &acting).map_err(|error| one_line(&error))?;
    Ok(acting.iter().map(ToString::to_string).collect())
}

#[test]
fn random_list_spares_all_nodes_that_it_names_or_stops() {
    type Write = fn(&mut Writer) -> String;
    let formats: [(ListFormat, Write); 4] = [
        (ListFormat::Text, Writer::text),
        (ListFormat::Guess, Writer::table),
        (ListFormat::Json, Writer::json),
        (ListFormat::Yaml, Writer::yaml),
    ];
    let mut wrong = Vec::new();
    let mut stopped_by_other_cells = 0;
    for seed in 0..LISTS {
        for (format, write) in formats {
            let mut writer = Writer::new(seed);
            let text = write(&mut writer);
            let peers = (0..PEERS).map(|index| format!("peer{index}"));
            let named = peers.filter(|peer| text.to_lowercase().contains(peer));
            let mut fleet: Vec<_> = named.map(|peer| format!("{peer}.us.example.net")).collect();
            fleet.extend(writer.nodes.clone());
            fleet.push(UNLISTED.to_owned());

            let result = acting(&text, format, &fleet);

            let is_right = match &result {
                Ok(acting) => acting == &[UNLISTED],
                Err(error) => {
                    !writer.is_ordinary && (error.contains("line ") || error.contains("resembles"))
                }
            };
            wrong.extend((!is_right).then(|| format!("seed {seed}: {result:?}\n{text}")));
            stopped_by_other_cells +=
                u64::from(result.is_err_and(|it| it.contains("list that node")));
        }
    }
    assert!(wrong.is_empty(), "{}", wrong.join("\n"));
    assert!(stopped_by_other_cells > LISTS / 10, "{stopped_by_other_cells}");
}
