//! The timeline: a slider that shows earlier states, and a list of events.

use std::time::Duration;

use maud::{Html, html};

use super::mark;
use crate::{
    console::{
        history::{History, MEMORY},
        url::PageUrl,
    },
    output::human,
};

/// Number of parts of the slider, each with the colour of its worst event.
const PARTS: usize = 120;
/// Most events in the list.
const SHOWN_MAX: usize = 40;
/// Time span of the slider until the console has run for longer.
const SPAN_MIN: Duration = Duration::from_secs(600);

pub(super) fn timeline(history: &History, url: &PageUrl) -> Html {
    let Some((first, last)) = history.span() else { return html! {} };
    let span = if last.saturating_sub(first) > SPAN_MIN { MEMORY } else { SPAN_MIN };
    let from = last.saturating_sub(span);
    let chosen = url.get("at").and_then(|at| at.parse().ok()).map_or(last, Duration::from_millis);
    let ago = human::span(Duration::from_secs(last.saturating_sub(chosen).as_secs()));
    let ago = if chosen >= last { "now".to_owned() } else { format!("{ago} ago") };
    let rest = url.without("at");
    // The clocks of other gateways may be ahead of the last state.
    let until = if chosen >= last { Duration::MAX } else { chosen };
    let events = history.newest(SHOWN_MAX, until);
    html! {
        section aria-label="Events" {
            div class="bar" { h2 { "Events" } output class="ago" { (ago) } }
            form class="time" action="/" {
                svg class="marks" viewBox={ "0 0 " (PARTS) " 10" } preserveAspectRatio="none" aria-hidden="true" {
                    @for (index, mark) in history.marks(from, last, PARTS).into_iter().enumerate() {
                        @if let Some(mark) = mark { rect class=(mark.class()) x=(index) y="0" width="1" height="10" {} }
                    }
                }
                input type="range" name="at" aria-label="Time shown on the map" aria-valuetext=(ago)
                    min=(from.as_millis()) max=(last.as_millis()) step="1000" value=(chosen.as_millis());
                div class="ends" { span { (human::span(span)) " ago" } span { "now" } }
            }
            @if events.is_empty() {
                p class="none" { "No events since the console started." }
            } @else {
                ol class="events" {
                    @for event in &events {
                        // Rounded up, so that the map shows the state after the event.
                        @let at = (event.at.as_millis() + 1).to_string();
                        li {
                            a href=(rest.with("at", &at)) { time datetime=(human::moment(event.at)) { (human::moment(event.at).get(11..19).unwrap_or_default()) } }
                            (mark(event.mark)) span { (event.text) }
                        }
                    }
                }
            }
        }
    }
}
