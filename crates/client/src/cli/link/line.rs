//! A command line of Choria. Its parser, fisk, differs from clap in `@FILE`, `-F=x` and `-`, and a
//! filter that is misread would widen the action.

mod options;

use std::collections::VecDeque;
use std::io;
use std::path::Path;

use antiphon_text::read_sound_text;

pub(super) use self::options::Verb;
use self::options::{HELP, Kind, Known, known};
use super::error::LinkError;

/// The values of `--dm`.
const METHODS: [&str; 7] =
    ["mc", "broadcast", "choria", "file", "flatfile", "external", "inventory"];

/// The maximum number of `@FILE` arguments, because a file can name itself.
const FILES_MAX: usize = 1000;

#[derive(Debug)]
pub(super) struct Line {
    pub(super) verb: Verb,
    /// The options in their order. Switches have an empty value.
    options: Vec<(Known, String)>,
    arguments: Vec<String>,
    /// The first unknown option. What follows it may be misread, so such a line never runs.
    unknown: Option<String>,
}

impl Line {
    /// Parses a command line. Returns `None` if the link has no part in its command.
    pub(super) fn parse(words: VecDeque<String>) -> Result<Option<Self>, LinkError> {
        // A shell asks for the completions of an unfinished line.
        if words.front().is_some_and(|word| word.starts_with("--completion-")) {
            return Ok(None);
        }
        let mut words = Words { rest: words, files: 0, has_options: true };
        let mut verb = None;
        let mut options = Vec::new();
        let mut arguments = Vec::new();
        let mut unknown = None;
        while let Some(word) = words.take()? {
            match word {
                Word::Option(text) => match words.option(&text, verb)? {
                    Some(option) => options.push(option),
                    None => unknown = unknown.or(text.split('=').next().map(str::to_owned)),
                },
                Word::Argument(text) if verb.is_some() => arguments.push(text),
                Word::Argument(text) => {
                    verb = Verb::named(&text);
                    // After an unknown option, this may be its value instead of the command.
                    if verb.is_none() && unknown.is_none() {
                        break;
                    }
                }
            }
        }
        Ok(verb.map(|verb| Self { verb, options, arguments, unknown }))
    }

    /// Checks the options. Choria cannot check those that the link replaces.
    pub(super) fn check(&self) -> Result<(), LinkError> {
        if let Some(option) = &self.unknown {
            return Err(LinkError::UnknownOption(option.clone()));
        }
        for Known { name, kind, .. } in known(Some(self.verb)) {
            if kind != Kind::Many && self.values(name).count() > 1 {
                return Err(LinkError::Option { name, problem: "cannot be repeated" });
            }
        }
        if self.values("dm").any(|method| !METHODS.contains(&method)) {
            return Err(LinkError::Option { name: "dm", problem: "names an unknown method" });
        }
        Ok(())
    }

    /// Returns true if Choria would use no nodes from the link, or would print help or a usage error.
    pub(super) fn is_for_choria_alone(&self) -> bool {
        let has_its_arguments = match self.verb {
            Verb::Request => self.arguments.len() >= 2,
            Verb::Facts => self.arguments.len() == 1,
            Verb::Discover | Verb::Ping => self.arguments.is_empty(),
        };
        !has_its_arguments
            || HELP.iter().any(|option| self.has(option.name))
            || self.has("nodes")
            || self.has("graph")
            || self.value("reply-to").is_some()
    }

    pub(super) fn has(&self, name: &'static str) -> bool {
        self.values(name).next().is_some()
    }

    pub(super) fn values(&self, name: &'static str) -> impl Iterator<Item = &str> {
        let named = self.options.iter().filter(move |(option, _)| option.name == name);
        named.map(|(_, value)| value.as_str())
    }

    /// Returns the value of an option. For Choria, an empty value means the default.
    pub(super) fn value(&self, name: &'static str) -> Option<&str> {
        self.values(name).find(|value| !value.is_empty())
    }

    /// Returns the value of a numeric option. Choria drops a fraction, and zero means the default.
    pub(super) fn number(&self, name: &'static str) -> Result<Option<u64>, LinkError> {
        let Some(text) = self.values(name).next() else { return Ok(None) };
        let number =
            text.parse::<f64>().ok().and_then(|real| real.trunc().to_string().parse().ok());
        let number: u64 = number.ok_or(LinkError::Option { name, problem: "needs a number" })?;
        Ok((number > 0).then_some(number))
    }

