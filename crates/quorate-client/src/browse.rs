//! Calls of BrowseService.

use crate::call::reads;
use crate::proto::browse_service_client::BrowseServiceClient;

reads! { BrowseServiceClient:
    /// What lies under a prefix of the keys, up to the next slash.
    list_keys(ListKeysRequest) -> ListKeysResponse;
    /// A page of keys with their values.
    scan_keys(ScanKeysRequest) -> ScanKeysResponse;
    /// The value of a key, and its kept changes.
    describe_key(DescribeKeyRequest) -> DescribeKeyResponse;
    /// The recent rates and sync times of the member that answers.
    get_rates(GetRatesRequest) -> GetRatesResponse;
}
