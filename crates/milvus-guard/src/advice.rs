//! The words for a Milvus that is held or paused, with the whole command that ends that. `health`
//! and the refusal in Milvus' own log say the same.

use input::moments::time;
use remedy::{Bytes, Command, Remedy, command, remedy};
use state::State;
use state::keys::Keys;
use state::keys::milvus::{QUEUE_TYPE, root_path};

use crate::losses::Finding;
use crate::missed::Missed;
use crate::words::{listed, shown};

const NAMED_MAX: usize = 3;

/// How the operator of this group restores a backup in its place.
#[derive(Debug, Clone, Default)]
pub struct Restore {
    /// What comes before the command, in words that "run" can follow.
    pub preparation: String,
    /// What follows the source in `quorate backup restore`.
    pub target: Command,
}

impl Restore {
    /// In words that follow "stop Milvus;".
    #[must_use]
    pub fn of(&self, source: &Command) -> Remedy {
        let Self { preparation, target } = self;
        let restore = command!("quorate backup restore {} {}", [source], [target]);
        remedy!("{preparation} run {restore}", restore)
    }
}

/// `--root` with the root path of this Milvus, or with its meta root if it shares that path.
#[must_use]
pub fn root_flag(keys: &Keys, root: &[u8]) -> Command {
    let path = root_path(root);
    let mut others = keys.milvus_roots().chain(keys.lost_roots());
    let is_shared = others.any(|other| other != root && other.starts_with(path));
    let path = path.strip_suffix(b"/").filter(|it| !it.is_empty() && !is_shared).unwrap_or(root);
    command!("--root {}", [Bytes(path)])
}

/// What to do where no Milvus has keys, or this one has none.
pub(crate) fn without_keys(state: &State, root: Option<&[u8]>) -> Remedy {
    let keys = state.keys();
    let flag = match root {
        Some(root) => Some(root_flag(keys, root)),
        None => keys.milvus_roots().next().map(|_| command!("--another")),
    };
    remedy!(
        "if its keys are in an etcd, stop it and run `quorate etcd import --from ADDRESSES \
         --milvus-stopped`; if they were here, restore a backup as docs/restore.md says; only if \
         it is new and has no files, run {new}",
        new = command!("quorate milvus new {}", [flag])
    )
}

/// For the log of a Milvus that has no keys here.
pub(crate) fn no_keys(state: &State, root: &[u8]) -> Remedy {
    let (keys, pinned) = (state.keys(), [root_path(root), QUEUE_TYPE].concat());
    let others = listed(keys.milvus_roots().map(shown), NAMED_MAX);
    let others = match others.is_empty() {
        true => others,
        false => format!(" (it has some under {others}: check etcd.rootPath)"),
    };
    let pinned = keys.get(&pinned).map_or(String::new(), |_| {
        format!(". The key {} overrides its mq.type until you delete it", shown(&pinned))
    });
    let name = shown(root);
    remedy!(
        "Quorate has no metadata under {name}{others}, and a Milvus that starts without it deletes \
         its files: {mend}; then restart Milvus{pinned}",
        mend = without_keys(state, Some(root))
    )
}

/// `restore`: how to restore its timeline, in words that follow "stop Milvus;".
pub(crate) fn missed(state: &State, missed: &Missed<'_>, restore: &Remedy) -> Finding {
    let (root, timeline) = (shown(missed.root), shown(missed.timeline.as_bytes()));
    let accept = command!("quorate milvus accept-loss {}", [root_flag(state.keys(), missed.root)]);
    if missed.is_outrun(state) {
        return Finding {
            text: format!(
                "Milvus {root}: the continuous backup has writes in timeline {timeline} that this \
                 group lacks. Milvus has written here since, so it may start, but with its garbage \
                 collection off"
            ),
            remedy: remedy!(
                "if that timeline is from a copy of this group's disks, run {accept}. If this \
                 group runs on old disks, and you would rather lose what Milvus has written since, \
                 stop Milvus; {restore}",
                accept,
                restore
            ),
        };
    }
    Finding {
        text: format!(
            "Milvus {root}: this group runs on old disks. The continuous backup has later writes \
             in timeline {timeline}, and Milvus would delete the files that they name, so it \
             cannot start"
        ),
        remedy: remedy!(
            "stop Milvus; {restore}. If you have gone back on purpose, or that timeline is from a \
             copy of this group's disks, {first}run {accept}",
            restore,
            first = keep_log(state, missed.root, None),
            accept
        ),
    }
}

