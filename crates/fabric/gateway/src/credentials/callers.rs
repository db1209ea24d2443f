//! Verifies that a request comes from the caller that it names. Our nodes make the same check with
//! the same code.

mod x509;

use std::{collections::BTreeMap, path::PathBuf};

use antiphon_identity::{OtherCas, TrustBundle, TrustError, UnixTime, v1, v2};
use antiphon_wire::{Credentials, Transport};
use bytes::Bytes;

pub(crate) use self::x509::X509Callers;

/// CAs and keys whose signatures prove callers. Nodes have the same settings under Choria's names.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct CallerTrust {
    /// CA certificates of callers, PEM, for protocol v1.
    pub ca: Option<PathBuf>,
    /// The rule for other CAs below a root in `ca`.
    pub other_cas: OtherCas,
    /// Revocation lists (CRLs) of these CAs, PEM or DER, read again when they change.
    pub crl: Vec<PathBuf>,
    /// Regular expressions for the names of v1 callers, of which one must match; `None`: Choria's
    /// defaults.
    pub allow: Option<Vec<String>>,
    /// Regular expressions for v1 certificates that may call under any name; `None`: Choria's
    /// defaults.
    pub privileged: Option<Vec<String>>,
    /// Public keys of v2 token issuers in hex, by the organisation that tokens name.
    pub issuers: BTreeMap<String, String>,
    /// Further public keys in hex that may sign v2 tokens.
    pub trusted_signers: Vec<String>,
}

impl CallerTrust {
    /// Returns true if at least one CA or key is trusted.
    pub fn has_trusted_keys(&self) -> bool {
        self.ca.is_some() || self.speaks_v2()
    }

    /// Returns true if tokens (protocol v2) prove some callers.
    pub fn speaks_v2(&self) -> bool {
        !self.issuers.is_empty() || !self.trusted_signers.is_empty()
    }
}

/// Verifies callers of both protocols. If a protocol is not configured, its callers are rejected.
#[derive(Debug)]
pub struct Callers {
    trust: CallerTrust,
    v1: Option<X509Callers>,
    v2: v2::Verifier,
}

/// The reason why callers cannot be verified.
#[derive(Debug, thiserror::Error)]
pub(crate) enum CallersError {
    #[error(transparent)]
    Ca(#[from] TrustError),
    #[error(transparent)]
    Pattern(#[from] v1::PatternError),
    #[error("{name:?}")]
    Key { name: String, source: v2::KeyError },
}

impl CallersError {
    /// Returns the configuration key that caused the error.
    pub(crate) fn key(&self) -> &'static str {
        match self {
            Self::Ca(TrustError::Revocation { .. }) => "crl",
            Self::Ca(_) => "ca",
            Self::Pattern(_) => "allow",
            Self::Key { .. } => "issuers",
        }
    }
}

impl Callers {
    /// Reads the CAs, revocation lists and keys.
    pub(crate) fn load(trust: CallerTrust) -> Result<Self, CallersError> {
        let v1 = match &trust.ca {
            None => None,
            Some(ca) => {
                let lists = v1::CallerLists::configured(
                    trust.allow.as_deref(),
                    trust.privileged.as_deref(),
                )?;
                let authorities = TrustBundle::for_callers(ca, trust.other_cas)?;
                Some(X509Callers::load(authorities, &trust.crl, lists)?)
            }
        };
        let v2 = v2::Verifier::new(issuers(&trust)?);
        Ok(Self { trust, v1, v2 })
    }

    /// Reads the files of the same settings again.
    pub(crate) fn reload(&self) -> Result<Self, CallersError> {
        Self::load(self.trust.clone())
    }

    /// Returns the settings from which this was loaded.
    pub(crate) fn trust(&self) -> &CallerTrust {
        &self.trust
    }

    /// Returns the CAs of callers that use protocol v1.
    pub(crate) fn authorities(&self) -> Option<&TrustBundle> {
        self.v1.as_ref().map(X509Callers::authorities)
    }

    /// Returns the public keys of the issuers of callers' tokens (protocol v2) in hex, by
    /// organisation.
    pub(crate) fn issuers(&self) -> &BTreeMap<String, String> {
        &self.trust.issuers
    }

