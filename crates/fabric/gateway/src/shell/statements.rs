//! Signs adverts, beacons and endpoint records. A signature takes less than a
//! millisecond even with RSA, and there are only a few of these statements per second. So they need
//! no thread pool, and stay in order.

use std::sync::Arc;

use antiphon_admin::Use;
use antiphon_core::{AdvertContent, AdvertDraft, Beacon, Event, Member};
use antiphon_identity::{Credentials, ExpiryStage, UnixTime};

use super::{Shell, expiry::ExpiryWarning, facts};

impl Shell {
    /// Signs an advert. If it has a new state or incarnation, gossip publishes that too: others keep the
    /// record with the highest incarnation, which may be that of a run with a wrong clock.
    pub(super) fn originate(&mut self, draft: AdvertDraft) -> Option<Event> {
        if let AdvertContent::Topology(topology) = &draft.content
            && (topology.state != self.member.state
                || Some(draft.stamp.incarnation) != self.state.advertised)
        {
            self.state.advertised = Some(draft.stamp.incarnation);
            self.member.state = topology.state;
            self.publish_member();
        }
        match self.notary.sign_advert(draft) {
            Ok(advert) => Some(Event::Originated { advert }),
            Err(error) => {
                tracing::error!(%error, "cannot sign an advert");
                None
            }
        }
    }

    /// Publishes our endpoint record by gossip.
    pub(super) fn publish_member(&self) {
        let incarnation = self.state.advertised.unwrap_or(self.member.incarnation);
        let sealed = match self.notary.sign_endpoint(Member { incarnation, ..self.member.clone() })
        {
            Ok(sealed) => sealed,
            Err(error) => {
                tracing::error!(%error, "cannot sign the endpoint record");
                return;
            }
        };
        if let Err(error) = self.gossip.publish(&sealed) {
            tracing::error!(%error, "cannot publish the endpoint record");
        }
    }

    pub(super) fn publish_beacon(&mut self, subject: String, beacon: Beacon) {
        match self.notary.sign_beacon(beacon) {
            Ok(sealed) => self.broker.publish_unmarked(subject, sealed),
            Err(error) => tracing::error!(%error, "cannot sign a beacon"),
        }
    }

    /// Logs warnings about our certificates that expire soon.
    pub(super) fn warn_of_expiry(&mut self) {
        let certificates = &self.certificates;
        for ExpiryWarning { certificate, left, stage } in
            self.state.expiry.due(self.clock.now().unix, || certificates.all())
        {
            let (of, file) = (certificate.of.as_str(), &certificate.file);
            let (end, days) = (&certificate.not_after_date, left.as_secs() / 86_400);
            let next = (certificate.of == Use::Vouch).then(|| self.config.setup.vouch_renewal());
            match stage {
                ExpiryStage::Day if left.is_zero() => {
                    tracing::error!(of, file, end, next, "a certificate has expired");
                }
                ExpiryStage::Month | ExpiryStage::Week => {
                    tracing::warn!(of, file, end, days, next, "a certificate expires soon");
                }
                ExpiryStage::Day => {
                    tracing::error!(of, file, end, days, next, "a certificate is about to expire")
                }
            }
        }
    }

    /// Collects the trusted CAs again if another task has taken new files into use, such as those
    /// of the broker or of `[vouch]`.
    pub(super) fn refresh_trust(&mut self) {
        if let Some(facts) = self.state.trust_reader.take_late() {
            self.state.trust = facts;
        }
        if self.state.trust_reader.is_outdated()
            || self.state.trust_loads != self.certificates.loads()
        {
            self.update_trust(&self.notary.credentials());
        }
    }

    /// Collects the trusted CAs and keys for reports.
    pub(super) fn update_trust(&mut self, credentials: &Credentials) {
        self.state.trust_loads = self.certificates.loads();
        let callers = self.verifiers.callers();
        let now = UnixTime::since_unix_epoch(self.clock.now().unix);
        let vouching = self.verifiers.vouching();
        let config = Arc::clone(&self.config);
        let credentials = credentials.clone();
        let collect = move || {
            facts::trust(&config, &credentials, callers.as_deref(), vouching.as_deref(), now)
        };
        if let Some(facts) = self.state.trust_reader.read(collect) {
            self.state.trust = facts;
        }
    }
}
