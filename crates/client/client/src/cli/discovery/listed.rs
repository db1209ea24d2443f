//! Pings listed nodes by name, so that `--strict` and `--job` miss those that no gateway knows.

use std::collections::BTreeSet;

use antiphon_wire::{Filter, Identity};

use super::Found;
use crate::cli::CommandError;
use crate::cli::answering::alive;
use crate::cli::judgement::Purpose;
use crate::cli::session::Session;
use crate::connection::client::{Client, ExchangeError};
use crate::gateways::Thoroughness;

/// The nodes of a list, before a broadcast asks which of them match a filter.
pub(super) struct RollCall {
    listed: Vec<Identity>,
    /// Those that have answered. One that connects only after the broadcast may match.
    present: Vec<Identity>,
}

impl RollCall {
    /// Pings the listed nodes, if the command has `--strict` or `--job`.
    pub(super) async fn begin(
        listed: &[Identity],
        purpose: Purpose<'_>,
        client: &mut Client,
    ) -> Result<Option<Self>, ExchangeError> {
        if client.thoroughness() != Thoroughness::Strict {
            return Ok(None);
        }
        let present = alive(listed, purpose, client).await?;
        Ok(Some(Self { listed: listed.to_vec(), present }))
    }

    /// Misses each listed node that the broadcast has not found, unless it certainly does not match.
    pub(super) async fn end(
        self,
        found: &mut Found,
        filter: &Filter,
        purpose: Purpose<'_>,
        client: &mut Client,
    ) -> Result<(), ExchangeError> {
        found.note_unmatched(&self.present, purpose, client).await?;
        let matching: BTreeSet<_> = found.nodes.iter().collect();
        let others = self.listed.iter().filter(|node| !matching.contains(node));
        let silent = others.map(Identity::as_str).filter(|it| !found.reach.unmatched.contains(*it));
        let missed = &mut found.reach.shortfall.missed;
        missed.add_listed(silent);
        missed.retain_identities(&filter.identity);
        Ok(())
    }
}

impl Found {
    /// Pings the nodes if they were only named, and misses those that do not answer. This is for a strict
    /// command that sends them nothing else.
    pub(in crate::cli) async fn miss_silent(
        &mut self,
        purpose: Purpose<'_>,
        session: &mut Session<'_>,
    ) -> Result<(), CommandError> {
        if self.have_answered || !session.client.is_strict {
            return Ok(());
        }
        let present = BTreeSet::from_iter(alive(&self.nodes, purpose, session.client).await?);
        if session.client.stop.is_cancelled() {
            return Err(CommandError::Interrupted);
        }
        let silent: Vec<_> = self.nodes.extract_if(.., |node| !present.contains(node)).collect();
        self.reach.shortfall.is_strict = true;
        self.reach.shortfall.missed.add_listed(silent.iter().map(Identity::as_str));
        self.explain_silence(silent.iter().map(Identity::as_str).collect(), purpose, session).await;
        Ok(())
    }
}
