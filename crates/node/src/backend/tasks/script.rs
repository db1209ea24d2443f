//! Scripts: the check whether this machine has their interpreter, and their line ends.
//!
//! Without this check, the shell that starts a program would itself run a script of any other
//! language, and report a success.

use std::fs::{self, File};
use std::io::{self, Read as _};
use std::path::Path;

use antiphon_text::Text;

use super::machine::search_path;
use crate::backend::Programs;

/// The number of bytes that are read to find the first line. Linux reads 256.
const HEAD_BYTES: u64 = 512;

/// The reason why this machine cannot run a program.
#[derive(Debug, thiserror::Error)]
pub(crate) enum ScriptError {
    #[error("{file} cannot run on this node: its first line names no interpreter (#!/path)")]
    NoInterpreter { file: String },
    #[error("{file} cannot run on this node: {interpreter} is not installed")]
    Missing { file: String, interpreter: String },
    #[error("{file} has NUL characters; save it as UTF-8, or as UTF-16 with a byte-order mark")]
    NotText { file: String },
    #[error("cannot read {file}")]
    Read { file: String, source: io::Error },
}

/// Checks whether this machine can run a program. `name` is its file name in the task, and `path` the
/// place of the content.
pub(super) fn check(path: &Path, name: &str) -> Result<(), ScriptError> {
    let file = name.to_owned();
    let head = match head(path) {
        Ok(head) => Text::decode(&head).content,
        Err(source) => return Err(ScriptError::Read { file, source }),
    };
    let Some(interpreter) = interpreter(&head) else {
        let is_binary = head.contains('\0');
        if is_binary && is_shell(name) {
            return Err(ScriptError::NotText { file });
        }
        return match is_binary || is_shell(name) || !name.contains('.') {
            true => Ok(()),
            false => Err(ScriptError::NoInterpreter { file }),
        };
    };
    let is_installed = match interpreter.contains('/') {
        true => Path::new(interpreter).is_file(),
        false => Programs::of(search_path().to_str()).find(interpreter).is_some(),
    };
    match is_installed {
        true => Ok(()),
        false => Err(ScriptError::Missing { file, interpreter: interpreter.to_owned() }),
    }
}

/// Returns a script with Unix line ends, in UTF-8 and without a byte-order mark. Returns `None` if a
/// file can be used as it is. With Windows line ends, the system would search for `/bin/sh\r`.
pub(super) fn converted(path: &Path, name: &str) -> io::Result<Option<Vec<u8>>> {
    let head = head(path)?;
    let text = Text::decode(&head).content;
    let is_utf16 = matches!(*head, [0xff, 0xfe, ..] | [0xfe, 0xff, ..]);
    let has_mark = head.starts_with(b"\xef\xbb\xbf");
    let from_windows = text.split('\n').next().is_some_and(|line| line.ends_with('\r'));
    let is_script = text.starts_with("#!") || is_shell(name);
    if !is_script || !(is_utf16 || has_mark || from_windows) {
        return Ok(None);
    }
    let mut bytes = fs::read(path)?;
    if is_utf16 {
        bytes = Text::decode(&bytes).content.into_bytes();
    }
    let text = bytes.strip_prefix(b"\xef\xbb\xbf").unwrap_or(&bytes);
    let next = text.iter().skip(1).map(Some).chain([None]);
    let kept =
        text.iter().zip(next).filter(|(byte, next)| (**byte, *next) != (b'\r', Some(&b'\n')));
    Ok(Some(kept.map(|(byte, _)| *byte).collect()))
}

fn head(path: &Path) -> io::Result<Vec<u8>> {
    let mut head = Vec::new();
    File::open(path)?.take(HEAD_BYTES).read_to_end(&mut head)?;
    Ok(head)
}

/// Returns the interpreter that the first line of a script names: a path, or a name if `env` searches
/// for it.
fn interpreter(text: &str) -> Option<&str> {
    let mut words = text.lines().next()?.strip_prefix("#!")?.split_whitespace();
    let program = words.next()?;
    if Path::new(program).file_name()? != "env" {
        return Some(program);
    }
    Some(words.find(|word| !word.starts_with('-') && !word.contains('=')).unwrap_or(program))
}

/// Returns true for names of shell scripts, which need no `#!` line.
fn is_shell(name: &str) -> bool {
    Path::new(name).extension().is_some_and(|extension| extension == "sh")
}

#[cfg(test)]
mod tests {
    use super::*;

    fn file(bytes: &[u8]) -> tempfile::NamedTempFile {
        let file = tempfile::NamedTempFile::new().unwrap();
        fs::write(file.path(), bytes).unwrap();
        file
    }

    #[test]
    fn a_program_without_an_interpreter_on_this_machine_is_refused() {
        for (name, text, problem) in [
            ("a.sh", "echo", None),
            ("a", "echo", None),
            ("a.bin", "\u{7f}ELF\0", None),
            ("a.rb", "#!/bin/sh\r\n", None),
            ("a.py", "#!/usr/bin/env -S LC_ALL=C sh -e\n", None),
            ("a.ps1", "Write-Output 1", Some("its first line names no interpreter (#!/path)")),
            ("a.rb", "#!/no/ruby -w\n", Some("/no/ruby is not installed")),
            ("a.rb", "#!/usr/bin/env no-ruby\n", Some("no-ruby is not installed")),
        ] {
            let problem =
                problem.map(|problem| format!("{name} cannot run on this node: {problem}"));
            let result = check(file(text.as_bytes()).path(), name);
            assert_eq!(result.err().map(|error| error.to_string()), problem, "{name} {text}");
        }
    }

    #[test]
    fn scripts_from_windows_get_unix_line_ends_and_other_files_stay() {
        let utf16: Vec<u8> =
            "\u{feff}#!/bin/sh\r\n".encode_utf16().flat_map(u16::to_le_bytes).collect();
        for (name, bytes, expected) in [
            ("a", &b"#!/bin/sh\r\necho 'a\rb'\r\n"[..], Some(&b"#!/bin/sh\necho 'a\rb'\n"[..])),
            ("a.py", b"\xef\xbb\xbf#!/bin/sh\ncaf\xe9", Some(b"#!/bin/sh\ncaf\xe9")),
            ("a.sh", b"exit 0\r\n", Some(b"exit 0\n")),
            ("a.rb", &utf16, Some(b"#!/bin/sh\n")),
            ("m/files/a.txt", b"a\r\nb\r\n", None),
            ("a.sh", b"#!/bin/sh\nprintf 'a\r\n'", None),
            ("a.sh", b"", None),
        ] {
            let text = converted(file(bytes).path(), name).unwrap();
            assert_eq!(text.as_deref(), expected, "{name} {bytes:?}");
        }
    }
}
