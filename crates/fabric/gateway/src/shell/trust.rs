//! The trust in other gateways: the CAs, their revocation lists, and the rules by which certificates
//! name regions, from the configuration and from the list of regions. [`Shell::replace_trust`] is the
//! only place where it changes.

use std::{sync::Arc, time::Duration};

use antiphon_admin::Use;
use antiphon_core::{Action, Event, GatewayId, Hello, LinkOrder};
use antiphon_identity::{
    CertificateDer, Credentials, Date, IdentityError, Names, Purpose, UnixTime, vault::KeeperTarget,
};
use tokio::sync::{mpsc, watch};

use super::{Shell, TaskSlot};
use crate::{
    credentials::{
        notary::Notary,
        renewal::{FileDigests, Files, Renewal},
        tls_files::LoadedCredentials,
    },
    link::{LinkCommand, LinkTls},
};

/// Limit for renewed credentials that wait for the shell.
const RENEWALS_LEN_MAX: usize = 1;

/// Interval at which the known adverts are verified again, because their certificates expire.
const REVERIFY_PERIOD: Duration = Duration::from_secs(600);
/// Limit for the adverts that are verified again in one step, because the loop waits meanwhile.
const REVERIFY_STEP: usize = 16;

/// The progress of verifying the known adverts again.
#[derive(Debug, Default)]
pub(super) struct Reverification {
    /// When the next step is due.
    due: Duration,
    /// The last gateway of the previous step; `None` between two rounds.
    after: Option<GatewayId>,
}

/// The parts besides the notary that depend on trust.
pub(crate) struct TrustUsers {
    /// The credentials in the files of `[link] tls`, without the trust of the list of regions.
    pub(crate) configured: Credentials,
    /// The settings for handshakes; `None` in a simulated network, where no files are watched.
    pub(crate) handshakes: Option<watch::Sender<LinkTls>>,
    /// The task that watches the files of `[link] tls`.
    pub(crate) renewal: TaskSlot,
    /// The files that Vault renews.
    pub(crate) enrolment: Option<KeeperTarget>,
}

/// The cause of a change of trust.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum TrustChange {
    /// The watched files have changed, which may be one step of a renewal at all gateways.
    Files,
    /// An operator has applied a configuration, or has changed the list of regions.
    Operator,
}

impl Shell {
    /// Watches the files of the configuration in force, whose content `loaded` is in use. Renewals
    /// of earlier files that still wait are discarded.
    pub(crate) fn watch_link_files(&mut self, loaded: &LoadedCredentials) {
        let (config, names) = (&self.config, self.notary.names());
        let files = config.link.tls.files.clone();
        self.share_link_rules(Arc::clone(&names));
        if self.trust_users.handshakes.is_none() {
            return self.certificates.configured(Use::Link, &files, &loaded.credentials);
        }
        let (region, gateway) = (config.region.to_string(), config.gateway.to_string());
        let check = Renewal::same_identity(&names, region, gateway);
        let files = Files::new((Use::Link, files), loaded, self.certificates.clone(), check);
        let (shell, renewals) = mpsc::channel(RENEWALS_LEN_MAX);
        self.inputs.renewals = renewals;
        self.trust_users.renewal.replace(Renewal { files, shell }.run());
    }

    /// Gives the rules in force to the tasks that judge renewed certificates.
    fn share_link_rules(&self, names: Arc<Names>) {
        let rules = Arc::new(self.config.link_rules(names, self.list.trust.clone()));
        self.certificates.set_link_rules(Arc::clone(&rules));
        if let Some(enrolment) = &self.trust_users.enrolment {
            enrolment.replace(rules.files.clone(), move |next| rules.check_enrolled(next));
        }
    }

