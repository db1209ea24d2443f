//! Finds the reason in the output of a program that has failed.

use antiphon_puppet::package_error;
use antiphon_text::printable::cut;

use super::Output;

/// The number of lines of each stream that stand for an error if no line begins like one.
const LAST_LINES: usize = 3;
/// The number of lines that are returned from the end of each stream.
const END_LINES: usize = 20;
/// The limit for the characters of a line. The rest is cut off.
const LINE_CHARACTERS_MAX: usize = 500;

impl Output {
    /// Returns the first error with its explanation, or else the last lines, on one line.
    pub(super) fn reason(&self) -> String {
        package_error(&format!("{}\n{}", self.stdout, self.stderr)).unwrap_or_else(|| {
            let lines = self.last_lines(LAST_LINES);
            if lines.is_empty() {
                return "no reason given".to_owned();
            }
            lines.iter().map(|line| line.trim()).collect::<Vec<_>>().join(" ")
        })
    }

    /// Returns the last lines of standard output, followed by those of standard error.
    pub(super) fn end(&self) -> String {
        self.last_lines(END_LINES).join("\n")
    }

    /// Returns the last lines with text of each stream. dpkg ends its lines with carriage returns too.
    fn last_lines(&self, count: usize) -> Vec<String> {
        let mut last = Vec::new();
        for stream in [&self.stderr, &self.stdout] {
            let lines = stream.rsplit(['\n', '\r']).filter(|line| !line.trim().is_empty());
            last.extend(lines.take(count).map(|line| cut(line, LINE_CHARACTERS_MAX)));
        }
        last.reverse();
        last
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn reason(stderr: &str) -> String {
        Output { code: 1, stdout: String::new(), stderr: stderr.to_owned() }.reason()
    }

    #[test]
    fn reason_of_a_failed_upgrade_is_on_standard_output() {
        let stdout = include_str!("../../../common/puppet/tests/apt/upgrade.stdout").to_owned();
        let stderr = include_str!("../../../common/puppet/tests/apt/upgrade.stderr").to_owned();

        let reason = Output { code: 100, stdout, stderr }.reason();

        assert!(reason.starts_with("dpkg: error processing package webshop"), "{reason}");
        assert!(reason.contains("nginx: [emerg] unknown directive"), "{reason}");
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
