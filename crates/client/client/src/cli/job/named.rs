//! Opens the job of `--job`, and prints the next step if that job refuses the command.

use std::path::Path;
use std::time::Duration;

use antiphon_output::{human, quoted};
use antiphon_wire::Collective;
use antiphon_wire::reach::Intent;

use super::{EXCEPT, JOB, warn_of_successor};
use crate::cli::CommandError;
use crate::cli::session::Session;
use crate::connection::client::{Client, ExchangeError};
use crate::gateways::{Finding, about_routes};
use crate::job::{
    Access, Job, JobError, JobKind, JobName, JobSettings, Work, format_rfc3339, now_ms,
};

const STRICT: &str = "--strict";

/// Opens and locks a named job, or creates it.
pub(super) async fn open(
    name: &JobName,
    work: &Work,
    settings: &JobSettings,
    session: &mut Session<'_>,
) -> Result<Job, CommandError> {
    // Otherwise the name of a job's file would begin a second job, and all nodes would act again.
    if let Some(stem) = name.to_string().strip_suffix(".job") {
        let problem = format!("{name} is the name of a file; its job is called {stem}");
        return Err(CommandError::Option { option: JOB, problem });
    }
    let mut job = Job::named(name, work, settings).inspect_err(|error| {
        if matches!(error, JobError::Differs { .. } | JobError::Expired { .. }) {
            warn_of_successor(name, settings, session.console);
        }
        let advice = advice_after_refusal(error, name, work, settings);
        advice.iter().for_each(|line| session.console.say(line));
    })?;
    greeting(&job, name).iter().for_each(|line| session.console.say(line));
    if job.has_earlier_runs() && !job.progress().is_finished() {
        warn_of_successor(name, settings, session.console);
    }
    // Only these jobs reopen by themselves, and the check reads the header of every stored job.
    if job.progress().is_blind || job.has_origin() {
        job.seal_if_succeeded(name, settings.folder()?)?;
    }
    if job.progress().is_blind && !job.progress().is_sealed {
        reopen_for_gateways(&mut job, work, session).await?;
    }
    Ok(job)
}

/// Makes a job that began without a gateway search all regions, once a gateway replies.
async fn reopen_for_gateways(
    job: &mut Job,
    work: &Work,
    session: &mut Session<'_>,
) -> Result<(), CommandError> {
    let client = &mut *session.client;
    if client.is_strict || meets_gateway(work, client).await? {
        job.reopen_all_regions()?;
    } else if client.expects_gateways() {
        session.console.warn(
            "no gateway answers on the broker, although one is expected, so the job may have missed whole regions; rerun it when one is back",
        );
    }
    Ok(())
}

fn greeting(job: &Job, name: &JobName) -> Option<String> {
    let definition = job.definition()?;
    if job.kind() == (JobKind::Named { is_new: true }) {
        let (expiry, account) = (format_rfc3339(definition.expires_ms()), &definition.user.account);
        return Some(format!(
            "Created job {name}, which expires at {expiry}. Rerun it only from the account {account} on this machine, or nodes will repeat the action."
        ));
    }
    let age = human::span(Duration::from_millis(now_ms().saturating_sub(definition.begun_ms)));
    let (user, begun) = (definition.user.describe(), format_rfc3339(definition.begun_ms));
    Some(format!("Continuing job {name}, which {user} started at {begun}, {age} ago"))
}

/// Returns true if a gateway answers on the client's broker.
async fn meets_gateway(work: &Work, client: &mut Client) -> Result<bool, ExchangeError> {
    let collective = Collective::try_from(work.selection.collective.as_str())?;
    let caller = client.signer().caller().to_string();
    let intent = Intent { caller, agent: "discovery".to_owned(), action: None };
    let finding = about_routes(client, intent, &collective, &mut drop).await?;
    Ok(matches!(finding, Finding::Judged(_)))
}

/// Returns the way to ask the remaining nodes of a job that refuses `--job`, if its file allows that.
fn advice_after_refusal(
    error: &JobError,
    name: &JobName,
    work: &Work,
    settings: &JobSettings,
) -> Vec<String> {
    if !matches!(error, JobError::Differs { .. } | JobError::Expired { .. }) {
        return Vec::new();
    }
    let Ok(file) = settings.folder().map(|folder| folder.path(name)) else { return Vec::new() };
    let Ok((_, has_other_inputs)) = Job::continued(&file, work, Access::Read, settings) else {
        return Vec::new();
    };
    let purpose = if has_other_inputs {
        format!("To send the changed request only to the nodes that job {name} has not reached")
    } else {
        format!("To send the request only to the nodes that job {name} has not reached")
    };
    let mut lines = match with_file(&settings.arguments, &file).filter(|_| !work.has_secrets) {
        Some(line) => vec![format!("{purpose}, run:"), format!("  {line}")],
        None => vec![
            format!("{purpose}, replace {JOB} and any --expires with:"),
            format!("  {EXCEPT} {} {STRICT}", quoted(&file.to_string_lossy())),
        ],
    };
    if work.selection.limit.is_some() {
        lines.push(
            "  With --except, --limit applies to each run, so every run reaches more nodes."
                .to_owned(),
        );
    }
    lines
}

/// Returns a command line that has the job's file instead of its name. Returns `None` if the arguments
/// have no `--job`.
pub(super) fn with_file(arguments: &[String], file: &Path) -> Option<String> {
    let name_of = |word: &str| word.split('=').next().unwrap_or(word).to_owned();
    let has = |option: &str| arguments.iter().any(|word| name_of(word) == option);
    let mut line = vec!["antiphon".to_owned()];
    let mut words = arguments.iter();
    while let Some(word) = words.next() {
        let option = name_of(word);
        let needs_name = option == JOB || option == "--expires";
        if !needs_name {
            line.push(quoted(word).to_string());
            continue;
        }
        if *word == option {
            words.next();
        }
        if option == JOB {
            line.extend([EXCEPT.to_owned(), quoted(&file.to_string_lossy()).to_string()]);
            line.extend((!has(STRICT)).then(|| STRICT.to_owned()));
        }
    }
    has(JOB).then(|| line.join(" "))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn line_keeps_all_options_that_need_no_name() {
        for (given, expected) in [
            ("req a b --job x -C web", "req a b --except /x.job --strict -C web"),
            ("req a b --strict --expires=1h --job=x", "req a b --strict --except /x.job"),
            ("req a b --stop-at 0 --job x", "req a b --stop-at 0 --except /x.job --strict"),
        ] {
            let arguments: Vec<_> = given.split(' ').map(str::to_owned).collect();
            let line = with_file(&arguments, Path::new("/x.job"));
            assert_eq!(line, Some(format!("antiphon {expected}")));
        }
    }
}
