//! Names the halts that a change of the configuration or of the list would put in force.

use std::sync::Arc;

use antiphon_admin::{orders::warn_of_return, regions::RegionList};
use antiphon_core::{HaltSettings, policy::Policy};

use crate::{config::Config, shell::Shell};

impl Shell {
    /// Returns a warning for each halt that returns with another configuration and policy.
    pub(crate) fn halts_returning_at_reload(
        &self,
        config: &Config,
        policy: &Policy,
    ) -> Vec<String> {
        let list = config.region_list(self.core.region_list().entries().cloned().map(Arc::new));
        self.halts_returning(config, policy, &list)
    }

    /// Returns a warning for each halt that returns with these settings.
    pub(in crate::shell) fn halts_returning(
        &self,
        config: &Config,
        policy: &Policy,
        list: &RegionList,
    ) -> Vec<String> {
        let core = config.core(self.member.incarnation);
        let refused = core.regions.iter().flat_map(|settings| &settings.refuse);
        let removed = list.regions().filter(|region| list.is_removed(region)).chain(refused);
        let removed = removed.filter(|region| **region != core.region).cloned().collect();
        let then = HaltSettings {
            region: &core.region,
            policy,
            spokes: &core.spokes,
            is_site: core.is_site,
            removed: &removed,
        };
        self.core.returning_halts(then).iter().map(warn_of_return).collect()
    }
}
