//! Collects metrics and writes them as a page.

use std::sync::atomic::AtomicU64;

use prometheus_client::{
    encoding::text::{encode_eof, encode_registry},
    metrics::{counter::Counter, family::Family, gauge::Gauge, histogram::Histogram},
    registry::Registry,
};

use super::regions::{Counters, Named, Shared};

/// Prefix of all names, except for the metrics that every process has.
const PREFIX: &str = "antiphon";

pub(super) type Labels = Vec<(&'static str, String)>;

/// The metrics of one page.
pub(super) struct Page {
    registry: Registry,
    /// Metrics that every process has, under their usual names.
    process: Registry,
    /// The regions that have their own series; `None` if all have.
    named: Option<Named>,
    shared: Counters,
}

/// A value with its labels.
pub(super) struct Row<T> {
    pub(super) labels: Labels,
    pub(super) value: T,
}

impl<T> Row<T> {
    pub(super) fn new(labels: impl IntoIterator<Item = (&'static str, String)>, value: T) -> Self {
        Self { labels: labels.into_iter().collect(), value }
    }
}

impl Page {
    pub(super) fn new(named: Option<Named>, shared: Counters) -> Self {
        let (registry, process) = (Registry::with_prefix(PREFIX), Registry::with_prefix("process"));
        Self { registry, process, named, shared }
    }

    /// Returns the shared counters, for the next page.
    pub(super) fn into_shared(self) -> Counters {
        self.shared
    }

    /// Adds a gauge with rows for other regions or their gateways.
    pub(super) fn gauge_by_region(
        &mut self,
        name: &str,
        help: &str,
        shared: Shared,
        rows: impl IntoIterator<Item = Row<f64>>,
    ) {
        let mut rows = rows.into_iter().collect();
        if let Some(named) = &self.named {
            rows = named.gauge(shared, rows);
        }
        self.gauge(name, help, rows);
    }

    /// Adds a counter with rows for other regions or their gateways.
    pub(super) fn counter_by_region(
        &mut self,
        name: &'static str,
        help: &str,
        rows: impl IntoIterator<Item = Row<u64>>,
    ) {
        let mut rows = rows.into_iter().collect();
        if let Some(named) = &self.named {
            rows = named.counter(&mut self.shared, name, rows);
        }
        self.counter(name, help, rows);
    }

    /// Adds a gauge that every process has. Its name gets the prefix `process_`.
    pub(super) fn process(&mut self, name: &str, help: &str, value: f64) {
        let gauge = Gauge::<f64, AtomicU64>::default();
        gauge.set(value);
        self.process.register(name, help, gauge);
    }

    /// Adds a gauge without labels.
    pub(super) fn single(&mut self, name: &str, help: &str, value: f64) {
        let gauge = Gauge::<f64, AtomicU64>::default();
        gauge.set(value);
        self.registry.register(name, help, gauge);
    }

    /// Adds a counter without labels. `_total` is appended to its name.
    pub(super) fn total(&mut self, name: &str, help: &str, count: u64) {
        let counter = Counter::<u64>::default();
        counter.inc_by(count);
        self.registry.register(name, help, counter);
    }

    pub(super) fn gauge(
        &mut self,
        name: &str,
        help: &str,
        rows: impl IntoIterator<Item = Row<f64>>,
    ) {
        let family = Family::<Labels, Gauge<f64, AtomicU64>>::default();
        for Row { labels, value } in rows {
            family.get_or_create(&labels).set(value);
        }
        self.registry.register(name, help, family);
    }

    /// Adds a counter. `_total` is appended to its name.
    pub(super) fn counter(
        &mut self,
        name: &str,
        help: &str,
        rows: impl IntoIterator<Item = Row<u64>>,
    ) {
        let family = Family::<Labels, Counter>::default();
        for Row { labels, value } in rows {
            // While a new link to a peer replaces the old one, both have the same labels. Their
            // values are added.
            family.get_or_create(&labels).inc_by(value);
        }
        self.registry.register(name, help, family);
    }

    pub(super) fn histogram(&mut self, name: &str, help: &str, histogram: Histogram) {
        self.registry.register(name, help, histogram);
    }

    pub(super) fn text(&self) -> String {
        let mut text = String::new();
        encode_registry(&mut text, &self.registry)
            .and_then(|()| encode_registry(&mut text, &self.process))
            .and_then(|()| encode_eof(&mut text))
            .expect("writing to a string does not fail");
        text
    }
}
