//! Turns the gateways' judgement into the gaps of a command, and warns of each missing region.

mod coverage;
mod excluded;
mod fallback;
mod puppetdb;
mod unasked;

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use antiphon_reach::allows;
use antiphon_wire::reach::{Intent, Unasked};
use antiphon_wire::{Collective, Filter, Identity};

use crate::cli::session::Session;
use crate::connection::client::Client;
use crate::environment::fabric::{Missing, away_line};
use crate::gateways::{Audience, Finding, Judgement, about_last_request};
use crate::job::{Coverage, Gap};
use crate::shortfall::missed::Missed;
use crate::shortfall::{MissedChange, Shortfall};
use crate::text::error_line::one_line;
use crate::text::some_nodes;

/// The maximum number of sites to name in a warning.
const SITES_NAMED: usize = 20;

/// The request whose way to other regions is examined.
#[derive(Clone, Copy, Debug)]
pub(super) struct Purpose<'a> {
    pub(super) collective: &'a Collective,
    /// The agent and its action. `None` for a discovery ping.
    pub(super) action: Option<(&'a str, &'a str)>,
    pub(super) timeout: Duration,
}

impl Purpose<'_> {
    pub(super) fn intent(&self, client: &Client) -> Intent {
        let (agent, action) = self.action.unzip();
        Intent {
            caller: client.signer().caller().to_string(),
            agent: agent.unwrap_or("discovery").to_owned(),
            action: action.map(str::to_owned),
        }
    }
}

/// The result of a command's questions to the gateways.
#[derive(Debug, Default)]
pub(super) struct Reach {
    pub(super) shortfall: Shortfall,
    /// The nodes that are alive, and do not match the filter.
    pub(super) unmatched: BTreeSet<String>,
    /// The nodes that have answered from behind an export rule.
    pub(super) unexported: BTreeSet<String>,
    /// The regions from which an export rule keeps the command; `None` until the gateways are asked.
    pub(super) excluded: Option<BTreeSet<String>>,
    /// The part of the fleet that the search has seen, whatever its filter.
    pub(super) coverage: Coverage,
    /// The regions that have got the search, according to the gateways.
    pub(super) reached: BTreeSet<String>,
    /// The known regions to which the gateways have not sent the search, each with the reason.
    pub(super) unasked: BTreeMap<String, Unasked>,
    /// True if the search has conditions that only a node can check, so that a missed one may not match.
    pub(super) has_conditions: bool,
    /// True if the regions' lists show which nodes match: the filter has only names, patterns and one agent.
    is_judged_by_lists: bool,
    /// The regions whose gateways only observe.
    observed: BTreeSet<String>,
    /// True if routes had to count instead of receipts.
    pub(super) is_predicted: bool,
}

impl Reach {
    /// Returns the result of a search, and prints a warning for each missing region. `answered`
    /// contains the nodes that answered.
    pub(super) async fn of_search(
        finding: Finding,
        purpose: Purpose<'_>,
        answered: &[&str],
        session: &mut Session<'_>,
    ) -> Self {
        let mut reach = Self::default();
        reach.shortfall.is_strict = session.client.is_strict;
        if matches!(finding, Finding::Unneeded) {
            return reach;
        }
        let judgement = judgement_of(finding, purpose, answered, session.client).await;
        // Gateways report no region if they do not export the collective. Those up to 0.7.0 also report
        // none if they only observe it.
        let lacks_own_region = judgement.local_regions().is_empty()
            && answered.iter().any(|node| session.client.region(node).is_none());
        reach.shortfall.is_unchecked = judgement.open_regions().is_empty() || lacks_own_region;
        reach.shortfall.missed = Missed::of(&judgement);
        // A gateway that only observes must not change the output of scripts, or make cron send mail.
        // A table of groups stands for the whole fleet, so it shows these nodes even in a pipe.
        let shows_missed = session.console.progress || session.prints_table;
        reach.observed = judgement.informative_regions();
        for region in &reach.observed {
            reach.shortfall.missed.unlisted_regions.remove(region);
            if !shows_missed {
                reach.shortfall.missed.nodes.remove(region);
            }
        }
        reach.coverage = coverage::of(&judgement, &reach.shortfall);
        reach.reached = coverage::reached(&judgement);
        reach.unasked = judgement.unasked_regions();
        reach.unmatched = judgement.unmatched().clone();
        reach.excluded = Some(judgement.excluded_regions());
        reach.add(judgement, session);
        reach
    }

    /// Removes the missed nodes whose names show that a search was not meant for them. `listed`
    /// contains the only nodes that count, if a list names them.
    pub(super) fn narrow(&mut self, filter: &Filter, listed: Option<&[Identity]>) {
        self.has_conditions = crate::request::filter::has_conditions(filter);
        let Shortfall { missed, is_for_all, .. } = &mut self.shortfall;
        *is_for_all = listed.is_none() && Filter { agent: Vec::new(), ..filter.clone() }.is_empty();
        self.is_judged_by_lists = crate::request::filter::has_only_names_and_agents(filter)
            && !filter.agent.iter().any(|agent| agent.starts_with('/'));
        missed.retain_identities(&filter.identity);
        if let Some(listed) = listed {
            let listed: BTreeSet<_> = listed.iter().map(Identity::as_str).collect();
            missed.retain(|name| listed.contains(name));
        }
    }

