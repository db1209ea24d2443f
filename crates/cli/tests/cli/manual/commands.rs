//! Tests that the command line accepts the commands of the manual.

use antiphon_cli::args::Cli;
use clap::{Parser, error::ErrorKind};

use super::{pages, root, spans};

/// Words that end a command in a shell.
const ENDS: [&str; 9] = ["|", ">", ">>", "2>", "2>>", "&", "&&", ";", "<"];

/// Returns the `antiphon` commands in a line of shell.
fn ours(line: &str) -> Vec<Vec<String>> {
    let words = shlex::split(line).unwrap_or_else(|| panic!("no line of shell: {line}"));
    let commands = words.split(|word| ENDS.contains(&word.as_str()));
    let commands = commands.filter_map(|command| {
        // `runuser -u antiphon -- antiphon check`, `ssh host antiphon console`
        let after = command.iter().position(|word| word == "--").map_or(0, |at| at + 1);
        let mine = command.get(after..).unwrap_or_default();
        let at = mine.iter().position(|word| word == "antiphon")?;
        let by_us = at == 0 || mine.first().is_some_and(|first| first == "ssh");
        by_us.then(|| mine.get(at..).unwrap_or_default().to_vec())
    });
    commands.collect()
}

/// Returns true for a command such as `antiphon req puppet`, whose error is the list that it is run for.
fn lists_actions(words: &[String]) -> bool {
    Cli::read(words, Ok(None)).is_err_and(|error| error.to_string().contains("\nActions of "))
}

#[test]
fn every_command_in_a_block_is_one() {
    let (mut read, mut wrong) = (0, Vec::new());
    for page in pages(&root()) {
        for block in page.split().0 {
            let shown = block.language == "console";
            if !shown && block.language != "sh" {
                continue;
            }
            // Skips here-documents, which contain no commands.
            let text = block.lines.join("\n").replace("\\\n", " ");
            let mut document: Option<&str> = None;
            for line in text.lines().map(str::trim) {
                if let Some(end) = document {
                    document = Some(end).filter(|end| line != *end);
                    continue;
                }
                document = line.split_once("<<").map(|(_, end)| end.trim().trim_matches('\''));
                let line = match (shown, line.strip_prefix("$ ")) {
                    (true, None) => continue,
                    (_, stripped) => stripped.unwrap_or(line),
                };
                if !line.contains("antiphon ") {
                    continue;
                }
                // Replaces the parameters of shell functions by a name.
                let line = ["$1", "$2", "$3"]
                    .iter()
                    .fold(line.to_owned(), |line, parameter| line.replace(parameter, "eu"));
                for words in ours(&line) {
                    let error = Cli::try_parse_from(&words).err().filter(clap::Error::use_stderr);
                    let error = error.filter(|_| !lists_actions(&words));
                    wrong.extend(error.map(|error| format!("{}: {line}: {error}", page.name())));
                    read += 1;
                }
            }
        }
    }
    assert!(wrong.is_empty(), "{}", wrong.join("\n"));
    assert!(read > 100, "{read}");
}

/// Commands in running text may lack arguments or use placeholders for values. Their subcommands
/// and options must exist.
#[test]
fn every_command_in_the_text_is_one() {
    let (mut read, mut wrong) = (0, Vec::new());
    for page in pages(&root()) {
        for span in spans(&page.split().1).filter(|span| span.starts_with("antiphon ")) {
            let span = span.replace("\\|", "|");
            let words: Vec<String> = ours(&span).into_iter().flatten().collect();
            let dots = |word: &&String| !word.contains("...") && !word.contains('…');
            let Err(error) = Cli::try_parse_from(words.iter().take_while(dots)) else {
                read += 1;
                continue;
            };
            let incomplete = matches!(
                error.kind(),
                ErrorKind::MissingRequiredArgument
                    | ErrorKind::MissingSubcommand
                    | ErrorKind::InvalidValue
                    | ErrorKind::ValueValidation
                    | ErrorKind::DisplayHelp
                    | ErrorKind::DisplayHelpOnMissingArgumentOrSubcommand
            );
            let error = (!incomplete).then_some(error);
            wrong.extend(error.map(|error| format!("{}: {span}: {error}", page.name())));
            read += 1;
        }
    }
    assert!(wrong.is_empty(), "{}", wrong.join("\n"));
    assert!(read > 50, "{read}");
}
