//! `antiphon region list`: the signed list of regions.

mod entry;

use std::collections::{BTreeMap, BTreeSet};

use antiphon_admin::regions::{Digest, RegionList, RegionState, RegionStatus, SignedEntry};
use antiphon_core::RegionId;
use schemars::JsonSchema;
use serde::Serialize;

use self::entry::Described;
pub(crate) use self::entry::changes;
use crate::output::{
    human,
    table::{Cell, Column, Table, Tone},
};

/// The signed list of regions, as a gateway or a file has it.
#[derive(Debug, Serialize, JsonSchema)]
#[serde(tag = "schema", rename = "antiphon.listed-regions.v1")]
pub struct Document {
    /// The name of the fabric.
    fabric: RegionId,
    /// The groups of operators who may sign. An entry counts if it satisfies one of them.
    signers: Vec<Group>,
    /// The regions, ordered by name.
    pub(crate) regions: Vec<Listed>,
}

/// Operators, of whom a number must sign.
#[derive(Debug, Serialize, JsonSchema)]
struct Group {
    /// Their public keys.
    keys: Vec<String>,
    /// The number of them who must sign.
    required: usize,
    /// The regions for which they may sign; null for all.
    regions: Option<BTreeSet<RegionId>>,
}

/// One region of the list.
#[derive(Debug, Serialize, JsonSchema)]
pub(crate) struct Listed {
    /// Its name.
    pub(crate) region: RegionId,
    /// Its state.
    state: State,
    /// True if the gateway's own file refuses the region, whatever its state.
    refused: bool,
    /// The admission or removal that decides the state.
    entry: Option<Described>,
    /// Changes that were made without knowledge of `entry`, and have lost.
    conflicts: Vec<Described>,
    /// The revocations in force.
    revocations: Vec<Described>,
    /// True if too few of today's keys have signed `entry` or a revocation.
    needs_signatures: bool,
}

/// The state of a region.
#[derive(Clone, Copy, Debug, Serialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
enum State {
    /// It is trusted.
    Member,
    /// It is shut out.
    Removed,
    /// It is not trusted, because too few of today's keys have signed its admission.
    Lapsed,
    /// The list has only revocations for it.
    Unlisted,
}

/// Describes a list. `refused` are the regions that the gateway's own file refuses.
pub fn document(list: &RegionList, refused: &BTreeSet<RegionId>) -> Document {
    let entries: BTreeMap<Digest, &SignedEntry> = list.entries().map(|it| (it.id, it)).collect();
    let described = |id: &Digest| entries.get(id).copied().map(Described::from);
    let listed = |status: RegionStatus| Listed {
        state: match status.state {
            RegionState::Member => State::Member,
            RegionState::Removed => State::Removed,
            RegionState::Lapsed => State::Lapsed,
            RegionState::Unlisted => State::Unlisted,
        },
        refused: refused.contains(&status.region),
        entry: status.entry.as_ref().and_then(described),
        conflicts: status.conflicts.iter().filter_map(described).collect(),
        revocations: status.revocations.iter().filter_map(described).collect(),
        needs_signatures: !status.unsigned.is_empty(),
        region: status.region,
    };
    let signers = list.signers().iter().map(|group| Group {
        keys: group.keys.iter().map(ToString::to_string).collect(),
        required: group.required,
        regions: group.regions.clone(),
    });
    Document {
        fabric: list.fabric_name().clone(),
        signers: signers.collect(),
        regions: list.statuses().map(listed).collect(),
    }
}

impl Document {
    /// Returns a row for each region, and one for each operator.
    pub(crate) fn overview(&self) -> Vec<Table> {
        let mut regions = Table::new(vec![
            Column::words("REGION"),
            Column::words("STATE"),
            Column::numbers("VERSION"),
            Column::words("CHANGED").if_wide(),
            Column::words("GATEWAYS"),
            Column::words("NOTES"),
        ]);
        regions.rows = self.regions.iter().map(Listed::row).collect();
        let mut keys = Table::new(["SIGNER", "REQUIRED", "FOR"].map(Column::words).into());
        for group in &self.signers {
            let required = format!("{} of {}", group.required, group.keys.len());
            let scope = group.regions.as_ref().map_or_else(|| "all".to_owned(), human::list);
            let row = |key: &String| [key, &required, &scope].map(|it| it.as_str().into()).into();
            keys.rows.extend(group.keys.iter().map(row));
        }
        vec![regions, keys]
    }

    /// Returns a table for each entry.
    pub(crate) fn details(&self) -> Vec<Table> {
        let table = |state: Cell, entry: &Described| {
            let lines = entry.lines().into_iter().map(|(name, value)| (name, value.into()));
            Table::pairs(lines.chain([("state", state)]).collect())
        };
        let mut tables = Vec::new();
        for listed in &self.regions {
            let lost = || Cell::from("has lost a conflict").tone(Tone::Warning);
            tables.extend(listed.entry.iter().map(|entry| table(listed.state(), entry)));
            tables.extend(listed.conflicts.iter().map(|entry| table(lost(), entry)));
            tables.extend(listed.revocations.iter().map(|entry| table("in force".into(), entry)));
        }
        tables
    }
}

impl Listed {
    fn state(&self) -> Cell {
        match self.state {
            State::Member => Cell::from("member").tone(Tone::Good),
            State::Removed => "removed".into(),
            State::Lapsed => Cell::from("lapsed").tone(Tone::Problem),
            State::Unlisted => "unlisted".into(),
        }
    }

    fn row(&self) -> Vec<Cell> {
        let is_revoked = |gateway: &&str| self.revocations.iter().any(|it| it.revokes(gateway));
        let gateways = self.entry.iter().flat_map(Described::gateways).filter(|it| !is_revoked(it));
        let count = |entries: &[Described], noun| {
            (!entries.is_empty()).then(|| human::count(entries.len() as u64, noun))
        };
        let notes = [
            count(&self.conflicts, "conflict"),
            count(&self.revocations, "revocation"),
            self.needs_signatures.then(|| "needs signatures".to_owned()),
            self.refused.then(|| "refused here".to_owned()),
        ];
        let is_settled = self.conflicts.is_empty() && !self.needs_signatures;
        vec![
            self.region.as_str().into(),
            self.state(),
            Cell::optional(self.entry.as_ref().map(|entry| entry.version)),
            Cell::optional(self.entry.as_ref().map(|entry| &entry.made)),
            human::list(gateways).into(),
            Cell::from(human::list(notes.into_iter().flatten())).tone(if is_settled {
                Tone::Plain
            } else {
                Tone::Warning
            }),
        ]
    }
}
