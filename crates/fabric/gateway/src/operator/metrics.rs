//! Metrics in the OpenMetrics text format, created from a [`Report`] at each scrape. Each event is
//! counted in one place only, where it occurs.
//!
//! The number of label values is limited: regions and gateways by the module `regions`, collectives by
//! the export list, reasons and kinds by closed lists.

mod alarms;
mod buckets;
mod certificates;
mod page;
mod regions;
mod resources;

use std::{
    collections::BTreeMap,
    sync::{Mutex, PoisonError},
};

use antiphon_admin::{Connection, Report};
use antiphon_core::{DropReason, GatewayState, LinkView, Priority, RegionId, TallyKey, UnitKind};
use prometheus_client::metrics::histogram::{Histogram, exponential_buckets};

use self::{
    page::{Page, Row},
    regions::{
        Counters, Named,
        Shared::{self, Max, Min, Sum},
    },
};

/// The values that are collected between scrapes.
#[derive(Debug)]
pub(crate) struct Metrics {
    /// The time that the broker takes to confirm a barrier, in seconds.
    pub(crate) barrier: Histogram,
    /// The counters that the regions of a large fabric share.
    shared: Mutex<Counters>,
    /// The units in doubt of each account at the last scrape. Limit: the accounts.
    doubts: Mutex<BTreeMap<TallyKey, Doubt>>,
}

#[derive(Debug, Default)]
struct Doubt {
    all: u64,
    /// Those that were added while their destination was away.
    away: u64,
}

impl Metrics {
    /// Creates the histogram for barriers, from half a millisecond to sixteen seconds.
    pub(crate) fn new() -> Self {
        Self {
            barrier: Histogram::new(exponential_buckets(0.0005, 2.0, 16)),
            doubts: Mutex::default(),
            shared: Mutex::default(),
        }
    }

    /// Returns the whole page.
    pub(crate) fn text(&self, report: &Report) -> String {
        let mut shared = self.shared.lock().unwrap_or_else(PoisonError::into_inner);
        let mut page = Page::new(Named::of(&report.core), std::mem::take(&mut *shared));
        process(&mut page, report);
        broker(&mut page, report);
        let help = "Time until the broker has confirmed all earlier messages";
        page.histogram("broker_barrier_seconds", help, self.barrier.clone());
        links(&mut page, report);
        traffic(&mut page, report);
        fabric(&mut page, report);
        nodes(&mut page, report);
        units(&mut page, report, &mut self.doubts.lock().unwrap_or_else(PoisonError::into_inner));
        drops(&mut page, report);
        gossip(&mut page, report);
        buckets::show(&mut page, report);
        certificates::show(&mut page, report);
        alarms::show(&mut page, report);
        resources::show(&mut page, report);
        let text = page.text();
        *shared = page.into_shared();
        text
    }
}

fn process(page: &mut Page, report: &Report) {
    let (daemon, core) = (&report.daemon, &report.core);
    let about = [
        ("version", daemon.version.clone()),
        ("fabric", core.fabric.to_string()),
        ("region", core.region.to_string()),
        ("gateway", core.gateway.to_string()),
        ("incarnation", core.incarnation.to_string()),
    ];
    page.gauge("info", "Release and names of this gateway", [Row::new(about, 1.0)]);
    let started = report.at.saturating_sub(daemon.uptime).as_secs_f64();
    page.single("start_time_seconds", "Start time, in seconds since 1970", started);
    page.single("joined", "1 while the gateway is in its region's queue groups", flag(core.joined));
    page.single("observes", "1 while the gateway only observes requests", flag(core.observes));
    let is_hub = !core.spokes.is_empty() && !core.spokes.contains(&core.region);
    page.single("hub", "1 if the gateway's own configuration names sites", flag(is_hub));
    page.single(
        "needs_spare",
        "1 if the region should have a second gateway",
        flag(needs_spare(report)),
    );
    let states =
        [GatewayState::Starting, GatewayState::Active, GatewayState::Draining, GatewayState::Left];
    let states =
        states.map(|state| Row::new([("state", state.label().into())], flag(core.state == state)));
    page.gauge("state", "1 for the current state of the gateway", states);
}

