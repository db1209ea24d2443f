//! Runs a command's discovery: asks its source, the nodes, or both.

use std::collections::BTreeSet;

use antiphon_wire::{Filter, Identity};
use tokio::time::Instant;

use super::listed::RollCall;
use super::{DiscoveryArgs, DiscoveryMethod, Found, JobRun};
use crate::cli::CommandError;
use crate::cli::job::Revisit;
use crate::cli::judgement::Reach;
use crate::cli::session::Session;
use crate::connection::client::is_empty;
use crate::connection::recipients::only_for;
use crate::discovery::{Continue, Discovered, DiscoveryError, Method, Source, Wanted, discover};
use crate::gateways::{Search, SearchEvent, Thoroughness, search};
use crate::job::Coverage;
use crate::request::filter::{has_only_names_and_agents, literal_identities, named_by};

impl DiscoveryArgs {
    /// Finds the nodes with a method from [`Self::choose_method`].
    pub(in crate::cli) async fn follow(
        &self,
        mut method: DiscoveryMethod,
        wanted: &Wanted,
        session: &mut Session<'_>,
    ) -> Result<Found, CommandError> {
        let purpose = self.purpose(session.client, wanted);
        let job_run = method.job_run;
        let has_list = matches!(method.source, Some(Source::List { .. }));
        let has_users_order = has_list
            || (matches!(method.source, None | Some(Source::PuppetDb { query: None, .. }))
                && literal_identities(&wanted.filter, &wanted.agent).is_some());
        let mut found;
        match std::mem::take(&mut method.revisit) {
            Revisit::Fleet { returned } => {
                found = Box::pin(self.find_all(method, wanted, session)).await?;
                found.note_unmatched(&returned, purpose, session.client).await?;
            }
            Revisit::Nodes { returned, obstacles } => {
                found = Box::pin(self.find_among(&returned, wanted, session)).await?;
                if has_list && let Some(mut listed) = method.named(wanted, session.console).await? {
                    let returned = BTreeSet::from_iter(std::mem::take(&mut found.nodes));
                    listed.nodes.retain(|node| returned.contains(node));
                    found.nodes = listed.nodes;
                }
                found.method = method.name;
                found.reach.add_finding(obstacles, purpose, session).await;
            }
        }
        found.has_users_order = has_users_order;
        match job_run {
            JobRun::None => found.reach.note_local(&wanted.collective, session),
            JobRun::First => found.reach.note_unasked(&wanted.collective, session),
            JobRun::Later => {}
        }
        found.reach.leave_out_excluded(&mut found.nodes, purpose, session).await?;
        // After an interrupt during discovery, the nodes must not be asked.
        if session.client.stop.is_cancelled() {
            return Err(CommandError::Interrupted);
        }
        Ok(found)
    }

    async fn find_all(
        &self,
        method: DiscoveryMethod,
        wanted: &Wanted,
        session: &mut Session<'_>,
    ) -> Result<Found, CommandError> {
        let start = Instant::now();
        let Wanted { collective, filter, agent, .. } = wanted;
        // A list or a query names the nodes on purpose.
        if method.source.as_ref().is_some_and(|source| !source.ignores_filter()) {
            session.client.check_filter(filter)?;
        }
        let mut named = method.named(wanted, session.console).await?;
        let is_broadcast = method.broadcasts(wanted);
        let purpose = self.purpose(session.client, wanted);
        let by_filter = named_by(filter);
        let listed = named.as_ref().map(|named| &named.nodes).or(by_filter.as_ref());
        let roll_call = match listed.filter(|_| is_broadcast) {
            Some(listed) => RollCall::begin(listed, purpose, session.client).await?,
            None => None,
        };
        let mut reach = Reach::default();
        if method.asks_nodes(wanted) {
            let answered;
            if is_broadcast {
                let listed = named.as_ref().map(|named| named.nodes.as_slice());
                (answered, reach) = self.broadcast(listed, wanted, session).await?;
            } else {
                // The filter names the nodes, so this sends nothing.
                let timeout = session.client.config.discovery_timeout;
                let broadcast = Method::Broadcast { timeout, window: false };
                answered = discover(session.client, &broadcast, collective, filter, agent).await?;
            }
            match &mut named {
                Some(named) => named.narrow(&answered),
                None => named = Some(answered),
            }
        }
        let discovered = named.unwrap_or_default();
        let is_whole_database =
            matches!(method.source, Some(Source::PuppetDb { query: None, .. })) && is_empty(filter);
        let is_strict = session.client.thoroughness() == Thoroughness::Strict;
        if is_whole_database && (wanted.is_change || is_strict) {
            Box::pin(reach.check_puppetdb(&discovered.nodes, (filter, purpose), session)).await?;
        }
        if roll_call.is_some() {
            reach.rely_on_names();
        }
        if !discovered.missing.is_empty() {
            reach.coverage = Coverage::Unknown;
        }
        let copies = method.source.is_none().then(|| discovered.copies.clone());
        let is_listed = method.source.is_some() && !is_broadcast;
        let allowed = &session.client.allow_missing_regions;
        let mut found = method.found(discovered, reach, allowed, start, session.console);
        if let Some(roll_call) = roll_call {
            roll_call.end(&mut found, filter, purpose, session.client).await?;
        }
        if copies.as_ref().is_some_and(|copies| !copies.is_empty()) {
            session
                .console
                .warn("if two machines have the same name, both run every request for that name; rename one of them");
        }
        let duplicates = copies.filter(|_| selects_by_name_only(wanted));
        Ok(Found { duplicates, have_answered: is_broadcast, is_listed, ..found })
    }

