//! The parser of `inputs`.

use serde_json::Value;

use super::table::{Field, Reader};
use crate::{Input, InputKind, Origin, inputs::whole};

const KINDS: &[(&str, InputKind)] = &[
    ("string", InputKind::String),
    ("integer", InputKind::Integer),
    ("number", InputKind::Number),
    ("boolean", InputKind::Boolean),
    ("list", InputKind::List),
];

pub(super) fn input(reader: &mut Reader, field: &Field<'_>) -> Option<Input> {
    if crate::yaml::characters(field.node) == Some("") {
        return Some(Input::default());
    }
    let mut table = reader.table(field)?;
    let kind =
        table.take("type").and_then(|field| reader.choice(&field, KINDS)).unwrap_or_default();
    let about = table.take("about").and_then(|field| reader.plain(&field)).unwrap_or_default();
    let matches = table.take("match").and_then(|field| pattern(reader, &field));
    let one_of = table.take("one_of").map(|field| values(reader, &field)).unwrap_or_default();
    let secret = table.take("secret").and_then(|field| reader.boolean(&field)).unwrap_or(false);
    let from = table.take("from").and_then(|field| origin(reader, &field));
    let mut input = Input { kind, default: None, about, matches, one_of, secret, from };
    if let Some(field) = table.take("default") {
        let default = reader.value(&field);
        match default.map(|value| input.check(&value).map(|()| value)) {
            Some(Ok(value)) => input.default = Some(value),
            Some(Err(message)) => {
                let quote = if kind == InputKind::String { ": quote it" } else { "" };
                reader.problem(&field, format!("{message}{quote}"));
            }
            None => {}
        }
    }
    reader.finish(table, "an input");
    Some(input)
}

fn pattern(reader: &mut Reader, field: &Field<'_>) -> Option<String> {
    let pattern = reader.plain(field)?;
    if let Err(error) = whole(&pattern) {
        let reason = error.to_string().replace('\n', " ");
        reader.problem(field, format!("{pattern:?} is not a valid regular expression: {reason}"));
    }
    Some(pattern)
}

fn values(reader: &mut Reader, field: &Field<'_>) -> Vec<Value> {
    reader.items(field).iter().filter_map(|item| reader.value(item)).collect()
}

fn origin(reader: &mut Reader, field: &Field<'_>) -> Option<Origin> {
    let mut table = reader.table(field)?;
    let variable = table.take("env").and_then(|field| reader.plain(&field)).map(Origin::Env);
    let path = table.take("file").and_then(|field| reader.plain(&field));
    let key = table.take("key").and_then(|field| reader.plain(&field));
    let file = path.map(|path| Origin::File { path, key });
    let command = table.take("command").map(|field| Origin::Command(reader.program(&field)));
    reader.finish(table, "from");
    let mut origins = [variable, file, command].into_iter().flatten();
    let first = origins.next();
    if first.is_none() || origins.next().is_some() {
        reader.problem(field, "expected exactly one of env, file and command".to_owned());
    }
    first
}
