//! Recognises numbers, sizes and times at the beginning of a text, as common programs print them.

const DAY: f64 = 86_400.0;

pub(super) fn digits(text: &[u8]) -> usize {
    let mut rest = text;
    while let [b'0'..=b'9', after @ ..] = rest {
        rest = after;
    }
    text.len() - rest.len()
}

pub(super) fn letters(text: &[u8]) -> usize {
    let mut rest = text;
    while let [b'a'..=b'z' | b'A'..=b'Z', after @ ..] = rest {
        rest = after;
    }
    text.len() - rest.len()
}

/// Returns the length of a decimal number, or 0.
pub(super) fn number_length(text: &[u8]) -> usize {
    let mut rest = text;
    while let [b'0'..=b'9', after @ ..] = rest {
        rest = after;
    }
    let whole = text.len() - rest.len();
    match rest {
        [b'.', b'0'..=b'9', fraction @ ..] if whole > 0 => whole + 2 + digits(fraction),
        _ => whole,
    }
}

/// Returns the length of the unit of a size in the text after a number, or 0.
pub(super) fn size_length(after: &[u8]) -> usize {
    let (length, unit) = unit(after);
    // After a space, a single letter is more likely to be the next column.
    let is_apart = unit.len() == 1 && length > 1;
    if !is_apart && bytes_in(unit).is_some() { length } else { 0 }
}

/// Returns the length of a duration, a date or a time of day. It may have several parts, as in
/// `Mon Jan 4 09:12` or `2 days 3h`, because the number of parts differs between nodes too.
pub(super) fn time_length(text: &[u8]) -> Option<usize> {
    // Most numbers are followed by neither a unit nor the rest of a date.
    if !matches!(text.get(digits(text)), Some(b' ' | b'-'..=b':' | b'A'..=b'Z' | b'a'..=b'z')) {
        return None;
    }
    let (mut at, mut end) = (0, None);
    let (mut has_month, mut follows_month) = (false, false);
    loop {
        let rest = text.split_at(at).1;
        let count = digits(rest);
        let is_month = count == 0 && starts_with_month(rest);
        if is_month || (count == 0 && starts_with_weekday(rest)) {
            // Without a number after it, `May` or `Sun` is an ordinary word.
            at += letters(rest);
        } else if count == 0 {
            return end;
        } else {
            let is_day = (1..=2).contains(&count) && (follows_month || is_day_of_date(rest));
            let day_or_year = (is_day || (has_month && count == 4)).then_some(count);
            let duration = || duration_part(rest).map(|(length, _)| length);
            let Some(length) = stamp_length(rest).or(day_or_year).or_else(duration) else {
                return end;
            };
            at += length;
            end = Some(at);
        }
        has_month |= is_month;
        follows_month = is_month;
        at += separators(text.split_at(at).1);
    }
}

/// Returns the value of a number, of a size in bytes, or of a duration in seconds.
pub(super) fn magnitude(field: &str) -> Option<f64> {
    let (sign, text) = match field.as_bytes() {
        [b'-', rest @ ..] => (-1.0, rest),
        [b'+', rest @ ..] | rest => (1.0, rest),
    };
    let (number, after) = text.split_at(number_length(text));
    if after.is_empty() {
        return Some(sign * parse(number)?);
    }
    if size_length(after) == after.len() {
        return Some(sign * parse(number)? * bytes_in(unit(after).1)?);
    }
    let (mut rest, mut seconds) = (text, 0.0);
    while !rest.is_empty() {
        let (length, unit) = duration_part(rest)?;
        seconds += parse(rest.split_at(number_length(rest)).0)? * unit;
        rest = rest.split_at(length).1;
        rest = rest.split_at(separators(rest)).1;
    }
    Some(sign * seconds)
}

fn parse(number: &[u8]) -> Option<f64> {
    std::str::from_utf8(number).ok()?.parse().ok()
}

fn separators(text: &[u8]) -> usize {
    let mut rest = text;
    while let [b' ' | b',' | b'/', after @ ..] = rest {
        rest = after;
    }
    text.len() - rest.len()
}

/// Returns the word after a number, and its length including a space before it.
fn unit(after: &[u8]) -> (usize, &[u8]) {
    let ([b' ', word @ ..] | word) = after;
    let length = letters(word);
    (after.len() - word.len() + length, word.split_at(length).0)
}

