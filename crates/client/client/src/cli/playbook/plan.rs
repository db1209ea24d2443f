//! `antiphon playbook check` and `plan`: check a playbook, and show what it would do.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Write as _;

use antiphon_errors::Exit;
use antiphon_output::document::sorted;
use antiphon_playbook::{
    BATCH_NODES, BATCH_STARTED, Group, Name, Rollout, Step, Steps, Values, Wave, Work,
    check_regions_have_waves, place, remaining_waves, waves,
};
use clap::Args;
use schemars::JsonSchema;
use serde::Serialize;
use serde_json::{Map, Value};

use super::begin::{Prepared, find, own_region};
use super::error::located;
use super::nodes::{Found, SearchContext};
use super::{FileArgs, PlaybookError, TasksFromArgs, finish, pairs, read, wrong};
use crate::cli::console::Console;
use crate::cli::options::TargetArgs;
use crate::cli::session::Session;
use crate::cli::{ConnectArgs, FormatArgs, Verdict, client, end};
use crate::environment::Environment;
use crate::environment::fabric::Missing;
use crate::job::Access;
use crate::report::outcome::JobUse;
use crate::run::playbook::{Playbook, Secrets, Setup, check, some_nodes, warnings};
use crate::shortfall::missed::Missed;
use crate::text::clean;

/// The maximum number of nodes to name for each wave. `-v` names all.
pub(super) const NAMED: usize = 8;

/// The maximum number of nodes without a fact to name in a warning.
const NAMED_WITHOUT_FACT: usize = 20;

/// Options of `antiphon playbook check`.
#[derive(Clone, Debug, Default, Args)]
pub struct CheckArgs {
    /// The playbook and its inputs, which may be incomplete.
    #[command(flatten)]
    pub(crate) file: FileArgs,
    /// The configuration options. The configuration names the folders with DDLs.
    #[command(flatten)]
    pub connect: ConnectArgs,
}

/// Options of `antiphon playbook plan`.
#[derive(Clone, Debug, Default, Args)]
pub struct PlanArgs {
    /// The playbook and its inputs.
    #[command(flatten)]
    pub(crate) file: FileArgs,
    /// The configuration options.
    #[command(flatten)]
    pub connect: ConnectArgs,
    /// The fact that contains a node's region [default: the region that its gateway reports]
    #[arg(long, value_name = "FACT")]
    pub(crate) region_fact: Option<String>,
    /// The source of tasks.
    #[command(flatten)]
    pub(crate) tasks: TasksFromArgs,
    /// List all nodes
    #[arg(short = 'v', long)]
    pub(crate) verbose: bool,
    /// The output options.
    #[command(flatten)]
    pub(crate) format: FormatArgs,
    #[command(flatten)]
    pub(super) targets: TargetArgs,
}

/// The requests that a playbook would send, and the nodes that would get them.
#[derive(Debug, Serialize, JsonSchema)]
#[serde(tag = "schema", rename = "antiphon.playbook-plan.v1")]
pub struct PlanDocument<'a> {
    /// The name of the playbook.
    playbook: &'a str,
    /// All steps. Nested steps follow their outer step.
    steps: &'a [Planned],
    /// The warnings about steps, for people. Left out if there are none.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    #[schemars(extend("$comment" = "since 0.10.0"))]
    warnings: Vec<String>,
    #[serde(flatten)]
    missing: Missing,
    #[serde(flatten)]
    missed: &'a Missed,
}

/// The plan for one step.
#[derive(Debug, Default, Serialize, JsonSchema)]
pub(super) struct Planned {
    /// The name.
    step: String,
    /// The nesting depth of the step.
    #[serde(skip)]
    depth: usize,
    /// The request, for people; empty if the step only contains other steps.
    does: String,
    /// The request that undoes it, for people.
    undo: Option<String>,
    /// The nodes of the step, by region; empty if it uses those of the outer step, or runs on this
    /// machine.
    nodes: BTreeMap<Name, Vec<Name>>,
    /// The waves of the rollout; empty if there is no rollout.
    waves: Vec<PlannedWave>,
}

