//! Creation of tokens.

use std::time::Duration;

use data_encoding::HEXLOWER;
use rustls::pki_types::UnixTime;
use serde::Serialize;

use super::claims::{
    ClientClaims, ClientPermissions, ServerClaims, ServerPermissions, StandardClaims,
};
use super::keys::{PublicKey, Seed};
use super::token::{CLIENT_PURPOSE, SERVER_PURPOSE};
use super::{chain, ksuid, token};
use crate::statement::SignError;

/// The issuer name in tokens of Choria's own tool.
const ISSUER_NAME: &str = "Choria Tokens Package";

/// An issuer of tokens: that of an organisation, or a chain issuer that it has authorised.
#[derive(Clone, Debug)]
pub struct Issuer {
    seed: Seed,
    chain: Option<Chain>,
}

/// The data that a chain issuer adds to the tokens that it makes.
#[derive(Clone, Debug)]
struct Chain {
    id: String,
    trust_chain_signature: String,
    expires_at: i64,
}

/// The content of a user's token that is to be made.
#[derive(Clone, Debug)]
pub struct ClientToken<'a> {
    /// The caller id of the user's requests.
    pub caller_id: &'a str,
    /// The actions that the user may run: `agent.action`, `agent.*` or `*`.
    pub agents: &'a [&'a str],
    /// The organisation. Choria's default is `choria`.
    pub organisation: &'a str,
    /// Permissions in addition to `agents`.
    pub permissions: ClientPermissions,
    /// The user's key.
    pub public_key: PublicKey,
    /// The lifetime of the token, from now on.
    pub validity: Duration,
}

/// The content of a node's token that is to be made.
#[derive(Clone, Debug)]
pub struct ServerToken<'a> {
    /// The node's identity.
    pub identity: &'a str,
    /// The collectives that the node may join.
    pub collectives: &'a [&'a str],
    /// The organisation. Choria's default is `choria`.
    pub organisation: &'a str,
    /// The node's permissions.
    pub permissions: ServerPermissions,
    /// The node's key.
    pub public_key: PublicKey,
    /// The lifetime of the token, from now on.
    pub validity: Duration,
}

/// The reason why no token was made.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum IssueError {
    /// A chain issuer cannot authorise other chain issuers.
    #[error("a chain issuer cannot authorise other chain issuers")]
    Chained,
    /// The system has no randomness.
    #[error(transparent)]
    Random(#[from] SignError),
}

impl Issuer {
    /// Creates the issuer of an organisation.
    #[must_use]
    pub fn new(seed: Seed) -> Self {
        Self { seed, chain: None }
    }

    /// Returns the key that verifies this issuer's own signatures.
    #[must_use]
    pub fn public(&self) -> PublicKey {
        self.seed.public()
    }

    /// Makes a user's token.
    pub fn client(&self, token: &ClientToken<'_>, now: UnixTime) -> Result<String, IssueError> {
        let standard = self.standard(CLIENT_PURPOSE, token.public_key, token.validity, now)?;
        Ok(self.sign(&client_claims(token, standard)))
    }

    /// Makes a node's token.
    pub fn server(&self, token: &ServerToken<'_>, now: UnixTime) -> Result<String, IssueError> {
        let standard = self.standard(SERVER_PURPOSE, token.public_key, token.validity, now)?;
        Ok(self.sign(&ServerClaims {
            identity: token.identity.to_owned(),
            collectives: owned(token.collectives),
            permissions: Some(token.permissions.clone()),
            organisation: token.organisation.to_owned(),
            pub_subjects: Vec::new(),
            standard,
        }))
    }

    /// Authorises the holder of `seed` to make tokens for the organisation. Returns the holder's
    /// own token, and the new issuer. `token.public_key` is replaced by the public key of `seed`.
    pub fn chain_issuer(
        &self,
        token: &ClientToken<'_>,
        seed: Seed,
        now: UnixTime,
    ) -> Result<(String, Self), IssueError> {
        if self.chain.is_some() {
            return Err(IssueError::Chained);
        }
        let mut standard = self.standard(CLIENT_PURPOSE, seed.public(), token.validity, now)?;
        let vouched = chain::chain_issuer_data(&standard.id, &standard.public_key);
        standard.trust_chain_signature = HEXLOWER.encode(&self.seed.sign(vouched.as_bytes()));
        standard.issuer = format!("{}{}", chain::ORGANISATION_PREFIX, self.public());
        let chain = Chain {
            id: standard.id.clone(),
            trust_chain_signature: standard.trust_chain_signature.clone(),
            expires_at: standard.expires_at.unwrap_or_default(),
        };
        let text = self.sign(&client_claims(token, standard));
        Ok((text, Self { seed, chain: Some(chain) }))
    }

    fn standard(
        &self,
        purpose: &str,
        public_key: PublicKey,
        validity: Duration,
        now: UnixTime,
    ) -> Result<StandardClaims, SignError> {
        let seconds = |seconds: u64| i64::try_from(seconds).unwrap_or(i64::MAX);
        let issued_at = seconds(now.as_secs());
        let mut claims = StandardClaims {
            purpose: purpose.to_owned(),
            public_key: public_key.to_string(),
            issuer: ISSUER_NAME.to_owned(),
            expires_at: Some(issued_at.saturating_add(seconds(validity.as_secs()))),
            not_before: Some(issued_at),
            issued_at: Some(issued_at),
            id: ksuid::generate(now.as_secs())?,
            ..StandardClaims::default()
        };
        if let Some(chain) = &self.chain {
            self.add_chain(chain, &mut claims);
        }
        Ok(claims)
    }

    fn add_chain(&self, chain: &Chain, claims: &mut StandardClaims) {
        let vouched = &chain.trust_chain_signature;
        let own = self.seed.sign(chain::chain_issuer_data(&claims.id, vouched).as_bytes());
        claims.trust_chain_signature = format!("{vouched}.{}", HEXLOWER.encode(&own));
        claims.issuer = format!("{}{}.{}", chain::CHAIN_PREFIX, chain.id, self.public());
        claims.issuer_expires_at = Some(chain.expires_at);
        claims.expires_at = claims.expires_at.map(|own| own.min(chain.expires_at));
    }

    fn sign(&self, claims: &impl Serialize) -> String {
        let json = serde_json::to_vec(claims).expect("claims have only string keys");
        token::sign(&json, &self.seed)
    }
}

fn client_claims(token: &ClientToken<'_>, standard: StandardClaims) -> ClientClaims {
    ClientClaims {
        callerid: token.caller_id.to_owned(),
        agents: owned(token.agents),
        organisation: token.organisation.to_owned(),
        permissions: Some(token.permissions.clone()),
        standard,
        ..ClientClaims::default()
    }
}

fn owned(texts: &[&str]) -> Vec<String> {
    texts.iter().map(|text| (*text).to_owned()).collect()
}