    /// Finds those of a few nodes that match. Sends nothing if there are none.
    async fn find_among(
        &self,
        nodes: &[Identity],
        wanted: &Wanted,
        session: &mut Session<'_>,
    ) -> Result<Found, CommandError> {
        let start = Instant::now();
        let mut found = Found { have_answered: true, ..Found::default() };
        if !nodes.is_empty() {
            let wanted = Wanted { filter: only_for(nodes, &wanted.filter), ..wanted.clone() };
            let (answered, mut reach) = self.broadcast(Some(nodes), &wanted, session).await?;
            super::print_warnings(&answered, session.console);
            // A further node that has just returned was not asked whether it matches.
            reach.unmatched.retain(|name| nodes.iter().any(|node| node.as_str() == name));
            found.nodes = answered.nodes.into_iter().filter(|node| nodes.contains(node)).collect();
            found.reach = reach;
            // A node that has returned without the agent answers neither ping of the search.
            found
                .note_unmatched(nodes, self.purpose(session.client, &wanted), session.client)
                .await?;
        }
        found.reach.coverage = Coverage::Unknown;
        found.reach.reached.clear();
        found.duration = start.elapsed();
        Ok(found)
    }

    /// Sends the filter to all nodes. `listed` contains the only ones that count, if a list names them.
    async fn broadcast(
        &self,
        listed: Option<&[Identity]>,
        wanted: &Wanted,
        session: &mut Session<'_>,
    ) -> Result<(Discovered, Reach), DiscoveryError> {
        let purpose = self.purpose(session.client, wanted);
        // A region names its missed nodes only after one of its nodes has replied, and a pattern may match none.
        let has_patterns =
            !wanted.filter.identity.is_empty() && has_only_names_and_agents(&wanted.filter);
        let thoroughness = if wanted.is_change && has_patterns {
            Thoroughness::Strict
        } else {
            session.client.thoroughness()
        };
        let question = Search {
            collective: &wanted.collective,
            filter: &wanted.filter,
            listed,
            intent: purpose.intent(session.client),
            timeout: purpose.timeout,
            window: self.discovery_window || session.client.config.discovery_window,
            thoroughness,
        };
        let mut answered = Discovered::default();
        let mut add = |event| {
            match event {
                SearchEvent::Pong(pong) => answered.add_pong(pong),
                SearchEvent::Notice(notice) => session.console.say(&notice),
            }
            Continue::Yes
        };
        let finding = search(session.client, &question, &mut add).await?.finding;
        let heard: Vec<_> = answered.nodes.iter().map(Identity::as_str).collect();
        let mut reach = Reach::of_search(finding, purpose, &heard, session).await;
        reach.narrow(&wanted.filter, listed);
        Ok((answered, reach))
    }
}

/// Returns true if a broadcast is needed, and machines with one name either all answer it or none.
fn selects_by_name_only(Wanted { filter, agent, .. }: &Wanted) -> bool {
    let Filter { fact, class, agent: agents, identity: _, compound } = filter;
    let is_plain = fact.is_empty() && class.is_empty() && compound.is_empty();
    is_plain
        && agents.iter().all(|wanted| wanted == agent)
        && literal_identities(filter, agent).is_none()
}