/// One wave.
#[derive(Debug, Serialize, JsonSchema)]
struct PlannedWave {
    /// The regions.
    regions: Vec<Name>,
    /// The group of nodes in the region; null if the rollout does not divide regions by a fact.
    group: Option<Group>,
    /// The number of nodes that are changed at the same time.
    batch: usize,
    /// The number of nodes that may fail.
    may_fail: usize,
    /// The nodes, in the order of the requests.
    nodes: Vec<Name>,
}

impl CheckArgs {
    pub(super) fn check(
        self,
        console: &mut Console,
        environment: &Environment,
    ) -> Result<Verdict, PlaybookError> {
        let (_, playbook) = read(&self.file.file)?;
        let inputs = known_inputs(&playbook, &self.file.inputs)?;
        let values = Setup { inputs, ..Setup::default() }.values(&playbook, Secrets::Plain);
        // Without a configuration, only the built-in DDLs are available.
        let libraries = self.connect.profile(environment).map(|profile| profile.config.libraries);
        let problems = check(&playbook, &values, &libraries.unwrap_or_default());
        if !problems.is_empty() {
            return Err(wrong(&self.file.file, problems));
        }
        console.print(&warning_lines(&self.file.warnings(&playbook, &values)))?;
        let (steps, inputs) = (playbook.all_steps().len(), playbook.inputs.len());
        console.print(&format!("{}: valid, {steps} steps, {inputs} inputs\n", playbook.name))?;
        Ok(Verdict::Good)
    }
}

impl FileArgs {
    pub(super) fn warnings(&self, playbook: &Playbook, values: &Values) -> Vec<String> {
        // A masked secret is not the value that a run would use.
        let mut known = values.clone();
        let masked = playbook.mask_inputs(values);
        known.retain(|name, value| masked.get(name) == Some(value));
        warnings(playbook, &known).iter().map(|warning| located(&self.file, warning)).collect()
    }
}

/// Formats warnings for standard output. On standard error, they would make cron send mail.
fn warning_lines(warnings: &[String]) -> String {
    warnings.iter().map(|warning| ["warning: ", &clean(warning), "\n"].concat()).collect()
}

/// Returns the inputs that were given or have a default. Missing inputs are not an error here.
pub(super) fn known_inputs(
    playbook: &Playbook,
    words: &[String],
) -> Result<Map<String, Value>, PlaybookError> {
    let given = pairs(words)?;
    let mut known = playbook.clone();
    known.inputs.retain(|name, input| input.default.is_some() || given.contains_key(name));
    let unknown = given.keys().any(|name| !playbook.inputs.contains_key(name));
    // For an unknown input, the complete playbook gives the better message: it lists all valid
    // names.
    let bound = if unknown { playbook.bind(&given) } else { known.bind(&given) };
    bound.map_err(PlaybookError::Inputs)
}

impl PlanArgs {
    pub(super) async fn plan(
        self,
        console: &mut Console,
        environment: &Environment,
    ) -> Result<Exit, PlaybookError> {
        let config = || Ok(self.connect.profile(environment)?.config);
        let prepared = Prepared::new(&self.file, &self.tasks, config, environment).await?;
        let mut client = client(&self.connect, console, environment).await?;
        let session = &mut Session::new(&mut client, console);
        let mut open = finish::open(&prepared, Access::Read, session, environment).await?;
        let context = SearchContext {
            folder: &prepared.folder,
            own_region: own_region(&self.connect, &prepared, environment)?,
            region_fact: self.region_fact.as_deref(),
        };
        let mut found = find(&prepared, &context, &mut open, session).await?;
        let begun = prepared.begun(&found, (&self.connect, &self.tasks), &client, environment);
        client.close().await;
        let missing = found.shortfall.missing();
        let planned = outline(&prepared.playbook, &begun?.setup, &found)?;
        warn_of_missing_facts(&planned, console);
        let warnings = prepared.warnings;
        if self.format.is_document() {
            let document = PlanDocument {
                playbook: &prepared.playbook.name,
                steps: &planned,
                warnings,
                missing,
                missed: &found.shortfall.missed,
            };
            console.print(&self.format.write(&sorted(&document), 2))?;
        } else {
            let named = if self.verbose { usize::MAX } else { NAMED };
            console.print(&clean(&(text(&planned, named) + &missing.footer())))?;
            console.print(&warning_lines(&warnings))?;
        }
        open.job.remove_skipped_from_missed(&mut found.shortfall.missed);
        Ok(end::with_result(
            Verdict::Good,
            &found.shortfall,
            JobUse::Exceptions(&open.job),
            console,
        ))
    }
}

