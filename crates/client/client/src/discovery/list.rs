//! Parses lists of nodes: text, tables, JSON, YAML, inventories of OpenBolt, or the output of
//! `req -o json`.

mod documents;
mod entries;
mod excluded;
mod gaps;
mod inventory;
mod mentions;
mod piece;
mod records;
mod row;
mod rundeck;
mod spellings;
mod structure;
mod table;

use std::path::{Path, PathBuf};

use antiphon_wire::{IdError, Identity};

pub(crate) use entries::{OwnEntries, OwnList, near_matches};
pub(crate) use excluded::Excluded;

use super::Discovered;
use crate::environment::fabric::Missing;

/// The maximum number of names in a list. A longer one is refused.
const NAMES_MAX: usize = 1_000_000;

const BYTE_ORDER_MARK: char = '\u{feff}';

/// The format of a list. The content determines how a list is parsed. This format only matters if
/// the content is ambiguous.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ListFormat {
    /// One identity on each line. `#` starts a comment.
    Text,
    /// A list of strings, or of objects that contain a node name.
    Json,
    /// The same structure as `Json`, in YAML.
    Yaml,
    /// The JSON results of a request. They select the nodes that answered successfully.
    Results,
    /// Any format, including a table whose header identifies the column with the names.
    Guess,
}

/// The reason why a list is invalid.
#[derive(Debug, thiserror::Error)]
pub enum ListError {
    /// The text does not have the expected format, or contains something other than nodes.
    #[error("node list {}: {detail}", path.display())]
    Malformed {
        /// The origin of the list.
        path: PathBuf,
        /// The mistake and its line.
        detail: String,
    },
    /// No node can have this name.
    #[error("node list {}", path.display())]
    Identity {
        /// The origin of the list.
        path: PathBuf,
        /// The name, and the rule that it breaks.
        source: IdError,
    },
}

/// The content of a text that may be a list.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ListKind {
    /// Fully qualified host names.
    FullNames,
    /// Only comments or a header.
    Empty,
    /// Short names, or no list at all.
    Other,
}

/// The use of a list, which decides what is safe if several columns or keys could hold the names.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Purpose {
    /// The nodes are asked, so only the preferred column or key counts.
    Ask,
    /// The nodes are left out, so all of them count.
    Spare,
}

/// The way in which a text is parsed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Syntax {
    /// Lines with one or more columns.
    Table,
    /// JSON or YAML.
    Documents,
}

/// The content of a list. Limit: [`NAMES_MAX`].
#[derive(Debug)]
struct Names {
    purpose: Purpose,
    found: Vec<Entry>,
    /// Messages about lines that are ignored.
    left_out: Vec<String>,
    /// The nodes on which the action of a result has failed.
    failed: Vec<String>,
    /// The nodes that were asked for a result, and did not answer.
    silent: Vec<String>,
    /// The agents and actions of the results that `--show-if` has narrowed.
    selections: Vec<(String, String)>,
    /// The regions that the results lack, if their nodes are asked.
    gaps: Missing,
    /// True if a list of nodes to spare may have cells, keys or values besides its names.
    has_other_cells: bool,
    /// The column or key whose nodes are asked, and another one with full host names.
    choice: Option<(String, String)>,
}

/// A name in a list.
#[derive(Clone, Debug, PartialEq, Eq)]
struct Entry {
    node: Identity,
    line: Option<usize>,
    /// A number that the names of one row share. `None` for a node in a result.
    row: Option<usize>,
}

impl ListFormat {
    /// Returns the format that the extension of a file name suggests.
    pub(crate) fn of_file(path: &Path) -> Self {
        let end = path.extension().and_then(|end| end.to_str()).unwrap_or_default();
        match end.to_lowercase().as_str() {
            "json" => Self::Json,
            "yaml" | "yml" => Self::Yaml,
            "csv" | "tsv" => Self::Guess,
            _ => Self::Text,
        }
    }
}

impl Syntax {
    fn of(text: &str, format: ListFormat) -> Self {
        let is_documents = format == ListFormat::Yaml || is_structured(text);
        if is_documents { Self::Documents } else { Self::Table }
    }
}

