//! Where the clock of a Milvus stood when it started under a pause of its garbage collection. Once
//! it runs, its keys no longer show their age, and the files of lost writes would pass for garbage.

use proto::etcdserverpb::TxnRequest;
use state::State;
use state::epoch::Timestamp;
use state::keys::Keys;
use state::keys::milvus::root_path;

use crate::writes::Writes;
use crate::{missed, waiting};

/// Followed by `GENERATION-KIND-REVISION/ROOT`, where the revision is that of the pause.
pub const FOLDER: &[u8] = b"quorate/milvus/standstill/";
const AWAITED: &str = "awaited";

/// See the head of the file.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Standstill {
    pub clock_ms: u64,
    /// The time of day of that start.
    pub until_ms: u64,
    /// False: the pause is one that the operator ends.
    pub is_awaited: bool,
}

impl Standstill {
    /// `name`: its key without the [`FOLDER`]. None: it is of another root.
    #[must_use]
    pub fn read(name: &[u8], value: &[u8], root: &[u8]) -> Option<Self> {
        let (pause, _) = parts(name).filter(|it| it.1 == root)?;
        let (clock, until) = str::from_utf8(value).ok()?.split_once(' ')?;
        let is_awaited = pause.contains(AWAITED);
        Some(Self { clock_ms: clock.parse().ok()?, until_ms: until.parse().ok()?, is_awaited })
    }
}

/// From the value of one of Milvus' clocks.
#[must_use]
pub fn clock_ms(value: &[u8]) -> Option<u64> {
    Some(u64::from_be_bytes(value.try_into().ok()?) / 1_000_000)
}

/// Those of this Milvus in the present generation.
pub(crate) fn of(state: &State, root: &[u8]) -> Vec<Standstill> {
    let folder = [FOLDER, format!("{}-", state.revision().generation()).as_bytes()].concat();
    let all = state.keys().with_prefix(&folder);
    all.filter_map(|(key, it)| Standstill::read(key.get(FOLDER.len()..)?, &it.value, root))
        .collect()
}

/// For a start under a pause; none: it is not the first.
pub(crate) fn note(state: &State, root: &[u8], now: Timestamp) -> Option<TxnRequest> {
    let (keys, path) = (state.keys(), root_path(root));
    let held = keys.cleanup_paused_at(path).map(|at| ("held", at));
    let (kind, at) = held.or_else(|| Some((AWAITED, waiting::paused_at(keys, path)?)))?;
    let pause = format!("{}-{kind}-{}/", state.revision().generation(), at.0);
    let key =
        Some([FOLDER, pause.as_bytes(), root].concat()).filter(|it| keys.get(it).is_none())?;
    let mut writes = Writes::over(keys);
    writes.put(
        &key,
        format!("{} {}", clock_ms(&missed::clock(keys, root)?.value)?, state.time_of_day(now))
            .as_bytes(),
    );
    writes.finish()
}

/// Deletes one whose Milvus collects garbage again.
pub(crate) fn forget(keys: &Keys) -> Option<TxnRequest> {
    let is_over = |name: &[u8]| {
        parts(name).map(|(_, root)| root_path(root)).is_some_and(|path| {
            keys.cleanup_paused_at(path).is_none() && waiting::paused_at(keys, path).is_none()
        })
    };
    let (key, _) =
        keys.with_prefix(FOLDER).find(|(key, _)| key.get(FOLDER.len()..).is_some_and(is_over))?;
    let mut writes = Writes::over(keys);
    writes.delete(key);
    writes.finish()
}

fn parts(name: &[u8]) -> Option<(&str, &[u8])> {
    let (pause, root) = name.split_at(name.iter().position(|byte| *byte == b'/')?);
    Some((str::from_utf8(pause).ok()?, root.get(1..)?))
}
