//! The hosts and CAs that the operator has removed. Their gateways may keep dialling, and a report of
//! these refusals would advise adding them again.

use std::collections::VecDeque;

use antiphon_core::RegionId;
use antiphon_identity::TrustBundle;

use crate::config::Config;

/// Limit for the names that are remembered. Beyond it, the oldest is forgotten.
const NAMES_MAX: usize = 1024;

/// The names that reloads have removed, the newest first.
#[derive(Debug, Default)]
pub(in crate::shell) struct Retired(VecDeque<Name>);

#[derive(Debug)]
enum Name {
    Host(String),
    Ca { subject: String, region: RegionId },
}

impl Retired {
    /// Notes what a reload removes. `trust` is that of the configuration `before`.
    pub(in crate::shell) fn follow(
        &mut self,
        before: &Config,
        trust: &TrustBundle,
        after: &Config,
    ) {
        for (region, hosts) in &before.naming.names {
            let cas = trust
                .authorities()
                .filter(|ca| trust.regions_of(ca).any(|name| name == region.as_str()));
            let cas =
                cas.map(|ca| Name::Ca { subject: ca.name.to_owned(), region: region.clone() });
            for name in hosts.iter().cloned().map(Name::Host).chain(cas) {
                self.0.push_front(name);
            }
        }
        // A list of regions takes over the names of the file, and records removals itself.
        self.0.retain(|name| after.regions.is_none() && !name.is_in(after));
        self.0.truncate(NAMES_MAX);
    }

    /// Returns true if the reason of a refusal is that a retired host or CA is unknown.
    pub(in crate::shell) fn explains(&self, reason: &str, config: &Config) -> bool {
        // The installer's record also covers removals before the gateway's start.
        let mut recorded = config.removed.iter().cloned().map(Name::Host);
        self.0.iter().any(|name| name.is_refused_by(reason))
            || recorded.any(|name| name.is_refused_by(reason) && !name.is_in(config))
    }
}

impl Name {
    fn is_in(&self, config: &Config) -> bool {
        match self {
            // A host that is still dialled has lost its name by mistake.
            Self::Host(host) => {
                config.naming.names.values().flatten().any(|name| name == host)
                    || config.seeds.iter().any(|seed| seed.host() == host)
            }
            Self::Ca { region, .. } => config.naming.names.contains_key(region),
        }
    }

    fn is_refused_by(&self, reason: &str) -> bool {
        match self {
            Self::Host(host) => reason
                .split(['(', ')', ',', ' '])
                .any(|word| word.strip_prefix("DNS:") == Some(host)),
            Self::Ca { subject, .. } => {
                reason.ends_with(&format!("its issuer {subject} is unknown"))
            }
        }
    }
}
