//! The claims in tokens. The names of the fields and their order are those of `choria-io/tokens`
//! (`standard.go`, `client_id.go`, `server.go`).

use std::collections::BTreeMap;

use serde::{Deserialize, Deserializer, Serialize};

/// The claims that every token has. Times are in whole seconds since 1970.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct StandardClaims {
    /// The kind of token, for example `choria_client_id`.
    pub purpose: String,
    /// The trust chain signature in hex. In a token from a chain issuer, it has two halves, joined
    /// by a dot.
    #[serde(rename = "tcs", skip_serializing_if = "String::is_empty")]
    pub trust_chain_signature: String,
    /// The holder's Ed25519 key in hex.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub public_key: String,
    /// The time at which the issuer's own token expires.
    #[serde(
        rename = "issexp",
        skip_serializing_if = "Option::is_none",
        deserialize_with = "seconds"
    )]
    pub issuer_expires_at: Option<i64>,
    /// Free text. `I-<key>` in a chain issuer's own token, and `C-<id>.<key>` in a token that it
    /// made.
    #[serde(rename = "iss", skip_serializing_if = "String::is_empty")]
    pub issuer: String,
    /// The subject. Only provisioning tokens have one.
    #[serde(rename = "sub", skip_serializing_if = "String::is_empty")]
    pub subject: String,
    /// The first second in which the token is no longer valid.
    #[serde(rename = "exp", skip_serializing_if = "Option::is_none", deserialize_with = "seconds")]
    pub expires_at: Option<i64>,
    /// The first second in which the token is valid.
    #[serde(rename = "nbf", skip_serializing_if = "Option::is_none", deserialize_with = "seconds")]
    pub not_before: Option<i64>,
    /// The time at which the token was made.
    #[serde(rename = "iat", skip_serializing_if = "Option::is_none", deserialize_with = "seconds")]
    pub issued_at: Option<i64>,
    /// The token's id, a KSUID.
    #[serde(rename = "jti", skip_serializing_if = "String::is_empty")]
    pub id: String,
}

/// A user's token, purpose `choria_client_id`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct ClientClaims {
    /// The caller id of the user's requests, usually `kind=name`.
    pub callerid: String,
    /// The actions that the user may run: `agent.action`, `agent.*` or `*`.
    #[serde(skip_serializing_if = "Vec::is_empty", deserialize_with = "or_default")]
    pub agents: Vec<String>,
    /// The organisation, which determines the issuer.
    #[serde(rename = "ou", skip_serializing_if = "String::is_empty")]
    pub organisation: String,
    /// Properties that policies may use.
    #[serde(skip_serializing_if = "BTreeMap::is_empty", deserialize_with = "or_default")]
    pub user_properties: BTreeMap<String, String>,
    /// A policy for the Open Policy Agent.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub opa_policy: String,
    /// Permissions in addition to `agents`. If absent, there are none.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub permissions: Option<ClientPermissions>,
    /// Additional subjects that the user may publish on at the broker.
    #[serde(skip_serializing_if = "Vec::is_empty", deserialize_with = "or_default")]
    pub pub_subjects: Vec<String>,
    /// Additional subjects that the user may subscribe to at the broker.
    #[serde(skip_serializing_if = "Vec::is_empty", deserialize_with = "or_default")]
    pub sub_subjects: Vec<String>,
    /// The claims that every token has.
    #[serde(flatten)]
    pub standard: StandardClaims,
}

/// A node's token, purpose `choria_server`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct ServerClaims {
    /// The node's identity.
    pub identity: String,
    /// The collectives that the node may join.
    #[serde(deserialize_with = "or_default")]
    pub collectives: Vec<String>,
    /// The node's permissions. If absent, there are none.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub permissions: Option<ServerPermissions>,
    /// The organisation, which determines the issuer.
    #[serde(rename = "ou", skip_serializing_if = "String::is_empty")]
    pub organisation: String,
    /// Additional subjects that the node may publish on at the broker.
    #[serde(skip_serializing_if = "Vec::is_empty", deserialize_with = "or_default")]
    pub pub_subjects: Vec<String>,
    /// The claims that every token has.
    #[serde(flatten)]
    pub standard: StandardClaims,
}

/// Declares a set of permissions. Each one is omitted from the JSON unless it is true.
macro_rules! permissions {
    ($(#[$doc:meta])* $name:ident { $($(#[$field_doc:meta])* $field:ident,)+ }) => {
        $(#[$doc])*
        #[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
        #[serde(default)]
        pub struct $name {
            $($(#[$field_doc])* #[serde(skip_serializing_if = "std::ops::Not::not")] pub $field: bool,)+
        }
    };
}

permissions!(
    /// The permissions of a user, in addition to running actions.
    ClientPermissions {
        /// Full access to Choria Streams.
        streams_admin,
        /// Use of Choria Streams.
        streams_user,
        /// Access to lifecycle and machine events.
        events_viewer,
        /// Participation in leader elections.
        election_user,
        /// Use of the broker's system account.
        system_user,
        /// Use of governors.
        governor,
        /// All permissions.
        org_admin,
        /// Requests to nodes, signed by the user.
        fleet_management,
        /// Requests to nodes, but only if a delegator signs them.
        signed_fleet_management,
        /// A long-lived token, for services.
        service,
        /// Signing of requests for other callers.
        authentication_delegator,
        /// Provisioning of nodes.
        provisioner,
    }
);

permissions!(
    /// The permissions of a node, in addition to answering requests.
    ServerPermissions {
        /// Submission of messages.
        submission,
        /// Read access to Choria Streams.
        streams,
        /// Use of governors.
        governor,
        /// Answering of service requests.
        service_host,
    }
);

/// Deserialises `null` as the default, because Go writes an empty list as `null`.
fn or_default<'de, D: Deserializer<'de>, T: Default + Deserialize<'de>>(
    deserializer: D,
) -> Result<T, D::Error> {
    Ok(Option::deserialize(deserializer)?.unwrap_or_default())
}

/// Deserialises a numeric date. A fraction is allowed (RFC 7519, 2) and cut off, as in Go.
fn seconds<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Option<i64>, D::Error> {
    #[derive(Deserialize)]
    #[serde(untagged)]
    enum Date {
        Whole(i64),
        Fraction(f64),
    }
    let date = Option::<Date>::deserialize(deserializer)?;
    Ok(date.map(|date| match date {
        Date::Whole(seconds) => seconds,
        #[expect(clippy::cast_possible_truncation, reason = "the conversion saturates")]
        Date::Fraction(seconds) => seconds as i64,
    }))
}