fn bytes_in(unit: &[u8]) -> Option<f64> {
    let ([prefix] | [prefix, b'B' | b'i'] | [prefix, b'i', b'B']) = unit else { return None };
    let power = b"BKMGTP".iter().zip(0..).find(|(it, _)| *it == prefix).map(|(_, power)| power);
    Some(1024_f64.powi(power.or((*prefix == b'k').then_some(1))?))
}

/// Returns the length of a number with a unit of time, and the seconds in that unit.
fn duration_part(text: &[u8]) -> Option<(usize, f64)> {
    let number = number_length(text);
    let (length, unit) = unit(text.split_at(number).1);
    let seconds = match unit {
        _ if number == 0 => return None,
        b"ns" => 1e-9,
        b"us" => 1e-6,
        b"ms" => 1e-3,
        b"s" | b"sec" | b"secs" | b"second" | b"seconds" => 1.0,
        b"m" | b"min" | b"mins" | b"minute" | b"minutes" => 60.0,
        b"h" | b"hour" | b"hours" => 3600.0,
        b"d" | b"day" | b"days" => DAY,
        b"w" | b"week" | b"weeks" => 7.0 * DAY,
        b"month" | b"months" => 30.0 * DAY,
        b"y" | b"year" | b"years" => 365.0 * DAY,
        _ => return None,
    };
    Some((number + length, seconds))
}

/// Returns the length of a date or a time of day in digits, such as `9:12` or `2027-01-04T09:12:33Z`.
fn stamp_length(text: &[u8]) -> Option<usize> {
    let mut length = digits(text);
    let [separator, second @ ..] = text.split_at(length).1 else { return None };
    let third = match second.split_at(digits(second)).1 {
        [next, third @ ..] if next == separator => digits(third),
        _ => 0,
    };
    let is_stamp = matches!(
        (length, separator, digits(second), third),
        (1 | 2, b':', 2, _) | (4, b'-' | b'/', 2, 2) | (1 | 2, b'/', 1 | 2, 4) | (2, b'.', 2, 4)
    );
    if !is_stamp {
        return None;
    }
    while let [b':' | b'.' | b'/' | b'-' | b'+' | b'T', rest @ ..] = text.split_at(length).1
        && digits(rest) > 0
    {
        length += 1 + digits(rest);
    }
    Some(length + usize::from(text.get(length) == Some(&b'Z')))
}

/// Returns true if the number at the beginning of a text is followed by a month and a year.
fn is_day_of_date(text: &[u8]) -> bool {
    let [b' ' | b'/', rest @ ..] = text.split_at(digits(text)).1 else { return false };
    let after = rest.split_at(letters(rest)).1;
    starts_with_month(rest) && digits(after.split_at(separators(after)).1) == 4
}

#[rustfmt::skip]
pub(super) fn starts_with_month(text: &[u8]) -> bool {
    matches!(
        text.split_at(letters(text)).0,
        b"Jan" | b"Feb" | b"Mar" | b"Apr" | b"May" | b"Jun" | b"Jul" | b"Aug" | b"Sep" | b"Oct" | b"Nov" | b"Dec"
            | b"January" | b"February" | b"March" | b"April" | b"June" | b"July" | b"August"
            | b"September" | b"October" | b"November" | b"December"
    )
}

#[rustfmt::skip]
pub(super) fn starts_with_weekday(text: &[u8]) -> bool {
    matches!(
        text.split_at(letters(text)).0,
        b"Mon" | b"Tue" | b"Wed" | b"Thu" | b"Fri" | b"Sat" | b"Sun"
            | b"Monday" | b"Tuesday" | b"Wednesday" | b"Thursday" | b"Friday" | b"Saturday" | b"Sunday"
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn magnitudes_follow_their_units() {
        for ascending in [["-3", "812K", "1.5 GiB"], ["900ms", "1min 3.2s", "1 week 2 days"]] {
            assert!(ascending.map(|field| magnitude(field).unwrap()).is_sorted(), "{ascending:?}");
        }
        assert_eq!([magnitude("09:12"), magnitude("10.0.0.1")], [None, None]);
    }
}
