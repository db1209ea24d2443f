//! YAML as people write it: each value keeps its characters until a type is known.
//!
//! Other libraries convert values while they read. That changes texts that look like numbers: the git
//! hash `1234e5` becomes 123400000, and the version `1.10` becomes 1.1.

mod documents;
mod events;
mod typed;

use serde_json::{Map, Value};

pub use documents::{YamlLimits, only_yaml_document, yaml_documents, yaml_documents_within};
pub use events::{YamlToken, yaml_tokens};

use crate::untyped_value;

/// The reason of the error for a document that exceeds a limit on its size.
const TOO_LARGE: &str = "the document has too many values";
/// The key that adds the entries of other maps (<https://yaml.org/type/merge.html>).
const MERGE: &str = "<<";

/// A value, with the line on which it starts.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct YamlNode {
    /// The line in the text, starting at 1.
    pub line: usize,
    /// The value.
    pub kind: Yaml,
}

/// A key of a map, with its line.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct YamlKey {
    /// The line in the text, starting at 1.
    pub line: usize,
    /// The characters of the key.
    pub text: String,
}

/// A value in YAML.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Yaml {
    /// A text without quotes, which may also be a number, a boolean or null.
    Plain(String),
    /// A text in quotes or in a block (`|`, `>`).
    Quoted(String),
    /// The elements of a list.
    List(Vec<YamlNode>),
    /// The entries of a map, in the order of the document. A key may occur more than once.
    Map(Vec<(YamlKey, YamlNode)>),
    /// A tag without its `!`, and the value after it.
    Tagged(String, Box<Self>),
}

/// The reason why a text is not YAML.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct YamlError {
    /// The line in the text, starting at 1.
    pub line: usize,
    /// A description of the problem.
    pub reason: String,
}

impl std::fmt::Display for YamlError {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "line {}: {}", self.line, self.reason)
    }
}

impl std::error::Error for YamlError {}

impl YamlError {
    /// Returns true if the document may be valid, but exceeds a limit on its size.
    pub fn is_too_large(&self) -> bool {
        self.reason == TOO_LARGE
    }

    /// Returns the error of a parser, or its cause: texts from web pages have no-break spaces, which
    /// do not separate a key from its value. The parser only notices a line after that.
    pub fn in_text(text: &str, line: usize, reason: &str) -> Self {
        let mut lines = (1..=line).zip(text.lines());
        match lines.find(|(_, content)| content.contains(":\u{a0}")) {
            Some((line, _)) => {
                let reason = "the character after the colon is a no-break space: type a space";
                Self { line, reason: reason.to_owned() }
            }
            None => Self { line, reason: reason.to_owned() },
        }
    }
}

impl YamlNode {
    /// Converts the value to JSON, like [`Yaml::into_value`].
    pub fn into_value(self) -> Value {
        self.kind.into_value()
    }
}

impl Yaml {
    /// Converts the value to JSON. Plain texts are converted only if no character is lost, as by
    /// [`untyped_value`]. If a key occurs more than once, its last value counts.
    pub fn into_value(self) -> Value {
        match self {
            Self::Plain(text) => plain_value(&text),
            Self::Quoted(text) => Value::String(text),
            Self::List(elements) => elements.into_iter().map(YamlNode::into_value).collect(),
            Self::Map(entries) => {
                // `collect` would first make a sorted copy of all entries.
                let mut fields = Map::new();
                for (key, value) in merged(entries) {
                    fields.insert(key.text, value.into_value());
                }
                Value::Object(fields)
            }
            Self::Tagged(tag, value) => match (tag.as_str(), *value) {
                ("str", Self::Plain(text)) => Value::String(text),
                (_, value) => value.into_value(),
            },
        }
    }
}

fn plain_value(text: &str) -> Value {
    match text {
        "" | "~" | "null" | "Null" | "NULL" => Value::Null,
        "True" | "TRUE" => Value::Bool(true),
        "False" | "FALSE" => Value::Bool(false),
        _ => untyped_value(text),
    }
}

