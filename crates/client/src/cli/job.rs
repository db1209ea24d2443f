//! The option `--except`, and the advice at the end of a command that has missed nodes.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use antiphon_output::{human, quoted};
use antiphon_text::read_text;
use antiphon_wire::Identity;

use super::{CommandError, Verdict};
use crate::client::Client;
use crate::console::Console;
use crate::discovery::{DiscoveryError, Excluded, ListFormat};
use crate::job::{Access, Job, JobSettings, is_stored};
use crate::one_line;
use crate::playbook::some_nodes;

pub(super) const OPTION: &str = "--except";
/// The maximum number of silent nodes to name in a warning.
const NAMED: usize = 100;

/// Reads the files of `--except`. `action` is `None` for a search.
pub(super) fn open(
    action: Option<String>,
    access: Access,
    settings: Option<&JobSettings>,
    console: &mut Console,
) -> Result<Job, CommandError> {
    let mut job = Job::new(action);
    // A user may add the printed option to a command line that has it already.
    let paths: BTreeSet<&PathBuf> = settings.iter().flat_map(|settings| &settings.except).collect();
    let (stored, lists): (Vec<_>, Vec<_>) = paths.into_iter().partition(|path| is_stored(path));
    match stored.as_slice() {
        [] => {}
        [path] => job.load(path, access)?,
        [first, second, ..] => {
            let problem = format!(
                "{} and {} were stored by different jobs; name only one",
                first.display(),
                second.display()
            );
            return Err(CommandError::Option { option: OPTION, problem });
        }
    }
    let lists: Result<Vec<_>, _> = lists.into_iter().map(|path| read(path, console)).collect();
    for Excluded { nodes, silent, troubles } in lists? {
        troubles.iter().for_each(|trouble| console.warn(trouble));
        job.add_asked(&silent)?;
        job.add_done(nodes);
    }
    Ok(job)
}

fn read(path: &Path, console: &mut Console) -> Result<Excluded, CommandError> {
    let unreadable =
        |source| CommandError::Read { name: format!("{OPTION} {}", path.display()), source };
    let (text, format) = if path.as_os_str() == "-" {
        (console.read_input().map_err(unreadable)?, ListFormat::Guess)
    } else if let Some(excluded) = Excluded::of_result_file(path) {
        return Ok(excluded);
    } else {
        (read_text(path).map_err(unreadable)?.content, ListFormat::of_file(path))
    };
    // A failed command leaves nothing in its pipe or its JSON file, and all nodes would be asked.
    let is_pipe = !path.is_file() && path != Path::new("/dev/null");
    if text.trim().is_empty() && (is_pipe || format == ListFormat::Json) {
        let problem = format!("nothing was read from {}; an empty list is []", path.display());
        return Err(CommandError::Option { option: OPTION, problem });
    }
    Ok(Excluded::parse(&text, format, path).map_err(DiscoveryError::from)?)
}

/// Returns true if the command has the option.
pub(super) fn is_given(client: &Client) -> bool {
    client.job_settings.as_ref().is_some_and(|settings| !settings.except.is_empty())
}

/// Prints the effect of the option, if the command has it.
pub(super) fn report_effect(excluded: usize, left: usize, client: &Client, console: &mut Console) {
    if is_given(client) {
        let all = human::count((excluded + left) as u64, "node");
        let end = if left == 0 { "; no node is left to ask" } else { "" };
        console.say(&format!("{OPTION} leaves out {excluded} of {all}{end}"));
    }
}

/// Stores a job, unless it has a file. A failure only causes a warning, because the nodes' results
/// are valid without the file.
pub(super) fn store(job: &mut Job, client: &Client, console: &mut Console) -> Option<PathBuf> {
    let stored = job.store(client.job_settings.as_ref()?.folder.as_deref());
    if let Err(error) = &stored {
        console.warn(&format!("the asked nodes are not stored for {OPTION}: {}", one_line(error)));
    }
    stored.ok()
}

/// Stores a job that has missed nodes, and prints the option that finishes it.
pub(super) fn offer(job: &mut Job, client: &Client, console: &mut Console) {
    // If no node was asked, the same command finishes the job without any option.
    if !job.is_empty()
        && let Some(path) = store(job, client, console)
    {
        console.say(
            "To ask the missed nodes later, and no node twice, repeat the original command with:",
        );
        console.say(&format!("  {OPTION} {}", quoted(&path.to_string_lossy())));
    }
}

/// Saves the latest answers, and names the nodes that stayed silent in earlier commands. Returns the
/// result of the command, which is partial if there are any.
pub(super) fn settle<E>(
    job: &mut Job,
    result: Result<Verdict, E>,
    console: &mut Console,
) -> Result<Verdict, E> {
    if let Err(error) = job.save() {
        console.warn(&format!("{}; later commands may report nodes as silent", one_line(&error)));
    }
    let silent = some_nodes(job.silent_before().map(Identity::as_str), NAMED);
    if silent.is_empty() {
        return result;
    }
    console.warn(&format!(
        "these nodes never answered, and are not asked again because they may have acted: {silent}"
    ));
    result.map(|verdict| if verdict == Verdict::Good { Verdict::Partial } else { verdict })
}