    /// Returns the agent that the nodes need.
    pub(super) fn agent(&self) -> Option<&str> {
        match self.verb {
            Verb::Request => self.arguments.first().map(String::as_str),
            Verb::Facts | Verb::Discover => Some("rpcutil"),
            Verb::Ping => None,
        }
    }

    pub(super) fn action(&self) -> Option<&str> {
        match self.verb {
            Verb::Request => self.arguments.get(1).map(String::as_str),
            Verb::Facts => Some("get_fact"),
            Verb::Discover | Verb::Ping => None,
        }
    }

    /// Returns the line for Choria's program, in a form with only one meaning. It has the content of
    /// each `@FILE`, because a pipe cannot be read twice.
    pub(super) fn words(&self, removed: &[&str], added: &[(&str, &str)]) -> Vec<String> {
        let mut words = vec![self.verb.name().to_owned()];
        let kept = self.options.iter().filter(|(option, _)| !removed.contains(&option.name));
        words.extend(kept.map(|(Known { name, kind, .. }, value)| match kind {
            Kind::Switch => format!("--{name}"),
            Kind::One | Kind::Many => format!("--{name}={value}"),
        }));
        words.extend(added.iter().map(|(name, value)| format!("--{name}={value}")));
        words.push("--".to_owned());
        words.extend(self.arguments.iter().cloned());
        words
    }
}

enum Word {
    Option(String),
    Argument(String),
}

/// The part of a command line that is not parsed yet.
struct Words {
    rest: VecDeque<String>,
    files: usize,
    /// False after `--`.
    has_options: bool,
}

impl Words {
    fn take(&mut self) -> Result<Option<Word>, LinkError> {
        while let Some(word) = self.rest.pop_front() {
            if word == "--" {
                self.has_options = false;
            } else if !self.has_options || !word.starts_with(['-', '@']) {
                return Ok(Some(Word::Argument(word)));
            } else if let Some(file) = word.strip_prefix('@') {
                self.insert_file(file)
                    .map_err(|source| LinkError::Arguments { file: file.to_owned(), source })?;
            } else if word == "-" {
                return Ok(Some(Word::Argument(String::new())));
            } else {
                return Ok(Some(Word::Option(word)));
            }
        }
        Ok(None)
    }

    /// Inserts each line of a file as a word, except for comments and empty lines.
    fn insert_file(&mut self, file: &str) -> io::Result<()> {
        self.files += 1;
        if self.files > FILES_MAX {
            return Err(io::Error::other(format!("the command names more than {FILES_MAX} files")));
        }
        for line in read_sound_text(Path::new(file))?.lines().rev() {
            if !line.starts_with('#') && !line.trim().is_empty() {
                self.rest.push_front(line.to_owned());
            }
        }
        Ok(())
    }

    /// Returns the option with which a word begins, and its value. `None` if the option is unknown.
    fn option(
        &mut self,
        word: &str,
        verb: Option<Verb>,
    ) -> Result<Option<(Known, String)>, LinkError> {
        let Some((option, attached)) = split_option(word, verb) else { return Ok(None) };
        let invalid = |problem| LinkError::Option { name: option.name, problem };
        let value = match (option.kind, attached) {
            (Kind::Switch, None) => String::new(),
            (Kind::Switch, Some(_)) if word.starts_with("--") => {
                return Err(invalid("takes no value"));
            }
            (Kind::Switch, Some(letters)) => {
                self.rest.push_front(format!("-{letters}"));
                String::new()
            }
            (Kind::One | Kind::Many, Some(value)) => value.to_owned(),
            (Kind::One | Kind::Many, None) => match self.take()? {
                Some(Word::Argument(value)) => value,
                Some(Word::Option(_)) | None => return Err(invalid("needs a value")),
            },
        };
        Ok(Some((option, value)))
    }
}

/// Splits `--name=rest` or `-nrest` into a known option and the rest.
fn split_option(word: &str, verb: Option<Verb>) -> Option<(Known, Option<&str>)> {
    if let Some(long) = word.strip_prefix("--") {
        let (name, rest) = long.split_once('=').unzip();
        return Some((known(verb).find(|option| option.name == name.unwrap_or(long))?, rest));
    }
    let mut letters = word.strip_prefix('-')?.chars();
    let letter = letters.next()?;
    let option = known(verb).find(|option| option.letter == Some(letter))?;
    Some((option, Some(letters.as_str()).filter(|rest| !rest.is_empty())))
}