    /// Notes that the command changes all nodes of this search, so that it must not pass over the offline
    /// ones. The job must have removed the excluded nodes before.
    pub(super) fn note_change(&mut self) {
        let shortfall = &mut self.shortfall;
        let counts = |region: &String| !shortfall.allows(region) && !self.observed.contains(region);
        let regions = shortfall.missed.nodes.iter().filter(|(region, _)| counts(region));
        let evidence = regions.map(|(_, nodes)| {
            // Numbers do not show whether a node matches a pattern.
            let has_match =
                nodes.names().next().is_some() || (shortfall.is_for_all && nodes.unnamed() > 0);
            if self.is_judged_by_lists && has_match {
                MissedChange::Certain
            } else if nodes.has_absent() {
                MissedChange::Possible
            } else {
                MissedChange::None
            }
        });
        let lacks_site = shortfall.is_for_all
            && shortfall.regions().away.iter().any(|site| counts(&site.region));
        shortfall.missed_change =
            if lacks_site { MissedChange::Certain } else { evidence.max().unwrap_or_default() };
    }

    /// Stops relying on the regions' lists of nodes, because the user has listed all that count.
    pub(super) fn rely_on_names(&mut self) {
        self.shortfall.is_unchecked = false;
        self.shortfall.missed.unlisted_regions.clear();
        self.shortfall.missed.retain_numbers(|_| false);
        let missing = self.shortfall.regions();
        match &mut self.coverage {
            Coverage::Regions { gaps, .. } => {
                gaps.values_mut().for_each(|gap| *gap = gap.filter(|gap| *gap == Gap::Unreached));
            }
            // Only the lack of lists has kept a strict search from counting.
            Coverage::Unknown if *missing == Missing::default() => self.coverage = Coverage::Whole,
            Coverage::Unknown | Coverage::Whole => {}
        }
    }

    /// Adds the missing regions of a finding, and prints a warning for each.
    pub(super) async fn add_finding(
        &mut self,
        finding: Finding,
        purpose: Purpose<'_>,
        session: &mut Session<'_>,
    ) {
        self.add(judgement_of(finding, purpose, &[], session.client).await, session);
    }

    /// Adds the regions that did not get the client's last request, and prints a warning for each.
    pub(super) async fn examine_last_request(
        &mut self,
        audience: Audience,
        purpose: Purpose<'_>,
        session: &mut Session<'_>,
    ) {
        let intent = purpose.intent(session.client);
        match about_last_request(session.client, intent, audience).await {
            // The routes have not become better evidence since the search.
            Ok(Finding::Unanswered(_)) if self.is_predicted => {}
            Ok(finding) => self.add_finding(finding, purpose, session).await,
            // Nodes may have acted, so the command must still print their replies.
            Err(error) => {
                let mut judgement = Judgement::default();
                judgement.add_unknown(&one_line(&error));
                self.add(judgement, session);
            }
        }
    }

    /// Adds a judgement, and prints what is new in it.
    fn add(&mut self, judgement: Judgement, session: &mut Session<'_>) {
        let known_regions = judgement.known_regions();
        let own_region = judgement.own_region().map(str::to_owned);
        session.client.has_asked_gateways = true;
        session.client.gateway_region = session.client.gateway_region.take().or(own_region);
        if self.shortfall.allowed.is_empty() && !known_regions.is_empty() {
            for pattern in &session.client.allow_missing_regions {
                if !known_regions.iter().any(|region| allows(pattern, region)) {
                    session.console.warn(&format!(
                        "allow_missing_regions: {pattern:?} matches no region; correct or remove it"
                    ));
                }
            }
        }
        self.shortfall.allowed.clone_from(&session.client.allow_missing_regions);
        self.shortfall.allowed.extend(session.dismissed_regions.iter().cloned());
        self.is_predicted = judgement.is_predicted();
        judgement.notes().iter().for_each(|note| session.note(note));
        self.add_missing(judgement.missing(), session);
    }

    /// Adds missing regions and sources, and prints those that are new.
    fn add_missing(&mut self, found: Missing, session: &mut Session<'_>) {
        let before = self.shortfall.regions().clone();
        let late = found.away.iter().filter(|site| site.may_still_run());
        let late = some_nodes(late.map(|site| site.region.as_str()), SITES_NAMED);
        self.shortfall.add_regions(found);
        let missing = self.shortfall.regions();
        let away = missing.away.iter().filter(|site| !before.away.contains(site));
        if let Some(line) = away_line(away.map(|site| &site.region)) {
            session.console.say(&line);
        }
        if !late.is_empty() {
            session.console.warn(&format!(
                "the request may still run in {late}, or may have run; check the nodes there before you repeat it"
            ));
        }
        for region in missing.regions.iter().skip(before.regions.len()) {
            session.console.warn(&region.sentence());
        }
        for source in missing.sources.iter().skip(before.sources.len()) {
            session.console.warn(source);
        }
    }
}

/// Returns the gateways' judgement and remembers that they answered, or else returns a prediction.
async fn judgement_of(
    finding: Finding,
    purpose: Purpose<'_>,
    answered: &[&str],
    client: &Client,
) -> Judgement {
    let is_answered = matches!(finding, Finding::Judged(_));
    let judgement = match finding {
        Finding::Unneeded => Judgement::default(),
        Finding::Unanswered(silence) => {
            fallback::predict(silence, purpose, answered, client).await.into()
        }
        Finding::Judged(judgement) => *judgement,
    };
    // A job may have a read-only home directory, so errors are ignored. `ask_gateways` is meant for it.
    if judgement.has_mute_gateway() {
        client.memory.forget().ok();
    } else if is_answered {
        client.memory.remember().ok();
    }
    judgement
}
