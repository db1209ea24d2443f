//! Finds a client among the earlier commands of a pipeline. `/proc` shows the pipes only for
//! processes of the same user.

use std::collections::BTreeMap;
use std::fs;
use std::iter::successors;
use std::ops::Range;
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};

/// The commands of Antiphon and Choria that ask nodes. Others, such as `events`, may never end.
const COMMANDS: [&str; 8] = ["req", "rpc", "request", "find", "discover", "facts", "ping", "tasks"];

/// The mode bit of a link in `/proc/PID/fd` whose file is open for reading.
const READABLE: u32 = 0o400;

/// The first of the file descriptors that shells reserve for themselves.
const SHELLS_OWN_FILES: Range<u8> = 10..16;

/// The format in which a client prints its result.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Output {
    /// One document at the client's end.
    Json,
    /// Lines, which a loop may consume while the client still runs.
    Text,
}

/// Returns the format of a running client whose output reaches standard input, also through other
/// commands.
pub(super) fn client_output() -> Option<Output> {
    let mut writers = processes_by_output();
    let mut pipes = Vec::from_iter(fs::read_link("/proc/self/fd/0").ok());
    while let Some(pipe) = pipes.pop() {
        for writer in writers.remove(&pipe).unwrap_or_default() {
            let line = fs::read(writer.join("cmdline")).unwrap_or_default();
            let line = String::from_utf8_lossy(&line);
            if is_client(line.split('\0')) {
                return Some(output_of(line.split('\0')));
            }
            pipes.extend(inputs(&writer));
        }
    }
    None
}

/// Returns true if standard input is the standard output of another running command. Programs that start commands
/// with a pipe, such as cron and `sshd`, have it open under another number.
pub(super) fn has_writer() -> bool {
    let Ok(pipe) = fs::read_link("/proc/self/fd/0") else { return false };
    let ancestors: Vec<_> =
        successors(Some(PathBuf::from("/proc/self")), |it| parent(it)).collect();
    processes_by_output().contains_key(&pipe)
        || other_processes().any(|it| !ancestors.contains(&it) && has_set_aside(&it, &pipe))
}

/// Returns true if a process is like a shell that keeps this pipe while it redirects the output of one command.
fn has_set_aside(process: &Path, pipe: &Path) -> bool {
    SHELLS_OWN_FILES.map(|number| process.join(format!("fd/{number}"))).any(|link| {
        fs::read_link(&link).is_ok_and(|file| file == pipe)
            && link.symlink_metadata().is_ok_and(|link| link.mode() & READABLE == 0)
    })
}

fn parent(process: &Path) -> Option<PathBuf> {
    let status = fs::read_to_string(process.join("status")).ok()?;
    Some(Path::new("/proc").join(status.lines().find_map(|it| it.strip_prefix("PPid:"))?.trim()))
}

fn other_processes() -> impl Iterator<Item = PathBuf> {
    let entries = fs::read_dir("/proc").into_iter().flatten().flatten();
    let is_other = |name: &str| name.parse::<u32>().is_ok_and(|id| id != std::process::id());
    entries.filter(move |it| is_other(&it.file_name().to_string_lossy())).map(|it| it.path())
}

/// Returns the other processes, by the pipe that is their standard output.
fn processes_by_output() -> BTreeMap<PathBuf, Vec<PathBuf>> {
    let mut writers = BTreeMap::<_, Vec<_>>::new();
    for process in other_processes() {
        if let Ok(output) = fs::read_link(process.join("fd/1"))
            && output.to_string_lossy().starts_with("pipe:")
        {
            writers.entry(output).or_default().push(process);
        }
    }
    writers
}

/// Returns all files that a process reads, because `$(…)` and `<(…)` do not use standard input.
fn inputs(process: &Path) -> Vec<PathBuf> {
    let files = fs::read_dir(process.join("fd")).into_iter().flatten().flatten();
    files
        .filter(|file| file.metadata().is_ok_and(|link| link.mode() & READABLE != 0))
        .filter_map(|file| fs::read_link(file.path()).ok())
        .collect()
}

/// Returns true if a command line runs a client, also behind a program such as `ruby` or `ssh`.
fn is_client<'a>(line: impl Iterator<Item = &'a str>) -> bool {
    let words: Vec<_> = line.filter(|word| !word.is_empty() && !word.starts_with('-')).collect();
    words.iter().zip(words.iter().skip(1)).any(|(program, command)| {
        let name = program.rsplit('/').next().unwrap_or_default();
        let has_commands = name.starts_with("antiphon") || name.starts_with("choria");
        // Each plugin of `mco` adds a command of its own.
        name == "mco" || (has_commands && COMMANDS.contains(command))
    })
}

fn output_of<'a>(mut line: impl Iterator<Item = &'a str>) -> Output {
    let is_json = |word| matches!(word, "-j" | "--json" | "json" | "-ojson" | "--output=json");
    if line.any(is_json) { Output::Json } else { Output::Text }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_commands_that_ask_nodes_are_clients() {
        for (line, expected) in [
            ("/usr/bin/antiphon req puppet status -j", true),
            ("choria --debug rpc puppet status", true),
            ("ruby /opt/puppetlabs/bin/mco puppet status", true),
            ("ssh shell1 choria find -j", true),
            ("antiphon events --follow", false),
            ("choria tool event", false),
            ("tail -f /var/log/choria.log", false),
        ] {
            assert_eq!(is_client(line.split(' ')), expected, "{line}");
        }
    }
}
