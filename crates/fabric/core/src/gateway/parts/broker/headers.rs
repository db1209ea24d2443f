//! The headers with which messages of other regions are published here.

use antiphon_wire::{Collective, Federation, Transport};
use bytes::Bytes;

use super::{Broker, subscriptions::reply_subject};
use crate::{
    Creator, DropReason, RequestBody,
    gateway::parts::view::FabricView,
    model::return_address::{ClientKind, ReturnAddress},
};

impl Broker {
    /// Returns the request with our region's reply subject and the return address in its headers.
    pub(crate) fn edit_request(
        &self,
        creator: &Creator,
        request: &RequestBody,
        transport: &Transport,
        view: FabricView<'_>,
    ) -> Result<Bytes, DropReason> {
        let collective = Collective::try_from(request.collective.as_str())
            .map_err(|_| DropReason::TokenInvalid)?;
        let client = match request.federated {
            Some(_) => ClientKind::Federated,
            None => ClientKind::Plain,
        };
        let address = ReturnAddress {
            region: creator.region.clone(),
            gateway: creator.gateway.clone(),
            client,
            reply_to: request.reply_to.clone(),
        };
        let federation = Federation {
            request: request.request.to_string(),
            reply_to: address.pack(),
            targets: Vec::new(),
        };
        let reply_to = reply_subject(view.config, &collective);
        let edit = transport.edit().reply_to(Some(&reply_to)).federation(Some(&federation));
        let edit = match &request.federated {
            Some(url) => edit.append_seen_by([url, view.me.gateway.as_str(), self.url()]),
            None => edit,
        };
        Ok(edit.finish())
    }

    /// Returns a reply in the form that its client expects. A client of Choria Federation also gets
    /// the brokers that carried the reply, in `seen-by`.
    pub(crate) fn edit_reply(
        &self,
        transport: Transport,
        federated: Option<&str>,
        view: FabricView<'_>,
    ) -> Bytes {
        match federated {
            Some(url) => transport
                .edit()
                .append_seen_by([url, view.me.gateway.as_str(), self.url()])
                .finish(),
            None => transport.into_payload(),
        }
    }
}
