//! The last step: prints what has changed, what the gateway now does, and what is wrong.

pub(super) mod advice;
mod callers;
pub(super) mod commands;
pub(super) mod difference;
pub(super) mod steps;
pub(super) mod unadmitted;

use std::collections::BTreeSet;

use antiphon_admin::{DialCause, Fault, Report, Severity};
use antiphon_gateway::config::Config;

use super::{
    apply::{Running, Written},
    folder,
    links::{Link, LinkState, awaited_region},
    plan::{Plan, Run},
    read::peering::Peering,
    removal::plain_host,
    warn,
};
use crate::{
    Exit,
    output::{human, screen::message, text::clean_line},
    resource::finding::Finding,
};

/// Prints the changes of an installed gateway's files, and the warnings about them.
pub(super) fn show_difference(plan: &Plan<'_>, written: &Written) {
    if plan.run != Run::First {
        message("");
        difference_lines(plan, written).iter().for_each(|line| message(clean_line(line)));
    }
    plan.warnings.iter().chain(&difference::warnings(plan)).for_each(warn);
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
        lines.push(format!("Updated beside it: {}", human::list(&written.updated)));
    }
    if plan.run == Run::Afresh && plan.before.to_string() != written.config.text {
        lines.push(format!(
            "The previous file is now {}.",
            plan.folder.file(folder::BACKUP).display()
        ));
    }
    lines
}

/// Prints the state of the gateway. Only its links with the hosts of `--peer` decide the exit code.
pub(super) fn show_result(plan: &Plan<'_>, config: &Config, running: Option<&Running>) -> Exit {
    let reload = running.and_then(|running| running.reload.as_ref());
    let own_changes = difference::changes(plan);
    let applied = reload.iter().flat_map(|reload| &reload.outcome.changes);
    for change in applied.filter(|change| !own_changes.contains(change)) {
        message(clean_line(&format!("With earlier edits, the reload has applied {change}")));
    }
    if reload.is_some_and(|reload| reload.outcome.policy_changed) {
        message("A new policy is in force.");
    }
    let antiphon_core::Config { fabric, region, gateway, .. } = &config.core;
    let follows =
        plan.sources.as_ref().is_some_and(|sources| !sources.certificate.starts_with(folder::PATH));
    message(format_args!(
        "\n{}: gateway {gateway} of region {region} in fabric {fabric} runs{}.",
        config.file.display(),
        if follows { ", and follows renewals of its certificate" } else { "" }
    ));
    for paragraph in advice::consequences(plan, config) {
        message(format_args!("\n{paragraph}"));
    }

    message("");
    if let (Some(peering), Some(running)) = (&plan.peering, running) {
        show_links(peering, &running.links);
        show_unnamed(
            peering,
            config,
            reload.map(|reload| &reload.before).into_iter().chain([&running.report]),
        );
        let notes = unadmitted::notes(peering, running);
        notes.iter().for_each(|note| message(clean_line(note)));
        steps::describe(peering, running).iter().for_each(message);
    }
    message("When all gateways run: antiphon check");
    advice::warnings(plan, config).iter().for_each(warn);
    match reload {
        Some(reload) => reload.outcome.warnings.iter().for_each(warn),
        None => config.warnings.iter().for_each(warn),
    }
    let Some(running) = running else { return Exit::Good };
    faults(running).iter().for_each(|line| message(clean_line(line)));
    let mut causes = running.links.iter().filter_map(Link::failure);
    if causes.all(|cause| cause == DialCause::NotListening) { Exit::Good } else { Exit::Problem }
}

/// Returns a line for each problem of the gateway, and for each region that is not installed yet.
pub(super) fn faults(Running { report, links, .. }: &Running) -> Vec<String> {
    let describe = |fault: &Fault<'_>| {
        if let Some(region) = awaited_region(fault, links) {
            return Some(format!(
                "Waiting for {region}. Until it has linked, Antiphon's client reports it as missing."
            ));
        }
        let finding = Finding::at(fault, &report.daemon.settings);
        (finding.severity == Severity::Problem)
            .then(|| format!("{}: {} (problem)", report.core.gateway, finding.text))
    };
    report.faults().iter().filter_map(describe).collect()
}

fn show_links(peering: &Peering, links: &[Link]) {
    for Link { region, address, state } in links {
        match state {
            LinkState::Up => message(format_args!("{region}: linked with {address}")),
            LinkState::Failed(failure) => {
                let text = failure.describe(peering, region, address);
                message(format_args!("{region}: not linked with {text}."));
            }
            LinkState::RemovedByHand => warn(format_args!(
                "{region}: not linked with {address}, which was removed by hand: to use it, add it to \
                 link.seeds and identity.names again"
            )),
        }
    }
}

/// Prints the gateways that are refused, because no option names their hosts.
fn show_unnamed<'a>(peering: &Peering, config: &Config, reports: impl Iterator<Item = &'a Report>) {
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
            message(format_args!("This gateway {}", clean_line(&finding.text)));
        }
    }
}