/// For keys that are older than the files in `storage`. `restore`: how to restore a backup, in
/// words that follow "stop Milvus;".
pub(crate) fn older_than_files(
    state: &State,
    missed: &Missed<'_>,
    storage: Option<String>,
    restore: &Remedy,
) -> Finding {
    let (root, flag) = (shown(missed.root), root_flag(state.keys(), missed.root));
    let effect = match missed.is_outrun(state) {
        true => {
            "It has run on those keys since, so it may start, but with its garbage collection off"
        }
        false => "It would delete the newer files, so it cannot start",
    };
    let first = keep_log(state, missed.root, storage.clone());
    let storage = storage.as_deref().unwrap_or("STORAGE");
    Finding {
        text: format!(
            "Milvus {root}: its keys of {} are older than its files, as on old disks. {effect}",
            time(missed.since_ms)
        ),
        remedy: remedy!(
            "{verify} lists those files, and says which backup knows them. If one does, stop \
             Milvus; {restore}. If none does, or you have gone back on purpose, {first}run \
             {accept}",
            verify = command!("quorate milvus verify {} {}", storage, [&flag]),
            restore,
            first,
            accept = command!("quorate milvus accept-loss {}", [flag])
        ),
    }
}

/// What comes before a consent to old keys, over which Woodpecker would overwrite its log.
fn keep_log(state: &State, root: &[u8], storage: Option<String>) -> Remedy {
    let keys = state.keys();
    keys.woodpecker_folders().next().map_or_else(Remedy::default, |_| {
        remedy!(
            "first {reserve}, which keeps Woodpecker's log whole; then ",
            reserve = reserve(keys, Some(root), storage)
        )
    })
}

/// The command that fits Woodpecker's reserve to its files, and what to put into it.
pub(crate) fn reserve(keys: &Keys, root: Option<&[u8]>, storage: Option<String>) -> Remedy {
    let flag = root.map(|it| root_flag(keys, it));
    let (storage, which) = match storage {
        Some(storage) => (storage, ""),
        None => ("STORAGE".into(), " with the directory or bucket that has the folder `wp`"),
    };
    remedy!(
        "run {reserve}{which}",
        reserve = command!("quorate milvus reserve {} {}", storage, [flag])
    )
}

/// For logs whose reserve may be too small. `root`: of the Milvus that writes to them.
pub(crate) fn unchecked(keys: &Keys, root: Option<&[u8]>, storage: Option<String>) -> Finding {
    let whose = root.map_or(String::new(), |it| format!("Milvus {}: ", shown(it)));
    let flag = root.map(|it| root_flag(keys, it));
    Finding {
        text: format!(
            "{whose}Woodpecker may have written more segments since the backup than the restore \
             has reserved, and would overwrite them, so it cannot start"
        ),
        remedy: remedy!(
            "{reserve}; --listing takes a listing of that folder instead. Only if you can do \
             without the messages in it, run {accept}",
            reserve = reserve(keys, root, storage),
            accept = command!("quorate milvus accept-loss {}", [flag])
        ),
    }
}

/// For the log of a process that cannot be paused.
pub(crate) fn unread(root: &[u8], is_shared: bool) -> Remedy {
    let root = shown(root);
    let who = if is_shared { "a process at this address" } else { "this process" };
    remedy!(
        "Quorate has paused the garbage collection of Milvus {root}, but {who} has not read that \
         setting, probably because it started before Quorate: restart it. `quorate health` says \
         what the pause is for"
    )
}
