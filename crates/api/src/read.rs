//! How a read gets the view it may answer from, and the header that says where the answer came
//! from. Used by every service; no service looks at the views by itself to answer a client.

use std::sync::Arc;

use coordinator::Core;
use coordinator::access::Gate;
use coordinator::view::{View, Views};
use proto::v1;
use raft::{Leadership, Trouble};
use state::epoch::Revision;
use state::keys::command::KeyRange;
use tonic::Status;

use super::status;
use crate::limits;
use crate::past::{self, Archive};

/// Answers reads at the consistency a caller asks for.
#[derive(Debug, Clone)]
pub struct Reads {
    raft: raft::Handle,
    views: Views,
    gate: Arc<Gate>,
    pub(crate) archive: Arc<Archive>,
}

impl Reads {
    /// Reads of this coordinator.
    #[must_use]
    pub fn new(core: &Arc<Core>) -> Self {
        let archive = Arc::new(Archive::new(Arc::clone(core)));
        Self {
            raft: core.raft.clone(),
            views: core.views.clone(),
            gate: Arc::clone(&core.gate),
            archive,
        }
    }

    /// The view that satisfies `options`; none: linearizable. In a call about the past it is that
    /// moment, which needs no quorum.
    ///
    /// # Errors
    /// INVALID_ARGUMENT for an unknown consistency, UNAVAILABLE with a reason when it cannot be had
    /// in time.
    pub async fn view(&self, options: Option<&v1::ReadOptions>) -> Result<View, Status> {
        let view = self.find(options).await?;
        self.gate.confirm().map(|()| view).map_err(|refusal| status::not_admitted(&refusal))
    }

    /// The same, if the caller may read these keys. Its present rights count, also for the past.
    pub(crate) async fn view_of(
        &self,
        keys: &KeyRange,
        options: Option<&v1::ReadOptions>,
    ) -> Result<View, Status> {
        let permit = || self.gate.permit(|rights| rights.may_read(keys));
        // A state of the past is costly to build.
        permit().await.map_err(|refusal| status::not_admitted(&refusal))?;
        let view = self.view(options).await?;
        permit().await.map(|()| view).map_err(|refusal| status::not_admitted(&refusal))
    }

    async fn find(&self, options: Option<&v1::ReadOptions>) -> Result<View, Status> {
        let options = options.copied().unwrap_or_default();
        let consistency = v1::Consistency::try_from(options.consistency).map_err(|_| {
            let allowed = "linearizable, leader and stale are allowed";
            status::bad_field("read.consistency", options.consistency, allowed)
        })?;
        // What it has only gets older, and others in the caller's list know better.
        if self.raft.trouble().as_ref().is_some_and(Trouble::is_final) {
            return Err(status::no_leader(&self.raft));
        }
        if let Some(revision) = past::asked() {
            return past::view(&self.archive, revision).await;
        }
        let index = match consistency {
            v1::Consistency::Unspecified | v1::Consistency::Linearizable => {
                if self.raft.place().cluster_id.is_none() || self.raft.is_fenced() {
                    return Err(status::no_leader(&self.raft));
                }
                self.raft.read_index().await.map_err(|error| match self.raft.trouble() {
                    Some(_) => status::no_leader(&self.raft),
                    None => status::read(&error),
                })?
            }
            v1::Consistency::Leader => {
                self.must_lead()?;
                0
            }
            v1::Consistency::Stale => 0,
        };
        let least = Revision(options.min_revision);
        let present = self.views.now();
        if present.index >= index && present.state.revision() >= least {
            return Ok(present);
        }
        self.views
            .wait_for(limits::READ_WAIT_MAX, |view| {
                view.index >= index && view.state.revision() >= least
            })
            .await
            .map_err(|error| {
                let what = if options.min_revision > 0 {
                    format!("revision {}", options.min_revision)
                } else {
                    format!("log index {index}")
                };
                status::wait(&error, &what)
            })
    }

    fn must_lead(&self) -> Result<(), Status> {
        match &self.raft.who_leads() {
            // Without a quorum another one may lead by now.
            Leadership::Leader { .. } if self.raft.place().leader.is_some() => Ok(()),
            Leadership::Leader { .. } => Err(status::no_leader(&self.raft)),
            Leadership::Follower { leader, .. } => Err(status::not_leader(Some(leader))),
            Leadership::Unknown { .. } => Err(status::no_leader(&self.raft)),
        }
    }

    /// A [view](Self::view), and the header of an answer that is made from it.
    pub(crate) async fn view_with_header(
        &self,
        options: Option<&v1::ReadOptions>,
    ) -> Result<(View, Option<v1::ReadHeader>), Status> {
        let view = self.view(options).await?;
        let header = self.header(&view);
        Ok((view, Some(header)))
    }

    /// Says where an answer made from `view` comes from.
    #[must_use]
    pub fn header(&self, view: &View) -> v1::ReadHeader {
        let place = self.raft.place();
        let age = place.leader_age.map(|age| u64::try_from(age.as_millis()).unwrap_or(u64::MAX));
        v1::ReadHeader {
            cluster_id: place.cluster_id.map(|id| id.to_string()).unwrap_or_default(),
            member: place.member,
            revision: view.state.revision().0,
            index: view.index,
            term: if view.past.is_some() { view.term } else { place.term },
            leader: view
                .past
                .map_or(place.leader.unwrap_or_default(), |_| view.state.leader().member.0),
            age_ms: age.unwrap_or(u64::MAX),
        }
    }
}

/// Drops the work, with all that it holds, once the reader is ended.
pub(crate) async fn until_ended<T>(
    reader: &memory::Reader,
    work: impl Future<Output = Result<T, Status>>,
) -> Result<T, Status> {
    tokio::select! {
        biased;
        () = reader.ended() => Err(status::reader_ended()),
        done = work => done,
    }
}

/// How many rows a page has.
///
/// # Errors
/// INVALID_ARGUMENT above [`limits::PAGE_ROWS_MAX`].
pub fn page_rows(page_size: u32) -> Result<usize, Status> {
    match usize::try_from(page_size) {
        Ok(0) => Ok(limits::PAGE_ROWS_DEFAULT),
        Ok(rows) if rows <= limits::PAGE_ROWS_MAX => Ok(rows),
        _ => {
            let allowed = format!("at most {} rows a page", limits::PAGE_ROWS_MAX);
            Err(status::bad_field("page_size", page_size, &allowed))
        }
    }
}
