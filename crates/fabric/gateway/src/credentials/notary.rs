//! Signs the statements of this gateway and verifies those of others: adverts, endpoint records,
//! beacons and orders.
//!
//! A statement is valid in one fabric, and a gateway may only make statements about itself. The
//! region and gateway in a statement must therefore match the certificate that signed it. If the
//! certificate names no gateway, only the region must match.

mod orders;
mod verified_cache;

use std::sync::{
    Arc, Mutex, MutexGuard, PoisonError, RwLock,
    atomic::{AtomicU64, Ordering},
};

use antiphon_core::{Advert, AdvertDraft, Beacon, GatewayId, Member, OriginKey, RegionId, Relayed};
use antiphon_errors::with_sources;
use antiphon_identity::{
    CertificateDer, Context, Credentials, Names, PeerIdentity, SignError, Signature,
    StatementVerifier, UnixTime,
};
use antiphon_proto::{
    Problem, Statement, StatementBody,
    v1::{self, Sealed},
};
use bytes::Bytes;
use prost::Message;

use self::verified_cache::VerifiedCache;
use crate::{
    credentials::origin::{self, OriginPair},
    link::port::{self, AdvertRefusal},
};

/// Domain separator: signatures that were made for other purposes do not verify.
const CONTEXT: Context = Context::new("antiphon.link.v1.Statement");

/// Signature schemes by TLS code point and IANA name (RFC 8446, 4.2.3).
const SCHEMES: [(u16, &str); 4] = [
    (0x0403, "ecdsa_secp256r1_sha256"),
    (0x0503, "ecdsa_secp384r1_sha384"),
    (0x0804, "rsa_pss_rsae_sha256"),
    (0x0807, "ed25519"),
];

/// The key of this gateway, and the CAs that it trusts. Shared between the shell and the links.
#[derive(Debug)]
pub struct Notary {
    fabric: RegionId,
    current: RwLock<Arc<Current>>,
    renewals: AtomicU64,
    /// The key that signs our messages, so that third regions can carry them.
    origin: OriginPair,
}

#[derive(Debug)]
struct Current {
    credentials: Credentials,
    names: Arc<Names>,
    verifier: StatementVerifier,
    /// The adverts that were recently verified with these credentials.
    verified: Mutex<VerifiedCache>,
}

/// The reason why a statement is rejected.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum StatementError {
    /// It is not a statement, or one of its fields is invalid.
    #[error("malformed statement")]
    Malformed(#[from] antiphon_proto::FieldError),
    /// It is not the expected kind of statement.
    #[error("unexpected kind of statement")]
    WrongKind,
    /// The signature scheme is unknown.
    #[error("unknown signature scheme {name:?}")]
    UnknownAlgorithm {
        /// The name of the scheme in the statement.
        name: String,
    },
    /// The signature is invalid, or its certificate is not accepted.
    #[error("signature rejected")]
    Refused(#[from] antiphon_identity::VerifyError),
    /// It was made for another fabric.
    #[error("made for another fabric: {presented}")]
    WrongFabric {
        /// The fabric in the statement.
        presented: RegionId,
    },
    /// It is about another gateway or region than the one in the certificate.
    #[error("about {region}/{gateway}, but signed by {signer}")]
    NotItsOwn {
        /// The region in the statement.
        region: RegionId,
        /// The gateway in the statement.
        gateway: GatewayId,
        /// The identity in the certificate.
        signer: PeerIdentity,
    },
    /// It is about a region that is not admitted here, and signed by a host of another one, as after a rename.
    #[error("about the unknown region {region}, but signed by a host of {signer}")]
    Renamed {
        /// The region in the statement.
        region: RegionId,
        /// The identity in the certificate.
        signer: PeerIdentity,
    },
}

impl StatementError {
    /// Returns a stable label: lower-case words joined by `-`.
    pub fn kind(&self) -> &'static str {
        match self {
            Self::Malformed(_) | Self::WrongKind => "malformed",
            Self::UnknownAlgorithm { .. } => "unknown-algorithm",
            Self::Refused(error) => error.kind(),
            Self::WrongFabric { .. } => "wrong-fabric",
            Self::NotItsOwn { .. } => "not-its-own",
            Self::Renamed { .. } => "region-mismatch",
        }
    }
}

impl Notary {
    /// Creates a notary for one fabric.
    pub fn new(fabric: RegionId, names: Arc<Names>, credentials: Credentials) -> Self {
        let current = Current::new(credentials, names);
        let current = RwLock::new(Arc::new(current));
        let (renewals, origin) = (AtomicU64::new(0), OriginPair::generate());
        Self { fabric, current, renewals, origin }
    }

    /// Returns the public key for the messages of our region that other regions carry.
    pub fn origin_key(&self) -> OriginKey {
        self.origin.key()
    }

