//! One page of metrics: values are put in as they are at that moment, and the library writes them.
//! Names, types and labels come from `table`.

use std::fmt;

use prometheus_client::encoding::{EncodeMetric, MetricEncoder, prometheus_text};
use prometheus_client::metrics::MetricType;
use prometheus_client::metrics::counter::ConstCounter;
use prometheus_client::metrics::gauge::ConstGauge;
use prometheus_client::registry::{self, Registry};

use super::table::Metric;

#[derive(Default)]
pub(super) struct Page(Registry);

impl Page {
    /// A gauge or counter without labels.
    pub(super) fn value(&mut self, metric: Metric, value: u64) {
        if matches!(metric.kind, MetricType::Counter) {
            self.add(metric, ConstCounter::new(value));
        } else {
            self.add(metric, ConstGauge::new(value));
        }
    }

    /// A gauge or counter for each value of its one label.
    pub(super) fn values<V: ToString>(
        &mut self,
        metric: Metric,
        rows: impl IntoIterator<Item = (V, u64)>,
    ) {
        let rows = rows.into_iter().map(|(of, value)| ([of.to_string()], value));
        if matches!(metric.kind, MetricType::Counter) {
            self.series(metric, rows.map(|(of, value)| (of, ConstCounter::new(value))));
        } else {
            self.series(metric, rows.map(|(of, value)| (of, ConstGauge::new(value))));
        }
    }

    /// Each row has the values of the labels, in the order of the table.
    pub(super) fn series<const N: usize>(
        &mut self,
        metric: Metric,
        rows: impl IntoIterator<Item = ([String; N], impl registry::Metric)>,
    ) {
        let labelled = |values| metric.labels.iter().copied().zip(values).collect();
        let rows = rows.into_iter().map(|(values, value)| (labelled(values), value));
        self.add(metric, Series(metric.kind, rows.collect()));
    }

    pub(super) fn add(&mut self, metric: Metric, value: impl registry::Metric) {
        // The library appends `_total` to the name of a counter, and a full stop to the help.
        let name = match metric.kind {
            MetricType::Counter => metric.name.trim_end_matches("_total"),
            MetricType::Gauge | MetricType::Histogram | MetricType::Info | MetricType::Unknown => {
                metric.name
            }
        };
        self.0.register(name, metric.explanation.meaning.trim_end_matches('.'), value);
    }

    pub(super) fn text(&self) -> Result<String, fmt::Error> {
        let mut text = String::new();
        prometheus_text::encode(&mut text, &self.0).map(|()| text)
    }
}

/// The series of one metric. Unlike the library's `Family`, they keep their order.
#[derive(Debug)]
struct Series<M>(MetricType, Vec<(Vec<(&'static str, String)>, M)>);

impl<M: EncodeMetric> EncodeMetric for Series<M> {
    fn encode(&self, mut encoder: MetricEncoder<'_>) -> fmt::Result {
        self.1.iter().try_for_each(|(labels, metric)| metric.encode(encoder.encode_family(labels)?))
    }

    fn metric_type(&self) -> MetricType {
        self.0
    }
}
