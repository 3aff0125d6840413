//! The requests that change the catalogue, as commands. Names are looked up before the log, as a
//! read would find them; nearly all else is judged by apply.

use proto::v1;
use state::catalog::CatalogChange;
use state::catalog::edit::CollectionEdit;
use state::command::Command;
use state::ids::{CollectionId, RequestId};
use state::outcome::Rejection;
use state::serving::command::QueryCommand;
use state::{State, level};
use tonic::Status;

use super::Collections;
use crate::convert::{self, catalog};
use crate::status;

type Receipt = Result<Option<v1::WriteReceipt>, Status>;

impl Collections {
    pub(super) async fn put(&self, request: v1::PutCatalogRequest) -> Receipt {
        let changes = catalog::changes(request.changes)?;
        self.0.writes.leader_term().await?;
        let state = self.0.core.views.now().state;
        let may_rename = changes.iter().any(|change| match change {
            CatalogChange::Collection(spec) => state.collection(spec.collection).is_some(),
            other => matches!(other, CatalogChange::DropCollection { .. }),
        });
        let is_checked_by_apply = state.level() >= level::REWRITES;
        drop(state);
        let put = if is_checked_by_apply {
            QueryCommand::ChangeCatalog { changes }
        } else {
            // A compaction can still slip in between this check and the log.
            self.check(|state| state.check_rewrite(&changes)).await?;
            QueryCommand::PutCatalog { changes }
        };
        if may_rename {
            self.write_names(request.write, put).await
        } else {
            self.write(request.write, put).await
        }
    }

    pub(super) async fn publish(&self, mut request: v1::PublishSegmentsRequest) -> Receipt {
        let write = request.write.take();
        let start = request.start_position.take();
        let publication = catalog::publication(request)?;
        if let Some(start) = start {
            let start = convert::positions("start_position", &start)?;
            self.0.writes.leader_term().await?;
            self.check(|state| state.check_start(&publication, &start)).await?;
        }
        let command = Command::Query(QueryCommand::Publish(Box::new(publication)));
        self.0.writes.write(write, command).await.map(Some)
    }

    /// This member's view may lack the last write, so only a linearizable read can refuse.
    async fn check(&self, rule: impl Fn(&State) -> Result<(), Rejection>) -> Result<(), Status> {
        if rule(&self.0.core.views.now().state).is_ok() {
            return Ok(());
        }
        let state = self.0.reads.view(None).await?.state;
        rule(&state).map_err(|rejection| status::rejection_in(&state, &rejection))
    }

    pub(super) async fn create(&self, request: v1::CreateCollectionRequest) -> Receipt {
        let missing = || status::bad_field("spec", "none", "a collection is required");
        let spec = catalog::collection("spec", request.spec.ok_or_else(missing)?)?;
        let create = QueryCommand::EditCollection(Box::new(CollectionEdit::Create(spec)));
        self.write(request.write, create).await
    }

    pub(super) async fn rename(&self, request: v1::RenameCollectionRequest) -> Receipt {
        let name = catalog::name("name", &request.name)?;
        let collection = self.edited(request.write.as_ref(), request.collection.as_ref()).await?;
        self.edit(request.write, CollectionEdit::Rename { collection, name }).await
    }

    pub(super) async fn alias(&self, request: v1::SetAliasRequest) -> Receipt {
        let alias = catalog::name("alias", &request.alias)?;
        let edit = match &request.collection {
            Some(meant) => {
                let collection = self.edited(request.write.as_ref(), Some(meant)).await?;
                CollectionEdit::SetAlias { collection, alias }
            }
            None => {
                let database = convert::text("database", &request.database)?;
                CollectionEdit::RemoveAlias { database, alias }
            }
        };
        self.edit(request.write, edit).await
    }

    pub(super) async fn remove(&self, request: v1::DropCollectionRequest) -> Receipt {
        let collection = self.edited(request.write.as_ref(), request.collection.as_ref()).await?;
        let with_channels = request.with_channels;
        self.edit(request.write, CollectionEdit::Drop { collection, with_channels }).await
    }

    /// The first attempt of a request may have taken away the name that it gives. Apply answers a
    /// repeat by its id alone.
    async fn edited(
        &self,
        write: Option<&v1::WriteOptions>,
        meant: Option<&v1::CollectionRef>,
    ) -> Result<CollectionId, Status> {
        let id = write.and_then(|it| it.request_id.as_ref().try_into().ok()).map(RequestId);
        let is_repeat = || id.is_some_and(|id| self.0.core.views.now().state.remembers(&id));
        self.meant(meant).await.or_else(|it| is_repeat().then_some(CollectionId(0)).ok_or(it))
    }

    async fn edit(&self, write: Option<v1::WriteOptions>, edit: CollectionEdit) -> Receipt {
        self.write_names(write, QueryCommand::EditCollection(Box::new(edit))).await
    }
}
