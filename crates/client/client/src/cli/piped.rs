//! Node lists on standard input: `antiphon req … -j | antiphon req …` asks only the nodes that
//! answered the first request.
//!
//! The commands of a script or loop share one standard input, and a command that reads it takes
//! the data from the others. So the input is only inspected, and stays untouched unless it
//! contains JSON.

mod meaning;
mod origin;
mod upstream;

use std::io::{self, IsTerminal as _};
use std::os::fd::{AsFd as _, BorrowedFd};
use std::time::Duration;

use antiphon_text::Text;
use antiphon_wire::Filter;
use rustix::fs::{FileType, fstat, tell};
use rustix::io::{Errno, pread, read};
use serde::de::IgnoredAny;
use tokio::time::{Instant, sleep};

use super::failed_result::is_failed_result;
use super::job::FROM_JOB;
use super::{CommandError, DiscoveryArgs};
use crate::cli::console::Console;
use crate::connection::client::is_empty;
use crate::discovery::{ListKind, list_kind};
use crate::environment::Environment;
use crate::text::is_plain_name;
pub(super) use meaning::Effect;
use meaning::Meaning;
use origin::{Origin, wait_time};
use upstream::Output;

/// The maximum number of bytes to inspect: the capacity of a pipe.
const BYTES_MAX: usize = 1 << 16;

/// The size from which an input may end within a line: programs write to a pipe in such blocks.
const CUT_BYTES_MIN: usize = 4096;

/// The pause between two inspections of an input without data.
const PAUSE: Duration = Duration::from_millis(20);

/// The time after which the command informs the user that it is waiting.
const NOTICE: Duration = Duration::from_secs(2);

/// Standard input, and its origin.
#[derive(Clone, Copy, Debug)]
struct Input {
    content: Piped,
    origin: Origin,
    /// True if standard error is a terminal, so that a person reads the messages.
    is_attended: bool,
    /// The format of the client earlier in the pipeline for which the command has waited.
    awaited: Option<Output>,
}

/// The content of standard input.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Piped {
    /// JSON: a list of nodes, or results that contain node names.
    Json,
    /// Lines that are all fully qualified host names.
    Names,
    /// Such names with comments, in a table or in YAML.
    List,
    /// A list that has only comments or a header.
    EmptyList,
    /// The end of a pipe or file, without data.
    Nothing,
    /// An open pipe in which no data arrived in time.
    Silence,
    /// Neither a pipe nor a file.
    Absent,
    /// A pipe, on a system that cannot inspect one.
    Unknown,
    /// Any other content.
    Other,
}

/// The part of an input that is visible without consuming it.
enum Seen {
    Text(Vec<u8>),
    /// No data yet.
    Silence,
    /// The end of the input.
    End,
    /// An input that cannot be inspected: a terminal, a socket, `/dev/null`.
    Elsewhere,
}

impl DiscoveryArgs {
    /// Uses the output of another request as the list of nodes, if standard input contains it and
    /// no option selects another way to find nodes. Fails if the purpose of the input is unclear.
    pub(super) async fn take_input(
        &mut self,
        filter: &Filter,
        effect: Effect,
        console: &mut Console,
        environment: &Environment,
    ) -> Result<(), CommandError> {
        // A file with a list may be standard input itself, under many names.
        let has_list = self.nodes.is_some()
            || matches!(self.method.as_deref(), Some("stdin" | "flatfile" | "file"));
        if !environment.has_own_input() || has_list {
            return Ok(());
        }
        if self.method.is_some() || self.query.is_some() {
            return match effect {
                Effect::Acts | Effect::Changes => refuse_list("--dm or --query", environment),
                Effect::Reads => Ok(()),
            };
        }
        let input = look(console).await;
        let meaning = meaning::of(input, filter, effect);
        if environment.options.from_job.is_some() {
            if matches!(meaning, Ok(Meaning::Doubtful | Meaning::Unrelated)) {
                return Ok(());
            }
            let problem = "selects the nodes, so those on standard input would be ignored; add < /dev/null to accept that";
            return Err(CommandError::Option { option: FROM_JOB, problem: problem.to_owned() });
        }
        // The list may only be slow. A change must not reach all nodes for that reason.
        let is_unfiltered_change = effect == Effect::Changes && is_empty(filter);
        if is_unfiltered_change && input.content == Piped::Silence && upstream::has_writer() {
            return Err(CommandError::UnknownInput);
        }
        match meaning? {
            Meaning::List => self.method = Some("stdin".to_owned()),
            Meaning::Doubtful => console.say(
                "note: standard input does not narrow this request; add --nodes - to read the nodes from it, or < /dev/null to ignore it",
            ),
            Meaning::Unrelated => {}
        }
        Ok(())
    }
}

