//! What a restore is going to do, as a value that commands print.

use milvus_files::Report;
use serde::Serialize;

use crate::contents::{Contents, Reach};
use crate::plan::Plan;

/// What a restore is going to do.
#[derive(Debug, Serialize)]
pub struct Outlook {
    pub backup: Contents,
    #[serde(flatten)]
    pub plan: Plan,
    /// Of a continuous backup, or of a data directory that is restored to its end.
    #[serde(flatten)]
    pub reach: Option<Reach>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub timeline: Option<String>,
    /// How the keys compare with `--milvus-storage`.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub milvus_files: Vec<Report>,
}