    /// Returns the credentials that a reload has read, but with the certificate in use if theirs
    /// will not work.
    pub(super) fn usable_part(
        &self,
        loaded: LoadedCredentials,
        names: &Arc<Names>,
    ) -> LoadedCredentials {
        self.share_link_rules(Arc::clone(names));
        let files = &self.config.link.tls.files;
        match self.certificates.kept_instead_of(Use::Link, files, &loaded.credentials) {
            // Without digests, the watcher reads the files again, and reports the reason.
            Some((credentials, _)) => {
                LoadedCredentials { credentials, digests: FileDigests::default() }
            }
            None => loaded,
        }
    }

    /// Starts to use renewed credentials. Our adverts are signed again with them.
    pub(super) fn on_renewed(&mut self, credentials: Credentials) {
        if credentials.chain() == self.trust_users.configured.chain() {
            tracing::info!("read the CAs and CRLs for links again");
        } else {
            tracing::info!(not_after = %Date(credentials.not_after()), "certificate renewed");
        }
        self.replace_trust(credentials, self.notary.names(), TrustChange::Files);
    }

    /// Puts credentials, names and the list of regions in force for handshakes, statements, open
    /// links and known adverts.
    pub(super) fn replace_trust(
        &mut self,
        configured: Credentials,
        names: Arc<Names>,
        cause: TrustChange,
    ) {
        self.replace_trust_before(Vec::new(), configured, names, cause);
    }

    /// Does the same, and carries out `actions` as soon as their dials use the new trust.
    pub(super) fn replace_trust_before(
        &mut self,
        actions: Vec<Action>,
        configured: Credentials,
        names: Arc<Names>,
        cause: TrustChange,
    ) {
        let credentials = self.list.trust.apply(&configured);
        self.trust_users.configured = configured;
        self.share_link_rules(Arc::clone(&names));
        if let Some(handshakes) = &self.trust_users.handshakes {
            handshakes.send_replace(LinkTls::new(&credentials, &names));
        }
        self.update_trust(&credentials);
        let same = credentials.fingerprint() == self.notary.credentials().fingerprint();
        self.notary.replace(credentials, names);
        self.perform_all(actions);
        self.close_untrusted_links();
        self.drive(Event::CredentialsChanged { is_renewed: !same });
        self.orders.review_signatures();
        self.forget_untrusted_gateways(cause);
        if !same {
            self.state.open_links.renew_all(self.clock.now().unix);
        }
        self.publish_member();
        // A revoked gateway may have got a new key.
        if cause == TrustChange::Operator || self.core.exclusion().is_some() {
            self.state.troubles.trust_changed();
            self.drive(self.trust_changed());
        }
    }

