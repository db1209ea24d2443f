//! Reports the regions that a command did not reach, and decides whether the user accepts that.

mod coverage;
mod excluded;
mod fallback;
mod shortfall;

use std::collections::BTreeSet;
use std::time::Duration;

use antiphon_reach::{ALL_REGIONS, allows};
use antiphon_wire::reach::Intent;
use antiphon_wire::{Collective, Filter, Identity};

use super::{CommandError, Verdict};
use crate::client::Client;
use crate::console::Console;
use crate::error::one_line;
use crate::fabric::{Missing, away_line};
use crate::job::Coverage;
use crate::missed::{Missed, Shortfall};
use crate::reach::{Audience, Finding, Judgement, about_last_request};
use crate::text::clean_line;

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

/// The regions that a command did not reach.
#[derive(Debug, Default)]
pub(super) struct Reach {
    pub(super) missing: Missing,
    pub(super) shortfall: Shortfall,
    /// The nodes that are alive, but do not match or are behind an export rule.
    pub(super) unmeant: BTreeSet<String>,
    /// The regions from which an export rule keeps the command; `None` until the gateways are asked.
    pub(super) excluded: Option<BTreeSet<String>>,
    /// The part of the fleet that the search has seen, whatever its filter.
    pub(super) coverage: Coverage,
    allowed: Vec<String>,
    /// True if sites that are away count as missing, because a node that the user named may be in one.
    pub(super) needs_away: bool,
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
        client: &mut Client,
        console: &mut Console,
    ) -> Self {
        let mut reach = Self::default();
        reach.shortfall.is_strict = client.is_strict;
        if matches!(finding, Finding::Unneeded) {
            return reach;
        }
        let judgement = judgement_of(finding, purpose, answered, client).await;
        // Gateways report no region if they only observe the collective, or do not export it.
        let lacks_own_region = judgement.local_regions().is_empty()
            && answered.iter().any(|node| client.region(node).is_none());
        reach.shortfall.is_unchecked = judgement.open_regions().is_empty() || lacks_own_region;
        reach.shortfall.missed = Missed::of(&judgement);
        reach.coverage = coverage::of(&judgement, &reach.shortfall.missed);
        reach.unmeant = judgement.unmatched().clone();
        reach.excluded = Some(judgement.excluded_regions());
        reach.add(judgement, client, console);
        reach
    }

    /// Removes the missed nodes whose names show that a search was not meant for them. `listed`
    /// contains the only nodes that count, if a list names them.
    pub(super) fn narrow(&mut self, filter: &Filter, listed: Option<&[Identity]>) {
        let Shortfall { missed, is_for_all, .. } = &mut self.shortfall;
        *is_for_all = listed.is_none() && Filter { agent: Vec::new(), ..filter.clone() }.is_empty();
        missed.retain_identities(&filter.identity);
        if let Some(listed) = listed {
            let listed: BTreeSet<_> = listed.iter().map(Identity::as_str).collect();
            missed.retain(|name| listed.contains(name));
        }
    }

    /// Adds the missing regions of a finding, and prints a warning for each.
    pub(super) async fn add_finding(
        &mut self,
        finding: Finding,
        purpose: Purpose<'_>,
        client: &mut Client,
        console: &mut Console,
    ) {
        self.add(judgement_of(finding, purpose, &[], client).await, client, console);
    }

    /// Adds the regions that did not get the client's last request, and prints a warning for each.
    pub(super) async fn examine_last_request(
        &mut self,
        audience: Audience,
        purpose: Purpose<'_>,
        client: &mut Client,
        console: &mut Console,
    ) {
        let intent = purpose.intent(client);
        match about_last_request(client, intent, audience).await {
            // The routes have not become better evidence since the search.
            Ok(Finding::Unanswered(_)) if self.is_predicted => {}
            Ok(finding) => self.add_finding(finding, purpose, client, console).await,
            // Nodes may have acted, so the command must still print their replies.
            Err(error) => {
                let mut judgement = Judgement::default();
                judgement.add_unknown(&one_line(&error));
                self.add(judgement, client, console);
            }
        }
    }

    /// Adds a judgement, and prints what is new in it.
    fn add(&mut self, judgement: Judgement, client: &mut Client, console: &mut Console) {
        let known_regions = judgement.known_regions();
        let own_region = judgement.own_region().map(str::to_owned);
        client.has_asked_gateways = true;
        client.gateway_region = client.gateway_region.take().or(own_region);
        if self.allowed.is_empty() && !known_regions.is_empty() {
            for pattern in &client.allow_missing_regions {
                if !known_regions.iter().any(|region| allows(pattern, region)) {
                    console.warn(&format!(
                        "allow_missing_regions: {pattern:?} matches no region; correct or remove it"
                    ));
                }
            }
        }
        self.allowed.clone_from(&client.allow_missing_regions);
        self.is_predicted = judgement.is_predicted();
        for note in judgement.notes().into_iter().filter(|note| client.notes.insert(note.clone())) {
            console.say(&format!("note: {}", clean_line(&note)));
        }
        let before = self.missing.clone();
        self.missing.add(judgement.missing());
        self.shortfall.lacks_region = self.missing != Missing::default();
        self.shortfall.regions_to_allow = self.is_partial().then(|| self.option_to_accept());
        let away = self.missing.away.iter().filter(|site| !before.away.contains(site));
        if let Some(line) = away_line(away.map(|site| &site.region)) {
            console.say(&line);
        }
        for region in self.missing.regions.iter().skip(before.regions.len()) {
            console.warn(&region.sentence());
        }
        for source in self.missing.sources.iter().skip(before.sources.len()) {
            console.warn(source);
        }
    }

    /// Returns true if the user accepts that this region is missing.
    pub(super) fn allows(&self, region: &str) -> bool {
        self.allowed.iter().any(|name| allows(name, region))
    }

    /// Returns true if something is missing that the user does not accept.
    pub(super) fn is_partial(&self) -> bool {
        let away = self.missing.away.iter().filter(|_| self.needs_away);
        self.missing.regions.iter().chain(away).any(|missing| !self.allows(&missing.region))
            || !(self.missing.sources.is_empty()
                || self.allowed.iter().any(|name| name == ALL_REGIONS))
    }

    /// Returns true if a later search may find further nodes, even if the user accepts their absence.
    pub(super) fn has_gap(&self) -> bool {
        self.missing != Missing::default() || self.shortfall.must_report()
    }

    /// Returns the value of the option that accepts what is missing.
    pub(super) fn option_to_accept(&self) -> String {
        if self.missing.sources.is_empty() {
            self.missing.region_names(",")
        } else {
            ALL_REGIONS.into()
        }
    }

    /// Returns the verdict of a command. "No node answered" is a partial result too, because nodes
    /// of a missing region may have answered.
    pub(super) fn verdict(&self, verdict: Verdict) -> Verdict {
        match verdict {
            Verdict::Good | Verdict::Nobody if self.is_partial() => Verdict::Partial,
            Verdict::Good | Verdict::Partial | Verdict::Nobody | Verdict::Usage => verdict,
        }
    }

    /// Returns the error of a command that found nothing, with the [verdict](Self::verdict) of a
    /// partial result if it is one.
    pub(super) fn empty_result(&self, error: CommandError) -> CommandError {
        if self.is_partial() { CommandError::Incomplete(Box::new(error)) } else { error }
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
