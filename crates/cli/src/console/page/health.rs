//! The Health page: problems and their solutions, the most severe first.

use std::{sync::Arc, time::Duration};

use antiphon_core::{Alarm, OrderView};
use maud::{Html, html};

use super::{Page, change, clock, command, mark};
use crate::{
    check::{
        Advice, Answer, State,
        show::{Checked, next_of},
    },
    console::{
        commands::Commands,
        fabric::{Fabric, alarms, mark as mark_of},
        poller::{Now, Poller},
        url::PageUrl,
    },
    drawing::Mark,
    output::{CommandLine, human, summary::Detail},
    resource::{halts, observe},
};

/// Interval between checks while the page is open.
const FRESH: Duration = Duration::from_secs(10);
/// Most findings that are listed for one check. `antiphon check -o wide` lists all.
const SHOWN_MAX: usize = 12;
/// The findings that are listed if a check has more than that in a large fabric.
const EXAMPLES: usize = 2;

pub(super) async fn page(poller: &Arc<Poller>, now: &Now) -> Page {
    let this = Arc::clone(poller);
    // An archive does not change, so it is checked once.
    let fresh = if poller.source.is_live() { now.view.period(FRESH) } else { Duration::MAX };
    let asked = now.view.asked.clone();
    let checked = poller.checked.get(fresh, async move { this.source.check(&asked).await }).await;
    let inner = match checked.as_deref() {
        None => html! { p class="none" { "The checks are running …" } },
        Some(Err(why)) => html! { p class="problem" { (why) } },
        Some(Ok(checked)) => answers(&now.commands, checked),
    };
    let parts = vec![
        ("checks", inner),
        ("absent", html! { @for line in &now.fabric.absent { p class="none" { (line) } } }),
        ("orders", orders(&now.commands, now)),
        ("observed", observed(now)),
        ("certificates", certificates(&now.fabric)),
    ];
    Page::new("Health", parts)
}

fn answers(commands: &Commands, checked: &Checked) -> Html {
    let wrong = checked.faults();
    html! {
        section aria-label="Checks" {
            div class="bar" { h2 { "Checks" } p class="hint" { (checked.summary().trim_end()) ", at " (clock(checked.at)) " UTC" } }
            @if wrong.is_empty() { p class="fine" { (mark(Mark::Good)) "No problems found." } }
            @for answer in wrong { (finding(commands, answer, checked.detail)) }
            details {
                summary { "All " (checked.answers.len()) " checks" }
                ul class="findings" { @for answer in &checked.answers {
                    li { (state(answer.outcome.state())) div { b { (answer.check.code) } " " (answer.check.title) ": " (checked.detail.text(&answer.outcome.line())) } }
                } }
            }
            @if commands.reach_nodes() {
                p class="hint" { "These checks do not ask nodes. To test every pair of regions with a real ping:" }
                (command(&commands.asking(CommandLine::new("antiphon check"))))
            }
        }
    }
}

fn state(state: State) -> Html {
    match state {
        State::Good => mark(Mark::Good),
        State::Warning => mark(Mark::Warning),
        State::Problem => mark(Mark::Problem),
        State::Unknown => html! { span class="unknown" aria-hidden="true" { "?" } },
    }
}

/// Returns the findings of a check, with the advice for each. The first finding is the heading,
/// because the title of a check describes the good state.
fn finding(commands: &Commands, answer: &Answer, detail: Detail) -> Html {
    let all = &answer.outcome.findings;
    let is_common = detail == Detail::Summary && all.len() > SHOWN_MAX;
    let most = if is_common { EXAMPLES } else { SHOWN_MAX };
    let shown = || all.iter().take(most);
    let following = shown().skip(1).map(|finding| Some(next_of(answer, finding))).chain([None]);
    let is_mixed = all
        .iter()
        .any(|finding| all.first().is_some_and(|first| first.severity != finding.severity));
    html! {
        article class="check" {
            @for (index, (finding, after)) in shown().zip(following).enumerate() {
                @if index == 0 {
                    h3 { (mark(mark_of(finding.severity))) span { (detail.text(&finding.text)) } small { "expected: " (answer.check.title) " (" (answer.check.code) ")" } }
                } @else {
                    p { @if is_mixed { (mark(mark_of(finding.severity))) " " } (detail.text(&finding.text)) }
                }
                // Advice for several findings is shown once, below them.
                @let next = next_of(answer, finding);
                @if after != Some(next) { (advice(commands, next)) }
            }
            @if all.len() > most { p class="none" { "and " (all.len() - most) " more of this kind" } }
        }
    }
}