/// Returns the plans of all steps, without the excluded nodes of the fleet.
pub(super) fn outline(
    playbook: &Playbook,
    setup: &Setup,
    Found { excluded, continues_rollout, .. }: &Found,
) -> Result<Vec<Planned>, PlaybookError> {
    if let Some((step, region)) = playbook.unsafe_region(&setup.fleet) {
        let detail = format!(
            "a shell could run the name of region {region:?} as a command: correct that name, or pass ${{region}} in env"
        );
        return Err(PlaybookError::Waves { step: step.name.clone(), detail });
    }
    let values = setup.values(playbook, Secrets::Masked);
    let mut outline = Outline {
        setup,
        excluded,
        continues_rollout: *continues_rollout,
        values,
        planned: Vec::new(),
    };
    outline.steps(&playbook.steps, 0, &[])?;
    for (name, steps) in [
        ("on success", &playbook.on_success),
        ("on failure", &playbook.on_failure),
        ("always", &playbook.always),
    ] {
        if !steps.is_empty() {
            outline.add(name, 0, String::new());
            outline.steps(steps, 1, &[])?;
        }
    }
    Ok(outline.planned)
}

struct Outline<'a> {
    setup: &'a Setup,
    excluded: &'a BTreeSet<Name>,
    continues_rollout: bool,
    values: Values,
    planned: Vec<Planned>,
}

impl Outline<'_> {
    fn steps(&mut self, steps: &Steps, depth: usize, around: &[Name]) -> Result<(), PlaybookError> {
        steps.iter().try_for_each(|step| self.step(step, depth, around))
    }

    fn step(&mut self, step: &Step, depth: usize, around: &[Name]) -> Result<(), PlaybookError> {
        let nodes = step.on.as_ref().map_or(around, |set| self.setup.fleet.set(set)).to_vec();
        let does = match &step.work {
            Work::Request(request) => request.expand(&self.open_values()).to_string(),
            Work::Wait(lasts) => format!("wait {}", humantime::format_duration(*lasts)),
            Work::Steps { .. } => String::new(),
        };
        self.add(&step.name, depth, does);
        let undo = step.undo.as_ref().map(|undo| undo.expand(&self.open_values()).to_string());
        let mut regions: BTreeMap<Name, Vec<Name>> = BTreeMap::new();
        if step.on.is_some() {
            for node in nodes.iter().filter(|node| !self.excluded.contains(*node)) {
                let region = self.setup.fleet.region(node).cloned();
                regions.entry(region.unwrap_or_else(|| "".into())).or_default().push(node.clone());
            }
        }
        let planned_waves = match &step.work {
            Work::Steps { rollout: Some(rollout), .. } => self.waves(step, rollout, &nodes)?,
            Work::Steps { .. } | Work::Request(_) | Work::Wait(_) => Vec::new(),
        };
        if let Some(planned) = self.planned.last_mut() {
            planned.undo = undo;
            planned.nodes = regions;
            planned.waves = planned_waves;
        }
        if let Work::Steps { steps, rollout } = &step.work {
            self.steps(steps, depth + 1, &nodes)?;
            if let Some(rollout) = rollout.as_ref().filter(|rollout| !rollout.check.is_empty()) {
                self.add("check, for each region", depth + 1, String::new());
                self.steps(&rollout.check, depth + 2, &nodes)?;
            }
        }
        Ok(())
    }

    fn waves(
        &self,
        step: &Step,
        rollout: &Rollout,
        nodes: &[Name],
    ) -> Result<Vec<PlannedWave>, PlaybookError> {
        let fleet = &self.setup.fleet;
        let left: Vec<_> =
            nodes.iter().filter(|node| !self.excluded.contains(*node)).cloned().collect();
        let waves = if self.continues_rollout {
            // The job's first run has checked the names of regions and racks. Their nodes may no longer
            // match, because that run has changed them.
            check_regions_have_waves(rollout, fleet, &left)
                .map(|()| remaining_waves(rollout, fleet, &left))
        } else {
            // A region or rack whose nodes are all excluded is not a mistake in the playbook.
            waves(rollout, fleet, &left).or_else(|_| {
                waves(rollout, fleet, nodes).map(|_| remaining_waves(rollout, fleet, &left))
            })
        };
        let waves =
            waves.map_err(|detail| PlaybookError::Waves { step: step.name.clone(), detail })?;
        let planned = |wave: Wave| PlannedWave {
            batch: wave.batch(rollout, wave.nodes.len()),
            may_fail: rollout.stop_at.of(wave.nodes.len()),
            regions: wave.regions,
            group: wave.group,
            nodes: wave.nodes,
        };
        Ok(waves.into_iter().map(planned).collect())
    }

    /// Returns the values, with placeholders for names whose values are known only during a run.
    fn open_values(&self) -> Values {
        let mut values = self.values.clone();
        for name in ["region", "failed", "error", BATCH_NODES, BATCH_STARTED] {
            values.insert(name.to_owned(), format!("${{{name}}}").into());
        }
        values
    }

    fn add(&mut self, step: &str, depth: usize, does: String) {
        self.planned.push(Planned { step: step.to_owned(), depth, does, ..Planned::default() });
    }
}

