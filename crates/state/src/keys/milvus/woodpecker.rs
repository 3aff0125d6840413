//! Woodpecker, the write-ahead log of Milvus 2.6, takes its next segment number from its keys, so
//! over old keys it overwrites its newer files. Every restore reserves the numbers that it may have
//! used. Apply never calls this, so it is the same at every level.

use alloc::collections::BTreeMap;
use alloc::format;
use alloc::string::ToString;
use alloc::vec::Vec;

use super::protobuf;
use crate::keys::events::KeysEvent;
use crate::keys::evolve::Writer;
use crate::keys::record::ChangeId;
use crate::keys::tables::Keys;
use crate::keys::transact::next_change;

/// For restarts, each of which begins a segment, and for what an earlier restore has reserved.
pub const SEGMENTS_PER_GENERATION: u64 = 32;
/// The shortest life of a segment with Milvus' defaults: 1,000 blocks, one every 10 ms.
const SEGMENT_MS_MIN: u64 = 10_000;
/// Woodpecker opens all reserved segments at once. With 750 in each of Milvus' 16 logs it ran out
/// of open files, and took minutes on a bucket.
const AGE_MS_MAX: u64 = 96 * SEGMENT_MS_MIN;
/// Of all logs together.
pub const RESERVED_MAX: u64 = 200_000;
/// The id of a log names its folder, so that of a log which was created since must stay unused.
const LOG_IDS_PER_GENERATION: u64 = 1_000;
/// Leaves room below the end of Woodpecker's signed numbers.
const NUMBER_MAX: u64 = 1 << 62;

pub(crate) const LAST_LOG_ID: &str = "/logidgen";
const LOGS: &str = "/logs/";
const SEGMENTS: &str = "/segments/";
/// Before the key of a log whose reserve may be too small. Woodpecker may begin no segment there.
pub const UNCHECKED: &[u8] = b"quorate/milvus/unchecked/";
/// Before the key of a log, in a state that is about to be restored: see [`Known`].
const KNOWN: &[u8] = b"quorate/milvus/known/";

/// What a restore has learnt of a log, and has put into its keys. It travels as a key, because the
/// new generation may begin in another process.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Known {
    /// All its segments.
    Exactly,
    /// Those that a later state had.
    Until { generation: u16, at_ms: u64 },
}

impl Known {
    /// The key and the value that tell it to the restore which begins `generation`.
    #[must_use]
    pub fn note(self, log: &[u8], generation: u16) -> (Vec<u8>, Vec<u8>) {
        let value = match self {
            Self::Exactly => format!("{generation}"),
            Self::Until { generation: later, at_ms } => format!("{generation} {later} {at_ms}"),
        };
        ([KNOWN, log, b"/"].concat(), value.into())
    }

    fn read(value: &[u8], generation: u16) -> Option<Self> {
        let mut numbers = value.split(|byte| *byte == b' ').map(decimal);
        numbers.next()?.filter(|it| *it == u64::from(generation))?;
        let Some(later) = numbers.next() else { return Some(Self::Exactly) };
        Some(Self::Until { generation: later?.try_into().ok()?, at_ms: numbers.next()?? })
    }
}

/// It ends with a slash, so that it does not look like the key of a log itself.
#[must_use]
pub fn unchecked_key(log: &[u8]) -> Vec<u8> {
    [UNCHECKED, log, b"/"].concat()
}

/// How far keys may be behind Woodpecker's files.
#[derive(Debug, Clone, Copy)]
pub struct Lag {
    /// Since they were written.
    pub age_ms: u64,
    /// Restores since then, with this one.
    pub generations: u16,
}

/// The log of one physical channel.
#[derive(Debug, Clone, Copy, Default)]
pub struct Log {
    /// The name of its folder.
    pub log_id: u64,
    /// The number after the last that the keys know.
    pub next_segment: u64,
    /// Its segments are on Woodpecker's own servers, and only their lost keys said on which.
    pub is_replicated: bool,
    /// Its keys are those of its files, and it needs no reserve.
    pub is_exact: bool,
    /// If its keys are newer than the others.
    lag: Option<Lag>,
}

impl Log {
    /// `usual`: that of the other keys.
    #[must_use]
    pub fn lag(&self, usual: Lag) -> Lag {
        self.lag.unwrap_or(usual)
    }
}

/// What the keys say of every Woodpecker, under whatever prefix.
#[derive(Debug, Default)]
pub struct Logs {
    /// Each prefix, with the last id that a log got there.
    places: Vec<(Vec<u8>, u64)>,
    logs: BTreeMap<Vec<u8>, Log>,
    newest_ms: u64,
}

impl Keys {
    /// The prefix of every Woodpecker, with its last slash.
    pub fn woodpecker_folders(&self) -> impl Iterator<Item = &[u8]> {
        let name = LAST_LOG_ID.trim_start_matches('/').as_bytes();
        self.derived.woodpecker_ids.iter().filter_map(move |key| key.strip_suffix(name))
    }
}

impl Logs {
    /// Reads all keys, for the restore that begins `generation` at this time.
    #[must_use]
    pub fn of(keys: &Keys, generation: u16, now_ms: u64) -> Self {
        let mut logs = Self::default();
        keys.entries().for_each(|(key, entry)| logs.add(key, &entry.value));
        for (key, log) in &mut logs.logs {
            let note = keys.get(&[KNOWN, key, b"/"].concat());
            match note.and_then(|it| Known::read(&it.value, generation)) {
                Some(Known::Exactly) => log.is_exact = true,
                Some(Known::Until { generation: later, at_ms }) => {
                    let generations = generation.saturating_sub(later).max(1);
                    log.lag = Some(Lag { age_ms: now_ms.saturating_sub(at_ms), generations });
                }
                None => {}
            }
        }
        logs
    }

