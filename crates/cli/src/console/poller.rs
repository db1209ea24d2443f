//! Polls the gateways and keeps their reports.

use std::{
    sync::{Arc, Mutex, MutexGuard, PoisonError},
    time::Duration,
};

use antiphon_admin::Report;
use tokio::{
    sync::watch,
    task::JoinHandle,
    time::{Instant, MissedTickBehavior, interval, sleep, timeout},
};

use super::{
    cache::{CachedAnswer, CachedDetails, stopped},
    commands::Commands,
    fabric::{Fabric, Frames},
    history::History,
    recovery::Recovery,
    source::{Live, Source, view},
    traffic::Traffic,
};
use crate::{
    Failure,
    check::show::Checked,
    resource::requests::Records,
    source::{
        archive::Silent, node_changes::NodeChanges, nodes::FabricNodes, others, view::View,
        whereabouts::Whereabouts,
    },
};

/// Interval at which the connected gateway is polled, short enough to show a lost link at once.
const PERIOD: Duration = Duration::from_secs(1);
/// Time after which the pages no longer show the last state, if the connected gateway does not reply.
const REPLY_TIMEOUT: Duration = Duration::from_secs(3);
/// Shortest pause between two polls of the other gateways. The pause is also at least `REST` times
/// as long as the last poll took.
const PERIOD_OF_ALL: Duration = Duration::from_secs(2);
const REST: u32 = 5;
/// Time for which the last report of a silent gateway is shown.
const GOOD_FOR: Duration = Duration::from_secs(60);
/// Time by which events of nodes may be ahead of the connected gateway's clock.
const AHEAD_MAX: Duration = Duration::from_secs(60);
/// Shortest time over which rates are computed.
const RATE_SPAN: Duration = Duration::from_secs(5);

/// The trouble while the connected gateway [recovers](Recovery).
const RECOVERING: &str = "it has just resumed, and the console waits until its links are up";

/// The current data.
#[derive(Clone, Debug)]
pub(super) struct Now {
    /// The gateways' reports, that of the connected gateway first.
    pub(super) view: View,
    pub(super) fabric: Fabric,
    pub(super) traffic: Traffic,
    /// Commands that reach the same source.
    pub(super) commands: Commands,
    /// The error, if the last poll failed. The rest is then out of date.
    pub(super) trouble: Option<String>,
}

/// The data that all pages are made from.
pub(super) struct Poller {
    pub(super) source: Source,
    /// Caches for slow answers.
    pub(super) requests: Arc<CachedAnswer<Records>>,
    pub(super) absent_nodes: Arc<CachedAnswer<FabricNodes>>,
    pub(super) checked: Arc<CachedAnswer<Checked>>,
    pub(super) request: CachedDetails<Records>,
    pub(super) node: CachedDetails<Whereabouts>,
    now: watch::Sender<Arc<Now>>,
    history: Mutex<History>,
}

impl Poller {
    /// Reads the source for the first time.
    pub(super) async fn new(source: Source) -> Result<Self, Failure> {
        let first = match &source {
            Source::Live(live) => {
                let own = live.own().await?;
                let (others, silent) = live.others(&own).await?;
                view(own, others, silent)
            }
            Source::File(file) => file.view()?,
        };
        let mut traffic = Traffic::default();
        traffic.take(&first, None);
        let fabric = Fabric::new(&first, &Frames::default());
        let mut history = History::default();
        // A simulation later adds its whole history.
        if !matches!(&source, Source::File(file) if file.is_simulated()) {
            history.take(&fabric);
        }
        let commands = source.commands(&first.asked);
        let now = Arc::new(Now { view: first, fabric, traffic, commands, trouble: None });
        Ok(Self {
            source,
            requests: Arc::default(),
            absent_nodes: Arc::default(),
            checked: Arc::default(),
            request: CachedDetails::default(),
            node: CachedDetails::default(),
            now: watch::Sender::new(now),
            history: Mutex::new(history),
        })
    }

    pub(super) fn now(&self) -> Arc<Now> {
        Arc::clone(&self.now.borrow())
    }

    pub(super) fn history(&self) -> MutexGuard<'_, History> {
        self.history.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Updates the data until the process ends. If that fails, all pages show the error, because the
    /// data is no longer current.
    pub(super) async fn watch(self: Arc<Self>) {
        self.show_end(tokio::spawn(Arc::clone(&self).update())).await;
    }