/// Fails if a client is piped into this command, whose nodes `selector` selects instead.
pub(super) fn refuse_list(
    selector: &'static str,
    environment: &Environment,
) -> Result<(), CommandError> {
    if !environment.has_own_input() {
        return Ok(());
    }
    if Origin::of_input() == Origin::Redirected && upstream::client_output().is_some() {
        return Err(CommandError::UnusedInput { selector });
    }
    // A mistyped command often exits before this one looks for it, but its result is then in the pipe.
    if matches!(see(io::stdin().as_fd()), Ok(Seen::Text(input)) if is_failed_result(&input)) {
        return Err(CommandError::FailureOnInput);
    }
    Ok(())
}

/// Inspects the standard input of this process. Waits as long as data may still arrive.
async fn look(console: &mut Console) -> Input {
    let stdin = io::stdin();
    let start = Instant::now();
    let wait_time = wait_time();
    let origin = Origin::of_input();
    let is_attended = io::stderr().is_terminal();
    let is_ours = origin == Origin::Redirected || (origin == Origin::Hidden && is_attended);
    let mut awaited = None;
    let mut noticed = false;
    let content = loop {
        let text = match see(stdin.as_fd()) {
            Ok(Seen::Text(bytes)) => bytes,
            Ok(Seen::Silence) => Vec::new(),
            Ok(Seen::End) => break Piped::Nothing,
            Err(Errno::NOSYS) => break Piped::Unknown,
            Ok(Seen::Elsewhere) | Err(_) => break Piped::Absent,
        };
        if text.iter().any(|byte| !byte.is_ascii_whitespace()) {
            break classify(&text);
        }
        // The client may start after this command, and `jq` may print after the client has ended.
        if awaited.is_none() && !noticed {
            awaited = upstream::client_output();
        }
        // The input may end after these empty lines. That is visible only after they are consumed.
        if (is_ours || awaited.is_some()) && !text.is_empty() {
            match read(&stdin, &mut vec![0; text.len()]) {
                Ok(_) => continue,
                Err(_) => break Piped::Other,
            }
        }
        if console.stop.is_cancelled() {
            break Piped::Absent;
        }
        if awaited.is_none() && start.elapsed() >= wait_time {
            break Piped::Silence;
        }
        if start.elapsed() >= NOTICE && !noticed {
            noticed = true;
            console
                .say("waiting for a list of nodes on standard input; add < /dev/null to ask without a list");
        }
        sleep(PAUSE).await;
    };
    Input { content, origin, is_attended, awaited }
}

fn see(input: BorrowedFd<'_>) -> Result<Seen, Errno> {
    let mut bytes = vec![0; BYTES_MAX];
    let kind = FileType::from_raw_mode(fstat(input)?.st_mode);
    let length = if kind == FileType::RegularFile {
        pread(input, &mut *bytes, tell(input)?)?
    } else if kind == FileType::Fifo {
        match peek(input, &mut bytes) {
            Err(Errno::AGAIN) => return Ok(Seen::Silence),
            length => length?,
        }
    } else {
        return Ok(Seen::Elsewhere);
    };
    bytes.truncate(length);
    Ok(if length == 0 { Seen::End } else { Seen::Text(bytes) })
}

/// Copies the data in a pipe without consuming it, and returns its length.
#[cfg(target_os = "linux")]
fn peek(pipe: BorrowedFd<'_>, bytes: &mut [u8]) -> Result<usize, Errno> {
    use rustix::pipe::{PipeFlags, SpliceFlags, pipe_with, tee};

    let (ours, copy) = pipe_with(PipeFlags::CLOEXEC | PipeFlags::NONBLOCK)?;
    match tee(pipe, copy, bytes.len(), SpliceFlags::NONBLOCK)? {
        0 => Ok(0),
        _ => read(ours, bytes),
    }
}

