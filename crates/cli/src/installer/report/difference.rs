//! The difference between the configurations before and after a run.

use antiphon_admin::KeyChange;
use antiphon_gateway::config::{self, ADMIN_FOLDER_DEFAULT};

use crate::{
    installer::{
        AGAIN,
        document::{get, get_mut, replace_text, texts},
        may_lose,
        plan::{Plan, Run},
        removal::hosts_by_region,
    },
    output::{CommandLine, human},
};

/// The keys and tables that restrict nothing, that a fresh start keeps, or that its options must name.
/// Any other key counts as a guard, so that a new one cannot be overlooked.
const NOT_GUARDS: [&str; 13] = [
    "fabric",
    "region",
    "gateway",
    "broker.servers",
    "broker.monitors",
    "drain",
    "federation",
    "identity.names",
    "link.advertise",
    "link.seeds",
    "log",
    "nodes",
    "transit",
];

/// Returns the keys that the run changes, as a reload compares them.
pub(crate) fn changes(plan: &Plan<'_>) -> Vec<KeyChange> {
    config::changes(&plan.before.to_string(), &plan.document.to_string()).unwrap_or_default()
}

/// Returns a warning for each loss that the operator may not have intended.
pub(crate) fn warnings(plan: &Plan<'_>) -> Vec<String> {
    let mut warnings = Vec::from_iter(lost_collectives(plan));
    warnings.extend(raised_share(plan));
    if plan.run == Run::Afresh {
        warnings.extend(changes_besides_names(plan).iter().filter_map(dropped_guard));
        warnings.extend(admitted_siblings(plan));
    }
    warnings
}

/// Returns the changes without those that only follow the new name of a region or of the gateway.
fn changes_besides_names(plan: &Plan<'_>) -> Vec<KeyChange> {
    let mut before = plan.before.clone();
    for rename in plan.renames().iter().filter(|rename| rename.is_whole) {
        rename.apply(&mut before);
    }
    let [old_socket, new_socket] = [&plan.before, &plan.document].map(|document| {
        let gateway = texts(document.get("gateway")).concat();
        format!("unix:{ADMIN_FOLDER_DEFAULT}/{gateway}.sock")
    });
    replace_text(get_mut(&mut before, &["admin", "listen"]), &old_socket, &new_socket);
    config::changes(&before.to_string(), &plan.document.to_string()).unwrap_or_default()
}

fn lost_collectives(plan: &Plan<'_>) -> Option<String> {
    let [mut lost, after] = [&plan.before, &plan.document]
        .map(|document| texts(get(document, &["export", "collectives"])));
    lost.retain(|name| !after.contains(name));
    let all = lost.iter().chain(&after);
    let command = all.fold(CommandLine::new(AGAIN), |line, name| line.option("--collective", name));
    (!lost.is_empty()).then(|| {
        format!(
            "requests to {} no longer cross to other regions: to undo that, run {command}",
            human::list(&lost)
        )
    })
}

fn raised_share(plan: &Plan<'_>) -> Option<String> {
    let before = may_lose::in_force(&plan.before);
    let after = may_lose::in_force(&plan.document);
    (plan.run != Run::First && after > before).then(|| {
        format!(
            "commands now exit with 0 after this region has lost up to {after}% of its nodes: to go \
             back, run {AGAIN} --may-lose {before}%"
        )
    })
}

/// Warns of refused hosts that Choria's files bring back, because `--force` forgets `--remove`.
fn admitted_siblings(plan: &Plan<'_>) -> Option<String> {
    let peering = plan.peering.as_ref()?;
    let mut regions = hosts_by_region(&plan.before).into_values();
    let admitted = regions.find(|hosts| hosts.contains(&peering.site.host))?;
    let unnamed = &peering.site.siblings - &peering.options.siblings;
    let hosts = Vec::from_iter(&unnamed - &admitted).join(",");
    (!hosts.is_empty()).then(|| {
        format!(
            "--force admits brokers of this cluster that were refused: to block them, run \
             {AGAIN} --remove {hosts}"
        )
    })
}

fn dropped_guard(KeyChange { key, before, after, .. }: &KeyChange) -> Option<String> {
    let before = before.as_deref()?;
    let mut rests = NOT_GUARDS.iter().filter_map(|listed| key.strip_prefix(listed));
    if before == "[]" && after.is_some()
        || rests.any(|rest| rest.is_empty() || rest.starts_with('.'))
    {
        return None;
    }
    let consequence = match key.as_str() {
        "observe" | "separate_teams" if before == "false" || after.as_deref() == Some("true") => {
            return None;
        }
        "observe" => ", so requests cross now: to go back, give --observe",
        "separate_teams" => {
            ", so other regions may do more here: to go back, give --separate-teams"
        }
        _ => "",
    };
    Some(format!("--force has dropped {key} = {before}{consequence}"))
}
