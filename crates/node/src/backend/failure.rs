//! Finds the reason in the output of a program that has failed.

use antiphon_text::printable::cut;

use super::Output;

/// The beginnings of the errors of apt, dpkg, dnf and rpm.
const ERROR_BEGINNINGS: [&str; 4] = ["E: ", "dpkg: error", "Error", "error:"];
/// The limit for the lines of an error with its explanation. Further ones are left out.
const ERROR_LINES_MAX: usize = 10;
/// The number of lines that stand for an error if no line begins like one.
const LAST_LINES: usize = 3;
/// The number of lines that are returned from the end of each stream.
const END_LINES: usize = 20;
/// The limit for the characters of a line. The rest is cut off.
const LINE_CHARACTERS_MAX: usize = 500;

impl Output {
    /// Returns the first error with its explanation, or else the last lines, on one line.
    pub(super) fn reason(&self) -> String {
        let stream = if self.stderr.trim().is_empty() { &self.stdout } else { &self.stderr };
        let is_error = |line: &str| ERROR_BEGINNINGS.iter().any(|start| line.starts_with(start));
        // apt 3 indents its explanation below a second error, which directly follows the first.
        let error = lines(stream)
            .skip_while(|line| !is_error(line))
            .take_while(|line| is_error(line) || line.starts_with([' ', '\t']));
        let mut reason: Vec<_> = error.take(ERROR_LINES_MAX).collect();
        if reason.is_empty() {
            reason = last_lines(stream, LAST_LINES);
        }
        if reason.is_empty() {
            return "no reason given".to_owned();
        }
        reason.into_iter().map(|line| shortened(line.trim())).collect::<Vec<_>>().join(" ")
    }

    /// Returns the last lines of standard output, followed by those of standard error.
    pub(super) fn end(&self) -> String {
        let streams = [&self.stdout, &self.stderr].into_iter();
        let lines = streams.flat_map(|stream| last_lines(stream, END_LINES));
        lines.map(shortened).collect::<Vec<_>>().join("\n")
    }
}

/// Returns the lines that are not empty. dpkg ends its lines with carriage returns too.
fn lines(text: &str) -> impl DoubleEndedIterator<Item = &str> {
    text.split(['\n', '\r']).filter(|line| !line.trim().is_empty())
}

fn last_lines(text: &str, count: usize) -> Vec<&str> {
    let mut last: Vec<_> = lines(text).rev().take(count).collect();
    last.reverse();
    last
}

fn shortened(line: &str) -> String {
    cut(line, LINE_CHARACTERS_MAX)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn reason(stderr: &str) -> String {
        Output { code: 1, stdout: String::new(), stderr: stderr.to_owned() }.reason()
    }

    #[test]
    fn reason_is_the_first_error_with_its_indented_lines() {
        let dnf = "warning: old key\nError: \n Problem: conflicting requests\n  - nothing provides a\n\
                   (try to add '--skip-broken')\nError: later\n";
        assert_eq!(reason(dnf), "Error: Problem: conflicting requests - nothing provides a");
    }

    #[test]
    fn reason_without_an_error_is_the_last_lines() {
        let systemctl = "Job for a.service failed.\nSee \"systemctl status a.service\".\n";
        assert_eq!(
            reason(systemctl),
            "Job for a.service failed. See \"systemctl status a.service\"."
        );
        assert_eq!(reason("1\n2\n3\n\n4\n"), "2 3 4");
        assert_eq!(reason("\n"), "no reason given");
    }
}