/// Returns false for the regions in which `antiphon check` accepts a single gateway (MEMB-012).
fn needs_spare(report: &Report) -> bool {
    let core = &report.core;
    let known = core.gateways.iter().filter(|member| member.region == core.region).count();
    known > 1 || !(core.is_named_as_spoke || report.has_single_server())
}

fn broker(page: &mut Page, report: &Report) {
    let (view, counts) = (&report.core.broker, report.daemon.broker);
    page.single("broker_up", "1 while the broker connection is up", flag(view.up));
    let help = "Further broker connections for bursts of answers";
    page.single("broker_readers", help, counts.readers.unwrap_or_default() as f64);
    let help = "Published messages that the broker has not confirmed yet";
    page.single("broker_unconfirmed_messages", help, view.unconfirmed as f64);
    let intake = counts.intake_bytes as f64;
    page.single("broker_intake_bytes", "Received bytes that are still being processed", intake);
    page.total("broker_received_messages", "Messages received from the broker", counts.received);
    page.total("broker_received_bytes", "Bytes received from the broker", counts.received_bytes);
    page.total("broker_published_messages", "Messages published on the broker", counts.published);
    page.total("broker_published_bytes", "Bytes published on the broker", counts.published_bytes);
    let help = "Times that reading stopped because too much was waiting";
    page.total("broker_intake_stops", help, counts.intake_stops);
    page.total("broker_connects", "Times that the broker connection came up", counts.connects);
    let help = "Failed attempts to connect to the broker";
    page.total("broker_connect_failures", help, counts.connect_failures);
    let help = "Times that the broker disconnected the gateway for reading too slowly";
    page.total("broker_lagged", help, counts.lagged);
    let help = "Messages known to be lost by such disconnections";
    page.total("broker_lost_messages", help, counts.lost);
    let help = "Commands lost because the queue of the broker connection was full";
    page.total("broker_overflows", help, counts.overflows);
}

fn links(page: &mut Page, report: &Report) {
    let away = report.core.away();
    let links = || {
        // A site that is away has no series for its links, so that no alert fires for them.
        report.core.links.iter().filter(|link| !away.contains(&link.region)).map(|link| {
            (link, [("gateway", link.gateway.to_string()), ("region", link.region.to_string())])
        })
    };
    let mut gauge = |name, help, shared: Shared, value: fn(&LinkView) -> f64| {
        let rows = links().map(|(link, labels)| Row::new(labels, value(link)));
        page.gauge_by_region(name, help, shared, rows);
    };
    gauge("link_up", "1 while the link is up", Min, |link| flag(link.state.is_up()));
    let help = "1 while the link is open, but one end does not hear the other";
    gauge("link_suspect", help, Max, |link| flag(link.suspect));
    let help = "Cost of the link in the adverts of this gateway";
    gauge("link_cost", help, Max, |link| link.cost.into());
    let help = "Bytes that may be sent before the peer grants more";
    gauge("link_credit_bytes", help, Min, |link| link.credit as f64);
    gauge("link_queue_bytes", "Bytes that wait for the link", Max, |link| link.queued as f64);
    let help = "Sent bytes that are not acknowledged yet";
    gauge("link_unacknowledged_bytes", help, Max, |link| link.unacknowledged as f64);
    let help = "1 while the link fails so often that it is only a last resort";
    gauge("link_suppressed", help, Max, |link| flag(link.suppressed));
    let help = "1 while the link is out of use by order of an operator";
    gauge("link_held_down", help, Max, |link| flag(link.held_down));
    let trips = links()
        .filter_map(|(link, labels)| link.rtt.map(|rtt| Row::new(labels, rtt.as_secs_f64())));
    page.gauge_by_region("link_rtt_seconds", "Smoothed round-trip time of the link", Max, trips);
    let losses = links().filter_map(|(link, labels)| {
        Some(Row::new(labels, f64::from(link.line.loss_permille?) / 1000.0))
    });
    let help = "Share of the sent packets that TCP repeated in the last 30 s";
    page.gauge_by_region("link_loss_ratio", help, Max, losses);
    let again = links().map(|(link, labels)| Row::new(labels, link.retransmissions));
    page.counter_by_region("link_retransmissions", "Frames sent again after a reconnection", again);
    let frames =
        links().flat_map(|(link, labels)| directions(&labels, link.frames_in, link.frames_out));
    page.counter_by_region("link_frames", "Frames sent and received over links", frames);
    let overflows = report.daemon.link_overflows;
    page.total("link_overflows", "Commands lost because the queue of a link was full", overflows);
}

