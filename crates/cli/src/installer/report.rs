//! The last step: prints what has changed, what the gateway now does, and what is wrong.

pub(super) mod advice;
mod callers;
pub(super) mod commands;
pub(super) mod difference;
pub(super) mod steps;
pub(super) mod unadmitted;

use std::collections::{BTreeMap, BTreeSet};

use antiphon_admin::{Fault, Report, Severity};
use antiphon_gateway::config::Config;

use super::{
    AGAIN,
    apply::{Reload, Running, Written},
    folder,
    links::{Link, LinkState, awaited_region},
    notes::Notes,
    plan::{Plan, Run},
    read::peering::{FABRIC_DEFAULT, Peering},
    removal::plain_host,
};
use crate::{
    Exit,
    output::{human, screen::message, text::clean_line},
    resource::finding::Finding,
};

/// Prints the changes of an installed gateway's files.
pub(super) fn show_difference(plan: &Plan<'_>, written: &Written) {
    if plan.run != Run::First {
        difference_lines(plan, written).iter().for_each(|line| message(clean_line(line)));
        message("");
    }
}

pub(super) fn difference_lines(plan: &Plan<'_>, written: &Written) -> Vec<String> {
    let changes = difference::changes(plan);
    let file = written.config.file.display();
    let mut lines = Vec::new();
    if !changes.is_empty() {
        lines.push(format!("Changed in {file}:"));
        lines.extend(changes.iter().map(|change| format!("  {change}")));
    }
    for change in &plan.ca_changes {
        lines.push(format!("Changed CAs in {}:", change.file.display()));
        lines.extend(change.removed.iter().map(|ca| format!("  removed {ca}")));
        lines.extend(change.added.iter().map(|ca| format!("  added {ca}")));
    }
    if lines.is_empty() {
        lines.push(format!("No setting has changed in {file}."));
    }
    if !written.updated.is_empty() {
        lines.push(format!("Updated in the same directory: {}", human::list(&written.updated)));
    }
    if plan.run == Run::Afresh && plan.before.to_string() != written.config.text {
        lines.push(format!(
            "The previous file is now {}.",
            plan.folder.file(folder::BACKUP).display()
        ));
    }
    lines
}

/// Prints the result of a run. The exit code depends only on whether the gateway takes messages,
/// and on its links with the hosts of `--peer`.
pub(super) fn show_result(
    plan: &Plan<'_>,
    config: &Config,
    running: Option<&Running>,
    notes: Notes,
) -> Exit {
    message(result(plan, config, running, notes));
    let has_fault = running.iter().flat_map(|running| &running.links).any(Link::is_fault);
    if has_fault || config.standby.is_some() { Exit::Problem } else { Exit::Good }
}

/// Prints the advice and the warnings about files that were written, although the run has failed.
pub(super) fn show_advice(plan: &Plan<'_>, config: &Config, notes: Notes) {
    let text = paragraphs(advice_and_warnings(plan, config, None, notes));
    if !text.is_empty() {
        message(format_args!("{text}\n"));
    }
}

/// Returns the state of the gateway, the next steps, the new advice and the warnings, in this order.
pub(super) fn result(
    plan: &Plan<'_>,
    config: &Config,
    running: Option<&Running>,
    mut notes: Notes,
) -> String {
    let mut state = vec![headline(plan, config)];
    let mut next = Vec::new();
    state.extend(
        running
            .and_then(|running| running.reload.as_ref())
            .into_iter()
            .flat_map(|reload| earlier_edits(plan, reload)),
    );
    if let (Some(peering), Some(running)) = (&plan.peering, running) {
        state.extend(link_lines(peering, &running.links, &mut notes));
        let before = running.reload.as_ref().map(|reload| &reload.before);
        state.extend(unnamed(peering, config, before.into_iter().chain([&running.report])));
        next.extend(steps::describe(peering, running));
        next.extend(
            unadmitted::notes(peering, running).iter().map(|note| clean_line(note).into_owned()),
        );
    }
    next.extend(running.and_then(|running| running.standby_steps.clone()));
    if plan.run != Run::Later || !next.is_empty() || !difference::changes(plan).is_empty() {
        next.push(last_step(running));
    }
    let [mut advice, warnings] = advice_and_warnings(plan, config, running, notes);
    advice.extend(plan.peering.as_deref().filter(|_| plan.run != Run::Later).map(detected_values));
    paragraphs([state, next, advice, warnings])
}

/// Returns the line with the detected values that the operator of a new gateway should verify.
fn detected_values(peering: &Peering) -> String {
    let sources = &peering.site.sources;
    let crl = sources
        .crl
        .as_ref()
        .map_or_else(|| "no CRL".to_owned(), |file| format!("the CRL {}", file.display()));
    let text = format!(
        "The gateway advertises {}, and uses the CA {} with {crl}.",
        peering.advertise,
        sources.ca.display()
    );
    clean_line(&text).into_owned()
}

fn paragraphs<const N: usize>(paragraphs: [Vec<String>; N]) -> String {
    let filled = paragraphs.iter().filter(|lines| !lines.is_empty());
    filled.map(|lines| lines.join("\n")).collect::<Vec<_>>().join("\n\n")
}

fn headline(plan: &Plan<'_>, config: &Config) -> String {
    let antiphon_core::Config { fabric, region, gateway, .. } = &config.core;
    let mut text = format!("Gateway {gateway} is running in region {region}");
    if fabric.as_str() != FABRIC_DEFAULT {
        text += &format!(" of fabric {fabric}");
    }
    if config.observe.is_some() {
        text += ", in observe mode";
    }
    if plan.run == Run::First {
        text += &format!(". Its settings are in {}", config.file.display());
    }
    text + "."
}

