//! The rules of nodes for requests, beyond those that decoding checks.
//!
//! Sources: go-choria `internal/fs/schemas/choria/protocol/{v1,v2}/request.json`, and recorded
//! behaviour. Nodes check the request after Go has encoded it again. A missing list is then null,
//! which the schema does not allow.

use super::{FactFilter, Request};
use crate::version::Version;

const OPERATORS: [&str; 7] = [">=", "<=", "<", ">", "!=", "==", "=~"];

/// A rule of a node's schema that a request breaks.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum SchemaError {
    /// An id without exactly 32 characters (v1).
    #[error("the request id has {chars} characters instead of 32")]
    RequestIdLength {
        /// The number of its characters.
        chars: usize,
    },
    /// A time to live below the minimum.
    #[error("a ttl of {ttl_secs} s is below the minimum of {min_secs} s")]
    TtlTooShort {
        /// The time to live, in seconds.
        ttl_secs: u64,
        /// The minimum, in seconds.
        min_secs: u64,
    },
    /// A required member that is missing or empty.
    #[error("`{member}` is missing or empty")]
    Empty {
        /// The member.
        member: &'static str,
    },
    /// A filter, or a list in it, that is missing or null.
    #[error("the filter is incomplete: `{member}` is missing")]
    FilterIncomplete {
        /// The list, or `filter`.
        member: &'static str,
    },
    /// A condition on a fact with an unknown operator.
    #[error("unknown operator {operator:?} in a fact filter")]
    UnknownOperator {
        /// The operator, cut after 64 characters.
        operator: String,
    },
}

/// Checks the rules for the version of the request.
pub(super) fn check(request: &Request) -> Result<(), SchemaError> {
    match request.head.version {
        Version::V1 => {
            check_id_length(request)?;
            check_ttl(request, 30)?;
        }
        Version::V2 => {
            check_ttl(request, 1)?;
            check_present("sender", request.sender.is_empty())?;
            check_present("time", request.head.time.is_zero())?;
        }
    }
    check_present("message", request.message.is_empty())?;
    check_filter(request)
}

fn check_id_length(request: &Request) -> Result<(), SchemaError> {
    match request.head.id.as_str().chars().count() {
        32 => Ok(()),
        chars => Err(SchemaError::RequestIdLength { chars }),
    }
}

fn check_ttl(request: &Request, min_secs: u64) -> Result<(), SchemaError> {
    let ttl_secs = request.head.ttl.as_secs();
    if ttl_secs < min_secs { Err(SchemaError::TtlTooShort { ttl_secs, min_secs }) } else { Ok(()) }
}

fn check_present(member: &'static str, empty: bool) -> Result<(), SchemaError> {
    if empty { Err(SchemaError::Empty { member }) } else { Ok(()) }
}

fn check_filter(request: &Request) -> Result<(), SchemaError> {
    match (request.head.version, request.absent) {
        (Version::V2, Some("filter")) | (_, None) => {}
        (_, Some(member)) => return Err(SchemaError::FilterIncomplete { member }),
    }
    request.filter.fact.iter().try_for_each(check_fact)
}

fn check_fact(fact: &FactFilter) -> Result<(), SchemaError> {
    check_present("filter.fact.fact", fact.fact.is_empty())?;
    check_present("filter.fact.value", fact.value.is_empty())?;
    if OPERATORS.contains(&fact.operator.as_str()) {
        return Ok(());
    }
    Err(SchemaError::UnknownOperator { operator: fact.operator.chars().take(64).collect() })
}