    /// Returns the rules by which certificates name regions.
    pub(crate) fn names(&self) -> Arc<Names> {
        Arc::clone(&self.current().names)
    }

    /// Replaces the credentials with renewed ones.
    pub fn renew(&self, credentials: Credentials) {
        self.replace(credentials, self.names());
    }

    /// Replaces the credentials, with their CAs, and the rules by which certificates name regions.
    pub(crate) fn replace(&self, credentials: Credentials, names: Arc<Names>) {
        let renewed = Arc::new(Current::new(credentials, names));
        *self.current.write().unwrap_or_else(PoisonError::into_inner) = renewed;
        self.renewals.fetch_add(1, Ordering::Release);
    }

    /// Returns the number of renewals. After a renewal, statements that were verified before may be
    /// rejected, and the other way round.
    pub fn renewals(&self) -> u64 {
        self.renewals.load(Ordering::Acquire)
    }

    /// Returns the credentials in use.
    pub fn credentials(&self) -> Credentials {
        self.current().credentials.clone()
    }

    /// Signs an advert. Adds the whole certificate chain, because gateways that receive it from
    /// others may not know our intermediate CAs.
    pub fn sign_advert(&self, draft: AdvertDraft) -> Result<Advert, SignError> {
        let sealed = self.seal(StatementBody::Advert(draft.clone()), ChainPart::Whole)?;
        Ok(Advert { draft, sealed })
    }

    /// Signs a beacon. Adds only the leaf certificate.
    pub fn sign_beacon(&self, beacon: Beacon) -> Result<Bytes, SignError> {
        self.seal(StatementBody::Beacon(beacon), ChainPart::Leaf)
    }

    /// Signs our endpoint record. Adds the whole certificate chain, as for an advert.
    pub fn sign_endpoint(&self, record: Member) -> Result<Bytes, SignError> {
        self.seal(StatementBody::Endpoint(record), ChainPart::Whole)
    }

    /// Verifies an advert. Returns it decoded, together with its original bytes.
    pub fn open_advert(&self, sealed: Bytes) -> Result<Advert, StatementError> {
        let current = self.current();
        let StatementBody::Advert(draft) =
            self.open_with(&current, sealed.clone(), UnixTime::now())?
        else {
            return Err(StatementError::WrongKind);
        };
        current.verified().add(&sealed, UnixTime::now());
        Ok(Advert { draft, sealed })
    }

    /// Returns the advert if exactly these bytes were verified within the last minute with the
    /// credentials in use.
    pub fn known_advert(&self, sealed: &Bytes) -> Option<Advert> {
        if !self.current().verified().contains(sealed, UnixTime::now()) {
            return None;
        }
        let statement = Sealed::read(sealed.clone()).ok()?.statement;
        match Statement::decode(statement).ok()?.body {
            StatementBody::Advert(draft) => Some(Advert { draft, sealed: sealed.clone() }),
            StatementBody::Endpoint(_) | StatementBody::Beacon(_) | StatementBody::Order { .. } => {
                None
            }
        }
    }

    /// Verifies a beacon. The core checks its age.
    pub fn open_beacon(&self, sealed: Bytes) -> Result<Beacon, StatementError> {
        match self.open(sealed)? {
            StatementBody::Beacon(beacon) => Ok(beacon),
            StatementBody::Advert(_) | StatementBody::Endpoint(_) | StatementBody::Order { .. } => {
                Err(StatementError::WrongKind)
            }
        }
    }

    /// Verifies an endpoint record.
    pub fn open_endpoint(&self, sealed: Bytes) -> Result<Member, StatementError> {
        match self.open(sealed)? {
            StatementBody::Endpoint(member) => Ok(member),
            StatementBody::Advert(_) | StatementBody::Beacon(_) | StatementBody::Order { .. } => {
                Err(StatementError::WrongKind)
            }
        }
    }

    fn seal(&self, body: StatementBody, chain: ChainPart) -> Result<Bytes, SignError> {
        let credentials = self.credentials();
        let statement = Statement { fabric: self.fabric.clone(), body }.encode();
        let signature = credentials.signer().sign(CONTEXT, &statement)?;
        let certificates = match chain {
            ChainPart::Whole => credentials.chain(),
            ChainPart::Leaf => std::slice::from_ref(credentials.certificate()),
        };
        let sealed = Sealed {
            statement,
            algorithm: scheme_name(signature.algorithm)?.to_owned(),
            signature: signature.bytes.into(),
            chain: certificates
                .iter()
                .map(|certificate| Bytes::copy_from_slice(certificate))
                .collect(),
        };
        Ok(sealed.encode_to_vec().into())
    }

    fn open(&self, sealed: Bytes) -> Result<StatementBody, StatementError> {
        self.open_with(&self.current(), sealed, UnixTime::now())
    }

