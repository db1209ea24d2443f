//! Conversions of the operators' orders, such as halts.

use std::{fmt::Display, time::Duration};

use antiphon_core::{ORDER_TEXT_MAX, ORDERS_FIRST_MAX, ORDERS_MAX, Order, Orders, RegionId, Stop};

use crate::{
    FieldError,
    field::{invalid, list, micros, name, required, text},
    v1::{self, order},
};

impl From<&Orders> for v1::Orders {
    fn from(orders: &Orders) -> Self {
        // 0.1.0 rejects an advert with more orders in the first list.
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

impl From<&Order> for v1::Order {
    fn from(order: &Order) -> Self {
        let stop = match &order.stop {
            Stop::Collective { collective } => order::Stop::Collective(collective.to_string()),
            Stop::Caller { caller } => order::Stop::Caller(caller.to_string()),
            Stop::Pair { one, other } => {
                let (one, other) = (one.to_string(), other.to_string());
                order::Stop::Pair(v1::RegionPair { one, other })
            }
            Stop::Link { with } => order::Stop::Link(with.to_string()),
            Stop::Forwarding { collective } => order::Stop::Forwarding(collective.to_string()),
        };
        Self {
            stop: Some(stop),
            stands: order.is_stop,
            by: order.by.clone(),
            reason: order.reason.clone(),
            made_us: micros(order.made),
            until_us: micros(order.until),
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
        })
    }
}

fn stop(stop: order::Stop) -> Result<Stop, FieldError> {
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
        };
        let orders = Orders { orders: (0..ORDERS_MAX).map(halt).collect() };
        let sent = v1::Orders::from(&orders);
        assert_eq!(sent.orders.len(), 32);
        assert_eq!(Orders::try_from(sent), Ok(orders));
    }
}
