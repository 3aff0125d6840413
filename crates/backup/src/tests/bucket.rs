//! A bucket behind a bad network: requests take time, fail before or after their effect, and take
//! effect although their sender has died.

use std::collections::BTreeMap;
use std::sync::Arc;

use bytes::Bytes;
use parking_lot::Mutex;
use tokio::time::Instant;
use xxhash_rust::xxh3::xxh3_64;

use super::group::pass;
use super::s3::{ADDRESS, KEYS, Quirks, Server};
use crate::error::Fault;
use crate::fuzz::Hashed;
use crate::store::{self, Chunks, Cursor, Memory, Page, Store};
use crate::{Catalog, Error, Location, Reader, Repository, Restored, Until};

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Mood {
    Well,
    Slow,
    Away,
    Hanging,
    Full,
    Denying,
    DenyingDeletes,
    LosingAnswers,
}

pub(super) struct Bucket {
    pub(super) objects: Arc<Memory>,
    pub(super) mood: Mutex<Mood>,
    pub(super) clock_ahead_ms: Mutex<u64>,
    pub(super) requests: Mutex<BTreeMap<&'static str, u64>>,
    /// Whether it is reached through an S3 server, which has the quirks.
    is_behind_s3: bool,
    pub(super) quirks: Mutex<Quirks>,
    random: Mutex<u64>,
    born: Instant,
}

impl Bucket {
    pub(super) fn new(seed: u64) -> Arc<Self> {
        Self::with(seed, None)
    }

    pub(super) fn behind_s3(seed: u64, quirks: Quirks) -> Arc<Self> {
        Self::with(seed, Some(quirks))
    }

    fn with(seed: u64, quirks: Option<Quirks>) -> Arc<Self> {
        Arc::new(Self {
            is_behind_s3: quirks.is_some(),
            quirks: Mutex::new(quirks.unwrap_or_default()),
            objects: Arc::default(),
            mood: Mutex::new(Mood::Well),
            clock_ahead_ms: Mutex::default(),
            requests: Mutex::default(),
            random: Mutex::new(seed),
            born: Instant::now(),
        })
    }

    pub(super) fn below(&self, bound: u64) -> u64 {
        let mut random = self.random.lock();
        *random = xxh3_64(&random.to_le_bytes());
        *random % bound
    }

    pub(super) fn pick<T: Clone>(&self, among: &[T]) -> T {
        among[usize::try_from(self.below(among.len().try_into().unwrap())).unwrap()].clone()
    }

    pub(super) fn remote(self: &Arc<Self>) -> Repository {
        match self.is_behind_s3 {
            true => self.at(ADDRESS, &KEYS),
            false => Repository::on(Arc::new(Arc::clone(self))),
        }
    }

    /// Through the S3 client, with this address and environment.
    pub(super) fn at(self: &Arc<Self>, address: &str, variables: &[(&str, &str)]) -> Repository {
        let Ok(Location::Bucket(address)) = address.parse() else { panic!("{address}") };
        let variables =
            variables.iter().map(|&(name, value)| (name.into(), value.into())).collect();
        let server = Arc::new(Server(Arc::clone(self)));
        Repository::on(Arc::new(store::Bucket::over(&address, &variables, Some(server))))
    }

    /// As a command does it, which knows nothing of the store yet.
    pub(super) async fn restore_remotely(
        self: &Arc<Self>,
        name: Option<&str>,
        until: Until,
    ) -> Result<Restored<Hashed>, Error> {
        let repository = self.remote();
        let catalog = Catalog::read(&repository).await?;
        Reader::new(&repository, catalog.choose(name, until)?).restore(until).await
    }

    pub(super) fn now_ms(&self) -> u64 {
        u64::try_from(self.born.elapsed().as_millis()).unwrap() + *self.clock_ahead_ms.lock()
    }

    /// Without the network, so it sees one instant.
    pub(super) fn direct(&self) -> Repository {
        Repository::on(self.objects.clone())
    }

    pub(super) async fn catalog(&self) -> Catalog {
        Catalog::read(&self.direct()).await.unwrap()
    }

    pub(super) async fn restore(
        &self,
        name: Option<&str>,
        until: Until,
    ) -> Result<Restored<Hashed>, Error> {
        Reader::new(&self.direct(), self.catalog().await.choose(name, until)?).restore(until).await
    }

    pub(super) fn keys(&self, part: &str) -> Vec<String> {
        self.objects.0.lock().keys().filter(|key| key.contains(part)).cloned().collect()
    }

    async fn travel(&self) {
        let most = if *self.mood.lock() == Mood::Slow { 15_000 } else { 40 };
        pass(1 + self.below(most)).await;
    }

    pub(super) async fn request<
        T: Send + 'static,
        F: Future<Output = Result<T, Error>> + Send + 'static,
    >(
        self: &Arc<Self>,
        kind: &'static str,
        effect: impl FnOnce(Arc<Self>) -> F,
    ) -> Result<T, Error> {
        *self.requests.lock().entry(kind).or_default() += 1;
        let (bucket, effect) = (Arc::clone(self), effect(Arc::clone(self)));
        let served = tokio::spawn(async move {
            bucket.travel().await;
            let mood = *bucket.mood.lock();
            let failed = Err(Error::Store(format!("{mood:?}")));
            match (mood, kind) {
                (Mood::Away | Mood::Denying, _)
                | (Mood::Full, "put")
                | (Mood::DenyingDeletes, "delete") => return failed,
                (Mood::Hanging, _) => pass(60_000 + bucket.below(60_000)).await,
                _ => {}
            }
            let answer = effect.await;
            bucket.travel().await;
            if mood == Mood::LosingAnswers && bucket.below(3) == 0 { failed } else { answer }
        });
        served.await.unwrap()
    }
}

#[tonic::async_trait]
impl Store for Arc<Bucket> {
    /// In two halves, between which others write.
    async fn list(&self, folder: &str, _: Option<&Cursor>) -> Result<Page, Fault> {
        let folder = folder.to_owned();
        let list = |bucket: Self| async move {
            let mut objects = bucket.objects.list(&folder, None).await?.objects;
            objects.truncate(objects.len() / 2);
            let last = objects.last().map(|it| it.key.clone()).unwrap_or_default();
            bucket.travel().await;
            let later = bucket.objects.list(&folder, None).await?.objects;
            objects.extend(later.into_iter().filter(|it| it.key > last));
            Ok(Page { objects, next: None })
        };
        Ok(self.request("list", list).await?)
    }

    async fn get(&self, key: &str) -> Result<Chunks, Fault> {
        let key = key.to_owned();
        Ok(self.request("get", |bucket| async move { Ok(bucket.objects.get(&key).await?) }).await?)
    }

    async fn put(&self, key: &str, content: Bytes) -> Result<(), Fault> {
        let key = key.to_owned();
        let put = |bucket: Self| async move {
            bucket.objects.0.lock().insert(key, (content, bucket.now_ms()));
            Ok(())
        };
        Ok(self.request("put", put).await?)
    }

    async fn delete(&self, keys: Vec<String>) -> Result<(), Fault> {
        let delete = |bucket: Self| async move {
            for key in keys {
                bucket.objects.delete(vec![key]).await?;
                pass(1).await;
            }
            Ok(())
        };
        Ok(self.request("delete", delete).await?)
    }
}
