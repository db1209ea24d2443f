//! The CAs that a gateway uses, and what depends on each of them.

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use antiphon_core::RegionId;
use antiphon_identity::{ExpiryStage, Lifetime};

use super::{AuthorityFacts, Report, Use, VouchedFacts};

/// The most refusals and failed dials that are searched for the date of an expired CA. Reports of
/// other regions may contain any number.
const TROUBLES_MAX: usize = 256;

/// A setting that names trusted CAs.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum CaSetting<'a> {
    /// The `ca` beside the certificate for this purpose. For links, also `[identity] cas`.
    Beside(Use),
    /// The CAs of gateways in the list of regions, together with the configured ones.
    ListedGateways,
    /// The CAs of callers in the list of regions.
    ListedCallers,
    /// `ca` in `[policy.callers]`.
    PolicyCallers,
    /// `ca` in the `[[vouch.callers]]` entry for these regions.
    VouchedCallers(&'a BTreeSet<RegionId>),
}

/// A CA that a gateway trusts, or that is above one of its certificates.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CaInUse<'a> {
    /// The CA.
    pub ca: &'a AuthorityFacts,
    /// The gateway's certificates that it is above.
    pub issued: BTreeSet<Use>,
    /// The settings that trust it.
    pub trusted_in: BTreeSet<CaSetting<'a>>,
    /// True if the gateway needs it: the CA is above one of its certificates, no other CA of a
    /// setting lasts longer, or a peer was refused because it has expired. Otherwise it may be
    /// left over from a change of CAs.
    pub needed: bool,
}

impl CaInUse<'_> {
    /// Returns the stage of its expiry at `now`. Unlike for certificates, the length of its
    /// lifetime does not count, because replacing a CA always takes days.
    pub fn expiry_stage(&self, now: Duration) -> Option<ExpiryStage> {
        Lifetime { end: self.ca.not_after, length: None }.expiry_stage(now)
    }
}

impl VouchedFacts {
    /// Returns the setting that names the CAs of these callers.
    fn setting(&self) -> CaSetting<'_> {
        // Only an entry with `from = "listed"` has this placeholder.
        if self.names.contains("{region}") {
            return CaSetting::ListedCallers;
        }
        CaSetting::VouchedCallers(&self.from)
    }
}

impl Report {
    /// Returns the setting that names the CAs of gateways.
    pub(crate) const fn link_ca_setting(&self) -> CaSetting<'static> {
        if self.daemon.regions.is_some() {
            CaSetting::ListedGateways
        } else {
            CaSetting::Beside(Use::Link)
        }
    }

    /// Returns every setting that names CAs, with these CAs.
    pub fn ca_settings(&self) -> impl Iterator<Item = (CaSetting<'_>, &[AuthorityFacts])> {
        let trust = &self.daemon.trust;
        let own = self.daemon.certificates.iter().map(|own| (own.of, &own.trusted));
        let beside =
            [(Use::Link, &trust.link), (Use::Broker, &trust.broker)].into_iter().chain(own);
        let beside = beside.map(|(of, cas)| {
            (if of == Use::Link { self.link_ca_setting() } else { CaSetting::Beside(of) }, cas)
        });
        let callers = trust.callers.iter();
        let callers = callers.map(|callers| (CaSetting::PolicyCallers, &callers.authorities));
        let vouched =
            trust.vouched.iter().map(|entry| (entry.setting(), &entry.proved_by.authorities));
        let all = beside.chain(callers).chain(vouched).filter(|(_, cas)| !cas.is_empty());
        all.map(|(setting, cas)| (setting, cas.as_slice()))
    }

    /// Returns the CAs in use, ordered by expiry. A CA that was renewed with the same key is
    /// returned twice if some files have only its old certificate.
    pub fn cas_in_use(&self) -> Vec<CaInUse<'_>> {
        let mut all = CasByExpiry::default();
        for (setting, cas) in self.ca_settings() {
            let mut latest = BTreeMap::<&str, &AuthorityFacts>::new();
            for ca in cas {
                let known = latest.entry(&ca.fingerprint).or_insert(ca);
                *known = std::cmp::max_by_key(*known, ca, |ca| ca.not_after);
            }
            let end = cas.iter().map(|ca| ca.not_after).max();
            for ca in latest.into_values() {
                let used = all.entry(ca);
                used.trusted_in.insert(setting);
                used.needed |= Some(ca.not_after) == end || self.has_refused_because_of(ca);
            }
        }
        for own in &self.daemon.certificates {
            for ca in &own.issuers {
                let used = all.entry(ca);
                used.issued.insert(own.of);
                used.needed = true;
            }
        }
        all.0.into_values().collect()
    }

    /// Returns true if a certificate was rejected within the last hour, or a dial keeps failing,
    /// because of the date at which this CA expired.
    fn has_refused_because_of(&self, ca: &AuthorityFacts) -> bool {
        if ca.not_after >= self.at {
            return false;
        }
        let troubles = &self.daemon.troubles;
        let hour_ago = self.at.saturating_sub(Duration::from_secs(3600));
        let refusals = troubles.refusals.iter().take(TROUBLES_MAX);
        let refusals = refusals.filter(|refusal| refusal.last >= hour_ago);
        let dials = troubles.dials.iter().take(TROUBLES_MAX).map(|dial| &dial.reason);
        let mut reasons = refusals.map(|refusal| &refusal.detail).chain(dials);
        reasons.any(|reason| reason.ends_with(&ca.not_after_date))
    }
}

/// CAs by expiry and fingerprint.
#[derive(Default)]
struct CasByExpiry<'a>(BTreeMap<(Duration, &'a str), CaInUse<'a>>);

impl<'a> CasByExpiry<'a> {
    fn entry(&mut self, ca: &'a AuthorityFacts) -> &mut CaInUse<'a> {
        self.0.entry((ca.not_after, &ca.fingerprint)).or_insert_with(|| CaInUse {
            ca,
            issued: BTreeSet::new(),
            trusted_in: BTreeSet::new(),
            needed: false,
        })
    }
}
