//! `antiphon policy`: shows, checks and replaces the policy of a gateway.

use std::{
    path::{Path, PathBuf},
    time::Duration,
};

use antiphon_admin::{PolicyOutcome, Purpose, ReportQuery, orders::warn_of_return};
use antiphon_gateway::config;
use antiphon_text::read_sound_text;
use clap::Subcommand;

use crate::command::read::{self, ReadArgs};
use crate::{
    Exit, Failure,
    output::{
        Format, human,
        screen::{Screen, message},
    },
    resource::{Resource, policy},
    source::{
        admin::{AdminArgs, AdminConnection},
        ask_all, siblings,
    },
};

/// The time that the other gateways of the region may take to report their policy.
const PATIENCE: Duration = Duration::from_secs(2);

/// The subcommands of `antiphon policy`.
#[derive(Clone, Debug, Subcommand)]
pub enum Command {
    /// Show the current policy, and how many messages each rule has matched
    Show(ReadArgs),
    /// Apply a policy without a restart; requests in progress are not affected
    Apply(ApplyArgs),
    /// Check a policy file and report every problem; works without a gateway
    Check {
        /// The policy file
        file: PathBuf,
        /// The policy file that this one will replace. A name that no request can match is then an
        /// error only if it is new, because earlier releases accepted such names
        #[arg(long, value_name = "FILE")]
        replaces: Option<PathBuf>,
    },
}

/// The arguments of `antiphon policy apply`.
#[derive(Clone, Debug, clap::Args)]
pub struct ApplyArgs {
    /// The policy file, which applies until the next change or restart [default: reread the
    /// configured file]
    file: Option<PathBuf>,
    /// Only show how the new policy would have treated the requests of the last few minutes
    /// differently
    #[arg(long)]
    dry_run: bool,
    /// Output format
    #[arg(short, long, value_enum, default_value_t)]
    output: Format,
    #[command(flatten)]
    admin: AdminArgs,
}

/// Runs the subcommand.
pub async fn run(command: Command) -> Result<Exit, Failure> {
    match command {
        Command::Show(args) => Box::pin(read::run(&Resource::Policy, &args)).await,
        Command::Apply(args) => apply(&args).await,
        Command::Check { file, replaces } => Ok(check(&file, replaces.as_deref())),
    }
}

fn check(file: &Path, replaces: Option<&Path>) -> Exit {
    match config::check_policy(file, replaces) {
        Ok(warnings) => {
            warnings.iter().for_each(|warning| message(format_args!("{warning} (warning)")));
            message(format_args!("{}: is valid", file.display()));
            Exit::Good
        }
        Err(problems) => {
            message(format_args!("{problems}"));
            Exit::Usage
        }
    }
}

async fn apply(args: &ApplyArgs) -> Result<Exit, Failure> {
    let text = match &args.file {
        None => None,
        Some(file) => {
            let name = file.display().to_string();
            let unreadable = |error| anyhow::Error::from(error).context(name.clone());
            let text = read_sound_text(file).map_err(unreadable).map_err(Failure::usage)?;
            // An empty file is a usage error, and needs no gateway.
            config::require_policy(file, &text)
                .map_err(|empty| Failure::usage(anyhow::anyhow!("{empty}")))?;
            Some((name, text))
        }
    };
    let purpose = if args.dry_run { Purpose::Try } else { Purpose::Apply };
    let mut asked = args.admin.connect().await?;
    let outcome = asked.apply_policy(text, purpose).await?;
    let places = if outcome.applied { places(&mut asked).await } else { None };
    match args.output {
        Format::Json | Format::Yaml => args.output.show(&policy::applied(&outcome))?,
        Format::Table if outcome.problems.is_empty() => {
            Screen::detect().show_tables(&[policy::changes(&outcome.trial)])?;
        }
        Format::Table => {}
    }
    Ok(conclude(&outcome, places.as_deref()))
}

/// Describes which gateways of the region have the policy of the connected one. Returns `None` if
/// the operator may not read reports.
async fn places(asked: &mut AdminConnection) -> Option<String> {
    let own = asked.report().await.ok()?;
    let asking = ask_all(asked, siblings(&own), |asked, target| async move {
        asked.ask(&target, &ReportQuery, PATIENCE).await
    });
    let (mut reports, silent) = asking.await.ok()?;
    reports.push(own.clone());
    reports.sort_by(|report, other| report.core.gateway.cmp(&other.core.gateway));
    let (same, other): (Vec<_>, Vec<_>) =
        reports.iter().partition(|report| report.has_same_policy(&own));
    let mut text = human::list(same.iter().map(|report| &report.core.gateway));
    if !other.is_empty() {
        let other = human::list(other.iter().map(|report| &report.core.gateway));
        text += &format!(", but not yet at {other}: apply it there too");
    }
    text.extend(
        silent.iter().map(|one| format!("; not known for {}: {}", one.gateway, one.reason)),
    );
    Some(text)
}

fn conclude(outcome: &PolicyOutcome, places: Option<&str>) -> Exit {
    for problem in &outcome.problems {
        message(format_args!("{problem}"));
    }
    if !outcome.problems.is_empty() {
        message(format_args!("the previous policy stays in force"));
        return Exit::Usage;
    }
    for halt in &outcome.trial.returning_halts {
        message(format_args!("{} (warning)", warn_of_return(halt)));
    }
    let state = if outcome.applied {
        format!("is in force at {}", places.unwrap_or("this gateway"))
    } else {
        "is valid, but was not applied".to_owned()
    };
    message(format_args!("{}: {state}", outcome.source));
    Exit::Good
}
