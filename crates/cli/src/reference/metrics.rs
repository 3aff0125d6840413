//! Makes docs/metrics.md from the table of metrics, which the compiler holds complete.

use server::manual::METRICS;

use super::{assert_fresh, entry, section};

const INTRODUCTION: &str = "\
# Metrics

Each member serves these at `/metrics` on its HTTP port, by default 7422. The series
[under etcd's names](#under-etcds-names) are on its etcd port instead.
[Monitor a group](monitoring.md) shows how to scrape them, and has queries and alerts.

Counters start at 0 when the process starts. What only the leader does, such as committing and
planning, is 0 or stands still on the other members. The buckets of the histograms double from 0.25
ms to 8.192 s. No label names a collection, and the series of a worker end with its session.

| question | metric |
|---|---|
";

const QUESTIONS: [(&str, &str); 14] = [
    ("Is anything wrong?", "quorate_healthy"),
    ("What is wrong?", "quorate_health_findings"),
    ("Is a disk slow?", "quorate_raft_log_sync_duration_seconds"),
    ("Does a disk hang?", "quorate_raft_disk_stalled_milliseconds"),
    ("Is a disk nearly full?", "quorate_raft_disk_low"),
    ("Is the network between the members slow?", "quorate_raft_round_trip_microseconds"),
    ("How long do clients wait?", "quorate_call_duration_seconds"),
    ("Is there a leader?", "quorate_raft_has_leader"),
    ("Does the leader keep changing?", "quorate_raft_term"),
    ("Is the quota running out?", "quorate_key_bytes"),
    ("Is the backup behind?", "quorate_backup_lag_seconds"),
    ("Is a Milvus process down?", "quorate_milvus_processes"),
    ("Does Milvus still flush its rows?", "quorate_milvus_checkpoint_age_seconds"),
    ("When does the certificate expire?", "quorate_tls_certificate_expiry_seconds"),
];

#[test]
fn the_page_of_metrics_is_fresh() {
    let mut page = String::from(INTRODUCTION);
    page.extend(
        QUESTIONS.map(|(question, name)| format!("| {question} | [`{name}`](#{name}) |\n")),
    );
    super::assert_names_exist(&page);
    for part in METRICS {
        page += &section(part, |metric| {
            let labels = match metric.labels {
                [] => String::new(),
                labels => format!(" Labels: `{}`.", labels.join("`, `")),
            };
            let facts = format!("Type: {}.{labels}", metric.kind.as_str());
            entry(metric.name, &facts, metric.explanation, "How to use it")
        });
    }
    assert_fresh("metrics.md", "crates/server/src/telemetry/table", &page);
}
