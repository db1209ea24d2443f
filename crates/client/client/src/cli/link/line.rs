//! A command line of Choria. Its parser, fisk, differs from clap in `@FILE`, `-F=x` and `-`, and a
//! filter that is misread would widen the action.

mod options;

use std::collections::VecDeque;
use std::ffi::{OsStr, OsString};
use std::io;
use std::os::unix::ffi::OsStrExt as _;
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
    /// The command as the user has spelled it.
    command: OsString,
    /// The options in their order. Switches have an empty value.
    options: Vec<(Known, Text)>,
    arguments: Vec<Text>,
    /// The first unknown option. What follows it may be misread, so such a line never runs.
    unknown: Option<String>,
}

/// A word or a part of it. Choria gets its bytes, because names of files need not be UTF-8.
#[derive(Debug, Default)]
struct Text {
    bytes: OsString,
    lossy: String,
}

impl Text {
    fn new(bytes: impl Into<OsString>) -> Self {
        let bytes = bytes.into();
        Self { lossy: bytes.to_string_lossy().into_owned(), bytes }
    }

    /// Returns the text without its first bytes, which must be ASCII.
    fn after(&self, count: usize) -> Self {
        Self::new(OsStr::from_bytes(self.bytes.as_bytes().get(count..).unwrap_or_default()))
    }
}

impl Line {
    /// Parses a command line. Returns `None` if the link has no part in its command.
    pub(super) fn parse(words: VecDeque<OsString>) -> Result<Option<Self>, LinkError> {
        // A shell asks for the completions of an unfinished line.
        if words.front().is_some_and(|word| word.as_bytes().starts_with(b"--completion-")) {
            return Ok(None);
        }
        let mut words = Words { rest: words, files: 0, has_options: true };
        let mut verb = None;
        let mut command = OsString::new();
        let mut options = Vec::new();
        let mut arguments = Vec::new();
        let mut unknown = None;
        while let Some(word) = words.take()? {
            match word {
                Word::Option(text) => match words.option(&text, verb)? {
                    Some(option) => options.push(option),
                    None => unknown = unknown.or(text.lossy.split('=').next().map(str::to_owned)),
                },
                Word::Argument(text) if verb.is_some() => arguments.push(text),
                Word::Argument(text) => {
                    verb = Verb::named(&text.lossy);
                    command = text.bytes;
                    // After an unknown option, this may be its value instead of the command.
                    if verb.is_none() && unknown.is_none() {
                        break;
                    }
                }
            }
        }
        Ok(verb.map(|verb| Self { verb, command, options, arguments, unknown }))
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
        named.map(|(_, value)| value.lossy.as_str())
    }

    /// Returns the file that an option names.
    pub(super) fn path(&self, name: &'static str) -> Option<&Path> {
        let named = self.options.iter().filter(|(option, _)| option.name == name);
        named.map(|(_, value)| Path::new(&value.bytes)).find(|path| !path.as_os_str().is_empty())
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
            Verb::Request => self.arguments.first().map(|agent| agent.lossy.as_str()),
            Verb::Facts | Verb::Discover => Some("rpcutil"),
            Verb::Ping => None,
        }
    }

    pub(super) fn action(&self) -> Option<&str> {
        match self.verb {
            Verb::Request => self.arguments.get(1).map(|action| action.lossy.as_str()),
            Verb::Facts => Some("get_fact"),
            Verb::Discover | Verb::Ping => None,
        }
    }

    /// Returns the line for Choria's program, in a form with only one meaning. It has the content of
    /// each `@FILE`, because a pipe cannot be read twice.
    pub(super) fn words(&self, removed: &[&str], added: &[(&str, String)]) -> Vec<OsString> {
        let mut words = vec![self.command.clone()];
        // A site's script may look for the agent in `$2`, or append options, which `--` would turn into
        // arguments. So only arguments that need it follow `--`.
        let mut arguments = self.arguments.iter().peekable();
        while let Some(plain) = arguments.next_if(|text| !text.lossy.starts_with(['-', '@'])) {
            words.push(plain.bytes.clone());
        }
        let kept = self.options.iter().filter(|(option, _)| !removed.contains(&option.name));
        words.extend(kept.map(|(Known { name, kind, .. }, value)| match kind {
            Kind::Switch => format!("--{name}").into(),
            Kind::One | Kind::Many => joined(&format!("--{name}="), &value.bytes),
        }));
        words.extend(added.iter().map(|(name, value)| format!("--{name}={value}").into()));
        words.extend(arguments.peek().map(|_| "--".into()));
        words.extend(arguments.map(|argument| argument.bytes.clone()));
        words
    }
}

enum Word {
    Option(Text),
    Argument(Text),
}

/// The part of a command line that is not parsed yet.
struct Words {
    rest: VecDeque<OsString>,
    files: usize,
    /// False after `--`.
    has_options: bool,
}

impl Words {
    fn take(&mut self) -> Result<Option<Word>, LinkError> {
        while let Some(word) = self.rest.pop_front().map(Text::new) {
            if word.lossy == "--" {
                self.has_options = false;
            } else if !self.has_options || !word.lossy.starts_with(['-', '@']) {
                return Ok(Some(Word::Argument(word)));
            } else if word.lossy.starts_with('@') {
                let file = word.after(1);
                self.insert_file(Path::new(&file.bytes))
                    .map_err(|source| LinkError::Arguments { file: file.lossy, source })?;
            } else if word.lossy == "-" {
                return Ok(Some(Word::Argument(Text::default())));
            } else {
                return Ok(Some(Word::Option(word)));
            }
        }
        Ok(None)
    }

    /// Inserts each line of a file as a word, except for comments and empty lines.
    fn insert_file(&mut self, file: &Path) -> io::Result<()> {
        self.files += 1;
        if self.files > FILES_MAX {
            return Err(io::Error::other(format!("the command names more than {FILES_MAX} files")));
        }
        for line in read_sound_text(file)?.lines().rev() {
            if !line.starts_with('#') && !line.trim().is_empty() {
                self.rest.push_front(line.into());
            }
        }
        Ok(())
    }

    /// Returns the option with which a word begins, and its value. `None` if the option is unknown.
    fn option(
        &mut self,
        word: &Text,
        verb: Option<Verb>,
    ) -> Result<Option<(Known, Text)>, LinkError> {
        let Some((option, attached)) = split_option(&word.lossy, verb) else { return Ok(None) };
        let attached = attached.map(|rest| word.after(word.lossy.len() - rest.len()));
        let invalid = |problem| LinkError::Option { name: option.name, problem };
        let value = match (option.kind, attached) {
            (Kind::Switch, None) => Text::default(),
            (Kind::Switch, Some(_)) if word.lossy.starts_with("--") => {
                return Err(invalid("takes no value"));
            }
            (Kind::Switch, Some(letters)) => {
                self.rest.push_front(joined("-", &letters.bytes));
                Text::default()
            }
            (Kind::One | Kind::Many, Some(value)) => value,
            (Kind::One | Kind::Many, None) => match self.take()? {
                Some(Word::Argument(value)) => value,
                Some(Word::Option(_)) | None => return Err(invalid("needs a value")),
            },
        };
        Ok(Some((option, value)))
    }
}

fn joined(start: &str, end: &OsStr) -> OsString {
    [OsStr::new(start), end].into_iter().collect()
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
