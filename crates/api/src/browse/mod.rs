//! BrowseService: the keys as folders, a node's items, and the recent rates of this member.

mod keys;
mod rates;

use std::sync::Arc;

use proto::v1;
use proto::v1::browse_service_server::BrowseService;
use state::keys::command::KeyRange;
use tonic::{Request, Response, Status};

pub(crate) use self::rates::Rates;
use crate::placement::distribution;
use crate::{ApiContext, read, status};

/// A scan copies no key but those of its page.
const LISTING_BYTES: u64 = 2 << 20;
const SCANNED_MAX: usize = 10_000;

/// Serves BrowseService.
#[derive(Debug)]
pub(crate) struct Browse(pub(crate) Arc<ApiContext>);

#[tonic::async_trait]
impl BrowseService for Browse {
    async fn list_keys(
        &self,
        request: Request<v1::ListKeysRequest>,
    ) -> Result<Response<v1::ListKeysResponse>, Status> {
        let asked = request.into_inner();
        let most = read::page_rows(asked.page_size)?;
        let view =
            self.0.reads.view_of(&KeyRange::prefix(&asked.prefix), asked.read.as_ref()).await?;
        let header = Some(self.0.reads.header(&view));
        let listed = self.0.as_reader(async {
            let turn = Arc::clone(&self.0.key_scans).acquire_owned().await;
            let share = self.0.core.budget.take_for_job(LISTING_BYTES);
            let share = share.map_err(|shortage| status::memory_short(shortage.to_string()))?;
            let listed = net::host::spawn_blocking(move || {
                let _held = (turn, share);
                keys::list(view.state.keys(), &asked, most)
            });
            listed.await.map_err(|_| status::stopping())
        });
        let listed = listed.await?;
        Ok(Response::new(v1::ListKeysResponse { header, ..listed }))
    }

    async fn describe_key(
        &self,
        request: Request<v1::DescribeKeyRequest>,
    ) -> Result<Response<v1::DescribeKeyResponse>, Status> {
        let asked = request.into_inner();
        may_be_raw(asked.raw)?;
        let view = self.0.reads.view_of(&KeyRange::one(&asked.key), asked.read.as_ref()).await?;
        let header = Some(self.0.reads.header(&view));
        let read = net::host::spawn_blocking(move || keys::describe(view.state.keys(), &asked));
        let mut described = read.await.map_err(|_| status::stopping())?;
        self.0.reads.archive.date(&mut described.versions).await;
        Ok(Response::new(v1::DescribeKeyResponse { header, ..described }))
    }

    async fn scan_keys(
        &self,
        request: Request<v1::ScanKeysRequest>,
    ) -> Result<Response<v1::ScanKeysResponse>, Status> {
        let asked = request.into_inner();
        may_be_raw(asked.raw)?;
        let page_size = asked.page_size;
        let most = match usize::try_from(page_size) {
            Ok(0) => SCANNED_MAX,
            Ok(most @ ..=SCANNED_MAX) => most,
            _ => {
                return Err(status::bad_field("page_size", page_size, "at most 10000 keys a page"));
            }
        };
        let view =
            self.0.reads.view_of(&KeyRange::prefix(&asked.prefix), asked.read.as_ref()).await?;
        let header = Some(self.0.reads.header(&view));
        let share = self.0.core.budget.take_for_job(2 * LISTING_BYTES);
        let share = share.map_err(|shortage| status::memory_short(shortage.to_string()))?;
        let scanned = net::host::spawn_blocking(move || {
            let _held = share;
            keys::scan(view.state.keys(), &asked, most)
        });
        let scanned = scanned.await.map_err(|_| status::stopping())?;
        Ok(Response::new(v1::ScanKeysResponse { header, ..scanned }))
    }

    async fn list_node_items(
        &self,
        request: Request<v1::ListNodeItemsRequest>,
    ) -> Result<Response<v1::GetDistributionResponse>, Status> {
        let asked = request.into_inner();
        let (view, header) = self.0.reads.view_with_header(asked.read.as_ref()).await?;
        let node = distribution::find(&view.state, asked.node.as_ref())?;
        let listed = distribution::of_node(&view.state, node, asked.offset, asked.limit);
        Ok(Response::new(v1::GetDistributionResponse { header, ..listed }))
    }

    async fn get_rates(
        &self,
        request: Request<v1::GetRatesRequest>,
    ) -> Result<Response<v1::GetRatesResponse>, Status> {
        let (asked, header) =
            (request.into_inner(), Some(self.0.reads.header(&self.0.core.views.now())));
        let samples = self.0.rates.between(asked.span_ms, asked.until_ms);
        Ok(Response::new(v1::GetRatesResponse { header, samples }))
    }
}

/// The page can be open to people who could not reach the etcd port.
fn may_be_raw(is_raw: bool) -> Result<(), Status> {
    if is_raw && crate::local::is_polled() {
        return Err(status::bad_field("raw", is_raw, "not on the page; use `quorate keys show`"));
    }
    Ok(())
}
