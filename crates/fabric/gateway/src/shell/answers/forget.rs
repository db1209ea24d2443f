//! An operator's requests to stop expecting a region, a gateway or nodes.

use std::{collections::BTreeSet, time::Duration};

use antiphon_admin::{ForgetGatewayQuery, ForgetQuery, ForgetScope, ForgottenNodes};
use antiphon_core::Event;
use antiphon_node_list::NodeList;

use super::shares::Asker;
use crate::shell::Shell;

/// The result of a request to forget a region or nodes.
pub(super) struct Forgotten {
    /// The event for the core, unless the summary of the list shows the change.
    pub(super) event: Option<Event>,
    pub(super) nodes: Option<ForgottenNodes>,
}

impl Shell {
    /// Forgets a region or some of its nodes, if the asker may request that.
    pub(super) fn forget(
        &mut self,
        asker: &Asker,
        query: &ForgetQuery,
    ) -> Result<Forgotten, String> {
        if *asker != Asker::OwnRegion {
            return Err("only a gateway of its region may request this".to_owned());
        }
        let ForgetQuery { region, scope, .. } = query;
        if *scope != ForgetScope::Region && *region != self.config.region {
            return Err("only the gateways of that region can forget its nodes".to_owned());
        }
        let forgotten = match scope {
            ForgetScope::Region => {
                self.core.may_forget(region)?;
                tracing::info!(%region, "region forgotten");
                Forgotten { event: Some(Event::Forget { region: region.clone() }), nodes: None }
            }
            ForgetScope::AbsentNodes => {
                Forgotten { event: Some(Event::ForgetNodes), nodes: Some(self.dismiss_absent()) }
            }
            // `Event::ForgetNodes` would also end a sudden loss of other nodes.
            ForgetScope::Nodes(names) => {
                Forgotten { event: None, nodes: Some(self.dismiss_named(names)?) }
            }
        };
        self.expected.due = Duration::ZERO;
        Ok(forgotten)
    }

    fn dismiss_absent(&self) -> ForgottenNodes {
        let names = self.nodes.change(NodeList::dismiss_absent);
        tracing::info!(dismissed = names.len(), "absent nodes forgotten");
        if names.is_empty() && self.nodes.counts().is_none() {
            return ForgottenNodes { dismissed: None, names };
        }
        ForgottenNodes::of(names)
    }

    fn dismiss_named(&self, names: &BTreeSet<String>) -> Result<ForgottenNodes, String> {
        if self.nodes.summary().is_none() {
            return Err("the gateway has no list of nodes: see [broker] monitors".to_owned());
        }
        let dismissed = self.nodes.change(|list, now| list.dismiss_named(names, now));
        let dismissed = dismissed.map_err(|error| error.to_string())?;
        tracing::info!(nodes = ?dismissed, "nodes forgotten");
        Ok(ForgottenNodes::of(dismissed))
    }

    /// Returns the event that forgets a gateway, if the asker may request that.
    pub(super) fn forget_gateway(
        &self,
        asker: &Asker,
        query: &ForgetGatewayQuery,
    ) -> Result<Event, &'static str> {
        let ForgetGatewayQuery { gateway, region, .. } = query.clone();
        // A region can remove its own gateways anyway, with a drain.
        if *asker != Asker::OwnRegion && *asker != Asker::Other(Some(region.clone())) {
            return Err("another region may request this only for its own gateways");
        }
        self.core.may_forget_gateway(&gateway, &region)?;
        tracing::info!(%gateway, %region, "gateway forgotten");
        Ok(Event::ForgetGateway { gateway, region })
    }
}
