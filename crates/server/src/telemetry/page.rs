//! One page of metrics: values are put in as they are at that moment, and the library writes them.

use std::fmt;

use prometheus_client::encoding::{EncodeMetric, MetricEncoder, prometheus_text};
use prometheus_client::metrics::MetricType;
use prometheus_client::metrics::counter::ConstCounter;
use prometheus_client::metrics::gauge::ConstGauge;
use prometheus_client::registry::{Metric, Registry};

pub(super) type Labels = Vec<(&'static str, String)>;

/// Names are given as they appear on the page, so that they can be searched for.
#[derive(Default)]
pub(super) struct Page(Registry);

impl Page {
    pub(super) fn gauge(&mut self, name: &str, help: &str, value: u64) {
        self.0.register(name, help, ConstGauge::new(value));
    }

    pub(super) fn counter(&mut self, name: &str, help: &str, value: u64) {
        self.add(name, help, ConstCounter::new(value));
    }

    /// One gauge for each value of a label.
    pub(super) fn gauges<V: ToString>(
        &mut self,
        (name, label): (&str, &'static str),
        help: &str,
        rows: impl IntoIterator<Item = (V, u64)>,
    ) {
        let row = |(of, value): (V, u64)| (vec![(label, of.to_string())], ConstGauge::new(value));
        self.add(name, help, Series(MetricType::Gauge, rows.into_iter().map(row).collect()));
    }

    /// One counter for each value of a label.
    pub(super) fn counters<V: ToString>(
        &mut self,
        (name, label): (&str, &'static str),
        help: &str,
        rows: impl IntoIterator<Item = (V, u64)>,
    ) {
        let row = |(of, value): (V, u64)| (vec![(label, of.to_string())], ConstCounter::new(value));
        self.add(name, help, Series(MetricType::Counter, rows.into_iter().map(row).collect()));
    }

    pub(super) fn add(&mut self, name: &str, help: &str, metric: impl Metric) {
        // The library appends it to the name of a counter.
        self.0.register(name.strip_suffix("_total").unwrap_or(name), help, metric);
    }

    pub(super) fn text(&self) -> Result<String, fmt::Error> {
        let mut text = String::new();
        prometheus_text::encode(&mut text, &self.0).map(|()| text)
    }
}

/// The series of one metric. Unlike the library's `Family`, they keep their order.
#[derive(Debug)]
pub(super) struct Series<M>(pub(super) MetricType, pub(super) Vec<(Labels, M)>);

impl<M: EncodeMetric> EncodeMetric for Series<M> {
    fn encode(&self, mut encoder: MetricEncoder<'_>) -> fmt::Result {
        self.1.iter().try_for_each(|(labels, metric)| metric.encode(encoder.encode_family(labels)?))
    }

    fn metric_type(&self) -> MetricType {
        self.0
    }
}
