//! The pages of the console. Each consists of parts, and the script replaces only those that change.

mod explain;
mod fabric;
mod health;
mod messages;
mod nodes;
mod panel;
mod regions;
mod requests;
mod table;
mod timeline;

use std::{sync::Arc, time::Duration};

use maud::{DOCTYPE, Html, html};

use super::{
    commands::Change,
    poller::{Now, Poller},
    url::PageUrl,
};
use crate::{
    drawing::Mark,
    output::{CommandLine, human},
};

/// The page for one URL.
pub(super) struct Page {
    title: String,
    /// The parts from top to bottom, each with the id of its element.
    parts: Vec<(&'static str, Html)>,
}

/// Most warnings about missing data that are listed. The commands print all.
const WARNINGS_MAX: usize = 8;

/// Path and name of each view, from left to right.
const TABS: [(&str, &str); 6] = [
    ("/", "Fabric"),
    ("/messages", "Messages"),
    ("/requests", "Requests"),
    ("/nodes", "Nodes"),
    ("/explain", "Explain"),
    ("/health", "Health"),
];

/// Returns the page for a URL, or `None` if the path is unknown.
pub(super) async fn page(poller: &Arc<Poller>, url: &PageUrl) -> Option<Page> {
    let now = poller.now();
    let (_, title) = TABS.into_iter().find(|(path, _)| *path == url.path)?;
    let mut page = match url.path.as_str() {
        "/" => fabric::page(poller, &now, url),
        _ if now.trouble.is_some() => Page::new(title, vec![("outage", outage(&now))]),
        "/messages" => messages::page(&now, url),
        "/requests" => Box::pin(requests::page(poller, &now, url)).await,
        "/nodes" => Box::pin(nodes::page(poller, &now)).await,
        "/explain" => Box::pin(explain::page(poller, &now, url)).await,
        "/health" => Box::pin(health::page(poller, &now)).await,
        _ => return None,
    };
    page.parts.insert(0, ("state", state(&now, url)));
    Some(page)
}

impl Page {
    fn new(title: impl Into<String>, parts: Vec<(&'static str, Html)>) -> Self {
        Self { title: title.into(), parts }
    }

    /// Returns the whole HTML document.
    pub(super) fn document(&self, fabric: &str, url: &PageUrl) -> Html {
        html! {
            (DOCTYPE)
            html lang="en" {
                head {
                    meta charset="utf-8";
                    meta name="viewport" content="width=device-width, initial-scale=1";
                    title { (self.title) " · " (fabric) " · Antiphon" }
                    link rel="stylesheet" href="/console.css";
                    link rel="icon" href="/icon.svg" type="image/svg+xml";
                    script src="/console.js" type="module" {}
                }
                body {
                    a class="skip" href="#main" { "Skip to content" }
                    header {
                        a class="home" href="/" { "Antiphon" span { (fabric) } }
                        nav aria-label="Views" {
                            @for (path, name) in TABS {
                                a href=(path) aria-current=[(path == url.path).then_some("page")] { (name) }
                            }
                        }
                        (part(&self.parts, |id| id == "state"))
                    }
                    main id="main" tabindex="-1" {
                        h1 class="unseen" { (self.title) }
                        (part(&self.parts, |id| id != "state"))
                    }
                }
            }
        }
    }
}

fn part(parts: &[(&'static str, Html)], wanted: impl Fn(&str) -> bool) -> Html {
    html! { @for (id, inner) in parts.iter().filter(|(id, _)| wanted(id)) { div id=(id) class="part" { (inner) } } }
}

/// Returns the time of day in UTC.
fn clock(at: Duration) -> String {
    human::moment(at).get(11..19).unwrap_or_default().to_owned()
}

/// Returns what a page shows instead of its data while the console cannot update them.
fn outage(now: &Now) -> Html {
    html! {
        section class="panel" aria-label="No data" {
            div class="bar" { h2 { "The state of the fabric is unknown" } }
            p class="problem" { "The console's gateway " (now.view.asked) " has not replied since " (clock(now.fabric.at)) " UTC." }
            @if let Some(trouble) = &now.trouble { p class="hint" { (trouble) } }
        }
    }
}

/// Returns warnings about missing data, which belong above that data.
fn warnings(lines: &[String]) -> Html {
    let more = lines.len().saturating_sub(WARNINGS_MAX);
    html! {
        @if !lines.is_empty() {
            ul class="findings" {
                @for line in lines.iter().take(WARNINGS_MAX) { li { (mark(Mark::Warning)) div { (line) } } }
                @if more > 0 { li class="none" { "and " (more) " more" } }
            }
        }
    }
}

/// Returns a line that shows how current the page is.
fn state(now: &Now, url: &PageUrl) -> Html {
    let asked = now.view.asked.as_str();
    // The script shows this time if the console stops responding.
    let at = clock(now.fabric.at);
    html! {
        @if let Some(trouble) = &now.trouble {
            p class="live problem" role="status" data-at=(at) { (mark(Mark::Problem)) "No answer since " (at) " UTC" span class="why" { (trouble) } }
        } @else if url.path == "/" && url.get("at").is_some() {
            p class="live warning" data-at=(at) { (mark(Mark::Warning)) "Looking back · " a href=(url.without("at")) { "now" } }
        } @else {
            p class="live" data-at=(at) { (mark(Mark::Good)) (at) " UTC, through " (asked) }
        }
    }
}

/// Returns the symbol for a state.
fn mark(mark: Mark) -> Html {
    html! {
        svg class="map mark" viewBox="0 0 14 14" width="14" height="14" aria-hidden="true" {
            (crate::drawing::map::shape(mark, 7.0, 7.0))
        }
    }
}

/// Returns a description and the command that makes the change, or nothing if there is no such
/// command.
fn change(what: &str, change: Option<&Change>) -> Html {
    html! {
        @if let Some(change) = change {
            p class="hint" { (what) @if let Some(on) = &change.on { ", on the machine of " (on) } ":" }
            (command(&change.line))
        }
    }
}

/// Returns a command with a button to copy it.
fn command(line: &CommandLine) -> Html {
    html! {
        span class="command" { code { (line) } button type="button" data-copy=(line) { "Copy" } }
    }
}
