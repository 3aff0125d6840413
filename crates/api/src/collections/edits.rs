//! The requests that change one collection, as commands. Names are looked up before the log, as a
//! read would find them; all else is judged by apply.

use proto::v1;
use state::catalog::edit::CollectionEdit;
use state::serving::command::QueryCommand;
use tonic::Status;

use super::Collections;
use crate::convert::{self, catalog};
use crate::status;

type Receipt = Result<Option<v1::WriteReceipt>, Status>;

impl Collections {
    pub(super) async fn create(&self, request: v1::CreateCollectionRequest) -> Receipt {
        let missing = || status::bad_field("spec", "none", "a collection is required");
        let spec = catalog::collection("spec", request.spec.ok_or_else(missing)?)?;
        self.edit(request.write, CollectionEdit::Create(spec)).await
    }

    pub(super) async fn rename(&self, request: v1::RenameCollectionRequest) -> Receipt {
        let name = catalog::name("name", &request.name)?;
        let collection = self.meant(request.collection.as_ref()).await?;
        self.edit(request.write, CollectionEdit::Rename { collection, name }).await
    }

    pub(super) async fn alias(&self, request: v1::SetAliasRequest) -> Receipt {
        let alias = catalog::name("alias", &request.alias)?;
        let edit = match &request.collection {
            Some(meant) => {
                CollectionEdit::SetAlias { collection: self.meant(Some(meant)).await?, alias }
            }
            None => {
                let database = convert::text("database", &request.database)?;
                CollectionEdit::RemoveAlias { database, alias }
            }
        };
        self.edit(request.write, edit).await
    }

    pub(super) async fn remove(&self, request: v1::DropCollectionRequest) -> Receipt {
        let collection = self.meant(request.collection.as_ref()).await?;
        let with_channels = request.with_channels;
        self.edit(request.write, CollectionEdit::Drop { collection, with_channels }).await
    }

    async fn edit(&self, write: Option<v1::WriteOptions>, edit: CollectionEdit) -> Receipt {
        self.write(write, QueryCommand::EditCollection(Box::new(edit))).await
    }
}
