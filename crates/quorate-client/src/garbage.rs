//! Calls of GarbageService: what may be deleted, and what a cleaner has deleted or found.
//! Called by the command line, and by programs that delete files.

use crate::call::{reads, writes};
use crate::error::Error;
use crate::operator::Operator;
use crate::proto::garbage_service_client::GarbageServiceClient;
use crate::proto::{ListGarbageRequest, ListGarbageResponse};

reads! { GarbageServiceClient:
    /// One page of the segments and parts of channels that may be deleted.
    list_garbage(ListGarbageRequest) -> ListGarbageResponse;
}

writes! { GarbageServiceClient:
    /// Takes what was deleted off the list.
    confirm_garbage(ConfirmGarbageRequest) -> ConfirmGarbageResponse;
    /// Names segments in storage, so that those which the group does not know are listed later.
    report_stored_segments(ReportStoredSegmentsRequest) -> ReportStoredSegmentsResponse;
}

impl Operator {
    /// All pages of the list, as one.
    pub async fn all_garbage(
        &self,
        mut request: ListGarbageRequest,
    ) -> Result<ListGarbageResponse, Error> {
        let mut all = self.list_garbage(request.clone()).await?;
        while !all.next_page_token.is_empty() {
            request.page_token = all.next_page_token;
            let page = self.list_garbage(request.clone()).await?;
            all.segments.extend(page.segments);
            all.channels.extend(page.channels);
            all.next_page_token = page.next_page_token;
        }
        Ok(all)
    }
}
