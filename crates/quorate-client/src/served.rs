//! Changes of the catalogue, and the wait until searches see them.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use tokio::time::Instant;

use crate::call::Repeat;
use crate::error::{Error, Refused};
use crate::operator::Operator;
use crate::proto::catalog_change::Change;
use crate::proto::collection_service_client::CollectionServiceClient;
use crate::proto::{AwaitServedRequest, PutCatalogRequest, PutCatalogResponse};
use crate::request_id::Age;

const WAIT: Duration = Duration::from_secs(1);
const AWAITED_MAX: usize = 10_000;

impl Operator {
    /// Changes the catalogue, all or none, and waits until no search can miss the new segments and
    /// channels. If the deadline ends that wait, the error says that they are stored; the call can
    /// be repeated.
    pub async fn put_catalog(
        &self,
        request: PutCatalogRequest,
    ) -> Result<PutCatalogResponse, Error> {
        let is_trial = request.write.as_ref().is_some_and(|it| it.validate_only);
        let ids = request.changes.iter().filter_map(|it| match it.change.as_ref()? {
            Change::Collection(spec) => Some(spec.collection_id),
            Change::Segments(segments) => Some(segments.collection_id),
            Change::DropPartition(drop) => Some(drop.collection_id),
            _ => None,
        });
        let ids = BTreeSet::from_iter(ids.filter(|_| !is_trial));
        let answer = self.store_catalog(request).await?;
        self.until_served(ids, answer.receipt.as_ref().map_or(0, |it| it.revision)).await?;
        Ok(answer)
    }

    /// The same without that wait.
    pub async fn store_catalog(
        &self,
        mut request: PutCatalogRequest,
    ) -> Result<PutCatalogResponse, Error> {
        self.complete_write(&mut request.write)?;
        let made = Age::default();
        self.call(request, Repeat::Always, |channel, mut request| {
            made.tell(&mut request.get_mut().write);
            async move { CollectionServiceClient::new(channel).put_catalog(request).await }
        })
        .await
    }

    /// Waits, within the deadline, until searches of these collections see all that was put up to
    /// this revision. Those that are not loaded are not waited for.
    pub async fn until_served(
        &self,
        collection_ids: impl IntoIterator<Item = u64>,
        revision: u64,
    ) -> Result<(), Error> {
        let (after, mut pending) = (self.options().deadline, Vec::from_iter(collection_ids));
        let end = Instant::now() + after;
        while !pending.is_empty() {
            let left = end.saturating_duration_since(Instant::now());
            let request = AwaitServedRequest {
                collection_ids: pending.split_off(pending.len().saturating_sub(AWAITED_MAX)),
                revision,
                wait_ms: WAIT.min(left).as_millis().try_into().unwrap_or_default(),
            };
            let patient = self.for_waiting(left + WAIT, WAIT);
            let answer = patient.call(request, Repeat::Read, |channel, request| async move {
                CollectionServiceClient::new(channel).await_served(request).await
            });
            let answer = match answer.await {
                Err(error) if error.is_unknown_call() => return Ok(()),
                Err(error) => return Err(unserved(after, &error.to_string())),
                Ok(answer) => answer,
            };
            if !answer.pending_ids.is_empty() && Instant::now() >= end {
                return Err(unserved(after, &answer.waiting_for));
            }
            pending.extend(answer.pending_ids);
        }
        Ok(())
    }
}

impl Error {
    /// As from a leader of the last release, during an upgrade.
    pub(crate) fn is_unknown_call(&self) -> bool {
        self.refused().is_some_and(|it| it.code == tonic::Code::Unimplemented)
    }
}

impl Refused {
    /// Why this client has waited in vain, although no coordinator has refused anything.
    pub(crate) fn unavailable(reason: &str, message: String) -> Error {
        Error::Refused(Box::new(Self {
            code: tonic::Code::Unavailable,
            message,
            reason: reason.into(),
            metadata: BTreeMap::new(),
            violations: Vec::new(),
            address: String::new(),
        }))
    }
}

fn unserved(after: Duration, why: &str) -> Error {
    let message = format!("the change is stored, but searches may not see it yet: {why}");
    let last = Refused::unavailable("COLLECTION_NOT_FULLY_LOADED", message);
    Error::Deadline { after, last: Some(Box::new(last)) }
}