fn traffic(page: &mut Page, report: &Report) {
    let rows = report.daemon.links.iter().flat_map(|link| {
        let both = [("control", link.control), ("data", link.data)];
        both.into_iter().flat_map(|(name, Connection { bytes_in, bytes_out, .. })| {
            let labels = [
                ("gateway", link.gateway.to_string()),
                ("region", link.region.to_string()),
                ("connection", name.to_owned()),
            ];
            directions(&labels, bytes_in, bytes_out)
        })
    });
    let help = "Bytes sent and received over the current connections, including TLS";
    page.counter_by_region("link_bytes", help, rows);
}

fn fabric(page: &mut Page, report: &Report) {
    let core = &report.core;
    let known = core.gateways.len() as f64;
    page.single("gateways_known", "Known gateways, including this one", known);
    // Each site keeps its own series, because alerts about its own metrics look for it.
    let away = core.away();
    let sites = away.iter().map(|region| Row::new([("region", region.to_string())], 1.0));
    page.gauge("region_away", "1 for a site that is off, while its hub allows that", sites);
    let regions = core.regions.iter().filter(|region| !region.ours && !region.is_away());
    let reach = regions.map(|region| {
        Row::new([("region", region.region.to_string())], flag(region.route.is_some()))
    });
    page.gauge_by_region("region_reachable", "1 while there is a route to the region", Min, reach);
    // Regions without waiting data are included, because a row that comes and goes is hard to
    // monitor.
    let waiting = |is_counted: fn(Priority) -> bool| {
        let others = core.regions.iter().filter(|region| !region.ours && !region.is_away());
        let mut queues: BTreeMap<_, u64> = others.map(|region| (&region.region, 0)).collect();
        for queue in core.queues.iter().filter(|queue| is_counted(queue.priority)) {
            if !away.contains(&queue.region) {
                *queues.entry(&queue.region).or_default() += queue.bytes;
            }
        }
        let row = |(region, bytes): (&RegionId, u64)| {
            Row::new([("region", region.to_string())], bytes as f64)
        };
        queues.into_iter().map(row).collect::<Vec<_>>()
    };
    let messages = waiting(|priority| priority == Priority::Message);
    let help = "Bytes of requests and answers that wait for the region";
    page.gauge_by_region("queue_bytes", help, Max, messages);
    let events = waiting(|priority| priority != Priority::Message);
    let help = "Bytes of events and registration data that wait for the region";
    page.gauge_by_region("event_queue_bytes", help, Max, events);
    page.total("route_changes", "Changes of the routing table", core.table_version);
}

fn nodes(page: &mut Page, report: &Report) {
    let counts = report.daemon.nodes.into_iter();
    let counts = counts.flat_map(|nodes| {
        [("connected", nodes.connected), ("silent", nodes.silent), ("left", nodes.left)]
    });
    let rows = counts.map(|(state, count)| Row::new([("state", state.to_owned())], count as f64));
    let help = "Nodes of this region, by state. Those that are gone are counted for 30 days";
    page.gauge("nodes", help, rows);
}