/// Parses a list. `origin` is only used in messages.
pub(crate) fn parse_list(
    text: &str,
    format: ListFormat,
    origin: &Path,
) -> Result<Discovered, ListError> {
    let names = Names::parse(text, format, Purpose::Ask, origin)?;
    let mut discovered =
        Discovered { troubles: names.left_out, gaps: names.gaps, ..Discovered::default() };
    discovered.notes.extend(names.choice.map(|(used, other)| {
        let list = origin.display();
        format!("node list {list}: the nodes are those in {used}; {other} also has host names")
    }));
    for name in names.failed {
        discovered.troubles.push(format!("{name} is skipped, because it failed in these results"));
    }
    names.found.into_iter().for_each(|entry| discovered.add(entry.node));
    Ok(discovered)
}

impl Names {
    fn new(purpose: Purpose) -> Self {
        Self {
            purpose,
            found: Vec::new(),
            left_out: Vec::new(),
            failed: Vec::new(),
            silent: Vec::new(),
            selections: Vec::new(),
            gaps: Missing::default(),
            has_other_cells: false,
            choice: None,
        }
    }

    fn parse(
        text: &str,
        format: ListFormat,
        purpose: Purpose,
        origin: &Path,
    ) -> Result<Self, ListError> {
        let mut names = Self::new(purpose);
        let read = names.read(text, format);
        read.map_err(|detail| ListError::Malformed { path: origin.to_owned(), detail })?;
        Ok(names)
    }

    fn read(&mut self, text: &str, format: ListFormat) -> Result<(), String> {
        let text = text.trim_start_matches(BYTE_ORDER_MARK);
        // `jq` prints this for a key that does not exist.
        if text.trim() == "null" {
            return Err("null is not a list; an empty list is []".to_owned());
        }
        match Syntax::of(text, format) {
            Syntax::Table => table::read(text, format, self),
            Syntax::Documents => structure::read(text, self),
        }
    }

    /// Adds the names that one row has for its node.
    fn add_row(&mut self, names: &[&str], line: Option<usize>) -> Result<(), String> {
        let row = Some(self.found.len());
        for name in names {
            self.check_room()?;
            self.found.push(Entry { node: node(name)?, line, row });
        }
        Ok(())
    }

    /// Adds a node of a result.
    fn add_sender(&mut self, name: &str) -> Result<(), String> {
        self.check_room()?;
        self.found.push(Entry { node: node(name)?, line: None, row: None });
        Ok(())
    }

    fn add_failed(&mut self, name: &str) -> Result<(), String> {
        self.check_room()?;
        self.failed.push(name.to_owned());
        Ok(())
    }

    fn check_room(&self) -> Result<(), String> {
        if self.found.len() + self.failed.len() < NAMES_MAX {
            Ok(())
        } else {
            Err(too_many_names())
        }
    }
}

/// Returns true if a text is JSON or YAML, and not lines with names.
fn is_structured(text: &str) -> bool {
    let mut lines = records::lines(text).map(records::before_comment);
    let Some(first) = lines.find(|line| !line.is_empty()) else { return false };
    let begins_list = |line: &str| {
        line.starts_with("- ")
            || line.split_once(": ").is_some_and(|(_, rest)| rest.starts_with('['))
    };
    // `Freeze: December` may also be the title of a table, so such a line needs a list after it.
    let is_key = first.split_once(": ").is_some_and(|(key, _)| key.chars().all(is_name_character));
    first.starts_with(['{', '['])
        || first.starts_with("- ")
        || first.starts_with("%YAML")
        || first == "---"
        || first.ends_with(':')
        || (is_key && (begins_list(first) || lines.any(begins_list)))
}

/// Returns the identity of a node. Accepts fewer characters than a subject does, because the others
/// are probably remains of list syntax.
pub(super) fn node(name: &str) -> Result<Identity, String> {
    let stray = name.chars().find(|c| !is_name_character(*c));
    match (Identity::try_from(name), stray) {
        (Err(error), _) => Err(error.to_string()),
        (Ok(_), Some(stray)) => Err(format!("{name:?} is not an identity: it contains {stray:?}")),
        (Ok(node), None) => Ok(node),
    }
}

