//! Where the members serve etcd clients, and handing the leadership to one of them.

use std::collections::BTreeMap;

use raft::{Member, TransferError};
use tonic::Status;

use crate::{Etcd, errors};

impl Etcd {
    /// Clients take the first URL of a member unchecked, so one that has never told its address
    /// gets its host with our port. If that is another member's, port 0 keeps it from looking well.
    pub(crate) fn address_of(&self, member: &Member, known: &BTreeMap<u64, String>) -> String {
        known.get(&member.member).cloned().unwrap_or_else(|| {
            let own = known.get(&self.core.raft.place().member);
            let port = own.and_then(|own| own.rsplit(':').next()).unwrap_or("0");
            let (host, _) = member.client_address.rsplit_once(':').unwrap_or_default();
            let guess = format!("{host}:{port}");
            if known.values().any(|taken| *taken == guess) { format!("{host}:0") } else { guess }
        })
    }

    pub(crate) async fn hand_over(&self, to: u64) -> Result<(), Status> {
        Err(match self.core.raft.transfer_leader(Some(to)).await {
            Ok((leader, _)) if leader == to => return Ok(()),
            Ok(_) => Status::unavailable("etcdserver: leader changed"),
            Err(TransferError::NotLeader { .. }) => {
                Status::failed_precondition("etcdserver: not leader")
            }
            Err(TransferError::NoTarget(_)) => {
                Status::failed_precondition("etcdserver: bad leader transferee")
            }
            Err(TransferError::Timeout { .. }) => errors::timed_out(),
            Err(TransferError::Stopped) => errors::stopped(),
        })
    }
}
