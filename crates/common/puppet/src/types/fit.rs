//! The check of values against types.

use serde_json::{Map, Value};

use super::{Member, Range, Type};

impl Type {
    /// Returns true if a value is of this type. An integer is also a `Float`, because JSON does not
    /// distinguish the two.
    pub fn fits(&self, value: &Value) -> bool {
        match self {
            Self::Any | Self::Unknown(_) => true,
            Self::Undef => value.is_null(),
            Self::NotUndef(kind) => !value.is_null() && kind.fits(value),
            Self::Boolean(wanted) => {
                value.as_bool().is_some_and(|value| wanted.is_none_or(|wanted| wanted == value))
            }
            Self::String(size) => {
                value.as_str().is_some_and(|text| size.holds_count(text.chars().count()))
            }
            Self::Integer(range) => match value.as_i64() {
                Some(number) => range.holds(number),
                // Integers beyond i64 are u64 in JSON. They fit only if there is no upper bound.
                None => value.is_u64() && range.max.is_none(),
            },
            Self::Float(range) => value.as_f64().is_some_and(|number| range.holds(number)),
            Self::Enum { texts, ignore_case } => value.as_str().is_some_and(|value| {
                texts.iter().any(|text| match ignore_case {
                    true => text.to_lowercase() == value.to_lowercase(),
                    false => text == value,
                })
            }),
            Self::Pattern(patterns) => value
                .as_str()
                .is_some_and(|text| patterns.iter().any(|pattern| pattern.is_found_in(text))),
            Self::Variant(kinds) => kinds.iter().any(|kind| kind.fits(value)),
            Self::Array(kind, size) => value.as_array().is_some_and(|values| {
                size.holds_count(values.len()) && values.iter().all(|value| kind.fits(value))
            }),
            Self::Tuple(kinds, size) => value.as_array().is_some_and(|values| {
                size.holds_count(values.len()) && fit_in_order(kinds, values)
            }),
            Self::Hash(key, kind, size) => value.as_object().is_some_and(|values| {
                size.holds_count(values.len())
                    && values.iter().all(|(name, value)| key.fits_key(name) && kind.fits(value))
            }),
            Self::Struct(members) => {
                value.as_object().is_some_and(|values| fit_members(members, values))
            }
        }
    }

    /// Returns true if a value may be missing, which is the same as null.
    pub fn takes_nothing(&self) -> bool {
        !matches!(self, Self::Unknown(_)) && self.fits(&Value::Null)
    }

    /// Returns true if the key of an object is of this type. Keys are strings in JSON, but may hold
    /// a number.
    fn fits_key(&self, name: &str) -> bool {
        self.fits(&Value::from(name))
            || name.parse::<i64>().is_ok_and(|number| self.fits(&Value::from(number)))
    }
}

impl<T: PartialOrd + Copy> Range<T> {
    fn holds(&self, value: T) -> bool {
        self.min.is_none_or(|min| min <= value) && self.max.is_none_or(|max| value <= max)
    }
}

impl Range<i64> {
    fn holds_count(&self, count: usize) -> bool {
        self.holds(i64::try_from(count).unwrap_or(i64::MAX))
    }
}

fn fit_in_order(kinds: &[Type], values: &[Value]) -> bool {
    let last = kinds.last().into_iter().cycle();
    values.iter().zip(kinds.iter().chain(last)).all(|(value, kind)| kind.fits(value))
}

