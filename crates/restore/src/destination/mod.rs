//! Where a restored state goes: into empty members, into the volume of `standalone`, or back into
//! the directory of a survivor. The import into a running group is in `migrate`, with the live one.

pub mod survivor;
pub mod volume;

use proto::v1::MemberAddress;
use remedy::{Command, command};

/// A member as requests name it.
#[must_use]
pub fn address(member: &raft::Member) -> MemberAddress {
    let raft::Member { member, peer_address, client_address } = member.clone();
    MemberAddress { member, peer_address, client_address }
}

/// As commands take it.
#[must_use]
pub fn words(MemberAddress { member, peer_address, client_address }: &MemberAddress) -> Command {
    command!("{}={},{}", member, peer_address, client_address)
}
