//! The one rule that decides whether a Milvus may start. Milvus deletes every file that its keys do
//! not name, and Woodpecker overwrites a log that its keys do not describe. Pure.

use state::State;
use state::keys::milvus::root_path;

use crate::{deleted_pause, losses, missed, reserve};

/// What is known about one meta root.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Evidence {
    pub has_keys: bool,
    /// The operator has said that it is new.
    pub has_consent: bool,
    /// Keys that it needs were deleted, and are neither back nor given up.
    pub has_loss: bool,
    /// After a restore, an undo or a loss, the operator has not allowed garbage collection yet.
    pub is_restored: bool,
    /// Woodpecker may have more segments than a restore has reserved.
    pub is_unchecked: bool,
    pub backup: Backup,
}

/// How the keys compare with the continuous backup, and with Milvus' files where those are seen.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Backup {
    /// It has no write that the group lacks, or there is none to compare with.
    Agrees,
    /// It has not answered since the group started, or all that it had is gone.
    Unseen,
    /// It has writes that the group lacks.
    Ahead {
        /// Whether Milvus has written here after the first of them. Then these keys may well be the
        /// right ones, and the others those of a copy.
        has_written_since: bool,
    },
}

/// The answer.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Ruling {
    Start,
    /// It may start, with its garbage collection off.
    Pause(Doubt),
    Hold(Cause),
}

/// Why garbage collection stays off.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Doubt {
    Restored,
    Fork,
    /// The only one that ends without the operator.
    BackupUnseen,
}

/// Why a Milvus is held.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Cause {
    Loss,
    NoKeys,
    Outdated,
    Unchecked,
}

impl Evidence {
    /// `is_compared`: whether the keys record all that the backup has shown about this root.
    #[must_use]
    pub fn of(state: &State, root: &[u8], is_compared: bool) -> Self {
        let keys = state.keys();
        let missed = missed::of(state, root).map(|it| it.is_outrun(state)).min();
        Self {
            has_keys: keys.is_milvus(root),
            has_consent: keys.allows_new_milvus_at(root),
            has_loss: losses::holds(keys, root),
            is_restored: keys.cleanup_paused_at(root_path(root)).is_some()
                || deleted_pause::renewal(keys, root).is_some(),
            is_unchecked: reserve::unchecked(keys).any(|it| it.1 == Some(root)),
            backup: match missed {
                Some(has_written_since) => Backup::Ahead { has_written_since },
                None if is_compared => Backup::Agrees,
                None => Backup::Unseen,
            },
        }
    }

    #[must_use]
    pub const fn ruling(self) -> Ruling {
        match self {
            Self { has_loss: true, .. } => Ruling::Hold(Cause::Loss),
            Self { has_keys: false, has_consent: false, .. } => Ruling::Hold(Cause::NoKeys),
            Self { has_keys: false, .. } => Ruling::Start,
            Self { backup: Backup::Ahead { has_written_since: false }, .. } => {
                Ruling::Hold(Cause::Outdated)
            }
            Self { is_unchecked: true, .. } => Ruling::Hold(Cause::Unchecked),
            Self { backup: Backup::Ahead { .. }, .. } => Ruling::Pause(Doubt::Fork),
            Self { backup: Backup::Unseen, .. } => Ruling::Pause(Doubt::BackupUnseen),
            Self { is_restored: true, .. } => Ruling::Pause(Doubt::Restored),
            Self { backup: Backup::Agrees, .. } => Ruling::Start,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn all() -> impl Iterator<Item = Evidence> {
        let ahead = |has_written_since| Backup::Ahead { has_written_since };
        [Backup::Agrees, Backup::Unseen, ahead(false), ahead(true)].into_iter().flat_map(|backup| {
            (0..32).map(move |bits| {
                let [has_keys, has_consent, has_loss, is_restored, is_unchecked] =
                    [1, 2, 4, 8, 16].map(|bit| bits & bit != 0);
                Evidence { has_keys, has_consent, has_loss, is_restored, is_unchecked, backup }
            })
        })
    }

    #[test]
    fn garbage_is_collected_only_over_keys_that_nothing_speaks_against() {
        for it in all().filter(|it| it.ruling() == Ruling::Start) {
            let is_sound =
                it.has_keys && !it.is_restored && !it.is_unchecked && it.backup == Backup::Agrees;
            assert!(!it.has_loss && (is_sound || (!it.has_keys && it.has_consent)), "{it:?}");
        }
    }

    #[test]
    fn a_milvus_whose_keys_may_be_right_is_never_held() {
        let is_outdated = |it: &Evidence| it.backup == Backup::Ahead { has_written_since: false };
        for it in all().filter(|it| it.has_keys && !it.has_loss && !it.is_unchecked) {
            assert_eq!(matches!(it.ruling(), Ruling::Hold(_)), is_outdated(&it), "{it:?}");
        }
    }
}
