//! The Explain page: a form for a message, its routes on the map, and the checks. Links can be
//! assumed to be down.

use std::{collections::BTreeSet, sync::Arc};

use antiphon_core::{Assumption, ExplainQuery, Explanation};
use antiphon_gateway::config::complete_caller;
use maud::{Html, html};

use super::{Page, command, fabric::pairs, table::table};
use crate::{
    command::read::explain::Explained,
    console::{
        commands::Commands,
        fabric::Fabric,
        poller::{Now, Poller},
        url::PageUrl,
    },
    drawing::{Mark, map::Map},
    output::{
        CommandLine, summary,
        table::{Cell, Table},
    },
    resource::explain,
};

/// Most pairs of regions for which the form has switches. In larger fabrics, lines of the map serve
/// as switches.
const SWITCHES_MAX: usize = 15;
/// The default agent, which every client asks first.
const AGENT: &str = "discovery";

pub(super) async fn page(poller: &Arc<Poller>, now: &Now, url: &PageUrl) -> Page {
    let fabric = &now.fabric;
    let explained = explain(poller, now, url).await;
    let supposed: Vec<String> = url.all("down").map(|what| format!("down:{what}")).collect();
    let map = map(fabric, url, explained.as_ref().ok().map(|it| &it.answer.content));
    let answer = match &explained {
        Err(why) => html! { p class="problem" { (why) } },
        Ok(Explained { answer, node }) => {
            let parts = explain::tables_with_node(node.as_ref(), &answer.content, &supposed);
            let parts = parts.into_iter();
            let parts = parts.map(|part| if fabric.is_large() { brief(part, url) } else { part });
            html! { @for part in parts { (table(&part)) } }
        }
    };
    let answer = html! {
        section aria-label="Result" {
            div class="bar" { h2 { "Result" } p class="hint" { "from a gateway of the region, which decides about real messages in the same way" } }
            (answer)
            @if explained.is_ok() { (command(&line(&now.commands, fabric, url))) }
        }
    };
    let parts =
        vec![("form", form(fabric, url)), ("map", map.condensed().svg()), ("answer", answer)];
    Page::new("Explain", parts)
}

/// Explains the message in the form, with the state of its node if it has one.
async fn explain(poller: &Arc<Poller>, now: &Now, url: &PageUrl) -> Result<Explained, String> {
    let mut node = None;
    if let (Some(name), Some(own)) = (url.get("node"), now.view.reports.first()) {
        let (this, own, wanted) = (Arc::clone(poller), Arc::clone(own), name.to_owned());
        let asking = async move { this.source.whereabouts(&own, &wanted).await };
        let found = poller.node.get(name, &now.view, asking).await;
        node = Some(found.as_deref().ok_or("Waiting for the node lists …")?.clone()?);
    }
    Ok(Explained::new(poller.source.explain(asked(&now.fabric, url)).await?, node))
}

/// Returns a table for a large fabric: of the regions, only the chosen one and those with a fault
/// are listed.
fn brief(mut part: Table, url: &PageUrl) -> Table {
    if part.columns.first().is_some_and(|column| column.name == "REGION") {
        let is_chosen = |cell: &Cell| url.get("to") == Some(&cell.text);
        let is_listed =
            |row: &[Cell]| summary::has_fault(row) || row.first().is_some_and(is_chosen);
        part = summary::fold(part, "region", is_listed);
    }
    summary::shorten_cells(part)
}

fn from<'a>(fabric: &'a Fabric, url: &'a PageUrl) -> &'a str {
    let named = url.get("from").filter(|name| fabric.region(name).is_some());
    let usual =
        fabric.regions.iter().min_by_key(|it| it.gateways.iter().all(|it| it.silent.is_some()));
    named.or_else(|| Some(usual?.name.as_str())).unwrap_or_default()
}

fn collectives(fabric: &Fabric) -> BTreeSet<&str> {
    fabric.regions.iter().flat_map(|region| &region.collectives).map(String::as_str).collect()
}

/// Returns the chosen collective, or else `mcollective`, or else the first one.
fn collective<'a>(fabric: &'a Fabric, url: &'a PageUrl) -> &'a str {
    let all = collectives(fabric);
    let usual = all.iter().find(|name| **name == "mcollective").or(all.first()).copied();
    url.get("collective").or(usual).unwrap_or("mcollective")
}

/// Returns the subject on which a client would publish the message.
fn subject(fabric: &Fabric, url: &PageUrl) -> String {
    let collective = collective(fabric, url);
    match url.get("node") {
        Some(node) => format!("{collective}.node.{node}"),
        None => {
            let agent = url.get("agent").unwrap_or(AGENT);
            format!("{collective}.broadcast.agent.{agent}")
        }
    }
}

fn asked(fabric: &Fabric, url: &PageUrl) -> ExplainQuery {
    let down = url.all("down").map(|what| Assumption::Down { what: what.to_owned() });
    ExplainQuery {
        subject: subject(fabric, url),
        targets: Vec::new(),
        from: from(fabric, url).parse().ok(),
        caller: url.get("caller").map(complete_caller),
        agent: None,
        action: url.get("action").map(str::to_owned),
        payload: None,
        what_if: down.collect(),
    }
}

