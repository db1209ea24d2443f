//! Puts a new configuration in force. All that can fail was done before, so the change is whole, and
//! no message is handled in between.

use std::{sync::Arc, time::Duration};

use antiphon_admin::{ReloadOutcome, ReloadQuery, UnappliedConfig, Use};
use antiphon_core::{Event, policy::Policy};
use antiphon_identity::Names;
use tokio::sync::{mpsc, oneshot};

use super::{PolicyOrder, Shell, ShellGone, TaskSlot, trust::TrustChange};
use crate::{
    config::Config,
    credentials::{tls_files::LoadedCredentials, vouch::Voucher},
};

/// Limit for reloads that wait. Callers wait while the queue is full.
const RELOADS_LEN_MAX: usize = 4;

/// A request for a reload, and the channel for its result.
pub(crate) type ReloadOrder = (ReloadQuery, oneshot::Sender<ReloadOutcome>);

/// A handle that makes the gateway read its files again. Cheap to clone.
#[derive(Clone, Debug)]
pub struct Reloads(mpsc::Sender<ReloadOrder>);

/// The tasks that a reload starts or replaces.
pub(crate) struct Reloadable {
    pub(crate) orders: Reloads,
    /// The task that watches the files of `[vouch]`.
    pub(crate) vouch: TaskSlot,
}

/// A configuration that has been checked, with all that was read for it.
pub(crate) struct NewConfig {
    pub(crate) config: Arc<Config>,
    pub(crate) loaded: LoadedCredentials,
    pub(crate) names: Arc<Names>,
    /// The policy; `None`: the one in force stays.
    pub(crate) policy: Option<PolicyOrder>,
}

impl Reloads {
    pub(crate) fn new() -> (Self, mpsc::Receiver<ReloadOrder>) {
        let (orders, receiver) = mpsc::channel(RELOADS_LEN_MAX);
        (Self(orders), receiver)
    }

    /// Reads the configuration and the policy again, and applies them unless this is a dry run.
    pub async fn reload(&self, query: ReloadQuery) -> Result<ReloadOutcome, ShellGone> {
        let (sender, outcome) = oneshot::channel();
        self.0.send((query, sender)).await.map_err(|_| ShellGone)?;
        outcome.await.map_err(|_| ShellGone)
    }
}

impl Shell {
    pub(crate) fn reconfigure(&mut self, new: NewConfig) {
        let NewConfig { config, loaded, names, policy } = new;
        self.state.retired.follow(&self.config, self.notary.credentials().trust(), &config);
        let own_hosts =
            |config: &Config| config.naming.names.get(&config.region).map_or(0, Vec::len);
        // A sibling that the operator has removed is no longer missed.
        if (1..own_hosts(&self.config)).contains(&own_hosts(&config)) {
            self.state.troubles.had_sibling = false;
        }
        self.config = Arc::clone(&config);
        self.answers.configure(&config);
        self.verifiers.renew(config.policy.callers.clone());
        self.configure_buckets();
        self.state.policy.file = self.policy_file();
        if let Some(policy) = policy {
            self.on_policy_order(policy);
        }
        if let Some(audit) = &config.audit {
            self.audit.set_limits(audit.bytes_max, audit.keep);
        }
        self.interest.iter().for_each(|interest| interest.reconfigure(&config));
        self.nodes.change(|list, _| list.set_offline_node_retention(config.known_for()));
        self.member.reach = config.reach;
        self.state.troubles.retain_seeds(&config.seeds);
        // The core comes first, because the configuration may change its list of regions.
        let core = Box::new(config.core(self.member.incarnation));
        let actions = self.turn(Event::Reconfigured { config: core });
        self.derive_trust();
        let loaded = self.usable_part(loaded, &names);
        // Other threads sign meanwhile, and the new entries may need the CAs of the new list.
        self.start_vouching();
        self.replace_trust_before(
            actions,
            loaded.credentials.clone(),
            names,
            TrustChange::Operator,
        );
        self.watch_link_files(&loaded);
        self.follow_vouch_certificate();
    }

    /// Verifies callers, and signs for them, as the configuration in force states.
    pub(crate) fn start_verifying(&mut self) {
        self.verifiers.renew(self.config.policy.callers.clone());
        self.start_vouching();
    }

    fn start_vouching(&mut self) {
        let Some(vouching) = self.config.vouch.clone() else {
            self.certificates.remove(Use::Vouch);
            self.reloadable.vouch.replace(async {});
            return self.verifiers.vouch_with(None);
        };
        let vouching = vouching.succeeding(self.verifiers.vouching().as_deref());
        let (voucher, following) = Voucher::start(vouching, self.certificates.clone());
        voucher.set_list(self.listed_callers());
        self.reloadable.vouch.replace(following);
        self.verifiers.vouch_with(Some(voucher));
    }

    /// Reports the end of the certificate to vouch with to the core, if it has changed.
    pub(super) fn follow_vouch_certificate(&mut self) {
        let end = self.verifiers.vouching().and_then(|vouching| vouching.not_after());
        let until = end.map(|end| Duration::from_secs(end.as_secs()));
        if std::mem::replace(&mut self.state.vouches_until, until) != until {
            self.drive(Event::VouchCertificate { until });
        }
    }

    /// Returns a copy of the policy in force.
    pub(crate) fn policy_in_force(&mut self) -> Policy {
        self.core.policy().clone()
    }

    /// Notes how the configuration file differs from the one in force, for reports.
    pub(crate) fn on_config_file(&mut self, unapplied: Option<UnappliedConfig>) {
        self.state.files.config = unapplied;
    }

    /// Notes the content of the policy file, for reports; `None`: it is invalid.
    pub(crate) fn on_policy_file(&mut self, policy: Option<Policy>) {
        self.state.files.policy_changed = policy.as_ref() != Some(self.core.policy());
        self.state.policy_on_disk = policy;
    }
}
