//! The first line of a stored job, which never changes.

use std::time::Duration;

use antiphon_playbook::Revision;
use data_encoding::HEXLOWER;
use ring::hmac;
use serde::{Deserialize, Serialize};
use serde_json::Value;

use super::selection::Selection;
use crate::environment::Environment;

/// The first line, in each version of the format.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "schema")]
pub(crate) enum Header {
    /// The format of 0.5.0.
    #[serde(rename = "antiphon.job.v1")]
    V1 { action: String },
    /// The format of 0.6.0, whose digest also covers defaults and secrets.
    #[serde(rename = "antiphon.job.v2")]
    V2(Box<Definition>),
    #[serde(rename = "antiphon.job.v3")]
    V3(Box<Definition>),
}

/// The inputs of a command, in the forms that the versions of the format compare.
#[derive(Clone)]
pub(crate) struct Inputs {
    /// The inputs without secret ones, and without the defaults of a DDL or task. A digest would confirm
    /// guesses of a password, and a new token or default must not keep a job from being finished.
    pub(crate) compared: Value,
    /// All inputs, for jobs of 0.6.0.
    pub(crate) all: Value,
}

/// The work of a job, and its origin.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Definition {
    /// The action without its inputs, such as `req puppet disable`.
    pub(crate) action: String,
    pub(crate) selection: Selection,
    pub(crate) inputs: InputsDigest,
    pub(crate) user: User,
    pub(crate) begun_ms: u64,
    /// The time after its beginning for which `--job` continues the job.
    pub(crate) lifetime_ms: u64,
    /// The rules of the release that has begun the job. `None` before 0.11.0.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) revision: Option<Revision>,
}

/// A salted digest, by which inputs are recognised without being stored.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct InputsDigest {
    salt: String,
    hmac_sha256: String,
}

/// The account that has begun a job, as the environment names it.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct User {
    pub(crate) account: String,
    /// The user who has changed to that account with `sudo`.
    pub(crate) sudo_user: Option<String>,
}

impl Header {
    pub(crate) fn action(&self) -> &str {
        match self {
            Self::V1 { action } => action,
            Self::V2(definition) | Self::V3(definition) => &definition.action,
        }
    }

    pub(crate) fn is_playbook(&self) -> bool {
        self.action().starts_with("playbook ")
    }

    pub(super) fn is_task(&self) -> bool {
        self.action().starts_with("task ")
    }

    pub(crate) fn definition(&self) -> Option<&Definition> {
        match self {
            Self::V1 { .. } => None,
            Self::V2(definition) | Self::V3(definition) => Some(definition),
        }
    }

    /// Returns true if the job is known to have this action and these inputs.
    pub(super) fn is_for(&self, action: &str, inputs: &Inputs) -> bool {
        self.action() == action && self.has_inputs(inputs)
    }

    /// Returns true if the job is known to have these inputs.
    pub(super) fn has_inputs(&self, inputs: &Inputs) -> bool {
        match self {
            Self::V1 { .. } => false,
            Self::V2(definition) => definition.inputs.matches(&inputs.all),
            Self::V3(definition) => definition.inputs.matches(&inputs.compared),
        }
    }
}

impl Definition {
    pub(crate) fn lifetime(&self) -> Duration {
        Duration::from_millis(self.lifetime_ms)
    }

    pub(crate) fn expires_ms(&self) -> u64 {
        self.begun_ms.saturating_add(self.lifetime_ms)
    }

    pub(crate) fn is_expired(&self, now_ms: u64) -> bool {
        now_ms >= self.expires_ms()
    }
}

impl InputsDigest {
    pub(super) fn new(inputs: &Value, salt: String) -> Self {
        let mut inputs = inputs.clone();
        inputs.sort_all_objects();
        let key = hmac::Key::new(hmac::HMAC_SHA256, salt.as_bytes());
        let digest = hmac::sign(&key, inputs.to_string().as_bytes());
        Self { salt, hmac_sha256: HEXLOWER.encode(digest.as_ref()) }
    }

    pub(super) fn salt(&self) -> &str {
        &self.salt
    }

    fn matches(&self, inputs: &Value) -> bool {
        *self == Self::new(inputs, self.salt.clone())
    }
}

impl User {
    pub(super) fn of(environment: &Environment) -> Self {
        let account = environment.get("USER").or_else(|| environment.get("LOGNAME"));
        let by_number = || format!("uid {}", rustix::process::geteuid().as_raw());
        Self {
            account: account.map_or_else(by_number, str::to_owned),
            sudo_user: environment.get("SUDO_USER").map(str::to_owned),
        }
    }

    pub(crate) fn describe(&self) -> String {
        match &self.sudo_user {
            Some(sudo_user) => format!("{sudo_user} as {}", self.account),
            None => self.account.clone(),
        }
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn job_of_the_second_format_keeps_its_digest_of_all_inputs() {
        let inputs = Inputs { compared: json!({}), all: json!({"token": "old"}) };
        let definition = Box::new(Definition {
            action: "task shop".to_owned(),
            selection: Selection::default(),
            inputs: InputsDigest::new(&inputs.all, "salt".to_owned()),
            user: User::default(),
            begun_ms: 0,
            lifetime_ms: 0,
            revision: None,
        });
        let other = Inputs { all: json!({"token": "new"}), ..inputs.clone() };

        let header = Header::V2(definition);

        assert!(header.has_inputs(&inputs) && !header.has_inputs(&other));
    }
}
