//! The messages by which gateways exchange orders.

use antiphon_core::{
    OFFERED_MAX, ORDER_ENTRIES_MAX, OrderEntry, OrderKey, OrdersMessage, SUPPLIERS_MAX, WANTED_MAX,
};
use bytes::Bytes;

use crate::{
    ControlIn, FieldError, Statement, StatementBody,
    field::{each, invalid, list, name, names, required},
    orders::stop,
    v1::{self, order_entry::Content, order_exchange::Body},
};

/// Limit on a signed order with its certificates, in bytes.
const SEALED_BYTES_MAX: usize = 64 << 10;

impl From<&OrdersMessage> for v1::OrderExchange {
    fn from(message: &OrdersMessage) -> Self {
        let body = match message {
            OrdersMessage::Summary(checksum) => {
                Body::Summary(v1::ListSummary { checksum: *checksum })
            }
            OrdersMessage::Offer { keys, is_whole } => Body::Offer(v1::OrderKeys {
                keys: keys.iter().map(|(key, checksum)| write_key(key, *checksum)).collect(),
                whole: *is_whole,
            }),
            OrdersMessage::Want(keys) => Body::Want(v1::OrderKeys {
                keys: keys.iter().map(|key| write_key(key, 0)).collect(),
                whole: false,
            }),
            OrdersMessage::Entries { key, entries } => Body::Entries(v1::OrderEntries {
                key: Some(write_key(key, 0)),
                entries: entries.iter().map(write_entry).collect(),
            }),
        };
        Self { body: Some(body) }
    }
}

impl TryFrom<v1::OrderExchange> for ControlIn {
    type Error = FieldError;

    fn try_from(message: v1::OrderExchange) -> Result<Self, FieldError> {
        let read_keys = |field, keys, limit| {
            let keys = list(field, keys, limit)?.into_iter().map(read_key);
            keys.filter_map(Result::transpose).collect::<Result<Vec<_>, FieldError>>()
        };
        let message = match message.body {
            None => return Ok(Self::Unknown),
            Some(Body::Summary(summary)) => OrdersMessage::Summary(summary.checksum),
            Some(Body::Offer(v1::OrderKeys { keys, whole })) => OrdersMessage::Offer {
                keys: read_keys("offer", keys, OFFERED_MAX)?,
                is_whole: whole,
            },
            Some(Body::Want(want)) => {
                let keys = read_keys("want", want.keys, WANTED_MAX)?.into_iter();
                OrdersMessage::Want(keys.map(|(key, _)| key).collect())
            }
            Some(Body::Entries(v1::OrderEntries { key, entries })) => {
                let Some((key, _)) = read_key(required("entries.key", key)?)? else {
                    return Ok(Self::Unknown);
                };
                let read = |entry| read_entry(&key, entry);
                let entries = each("entries.entries", entries, ORDER_ENTRIES_MAX, read)?;
                return Ok(Self::Orders { key, entries });
            }
        };
        Ok(Self::Message(antiphon_core::Control::Orders(message)))
    }
}

fn write_key(key: &OrderKey, checksum: u64) -> v1::OrderKey {
    let target = v1::Order { stop: Some((&key.stop).into()), ..v1::Order::default() };
    v1::OrderKey { region: key.region.to_string(), target: Some(target), checksum }
}

/// Returns a key and its checksum, or `None` if only newer gateways know its kind of target.
fn read_key(key: v1::OrderKey) -> Result<Option<(OrderKey, u64)>, FieldError> {
    let Some(target) = required("key.target", key.target)?.stop else { return Ok(None) };
    let region = name("key.region", &key.region)?;
    Ok(Some((OrderKey { stop: stop(target)?, region }, key.checksum)))
}

fn write_entry(entry: &OrderEntry) -> v1::OrderEntry {
    // A peer would close the link for an entry beyond the limit.
    let content = if (1..=SEALED_BYTES_MAX).contains(&entry.sealed.len()) {
        Content::Sealed(entry.sealed.clone())
    } else {
        Content::Unsigned((&entry.order).into())
    };
    let suppliers = entry.suppliers.iter().map(ToString::to_string).collect();
    v1::OrderEntry { content: Some(content), suppliers }
}

/// Decodes an order. It has no signer, because its signature is not verified yet.
fn read_entry(key: &OrderKey, entry: v1::OrderEntry) -> Result<OrderEntry, FieldError> {
    let mut read = match required("entry.content", entry.content)? {
        Content::Unsigned(order) => OrderEntry::unsigned(key.region.clone(), order.try_into()?),
        Content::Sealed(sealed) if sealed.len() > SEALED_BYTES_MAX => {
            return Err(invalid("entry.sealed", &"too large"));
        }
        Content::Sealed(sealed) => {
            // Orders are kept for long. A copy does not keep the whole received message in memory.
            let sealed = Bytes::copy_from_slice(&sealed);
            let statement = Statement::decode(v1::Sealed::read(sealed.clone())?.statement)?;
            let StatementBody::Order { region, order, renewed, .. } = statement.body else {
                return Err(invalid("entry.sealed", &"expected an order"));
            };
            OrderEntry { sealed, renewed, ..OrderEntry::unsigned(region, order) }
        }
    };
    if read.key() != *key {
        return Err(invalid("entry.content", &"does not match the key"));
    }
    read.suppliers = names("entry.suppliers", &entry.suppliers, SUPPLIERS_MAX)?;
    Ok(read)
}
