//! The reports that a command shows.

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use antiphon_admin::Report;
use antiphon_core::{GatewayId, Stamp};

use crate::{
    output::summary::Detail,
    source::archive::{Archive, Silent},
};

/// The time that each gateway of a large fabric adds to the interval between repeated questions.
const PERIOD_OF_ONE: Duration = Duration::from_millis(100);

/// The reports of one gateway or of several, and what else is known about them.
#[derive(Clone, Debug, PartialEq)]
pub struct View {
    /// The reports, ordered by gateway. There is at least one. They are shared, because the console
    /// keeps them for a long time.
    pub reports: Vec<Arc<Report>>,
    /// The gateway that was queried first. The others were queried through it.
    pub asked: GatewayId,
    /// Gateways that did not answer.
    pub silent: Vec<Silent>,
    /// The requested gateways: one or all.
    pub scope: Scope,
    /// The version of the queried gateway's topology advert that each other gateway holds. Gateways
    /// that did not answer are missing. Used only with [`Scope::One`].
    pub held: BTreeMap<GatewayId, Stamp>,
}

/// The gateways that the user requested.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Scope {
    /// One gateway.
    One,
    /// All gateways.
    All,
}

impl View {
    /// Returns the reports.
    pub fn reports(&self) -> impl ExactSizeIterator<Item = &Report> {
        self.reports.iter().map(Arc::as_ref)
    }

    /// Creates a view of one report.
    pub fn of_one(report: Report) -> Self {
        let (silent, held) = (Vec::new(), BTreeMap::new());
        let asked = report.core.gateway.clone();
        Self { reports: vec![Arc::new(report)], asked, silent, scope: Scope::One, held }
    }

    /// Creates a view of all reports in an archive.
    pub fn of_all(archive: Archive) -> Self {
        let Archive { reports, silent, asked, .. } = archive;
        let reports = reports.into_iter().map(Arc::new).collect();
        Self { reports, asked, silent, scope: Scope::All, held: BTreeMap::new() }
    }

    /// Returns the reports, beginning with that of the gateway that was queried first. Where the
    /// reports differ, this one counts, because gateways of other regions may report anything.
    pub fn asked_first(&self) -> impl Iterator<Item = &Report> {
        let is_asked = |report: &&Report| report.core.gateway == self.asked;
        self.reports()
            .filter(is_asked)
            .chain(self.reports().filter(move |report| !is_asked(report)))
    }

    /// Returns the amount of detail that suits the size of the fabric.
    pub fn detail(&self) -> Detail {
        Detail::of(self.reports().map(|report| report.core.regions.len()).max().unwrap_or_default())
    }

    /// Returns the shortest interval between two rounds of questions to all gateways. In a large
    /// fabric it is longer than `usual`, because all answers pass the connected gateway, and sites
    /// may pay for each byte.
    pub(crate) fn period(&self, usual: Duration) -> Duration {
        let gateways = self.reports.len() + self.silent.len();
        match self.detail() {
            Detail::Whole => usual,
            Detail::Summary => {
                usual.max(PERIOD_OF_ONE * u32::try_from(gateways).unwrap_or(u32::MAX))
            }
        }
    }

    /// Returns the time of these reports, by the clock of the gateway that was queried first.
    pub fn at(&self) -> Duration {
        self.asked_first().next().map(|report| report.at).unwrap_or_default()
    }

    /// Returns the report of the same gateway in this view, unless the gateway has restarted
    /// between the two reports.
    pub(crate) fn same_incarnation(&self, report: &Report) -> Option<&Report> {
        self.reports().find(|known| {
            known.core.gateway == report.core.gateway
                && known.core.incarnation == report.core.incarnation
        })
    }

    /// Returns the version of a gateway's topology advert that each other gateway holds.
    pub fn held_of(&self, report: &Report) -> BTreeMap<GatewayId, Stamp> {
        match self.scope {
            Scope::One => self.held.clone(),
            Scope::All => held_in(self.reports(), &report.core.gateway),
        }
    }
}

/// Returns the version of a gateway's topology advert that each other gateway holds, according to
/// the reports of these gateways.
pub(crate) fn held_in<'a>(
    reports: impl IntoIterator<Item = &'a Report>,
    of: &GatewayId,
) -> BTreeMap<GatewayId, Stamp> {
    let held = reports.into_iter().filter_map(|report| {
        let member = report.core.gateways.iter().find(|member| member.gateway == *of)?;
        Some((report.core.gateway.clone(), member.advert?))
    });
    held.filter(|(gateway, _)| gateway != of).collect()
}
