//! Where Woodpecker has its keys, and what a restore says about it. What a restore does is in
//! `state::keys::milvus::woodpecker`.

use input::moments::time;
use prost::Message;
use state::State;
use state::keys::Keys;
use state::keys::milvus::lost_logs::LogKey;
use state::keys::milvus::woodpecker::{Lag, Log, Logs};
use state::keys::record::Entry;

use crate::folders::Folders;
use crate::values::read;
use crate::words::{counted, listed, span};

/// Up to Milvus 2.6 at the top, whatever the root path. 3.0 has it below its root path, unless
/// there are keys at the top.
pub const FOLDER: &[u8] = b"woodpecker/";
/// Followed by the name of a physical channel.
pub const LOGS: &[u8] = b"woodpecker/logs/";

/// How long Woodpecker keeps the files of a truncated segment, by default.
const RETENTION_MS: u64 = 72 * 3_600_000;
const NAMED_MAX: usize = 3;

#[derive(Message)]
struct Truncation {
    #[prost(int64, tag = "8")]
    segment: i64,
}

/// Whether this value of `config/mqtype` chooses Woodpecker; none: it leaves that open.
#[must_use]
pub fn is_chosen(queue_type: &[u8]) -> Option<bool> {
    (!matches!(queue_type, b"" | b"default")).then(|| queue_type == b"woodpecker")
}

/// What the restore that begins `generation` does, and what to do first; nothing without
/// Woodpecker.
#[must_use]
pub fn advice(state: &State, generation: u16, now_ms: u64) -> Vec<String> {
    let generations = generation.saturating_sub(state.revision().generation());
    let lag = Lag { age_ms: state.age_ms(now_ms), generations };
    advice_on(&Logs::of(state.keys(), generation, now_ms), lag)
}

/// Nothing else tells an old copy of the folder from the folder.
#[must_use]
pub fn newest(folders: &Folders) -> Option<String> {
    (folders.newest_ms > 0).then(|| {
        format!(
            "the newest file of Woodpecker in this storage is from {}. If Milvus ran later than \
             that, this is an old copy: before Milvus starts, run `quorate milvus reserve STORAGE` \
             with the storage that it uses",
            time(folders.newest_ms)
        )
    })
}

/// For the logs of these channels, which a listing does not show.
#[must_use]
pub fn unseen(channels: &[String]) -> Option<String> {
    (!channels.is_empty()).then(|| {
        format!(
            "the folder `wp` lacks segments that the keys know in the logs of {}, so it is of \
             another Milvus, an old copy, or not listed whole. Nothing is fitted to it in those \
             logs",
            listed(channels.iter().cloned(), NAMED_MAX)
        )
    })
}

/// The same for keys that are in no state yet.
#[must_use]
pub fn advice_on(logs: &Logs, lag: Lag) -> Vec<String> {
    let (replicated, embedded): (Vec<&Log>, Vec<&Log>) =
        logs.all().partition(|log| log.is_replicated);
    let (exact, blind): (Vec<&Log>, Vec<&Log>) = embedded.iter().partition(|log| log.is_exact);
    let count = |logs: &[&Log]| counted(logs.len().try_into().unwrap_or(u64::MAX), "log");
    let mut advice = Vec::new();
    if !replicated.is_empty() {
        advice.push(format!(
            "Woodpecker keeps {} on servers of its own, which a restore cannot protect: messages \
             newer than these keys can be lost or overwritten. Copy the data of those servers and \
             the folder `wp` before you start Milvus",
            count(&replicated)
        ));
    }
    if !exact.is_empty() {
        advice.push(format!(
            "Woodpecker has {}. Exactly the segments that it has files of are reserved, so that it \
             reads its newer messages instead of overwriting them. Copy its folder `wp` before you \
             start Milvus",
            count(&exact)
        ));
    }
    let lags = || blind.iter().map(|log| log.lag(lag));
    if let Some(reserved) = lags().map(|lag| logs.reserved(lag)).min() {
        let next = match lags().any(|lag| logs.reserved(lag) < lag.segments()) {
            true => "It may have written more since, so Milvus cannot start until",
            false => "Do not interrupt the first start of Milvus, which closes them all, unless",
        };
        advice.push(format!(
            "Woodpecker has {} whose files were not seen. At least {reserved} segment numbers are \
             reserved in each, so that it reads its newer messages instead of overwriting them. \
             Copy its folder `wp`. {next} the reserve has been fitted to the files: by members \
             that have `milvus.storage`, or by `quorate milvus reserve STORAGE`",
            count(&blind)
        ));
    }
    if !embedded.is_empty() && lag.age_ms >= RETENTION_MS {
        advice.push(format!(
            "after {} Woodpecker may have deleted segments that these keys name, and its readers \
             would wait for them for ever. If Milvus has run that long since, use a newer backup, \
             or first put back the folder `wp` from the time of this one",
            span(RETENTION_MS)
        ));
    }
    advice
}

/// Each log under a prefix: its key, whole and taken apart, and its entry.
pub(crate) fn logs<'a>(
    keys: &'a Keys,
    prefix: &[u8],
) -> impl Iterator<Item = (&'a [u8], LogKey<'a>, &'a Entry)> {
    keys.starting_at(prefix).take_while(move |(key, _)| key.starts_with(prefix)).filter_map(
        |(key, entry)| Some((&**key, LogKey::of(key).filter(|it| !it.is_segment)?, &**entry)),
    )
}

/// Whether a log has lost whole segments to a truncation since its key had the earlier entry.
///
/// 1. Milvus flushes rows from segment 4 of its log, and then truncates the log to segment 5.
/// 2. An undo takes Milvus' keys back to before that flush, and leaves Woodpecker's as they are.
/// 3. Milvus replays from segment 4. Woodpecker skips it without an error, and the rows are lost.
pub(crate) fn was_truncated(earlier: Option<&Entry>, log: &Entry) -> bool {
    let first = |it: &Entry| read::<Truncation>(&it.value).map_or(0, |it| it.segment.max(0));
    first(log) > earlier.map_or(0, first)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn said(segment: &[u8], hours: u64) -> Vec<String> {
        let mut logs = Logs::default();
        logs.add(b"woodpecker/logidgen", b"7");
        logs.add(b"woodpecker/logs/a", &[8, 7]);
        logs.add(b"woodpecker/logs/a/segments/4", segment);
        advice_on(&logs, Lag { age_ms: hours * 3_600_000, generations: 1 })
    }

    #[test]
    fn what_cannot_be_made_safe_is_said() {
        assert!(advice(&State::new(0), 1, u64::MAX).is_empty());
        assert_eq!([0, 1, 71, 72].map(|hours| said(&[8, 4], hours).len()), [1, 1, 1, 2]);
        assert_eq!([0, 1].map(|it| said(&[8, 4], it)[0].contains("cannot start")), [false, true]);
        let on_three_servers = said(&[8, 4, 74, 2, 16, 3], 0).concat();
        assert!(on_three_servers.contains("cannot protect"));
        assert!(!on_three_servers.contains("reserved"));
    }
}
