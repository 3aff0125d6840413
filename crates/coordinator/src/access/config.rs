//! The settings of the gate.

use ipnet::IpNet;

/// What one caller may ask of one member.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct CallerLimits {
    pub requests_per_second: u64,
    pub streams: u64,
    pub bytes_per_second: u64,
}

/// The part that can change while the member runs.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct AccessConfig {
    pub require_client_cert: bool,
    pub warn_days: u64,
    pub public_paths: Vec<String>,
    pub hides_users: bool,
    pub binds_sessions: bool,
    pub requires_login: bool,
    pub ignores_auth_enable: bool,
    pub restricts_compaction: bool,
    pub milvus_networks: Vec<IpNet>,
    pub limits: CallerLimits,
    /// Of one IP address.
    pub connections: u64,
}