fn units(page: &mut Page, report: &Report, doubts: &mut BTreeMap<TallyKey, Doubt>) {
    let from = report.core.region.to_string();
    let tallies = || {
        report.core.tallies.iter().chain(&report.core.events).map(|view| {
            let kind = match view.key.kind {
                UnitKind::Request => "request",
                UnitKind::Reply => "reply",
                UnitKind::Event => "event",
            };
            let collective = view.key.collective.as_ref().map(ToString::to_string);
            let labels = [
                ("from", from.clone()),
                ("to", view.key.to.to_string()),
                ("kind", kind.to_owned()),
                ("collective", collective.unwrap_or_default()),
            ];
            (view, labels)
        })
    };
    let created = tallies().map(|(view, labels)| Row::new(labels, view.tally.created));
    page.counter_by_region("units_created", "Messages routed to a region", created);
    let delivered = tallies().map(|(view, labels)| Row::new(labels, view.tally.delivered));
    let help = "Messages that were published in the region and confirmed";
    page.counter_by_region("units_delivered", help, delivered);
    let dropped = tallies().flat_map(|(view, labels)| {
        view.tally.reported_as_dropped().into_iter().map(move |(reason, count)| {
            let reason = [("reason", reason.label().to_owned())];
            Row::new(labels.clone().into_iter().chain(reason), count)
        })
    });
    let help = "Messages that were dropped on the way to the region";
    page.counter_by_region("units_dropped", help, dropped);
    let has_sites = report.core.regions.iter().any(|view| view.spoke);
    let excused = tallies().filter(|_| has_sites);
    let away = report.core.away();
    let excused = excused.map(|(view, labels)| {
        let (doubt, all) = (doubts.entry(view.key.clone()).or_default(), view.tally.in_doubt);
        let added = if away.contains(&view.key.to) { all.saturating_sub(doubt.all) } else { 0 };
        *doubt = Doubt { all, away: all.min(doubt.away + added) };
        Row::new(labels, doubt.away as f64)
    });
    let help = "The messages in doubt that were sent to a site as it went away";
    page.gauge_by_region("units_in_doubt_away", help, Sum, excused);
    // A late receipt reduces the number of units in doubt, so this is not a counter.
    let doubt = tallies().map(|(view, labels)| Row::new(labels, view.tally.in_doubt as f64));
    let help = "Messages whose outcome cannot be determined";
    page.gauge_by_region("units_in_doubt", help, Sum, doubt);
    let pending = tallies().map(|(view, labels)| Row::new(labels, view.pending as f64));
    page.gauge_by_region("units_pending", "Messages whose outcome is not known yet", Sum, pending);
}

fn drops(page: &mut Page, report: &Report) {
    let row = |reason: DropReason, to: String, count| {
        Row::new([("reason", reason.label().to_owned()), ("to", to)], count)
    };
    let rows = report.core.drops.iter().map(|drop| {
        let to = drop.to.as_ref().map(ToString::to_string).unwrap_or_default();
        row(drop.reason, to, drop.count)
    });
    // If a counter appears only with its first count, `rate()` misses that count. So each reason
    // has a row, although most of them stay zero.
    let none = DropReason::ALL.iter().map(|reason| row(*reason, String::new(), 0));
    // Earlier releases counted local requests as drops. Queries may depend on that.
    let local = || report.core.local.iter().map(|local| (local.reason, local.count));
    let also = local().map(|(reason, count)| row(reason, String::new(), count));
    let help = "Messages that this gateway dropped, and those counted in local_requests";
    page.counter_by_region("drops", help, none.chain(rows).chain(also));
    let none = DropReason::ALL.iter().filter(|reason| reason.is_local()).map(|reason| (*reason, 0));
    let rows = none.chain(local());
    let rows = rows.map(|(reason, count)| Row::new([("reason", reason.label().to_owned())], count));
    let help = "Requests that stay in their region because no other needs them; nothing is lost";
    page.counter("local_requests", help, rows);
    let ignored = [("marked", report.core.marked), ("foreign", report.core.foreign)];
    let ignored = ignored.map(|(why, count)| Row::new([("why", why.to_owned())], count));
    let help = "Messages that were not meant for this gateway; nothing is lost";
    page.counter("ignored", help, ignored);
}

fn gossip(page: &mut Page, report: &Report) {
    let gossip = report.daemon.gossip;
    let members = gossip.members as f64;
    page.single("gossip_members", "Other gateways with a valid record in gossip", members);
    let outcomes = [
        ("sent", gossip.sent),
        ("unsent", gossip.unsent),
        ("received", gossip.received),
        ("discarded", gossip.discarded),
    ];
    let outcomes = outcomes.map(|(what, count)| Row::new([("outcome", what.to_owned())], count));
    page.counter("gossip_messages", "Gossip messages, by what happened to them", outcomes);
    page.total("gossip_restarts", "Times that gossip was restarted", gossip.restarts);
}

fn directions<const N: usize>(
    labels: &[(&'static str, String); N],
    bytes_in: u64,
    bytes_out: u64,
) -> [Row<u64>; 2] {
    [("in", bytes_in), ("out", bytes_out)].map(|(direction, count)| {
        let direction = [("direction", direction.to_owned())];
        Row::new(labels.clone().into_iter().chain(direction), count)
    })
}

fn flag(on: bool) -> f64 {
    f64::from(u8::from(on))
}

#[cfg(test)]
mod tests;
