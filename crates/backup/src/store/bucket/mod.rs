//! An S3-compatible bucket as a store. object_store makes the requests; where a store's refusal
//! says what it wants instead, the request is repeated in that dialect.

mod answers;
mod dialect;
mod ini;
mod listing;
mod profile;
mod refusal;
mod setup;
mod transport;
mod trust;

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures::{StreamExt, TryStreamExt};
use object_store::aws::AmazonS3;
use object_store::client::{HttpConnector, HttpError};
use object_store::list::{PaginatedListOptions, PaginatedListStore};
use object_store::path::Path;
use object_store::{MultipartUpload, ObjectStore, ObjectStoreExt};
use parking_lot::Mutex;

use self::answers::{Listing, Marker};
use self::dialect::Dialect;
use self::listing::Answer;
use self::refusal::{Action, Refusal, cause};
use self::setup::Setup;
pub(crate) use self::setup::Variables;
use self::transport::Transport;
use super::{Chunks, Cursor, Page, Parts, Store, in_time};
use crate::error::{Error, Fault};
use crate::location::BucketAddress;
use crate::object::wide;

/// A larger object is uploaded in parts. S3 allows none smaller, and one is in memory at a time.
const PART_BYTES: u64 = 5 << 20;
const PARTS_MAX: u64 = 10_000;
/// What is sent in one request to a store that knows no uploads in parts.
const UNPARTED_BYTES_MAX: u64 = 64 << 20;
/// One for each thing that a dialect can differ in.
const ADAPTATIONS_MAX: usize = 4;

type Answered<T> = Result<T, object_store::Error>;

pub(crate) struct Bucket {
    setup: Result<Setup, String>,
    /// None until the first request.
    client: Mutex<Option<(Dialect, AmazonS3)>>,
    prefix: Path,
}

impl Bucket {
    pub(crate) fn new(address: &BucketAddress, variables: &Variables) -> Self {
        Self::over(address, variables, None)
    }

    /// With something else in place of the network.
    pub(crate) fn over(
        address: &BucketAddress,
        variables: &Variables,
        network: Option<Arc<dyn HttpConnector>>,
    ) -> Self {
        let connect = |trust| network.unwrap_or_else(|| Arc::new(Transport::new(trust)));
        let setup = Setup::new(address, variables, connect);
        Self { setup, client: Mutex::default(), prefix: address.prefix.clone() }
    }

    fn path(&self, key: &str) -> Path {
        self.prefix.parts().chain(Path::from(key).parts()).collect()
    }

    fn setup(&self) -> Result<&Setup, Error> {
        self.setup.as_ref().map_err(|why| Error::Store(why.clone()))
    }

    fn client(&self) -> Result<(Dialect, AmazonS3), Error> {
        let (setup, mut held) = (self.setup()?, self.client.lock());
        if let Some(client) = &*held {
            return Ok(client.clone());
        }
        let client = setup.client(&setup.dialect)?;
        Ok(held.insert((setup.dialect.clone(), client)).clone())
    }

    /// Whether the next request will be in another dialect than the one that was refused.
    fn adapt(&self, used: &Dialect, action: Action, error: &object_store::Error) -> bool {
        let (Ok(setup), mut held) = (self.setup(), self.client.lock()) else { return false };
        let Some((dialect, client)) = &mut *held else { return false };
        if dialect == used
            && let Some(wanted) = used.wanted(setup, action, error)
            && let Ok(new) = setup.client(&wanted)
        {
            tracing::debug!(?wanted, "the bucket asks for other requests");
            (*dialect, *client) = (wanted, new);
        }
        dialect != used
    }

    /// The outer error is ours, the inner one the store's.
    async fn ask<T, F: Future<Output = Answered<T>>>(
        &self,
        action: Action,
        request: impl Fn(Dialect, AmazonS3) -> F,
    ) -> Result<Answered<T>, Fault> {
        let mut adaptations = 0..ADAPTATIONS_MAX;
        loop {
            let (dialect, client) = self.client()?;
            match request(dialect.clone(), client).await {
                Err(error)
                    if self.adapt(&dialect, action, &error) && adaptations.next().is_some() => {}
                answer => return Ok(answer),
            }
        }
    }

    fn failed(&self, action: Action, error: &object_store::Error) -> Fault {
        refusal::explain(action, error, &self.setup().map(Setup::secrets).unwrap_or_default())
    }

    fn unread(&self, key: &str, error: &object_store::Error) -> Fault {
        match cause::<Refusal>(error).is_some_and(Refusal::is_no_such_object) {
            true => Error::Missing(key.to_owned()).into(),
            false => self.failed(Action::Get, error),
        }
    }

    async fn put_parts(
        &self,
        (dialect, upload): (Dialect, Box<dyn MultipartUpload>),
        bytes: u64,
        mut parts: Parts,
    ) -> Result<(), Fault> {
        let (mut open, part_bytes) = (OpenUpload(None), PART_BYTES.max(bytes.div_ceil(PARTS_MAX)));
        let (upload, action) = (open.0.insert(upload), Action::Put { bytes: part_bytes });
        // What was sent is gone, so only the next upload can be in another dialect.
        let failed = |error| {
            self.adapt(&dialect, action, &error);
            self.failed(action, &error)
        };
        let mut left = bytes;
        while left > 0 {
            let part = parts.next(part_bytes.min(left)).await?;
            left -= wide(part.len());
            let sent = upload.put_part(part.into());
            in_time(part_bytes, async { sent.await.map_err(failed) }).await?;
        }
        upload.complete().await.map_err(failed)?;
        open.0.take();
        Ok(())
    }
}