/// Returns the command that asks the same question.
fn line(commands: &Commands, fabric: &Fabric, url: &PageUrl) -> CommandLine {
    let mut line = CommandLine::new("antiphon explain");
    line = line.option("--collective", collective(fabric, url));
    line = match url.get("node") {
        Some(node) => line.value(node),
        None => line.option("--agent", url.get("agent").unwrap_or(AGENT)),
    };
    line = line.option("--from", from(fabric, url));
    for (key, name) in [("caller", "--caller"), ("action", "--action")] {
        if let Some(value) = url.get(key) {
            line = line.option(name, value);
        }
    }
    for what in url.all("down") {
        line = line.option("--what-if", format_args!("down:{what}"));
    }
    commands.asking(line)
}

fn form(fabric: &Fabric, url: &PageUrl) -> Html {
    let from = from(fabric, url);
    let value = |key: &str| url.get(key).unwrap_or_default().to_owned();
    let pairs = pairs(fabric);
    html! {
        form class="ask" action="/explain" autocomplete="off" data-live="" {
            label { "From region" select name="from" { @for region in &fabric.regions {
                option selected[region.name.as_str() == from] { (region.name) }
            } } }
            label { "Collective" select name="collective" { @for name in collectives(fabric) {
                option selected[name == collective(fabric, url)] { (name) }
            } } }
            label { "Agent" input name="agent" placeholder=(AGENT) value=(value("agent")); }
            label { "Or one node" input name="node" placeholder="web1.example.net" value=(value("node")); }
            label { "Caller" input name="caller" placeholder="choria=alice.mcollective" value=(value("caller")); }
            label { "Action" input name="action" placeholder="none" value=(value("action")); }
            @if let Some(to) = url.get("to") { input type="hidden" name="to" value=(to); }
            fieldset {
                legend { "What if these were down?" }
                @if pairs.len() <= SWITCHES_MAX {
                    @for (_, [region, other]) in &pairs { (switch(url, &format!("{region}-{other}"), &format!("{region} – {other}"))) }
                } @else {
                    @for what in url.all("down") { (switch(url, what, what)) }
                    span class="hint" { "Click a line on the map to see what happens without it." }
                }
            }
            noscript { button { "Explain" } }
        }
    }
}

fn switch(url: &PageUrl, what: &str, name: &str) -> Html {
    let is = url.all("down").any(|name| name == what);
    html! { label class="switch" { input type="checkbox" role="switch" name="down" value=(what) checked[is]; span { (name) } } }
}

/// Returns the map with the routes of the message. A click on a region selects it as source or
/// destination, and a click on a line assumes that its links are down.
fn map(fabric: &Fabric, url: &PageUrl, explanation: Option<&Explanation>) -> Map {
    let mut map = super::fabric::map(fabric, None, url);
    let regions: Vec<&str> = fabric.regions.iter().map(|region| region.name.as_str()).collect();
    let from = from(fabric, url);
    let used =
        explanation.map(|explanation| used(fabric, explanation, url.get("to"))).unwrap_or_default();
    for region in &mut map.regions {
        let chosen = url.get("from").is_some() && url.get("to").is_none() && region.name != from;
        let next = match chosen {
            true => url.with("to", &region.name),
            false => url.without("to").with("from", &region.name),
        };
        region.link = Some(next.to_string());
        region.chosen = region.name == from || url.get("to") == Some(&region.name);
        region.gateways.iter_mut().for_each(|gateway| gateway.link = None);
    }
    for line in &mut map.lines {
        let [region, other] =
            line.between.map(|index| regions.get(index).copied().unwrap_or_default());
        let what = format!("{region}-{other}");
        line.chosen = used.contains(&(region, other)) || used.contains(&(other, region));
        line.link = Some(url.toggled("down", &what).to_string());
        if url.all("down").any(|down| down == what) {
            line.mark = Mark::Problem;
            line.label = ["down?".to_owned(), String::new()];
            line.title = format!("{region} – {other}: assumed to be down");
        }
    }
    map
}

/// Returns the pairs of regions that the message crosses on its way to one region, or to all.
fn used<'a>(
    fabric: &'a Fabric,
    explanation: &Explanation,
    to: Option<&str>,
) -> BTreeSet<(&'a str, &'a str)> {
    let region = |name: &str| fabric.gateway(name).map(|(region, _)| region.name.as_str());
    let wanted = |name: &str| to.is_none_or(|to| to == name);
    let ways = explanation.candidates.iter().filter(|candidate| wanted(candidate.region.as_str()));
    let legs = ways.filter_map(|candidate| candidate.way.as_ref()).flat_map(|way| &way.path);
    legs.filter_map(|leg| Some((region(leg.from.as_str())?, region(leg.to.as_str())?))).collect()
}
