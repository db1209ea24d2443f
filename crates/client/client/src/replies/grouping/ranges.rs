//! Shortens lists of names with ranges, such as `db[01-08,10].eu`.
//!
//! As in ClusterShell, a range that begins with a leading zero has numbers of one length. A name that is not a plain host name
//! is quoted and never part of a range, so that it cannot pass for other names.

use std::collections::{BTreeMap, HashMap, HashSet};

use crate::text::is_plain_name;

/// The maximum number of digits in a number of a range.
const DIGITS_MAX: usize = 18;
/// The number of a name's first numbers from which the one for its range is chosen.
const NUMBERS_MAX: usize = 8;

/// Some names, sorted and folded into ranges.
#[derive(Debug, Default)]
pub(crate) struct Ranges<'a> {
    series: Vec<Series<'a>>,
}

/// Names that differ only in one number, or a single name that has none.
#[derive(Debug)]
struct Series<'a> {
    prefix: &'a str,
    suffix: &'a str,
    /// Empty if `prefix` is the whole name.
    spans: Vec<Span<'a>>,
}

/// Consecutive numbers.
#[derive(Debug)]
struct Span<'a> {
    first: &'a str,
    last: &'a str,
    count: usize,
}

/// A name or a range, as it is printed.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct Word {
    pub(crate) text: String,
    /// The number of names that it stands for.
    pub(crate) count: usize,
}

/// Returns the longest domain that all names end in, with its leading dot. Empty if there is none.
pub(crate) fn common_domain<'a>(mut names: impl Iterator<Item = &'a str>) -> &'a str {
    // The first character belongs to the host's own name, even if it is a dot.
    let shorten = |name: &'a str| {
        let dot = name.char_indices().skip(1).find(|(_, character)| *character == '.');
        dot.and_then(|(at, _)| name.get(at..)).unwrap_or_default()
    };
    let mut domain = names.next().map(shorten).unwrap_or_default();
    for name in names {
        while !domain.is_empty() && name.strip_suffix(domain).is_none_or(str::is_empty) {
            domain = shorten(domain);
        }
    }
    // The end of an IP address is not a domain.
    let is_domain = is_plain_name(domain.trim_start_matches('.'))
        && domain.contains(|character: char| character.is_alphabetic());
    if is_domain { domain } else { "" }
}

impl<'a> Ranges<'a> {
    /// Folds names. A name that occurs twice is printed twice.
    pub(crate) fn of(names: impl Iterator<Item = &'a str>) -> Self {
        let mut series = Vec::new();
        let mut by_shape = BTreeMap::<String, Vec<&str>>::new();
        for name in names {
            if is_plain_name(name) && numbers(name).next().is_some() {
                by_shape.entry(shape(name)).or_default().push(name);
            } else {
                series.push(Series { prefix: name, suffix: "", spans: Vec::new() });
            }
        }
        for names in by_shape.into_values() {
            let position = best_position(&names);
            let mut by_rest = BTreeMap::<_, Vec<&str>>::new();
            for name in names {
                let (prefix, digits, suffix) =
                    numbers(name).nth(position).expect("names of one shape have as many numbers");
                by_rest.entry((prefix, suffix)).or_default().push(digits);
            }
            let folded = by_rest.into_iter();
            series.extend(folded.map(|((prefix, suffix), digits)| Series {
                prefix,
                suffix,
                spans: spans(digits),
            }));
        }
        series.sort_by_key(|series| (series.prefix, series.suffix));
        Self { series }
    }

    /// Returns the names and ranges. A range that would be wider than `width` is divided into several.
    pub(crate) fn words(&self, width: usize) -> impl Iterator<Item = Word> {
        self.series.iter().flat_map(move |series| {
            let whole = series.spans.is_empty().then(|| {
                let name = series.prefix;
                let text = if is_plain_name(name) { name.to_owned() } else { format!("{name:?}") };
                Word { text, count: 1 }
            });
            let mut rest = series.spans.as_slice();
            whole.into_iter().chain(std::iter::from_fn(move || series.next_word(&mut rest, width)))
        })
    }
}

impl Series<'_> {
    /// Takes as many spans from `rest` as fit the width, but at least one.
    fn next_word(&self, rest: &mut &[Span<'_>], width: usize) -> Option<Word> {
        let Self { prefix, suffix, .. } = self;
        let room = width.saturating_sub(prefix.len() + suffix.len() + "[]".len());
        let (mut list, mut count) = (String::new(), 0);
        while let Some((Span { first, last, count: in_span }, others)) = rest.split_first() {
            let span = if *in_span == 1 { (*first).to_owned() } else { format!("{first}-{last}") };
            if count > 0 {
                if list.len() + 1 + span.len() > room {
                    break;
                }
                list.push(',');
            }
            list.push_str(&span);
            count += in_span;
            *rest = others;
        }
        match count {
            0 => None,
            1 => Some(Word { text: format!("{prefix}{list}{suffix}"), count }),
            _ => Some(Word { text: format!("{prefix}[{list}]{suffix}"), count }),
        }
    }
}