/// Fails, because only Linux has `tee(2)`.
#[cfg(not(target_os = "linux"))]
fn peek(_pipe: BorrowedFd<'_>, _bytes: &mut [u8]) -> Result<usize, Errno> {
    Err(Errno::NOSYS)
}

/// Classifies the content of an input, of which perhaps only the beginning is available.
fn classify(bytes: &[u8]) -> Piped {
    // A list in UTF-16 without a byte-order mark must be recognised, so that it is refused and not ignored.
    let text = Text::decode(bytes).content.replace('\0', "");
    let text = text.trim_start();
    if text.starts_with(['{', '[']) {
        let first = serde_json::Deserializer::from_str(text).into_iter::<IgnoredAny>().next();
        let is_json = first.is_none_or(|first| first.map_or_else(|error| error.is_eof(), |_| true));
        if is_json {
            return Piped::Json;
        }
    }
    // The last line may be incomplete.
    let whole_lines = text.rsplit_once('\n').map_or(text, |(lines, _)| lines);
    let kind = match (list_kind(text), list_kind(whole_lines)) {
        (ListKind::Other, ListKind::FullNames) if bytes.len() >= CUT_BYTES_MIN => {
            ListKind::FullNames
        }
        (kind, _) => kind,
    };
    let is_plain = |line: &str| line.trim().is_empty() || is_plain_name(line.trim());
    match kind {
        ListKind::FullNames if text.lines().all(is_plain) => Piped::Names,
        ListKind::FullNames => Piped::List,
        ListKind::Empty => Piped::EmptyList,
        ListKind::Other => Piped::Other,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn json_is_told_from_scripts_and_other_text() {
        for (text, piped) in [
            (r#"{"agent": "rpcutil", "replies": [{"sen"#, Piped::Json),
            ("\n [\"n1\"]\n", Piped::Json),
            (r#"[{"certname": "n1.example.net"}]"#, Piped::Json),
            ("[ \"$x\" = y ] && antiphon req a b\n", Piped::Other),
            ("{ echo; }\n", Piped::Other),
            ("n1.example.net\nn2.example.net\n", Piped::Names),
            ("# web\nn1.example.net # old\n", Piped::List),
            ("name,owner\nn1.example.net,ops\n", Piped::List),
            ("hosts:\n- n1.example.net\n", Piped::List),
            ("hosts: [n1.example.net]\nservers: [n2.example.net]\n", Piped::List),
            ("Host,Name\nn1.example.net,alice\n", Piped::List),
            ("# versions\n1.2\n1.3\n", Piped::Other),
            ("[n1.example.net, n2.example.net]\n", Piped::List),
            ("n1.example.net\nn2.example.net\nweb[1-3]\n", Piped::List),
            ("# n1.example.net\n", Piped::EmptyList),
            ("cleanup.sh\necho done\n", Piped::Other),
            ("sshd\nnginx\n", Piped::Other),
            ("read the docs.\n", Piped::Other),
        ] {
            assert_eq!(classify(text.as_bytes()), piped, "{text}");
        }
    }

    #[test]
    fn long_list_is_recognised_wherever_it_is_cut() {
        for indent in 0..18 {
            let text = format!("#{}\n{}", " ".repeat(indent), "- n1.example.net\n".repeat(5000));
            assert_eq!(classify(&text.as_bytes()[..BYTES_MAX]), Piped::List, "{indent}");
        }
    }

    #[test]
    #[cfg(target_os = "linux")]
    fn an_input_that_was_looked_at_is_still_there() {
        let (ours, theirs) = io::pipe().unwrap();
        assert!(matches!(see(ours.as_fd()), Ok(Seen::Silence)));
        io::Write::write_all(&mut &theirs, b"{}").unwrap();
        assert!(matches!(see(ours.as_fd()), Ok(Seen::Text(text)) if text == b"{}"));
        drop(theirs);
        assert_eq!(io::read_to_string(&ours).unwrap(), "{}");
        assert!(matches!(see(ours.as_fd()), Ok(Seen::End)));
    }
}
