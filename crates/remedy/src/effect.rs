//! Where each command that we print has to run, and what it costs. That follows from its words, so
//! it is the same in every remedy.

use alloc::vec::Vec;

use crate::Command;

const PROGRAMS: &str = "quorate etcdctl etcdutl kubectl helm";

/// In the lists below, a command is meant if it has all the words between two commas.
const ON_ITS_MACHINE: &str = "recover, --data-dir, standalone, serve, etcdutl, cert, config";
const WITHOUT_QUORUM: &str = "health, backup, bootstrap, recover, unfence, witness, member list, \
    standalone, serve, cert, config, version";
const ONLY_READING: &str = "health, status, explain, events, diff, list, show, describe, verify, \
    witness, processes, channels, collections, space, suspects, get, version, backup save";
const IRREVERSIBLE: &str = "accept-loss, --accept-loss, allow-cleanup, milvus new, restore, \
    recover, raise-level, undo --yes, member remove, member replace, remove-segment --yes, \
    confirm, drop, discard, del, compact, revoke, kubectl delete, --ignore-backup, --abort, \
    switch, helm";

/// Where a command has to run.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Place {
    /// Wherever the group can be reached.
    Client,
    /// On the machine that has the member's files.
    Member,
    /// Wherever `kubectl` and `helm` reach the group's cluster.
    Kubernetes,
}

/// The most that a command can cost.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Cost {
    /// It changes nothing in the group.
    Nothing,
    /// Another command takes it back.
    Reversible,
    /// It may give up data, or cannot be taken back.
    Irreversible,
}

impl Command {
    #[must_use]
    pub fn place(&self) -> Place {
        if self.is_among("kubectl, helm") {
            Place::Kubernetes
        } else if self.is_among(ON_ITS_MACHINE) {
            Place::Member
        } else {
            Place::Client
        }
    }

    #[must_use]
    pub fn cost(&self) -> Cost {
        if self.is_among(IRREVERSIBLE) {
            Cost::Irreversible
        } else if self.is_among(ONLY_READING) {
            Cost::Nothing
        } else {
            Cost::Reversible
        }
    }

    #[must_use]
    pub fn needs_quorum(&self) -> bool {
        self.is_among("quorate, etcdctl") && !self.is_among(WITHOUT_QUORUM)
    }

    /// Whether it runs Quorate's own program, and nothing around that.
    #[must_use]
    pub fn is_ours(&self) -> bool {
        self.constants().next() == Some("quorate")
    }

    fn is_among(&self, list: &str) -> bool {
        let words = Vec::from_iter(self.constants());
        list.split(", ").any(|meant| meant.split(' ').all(|word| words.contains(&word)))
    }
}

impl Place {
    #[must_use]
    pub const fn name(self) -> &'static str {
        match self {
            Self::Client => "client",
            Self::Member => "member",
            Self::Kubernetes => "kubernetes",
        }
    }
}

impl Cost {
    #[must_use]
    pub const fn name(self) -> &'static str {
        match self {
            Self::Nothing => "nothing",
            Self::Reversible => "reversible",
            Self::Irreversible => "irreversible",
        }
    }
}

/// As opposed to the name of a file, a setting or a flag in backquotes.
pub(crate) fn is_command(text: &str) -> bool {
    text.split_once(' ').is_some_and(|(program, _)| PROGRAMS.split(' ').any(|it| it == program))
}
