//! MilvusService: views, threads and pages. What the keys mean is decided in `milvus_guard`.

use std::sync::Arc;

use coordinator::view::View;
use milvus_guard::{Census, Milvus, Placed, Space, remarks, shown};
use prost::Message;
use proto::v1;
use proto::v1::milvus_service_server::MilvusService;
use state::State;
use state::epoch::{Revision, Timestamp};
use tokio::sync::{Mutex, Semaphore};
use tokio::time::Instant;
use tonic::{Request, Response, Status};

use crate::dated::Dated;
use crate::read::page_rows;
use crate::{ApiContext, limits, pages, past, status};

/// More than elsewhere, since each page reads all collections again.
const PAGE_ROWS_MAX: usize = 10_000;
const THREADS_MAX: usize = 2;
const ROOTS_NAMED_MAX: usize = 5;

type Answer<T> = Result<Response<T>, Status>;

/// Serves MilvusService.
#[derive(Debug)]
pub(crate) struct Inspector {
    api: Arc<ApiContext>,
    threads: Arc<Semaphore>,
    /// Held by the thread that scans, so that there is one even if callers give up.
    last_scan: Arc<Mutex<Option<Scan>>>,
    /// Of the present, and of the past moment that was last asked for.
    censuses: [Arc<Mutex<Census>>; 2],
}

#[derive(Debug)]
struct Scan {
    asked: (Option<v1::ReadOptions>, String, Option<Revision>),
    /// Before its view was taken: it is fresh enough for whoever had asked by then.
    began: Instant,
    header: v1::ReadHeader,
    space: Space,
}

impl Inspector {
    pub(crate) fn new(api: Arc<ApiContext>) -> Self {
        let threads = Arc::new(Semaphore::new(THREADS_MAX));
        Self { api, threads, last_scan: Arc::default(), censuses: Default::default() }
    }

    /// Makes an answer off the runtime's threads.
    async fn inspect<T: Send + 'static>(
        &self,
        read: Option<v1::ReadOptions>,
        root: String,
        work: impl FnOnce(Option<v1::ReadHeader>, &State, &[Milvus<'_>]) -> Result<T, Status>
        + Send
        + 'static,
    ) -> Answer<T> {
        let view = self.api.reads.view(read.as_ref()).await?;
        let (header, now) = (self.api.reads.header(&view), self.api.core.time(&view));
        let hearing = view.past.is_none().then(|| self.api.core.hearing());
        let turn = Arc::clone(&self.threads).acquire_owned().await;
        let done = net::host::spawn_blocking(move || {
            let _turn = turn;
            let all = find(&view, now, &root)?.into_iter().map(|it| it.heard(hearing.as_ref()));
            work(Some(header), &view.state, &Vec::from_iter(all))
        });
        done.await.map_err(|_| status::stopping())?.map(Response::new)
    }
}

#[tonic::async_trait]
impl MilvusService for Inspector {
    async fn describe_milvus(
        &self,
        request: Request<v1::DescribeMilvusRequest>,
    ) -> Answer<v1::DescribeMilvusResponse> {
        let v1::DescribeMilvusRequest { read, root } = request.into_inner();
        let answer = self.inspect(read, root, |header, state, all| {
            let mut clusters = Vec::from_iter(all.iter().map(|milvus| milvus.checkup().overview));
            clusters.iter_mut().for_each(|it| it.incidents.date(&state.calendar()));
            Ok(v1::DescribeMilvusResponse { header, clusters, remarks: remarks(state) })
        });
        answer.await
    }

    async fn list_milvus_processes(
        &self,
        request: Request<v1::ListMilvusProcessesRequest>,
    ) -> Answer<v1::ListMilvusProcessesResponse> {
        let (asked, core) = (request.into_inner(), Arc::clone(&self.api.core));
        let page = Page::new(asked.page_size, &asked.page_token)?;
        let is_present = past::asked().is_none();
        let answer = self.inspect(asked.read, asked.root, move |header, state, all| {
            let (processes, next_page_token) =
                page.fill(all, |milvus, _| milvus.processes(asked.ended));
            let processes = processes.dated(&state.calendar());
            let mut remarks = remarks(state);
            // The diary has a stall only once it is over.
            for (member, stall) in core.raft.probed().disk_stalls {
                if is_present && stall.ended_ago_ms.is_none() {
                    remarks.push(format!(
                        "the disk of member {member} has been stalled for {} s, which may have \
                         caused or hidden an end; see `quorate health`",
                        stall.lasted_ms / 1_000
                    ));
                }
            }
            Ok(v1::ListMilvusProcessesResponse { header, processes, next_page_token, remarks })
        });
        answer.await
    }

    async fn list_milvus_channels(
        &self,
        request: Request<v1::ListMilvusChannelsRequest>,
    ) -> Answer<v1::ListMilvusChannelsResponse> {
        let asked = request.into_inner();
        let (page, name) = (Page::new(asked.page_size, &asked.page_token)?, asked.name);
        let answer = self.inspect(asked.read, asked.root, move |header, state, all| {
            let (channels, next_page_token) = page.fill(all, |milvus, after| match &*name {
                "" => milvus.channels(&asked.collection, after, page.rows + 1),
                name => Vec::from_iter(milvus.channel(name).map(|it| (it.channel.clone(), it))),
            });
            if channels.is_empty() && !name.is_empty() {
                let name = shown(name.as_bytes());
                let text = format!("Milvus has no channel {name}; see `quorate milvus channels`");
                return Err(status::not_found("UNKNOWN_CHANNEL", text));
            }
            let channels = channels.dated(&state.calendar());
            let remarks = remarks(state);
            Ok(v1::ListMilvusChannelsResponse { header, channels, next_page_token, remarks })
        });
        answer.await
    }