    fn open_with(
        &self,
        current: &Current,
        sealed: Bytes,
        at: UnixTime,
    ) -> Result<StatementBody, StatementError> {
        let sealed = Sealed::read(sealed)?;
        let chain: Vec<_> =
            sealed.chain.iter().map(|certificate| CertificateDer::from(&**certificate)).collect();
        let signature = Signature {
            algorithm: scheme_code(&sealed.algorithm)?,
            bytes: sealed.signature.to_vec(),
        };
        let signed = antiphon_identity::Statement {
            context: CONTEXT,
            bytes: &sealed.statement,
            signature: &signature,
            chain: &chain,
        };
        let signer = current.verifier.verify(&signed, at)?;
        let statement = Statement::decode(sealed.statement.clone())?;
        if statement.fabric != self.fabric {
            return Err(StatementError::WrongFabric { presented: statement.fabric });
        }
        require_own(&statement.body, signer, current)?;
        Ok(statement.body)
    }

    fn current(&self) -> Arc<Current> {
        Arc::clone(&self.current.read().unwrap_or_else(PoisonError::into_inner))
    }
}

impl port::Notary for Notary {
    fn signer_of_order(&self, sealed: &Bytes) -> Option<GatewayId> {
        // The certificate must be valid now, because a stolen key can write any date.
        let StatementBody::Order { gateway, .. } = self.open(sealed.clone()).ok()? else {
            return None;
        };
        Some(gateway)
    }

    fn sign_origin(&self, end: Bytes) -> Bytes {
        self.origin.sign(end)
    }

    fn origin_of(&self, end: &Bytes) -> Option<OriginKey> {
        origin::verified(end)
    }

    fn sign_relayed(&self, relayed: v1::Relayed) -> v1::Relayed {
        self.origin.sign_relayed(relayed)
    }

    fn origin_of_relayed(&self, relayed: &Relayed) -> Option<OriginKey> {
        origin::verified_relayed(relayed)
    }

    fn verify_advert(&self, sealed: Bytes) -> Result<Option<Advert>, AdvertRefusal> {
        // The same advert may have arrived from another peer and been verified in the meantime.
        if let Some(known) = self.known_advert(&sealed) {
            return Ok(Some(known));
        }
        match self.open_advert(sealed) {
            Ok(advert) => Ok(Some(advert)),
            Err(StatementError::Malformed(error)) if error.problem == Problem::Newer => Ok(None),
            Err(refused) => {
                Err(AdvertRefusal { kind: refused.kind(), detail: with_sources(&refused) })
            }
        }
    }

    fn known_advert(&self, sealed: &Bytes) -> Option<Advert> {
        self.known_advert(sealed)
    }
}

impl Current {
    fn new(credentials: Credentials, names: Arc<Names>) -> Self {
        let verifier = StatementVerifier::new(Arc::clone(credentials.trust()), Arc::clone(&names));
        Self { credentials, names, verifier, verified: Mutex::default() }
    }

    fn verified(&self) -> MutexGuard<'_, VerifiedCache> {
        self.verified.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// The part of the certificate chain that is added to a statement.
#[derive(Clone, Copy)]
enum ChainPart {
    Whole,
    Leaf,
}

fn require_own(
    body: &StatementBody,
    signer: PeerIdentity,
    current: &Current,
) -> Result<(), StatementError> {
    let (region, gateway) = match body {
        StatementBody::Advert(draft) => (&draft.region, &draft.gateway),
        StatementBody::Endpoint(member) => (&member.region, &member.gateway),
        StatementBody::Beacon(beacon) => (&beacon.region, &beacon.gateway),
        StatementBody::Order { region, gateway, .. } => (region, gateway),
    };
    let own = signer.require_region(region.as_str()).is_ok()
        && signer.require_gateway(gateway.as_str()).is_ok();
    if own {
        return Ok(());
    }
    let (region, gateway) = (region.clone(), gateway.clone());
    let Current { names, credentials, .. } = current;
    let is_host = signer.gateway.is_none() && names.has_region(&signer.region);
    if is_host && credentials.trust().lacks_region(names, region.as_str()) {
        return Err(StatementError::Renamed { region, signer });
    }
    Err(StatementError::NotItsOwn { region, gateway, signer })
}

fn scheme_name(code: u16) -> Result<&'static str, SignError> {
    let found = SCHEMES.iter().find(|(known, _)| *known == code);
    found
        .map(|(_, name)| *name)
        .ok_or_else(|| SignError { detail: format!("unknown signature scheme {code:#06x}") })
}

fn scheme_code(name: &str) -> Result<u16, StatementError> {
    let found = SCHEMES.iter().find(|(_, known)| *known == name);
    found
        .map(|(code, _)| *code)
        .ok_or_else(|| StatementError::UnknownAlgorithm { name: name.chars().take(64).collect() })
}

#[cfg(test)]
mod tests;
