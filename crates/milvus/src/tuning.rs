//! Milvus' settings under `queryCoord`, and ours in their place. Theirs are never followed, so that
//! each setting has one source; `health` names those in the key space that would have an effect.

use proto::milvus::common::KeyValuePair;
use remedy::{Remedy, command, remedy};
use state::State;

/// Milvus' key below `queryCoord`, and our setting.
const SETTINGS: [(&str, &str); 14] = [
    ("autoBalance", "auto_balance"),
    ("autoBalanceChannel", "auto_balance_channel"),
    ("balancer", "balancer"),
    ("channelTaskTimeout", "query_channel_timeout_ms"),
    ("enableRGAutoRecover", "recover_groups"),
    ("globalRowCountFactor", "global_row_count_factor"),
    ("loadTimeoutSeconds", "load_timeout_ms"),
    ("memoryUsageMaxDifferencePercentage", "memory_usage_max_difference_percentage"),
    ("NextTargetSurviveTime", "next_target_survive_ms"),
    ("overloadedMemoryThresholdPercentage", "overloaded_memory_threshold_percentage"),
    ("reverseUnBalanceTolerationFactor", "reverse_unbalance_toleration_factor"),
    ("scoreUnbalanceTolerationFactor", "score_unbalance_toleration_factor"),
    ("segmentTaskTimeout", "segment_timeout_ms"),
    ("taskExecutionCap", "item_loads_per_node_max"),
];
/// How the keys begin that are about Milvus' own processes and their connections.
const NOT_TUNING: [&str; 4] = ["enableactivestandby", "grpc", "ip", "port"];
/// Characters of a key or value in a finding.
const SHOWN_MAX: usize = 100;

struct InForce {
    key: &'static str,
    setting: &'static str,
    ours: String,
    /// The same in Milvus' unit and words.
    theirs: String,
}

/// For `ShowConfigurations`, in lower case as Milvus has them.
pub(crate) fn configurations(state: &State, pattern: &str) -> Vec<KeyValuePair> {
    let pattern = pattern.to_lowercase();
    let pair = |it: InForce| KeyValuePair {
        key: format!("querycoord.{}", it.key.to_lowercase()),
        value: it.theirs,
    };
    in_force(state).map(pair).filter(|pair| pair.key.contains(&pattern)).collect()
}

/// A text and a remedy for each key that asks for something that is not in force.
pub(crate) fn ignored(state: &State, root: &str) -> Vec<(String, Remedy)> {
    let prefix = milvus_guard::names::settings(root.as_bytes());
    let judge = |key: &[u8], value: &[u8]| {
        // Milvus ignores these characters, and case.
        let name = str::from_utf8(key.get(prefix.len()..)?).ok()?.replace(['/', '.', '_'], "");
        let name = name.to_lowercase();
        let name = name.strip_prefix("querycoord")?;
        if NOT_TUNING.iter().any(|start| name.starts_with(start)) {
            return None;
        }
        let (key, value) = (shown(key), shown(value));
        let text = format!("Quorate does not follow {key} = {value}");
        match in_force(state).find(|it| it.key.eq_ignore_ascii_case(name)) {
            Some(it) if is_same(&it.theirs, &value) => None,
            Some(InForce { setting, ours, .. }) => Some((
                format!("{text}: its own setting {setting} is {ours}"),
                remedy!(
                    "run {set}, or delete the key",
                    set = command!("quorate settings set {}=VALUE", setting)
                ),
            )),
            None => Some((text, Remedy::from("delete the key; no setting here takes its place"))),
        }
    };
    state.keys().with_prefix(&prefix).filter_map(|(key, entry)| judge(key, &entry.value)).collect()
}

fn in_force(state: &State) -> impl Iterator<Item = InForce> {
    state.settings().into_iter().filter_map(|info| {
        let (key, setting) = SETTINGS.into_iter().find(|(_, setting)| *setting == info.name)?;
        let theirs = match (key, info.value.as_str()) {
            ("loadTimeoutSeconds" | "NextTargetSurviveTime", ms) => {
                (ms.parse::<u64>().ok()? / 1_000).to_string()
            }
            ("balancer", "score") => String::from("ScoreBasedBalancer"),
            ("balancer", "row_count") => String::from("RowCountBasedBalancer"),
            ("balancer", "round_robin") => String::from("RoundRobinBalancer"),
            (_, value) => value.to_owned(),
        };
        Some(InForce { key, setting, ours: info.value, theirs })
    })
}

fn is_same(a: &str, b: &str) -> bool {
    a.eq_ignore_ascii_case(b) || a.parse::<f64>().is_ok_and(|a| b.parse() == Ok(a))
}

fn shown(bytes: &[u8]) -> String {
    String::from_utf8_lossy(bytes).trim().escape_debug().take(SHOWN_MAX).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_key_has_its_setting_in_the_unit_of_milvus() {
        let state = State::new(0);
        assert_eq!(configurations(&state, "").len(), SETTINGS.len());
        let (key, value) = ("querycoord.loadtimeoutseconds".to_owned(), "600".to_owned());
        assert_eq!(configurations(&state, "LoadTime"), [KeyValuePair { key, value }]);
    }
}
