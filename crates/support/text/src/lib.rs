//! Reads what people type: text files in any common encoding, YAML, and values without a type.
//!
//! Every file that a person may have written or edited is read with [`read_text`], so that files from
//! Windows and from spreadsheets work like any other.
//!
//! [`human`] and [`printable`] prepare numbers and foreign text for messages, also in pure crates.

mod file;
pub mod human;
mod limit;
pub mod printable;
mod replace;
mod toml;
mod value;
mod yaml;

pub use file::{Text, UNDECODABLE, read_sound_text, read_sound_text_of, read_text, read_text_of};
pub use limit::{FileKind, read_bytes};
pub use replace::replace_file;
pub use toml::{PATTERNS_IN_TOML, control_character, line_at, toml_problem};
pub use value::untyped_value;
pub use yaml::{
    Yaml, YamlError, YamlKey, YamlLimits, YamlNode, YamlToken, merged, only_yaml_document,
    yaml_documents, yaml_documents_within, yaml_tokens,
};
