//! What members ask of each other, decoded and used as far as that goes without a running group.
//! Each method says whether its input was accepted. Called by `tests/fuzz` only.

use bytes::Bytes;
use coordinator::leases::memory::Memory;
use coordinator::leases::renewal_tracker::{self, RenewalTracker};
use prost::Message;
use proto::members::asked::Call;
use proto::members::{Answered, Asked, FromMember, answered, from_member};
use state::command::{Command, Request};
use state::epoch::Term;
use state::ids::Text;
use state::keys::command::KeysCommand;
use state::keys::record::{KeyRevision, LeaseId};
use state::outcome::Outcome;
use state::{Context, State, codec};

const NOW_MS: u64 = 1 << 40;

/// The member that gets the messages.
#[derive(Debug)]
pub struct Receiver {
    /// What calls are applied to.
    pub state: State,
    /// What it was told of leases.
    pub memory: Memory,
}

impl Receiver {
    /// A call to the leader.
    pub fn asked(&mut self, bytes: Bytes) -> bool {
        let Ok(Asked { call: Some(call), .. }) = Asked::decode(bytes) else { return false };
        let command = match call {
            Call::Transaction(asked) | Call::FollowedTransaction(asked) => {
                return etcd::fuzz::transaction(&asked, |it| self.apply(it));
            }
            Call::Milvus(asked) => return milvus::fuzz::call(asked),
            Call::Renewals(_)
            | Call::TimeToLive(_)
            | Call::Attempts(_)
            | Call::Backup(_)
            | Call::Postponed(_)
            | Call::ConfigRead(_)
            | Call::FilesCompared(_)
            | Call::Auth(_)
            | Call::FirstLogin(_)
            | Call::Alarm(_) => {
                return true;
            }
            Call::Compaction(to) => KeysCommand::Compact { revision: KeyRevision(to.revision) },
            Call::Grant(asked) => KeysCommand::Grant { lease: LeaseId(asked.id), ttl_s: asked.ttl },
            Call::Revoke(asked) => KeysCommand::Revoke { lease: LeaseId(asked.id) },
        };
        self.apply(command);
        true
    }

    /// The leader's answer.
    pub fn answered(&self, bytes: Bytes) -> bool {
        match Answered::decode(bytes).ok().and_then(|answered| answered.answer) {
            Some(answered::Answer::Milvus(answer)) => milvus::fuzz::answer(answer),
            answer => answer.is_some(),
        }
    }

    /// What a leader says or asks about leases.
    pub fn told(&mut self, bytes: Bytes) -> bool {
        self.memory
            .answer(bytes, NOW_MS, |_| Default::default(), Default::default, &Default::default())
            .is_ok_and(|answer| self.recalled(answer))
    }

    /// What a member answers about leases.
    pub fn recalled(&self, bytes: Bytes) -> bool {
        let Ok(FromMember { answer }) = FromMember::decode(bytes) else { return false };
        if let Some(from_member::Answer::Recalled(recalled)) = answer {
            let mut tracker = RenewalTracker::start(&self.state, NOW_MS);
            tracker.take_over(&self.state, renewal_tracker::newest(&[recalled], &[1]), NOW_MS);
        }
        true
    }

    fn apply(&mut self, command: KeysCommand) -> Outcome {
        let command = Command::Keys(command);
        let batch = [Request { actor: Text::cut("etcd"), retry: None, command }];
        // An entry that does not decode would stop every member.
        assert_eq!(codec::decode_batch(&codec::encode_batch(&batch)).err(), None);
        self.state.apply(&Context { term: Term(1), now: self.state.now() }, &batch[0])
    }
}
