//! Flags of `bench` that have no effect beside the others. They get a warning and not an error,
//! since released versions accept them.

use clap::{Args, Command, FromArgMatches};
use console::Failure;

use super::Bench;

pub(super) fn warnings(given: &Bench) -> Result<Vec<String>, Failure> {
    let default = Bench::augment_args(Command::new("bench"))
        .try_get_matches_from(["bench"])
        .and_then(|matches| Bench::from_arg_matches(&matches))
        .map_err(|error| Failure::failed(error.to_string()))?;
    let (grows, against_etcd) = (!given.growth.is_empty(), !given.against_etcd.is_empty());
    let mut warnings = Vec::new();
    let mut warn = |applies: bool, reason: &str, flags: &[(&str, bool)]| {
        let set = flags.iter().filter(|(_, is_set)| applies && *is_set);
        warnings.extend(set.map(|(flag, _)| format!("warning: --{flag} is ignored {reason}")));
    };
    let failover_trials = ("failover-trials", given.failover_trials > 0);
    let of_a_spawned_group = [
        ("tls", given.tls),
        ("growth", grows),
        ("program", given.program.is_some()),
        ("data-dir", given.data_dir != default.data_dir),
        failover_trials,
    ];
    warn(!given.spawn, "without --spawn", &of_a_spawned_group);
    let of_other_measurements = [
        ("kind", given.kind != default.kind),
        ("clients", given.clients != default.clients),
        ("duration", given.duration != default.duration),
        ("batch", given.batch.is_some()),
        ("quiet-sessions", given.quiet_sessions > 0),
        failover_trials,
    ];
    warn(given.spawn && grows, "with --growth", &of_other_measurements);
    let growth_nodes = ("growth-nodes", given.growth_nodes != default.growth_nodes);
    warn(!grows, "without --growth", &[growth_nodes]);
    let long_duration = ("long-duration", given.long_duration != default.long_duration);
    warn(!against_etcd, "without --against-etcd", &[long_duration]);
    let of_rounds = [
        ("rounds", given.rounds != default.rounds),
        ("round-duration", given.round_duration != default.round_duration),
    ];
    warn(!against_etcd && !given.against_plain, "outside a comparison", &of_rounds);
    Ok(warnings)
}
