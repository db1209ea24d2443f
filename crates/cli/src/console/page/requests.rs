//! The Requests page: the latest requests, or the details of one.

mod picture;

use std::{sync::Arc, time::Duration};

use antiphon_core::RequestsQuery;
use maud::{Html, html};

use super::{Page, command, mark, table::table, warnings};
use crate::{
    console::{
        commands::Commands,
        fabric::Fabric,
        poller::{Now, Poller},
        url::PageUrl,
    },
    drawing::Mark,
    output::{
        CommandLine, human,
        summary::{Detail, names},
    },
    resource::requests::{self, Merged, Outcome},
};

/// Most requests that are listed.
const LIMIT: usize = 60;
/// Time for which an answer is reused, also for other viewers.
const FRESH: Duration = Duration::from_millis(900);

pub(super) async fn page(poller: &Arc<Poller>, now: &Now, url: &PageUrl) -> Page {
    if let Some(id) = url.get("id") {
        return one_request(poller, now, id).await;
    }
    let asked = RequestsQuery { limit: LIMIT, ..RequestsQuery::default() };
    let this = Arc::clone(poller);
    let fresh = now.view.period(FRESH);
    let answers =
        poller.requests.get(fresh, async move { this.source.requests(asked).await }).await;
    let inner = match answers.as_deref() {
        None => waiting(),
        Some(Err(why)) => html! { p class="none" { (why) } },
        Some(Ok(records)) => {
            let all = records.merged(LIMIT);
            html! { (warnings(&records.warnings(&all))) (list(&all, &now.fabric, &now.commands)) }
        }
    };
    let inner = html! {
        section aria-label="Requests" {
            div class="bar" { h2 { "Latest requests" } p class="hint" { "from all regions; gateways keep their records for up to 15 minutes" } }
            (inner)
        }
    };
    Page::new("Requests", vec![("requests", inner)])
}

fn waiting() -> Html {
    html! { p class="none" { "Waiting for the gateways …" } }
}

fn list(all: &[Merged], fabric: &Fabric, commands: &Commands) -> Html {
    if all.is_empty() {
        return html! {
            p class="none" { "There are no recent requests." @if commands.reach_nodes() { " Try:" } }
            @if commands.reach_nodes() { (command(&commands.as_client(CommandLine::new("antiphon ping")))) }
        };
    }
    html! {
        div class="wide" tabindex="0" role="group" aria-label="Table" { table class="requests" {
            thead { tr {
                th scope="col" class="n" { "Ago" } th scope="col" { "Caller" } th scope="col" { "What" }
                th scope="col" { "Nodes" } th scope="col" { "Regions" } th scope="col" class="n" { "Answers" }
                th scope="col" { "Problems" }
            } }
            tbody { @for request in all { (row(request, fabric)) } }
        } }
        (counted_answers())
    }
}

fn counted_answers() -> Html {
    html! {
        p class="hint" { "Answers: those that crossed regions. Gateways do not see answers inside the client's own region." }
    }
}

fn row(merged: &Merged, fabric: &Fabric) -> Html {
    let (request, outcome) = (&merged.request, Outcome::of(merged));
    let ago = match fabric.at.saturating_sub(request.first).as_secs() {
        0 => "now".to_owned(),
        seconds => human::span(Duration::from_secs(seconds)),
    };
    let href = PageUrl::new("/requests").with("id", &request.request);
    let what = requests::what(request).unwrap_or_else(|| "unknown".to_owned());
    let (answers, problems) = (outcome.answers(), outcome.problems());
    let (regions, problems) = if fabric.is_large() {
        (names(outcome.reached()).unwrap_or_default(), names(&problems))
    } else {
        (human::list(outcome.reached()), Some(problems.join("; ")).filter(|text| !text.is_empty()))
    };
    html! {
        tr id={ "r-" (request.request) } {
            td class="n" { (ago) }
            td class="text" {
                (requests::caller(request).unwrap_or("unknown"))
                @if let Some(region) = merged.client_region() { " in " (region) }
            }
            td class="text" { a href=(href) { (what) } }
            td class="text" data-name="nodes" { (requests::recorded_nodes(merged).unwrap_or_default()) }
            td data-name="regions" { (regions) }
            td class="n" data-name="answers" { @if answers > 0 { (answers) } @else { "-" } }
            td data-name="problems" {
                @if let Some(problems) = problems { (mark(Mark::Problem)) (problems) }
                @else if let Some(notes) = outcome.notes() { (notes) }
                @else if merged.is_partial || outcome.has_unseen_nodes { "none known" }
                @else { "none" }
            }
        }
    }
}

async fn one_request(poller: &Arc<Poller>, now: &Now, id: &str) -> Page {
    let asked = RequestsQuery { request: Some(id.to_owned()), after: 0, limit: 1 };
    let this = Arc::clone(poller);
    let asking = async move { this.source.requests(asked).await };
    let answers = poller.request.get(id, &now.view, asking).await;
    let inner = match answers.as_deref() {
        None => waiting(),
        Some(Err(why)) => html! { p class="none" { (why) } },
        Some(Ok(records)) => {
            let found = records.merged(1);
            html! {
                (warnings(&records.warnings(&found)))
                @if let [request] = found.as_slice() {
                    @let outcome = Outcome::of(request);
                    (picture::picture(request, &outcome, Detail::of(outcome.regions.len())))
                    (table(&requests::properties(request, &outcome, now.fabric.at)))
                    (counted_answers())
                } @else {
                    p class="none" { "No gateway that answered has a record of this request. Gateways keep their records for up to 15 minutes." }
                }
            }
        }
    };
    let inner = html! {
        section aria-label="Request" {
            div class="bar" { h2 id="chosen" tabindex="-1" { "Request " code { (id) } } a class="close" href="/requests" data-close="" aria-label="Close" { "×" } }
            (inner)
        }
    };
    Page::new("Request", vec![("request", inner)])
}
