//! A bucket behind a bad network: requests take time, fail before or after their effect, and take
//! effect although their sender has died.

use std::collections::BTreeMap;
use std::sync::Arc;

use bytes::Bytes;
use parking_lot::Mutex;
use tokio::time::Instant;
use xxhash_rust::xxh3::xxh3_64;

use super::group::pass;
use crate::fuzz::Hashed;
use crate::store::{Listed, Memory, Store};
use crate::{Catalog, Error, Reader, Repository, Restored, Until};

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
    random: Mutex<u64>,
    born: Instant,
}

impl Bucket {
    pub(super) fn new(seed: u64) -> Arc<Self> {
        Arc::new(Self {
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
        Repository::on(Arc::new(Arc::clone(self)))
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

    async fn request<T: Send + 'static, F: Future<Output = Result<T, Error>> + Send + 'static>(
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
    /// In two pages, between which others write.
    async fn list(&self, folder: &str) -> Result<Vec<Listed>, Error> {
        let folder = folder.to_owned();
        self.request("list", |bucket| async move {
            let mut page = bucket.objects.list(&folder).await?;
            page.truncate(page.len() / 2);
            let last = page.last().map(|it| it.key.clone()).unwrap_or_default();
            bucket.travel().await;
            page.extend(bucket.objects.list(&folder).await?.into_iter().filter(|it| it.key > last));
            Ok(page)
        })
        .await
    }

    async fn get(&self, key: &str, bytes_max: u64) -> Result<Bytes, Error> {
        let key = key.to_owned();
        self.request("get", |bucket| async move { bucket.objects.get(&key, bytes_max).await }).await
    }

    async fn put(&self, key: &str, content: Bytes) -> Result<(), Error> {
        let key = key.to_owned();
        self.request("put", |bucket| async move {
            let now_ms = u64::try_from(bucket.born.elapsed().as_millis()).unwrap();
            bucket.objects.0.lock().insert(key, (content, now_ms + *bucket.clock_ahead_ms.lock()));
            Ok(())
        })
        .await
    }

    async fn delete(&self, keys: Vec<String>) -> Result<(), Error> {
        self.request("delete", |bucket| async move {
            for key in keys {
                bucket.objects.delete(vec![key]).await?;
                pass(1).await;
            }
            Ok(())
        })
        .await
    }
}
