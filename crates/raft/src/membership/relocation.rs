//! Where members are that have moved together. They need a quorum to log their new addresses, and
//! those addresses to form one. So each is told in its memory, until the log has caught up.

use std::collections::BTreeMap;

use futures::future::try_join_all;
use parking_lot::Mutex;

use super::{PROBE_DEADLINE, checks};
use crate::error::MembershipError;
use crate::handle::Handle;
use crate::member::Member;
use crate::replica::Replica;

/// By member: the peer address that the log has, and the one at which it runs.
#[derive(Debug, Default)]
pub(crate) struct Relocations(Mutex<BTreeMap<u64, (String, String)>>);

impl Relocations {
    /// The address to connect to.
    pub(crate) fn address_of(&self, member: &Member) -> String {
        let all = self.0.lock();
        let moved = all.get(&member.member).filter(|(logged, _)| *logged == member.peer_address);
        moved.map_or(&member.peer_address, |(_, present)| present).clone()
    }

    /// Forgets those that the log has overtaken.
    pub(crate) fn retain(&self, members: &[Member]) {
        self.0.lock().retain(|number, (logged, _)| {
            members.iter().any(|it| it.member == *number && it.peer_address == *logged)
        });
    }
}

impl Handle {
    /// Has this member look for these at their new addresses. It needs no leader, and logs nothing.
    ///
    /// # Errors
    /// When one of them is no member, or does not run there with its data. Nothing is changed then.
    pub async fn locate_members(&self, moved: &[Member]) -> Result<(), MembershipError> {
        let replica = &self.replica;
        let found = try_join_all(moved.iter().map(|member| relocation(replica, member))).await?;
        replica.peers.relocations.0.lock().extend(found.into_iter().flatten());
        Ok(())
    }
}

/// None: it answers where it is looked for now. A copy of its disk must not take its place then.
async fn relocation(
    replica: &Replica,
    moved: &Member,
) -> Result<Option<(u64, (String, String))>, MembershipError> {
    let member = moved.member;
    let Some(logged) = replica.status.member(member) else {
        let members = replica.status.seats().iter().map(|seat| seat.member.member).collect();
        return Err(MembershipError::NoSuchMember { member, members });
    };
    let (checked, at_logged) = tokio::join!(
        checks::check_has_data(replica, moved),
        replica.peers.survey(std::slice::from_ref(&logged), PROBE_DEADLINE / 2)
    );
    checked?;
    Ok(at_logged.is_empty().then(|| (member, (logged.peer_address, moved.peer_address.clone()))))
}
