//! Decodes text files in the encodings that editors and shells produce.

use std::io;
use std::path::Path;

use crate::limit::{FileKind, read_bytes};

/// A decoded text, with the lines that could not be decoded completely.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Text {
    /// The text without a byte-order mark. Lines end with `\n` or `\r\n`. Each invalid byte is
    /// replaced by U+FFFD, for example where a UTF-8 file contains a word in an old code page.
    pub content: String,
    /// The numbers of the lines with invalid bytes, starting at 1. Comments (`#`) are left out,
    /// because nothing is read from them.
    pub damaged: Vec<usize>,
}

/// The description of a line or value with invalid bytes.
pub const UNDECODABLE: &str = "has characters that are neither UTF-8 nor UTF-16";

/// The first bytes of files that are not text, although people may take them for a table or a list:
/// workbooks and documents of office programs (the second form is the old one), and rich text.
const DOCUMENTS: [&[u8]; 3] = [b"PK\x03\x04", b"\xd0\xcf\x11\xe0", b"{\\rtf"];

/// Reads a text file.
///
/// Returns an error if the file cannot be read, or if [`Text::parse`] refuses it. Invalid bytes are
/// not an error: they are reported in [`Text::damaged`].
pub fn read_text(path: &Path) -> io::Result<Text> {
    read_text_of(path, FileKind::Data)
}

/// Reads a text file like [`read_text`], with the limit for its kind.
pub fn read_text_of(path: &Path, kind: FileKind) -> io::Result<Text> {
    Text::parse(&read_bytes(path, kind)?)
}

/// Reads a text file in which every character matters, such as a configuration file.
///
/// Returns an error if the file cannot be read, or if a line has bytes that are not text in UTF-8 or
/// UTF-16. The message names the first such line.
pub fn read_sound_text(path: &Path) -> io::Result<String> {
    read_sound_text_of(path, FileKind::Data)
}

/// Reads a text file like [`read_sound_text`], with the limit for its kind.
pub fn read_sound_text_of(path: &Path, kind: FileKind) -> io::Result<String> {
    let text = read_text_of(path, kind)?;
    text.sound().map_err(|problem| io::Error::new(io::ErrorKind::InvalidData, problem))
}

impl Text {
    /// Decodes a whole file or input.
    ///
    /// Returns an error for a document of an office program, and for NUL characters. UTF-16 without a
    /// byte-order mark has those, and none of its lines would be understood.
    pub fn parse(bytes: &[u8]) -> io::Result<Self> {
        let invalid = |problem| Err(io::Error::new(io::ErrorKind::InvalidData, problem));
        if DOCUMENTS.iter().any(|start| bytes.starts_with(start)) {
            return invalid(
                "it is a document and not plain text; save it as text, or a table as CSV",
            );
        }
        let text = Self::decode(bytes);
        if text.content.contains('\0') {
            return invalid(
                "it has NUL characters; save it as UTF-8, or as UTF-16 with a byte-order mark",
            );
        }
        Ok(text)
    }

    /// Decodes bytes that need not be text: as UTF-16 after its byte-order mark, and otherwise as UTF-8.
    pub fn decode(bytes: &[u8]) -> Self {
        let content = encoding_rs::UTF_8.decode(bytes).0.into_owned();
        // Only very old editors end lines with a single carriage return, and they do so for every
        // line.
        let content = if content.contains('\n') { content } else { content.replace('\r', "\n") };
        let lines = (1..).zip(content.lines());
        let damaged = lines.filter(|(_, line)| {
            line.contains(char::REPLACEMENT_CHARACTER) && !line.trim_start().starts_with('#')
        });
        Self { damaged: damaged.map(|(number, _)| number).collect(), content }
    }

    /// Returns the content if all of it could be decoded.
    pub fn sound(self) -> Result<String, String> {
        match self.damaged.first() {
            None => Ok(self.content),
            Some(line) => Err(format!("line {line} {UNDECODABLE}")),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const TEXT: &str = "name = Zoë\nnext = 1\n";

    #[test]
    fn every_usual_encoding_gives_the_same_text() {
        let utf16 = |to_bytes: fn(u16) -> [u8; 2]| -> Vec<u8> {
            TEXT.encode_utf16().flat_map(to_bytes).collect()
        };
        let with = |mark: &[u8], text: Vec<u8>| [mark, &text].concat();
        for (name, bytes) in [
            ("UTF-8", TEXT.as_bytes().to_vec()),
            ("UTF-8 with a mark", with(&[0xef, 0xbb, 0xbf], TEXT.into())),
            ("UTF-16 as PowerShell writes it", with(&[0xff, 0xfe], utf16(u16::to_le_bytes))),
            ("UTF-16, big end first", with(&[0xfe, 0xff], utf16(u16::to_be_bytes))),
            ("carriage returns", TEXT.replace('\n', "\r").into()),
        ] {
            let expected = Text { content: TEXT.to_owned(), damaged: Vec::new() };
            assert_eq!(Text::decode(&bytes), expected, "{name}");
        }
    }

    #[test]
    fn nul_characters_are_refused_with_the_way_out() {
        for bytes in [&b"a\0\n\0"[..], b"\0a\0\n", b"a = 1\n\0\0\0", b"\xff\xfe\0\0a\0\0\0"] {
            let error = Text::parse(bytes).unwrap_err().to_string();
            assert!(error.contains("NUL characters; save it as UTF-8"), "{bytes:?}: {error}");
        }
    }

    #[test]
    fn a_stray_byte_costs_one_character_and_its_line_is_known() {
        let text = Text::decode(b"# \xe9\na = caf\xe9\nb = 2\n");
        assert_eq!(text.content, "# \u{fffd}\na = caf\u{fffd}\nb = 2\n");
        assert_eq!(text.damaged, [2]);
        assert!(text.sound().unwrap_err().starts_with("line 2 has characters"));
    }

    #[test]
    fn a_workbook_is_refused_with_the_way_out() {
        let folder = tempfile::tempdir().unwrap();
        let file = folder.path().join("nodes.xlsx");
        std::fs::write(&file, b"PK\x03\x04\x14\x00").unwrap();
        let error = read_text(&file).unwrap_err().to_string();
        assert!(error.contains("save it as text, or a table as CSV"), "{error}");
    }

    #[test]
    fn nothing_is_a_text_too() {
        for bytes in [&b""[..], b"\xff\xfe", b"a", b"\n"] {
            assert!(Text::decode(bytes).damaged.is_empty(), "{bytes:?}");
        }
    }
}