fn fit_members(members: &[Member], values: &Map<String, Value>) -> bool {
    let known = |name: &String| members.iter().any(|member| member.name == *name);
    values.keys().all(known)
        && members.iter().all(|member| match values.get(&member.name) {
            Some(value) => member.kind.fits(value),
            None => member.optional,
        })
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn fits(kind: &str, value: Value) -> bool {
        kind.parse::<Type>().unwrap().fits(&value)
    }

    #[test]
    fn values_are_of_the_types_that_puppet_says() {
        for (kind, good, bad) in [
            ("String", json!(""), json!(5)),
            ("String[1]", json!("a"), json!("")),
            ("String[1, 3]", json!("äöü"), json!("abcd")),
            ("Integer", json!(-3), json!("3")),
            ("Integer[0]", json!(0), json!(-1)),
            ("Integer[default, 5]", json!(5), json!(6)),
            ("Float", json!(1.5), json!("1.5")),
            ("Float[0.0, 1.0]", json!(1), json!(1.01)),
            ("Numeric", json!(1), json!(true)),
            ("Boolean", json!(false), json!("false")),
            ("Enum[get, set]", json!("get"), json!("Get")),
            ("Enum['Get', set, true]", json!("GET"), json!("gets")),
            ("Enum['true', 'false']", json!("true"), json!("no")),
            (r"Pattern[/\A[0-9]+\z/, /^v/]", json!("v1"), json!("x1")),
            (r"Pattern[/\A\h+\Z/]", json!("cafe\n"), json!("xyz")),
            ("Optional[Integer]", json!(null), json!("1")),
            ("Variant[Integer, Enum[all]]", json!("all"), json!("some")),
            ("Array[String[1]]", json!(["a"]), json!([""])),
            ("Array[Integer, 1, 2]", json!([1, 2]), json!([])),
            ("Hash", json!({"a": 1}), json!([1])),
            ("Hash[String, Integer, 1]", json!({"a": 1}), json!({})),
            ("Tuple[String, Integer]", json!(["a", 1]), json!(["a"])),
            ("Tuple[String, Integer, 1, 3]", json!(["a", 1, 2]), json!(["a", 1, 2, 3])),
            ("Struct[{a => Integer, Optional[b] => String}]", json!({"a": 1}), json!({"b": "x"})),
            ("Struct[{'a' => Optional[Integer]}]", json!({}), json!({"c": 1})),
            ("Data", json!([null]), json!(null)),
            ("Scalar", json!("a"), json!([])),
            ("NotUndef", json!(0), json!(null)),
            ("Sensitive[String[8]]", json!("longenough"), json!("short")),
            ("Optional['exact']", json!("exact"), json!("other")),
            ("Collection[1]", json!([0]), json!({})),
        ] {
            assert!(fits(kind, good.clone()), "{kind} {good}");
            // Data accepts null too, as `undef`.
            assert!(kind == "Data" || !fits(kind, bad.clone()), "{kind} {bad}");
        }
    }

    #[test]
    fn what_may_be_left_out_takes_null() {
        for (kind, may) in [
            ("Optional[String]", true),
            ("Any", true),
            ("Variant[Undef, Integer]", true),
            ("String", false),
            ("Stdlib::Fqdn", false),
        ] {
            assert_eq!(kind.parse::<Type>().unwrap().takes_nothing(), may, "{kind}");
        }
    }

    #[test]
    fn types_of_modules_take_anything_and_are_named() {
        let kind: Type = "Array[Variant[Stdlib::Fqdn, Pattern[/a(?=b)/]]]".parse().unwrap();
        assert!(kind.fits(&json!(["anything"])));
        assert_eq!(kind.unknown(), ["Stdlib::Fqdn", "a(?=b)"]);
    }

    #[test]
    fn texts_that_are_no_types_say_why() {
        let deep = "Array[".repeat(40);
        for (text, problem) in [
            ("", "must begin with the name of a type"),
            ("string", "must begin with the name of a type"),
            ("Array[String", "] is missing"),
            ("Enum['a", "is not closed"),
            ("String String", "unexpected text"),
            ("Integer[a]", "invalid arguments for Integer"),
            ("Struct[{a}]", "=> is missing"),
            (&deep, "nested types"),
        ] {
            let error = text.parse::<Type>().unwrap_err();
            assert!(error.problem.contains(problem), "{text}: {error}");
        }
    }
}
