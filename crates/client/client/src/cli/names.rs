//! Lists of names for other programs. A node chooses its own name, so it may be any text.

use super::Verdict;
use crate::cli::console::Console;
use crate::text::is_plain_name;

/// The maximum number of warnings about names that are left out.
const WARNINGS_MAX: usize = 20;

/// Returns a line for each plain name, and warns of the others. Returns the verdict of a command that
/// prints these lines.
pub(super) fn plain_names<'a>(
    names: impl Iterator<Item = &'a str>,
    verdict: Verdict,
    console: &mut Console,
) -> (String, Verdict) {
    let (plain, others): (Vec<_>, Vec<_>) = names.partition(|name| is_plain_name(name));
    let verdict = leave_out(&others, "which is not a host name", verdict, console);
    (plain.iter().map(|name| format!("{name}\n")).collect(), verdict)
}

/// Warns of names that are left out for this reason. Returns the verdict of the command without them.
pub(super) fn leave_out(
    names: &[&str],
    reason: &str,
    verdict: Verdict,
    console: &mut Console,
) -> Verdict {
    for name in names.iter().take(WARNINGS_MAX) {
        console.warn(&format!("left out {name:?}, {reason}"));
    }
    if let Some(more @ 1..) = names.len().checked_sub(WARNINGS_MAX) {
        console.warn(&format!("left out {more} more names of this kind"));
    }
    if verdict == Verdict::Good && !names.is_empty() { Verdict::Partial } else { verdict }
}
