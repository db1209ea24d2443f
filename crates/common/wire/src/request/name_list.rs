//! A list of many identities in a filter, written as one regular expression.
//!
//! A request to 100 named nodes is published 100 times, each time with all names. So what the names
//! have in common is written once: `/^web-(?:1|2|3)[.]example[.]net$/`. Go, Ruby and Rust read this
//! form in the same way.

use std::ops::RangeInclusive;

/// The number of names in an expression. Fewer save too little.
const COUNT: RangeInclusive<usize> = 8..=128;
/// Limit on all names together, in bytes, so that a short message cannot become a large list.
const NAMES_BYTES_MAX: usize = 8 << 10;
/// The longest expression, in bytes. Nodes limit the memory of a compiled one.
const EXPRESSION_MAX: usize = 3072;
/// A dot in an expression. A backslash would be doubled in each layer of JSON.
const DOT: &str = "[.]";

/// Returns an expression that matches exactly these names, if there is one that is shorter.
pub(super) fn pack(names: &[String]) -> Option<String> {
    let bytes = names.iter().map(String::len).sum();
    if !is_within_limits(names.len(), bytes) || !names.iter().all(|name| is_name(name)) {
        return None;
    }
    let (start, end) = shared_ends(names)?;
    let middles = names.iter().map(|name| name.strip_prefix(start)?.strip_suffix(end));
    let middles = middles.collect::<Option<Vec<_>>>()?.join("|");
    let expression = format!("/^{start}(?:{middles}){end}$/").replace('.', DOT);
    let listed = bytes + names.len() * r#""","#.len();
    (expression.len() < listed && expression.len() <= EXPRESSION_MAX).then_some(expression)
}

/// Returns the names that a list of identities matches, if it is one expression as [`pack`] writes it.
pub(super) fn unpack(identities: &[String]) -> Option<Vec<String>> {
    let [expression] = identities else { return None };
    let body = expression.strip_prefix("/^")?.strip_suffix("$/")?;
    if expression.len() > EXPRESSION_MAX || body.split(DOT).any(|part| part.contains('.')) {
        return None;
    }
    let body = body.replace(DOT, ".");
    let (start, rest) = body.split_once("(?:")?;
    let (middles, end) = rest.split_once(')')?;
    let bytes = middles.split('|').map(|middle| start.len() + middle.len() + end.len()).sum();
    if !is_within_limits(middles.split('|').count(), bytes) {
        return None;
    }
    let names = middles.split('|').map(|middle| [start, middle, end].concat());
    names.map(|name| is_name(&name).then_some(name)).collect()
}

fn is_within_limits(count: usize, bytes: usize) -> bool {
    COUNT.contains(&count) && bytes <= NAMES_BYTES_MAX
}

/// Returns true if only dots have a meaning for expressions in this text.
fn is_name(text: &str) -> bool {
    let is_plain = |byte: u8| byte.is_ascii_alphanumeric() || b"-_.".contains(&byte);
    !text.is_empty() && text.bytes().all(is_plain)
}

/// Returns the start and the end that all names share. At least one character of each name remains
/// between them.
fn shared_ends(names: &[String]) -> Option<(&str, &str)> {
    let first = names.first()?;
    let room = names.iter().map(String::len).min()?.checked_sub(1)?;
    let end = names.iter().map(|name| shared(first.bytes().rev(), name.bytes().rev()));
    let end = end.min()?.min(room);
    let start = names.iter().map(|name| shared(first.bytes(), name.bytes()));
    let start = start.min()?.min(room - end);
    first.get(..start).zip(first.get(first.len() - end..))
}

/// Returns the number of bytes before the first difference.
fn shared(one: impl Iterator<Item = u8>, other: impl Iterator<Item = u8>) -> usize {
    one.zip(other).take_while(|(one, other)| one == other).count()
}

#[cfg(test)]
mod tests {
    use proptest::{collection::vec, prelude::*};
    use regex::{Regex, RegexBuilder};

    use super::*;

    /// Compiles an expression within the memory that Antiphon's nodes allow.
    fn compile(expression: &str) -> Option<Regex> {
        let body = expression.strip_prefix('/')?.strip_suffix('/')?;
        RegexBuilder::new(body).size_limit(256 << 10).build().ok()
    }

    fn numbered(count: usize) -> Vec<String> {
        (1..=count).map(|number| format!("web-{number}.example.net")).collect()
    }

    #[test]
    fn what_the_names_share_is_written_once() {
        let expression = pack(&numbered(8)).unwrap();
        assert_eq!(expression, "/^web-(?:1|2|3|4|5|6|7|8)[.]example[.]net$/");
    }

    #[test]
    fn other_lists_stay_lists() {
        assert_eq!((pack(&numbered(7)), pack(&numbered(129))), (None, None));
        for odd in ["/./", "a|b", "a)", "a+b", "ü", ""] {
            assert_eq!(pack(&[numbered(8), vec![odd.to_owned()]].concat()), None, "{odd}");
        }
        let unlike: Vec<_> = (0..8).map(|number| format!("{number}.a.b.{number}")).collect();
        assert_eq!(pack(&unlike), None, "the expression would be longer");
    }

    #[test]
    fn expressions_that_match_more_are_not_read_as_names() {
        let names = "1|2|3|4|5|6|7|8";
        for expression in [
            format!("/^web(?:{names}).net$/"),
            format!("/^web(?:{names})/"),
            format!("/web(?:{names})$/"),
            format!("/^web(?:{names})+$/"),
            format!("/^a|web(?:{names})$/"),
            format!("/^web(?:{names})|a$/"),
            format!("/^web(?:{names}|[[.]])$/"),
        ] {
            assert_eq!(unpack(std::slice::from_ref(&expression)), None, "{expression}");
        }
    }

    #[test]
    fn a_short_expression_does_not_become_a_large_list() {
        let (start, middles) = ("x".repeat(NAMES_BYTES_MAX / 8), "1|2|3|4|5|6|7|8");
        assert_eq!(unpack(&[format!("/^{start}(?:{middles})$/")]), None);
        assert_eq!(unpack(&[format!("/^x(?:{})$/", ["1"; 129].join("|"))]), None);
        let names: Vec<_> = middles.split('|').map(|middle| format!("{start}{middle}")).collect();
        assert_eq!(pack(&names), None);
    }

    #[test]
    fn nodes_can_compile_the_longest_expression() {
        let names = |len: usize| -> Vec<String> {
            (0..100).map(|number| format!("{number}{}{number}", "x".repeat(len))).collect()
        };
        let (len, longest) =
            (0..100).rev().find_map(|len| Some((len, pack(&names(len))?))).unwrap();
        assert!(longest.len() > EXPRESSION_MAX - 100);
        let regex = compile(&longest).unwrap();
        assert!(names(len).iter().all(|name| regex.is_match(name)));
    }

    proptest! {
        #[test]
        fn an_expression_matches_exactly_its_names(
            middles in vec("[aA.-]{0,3}", 8..20),
            others in vec("[aA.x-]{0,4}", 20),
        ) {
            let name = |middle: &String| format!("a.a{middle}a.example");
            let names: Vec<_> = middles.iter().map(name).collect();
            let expression = pack(&names).unwrap();
            let regex = compile(&expression).unwrap();
            for name in middles.iter().chain(&others).map(name) {
                prop_assert_eq!(regex.is_match(&name), names.contains(&name));
                let near = [format!("x{name}"), format!("{name}x"), name.replacen('.', "x", 1)];
                prop_assert!(!near.iter().any(|near| regex.is_match(near)));
            }
            prop_assert_eq!(unpack(&[expression]), Some(names));
        }
    }
}