fn is_name_character(character: char) -> bool {
    character.is_alphanumeric() || "-_.".contains(character)
}

/// Returns true if a text has the form of a fully qualified host name. Addresses, numbers and dates
/// have dots too, but no letters.
fn is_full_name(text: &str) -> bool {
    text.contains('.') && text.contains(char::is_alphabetic) && node(text).is_ok()
}

/// Returns the kind of list with which an input begins.
pub(crate) fn list_kind(text: &str) -> ListKind {
    match list_kind_for(Purpose::Ask, text) {
        // The hosts may be in two lists, or beside a column with the names of their owners.
        ListKind::Other => list_kind_for(Purpose::Spare, text),
        kind @ (ListKind::FullNames | ListKind::Empty) => kind,
    }
}

fn list_kind_for(purpose: Purpose, text: &str) -> ListKind {
    let mut names = Names::new(purpose);
    let is_valid = names.read(text, ListFormat::Guess).is_ok();
    let mut rows = names.found.chunk_by(|first, second| first.row == second.row);
    let all_full = rows.all(|row| row.iter().any(|entry| is_full_name(entry.node.as_str())));
    match names.found.len() {
        0 if is_valid => ListKind::Empty,
        // One line before a mistake may be a command of a script, such as `cleanup.sh`.
        count if all_full && (is_valid || count > 1) => ListKind::FullNames,
        _ => ListKind::Other,
    }
}

fn too_many_names() -> String {
    format!("it has more than {NAMES_MAX} names")
}

#[cfg(test)]
mod tests {
    use super::*;

    fn names(text: &str, format: ListFormat) -> Result<Vec<String>, String> {
        let list = parse_list(text, format, Path::new("nodes"));
        list.map(|list| list.nodes.iter().map(ToString::to_string).collect())
            .map_err(|error| crate::one_line(&error))
    }

    #[test]
    fn range_is_refused_with_the_way_to_select_its_nodes() {
        for text in ["web[01-05].us\n", "web[01-18,28].ap", "db1.eu web[1,3].eu", "db1\nweb[1-2]"] {
            for (purpose, end) in [(Purpose::Ask, "--nodes -"), (Purpose::Spare, "--except -")] {
                let error = Names::new(purpose).read(text, ListFormat::Guess).unwrap_err();
                assert!(error.contains("a range") && error.ends_with(end), "{text}: {error}");
            }
        }
        assert_eq!(names("db1 # not web[1-2]", ListFormat::Guess).unwrap(), ["db1"]);
    }

    #[test]
    fn every_usual_form_names_the_same_nodes() {
        for text in [
            "n1.example.net\n\n# no\n n2 # yes\n",
            "\u{feff}n1.example.net\r\nn2\r\n",
            "\"n1.example.net\",\n'n2',\n",
            "hostname\nn1.example.net\nn2\n",
            "Hostname;Location;IP\nn1.example.net;\"Malta; Gozo\";10.0.0.1\nn2;x;10.0.0.2\n",
            "sep=;\nname;ip\nn1.example.net;10.0.0.1\nn2;10.0.0.2\n",
            "ip\tname\n10.0.0.1\tn1.example.net\n10.0.0.2\tn2\n",
            "[\"n1.example.net\", \"n2\"]",
            "['n1.example.net', n2,]",
            "[\n  {\"certname\": \"n1.example.net\", \"ip\": \"10.0.0.1\"},\n  {\"certname\": \"n2\"}\n]",
            "{\"nodes\": [\"n1.example.net\", {\"name\": \"n2\", \"facts\": {}}]}",
            "{\"sender\": \"n1.example.net\"}\n{\"sender\": \"n2\"}\n",
            "---\n- n1.example.net\n- \"n2\"\n",
            "- n1.example.net # yes\n- name: n2\n  ip: 10.0.0.2\n",
            "hosts:\n  - n1.example.net\n  - n2\n",
            "hosts: [n1.example.net, n2]\n",
            "--- # web\n- n1.example.net\n- n2\n",
            "owner: ops\nhosts: # web\n- n1.example.net\n- n2\n",
            "targets:\n- {name: web, uri: n1.example.net}\ngroups:\n- {name: a, targets: [web, n2]}\n",
        ] {
            assert_eq!(names(text, ListFormat::Guess).unwrap(), ["n1.example.net", "n2"], "{text}");
        }
        let row = "n1.example.net, n2.example.net,n3.example.net";
        assert_eq!(names(row, ListFormat::Guess).unwrap().len(), 3);
    }

