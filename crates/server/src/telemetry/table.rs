//! Every metric with its name, type, labels and the texts of docs/metrics.md. A `Page` takes only
//! these, so nothing can be served without an explanation. Names and labels must stay.

use coordinator::manual::{Explanation, Section};
use prometheus_client::metrics::MetricType;

/// One metric. The meaning of its explanation is also its `HELP` line.
#[derive(Debug, Clone, Copy)]
pub struct Metric {
    /// As it is served, with the `_total` of a counter.
    pub name: &'static str,
    pub kind: MetricType,
    pub labels: &'static [&'static str],
    pub explanation: Explanation,
}

/// A section, and a constant for each of its metrics.
macro_rules! metrics {
    (@one $kind:ident $name:literal [$($label:literal)*] $meaning:literal $advice:literal) => {
        super::Metric {
            name: $name,
            kind: super::MetricType::$kind,
            labels: &[$($label),*],
            explanation: super::Explanation { meaning: $meaning, advice: $advice },
        }
    };
    (
        $section:ident $title:literal $introduction:literal;
        $($metric:ident = $kind:ident $name:literal $([$($label:literal)+])?:
            $meaning:literal, $advice:literal;)+
    ) => {
        $(
            #[deny(dead_code, reason = "the manual would describe a metric that is not served")]
            pub(crate) const $metric: super::Metric =
                metrics!(@one $kind $name [$($($label)+)?] $meaning $advice);
        )+
        // It does not name the constants, or none of them could ever be unused.
        pub(super) const $section: super::Section<super::Metric> = super::Section {
            title: $title,
            introduction: $introduction,
            entries: &[$(metrics!(@one $kind $name [$($($label)+)?] $meaning $advice)),+],
        };
    };
}

pub(super) mod clients;
pub(super) mod etcd_port;
pub(super) mod group;
pub(super) mod workers;

/// In the order of the page.
pub const SECTIONS: &[Section<Metric>] = &[
    group::HEALTH_AND_BACKUP,
    group::DISK,
    group::LATENCY_AND_LOAD,
    group::LEADER_AND_LOG,
    clients::KEYS_AND_LEASES,
    clients::MILVUS,
    clients::CONNECTIONS_AND_SECURITY,
    workers::WORKERS_AND_DATA_CHANNELS,
    workers::COLLECTIONS_AND_QUERY_NODES,
    workers::PLANNER,
    etcd_port::UNDER_ETCDS_NAMES,
];
