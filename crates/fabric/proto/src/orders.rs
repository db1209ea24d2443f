//! Conversions of the operators' orders, such as halts.

use std::{fmt::Display, time::Duration};

use antiphon_core::{
    EndedOrders, ORDER_TEXT_MAX, ORDERS_MAX, ORDERS_NAMED_MAX, Order, OrderId, Orders, RegionId,
    Stop,
};

use crate::{
    FieldError,
    field::{each, invalid, list, micros, name, required, text},
    v1::{self, order},
};

/// Limit on the first of the two lists of orders in an advert.
const ORDERS_FIRST_MAX: usize = 32;

impl From<&Orders> for v1::Orders {
    fn from(orders: &Orders) -> Self {
        let mut all = orders.orders.iter().map(v1::Order::from);
        Self { orders: all.by_ref().take(ORDERS_FIRST_MAX).collect(), more: all.collect() }
    }
}

impl TryFrom<v1::Orders> for Orders {
    type Error = FieldError;

    /// Skips kinds of orders that only newer gateways know.
    fn try_from(orders: v1::Orders) -> Result<Self, FieldError> {
        let first = list("orders", orders.orders, ORDERS_FIRST_MAX)?;
        let more = list("more", orders.more, ORDERS_MAX - ORDERS_FIRST_MAX)?;
        let known = first.into_iter().chain(more).filter(|order| order.stop.is_some());
        Ok(Self { orders: known.map(Order::try_from).collect::<Result<_, _>>()? })
    }
}

impl From<&Stop> for order::Stop {
    fn from(stop: &Stop) -> Self {
        match stop {
            Stop::Collective { collective } => Self::Collective(collective.to_string()),
            Stop::Caller { caller } => Self::Caller(caller.to_string()),
            Stop::Pair { one, other } => {
                Self::Pair(v1::RegionPair { one: one.to_string(), other: other.to_string() })
            }
            Stop::Link { with } => Self::Link(with.to_string()),
            Stop::Forwarding { collective } => Self::Forwarding(collective.to_string()),
        }
    }
}

impl From<&Order> for v1::Order {
    fn from(order: &Order) -> Self {
        let id =
            |id: &OrderId| v1::OrderId { region: id.region.to_string(), made_us: micros(id.made) };
        Self {
            stop: Some((&order.stop).into()),
            stands: order.is_stop,
            by: order.by.clone(),
            reason: order.reason.clone(),
            made_us: micros(order.made),
            until_us: micros(order.until),
            ends: order.ends.as_ref().map(|ends| v1::EndedOrders {
                orders: ends.orders.iter().map(id).collect(),
                kept_us: micros(ends.kept),
            }),
        }
    }
}

impl TryFrom<v1::Order> for Order {
    type Error = FieldError;

    fn try_from(order: v1::Order) -> Result<Self, FieldError> {
        Ok(Self {
            stop: stop(required("stop", order.stop)?)?,
            is_stop: order.stands,
            by: plain("by", order.by)?,
            reason: plain("reason", order.reason)?,
            made: Duration::from_micros(order.made_us),
            until: Duration::from_micros(order.until_us),
            ends: order.ends.map(ended).transpose()?,
        })
    }
}

fn ended(ends: v1::EndedOrders) -> Result<EndedOrders, FieldError> {
    let id = |id: v1::OrderId| {
        let made = Duration::from_micros(id.made_us);
        Ok(OrderId { region: name("ends.orders.region", &id.region)?, made })
    };
    let orders = each("ends.orders", ends.orders, ORDERS_NAMED_MAX, id)?;
    Ok(EndedOrders { orders, kept: Duration::from_micros(ends.kept_us) })
}

pub(crate) fn stop(stop: order::Stop) -> Result<Stop, FieldError> {
    Ok(match stop {
        order::Stop::Collective(collective) => {
            Stop::Collective { collective: name("collective", &collective)? }
        }
        order::Stop::Caller(caller) => {
            let illegal = |error: &dyn Display| invalid("caller", error);
            Stop::Caller { caller: caller.parse().map_err(|error| illegal(&error))? }
        }
        order::Stop::Pair(v1::RegionPair { one, other }) => {
            let one: RegionId = name("pair.one", &one)?;
            Stop::pair(one, name("pair.other", &other)?)
        }
        order::Stop::Link(region) => Stop::Link { with: name("link", &region)? },
        order::Stop::Forwarding(collective) => {
            Stop::Forwarding { collective: name("forwarding", &collective)? }
        }
    })
}

/// Checks that a text has no control characters, so that it can be shown on a terminal.
fn plain(field: &str, line: String) -> Result<String, FieldError> {
    let line = text(field, line, ORDER_TEXT_MAX)?;
    if line.contains(char::is_control) {
        return Err(invalid(field, &"control characters are not allowed"));
    }
    Ok(line)
}

#[cfg(test)]
mod tests {
    use antiphon_core::FOREVER;

    use super::*;

    #[test]
    fn all_orders_travel_and_the_first_list_fits_the_previous_release() {
        let halt = |number| Order {
            stop: Stop::Caller { caller: format!("choria=c{number}").parse().unwrap() },
            is_stop: true,
            by: String::new(),
            reason: String::new(),
            made: Duration::from_secs(1),
            until: FOREVER,
            ends: None,
        };
        let orders = Orders { orders: (0..ORDERS_MAX).map(halt).collect() };
        let sent = v1::Orders::from(&orders);
        assert_eq!(sent.orders.len(), 32);
        assert_eq!(Orders::try_from(sent), Ok(orders));
    }
}