    async fn list_milvus_collections(
        &self,
        request: Request<v1::ListMilvusCollectionsRequest>,
    ) -> Answer<v1::ListMilvusCollectionsResponse> {
        let asked = request.into_inner();
        let page = Page::new(asked.page_size, &asked.page_token)?;
        let view = self.api.reads.view(asked.read.as_ref()).await?;
        let is_past = view.past.is_some();
        let mut census = Arc::clone(&self.censuses[usize::from(is_past)]).lock_owned().await;
        // A caller with a newer view may have come first, and going back takes a whole scan.
        let view = if is_past { view } else { self.api.core.views.now() };
        let header = Some(self.api.reads.header(&view));
        let listed = net::host::spawn_blocking(move || {
            let (state, all) = (&view.state, find(&view, view.state.now(), &asked.root)?);
            let totals = all.iter().map(|milvus| census.count(milvus).totals()).collect();
            let (collections, next_page_token) = page.fill(&all, |milvus, after| {
                let (counted, mut rows) =
                    (census.count(milvus), milvus.collections(&asked.collection));
                for (_, row) in rows.iter_mut().filter(|it| *it.0 > *after).take(page.rows) {
                    row.contents = Some(counted.contents(row.collection_id));
                }
                rows
            });
            let remarks = remarks(state);
            Ok(v1::ListMilvusCollectionsResponse {
                header,
                collections,
                next_page_token,
                remarks,
                totals,
            })
        });
        listed.await.map_err(|_| status::stopping())?.map(Response::new)
    }

    async fn get_milvus_space(
        &self,
        request: Request<v1::GetMilvusSpaceRequest>,
    ) -> Answer<v1::GetMilvusSpaceResponse> {
        let v1::GetMilvusSpaceRequest { read, root, largest } = request.into_inner();
        let too_many = |_| status::bad_field("largest", largest, "at most 1000");
        let (largest, asked) = (page_rows(largest).map_err(too_many)?, (read, root, past::asked()));
        let answer = move |scan: &Scan| {
            let header = Some(scan.header.clone());
            Response::new(v1::GetMilvusSpaceResponse { header, ..scan.space.answer(largest) })
        };
        let arrived = Instant::now();
        // Whoever cannot be answered is told so without holding up the others.
        let header = self.api.reads.header(&self.api.reads.view(read.as_ref()).await?);
        let mut last = Arc::clone(&self.last_scan).lock_owned().await;
        if let Some(scan) = last.as_mut().filter(|scan| scan.asked == asked) {
            if scan.header.revision == header.revision {
                scan.header = header;
                return Ok(answer(scan));
            } else if scan.began > arrived {
                return Ok(answer(scan));
            }
        }
        let (began, view) = (Instant::now(), self.api.reads.view(read.as_ref()).await?);
        let header = self.api.reads.header(&view);
        let scanned = net::host::spawn_blocking(move || {
            find(&view, view.state.now(), &asked.1)?;
            let space = Space::scan(&view.state, &asked.1);
            Ok(answer(last.insert(Scan { asked, began, header, space })))
        });
        scanned.await.map_err(|_| status::stopping())?
    }
}

fn find<'a>(view: &'a View, now: Timestamp, root: &str) -> Result<Vec<Milvus<'a>>, Status> {
    let found = Milvus::find_with_deleted(&view.state, now, root);
    if root.is_empty() || !found.is_empty() {
        return Ok(found);
    }
    let roots = Vec::from_iter(view.state.keys().milvus_roots().take(ROOTS_NAMED_MAX).map(shown));
    let others = match roots.join(", ") {
        roots if roots.is_empty() => String::from(", or any other"),
        roots => format!("; try {roots}"),
    };
    let text = format!("no Milvus has keys under the root {}{others}", shown(root.as_bytes()));
    Err(status::not_found("UNKNOWN_ROOT", text))
}

/// Its token is the root and the place of the row before it, a line each.
struct Page {
    rows: usize,
    root: String,
    after: String,
}

impl Page {
    fn new(size: u32, token: &str) -> Result<Self, Status> {
        let rows = match usize::try_from(size) {
            Ok(0) => limits::PAGE_ROWS_DEFAULT,
            Ok(rows @ ..=PAGE_ROWS_MAX) => rows,
            _ => return Err(status::bad_field("page_size", size, "at most 10000 rows a page")),
        };
        let parts = token.split_once('\n').or(token.is_empty().then_some(("", "")));
        let (root, after) = parts.ok_or_else(|| {
            status::bad_field(
                "page_token",
                shown(token.as_bytes()),
                "pass the token of the previous page",
            )
        })?;
        Ok(Self { rows, root: root.into(), after: after.into() })
    }

    fn fill<Row: Message>(
        &self,
        all: &[Milvus<'_>],
        mut rows_of: impl FnMut(&Milvus<'_>, &str) -> Vec<Placed<Row>>,
    ) -> (Vec<Row>, String) {
        let found = all.iter().filter(|milvus| milvus.root >= self.root).flat_map(|milvus| {
            let after = if milvus.root == self.root { &self.after } else { "" };
            let rows = rows_of(milvus, after).into_iter().filter(move |it| it.0.as_str() > after);
            rows.map(|(place, row)| (&milvus.root, place, row))
        });
        let (rows, more) = pages::page_of(self.rows, found, |it| it.2.encoded_len());
        let token = rows.last().filter(|_| more).map(|(root, place, _)| format!("{root}\n{place}"));
        (rows.into_iter().map(|it| it.2).collect(), token.unwrap_or_default())
    }
}
