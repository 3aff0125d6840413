//! `log.filter` as the subscriber takes it. A target is the path of a module, and people have those
//! of released versions in their configuration: each also selects its module where that is now.

/// A path in a released version, and where some of its lines come from.
const MOVED: &[(&str, &str)] = &[
    ("api::nodes::session::belonging", "api::nodes::session::group_identity"),
    ("coordinator::leases::telling", "coordinator::leases::replication"),
    ("milvus::door::vigil", "milvus::door::session_monitor"),
    ("server", "coordinator"),
    ("server::api", "api"),
    ("server::etcd", "etcd"),
    ("server::history_files", "coordinator::history::files"),
    ("server::leader::leases", "coordinator::leases"),
    ("server::leader::milvus", "milvus::door"),
    ("server::leader::telling", "coordinator::leases::replication"),
    ("server::records", "coordinator::history::records"),
    ("server::standalone", "restore::target::volume"),
    ("server::standalone::seat", "server::standalone::membership"),
    ("server::standalone::take_over", "restore::target::volume::assessment"),
    ("server::standalone::volume", "restore::target::volume"),
    ("raft::arrivals", "net::arrivals"),
    ("raft::background", "net::background"),
    ("raft::compare", "raft::divergence::compare"),
    ("raft::connection_limit", "net::connection_limit"),
    ("raft::debt", "raft::election::lost_entries"),
    ("raft::election::debt", "raft::election::lost_entries"),
    ("raft::diverge", "raft::divergence::diverge"),
    ("raft::failover", "raft::election::failover"),
    ("raft::leadership", "raft::election::leadership"),
    ("raft::network", "raft::transport::network"),
    ("raft::peers", "raft::transport::peers"),
    ("raft::room", "raft::election::room"),
    ("raft::stall", "raft::election::stall"),
    ("raft::trouble", "raft::membership::trouble"),
    ("raft::verdict", "raft::divergence::verdict"),
    ("tls", "net::tls"),
];

/// The directives of `filter`, after those that follow from them: of two for one target, the later
/// one counts.
pub(super) fn directives(filter: &str) -> String {
    let mut given: Vec<(&str, &str)> = filter
        .split(',')
        .map(|one| one.trim().split_at(one.trim().find(['[', '=']).unwrap_or(one.trim().len())))
        .filter(|(target, _)| !target.is_empty())
        .collect();
    given.sort_by_key(|(target, _)| target.len());
    let mut all = Vec::new();
    for (target, rest) in given {
        for (old, new) in MOVED.iter().filter(|(_, new)| !new.starts_with(target)) {
            if old.starts_with(target) {
                all.push(format!("{new}{rest}"));
            } else if let Some(below) = target.strip_prefix(old).filter(|it| it.starts_with("::")) {
                all.push(format!("{new}{below}{rest}"));
            }
        }
    }
    all.push(filter.to_owned());
    all.join(",")
}

#[cfg(test)]
mod tests {
    use tracing::{Level, enabled, subscriber};
    use tracing_subscriber::EnvFilter;
    use tracing_subscriber::layer::SubscriberExt as _;

    /// Whose lines of level INFO get through.
    fn selected(filter: &str) -> String {
        macro_rules! of {
            ($($target:literal)+) => {
                [$(enabled!(target: $target, Level::INFO).then_some($target)),+]
            };
        }
        let filter = EnvFilter::try_new(super::directives(filter)).unwrap();
        let all = subscriber::with_default(tracing_subscriber::registry().with(filter), || {
            of!("api::nodes" "coordinator::leader" "coordinator::leases" "etcd" "milvus::door::duty"
                "milvus::driver" "net::arrivals" "raft::election::failover" "server::node")
        });
        all.into_iter().flatten().collect::<Vec<_>>().join(" ")
    }

    #[test]
    fn a_renamed_module_is_selected_by_its_old_name() {
        for (old, new) in [
            ("milvus::door::vigil", "milvus::door::session_monitor"),
            ("raft::election::debt", "raft::election::lost_entries"),
            ("server::standalone::seat", "server::standalone::membership"),
        ] {
            let directives = super::directives(&format!("warn,{old}=debug"));
            assert!(directives.split(',').any(|it| it == format!("{new}=debug")), "{directives}");
        }
    }

    #[test]
    fn targets_of_released_versions_select_the_same_lines() {
        let leader = "coordinator::leader coordinator::leases milvus::door::duty";
        let server = "api::nodes coordinator::leader coordinator::leases etcd milvus::door::duty \
                      server::node";
        for (filter, lines) in [
            ("warn", ""),
            ("warn,server=info", server),
            ("server", server),
            ("server::leader=info,server=warn", leader),
            ("server=warn,server::leader=info", leader),
            ("server::api::nodes=debug", "api::nodes"),
            ("raft=info", "net::arrivals raft::election::failover"),
            ("raft::failover=info", "raft::election::failover"),
            ("raft=info,raft::election=off", "net::arrivals"),
            ("server=warn,etcd=info", "etcd"),
        ] {
            assert_eq!(selected(filter), lines, "{filter}");
        }
    }
}