    /// Returns true if trust has changed, and a link that has just come up does not satisfy it. Its
    /// handshake began before the change.
    pub(super) fn is_outdated(
        &self,
        peer: &Hello,
        chains: &[Vec<CertificateDer<'static>>],
    ) -> bool {
        let now = UnixTime::since_unix_epoch(self.clock.now().unix);
        self.notary.renewals() > 0
            && chains.iter().any(|chain| verify(&self.notary, peer, chain, now).is_err())
    }

    /// Closes the links to peers that are no longer trusted: at once if the certificate is revoked,
    /// and otherwise unless the peer soon presents another one.
    pub(super) fn close_untrusted_links(&mut self) {
        let unix = self.clock.now().unix;
        let (notary, now) = (&self.notary, UnixTime::since_unix_epoch(unix));
        let check =
            |peer: &Hello, chain: &[CertificateDer<'static>]| verify(notary, peer, chain, now);
        let at_once = |error: &IdentityError| {
            matches!(error, IdentityError::Revoked | IdentityError::Removed { .. })
        };
        for (link, gateway, error) in self.state.open_links.untrusted(unix, check, at_once) {
            self.refused("link", error.kind(), &format!("{gateway}: {error}"));
            let reason = format!("the peer's certificate is no longer trusted: {error}");
            self.links.submit(LinkCommand::Order(LinkOrder::CloseLink { link, reason }));
        }
    }

    /// Makes the core forget the gateways whose adverts no longer verify. While files are renewed,
    /// only a revocation counts: a gateway may have a new certificate, and sign with it soon.
    fn forget_untrusted_gateways(&mut self, cause: TrustChange) {
        let revoked = IdentityError::Revoked.kind();
        let counts = |kind| cause == TrustChange::Operator || kind == revoked;
        let (mut gateways, mut unverified) = (Vec::new(), Vec::new());
        for (gateway, sealed) in self.core.signed_topologies() {
            match self.notary.open_advert(sealed.clone()) {
                Ok(_) => {}
                Err(error) if counts(error.kind()) => gateways.push(gateway.clone()),
                Err(_) => unverified.push(gateway.clone()),
            }
        }
        if !unverified.is_empty() {
            self.drive(Event::Unverified { gateways: unverified });
        }
        for gateway in &gateways {
            tracing::warn!(%gateway, "this gateway is no longer trusted");
            self.state.troubles.gone(gateway);
        }
        if !gateways.is_empty() {
            self.state.open_links.demand_handshakes(&gateways, self.clock.now().unix);
            self.drive(Event::Distrusted { gateways });
        }
    }

    /// Verifies some known adverts again, if that is due. A peer could otherwise keep a gateway with
    /// an expired certificate in the fabric, by advertising a link to it.
    pub(super) fn reverify_adverts(&mut self) {
        let now = self.clock.now().mono;
        let Reverification { due, after } = &mut self.state.reverification;
        if now < *due {
            return;
        }
        let rest = self.core.signed_topologies().filter(|(it, _)| Some(*it) > after.as_ref());
        let step: Vec<_> = rest.take(REVERIFY_STEP).collect();
        *after = step.last().map(|(gateway, _)| (*gateway).clone());
        *due = now + if after.is_some() { Duration::from_secs(1) } else { REVERIFY_PERIOD };
        let refused = step
            .into_iter()
            .filter(|(_, sealed)| self.notary.open_advert((*sealed).clone()).is_err());
        let gateways: Vec<GatewayId> = refused.map(|(gateway, _)| gateway.clone()).collect();
        if !gateways.is_empty() {
            self.drive(Event::Unverified { gateways });
        }
    }
}

/// Checks a peer's certificate as a new link would: its CA must be trusted for its region, and it
/// must still name the region and the gateway of the hello.
fn verify(
    notary: &Notary,
    peer: &Hello,
    chain: &[CertificateDer<'static>],
    now: UnixTime,
) -> Result<(), IdentityError> {
    let chain = chain.split_first().ok_or(IdentityError::NoCertificate)?;
    let (credentials, names) = (notary.credentials(), notary.names());
    let (identity, _) =
        credentials.trust().verify_member(&names, chain, now, Purpose::Statement)?;
    identity.require_region(peer.region.as_str())?;
    identity.require_gateway(peer.gateway.as_str())
}

#[cfg(test)]
mod tests {
    use antiphon_identity::CommonName;

    use super::*;
    use crate::testing::{Authority, hello};

    #[test]
    fn a_link_is_not_trusted_once_its_name_or_its_ca_belongs_to_another_region() {
        let (ours, theirs) = (Authority::new(), Authority::named("theirs"));
        let chain = theirs.issue("us-1", &[], &["gw.example.net"]).load().unwrap().chain().to_vec();
        let verdict = |name_of: &str, ca_of: &str| {
            let mut files = ours.issue("eu-1", &["antiphon://acme/eu/eu-1"], &[]);
            files.region_cas = [(ca_of.to_owned(), theirs.folder().join("ca.pem"))].into();
            let names = [(name_of.to_owned(), vec!["gw.example.net".to_owned()])].into();
            let names = Arc::new(Names::new("acme", &names, CommonName::Ignored).unwrap());
            let notary = Notary::new("acme".parse().unwrap(), names, files.load().unwrap());
            verify(&notary, &hello("us-1"), &chain, UnixTime::now())
        };
        assert_eq!(verdict("us", "us"), Ok(()));
        assert!(matches!(verdict("us", "ap"), Err(IdentityError::ForeignCa { .. })));
        assert!(matches!(verdict("ap", "ap"), Err(IdentityError::RegionMismatch { .. })));
    }
}
