//! The return address. A request carries it to the nodes, and their replies bring it back, so that
//! no gateway has to remember it.
//!
//! It is stored in the `federation` header, as a valid subject without subscribers:
//! `antiphon.return.<region>.<gateway>.<kind>.<tag>.<reply subject of the client>`. The tag is
//! reserved for a message authentication code of the region. It is always `0`, and receivers ignore
//! it.

use antiphon_wire::legal_publish_subject;

use crate::model::id::{GatewayId, RegionId};

const PREFIX: &str = "antiphon.return.";
const NO_TAG: &str = "0";

/// The destination of a reply.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct ReturnAddress {
    /// The region of the client.
    pub(crate) region: RegionId,
    /// The gateway that took the request from the broker. It is nearest to the client's connection.
    pub(crate) gateway: GatewayId,
    /// The kind of client.
    pub(crate) client: ClientKind,
    /// The client's own reply subject.
    pub(crate) reply_to: String,
}

/// The kind of a client, which decides how its reply looks.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ClientKind {
    /// An ordinary client, as in its own region.
    Plain,
    /// A client of Choria's Federation Broker. Its replies have one more `seen-by` entry.
    Federated,
}

/// The content of a `federation` reply subject.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Unpacked {
    /// A return address of this fabric.
    Ours(ReturnAddress),
    /// A subject with our prefix but invalid content.
    Invalid,
    /// A subject of another system: Choria's own broker may share the reply subject with us.
    Foreign,
}

impl ReturnAddress {
    /// Returns the subject that contains the address.
    pub(crate) fn pack(&self) -> String {
        let kind = match self.client {
            ClientKind::Plain => "c",
            ClientKind::Federated => "f",
        };
        let Self { region, gateway, reply_to, .. } = self;
        format!("{PREFIX}{region}.{gateway}.{kind}.{NO_TAG}.{reply_to}")
    }

    /// Parses the subject that a node returned.
    pub(crate) fn unpack(subject: &str) -> Unpacked {
        let Some(rest) = subject.strip_prefix(PREFIX) else { return Unpacked::Foreign };
        parse(rest).map_or(Unpacked::Invalid, Unpacked::Ours)
    }
}

fn parse(rest: &str) -> Option<ReturnAddress> {
    let mut parts = rest.splitn(5, '.');
    let region = parts.next()?.parse().ok()?;
    let gateway = parts.next()?.parse().ok()?;
    let client = match parts.next()? {
        "c" => ClientKind::Plain,
        "f" => ClientKind::Federated,
        _ => return None,
    };
    let _tag = parts.next()?;
    let reply_to = parts.next()?;
    legal_publish_subject(reply_to).ok()?;
    Some(ReturnAddress { region, gateway, client, reply_to: reply_to.to_owned() })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn address(reply_to: &str) -> ReturnAddress {
        ReturnAddress {
            region: "eu".parse().unwrap(),
            gateway: "eu-1".parse().unwrap(),
            client: ClientKind::Federated,
            reply_to: reply_to.to_owned(),
        }
    }

    #[test]
    fn a_packed_return_address_can_be_unpacked() {
        let address = address("mcollective.reply.0123.abc");
        assert_eq!(ReturnAddress::unpack(&address.pack()), Unpacked::Ours(address));
    }

    #[test]
    fn an_address_of_choria_federation_is_foreign() {
        assert_eq!(ReturnAddress::unpack("mcollective.reply.0123.abc"), Unpacked::Foreign);
    }

    #[test]
    fn a_malformed_address_is_invalid_and_not_foreign() {
        for forged in [
            "antiphon.return.",
            "antiphon.return.eu.eu-1.c.0",
            "antiphon.return.eu.eu-1.x.0.a.b",
            "antiphon.return.e u.eu-1.c.0.a.b",
            "antiphon.return.eu.eu-1.c.0.a.>",
            "antiphon.return.eu.eu-1.c.0.a..b",
            "antiphon.return.eu.eu-1.c.0.a b",
            "antiphon.return.eu.eu-1.c.0.a\u{1}b",
        ] {
            assert_eq!(ReturnAddress::unpack(forged), Unpacked::Invalid, "{forged:?}");
        }
    }
}