    #[test]
    fn the_ending_counts_in_any_letter_case() {
        for (name, format) in [
            ("a.JSON", ListFormat::Json),
            ("a.Yml", ListFormat::Yaml),
            ("a.CSV", ListFormat::Guess),
            ("a", ListFormat::Text),
        ] {
            assert_eq!(ListFormat::of_file(Path::new(name)), format);
        }
    }

    #[test]
    fn what_is_no_name_is_refused_with_its_line() {
        for (text, error) in [
            ("n1\nn 2", "\"n 2\" is not an identity"),
            ("n1\n\nweb[1-3]\n", "line 3: a range such as \"web[1-3]\" is not accepted"),
            ("[\"n1\",\n\"n2:22\"]", "it contains ':' (line 2)"),
            ("[\"n1\",\n7]", "7 is not the name of a node"),
            ("a: b", "\"a: b\" is not an identity"),
            ("web1,Debian\nweb2,RedHat\n", "line 1 has several columns, but none has the header"),
            ("n1.example.net,10.0.0.1\n", "line 1 has several columns, but none has the header"),
            ("name;ip\nn1;10.0.0.1\n", "a file with a table must have a name that ends in .csv"),
            ("{\"a\": 1}", "no node name in"),
            ("{", "line 1"),
            ("{\"name\": \"n1\"}\n{\"name\": \"n 2\"}", "(line 2)"),
            ("targets:\n- n1\n- name: shop\n", "its host is unknown (line 3)"),
            (
                "groups:\n- name: db\n- name: web\n  groups:\n  - name: a\n    targets:\n    - n1\n    - db\n",
                "list the targets of the group instead (line 8)",
            ),
        ] {
            let found = names(text, ListFormat::Text).unwrap_err();
            assert!(found.starts_with("node list nodes: ") && found.contains(error), "{found}");
        }
    }

    #[test]
    fn results_name_the_nodes_that_answered_well_and_say_who_is_left_out() {
        let text = r#"{"replies":[{"sender":"n1","statuscode":0},{"sender":"n2","statuscode":1}]}"#;
        let list = parse_list(text, ListFormat::Guess, Path::new("nodes")).unwrap();
        assert_eq!(list.nodes.len(), 1);
        assert_eq!(list.troubles, ["n2 is skipped, because it failed in these results"]);
    }

    #[test]
    fn the_sum_below_a_table_is_no_node() {
        let text = "name,packages\nn1,3\nn2,4\nTotal,7\n";
        let list = parse_list(text, ListFormat::Guess, Path::new("nodes")).unwrap();
        assert_eq!(list.nodes.len(), 2);
        assert_eq!(
            list.troubles,
            ["line 4 is ignored, because it contains a total and not a node"]
        );
    }

    #[test]
    fn a_title_above_a_table_is_ignored_with_a_message() {
        for text in [
            "Nodes in Malta\n\nhostname;site\nn1.example.net;a\nn2;b\n",
            "Details,,Values\ncertname,team,packages\nn1.example.net,Ops,3\nn2,Shop,4\n",
        ] {
            let list = parse_list(text, ListFormat::Guess, Path::new("nodes")).unwrap();
            let names: Vec<_> = list.nodes.iter().map(ToString::to_string).collect();
            assert_eq!(names, ["n1.example.net", "n2"], "{text}");
            assert_eq!(
                list.troubles,
                ["line 1 is ignored, because it is above the table's header"]
            );
        }
    }

    #[test]
    fn a_node_that_is_listed_twice_is_found_once() {
        let list = parse_list("n1\nn1\n", ListFormat::Text, Path::new("nodes")).unwrap();
        assert_eq!((list.nodes.len(), list.copies.len()), (1, 1));
    }
}
