//! The tables from which `cli` makes the reference pages. It may not name their crates itself.

pub use api::status::reasons::SECTIONS as ERRORS;
pub use coordinator::manual::{Explanation, Section};
pub use coordinator::verdict::findings::{Reason, Severity};

pub use crate::config::explanations::SECTIONS as CONFIGURATION;
pub use crate::telemetry::table::SECTIONS as METRICS;
