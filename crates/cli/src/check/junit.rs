//! Answers as JUnit XML, which CI systems can show: one suite per category, one case per check.

use std::slice;

use super::{Answer, CATEGORIES, State, exit, show::Checked, show::next_of};
use crate::Exit;

/// Returns the XML document. A warning fails its case only if `strict` is set.
pub fn document(checked: &Checked, strict: bool) -> String {
    let mut suites = String::new();
    for category in CATEGORIES {
        let of = |answer: &&Answer| answer.check.category() == category.name;
        let answers: Vec<&Answer> = checked.answers.iter().filter(of).collect();
        if !answers.is_empty() {
            suites += &suite(category.name, &answers, strict);
        }
    }
    let all: Vec<&Answer> = checked.answers.iter().collect();
    let counts = counts(&all, strict);
    format!(
        "<?xml version=\"1.0\" encoding=\"UTF-8\"?>\n\
         <testsuites name=\"antiphon check\" {counts}>\n{suites}</testsuites>\n"
    )
}

fn suite(name: &str, answers: &[&Answer], strict: bool) -> String {
    let counts = counts(answers, strict);
    let cases: String = answers.iter().map(|answer| case(name, answer, strict)).collect();
    format!("  <testsuite name=\"{}\" {counts}>\n{cases}  </testsuite>\n", escaped(name))
}

fn counts(answers: &[&Answer], strict: bool) -> String {
    let failures = answers.iter().filter(|answer| fails(answer, strict)).count();
    let skipped = answers.iter().filter(|answer| answer.outcome.state() == State::Unknown).count();
    let tests = answers.len();
    format!("tests=\"{tests}\" failures=\"{failures}\" errors=\"0\" skipped=\"{skipped}\"")
}

fn fails(answer: &Answer, strict: bool) -> bool {
    exit(slice::from_ref(answer), strict) != Exit::Good
}

fn case(suite: &str, answer: &Answer, strict: bool) -> String {
    let (check, outcome) = (answer.check, &answer.outcome);
    let name = escaped(&format!("{} {}", check.code, check.title));
    let class = escaped(&format!("antiphon.check.{}", suite.replace(' ', "-")));
    let line = escaped(&outcome.line());
    let details = escaped(&details(answer));
    let inside = match outcome.state() {
        State::Good => format!("<system-out>{line}</system-out>"),
        State::Unknown => format!("<skipped message=\"{line}\"/>"),
        state if fails(answer, strict) => {
            let kind = state.label();
            format!("<failure message=\"{line}\" type=\"{kind}\">{details}</failure>")
        }
        State::Warning | State::Problem => format!("<system-out>warning: {details}</system-out>"),
    };
    format!("    <testcase classname=\"{class}\" name=\"{name}\">{inside}</testcase>\n")
}

fn details(answer: &Answer) -> String {
    let findings = answer.outcome.findings.iter();
    let lines =
        findings.map(|finding| format!("{}\n  -> {}\n", finding.text, next_of(answer, finding)));
    lines.collect::<String>() + &answer.check.anchor()
}

/// Escapes a text for XML 1.0, for use in and outside of attributes. Characters that XML cannot
/// contain are replaced.
fn escaped(text: &str) -> String {
    let mut safe = String::with_capacity(text.len());
    for character in text.chars() {
        match character {
            '&' => safe.push_str("&amp;"),
            '<' => safe.push_str("&lt;"),
            '>' => safe.push_str("&gt;"),
            '"' => safe.push_str("&quot;"),
            '\n' => safe.push_str("&#10;"),
            control if control.is_control() => safe.push('\u{fffd}'),
            '\u{fffe}' | '\u{ffff}' => safe.push('\u{fffd}'),
            plain => safe.push(plain),
        }
    }
    safe
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn nothing_of_others_can_break_the_document() {
        let text = "a\"<b>&\u{1b}[2J\n'\u{ffff}";
        assert_eq!(escaped(text), "a&quot;&lt;b&gt;&amp;\u{fffd}[2J&#10;'\u{fffd}");
    }
}