#[tonic::async_trait]
impl Store for Bucket {
    async fn list(&self, folder: &str, from: Option<&Cursor>) -> Result<Page, Fault> {
        let below =
            |path: &Path| String::from_iter(path.parts().map(|it| format!("{}/", it.as_ref())));
        let prefix = &below(&self.path(folder));
        let list = |dialect: Dialect, client: AmazonS3| async move {
            let (mut options, mut marker) = (PaginatedListOptions::default(), None);
            match from.cloned() {
                Some(Cursor::Token(token)) => options.page_token = Some(token),
                Some(Cursor::After(key)) => {
                    let credential = client.credentials().get_credential().await?;
                    options.offset = Some(key.clone());
                    marker = Some(Marker { key, credential, region: dialect.region });
                }
                None => {}
            }
            options.extensions.insert(Listing(marker));
            Ok(client.list_paginated(Some(prefix), options).await?.result.extensions.remove())
        };
        let answer: Answered<Option<Answer>> = self.ask(Action::List, list).await?;
        let answer = answer.map_err(|error| self.failed(Action::List, &error))?;
        Ok(answer.ok_or_else(listing::not_a_listing)?.page(&below(&self.prefix))?)
    }

    async fn get(&self, key: &str) -> Result<Chunks, Fault> {
        let path = &self.path(key);
        let found =
            self.ask(Action::Get, |_, client| async move { client.get(path).await }).await?;
        let (found, secrets) =
            (found.map_err(|it| self.unread(key, &it))?, self.setup()?.secrets());
        Ok(found
            .into_stream()
            .map_err(move |it| refusal::explain(Action::Get, &it, &secrets))
            .boxed())
    }

    async fn probe(&self, key: &str) -> Result<(), Fault> {
        let path = &self.path(key);
        let first_byte = |_, client: AmazonS3| async move { client.get_range(path, 0..1).await };
        match self.ask(Action::Get, first_byte).await? {
            Err(error) if cause::<HttpError>(&error).is_some() => Err(self.unread(key, &error)),
            // As from a store that knows no ranges, and so has begun to send all of it.
            Ok(_) | Err(_) => Ok(()),
        }
    }

    async fn put(&self, key: &str, content: Bytes) -> Result<(), Fault> {
        let (path, content) = (&self.path(key), &content);
        let action = Action::Put { bytes: wide(content.len()) };
        let put =
            |_, client: AmazonS3| async move { client.put(path, content.clone().into()).await };
        self.ask(action, put).await?.map(drop).map_err(|error| self.failed(action, &error))
    }

    async fn put_chunks(&self, key: &str, bytes: u64, chunks: Chunks) -> Result<(), Fault> {
        let (path, mut parts, action) =
            (&self.path(key), Parts::new(chunks), Action::Put { bytes });
        if bytes > PART_BYTES {
            let begin = |dialect, client: AmazonS3| async move {
                Ok((dialect, client.put_multipart(path).await?))
            };
            let is_lasting = |error: &object_store::Error| {
                cause::<Refusal>(error).is_some_and(Refusal::is_unsupported)
            };
            match self.ask(action, begin).await? {
                Ok(upload) => return self.put_parts(upload, bytes, parts).await,
                Err(error) if is_lasting(&error) && bytes <= UNPARTED_BYTES_MAX => {}
                Err(error) => return Err(self.failed(action, &error)),
            }
        }
        self.put(key, parts.next(bytes).await?).await
    }

    async fn delete(&self, keys: Vec<String>) -> Result<(), Fault> {
        let paths = &Vec::from_iter(keys.iter().map(|key| self.path(key)));
        let delete = |dialect: Dialect, client: AmazonS3| async move {
            let paths = futures::stream::iter(paths.clone()).map(Ok);
            let mut deleted = client.delete_stream(paths.boxed());
            while let Some(result) = deleted.next().await {
                // To a batch, 404 means that there is no such request.
                let is_gone = |it: &object_store::Error| {
                    dialect.deletes_singly
                        && cause::<Refusal>(it).is_some_and(Refusal::is_no_such_object)
                };
                result.err().filter(|error| !is_gone(error)).map_or(Ok(()), Err)?;
            }
            Ok(())
        };
        self.ask(Action::Delete, delete).await?.map_err(|it| self.failed(Action::Delete, &it))
    }
}

/// Aborts an upload that fails or is given up: its parts would take space without being listed.
struct OpenUpload(Option<Box<dyn MultipartUpload>>);

impl Drop for OpenUpload {
    fn drop(&mut self) {
        if let (Some(mut upload), Ok(runtime)) =
            (self.0.take(), tokio::runtime::Handle::try_current())
        {
            let patience = Duration::from_secs(60);
            runtime.spawn(async move { tokio::time::timeout(patience, upload.abort()).await });
        }
    }
}
