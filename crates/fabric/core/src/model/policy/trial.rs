//! The difference that another policy would make.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::{Direction, Effect, Verdict};
use crate::model::id::RegionId;

/// A kind of request about which another policy would decide differently.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Change {
    /// The direction of the requests.
    pub direction: Direction,
    /// The region of the client.
    pub from: RegionId,
    /// The region of the nodes.
    pub to: RegionId,
    /// The collective.
    pub collective: String,
    /// The agent.
    pub agent: String,
    /// The action; `None` if the requests have none, or if it was not read.
    pub action: Option<String>,
    /// The caller that the requests name, proved or not.
    pub caller: String,
    /// The number of such requests in the last minutes.
    pub count: u64,
    /// The decision of the present policy.
    pub before: Judged,
    /// The decision of the other policy.
    pub after: Judged,
}

/// The decision of a policy about a kind of request.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Judged {
    /// `allow` or `deny`; `None` if it depends on the action, which was not read.
    #[schemars(with = "Option<String>")]
    pub effect: Option<Effect>,
    /// The rule that decides; `None` if no rule matches.
    pub rule: Option<String>,
}

impl Judged {
    pub(crate) fn of(verdict: Verdict<'_>) -> Self {
        match verdict {
            Verdict::Ruled(effect, rule) => {
                Self { effect: Some(effect), rule: rule.map(|rule| rule.name.clone()) }
            }
            Verdict::WantsAction | Verdict::WantsProof | Verdict::Forged => {
                Self { effect: None, rule: None }
            }
        }
    }
}