/// Returns advice. A command in it can be copied.
fn advice(commands: &Commands, next: &Advice) -> Html {
    html! {
        @if let Some(line) = &next.command { (command(&commands.examining(line.clone()))) }
        @if !next.hint.is_empty() { p class="next" { (next.hint) } }
    }
}

/// Returns the alarms, the halts, and the links that operators hold down.
fn orders(commands: &Commands, now: &Now) -> Html {
    // Halts and held links are shown below, with the command that lifts them.
    let ordered =
        |alarm: &Alarm| matches!(alarm, Alarm::Halted { .. } | Alarm::LinkOrderedDown { .. });
    let alarms = alarms(&now.view, |alarm| !ordered(alarm));
    let report = now.view.reports().next();
    let orders: Vec<&OrderView> =
        report.map(|report| halts::standing(&report.core).collect()).unwrap_or_default();
    html! {
        section aria-label="Alarms and halts" {
            div class="bar" { h2 { "Alarms and halts" } }
            @if alarms.is_empty() && orders.is_empty() { p class="fine" { (mark(Mark::Good)) "None." } }
            ul class="findings" { @for (text, how) in &alarms { li { (mark(*how)) div { (text) } } } }
            @for view in orders {
                @let left = Duration::from_secs(view.order.until.saturating_sub(now.fabric.at).as_secs());
                p class="order" {
                    b { (halts::what(view)) } ", by " (view.order.by)
                    @if view.order.is_forever() { ", until it is lifted" } @else { ", for another " (human::span(left)) }
                    @if !view.order.reason.is_empty() { ": " (view.order.reason) }
                }
                (change("To lift it", commands.changing(halts::lift(view), now.fabric.running(&view.region)).as_ref()))
            }
        }
    }
}

/// Returns what gateways would do with the requests that they only observe, by region. Returns
/// nothing if all requests are forwarded.
fn observed(now: &Now) -> Html {
    let regions = observe::summaries(&now.view);
    html! {
        @if !regions.is_empty() {
            section aria-label="Observed requests" {
                div class="bar" { h2 { "Observed requests" } p class="hint" { "not forwarded" } }
                ul class="findings" { @for (region, summary) in regions {
                    li { (mark(Mark::Good)) div { b { (region) } ": " (summary) } }
                } }
            }
        }
    }
}

/// Returns the certificates, ordered by expiry.
fn certificates(fabric: &Fabric) -> Html {
    let all = fabric
        .gateways()
        .filter_map(|(_, gateway)| Some((gateway.certificate.as_ref()?, &gateway.name)));
    let mut all: Vec<_> = all.collect();
    all.sort_by_key(|(certificate, name)| (certificate.end, *name));
    let (whole, mut place) = (all.len(), 0);
    all.retain(|(certificate, _)| {
        place += 1;
        !fabric.is_large() || place <= SHOWN_MAX || certificate.mark != Mark::Good
    });
    let later = whole - all.len();
    html! {
        section aria-label="Certificates" {
            div class="bar" { h2 { "Certificates" } p class="hint" { "ordered by expiry" } }
            ul class="findings columns" { @for (certificate, name) in all {
                li { (mark(certificate.mark)) div {
                    a href=(PageUrl::new("/").with("gateway", name.as_str())) { (name) }
                    " " (human::days(certificate.end.saturating_sub(fabric.at))) " left"
                } }
            } }
            @if later > 0 { p class="none" { "and " (later) " more that expire later" } }
        }
    }
}
