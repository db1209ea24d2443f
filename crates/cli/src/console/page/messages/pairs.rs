//! The messages of a large fabric, as a list of pairs of regions. A matrix would be mostly empty.

use std::cmp::Reverse;

use maud::{Html, html};

use super::short;
use crate::{
    console::{
        traffic::{Counts, Pair, Traffic},
        url::PageUrl,
    },
    output::human,
    resource::Total,
};

/// The most pairs with losses that are listed, and the most without.
const LOSING_MAX: usize = 50;
const BUSY_MAX: usize = 10;

/// Returns the pairs that lost most, those that sent most, and the sum of all others.
pub(super) fn pairs(traffic: &Traffic) -> Html {
    let mut all: Vec<(&Pair, &Counts)> = traffic.total.iter().collect();
    all.sort_by_key(|(_, counts)| Reverse((counts.failed(), counts.sent)));
    let losing = all.partition_point(|(_, counts)| counts.failed() > 0);
    let listed = if losing > LOSING_MAX { LOSING_MAX } else { losing + BUSY_MAX };
    let (listed, rest) = all.split_at(listed.min(all.len()));
    let sum = |of: fn(&Counts) -> u64| rest.iter().map(|(_, counts)| of(counts)).total();
    html! {
        section aria-label="From region to region" {
            div class="bar" { h2 { "From region to region" } p class="hint" { "since the gateways started: the pairs that lost messages, then the busiest" } }
            @if listed.is_empty() {
                p class="none" { "No message has crossed regions." }
            } @else {
                div class="wide" tabindex="0" role="group" aria-label="Pairs" { table {
                    thead { tr { th scope="col" { "Regions" } th scope="col" class="n" { "Sent" } th scope="col" class="n" { "Lost" } } }
                    tbody {
                        @for ((from, to), counts) in listed { tr {
                            td { a href=(PageUrl::new("/messages").with("from", from.as_str()).with("to", to.as_str())) { (from) " to " (to) } }
                            (numbers(counts.sent, counts.failed()))
                        } }
                        @if !rest.is_empty() { tr {
                            td { (human::count(rest.len() as u64, "other pair")) }
                            (numbers(sum(|counts| counts.sent), sum(Counts::failed)))
                        } }
                    }
                } }
            }
        }
    }
}

fn numbers(sent: u64, lost: u64) -> Html {
    html! {
        td class="n" { (short(sent)) }
        td class="n" { @if lost > 0 { span class="warning" { (short(lost)) } } @else { "none" } }
    }
}
