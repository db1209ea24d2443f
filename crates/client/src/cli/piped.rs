//! Node lists on standard input: `antiphon req … -j | antiphon req …` asks only the nodes that
//! answered the first request.
//!
//! The commands of a script or loop share one standard input, and a command that reads it takes
//! the data from the others. So the input is only inspected, and stays untouched unless it
//! contains JSON.

mod origin;

use std::io;
use std::os::fd::{AsFd as _, BorrowedFd};
use std::time::Duration;

use antiphon_text::Text;
use rustix::fs::{FileType, fstat, tell};
use rustix::io::{Errno, pread, read};
use serde::de::IgnoredAny;
use tokio::time::{Instant, sleep};

use crate::console::Console;
use origin::{is_redirected, wait_time};

/// The maximum number of bytes to inspect: the capacity of a pipe.
const BYTES_MAX: usize = 1 << 16;

/// The pause between two inspections of an input without data.
const PAUSE: Duration = Duration::from_millis(20);

/// The time after which the command informs the user that it is waiting.
const NOTICE: Duration = Duration::from_secs(2);

/// The content of standard input.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Piped {
    /// JSON: a list of nodes, or results that contain node names.
    Json,
    /// Lines that are all fully qualified host names.
    Names,
    /// No data, although a shell connected standard input to another command or a file.
    Nothing,
    /// A pipe, on a system that cannot inspect one.
    Unknown,
    /// Any other content, which is ignored.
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

/// Inspects the standard input of this process. Waits as long as data may still arrive.
pub(super) async fn look(console: &mut Console) -> Piped {
    let stdin = io::stdin();
    let (start, wait_time) = (Instant::now(), wait_time());
    let is_ours = is_redirected();
    let mut noticed = false;
    loop {
        let text = match see(stdin.as_fd()) {
            Ok(Seen::Text(bytes)) => bytes,
            Ok(Seen::Silence) => Vec::new(),
            Ok(Seen::End) if is_ours => return Piped::Nothing,
            Err(Errno::NOSYS) => return Piped::Unknown,
            Ok(Seen::End | Seen::Elsewhere) | Err(_) => return Piped::Other,
        };
        if text.iter().any(|byte| !byte.is_ascii_whitespace()) {
            return classify(&text);
        }
        // The input may end after these empty lines. That is visible only after they are consumed.
        if is_ours && !text.is_empty() {
            match read(&stdin, &mut vec![0; text.len()]) {
                Ok(_) => continue,
                Err(_) => return Piped::Other,
            }
        }
        if start.elapsed() >= wait_time || console.stop.is_cancelled() {
            return Piped::Other;
        }
        if start.elapsed() >= NOTICE && !noticed {
            noticed = true;
            console
                .say("waiting for a list of nodes on standard input; add < /dev/null to ask without a list");
        }
        sleep(PAUSE).await;
    }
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
    let text = Text::decode(bytes).content;
    let text = text.trim_start();
    if text.starts_with(['{', '[']) {
        let first = serde_json::Deserializer::from_str(text).into_iter::<IgnoredAny>().next();
        let is_json = first.is_none_or(|first| first.map_or_else(|error| error.is_eof(), |_| true));
        return if is_json { Piped::Json } else { Piped::Other };
    }
    let mut lines = text.lines().map(str::trim).filter(|line| !line.is_empty());
    let all_full = lines.clone().all(crate::discovery::is_full_name);
    if lines.next().is_some() && all_full { Piped::Names } else { Piped::Other }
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
            ("sshd\nnginx\n", Piped::Other),
            ("read the docs.\n", Piped::Other),
        ] {
            assert_eq!(classify(text.as_bytes()), piped, "{text}");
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
