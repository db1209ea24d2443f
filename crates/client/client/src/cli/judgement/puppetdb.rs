//! Checks that the nodes from PuppetDB come from all regions.
//!
//! A site may have one PuppetDB in each data centre, and a client that knows only its own. The result then looks
//! like the whole fleet. It does not show the regions of its nodes, so the client sends a discovery, and ends that
//! as soon as a node of the result has replied from each region.

use std::collections::BTreeSet;

use antiphon_output::quoted;
use antiphon_reach::MissingRegion;
use antiphon_wire::{Filter, Identity};

use super::{Purpose, Reach};
use crate::cli::console::Console;
use crate::cli::session::Session;
use crate::connection::client::ExchangeError;
use crate::discovery::{Continue, Pong};
use crate::environment::fabric::Missing;
use crate::gateways::{
    Finding, Judgement, Search, SearchEvent, Thoroughness, about_routes, search,
};
use crate::job::{Coverage, Gap};

/// The reason for a region that has connected nodes, of which none is in the result.
const NOT_IN_PUPPETDB: &str = "PuppetDB has none of its nodes";

/// A region, as replies name it. It is `None` for local regions, whose replies pass no gateway.
type ReplyRegion = Option<String>;

impl Reach {
    /// Adds the regions that have nodes for a filter, but none among those that PuppetDB has `found` for it.
    pub(in crate::cli) async fn check_puppetdb(
        &mut self,
        found: &[Identity],
        (filter, purpose): (&Filter, Purpose<'_>),
        session: &mut Session<'_>,
    ) -> Result<(), ExchangeError> {
        let intent = purpose.intent(session.client);
        let routes =
            match about_routes(session.client, intent.clone(), purpose.collective, &mut drop)
                .await?
            {
                Finding::Judged(routes) => routes,
                unanswered @ Finding::Unanswered(_) if session.client.expects_gateways() => {
                    self.add_finding(unanswered, purpose, session).await;
                    self.coverage = Coverage::Unknown;
                    return Ok(());
                }
                Finding::Unanswered(_) | Finding::Unneeded => return Ok(()),
            };
        let (open, local) = (routes.open_regions(), routes.local_regions());
        if open.is_subset(&local) && !routes.has_obstacle() {
            return Ok(());
        }
        let in_replies =
            |region: &String| if local.contains(region) { None } else { Some(region.clone()) };

        let found: BTreeSet<_> = found.iter().map(Identity::as_str).collect();
        let mut unproven: BTreeSet<ReplyRegion> = open.iter().map(in_replies).collect();
        let mut answering = BTreeSet::new();
        let mut heard = |event| {
            if let SearchEvent::Pong(Pong::Answer { sender, region, .. }) = event {
                if found.contains(sender.as_str()) {
                    unproven.remove(&region);
                } else if unproven.contains(&region) {
                    answering.insert(region);
                }
            }
            // Only the search's own verdict describes a region that cannot be reached.
            if unproven.is_empty() && !routes.has_obstacle() { Continue::No } else { Continue::Yes }
        };
        let question = Search {
            collective: purpose.collective,
            filter,
            listed: None,
            intent,
            timeout: purpose.timeout,
            window: false,
            thoroughness: Thoroughness::Numbers,
        };
        let finding = search(session.client, &question, &mut heard).await?.finding;

        let mut missing = Missing::default();
        if let Finding::Judged(judgement) = finding {
            missing = judgement.missing();
            // A policy may deny discoveries, and still allow the action.
            let denying = judgement.denying_regions();
            missing.regions.retain(|MissingRegion { region, .. }| {
                !denying.contains(region)
                    && (!open.contains(region) || unproven.contains(&in_replies(region)))
            });
        }
        let is_lacking = |region: &&String| {
            let region = in_replies(region);
            unproven.contains(&region) && answering.contains(&region)
        };
        let lacking: Vec<_> = open.iter().filter(is_lacking).map(String::as_str).collect();
        missing.regions.retain(|lost| !lacking.contains(&lost.region.as_str()));
        missing
            .regions
            .extend(lacking.iter().map(|region| MissingRegion::new(region, NOT_IN_PUPPETDB)));

        self.coverage = coverage(&routes, &missing);
        self.add(*routes, session);
        self.add_missing(missing, session);
        if let Some(region) = lacking.iter().find(|region| !self.shortfall.allows(region)) {
            let covered: Vec<_> =
                open.iter().map(String::as_str).filter(|it| !lacking.contains(it)).collect();
            advise(region, &covered, session.console);
        }
        Ok(())
    }
}

/// Returns the part of the fleet that the result covers.
fn coverage(routes: &Judgement, missing: &Missing) -> Coverage {
    if !missing.sources.is_empty() {
        return Coverage::Unknown;
    }
    if *missing == Missing::default() {
        return Coverage::Whole;
    }
    let searched = routes.open_regions().into_iter().chain(routes.excluded_regions());
    let unreached = missing.regions.iter().chain(&missing.away);
    let gaps = searched
        .map(|region| (region, None))
        .chain(unreached.map(|lost| (lost.region.clone(), Some(Gap::Unreached))));
    // A node without a known region may be offline anywhere, so it must not be taken for a local one.
    Coverage::Regions { gaps: gaps.collect(), local: BTreeSet::new(), is_guess: false }
}

fn advise(lacking: &str, covered: &[&str], console: &mut Console) {
    console.say(&format!(
        "  To include {lacking}, name each region's PuppetDB in client.conf, as in plugin.antiphon.puppetdb.{lacking} = https://HOST:8081, or use --dm broadcast."
    ));
    if !covered.is_empty() {
        console.say(&format!(
            "  To leave it out on purpose, add --federations {}, or --allow-missing-regions {}.",
            quoted(&covered.join(",")),
            quoted(lacking)
        ));
    }
}
