//! The actions that a token permits.

use super::ClientClaims;

/// The agent that every caller with a token may use.
const DISCOVERY: &str = "discovery";

/// The actions that a v2 token permits by its own claims (go-choria
/// `providers/agent/mcorpc/authz_jwt.go`).
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Rights {
    /// `agent.action`, `agent.*` or `*`.
    pub agents: Vec<String>,
    /// True if a Rego policy decides. Such policies are not evaluated here.
    pub opa_policy: bool,
}

impl Rights {
    /// Returns true if the token's list permits the action. A token with a Rego policy, or without
    /// a list, permits no action.
    #[must_use]
    pub fn allow(&self, agent: &str, action: &str) -> bool {
        let listed = |entry: &String| match entry.split_once('.') {
            Some((known, "*")) => known == agent,
            Some((known, known_action)) => known == agent && known_action == action,
            None => entry == "*",
        };
        !self.opa_policy && self.agents.iter().any(listed)
    }

    /// Returns true if the token permits a request to this agent. `action` is the action in the
    /// request's body, if there is one. Every caller may use discovery.
    #[must_use]
    pub fn allow_request(&self, agent: &str, action: Option<&str>) -> bool {
        agent == DISCOVERY || action.is_some_and(|action| self.allow(agent, action))
    }
}

impl From<&ClientClaims> for Rights {
    fn from(claims: &ClientClaims) -> Self {
        Self { agents: claims.agents.clone(), opa_policy: !claims.opa_policy.is_empty() }
    }
}
