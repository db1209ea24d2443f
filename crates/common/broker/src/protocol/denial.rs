//! The meaning of a server's -ERR for the connection.
//!
//! Source: nats-server's `server/errors.go`, and the places in `server/client.go` that send the
//! errors.

use crate::port::Operation;

/// The meaning of a server's error.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Denial {
    /// An operation was denied. The connection stays.
    Permission { operation: Operation, subject: String },
    /// The connection has reached its limit of subscriptions. The connection stays.
    SubscriptionLimit,
    /// We read too slowly, and the server disconnects us.
    SlowConsumer,
    /// Any other error. After most of them, the server closes the connection (log-in, expiry, stale
    /// connection, payload, connection limits). The rest (such as an invalid subject) do not
    /// identify the command that failed, so the connection cannot be relied on either.
    Fatal,
}

impl Denial {
    /// Parses the text of an -ERR, without its quotes.
    pub(crate) fn of(text: &str) -> Self {
        if text.eq_ignore_ascii_case("Slow Consumer") {
            return Self::SlowConsumer;
        }
        if text.eq_ignore_ascii_case("maximum subscriptions exceeded") {
            return Self::SubscriptionLimit;
        }
        let operations =
            [("publish to \"", Operation::Publish), ("subscription to \"", Operation::Subscribe)];
        for (phrase, operation) in operations {
            if let Some(subject) =
                quoted_after(text, &format!("permissions violation for {phrase}"))
            {
                return Self::Permission { operation, subject: subject.to_owned() };
            }
        }
        Self::Fatal
    }
}

/// Returns the text between `prefix`, which is compared without regard to case, and the next quote.
fn quoted_after<'a>(text: &'a str, prefix: &str) -> Option<&'a str> {
    let head = text.get(..prefix.len())?;
    let (_, rest) = text.split_at(prefix.len());
    head.eq_ignore_ascii_case(prefix).then_some(rest)?.split('"').next()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn denied(operation: Operation, subject: &str) -> Denial {
        Denial::Permission { operation, subject: subject.to_owned() }
    }

    #[test]
    fn a_violation_names_operation_and_subject() {
        let of = Denial::of;
        let publish = of(r#"Permissions Violation for Publish to "a.b""#);
        assert_eq!(publish, denied(Operation::Publish, "a.b"));
        let subscribe = of(r#"Permissions Violation for Subscription to "a.>""#);
        assert_eq!(subscribe, denied(Operation::Subscribe, "a.>"));
        let group = of(r#"permissions violation for subscription to "a" using queue "g""#);
        assert_eq!(group, denied(Operation::Subscribe, "a"));
    }

    #[test]
    fn other_errors_end_the_connection() {
        assert_eq!(Denial::of("Slow Consumer"), Denial::SlowConsumer);
        assert_eq!(Denial::of("maximum subscriptions exceeded"), Denial::SubscriptionLimit);
        for text in
            ["Authorization Violation", "Stale Connection", "", "Permissions Violation", "é"]
        {
            assert_eq!(Denial::of(text), Denial::Fatal, "{text}");
        }
    }
}