/// Warns of the nodes that lack the fact by which a rollout divides regions.
pub(super) fn warn_of_missing_facts(planned: &[Planned], console: &mut Console) {
    for step in planned {
        let mut without: BTreeMap<&Name, Vec<&str>> = BTreeMap::new();
        for wave in &step.waves {
            if let Some(Group { fact, value: None }) = &wave.group {
                without.entry(fact).or_default().extend(wave.nodes.iter().map(|node| &**node));
            }
        }
        for (fact, nodes) in without {
            let names = some_nodes(nodes, NAMED_WITHOUT_FACT);
            console.warn(&format!(
                "{}: these nodes have no fact {fact}, and are changed last in their region, one at a time: {names}",
                step.step
            ));
        }
    }
}

fn text(planned: &[Planned], named: usize) -> String {
    let mut text = String::new();
    for step in planned {
        let indent = "  ".repeat(step.depth);
        let colon = if step.does.is_empty() { "" } else { ": " };
        writeln!(text, "{indent}{}{colon}{}", step.step, step.does).ok();
        if let Some(undo) = &step.undo {
            writeln!(text, "{indent}    undone by: {undo}").ok();
        }
        if step.waves.is_empty() {
            for (region, nodes) in &step.nodes {
                let names = some_nodes(nodes.iter().map(|node| &**node), named);
                writeln!(text, "{indent}    {region}: {} nodes: {names}", nodes.len()).ok();
            }
        }
        for wave in wave_lines(&step.waves, named) {
            writeln!(text, "{indent}    {wave}").ok();
        }
    }
    text
}

/// Returns the waves of all rollouts, one on each line.
pub(super) fn waves_text(planned: &[Planned], named: usize) -> String {
    let mut text = String::new();
    for step in planned.iter().filter(|step| !step.waves.is_empty()) {
        writeln!(text, "{}", step.step).ok();
        for wave in wave_lines(&step.waves, named) {
            writeln!(text, "    {wave}").ok();
        }
    }
    text
}

fn wave_lines(waves: &[PlannedWave], named: usize) -> impl Iterator<Item = String> {
    waves.iter().enumerate().map(move |(number, wave)| {
        let (place, nodes) = (place(&wave.regions, wave.group.as_ref()), wave.nodes.len());
        let (batch, may_fail) = (wave.batch, wave.may_fail);
        let names = some_nodes(wave.nodes.iter().map(|node| &**node), named);
        let number = number + 1;
        format!(
            "wave {number}, {place}: {nodes} nodes, {batch} at once, {may_fail} may fail: {names}"
        )
    })
}
