//! Groups the nodes of a command by their replies. Pure.
//!
//! A [`Census`] takes each node once, with its reply or the reason why it has none. [`Groups`] has the
//! resulting rows, so each node is in exactly one of them.

mod columns;
mod ranges;

use std::borrow::Cow;
use std::collections::{BTreeMap, BTreeSet, HashMap, HashSet};

use serde_json::{Map, Value};

pub(crate) use columns::Columns;
pub(crate) use ranges::{Ranges, Word, common_domain};

/// The data of a successful reply.
type Data = Map<String, Value>;

/// A node. Two regions may have nodes of the same name.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(crate) struct Node<'a> {
    pub(crate) name: &'a str,
    /// `None` if no reply and no gateway has shown the region.
    pub(crate) region: Option<&'a str>,
}

/// The reason why a node is not grouped by its values, in the order of the rows.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Status<'a> {
    /// The node has succeeded, and `--show-if` does not select its reply.
    NotSelected,
    /// `--show-if` compares a value of the node that is not a number.
    NotComparable,
    DoneEarlier,
    LeftOut,
    NotAsked,
    Running,
    /// The node has failed with this message.
    Failed(&'a str),
    FailedEarlier(&'a str),
    /// The node has not run a task or Puppet, for this reason.
    NotRun(&'a str),
    /// The result of the work that `--wait` has followed is not known, for this reason.
    Unknown(&'a str),
    /// The node has refused or failed to report the state of a task, with this message.
    Unreported(&'a str),
    /// The node has replied although it was not sent the request.
    Unexpected,
    /// A task has one result for each name, and a node of another region has this name too.
    Namesake,
    Silent,
    Missed,
    /// The node is offline, and may not match the filter.
    MaybeMissed,
}

/// The reason why a region may have nodes that cannot even be counted.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Blind {
    /// The region was reached, or it is not known which region has the nodes.
    Uncertain,
    Away,
    Unreached,
}

#[derive(Clone, Copy, Debug)]
enum Entry<'a> {
    Reply(&'a Data),
    Other(Status<'a>),
}

/// The nodes of a command. Limit: its replies, the nodes of its job, and the missed nodes of its search.
#[derive(Debug, Default)]
pub(crate) struct Census<'a> {
    entries: Vec<(Node<'a>, Entry<'a>)>,
    /// The position of each node in `entries`.
    positions: HashMap<Node<'a>, usize>,
    names: HashSet<&'a str>,
    unnamed: BTreeMap<Status<'a>, Vec<(&'a str, u64)>>,
    blind: BTreeMap<Blind, BTreeSet<&'a str>>,
    repeated: BTreeSet<&'a str>,
}

/// The rows of the table: first the values, from the most frequent to the rarest, then all other nodes.
#[derive(Debug)]
pub(crate) struct Groups<'a> {
    /// The names of the outputs whose values the rows have.
    pub(crate) columns: Vec<String>,
    /// The column that has the client's own words, so that `failed` there is not a node's text.
    pub(crate) result_column: Option<usize>,
    pub(crate) values: Vec<(Vec<Cow<'a, str>>, Members<'a>)>,
    /// The outputs that `--group-by` could name. Empty unless whole replies were compared, and few are equal.
    pub(crate) choices: Vec<&'a str>,
    pub(crate) others: BTreeMap<Status<'a>, Members<'a>>,
    /// The regions with an unknown number of further nodes.
    pub(crate) blind: BTreeMap<Blind, BTreeSet<&'a str>>,
    /// The nodes that have replied more than once from one region. Each is counted once.
    pub(crate) repeated: BTreeSet<&'a str>,
}

/// The nodes of one row.
#[derive(Clone, Debug, Default)]
pub(crate) struct Members<'a> {
    pub(crate) nodes: Vec<Node<'a>>,
    /// The numbers of further nodes whose names their regions have not reported.
    pub(crate) unnamed: Vec<(&'a str, u64)>,
}

impl<'a> Census<'a> {
    /// Adds a successful reply.
    pub(crate) fn add_reply(&mut self, node: Node<'a>, data: &'a Data) {
        self.enter(node, Entry::Reply(data));
    }

    /// Adds a reply that is not grouped by its values, such as a failure.
    pub(crate) fn add_other_reply(&mut self, node: Node<'a>, status: Status<'a>) {
        self.enter(node, Entry::Other(status));
    }

    fn enter(&mut self, node: Node<'a>, entry: Entry<'a>) {
        let position = *self.positions.entry(node).or_insert(self.entries.len());
        let Some((_, earlier)) = self.entries.get_mut(position) else {
            self.names.insert(node.name);
            return self.entries.push((node, entry));
        };
        self.repeated.insert(node.name);
        if entry.importance() > earlier.importance() {
            *earlier = entry;
        }
    }

    /// Adds a node without a reply, unless it may be one that has been added already.
    pub(crate) fn add(&mut self, node: Node<'a>, status: Status<'a>) {
        let is_counted = match node.region {
            None => self.has(node.name),
            Some(_) => [node, Node { region: None, ..node }]
                .iter()
                .any(|same| self.positions.contains_key(same)),
        };
        if !is_counted {
            self.enter(node, Entry::Other(status));
        }
    }

    /// Adds a further node with a name that has been added already. Its region is unknown.
    pub(crate) fn add_namesake(&mut self, name: &'a str) {
        self.entries.push((Node { name, region: None }, Entry::Other(Status::Namesake)));
    }

    /// Returns true if a node of this name has been added, in any region.
    pub(crate) fn has(&self, name: &str) -> bool {
        self.names.contains(name)
    }

    /// Adds nodes that a region has only counted.
    pub(crate) fn add_unnamed(&mut self, region: &'a str, number: u64, status: Status<'a>) {
        if number > 0 {
            self.unnamed.entry(status).or_default().push((region, number));
        }
    }

    /// Notes that there may be an unknown number of further nodes, in a region or anywhere.
    pub(crate) fn add_blind(&mut self, region: Option<&'a str>, reason: Blind) {
        let is_noted = |region| self.blind.values().any(|regions| regions.contains(region));
        if !region.is_some_and(is_noted) {
            self.blind.entry(reason).or_default().extend(region);
        }
    }

    /// Returns the rows.
    pub(crate) fn group(self, columns: &'a Columns) -> Groups<'a> {
        let Self { entries, unnamed, blind, repeated, positions, names } = self;
        drop((positions, names));
        let mut others = BTreeMap::<_, Members<'_>>::new();
        let (mut nodes, mut replies) = (Vec::new(), Vec::new());
        for (node, entry) in entries {
            match entry {
                Entry::Reply(data) => {
                    nodes.push(node);
                    replies.push(data);
                }
                Entry::Other(status) => others.entry(status).or_default().nodes.push(node),
            }
        }
        for (status, numbers) in unnamed {
            others.entry(status).or_default().unnamed = numbers;
        }
        let division = columns.divide(&nodes, &replies);
        let result_column = columns.result_column();
        let choices = columns.choices(&replies, division.values.len());
        let columns::Division { columns, values, row_of_reply } = division;
        let mut values: Vec<_> = values.into_iter().map(|row| (row, Members::default())).collect();
        for (node, row) in nodes.into_iter().zip(row_of_reply) {
            let (_, members) = values.get_mut(row).expect("each reply has a row");
            members.nodes.push(node);
        }
        values
            .sort_by(|(a, of_a), (b, of_b)| of_b.nodes.len().cmp(&of_a.nodes.len()).then(a.cmp(b)));
        Groups { columns, result_column, values, choices, others, blind, repeated }
    }
}

impl Entry<'_> {
    /// Returns the rank by which one of a node's several replies is chosen. A failure must not be hidden.
    fn importance(&self) -> u8 {
        match self {
            Self::Other(Status::NotSelected) => 0,
            Self::Reply(_) => 1,
            Self::Other(_) => 2,
        }
    }
}

impl<'a> Groups<'a> {
    /// Returns the nodes of each row.
    pub(crate) fn members(&self) -> impl Iterator<Item = &Members<'a>> + Clone {
        self.values.iter().map(|(_, members)| members).chain(self.others.values())
    }
}

impl<'a> Members<'a> {
    /// Returns the number of nodes.
    pub(crate) fn count(&self) -> u64 {
        let unnamed = self.unnamed.iter().map(|(_, number)| *number);
        unnamed.fold(self.nodes.len() as u64, u64::saturating_add)
    }

    /// Adds the number of nodes in each region to `counts`.
    pub(crate) fn count_by_region(&self, counts: &mut BTreeMap<Option<&'a str>, u64>) {
        let named = self.nodes.iter().map(|node| (node.region, 1));
        let unnamed = self.unnamed.iter().map(|(region, number)| (Some(*region), *number));
        for (region, number) in named.chain(unnamed) {
            let count = counts.entry(region).or_default();
            *count = count.saturating_add(number);
        }
    }

    /// Adds the nodes of another row.
    pub(crate) fn extend(&mut self, other: &Self) {
        self.nodes.extend(&other.nodes);
        self.unnamed.extend(&other.unnamed);
    }
}