    async fn show_end(&self, updating: JoinHandle<()>) {
        if let Err(error) = updating.await {
            self.fail(stopped(&error));
        }
    }

    /// Polls running gateways, or runs a simulation to the moment of its snapshot. Other archives do
    /// not change.
    async fn update(self: Arc<Self>) {
        match &self.source {
            Source::Live(live) => {
                tokio::join!(self.ask(live), self.ask_about_nodes(live));
            }
            Source::File(file) if file.is_simulated() => {
                let this = Arc::clone(&self);
                let running = tokio::task::spawn_blocking(move || this.simulate());
                match running.await {
                    Ok(Ok(())) => {}
                    Ok(Err(error)) => self.fail(format!("{error:#}")),
                    Err(error) => self.fail(stopped(&error)),
                }
            }
            Source::File(_) => {}
        }
    }

    fn simulate(&self) -> anyhow::Result<()> {
        let Source::File(file) = &self.source else { return Ok(()) };
        let mut baseline = None;
        file.simulate(|view| {
            let baseline = baseline.get_or_insert_with(|| Frames::of(&view));
            self.take(view, baseline);
        })
    }

    async fn ask(self: &Arc<Self>, live: &Live) {
        let mut ticks = interval(PERIOD);
        ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
        let (mut baseline, mut all) = {
            let first = &self.now().view;
            let reports = first.reports.iter().skip(1).cloned().collect();
            let silent = first.silent.clone();
            (Frames::of(first), All { reports, silent, asking: None, next: None })
        };
        let mut recovery = Recovery::new(Instant::now());
        loop {
            ticks.tick().await;
            match self.own(live).await {
                Ok(own) => {
                    let before = self.now();
                    if let Some(shown) = before.view.reports.first()
                        && recovery.rejects(&own, shown, Instant::now())
                    {
                        self.fail(RECOVERING.to_owned());
                        continue;
                    }
                    if own.core.gateway != before.view.asked || before.trouble.is_some() {
                        // The others have only seemed silent, because the connected gateway was.
                        all = All::default();
                    }
                    all.ask(self, &own).await;
                    let new = view(own, all.reports.clone(), all.silent.clone());
                    self.take(new, &mut baseline);
                }
                Err(failure) => self.fail(failure.to_string()),
            }
        }
    }

    /// Returns the report of the connected gateway. If that takes long, the pages show it meanwhile,
    /// because the request to a frozen gateway fails only after several timeouts.
    async fn own(&self, live: &Live) -> Result<Report, Failure> {
        let mut own = Box::pin(live.own());
        if let Ok(own) = timeout(REPLY_TIMEOUT, &mut own).await {
            return own;
        }
        if self.now().trouble.is_none() {
            self.fail(format!("no reply within {}s", REPLY_TIMEOUT.as_secs()));
        }
        own.await
    }

    /// Adds the changes of nodes to the timeline, until the process ends.
    async fn ask_about_nodes(&self, live: &Live) {
        let mut changes = NodeChanges::default();
        loop {
            let (begun, now) = (Instant::now(), self.now());
            // If the gateway does not answer, the page shows the error of the other query.
            if let Some(own) = now.view.reports.first()
                && let Ok(answers) = Box::pin(live.node_changes(&mut changes, own)).await
            {
                let latest = self.now().fabric.at.saturating_add(AHEAD_MAX);
                self.history().add(&answers, latest);
            }
            sleep(now.view.period(PERIOD_OF_ALL).max(begun.elapsed() * REST)).await;
        }
    }

    fn take(&self, new: View, baseline: &mut Frames) {
        let before = self.now();
        let mut traffic = before.traffic.clone();
        traffic.take(&new, Some(&before.view));
        let mut fabric = Fabric::new(&new, baseline);
        fabric.keep_vanished_links(&before.fabric, &new);
        if new.at() >= baseline.at.saturating_add(RATE_SPAN) {
            *baseline = Frames::of(&before.view);
        }
        self.history().take(&fabric);
        let commands = self.source.commands(&new.asked);
        self.now.send_replace(Arc::new(Now {
            view: new,
            fabric,
            traffic,
            commands,
            trouble: None,
        }));
    }

    /// Keeps the last data and marks it as outdated.
    fn fail(&self, why: String) {
        let before = self.now();
        self.history().interrupt(&before.view.asked);
        self.now.send_replace(Arc::new(Now { trouble: Some(why), ..(*before).clone() }));
    }
}

