//! Calls of KeySpaceService.

use crate::call::{Repeat, reads, writes};
use crate::error::Error;
use crate::operator::Operator;
use crate::proto;
use crate::proto::key_space_service_client::KeySpaceServiceClient;

reads! { KeySpaceServiceClient:
    /// The keys in numbers, the import, and the guards of Milvus' files.
    describe_key_space(DescribeKeySpaceRequest) -> DescribeKeySpaceResponse;
}

writes! { KeySpaceServiceClient:
    /// Takes one step of an import.
    import_keys(ImportKeysRequest) -> KeySpaceChanged;
    /// Opens an import, with the users and roles of its source.
    open_with_accounts(OpenWithAccountsRequest) -> KeySpaceChanged;
    /// Stops or resumes all writes of keys.
    freeze_keys(FreezeKeysRequest) -> KeySpaceChanged;
    /// Lets one Milvus begin that has no keys here.
    allow_new_milvus(AllowNewMilvusRequest) -> KeySpaceChanged;
    /// Lets a Milvus collect garbage again, from its next start.
    allow_cleanup(AllowCleanupRequest) -> KeySpaceChanged;
    /// Reverts changes of keys, or plans that.
    undo(UndoRequest) -> UndoResponse;
    /// Takes one step of an undo that the caller has planned.
    stage_undo(StageUndoRequest) -> KeySpaceChanged;
    /// Lets Milvus start without the keys that it has lost.
    accept_loss(AcceptLossRequest) -> KeySpaceChanged;
}

impl Operator {
    /// Fits the segments that are reserved for Woodpecker to its files. It can be repeated.
    pub async fn reserve_segments(
        &self,
        request: proto::ReserveSegmentsRequest,
    ) -> Result<proto::ReserveSegmentsResponse, Error> {
        self.call(request, Repeat::Always, |channel, request| async move {
            KeySpaceServiceClient::new(channel).reserve_segments(request).await
        })
        .await
    }

    /// Fails if the group would not take these users and roles.
    pub async fn check_etcd_accounts(
        &self,
        request: proto::CheckEtcdAccountsRequest,
    ) -> Result<proto::CheckEtcdAccountsResponse, Error> {
        self.call(request, Repeat::Read, |channel, request| async move {
            KeySpaceServiceClient::new(channel).check_etcd_accounts(request).await
        })
        .await
    }
}
