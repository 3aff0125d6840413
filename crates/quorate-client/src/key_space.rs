//! Calls of KeySpaceService.

use crate::call::{reads, writes};
use crate::proto::key_space_service_client::KeySpaceServiceClient;

reads! { KeySpaceServiceClient:
    /// The keys in numbers, the import, and the guards of Milvus' files.
    describe_key_space(DescribeKeySpaceRequest) -> DescribeKeySpaceResponse;
}

writes! { KeySpaceServiceClient:
    /// Takes one step of an import.
    import_keys(ImportKeysRequest) -> KeySpaceChanged;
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
