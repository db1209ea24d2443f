//! Signs requests of callers from regions with another CA, so that our own nodes accept them
//! (`[vouch]`).
//!
//! [`Vouching`] decides which callers are accepted from which region, chooses the names that our
//! nodes see, and signs. Before that, the core applies policies, halts and limits to both names.

mod expiry;
mod files;
mod listed;
mod overlap;
mod settings;
mod voucher;

use std::{
    collections::{BTreeMap, BTreeSet},
    error::Error,
    time::Duration,
};

use antiphon_core::{RegionId, policy::Pattern};
use antiphon_errors::with_sources;
use antiphon_identity::vouch::{CallerGroup, Keys};
pub use antiphon_identity::vouch::{Proved, RequestError, Vouched};
use antiphon_wire::{Request, Transport};
use bytes::Bytes;

pub(crate) use self::overlap::overlap;
pub use self::{
    files::VouchProblems,
    listed::RegionTemplate,
    settings::{DelegatorFiles, Vouch, VouchedCallers},
    voucher::Voucher,
};
pub use super::listed::ListedCallers;
use super::renewal::FileDigests;

/// The keys, and the callers for whom they sign. Never changes: renewed files are loaded into a new
/// value.
#[derive(Clone, Debug)]
pub struct Vouching {
    settings: Vouch,
    /// The content of the files when they were loaded.
    digests: FileDigests,
    keys: Keys,
    groups: Vec<Group>,
    /// See [`Self::listed`].
    listed: BTreeMap<RegionId, Option<String>>,
}

/// One `[[vouch.callers]]` entry.
#[derive(Clone, Debug)]
struct Group {
    from: BTreeSet<RegionId>,
    callers: Vec<Pattern>,
    known: CallerGroup,
}

/// The reason why a request is not signed.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum VouchError {
    /// The message is not a request.
    #[error("not a request: {0}")]
    Malformed(String),
    /// No `[[vouch.callers]]` entry matches this caller and region.
    #[error("no [[vouch.callers]] entry matches {caller:?} of region {from}")]
    Unknown {
        /// The caller in the request.
        caller: String,
        /// The region where the request entered the fabric.
        from: RegionId,
    },
    /// The first entry that matches the caller rejects the request.
    #[error("cannot vouch for {caller:?} of region {from}")]
    Refused {
        /// The caller in the request.
        caller: String,
        /// The region where the request entered the fabric.
        from: RegionId,
        /// The reason.
        #[source]
        refusal: RequestError,
    },
}

impl Vouching {
    /// Returns the settings from which this was loaded.
    pub fn settings(&self) -> &Vouch {
        &self.settings
    }

    /// Returns true if this region vouches for callers of the other region. Requests of regions
    /// without an entry keep their original signature.
    pub fn concerns(&self, from: &RegionId) -> bool {
        self.listed.contains_key(from) || self.groups.iter().any(|group| group.from.contains(from))
    }

    /// Describes for operators how our nodes see a caller of another region. `None` stands for any
    /// caller.
    pub fn describe(&self, from: &RegionId, caller: Option<&str>) -> String {
        let Some(caller) = caller else {
            return "its gateways sign requests from there again: --caller NAME shows the name that \
                    its nodes see"
                .to_owned();
        };
        match self.group_for(from, caller) {
            Some(group) => format!(
                "its gateways vouch for {caller}, whom its nodes see as {}",
                group.known.names.fill(caller)
            ),
            None => {
                format!("no [[vouch.callers]] there is for {caller}: dropped as caller-unproved")
            }
        }
    }

    /// Returns the caller of a request and the name that our nodes will see. Signs nothing. `from`
    /// is the verified region where the request entered the fabric. `now` is the time since
    /// 1970-01-01 UTC.
    pub fn prove(
        &self,
        from: &RegionId,
        payload: &Bytes,
        now: Duration,
    ) -> Result<Proved, VouchError> {
        let (_, request) = read(payload)?;
        let proved = self.group_of(from, &request)?.known.prove(&request, now);
        proved.map_err(|refusal| refused(from, &request, refusal))
    }

    /// Returns the message with the same request, signed by us. Verifies the caller again, so that
    /// no request is signed without a proven caller. Takes about a millisecond in protocol v1.
    pub fn vouch(
        &self,
        from: &RegionId,
        payload: &Bytes,
        now: Duration,
    ) -> Result<Vouched, VouchError> {
        let (transport, request) = read(payload)?;
        let group = self.group_of(from, &request)?;
        let vouched = self.keys.vouch(&group.known, (&transport, &request), now);
        vouched.map_err(|refusal| refused(from, &request, refusal))
    }

    /// Returns the first entry that matches the caller and the region.
    fn group_of(&self, from: &RegionId, request: &Request) -> Result<&Group, VouchError> {
        let caller = request.head.caller.as_str();
        let unknown = || VouchError::Unknown { caller: caller.to_owned(), from: from.clone() };
        self.group_for(from, caller).ok_or_else(unknown)
    }

    fn group_for(&self, from: &RegionId, caller: &str) -> Option<&Group> {
        self.groups.iter().find(|group| {
            group.from.contains(from) && group.callers.iter().any(|pattern| pattern.matches(caller))
        })
    }
}

impl VouchError {
    /// Returns a stable label: lower-case words joined by `-`.
    pub fn kind(&self) -> &'static str {
        match self {
            Self::Malformed(_) => "malformed",
            Self::Unknown { .. } => "unknown-caller",
            Self::Refused { refusal, .. } => refusal.kind(),
        }
    }
}

fn read(payload: &Bytes) -> Result<(Transport, Request), VouchError> {
    let malformed = |error: &dyn Error| VouchError::Malformed(with_sources(error));
    let transport = Transport::decode(payload.clone()).map_err(|error| malformed(&error))?;
    let request = transport.request().map_err(|error| malformed(&error))?;
    Ok((transport, request))
}

fn refused(from: &RegionId, request: &Request, refusal: RequestError) -> VouchError {
    let caller = request.head.caller.to_string();
    VouchError::Refused { caller, from: from.clone(), refusal }
}