/// The reports of the other gateways, and the gateways that did not answer.
type Others = (Vec<Arc<Report>>, Vec<Silent>);

/// The other gateways. They are polled in the background, so that a silent one delays nothing.
#[derive(Default)]
struct All {
    reports: Vec<Arc<Report>>,
    silent: Vec<Silent>,
    asking: Option<JoinHandle<(Duration, Result<Others, Failure>)>>,
    next: Option<Instant>,
}

impl All {
    /// Takes new reports. The last report of a silent gateway is kept for a while, because the
    /// gateway may only be busy.
    fn take(&mut self, mut reports: Vec<Arc<Report>>, silent: Vec<Silent>, now: Duration) {
        let is_silent =
            |report: &Arc<Report>| silent.iter().any(|other| other.gateway == report.core.gateway);
        let last = std::mem::take(&mut self.reports).into_iter();
        reports.extend(
            last.filter(|report| is_silent(report) && report.at.saturating_add(GOOD_FOR) > now),
        );
        (self.reports, self.silent) = (reports, silent);
    }

    /// Takes the reports of a finished poll, and starts the next one when it is due.
    async fn ask(&mut self, poller: &Arc<Poller>, own: &Report) {
        if self.asking.as_ref().is_some_and(JoinHandle::is_finished)
            && let Some(asked) = self.asking.take()
        {
            let (took, answer) = match asked.await {
                Ok((took, answer)) => (took, answer.map_err(|failure| failure.to_string())),
                Err(error) => (Duration::ZERO, Err(stopped(&error))),
            };
            let period = poller.now().view.period(PERIOD_OF_ALL);
            self.next = Some(Instant::now() + period.max(took * REST));
            // If the whole poll failed, all other gateways count as silent.
            let (reports, silent) = answer.unwrap_or_else(|why| {
                let silent = others(own).into_iter().map(|target| Silent::new(target, &*why));
                (Vec::new(), silent.collect())
            });
            self.take(reports, silent, own.at);
        }
        if self.asking.is_none() && self.next.is_none_or(|next| next <= Instant::now()) {
            let (poller, own) = (Arc::clone(poller), own.clone());
            self.asking = Some(tokio::spawn(async move {
                let begun = Instant::now();
                let answer = match &poller.source {
                    Source::Live(live) => live.others(&own).await,
                    Source::File(_) => Ok((Vec::new(), Vec::new())),
                };
                (begun.elapsed(), answer)
            }));
        }
    }
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    use antiphon_core::GatewayId;

    use super::*;
    use crate::{
        drawing::LinkState,
        source::{admin::AdminArgs, target::Target},
    };

    #[test]
    fn last_report_of_a_dead_gateway_keeps_no_link_up() {
        let mut own: Report =
            serde_json::from_slice(include_bytes!("../../tests/golden/report.json")).unwrap();
        let is_us = |gateway: &GatewayId| gateway.as_str().starts_with("us-");
        let mut dead = own.clone();
        dead.core.gateway = "us-1".parse().unwrap();
        own.core.links.retain(|link| !is_us(&link.gateway));
        for member in &mut own.core.gateways {
            member.route = None;
            if !is_us(&member.gateway) {
                member.adjacencies.retain(|peer, _| !is_us(peer));
            }
        }
        let target = Target { gateway: dead.core.gateway.clone(), region: "us".parse().unwrap() };
        let mut all =
            All { reports: vec![Arc::new(dead)], silent: Vec::new(), asking: None, next: None };

        all.take(Vec::new(), vec![Silent::new(target, "no route")], own.at);

        assert_eq!(all.reports.len(), 1, "its details are still shown");
        let fabric = Fabric::new(&view(own, all.reports, all.silent), &Frames::default());
        let states: Vec<_> = fabric.between("us", "us").iter().map(|link| link.state).collect();
        assert_eq!(states, [LinkState::Down]);
    }

    #[tokio::test]
    async fn the_pages_show_that_polling_has_ended() {
        let file = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/golden/report.json");
        let source = Source::new(&AdminArgs::default(), Some(&file)).unwrap();
        let poller = Poller::new(source).await.unwrap();
        assert_eq!(poller.now().trouble, None);
        poller.show_end(tokio::spawn(async { panic!("no such time") })).await;
        let trouble = poller.now().trouble.clone().unwrap();
        assert!(trouble.contains("no such time"), "{trouble}");
    }
}
