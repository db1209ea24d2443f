//! Finds the error in the output of a package manager, for our node's agent and for Puppet's log.
//!
//! The tests read the output of apt 2.6.1 on Debian 12, which is recorded in `tests/apt`.

use antiphon_text::printable::cut;

/// The beginnings of the errors of apt, dpkg, dnf and rpm.
const ERROR_BEGINNINGS: [&str; 4] = ["E: ", "dpkg: error", "Error", "error:"];
/// The line above dpkg's list of failed packages, which adds nothing to their errors.
const SUMMARY: &str = "Errors were encountered while processing:";
/// The line above the dependencies that apt cannot install. Its error does not name them.
const UNMET_DEPENDENCIES: &str = "The following packages have unmet dependencies:";
/// The words with which dpkg reports that a script of the package has failed.
const SCRIPT_FAILED: &str = " script subprocess ";
/// The beginnings of the lines that dpkg prints before it runs a script.
const PROGRESS_BEGINNINGS: [&str; 5] =
    ["Setting up ", "Preparing to unpack ", "Unpacking ", "Removing ", "Processing triggers "];
/// The limit for the lines of an error, and again for those of its cause. Further ones are left out.
const LINES_MAX: usize = 10;
/// The limit for the characters of a line. The rest is cut off.
const LINE_CHARACTERS_MAX: usize = 500;

/// Returns the first error in an output on one line, followed by its cause if that is printed above it.
/// Standard output must come first, because apt prints only a summary on standard error.
pub fn package_error(output: &str) -> Option<String> {
    // dpkg ends its lines with carriage returns too.
    let lines: Vec<_> = output.split(['\n', '\r']).filter(|it| !it.trim().is_empty()).collect();
    let (above, rest) = lines.split_at(lines.iter().position(|line| is_error(line))?);
    // apt 3 indents its explanation below a second error, which directly follows the first.
    let error = join(rest.iter().take_while(|line| is_error(line) || is_indented(line)));
    let cause = if error.contains(SCRIPT_FAILED) {
        join(above.last().into_iter().filter(|line| is_from_script(line)))
    } else {
        let list = above.iter().skip_while(|line| **line != UNMET_DEPENDENCIES).skip(1);
        join(list.take_while(|line| is_indented(line)))
    };
    Some(if cause.is_empty() { error } else { format!("{error} ({cause})") })
}

pub(crate) fn is_error(line: &str) -> bool {
    line != SUMMARY && ERROR_BEGINNINGS.iter().any(|start| line.starts_with(start))
}

fn is_indented(line: &str) -> bool {
    line.starts_with([' ', '\t'])
}

/// Returns true if the line above dpkg's error is the script's own message. A line of a service's journal
/// does not count, because its time would give each node a different reason.
fn is_from_script(line: &str) -> bool {
    let is_time = |word: &str| word.split(':').filter(|it| it.parse::<u8>().is_ok()).count() == 3;
    !PROGRESS_BEGINNINGS.iter().any(|start| line.starts_with(start))
        && !line.split(' ').any(is_time)
}

fn join<'a>(lines: impl Iterator<Item = &'a &'a str>) -> String {
    let lines = lines.take(LINES_MAX).map(|line| cut(line.trim(), LINE_CHARACTERS_MAX));
    lines.collect::<Vec<_>>().join(" ")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_failure_of_apt_has_its_own_reason() {
        for (output, reason) in [
            (include_str!("../tests/apt/unknown.txt"), "E: Unable to locate package nope"),
            (
                include_str!("../tests/apt/dependency.txt"),
                "E: Unable to correct problems, you have held broken packages. \
                 (needy : Depends: libgone (>= 2) but it is not installable)",
            ),
            (
                include_str!("../tests/apt/preinst.txt"),
                "dpkg: error processing archive /srv/repo/./early_1_all.deb (--unpack): new early package \
                 pre-installation script subprocess returned error exit status 1 (disk is full)",
            ),
        ] {
            assert_eq!(package_error(output).as_deref(), Some(reason));
        }
    }

    #[test]
    fn progress_and_journals_are_not_the_cause_of_a_failed_script() {
        let error = "dpkg: error processing package a (--configure):\n installed a package \
                     post-installation script subprocess returned error exit status 1";
        for above in ["Setting up a (1) ...", "Jan 05 13:00:02 web1 systemd[1]: Failed to start a."]
        {
            let reason = package_error(&format!("{above}\n{error}")).unwrap();
            assert!(reason.ends_with("exit status 1"), "{reason}");
        }
    }

    #[test]
    fn reason_is_the_first_error_with_its_indented_lines() {
        let dnf = "warning: old key\nError: \n Problem: conflicting requests\n  - nothing provides a\n\
                   (try to add '--skip-broken')\nError: later\n";
        let reason = "Error: Problem: conflicting requests - nothing provides a";
        assert_eq!(package_error(dnf).as_deref(), Some(reason));
        assert_eq!(package_error("Job for a.service failed.\n"), None);
    }
}