    /// Returns true if the signature in a client's message proves the caller that the request
    /// names. Does not check the age of the request, because the nodes do that.
    pub fn prove(&self, payload: &Bytes, now: UnixTime) -> bool {
        self.verify(payload, now).is_ok()
    }

    /// Checks a message as [`prove`](Self::prove) does. The error is a stable word for the reason.
    pub(crate) fn verify(&self, payload: &Bytes, now: UnixTime) -> Result<(), &'static str> {
        let request =
            Transport::decode(payload.clone()).ok().and_then(|transport| transport.request().ok());
        let request = request.ok_or("malformed")?;
        let signature = request.proof.signature.as_deref().unwrap_or_default();
        let caller_id = request.head.caller.as_str();
        match &request.proof.credentials {
            Credentials::X509 { pubcert } => {
                let message = &request.proof.signed;
                let secure = v1::SecureRequest { message, signature, pubcert, caller_id };
                let verifier = self.v1.as_ref().ok_or("untrusted")?.verifier();
                verifier.verify(&secure, now).map(drop).map_err(|error| error.kind())
            }
            Credentials::Jwt { caller, signer } => {
                let secure = v2::SecureRequest {
                    request: &request.proof.signed,
                    signature,
                    caller_token: caller,
                    signer_token: signer.as_deref(),
                    caller_id,
                };
                self.v2.verify(&secure, now).map(drop).map_err(|error| error.kind())
            }
        }
    }
}

/// Returns the issuers whose tokens are accepted in protocol v2.
pub(crate) fn issuers(trust: &CallerTrust) -> Result<v2::Issuers, CallersError> {
    let key = |name: &str, text: &str| {
        v2::PublicKey::from_hex(text)
            .map_err(|source| CallersError::Key { name: name.to_owned(), source })
    };
    let organisations =
        trust.issuers.iter().map(|(name, text)| Ok((name.clone(), key(name, text)?)));
    let organisations = organisations.collect::<Result<BTreeMap<_, _>, CallersError>>()?;
    let signers = trust.trusted_signers.iter().map(|text| key("trusted_signers", text));
    Ok(v2::Issuers::new(organisations, signers.collect::<Result<Vec<_>, _>>()?))
}

#[cfg(test)]
pub(crate) mod tests {
    use std::path::Path;

    use super::*;

    /// Returns a recorded request, the CA of its caller, and the time of the recording, at which
    /// the certificates were valid.
    pub(crate) fn recorded() -> (Bytes, CallerTrust, UnixTime) {
        let folder = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../common/wire/tests/vectors");
        let text = std::fs::read_to_string(folder.join("v1-ping.json")).unwrap();
        let vector: serde_json::Value = serde_json::from_str(&text).unwrap();
        let payload = vector["messages"][0]["payload"].as_str().unwrap().to_owned();
        let ca = std::fs::read_dir(folder.join("keys")).unwrap().map(|entry| entry.unwrap().path());
        let ca = ca.into_iter().find(|path| path.ends_with("ca.pem")).expect("a CA");
        let head = Transport::decode(payload.clone().into()).unwrap().request_head().unwrap();
        let now = UnixTime::since_unix_epoch(head.time);
        (payload.into(), CallerTrust { ca: Some(ca), ..CallerTrust::default() }, now)
    }

    #[test]
    fn a_recorded_request_proves_its_caller() {
        let (payload, trust, now) = recorded();
        assert!(Callers::load(trust.clone()).unwrap().prove(&payload, now));
        let none = CallerTrust { ca: None, ..trust.clone() };
        assert!(!Callers::load(none).unwrap().prove(&payload, now));
        let others = CallerTrust { allow: Some(vec!["^ops$".to_owned()]), ..trust };
        assert!(!Callers::load(others).unwrap().prove(&payload, now));
    }

    #[test]
    fn an_invalid_request_proves_no_caller() {
        let (_, trust, now) = recorded();
        assert!(!Callers::load(trust).unwrap().prove(&Bytes::from_static(b"{}"), now));
    }

    #[test]
    fn an_invalid_key_or_file_is_reported_with_its_setting() {
        let key = CallerTrust { issuers: [("a".into(), "b".into())].into(), ..Default::default() };
        assert_eq!(Callers::load(key).unwrap_err().key(), "issuers");
        let file = CallerTrust { ca: Some("/no/such".into()), ..Default::default() };
        assert_eq!(Callers::load(file).unwrap_err().key(), "ca");
    }
}
