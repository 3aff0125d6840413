//! A checksum of all keys at a revision, for runbooks that compare the members.

use proto::etcdserverpb as pb;
use state::keys::command::{KeyRange, RangeQuery};
use state::octets::Octets;
use tonic::Status;

use crate::wire::Record;
use crate::{Etcd, errors, response};

impl Etcd {
    /// Of what this member has; a revision below 1 means the present.
    pub(crate) async fn hash_at(&self, revision: i64) -> Result<pb::HashKvResponse, Status> {
        let (state, zero) = (self.present()?.state, Octets::from(vec![0]));
        self.confirm()?;
        let keys = KeyRange { key: zero.clone(), end: zero };
        let scan = state.keys().scan(&RangeQuery { keys, revision, ..RangeQuery::default() });
        let scan = scan.map_err(|error| errors::keys(&error))?;
        let (mut hasher, mut pace) = (crc32fast::Hasher::new(), self.turns.pace());
        let reader = self.core.budget.reader();
        for found in scan.steps() {
            if reader.is_ended() {
                return Err(errors::made_room());
            }
            let record = found.map(|(key, entry)| Record::new(key, entry));
            pace.step(1 + record.as_ref().map_or(0, Record::len) / 256).await;
            let Some(Record { key, value, numbers }) = record else { continue };
            let lengths = [key, value].map(|bytes| response::count(bytes.len()));
            numbers.iter().chain(&lengths).for_each(|it| hasher.update(&it.to_le_bytes()));
            hasher.update(key);
            hasher.update(value);
        }
        Ok(pb::HashKvResponse {
            header: self.header(response::header(scan.revision())),
            hash: hasher.finalize(),
            compact_revision: state.keys().compacted().0,
            hash_revision: if revision > 0 { revision } else { scan.revision().0 },
        })
    }
}