/// Returns the entries of a map, with those of its merge keys (`<<`) first. The map's own entries
/// override them, and earlier maps in a list override later ones. A merge key whose value is not a
/// map stays an entry.
pub fn merged(mut entries: Vec<(YamlKey, YamlNode)>) -> Vec<(YamlKey, YamlNode)> {
    let merge_keys: Vec<_> = entries.extract_if(.., |(key, _)| key.text == MERGE).collect();
    if merge_keys.is_empty() {
        return entries;
    }
    let mut all = Vec::new();
    for (key, value) in merge_keys {
        let maps = if let Yaml::List(maps) = value.kind { maps } else { vec![value] };
        // The last value of a key counts, so the map with the lowest priority comes first.
        for map in maps.into_iter().rev() {
            if let Yaml::Map(entries) = map.kind {
                all.extend(merged(entries));
            } else {
                all.push((key.clone(), map));
            }
        }
    }
    all.extend(entries);
    all
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn value(text: &str) -> Value {
        let document = yaml_documents(text).next().expect("there is a document");
        document.unwrap_or_else(|error| panic!("{text:?}: {error}")).into_value()
    }

    fn reason(text: &str) -> String {
        let error = yaml_documents(text).find_map(Result::err);
        error.unwrap_or_else(|| panic!("{text:?} is valid")).to_string()
    }

    /// The specification of YAML forbids these, but users' files and stored playbooks may have them.
    #[test]
    fn harmless_deviations_from_the_specification_are_read() {
        assert_eq!(value("{load: >5}"), json!({"load": ">5"}));
        assert_eq!(value("a:\n- 'one\ntwo'\n"), json!({"a": ["one two"]}));
        assert_eq!(value("motd: \"\u{1b}[0m\""), json!({"motd": "\u{1b}[0m"}));
    }

    #[test]
    fn values_keep_their_characters() {
        let text = "commit: 1234e5\nversion: 1.10\nzip: 00123\nsize: 5\nratio: 0.5\nup: yes\non: True\n\
            none:\nquoted: '5'\nblock: |\n  5\n1.10: key\ninch: 5\"\n";
        let expected = json!({"commit": "1234e5", "version": "1.10", "zip": "00123", "size": 5,
            "ratio": 0.5, "up": "yes", "on": true, "none": null, "quoted": "5", "block": "5\n",
            "1.10": "key", "inch": "5\""});
        assert_eq!(value(text), expected);
    }

    #[test]
    fn a_tag_can_make_a_text_of_a_number() {
        assert_eq!(value("[!!str 5, !other 5]"), json!(["5", 5]));
    }

    #[test]
    fn aliases_and_merge_keys_repeat_values() {
        let text = "base: &b {port: 5432, name: y}\nmore: &m {port: 1, user: z}\n\
            db:\n  <<: [*b, *m]\n  name: x\nport: *b\n";
        let value = value(text);
        assert_eq!(value["db"], json!({"port": 5432, "name": "x", "user": "z"}));
        assert_eq!(value["port"], value["base"]);
    }

    #[test]
    fn a_text_may_contain_several_documents_or_none() {
        assert_eq!(yaml_documents("--- 1\n--- 2\n").count(), 2);
        assert_eq!(yaml_documents("").count(), 0);
        assert_eq!(yaml_documents("# only a comment\n").count(), 0);
    }

    #[test]
    fn a_mistake_is_named_with_its_line() {
        assert!(reason("a: 1\nb: [1\n").starts_with("line "));
        assert_eq!(reason("a: 1\n? [b]\n: 2\n"), "line 2: a key must be a text, not a list or map");
        assert!(
            reason("a: 1\nb:\u{a0}2\nc: 3\n").starts_with("line 2: the character after the colon")
        );
    }

    #[test]
    fn aliases_cannot_repeat_a_long_text_without_limit() {
        let text = format!("- &long {}\n{}", "x".repeat(40_000), "- *long\n".repeat(1_000));
        assert!(reason(&text).contains("aliases (*name) repeat too many values"));
    }

    #[test]
    fn limits_count_keys_nested_maps_and_copies() {
        let fits = |text: &str| {
            let mut documents = yaml_documents_within(text, YamlLimits { items: 9, maps: 3 });
            documents.all(|document| !document.is_err_and(|error| error.is_too_large()))
        };
        assert!(fits("a: 1\nb: 2\nc: 3\nd: 4\n---\na: 1\n"));
        assert!(!fits("a: 1\nb: 2\nc: 3\nd: 4\ne: 5\n"));
        assert!(!fits("a:\n b:\n  c:\n   d: 1\n"));
        assert!(!fits("- &a [1, 2]\n- *a\n"));
    }

    #[test]
    fn tokens_have_their_places() {
        let scalar = |text: &'static str, line, column| YamlToken::Scalar {
            text: text.into(),
            line,
            column,
        };
        let tokens: Vec<_> = yaml_tokens("# no\nä: [b] # no\n").collect();
        let (key, value) = (scalar("ä", 2, 1), scalar("b", 2, 5));
        let end = YamlToken::End;
        assert_eq!(tokens, [YamlToken::Map, key, YamlToken::List, value, end.clone(), end]);
    }

    #[test]
    fn small_texts_cannot_grow_without_limit() {
        let mut text = "a0: &a0 [x, x, x, x, x, x, x, x, x, x]\n".to_owned();
        for n in 1..12 {
            let copies = vec![format!("*a{}", n - 1); 10].join(", ");
            text.push_str(&format!("a{n}: &a{n} [{copies}]\n"));
        }
        assert!(reason(&text).contains("aliases (*name) repeat too many values"));
        assert!(reason(&"- ".repeat(200)).contains("nested too deeply"));
        let mut text = "a0: &a0 [x]\n".to_owned();
        for n in 1..200 {
            text.push_str(&format!("a{n}: &a{n} [*a{}]\n", n - 1));
        }
        assert!(reason(&text).contains("nested too deeply"));
    }

    mod slow {
        use super::*;

        #[test]
        fn brackets_are_not_read_ahead_without_limit() {
            let error = yaml_documents(&format!("[{}]", "a: b,".repeat(400_000))).next().unwrap();
            assert!(error.is_err_and(|error| error.is_too_large()));
        }

        #[test]
        fn long_text_with_many_short_brackets_is_read() {
            let entry = format!("- tags: [a, b]\n  note: |\n{}x\n", " ".repeat(100));
            let value = value(&entry.repeat(10_000));
            assert_eq!(value[9_999], json!({"tags": ["a", "b"], "note": "x\n"}));
        }
    }
}