/// Returns the changes that the operator had made by hand, and that this run has put into effect.
fn earlier_edits(plan: &Plan<'_>, reload: &Reload) -> Vec<String> {
    let own_changes = difference::changes(plan);
    let edits = reload.outcome.changes.iter().filter(|change| !own_changes.contains(change));
    // Before a first run there was no file to edit, but a gateway may still run with a deleted one.
    let label = match plan.run {
        Run::First => "Changed in the running gateway",
        Run::Later | Run::Afresh => "Your earlier edit is now in force",
    };
    let edits = edits.map(|edit| format!("{label}: {}", clean_line(&edit.to_string())));
    let policy = reload.outcome.policy_changed.then(|| "A new policy is in force.".to_owned());
    edits.chain(policy).collect()
}

pub(super) fn last_step(running: Option<&Running>) -> String {
    const CHECK: &str = "When all gateways are running, run antiphon check.";
    let Some(Running { report, links, .. }) = running else { return CHECK.to_owned() };
    let faults = report.faults();
    let awaited: Vec<_> = faults.iter().filter_map(|fault| awaited_region(fault, links)).collect();
    let noun = match awaited.len() {
        0 => return CHECK.to_owned(),
        1 => "region",
        _ => "regions",
    };
    format!(
        "{CHECK} Until then, Antiphon's client reports {noun} {} as missing.",
        human::list(awaited)
    )
}

fn advice_and_warnings(
    plan: &Plan<'_>,
    config: &Config,
    running: Option<&Running>,
    mut notes: Notes,
) -> [Vec<String>; 2] {
    let reload = running.and_then(|running| running.reload.as_ref());
    let edits = reload.map(|reload| reload.outcome.changes.as_slice()).unwrap_or_default();
    let mut advice = advice::consequences(plan, config, edits);
    advice.append(&mut notes.details);

    let warnings =
        [plan.warnings.clone(), difference::warnings(plan), advice::warnings(plan, config)];
    warnings.iter().flatten().for_each(|warning| notes.warn(warning));
    match reload {
        Some(reload) => reload.outcome.warnings.iter().for_each(|warning| notes.warn(warning)),
        None => config.warnings.iter().for_each(|warning| notes.warn(warning)),
    }
    notes.warnings.extend(running.into_iter().flat_map(problems));
    [advice, notes.warnings]
}

/// Returns a line for each problem of the gateway, except for regions that are not installed yet.
pub(super) fn problems(Running { report, links, .. }: &Running) -> Vec<String> {
    let describe = |fault: &Fault<'_>| {
        let finding = Finding::at(fault, &report.daemon.settings);
        // The steps explain a standby.
        let is_explained =
            matches!(fault, Fault::Standby(_)) || awaited_region(fault, links).is_some();
        (finding.severity == Severity::Problem && !is_explained)
            .then(|| format!("{}: {} (problem)", report.core.gateway, clean_line(&finding.text)))
    };
    report.faults().iter().filter_map(describe).collect()
}

/// Returns a line for each link. The hosts of a region that fail for the same reason share one.
fn link_lines(peering: &Peering, links: &[Link], notes: &mut Notes) -> Vec<String> {
    let mut lines = Vec::new();
    let mut failed = BTreeMap::<_, Vec<_>>::new();
    for Link { region, address, state } in links {
        match state {
            LinkState::Up => lines.push(format!("{region}: linked with {address}")),
            LinkState::Routed => lines.push(format!("{region}: reaches {address} through other gateways")),
            LinkState::LacksTransit => {
                let reason = format!(
                    "both regions are behind firewalls, so a third must relay their messages. On each \
                     broker of a region that both can reach, run {AGAIN} --transit"
                );
                failed.entry((region, reason)).or_default().push(address);
            }
            LinkState::Unseen => {
                let reason = format!(
                    "it cannot be dialled. If it is behind a firewall too, a third region relays the \
                     messages once it runs. Otherwise, open port {} there",
                    address.port()
                );
                failed.entry((region, reason)).or_default().push(address);
            }
            LinkState::Failed(failure) => {
                let reason = failure.describe(peering, region, address.port());
                failed.entry((region, reason)).or_default().push(address);
            }
            LinkState::RemovedByHand => notes.warn(format_args!(
                "{region}: not linked with {address}, which was removed by hand: to use it, add it to \
                 link.seeds and identity.names again"
            )),
        }
    }
    lines.extend(failed.into_iter().map(|((region, reason), addresses)| {
        format!("{region}: not linked with {}: {reason}.", human::list(addresses))
    }));
    lines
}

/// Returns a line for each gateway that is refused, because no option names its host.
fn unnamed<'a>(
    peering: &Peering,
    config: &Config,
    reports: impl Iterator<Item = &'a Report>,
) -> Vec<String> {
    let mut lines = Vec::new();
    let named = || config.naming.names.values().flatten();
    let mut shown = BTreeSet::new();
    let faults =
        reports.flat_map(|report| report.faults().into_iter().map(move |fault| (report, fault)));
    for (report, fault) in faults {
        if let Fault::UnknownHost(host) = fault
            && !named().any(|name| name.eq_ignore_ascii_case(host))
            && !peering.options.removed.contains(&plain_host(host))
            && shown.insert(host)
        {
            let finding = Finding::at(&fault, &report.daemon.settings);
            lines.push(format!("This gateway {}", clean_line(&finding.text)));
        }
    }
    lines
}