    /// Keys must ascend: a prefix is known by a key that sorts before its logs.
    pub fn add(&mut self, key: &[u8], value: &[u8]) {
        if let Some(place) = key.strip_suffix(LAST_LOG_ID.as_bytes()) {
            self.places.extend(decimal(value).map(|last| (place.into(), last)));
        } else if let Some((place, _)) = self.places.last()
            && key.strip_prefix(&**place).is_some_and(|rest| rest.starts_with(LOGS.as_bytes()))
            && let Ok(text) = str::from_utf8(key)
        {
            if let Some((log, number)) = text.rsplit_once(SEGMENTS) {
                self.add_segment(log.as_bytes(), number.as_bytes(), value);
            } else if let Some(log_id @ 1..) = protobuf::number(value, 1) {
                self.logs.insert(key.into(), Log { log_id, ..Log::default() });
            }
        }
    }

    fn add_segment(&mut self, log: &[u8], number: &[u8], value: &[u8]) {
        let Some((log, number)) = self.logs.get_mut(log).zip(decimal(number)) else { return };
        log.next_segment = log.next_segment.max(number.saturating_add(1));
        let servers = protobuf::message(value, 9).and_then(|quorum| protobuf::number(quorum, 2));
        log.is_replicated |= servers > Some(1);
        self.newest_ms = self.newest_ms.max(protobuf::number(value, 2).unwrap_or(0));
    }

    /// In the order of their keys.
    pub fn all(&self) -> impl Iterator<Item = &Log> {
        self.logs.values()
    }

    /// When the newest segment was begun, in Unix milliseconds: the keys are no older than that.
    #[must_use]
    pub const fn newest_ms(&self) -> u64 {
        self.newest_ms
    }

    /// How many numbers each log reserves.
    #[must_use]
    pub fn reserved(&self, lag: Lag) -> u64 {
        let logs = u64::try_from(self.logs.len()).unwrap_or(u64::MAX);
        let affordable = Lag { age_ms: lag.age_ms.min(AGE_MS_MAX), ..lag };
        affordable.segments().min(RESERVED_MAX.checked_div(logs).unwrap_or(0))
    }

    /// Keys and values that reserve them, and that mark each log for which they may be too few.
    #[must_use]
    pub fn reservations(&self, lag: Lag) -> BTreeMap<Vec<u8>, Vec<u8>> {
        let mut puts = BTreeMap::new();
        let skipped = LOG_IDS_PER_GENERATION.saturating_mul(lag.generations.into());
        for (place, last) in &self.places {
            let last = last.saturating_add(skipped).to_string();
            puts.insert([place, LAST_LOG_ID.as_bytes()].concat(), last.into());
        }
        for (log, found) in self.logs.iter().filter(|(_, it)| !it.is_replicated && !it.is_exact) {
            let lag = found.lag(lag);
            if self.reserved(lag) < lag.segments() {
                puts.insert(unchecked_key(log), Vec::new());
            }
            let end = found.next_segment.saturating_add(self.reserved(lag));
            for number in found.next_segment..end {
                let key = [log, SEGMENTS.as_bytes(), number.to_string().as_bytes()].concat();
                puts.insert(key, active_segment(number));
            }
        }
        puts
    }
}

impl Lag {
    /// How many a log may have begun meanwhile.
    #[must_use]
    pub fn segments(self) -> u64 {
        let spare = SEGMENTS_PER_GENERATION.saturating_mul(self.generations.into());
        spare.saturating_add(self.age_ms / SEGMENT_MS_MIN)
    }
}

impl Writer<'_> {
    pub(crate) fn reserve_for_woodpecker(&mut self, lag: Lag, generation: u16, now_ms: u64) {
        let puts = Logs::of(self.keys, generation, now_ms).reservations(lag);
        let notes = Vec::from_iter(self.keys.with_prefix(KNOWN).map(|(key, _)| key.clone()));
        let puts = puts.iter().map(|(key, value)| (&**key, Some(&**value)));
        self.rewrite(puts.chain(notes.iter().map(|key| (&**key, None))));
    }

    /// Puts or deletes each key, in one revision.
    pub(crate) fn rewrite<'a>(&mut self, all: impl Iterator<Item = (&'a [u8], Option<&'a [u8]>)>) {
        let first = next_change(self.keys);
        for (order, (key, value)) in (0..=u32::MAX).zip(BTreeMap::from_iter(all)) {
            let (at, key) = (ChangeId { order, ..first }, key.into());
            let (value_bytes, lease, held) = (0, None, false);
            self.evolve(&match value.map(Into::into) {
                Some(value) => KeysEvent::KeyPut { at, key, value, value_bytes, lease, held },
                None => KeysEvent::KeysDeleted { at, keys: [key].into(), count: 1 },
            });
        }
    }
}

/// Woodpecker takes it for the segment of a writer that crashed: it finds the last entry in its
/// storage, and closes the segment there, even if it is empty. One that claimed to be complete
/// would stop the readers, which wait for its file.
#[must_use]
pub fn active_segment(number: u64) -> Vec<u8> {
    let mut encoded = Vec::new();
    // Field 1 is the number, field 6 the last entry: -1. The state Active is the default.
    for mut rest in [1 << 3, number, 6 << 3, u64::MAX] {
        while rest >= 0x80 {
            encoded.push(rest.to_le_bytes()[0] | 0x80);
            rest >>= 7;
        }
        encoded.push(rest.to_le_bytes()[0]);
    }
    encoded
}

fn decimal(text: &[u8]) -> Option<u64> {
    str::from_utf8(text).ok()?.parse().ok().filter(|number| *number < NUMBER_MAX)
}
