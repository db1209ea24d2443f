//! `antiphon gateway reload`: applies a changed configuration while the gateway runs.

use std::time::Duration;

use antiphon_admin::{ReloadOutcome, ReloadQuery};

use crate::{
    Exit, Failure,
    output::{
        human,
        screen::{message, print},
        text::clean_line,
    },
    source::{
        admin::{AdminArgs, who},
        siblings,
        target::Target,
    },
};

/// Time limit for one gateway. It is longer than the time that a gateway allows for reading files.
const TIMEOUT: Duration = Duration::from_secs(15);

/// The arguments of `antiphon gateway reload`.
#[derive(Clone, Debug, clap::Args)]
pub struct Args {
    /// Reload all gateways in this gateway's region, one at a time; each reads its own files
    #[arg(long)]
    whole_region: bool,
    /// Only check the files, and show what would change
    #[arg(long)]
    dry_run: bool,
    /// Apply the new signers even if the gateway's own region is then no longer admitted to the
    /// fabric
    #[arg(long)]
    force: bool,
    /// Discard the removals and revocations that another gateway of the region has sent, and that
    /// this gateway cannot verify
    #[arg(long, conflicts_with = "dry_run")]
    end_disputes: bool,
    #[command(flatten)]
    admin: AdminArgs,
}

/// Reloads one gateway or those of a region. A gateway that fails does not stop the others.
pub async fn run(args: &Args) -> Result<Exit, Failure> {
    let mut asked = args.admin.connect().await?;
    let report = asked.report().await?;
    let mut targets = if args.whole_region { siblings(&report) } else { Vec::new() };
    // The connected gateway is the last, because its reload may end the operator's rights.
    targets.push(Target::of(&report.core));
    let query = ReloadQuery {
        dry_run: args.dry_run,
        force: args.force,
        end_disputes: args.end_disputes,
        by: who(),
    };
    let mut exit = Exit::Good;
    for target in targets {
        exit = exit.max(match asked.ask(&target, &query, TIMEOUT).await? {
            Ok(outcome) => show(&target, &outcome, &query)?,
            Err(reason) => unanswered(&target, &reason),
        });
    }
    Ok(exit)
}

fn unanswered(Target { gateway, .. }: &Target, reason: &str) -> Exit {
    message(format_args!("{gateway}: has not confirmed the reload: {reason}"));
    Exit::Unanswered
}

fn show(target: &Target, outcome: &ReloadOutcome, query: &ReloadQuery) -> Result<Exit, Failure> {
    let gateway = &target.gateway;
    let tell = |text: &str| message(format_args!("{gateway}: {}", clean_line(text)));
    for change in &outcome.changes {
        let note = if change.needs_restart { " (needs a restart)" } else { "" };
        print(&format!("{gateway}: {}{note}\n", clean_line(&change.to_string())))?;
    }
    outcome.warnings.iter().for_each(|warning| tell(&format!("{warning} (warning)")));
    outcome.problems.iter().for_each(|problem| tell(problem));
    let (conclusion, exit) = conclude(outcome, query);
    tell(&format!("{}: {conclusion}", outcome.file));
    if outcome.policy_changed {
        tell(if query.dry_run { "the policy would change" } else { "a new policy is in force" });
    }
    Ok(exit)
}

fn conclude(outcome: &ReloadOutcome, query: &ReloadQuery) -> (String, Exit) {
    let changes = human::count(outcome.changes.len() as u64, "change");
    let restart: Vec<&str> = outcome.restart_keys().collect();
    if !outcome.problems.is_empty() {
        ("not applied, the previous configuration stays in force".to_owned(), Exit::Usage)
    } else if !outcome.accepted {
        let keys = human::list(&restart);
        (format!("not applied: restart the gateway, or undo the change of {keys}"), Exit::Problem)
    } else if outcome.changes.is_empty() {
        ("no key has changed".to_owned(), Exit::Good)
    } else if query.dry_run {
        (format!("is valid, a reload would apply {changes}"), Exit::Good)
    } else {
        (format!("applied {changes}"), Exit::Good)
    }
}