/// Returns the first numbers of a name, each with the text before and after it.
fn numbers(name: &str) -> impl Iterator<Item = (&str, &str, &str)> {
    let mut end = 0;
    let all = std::iter::from_fn(move || {
        let start = end + name.get(end..)?.find(|character: char| character.is_ascii_digit())?;
        end = start + name.get(start..)?.bytes().take_while(u8::is_ascii_digit).count();
        Some((name.get(..start)?, name.get(start..end)?, name.get(end..)?))
    });
    all.filter(|(_, digits, _)| digits.len() <= DIGITS_MAX).take(NUMBERS_MAX)
}

/// Returns a plain name with `#` for each of its [`numbers`].
fn shape(name: &str) -> String {
    let (mut shape, mut rest) = (String::with_capacity(name.len()), name);
    for (_, digits, suffix) in numbers(name) {
        shape.push_str(rest.get(..rest.len() - digits.len() - suffix.len()).unwrap_or_default());
        shape.push('#');
        rest = suffix;
    }
    shape + rest
}

/// Returns the position of the number that leaves the fewest ranges, for names of one shape.
fn best_position(names: &[&str]) -> usize {
    let positions = names.first().map_or(0, |name| numbers(name).count());
    if positions == 1 || names.len() == 1 {
        return 0;
    }
    let mut rests = HashMap::<usize, HashSet<_>>::new();
    for name in names {
        for (position, (prefix, _, suffix)) in numbers(name).enumerate() {
            rests.entry(position).or_default().insert((prefix, suffix));
        }
    }
    (0..positions).min_by_key(|position| rests.get(position).map(HashSet::len)).unwrap_or(0)
}

fn spans(mut numbers: Vec<&str>) -> Vec<Span<'_>> {
    numbers.sort_unstable_by_key(|digits| (digits.len(), *digits));
    let mut spans: Vec<Span<'_>> = Vec::new();
    for digits in numbers {
        match spans.last_mut().filter(|span| span.is_continued_by(digits)) {
            Some(span) => {
                span.last = digits;
                span.count += 1;
            }
            None => spans.push(Span { first: digits, last: digits, count: 1 }),
        }
    }
    spans
}

impl Span<'_> {
    fn is_continued_by(&self, digits: &str) -> bool {
        let is_padded = |digits: &str| digits.len() > 1 && digits.starts_with('0');
        let is_padded_alike =
            digits.len() == self.first.len() || !(is_padded(self.first) || is_padded(digits));
        let next = self.last.parse::<u64>().map(|last| last + 1);
        is_padded_alike && next == digits.parse()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn folded(names: &str, width: usize) -> String {
        let ranges = Ranges::of(names.split(' '));
        ranges.words(width).map(|word| word.text).collect::<Vec<_>>().join(" ")
    }

    #[test]
    fn numbers_become_ranges() {
        for (names, expected) in [
            ("db02.eu db01.eu db04.eu db01.us app", "app db[01-02,04].eu db01.us"),
            ("n8 n9 n10 n11", "n[8-11]"),
            ("n099 n100 n9 n09", "n[9,09,099-100]"),
            ("n09 n98 n99 n100", "n[09,98-100]"),
            ("n09 n10 n99 n100", "n[09-10,99-100]"),
            ("n9 n010", "n[9,010]"),
            ("web1.dc7 web2.dc7 web3.dc7", "web[1-3].dc7"),
            ("pos1.shop7 pos1.shop8", "pos1.shop[7-8]"),
            ("n1 n1", "n[1,1]"),
            ("n[1-2] n1", "n1 \"n[1-2]\""),
        ] {
            assert_eq!(folded(names, 80), expected);
        }
    }

    #[test]
    fn a_padded_range_ends_where_its_numbers_get_longer() {
        let names: Vec<_> = (1..=120).map(|number| format!("web{number:02}")).collect();
        assert_eq!(folded(&names.join(" "), 80), "web[01-99,100-120]");
    }

    #[test]
    fn a_wide_range_is_divided() {
        assert_eq!(folded("n1.eu n3.eu n5.eu n7.eu n9.eu", 11), "n[1,3,5].eu n[7,9].eu");
    }

    #[test]
    fn the_common_domain_consists_of_whole_labels() {
        let domain = |names: &'static str| common_domain(names.split(' '));
        assert_eq!(domain("a.eu.example.net b.us.example.net"), ".example.net");
        assert_eq!(domain("a.example.net example.net"), ".net");
        assert_eq!(domain("a.example.net b.myexample.net c"), "");
        assert_eq!(domain("10.0.0.1 10.1.0.1"), "");
    }
}
