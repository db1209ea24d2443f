//! Verification of the caller of a v2 request.

use std::collections::BTreeMap;

use rustls::pki_types::UnixTime;

use super::claims::{ClientClaims, ClientPermissions};
use super::keys::PublicKey;
use super::token::{Claims, Token, TokenError};

/// The issuers whose tokens are trusted.
#[derive(Clone, Debug, Default)]
pub struct Issuers {
    organisations: BTreeMap<String, PublicKey>,
    trusted_signers: Vec<PublicKey>,
}

/// A decoded secure request, and the caller id in the request.
#[derive(Clone, Copy)]
pub struct SecureRequest<'a> {
    /// The request's JSON, byte for byte as it was signed.
    pub request: &'a [u8],
    /// The raw signature over it, 64 bytes.
    pub signature: &'a [u8],
    /// The caller's token.
    pub caller_token: &'a str,
    /// The token of the delegator that signed for the caller, if there is one.
    pub signer_token: Option<&'a str>,
    /// `caller` of the request inside `request`, for example `up=alice`.
    pub caller_id: &'a str,
}

/// The caller of an accepted request.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Caller {
    /// The caller id in the request. Authorisation is based on it. If a delegator signed, it is
    /// responsible for this id.
    pub caller_id: String,
    /// The claims of the caller's token.
    pub claims: ClientClaims,
    /// The caller id of the delegator that signed, unless the caller signed.
    pub signed_by: Option<String>,
}

/// The reason why a v2 request is rejected.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum CallerError {
    /// The caller's token is rejected.
    #[error("the caller's token is not accepted")]
    CallerToken(#[source] TokenError),
    /// The delegator's token is rejected.
    #[error("the signer's token is not accepted")]
    SignerToken(#[source] TokenError),
    /// The caller's token does not belong to a user.
    #[error("the caller's token has purpose {purpose:?}, not choria_client_id")]
    NotAClient {
        /// Its purpose.
        purpose: String,
    },
    /// The delegator's token does not belong to a user.
    #[error("the signer's token has purpose {purpose:?}, not choria_client_id")]
    SignerNotAClient {
        /// Its purpose.
        purpose: String,
    },
    /// The caller may not send requests to nodes.
    #[error("{caller_id:?} has no fleet management permission")]
    NoFleetManagement {
        /// The caller id in the token.
        caller_id: String,
    },
    /// The caller's requests must be signed by a delegator.
    #[error("{caller_id:?} needs its requests signed by a delegator")]
    SignatureNotDelegated {
        /// The caller id in the token.
        caller_id: String,
    },
    /// The signer may not sign for others.
    #[error("{caller_id:?} has no authentication delegator permission")]
    NotADelegator {
        /// The caller id in the signer's token.
        caller_id: String,
    },
    /// The request names another caller than the token.
    #[error("the request names {presented:?}, but the token belongs to {expected:?}")]
    CallerMismatch {
        /// The caller in the request.
        presented: String,
        /// The caller in the token.
        expected: String,
    },
    /// The signature was not made over this request with the signer's key.
    #[error("the signature does not match the request")]
    BadSignature,
}

impl CallerError {
    /// Returns a stable label: lower-case words joined by `-`.
    #[must_use]
    pub fn kind(&self) -> &'static str {
        match self {
            Self::CallerToken(error) | Self::SignerToken(error) => error.kind(),
            Self::NotAClient { .. } => "not-a-client",
            Self::SignerNotAClient { .. } => "signer-not-a-client",
            Self::NoFleetManagement { .. } => "no-fleet-management",
            Self::SignatureNotDelegated { .. } => "signature-not-delegated",
            Self::NotADelegator { .. } => "not-a-delegator",
            Self::CallerMismatch { .. } => "caller-mismatch",
            Self::BadSignature => "bad-signature",
        }
    }
}

impl SecureRequest<'_> {
    fn require_signed_by(&self, key: &PublicKey) -> Result<(), CallerError> {
        if key.verify(self.request, self.signature) {
            Ok(())
        } else {
            Err(CallerError::BadSignature)
        }
    }
}

impl Issuers {
    /// Creates the set of trusted issuers: one for each organisation
    /// (`plugin.security.issuer.<ou>.public`) and, for every organisation, the trusted signers
    /// (`plugin.security.choria.trusted_signers`).
    #[must_use]
    pub fn new(
        organisations: BTreeMap<String, PublicKey>,
        trusted_signers: Vec<PublicKey>,
    ) -> Self {
        Self { organisations, trusted_signers }
    }

    /// Verifies that the issuer of the token's organisation or a trusted signer made the token.
    /// Returns the claims, and the key that verified them.
    ///
    /// Returns the reason if the token is rejected. If several keys were tried, returns the most
    /// specific one.
    pub fn verify<'t>(
        &self,
        token: &'t Token,
        now: UnixTime,
    ) -> Result<(&'t Claims, PublicKey), TokenError> {
        let organisation = self.organisations.get(token.unverified().organisation());
        let mut refusal = TokenError::UntrustedIssuer;
        for issuer in organisation.into_iter().chain(&self.trusted_signers) {
            match token.verify(issuer, now) {
                Ok(claims) => return Ok((claims, *issuer)),
                Err(TokenError::UntrustedIssuer) => {}
                Err(error) => refusal = error,
            }
        }
        Err(refusal)
    }
}

/// A verifier of v2 requests that follows the rules of nodes.
#[derive(Clone, Debug)]
pub struct Verifier {
    issuers: Issuers,
}

impl Verifier {
    /// Creates a verifier that trusts these issuers.
    #[must_use]
    pub fn new(issuers: Issuers) -> Self {
        Self { issuers }
    }

    /// Verifies that the request comes from its caller.
    ///
    /// Without a signer's token, the caller must be a user with `fleet_management` and without
    /// `signed_fleet_management`. The caller must have signed the request, and must be named in it.
    ///
    /// With a signer's token, the signer must be a user with `authentication_delegator`, and must
    /// have signed the request. The caller must be a user with either fleet permission, and the
    /// same issuer must have made both tokens. The caller id in the request is then only the claim
    /// of the delegator.
    ///
    /// The age of the request is not checked here.
    pub fn verify(
        &self,
        request: &SecureRequest<'_>,
        now: UnixTime,
    ) -> Result<Caller, CallerError> {
        match request.signer_token {
            None => self.verify_own(request, now),
            Some(signer) => self.verify_delegated(request, signer, now),
        }
    }

    fn verify_own(
        &self,
        request: &SecureRequest<'_>,
        now: UnixTime,
    ) -> Result<Caller, CallerError> {
        let token = Token::parse(request.caller_token).map_err(CallerError::CallerToken)?;
        let (claims, _) = self.issuers.verify(&token, now).map_err(CallerError::CallerToken)?;
        let client = client(claims).map_err(|purpose| CallerError::NotAClient { purpose })?;
        let caller_id = || client.callerid.clone();
        let permissions = permissions(client);
        if permissions.signed_fleet_management {
            return Err(CallerError::SignatureNotDelegated { caller_id: caller_id() });
        }
        if !permissions.fleet_management {
            return Err(CallerError::NoFleetManagement { caller_id: caller_id() });
        }
        if request.caller_id != client.callerid {
            let presented = request.caller_id.to_owned();
            return Err(CallerError::CallerMismatch { presented, expected: caller_id() });
        }
        let key = claims.public_key().map_err(CallerError::CallerToken)?;
        request.require_signed_by(&key)?;
        Ok(Caller { caller_id: caller_id(), claims: client.clone(), signed_by: None })
    }

    fn verify_delegated(
        &self,
        request: &SecureRequest<'_>,
        signer: &str,
        now: UnixTime,
    ) -> Result<Caller, CallerError> {
        let signer = Token::parse(signer).map_err(CallerError::SignerToken)?;
        let (signer, issuer) =
            self.issuers.verify(&signer, now).map_err(CallerError::SignerToken)?;
        let delegator =
            client(signer).map_err(|purpose| CallerError::SignerNotAClient { purpose })?;
        if !permissions(delegator).authentication_delegator {
            return Err(CallerError::NotADelegator { caller_id: delegator.callerid.clone() });
        }
        let token = Token::parse(request.caller_token).map_err(CallerError::CallerToken)?;
        let claims = token.verify(&issuer, now).map_err(CallerError::CallerToken)?;
        let client = client(claims).map_err(|purpose| CallerError::NotAClient { purpose })?;
        let permissions = permissions(client);
        if !permissions.fleet_management && !permissions.signed_fleet_management {
            return Err(CallerError::NoFleetManagement { caller_id: client.callerid.clone() });
        }
        let key = signer.public_key().map_err(CallerError::SignerToken)?;
        request.require_signed_by(&key)?;
        Ok(Caller {
            caller_id: request.caller_id.to_owned(),
            claims: client.clone(),
            signed_by: Some(delegator.callerid.clone()),
        })
    }
}

/// Returns the claims of a user's token. For any other token, returns its purpose as the error.
fn client(claims: &Claims) -> Result<&ClientClaims, String> {
    match claims {
        Claims::Client(client) => Ok(client),
        Claims::Server(_) | Claims::Other(_) => Err(claims.standard().purpose.clone()),
    }
}

fn permissions(client: &ClientClaims) -> ClientPermissions {
    client.permissions.clone().unwrap_or_default()
}
