//! One call with its attempts, several at a time where one coordinator is silent.
//! Whom to ask, and when to give up, is decided in search.rs.
//! Called by the service files through the macros below.

use std::any::Any;
use std::future::Future;
use std::time::Duration;

use futures::future::BoxFuture;
use futures::stream::FuturesUnordered;
use futures::{FutureExt, StreamExt};
use tokio::time::{Instant, sleep_until, timeout};
use tonic::{Request, Response, Status};

use crate::credentials::AuthorizedChannel as Channel;
use crate::delay::NOTICED_AFTER;
use crate::error::Error;
use crate::operator::Operator;
use crate::pace::Pace;
use crate::search::Search;

/// Whether an attempt whose outcome is unknown may be repeated.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Repeat {
    /// It reads: several may be asked at a time.
    Read,
    /// It carries a request id, or does no harm.
    Always,
    /// Only when the attempt surely had no effect.
    Untouched,
}

/// An answer of any type: so the attempts are compiled once, and not for each call.
type Answer = Box<dyn Any + Send>;
type Sender<'a> = dyn Fn(Channel, Duration) -> BoxFuture<'a, Result<Answer, Status>> + Sync + 'a;

impl Operator {
    /// Asks until there is an answer, a final error, or the deadline.
    pub(crate) async fn call<R, T, F, Fut>(
        &self,
        request: R,
        repeat: Repeat,
        send: F,
    ) -> Result<T, Error>
    where
        R: Clone + Sync,
        T: Send + 'static,
        F: Fn(Channel, Request<R>) -> Fut + Sync,
        Fut: Future<Output = Result<Response<T>, Status>> + Send,
    {
        if repeat != Repeat::Read {
            self.require_present()?;
        }
        let search = Search::new(self, repeat, self.pinned);
        let ask = |channel, limit| {
            let mut attempt = Request::new(request.clone());
            attempt.set_timeout(limit);
            if let Some(reason) = &self.extras.reason {
                attempt.metadata_mut().insert_bin(proto::REASON_KEY, reason.clone());
            }
            if let Some(revision) = self.extras.at {
                attempt.metadata_mut().insert(proto::AT_KEY, revision.into());
            }
            send(channel, attempt).map(|answer| self.of_its_moment(answer))
        };
        self.ask(search, repeat, ask).await.map(|(_, answer)| answer)
    }

    /// Opens a stream at whoever serves it. `broke`: where and why the one before ended; that
    /// coordinator is asked last.
    pub(crate) async fn open<S, F, Fut>(
        &self,
        broke: Option<(String, Error)>,
        ask: F,
    ) -> Result<(String, S), Error>
    where
        S: Send + 'static,
        F: Fn(Channel) -> Fut + Sync,
        Fut: Future<Output = Result<Response<S>, Status>> + Send,
    {
        self.require_present()?;
        if let Some((address, _)) = &broke {
            self.forget(address);
        }
        let mut search = Search::new(self, Repeat::Read, false);
        if let Some((address, error)) = broke {
            search.skip(&address);
            search.failed(&address, error)?;
        }
        self.ask(search, Repeat::Read, |channel, _| ask(channel)).await
    }

    async fn ask<T, F, Fut>(
        &self,
        search: Search<'_>,
        repeat: Repeat,
        send: F,
    ) -> Result<(String, T), Error>
    where
        T: Send + 'static,
        F: Fn(Channel, Duration) -> Fut + Sync,
        Fut: Future<Output = Result<Response<T>, Status>> + Send,
    {
        let erase = |answer: Response<T>| -> Answer { Box::new(answer.into_inner()) };
        let send = |channel, limit| send(channel, limit).map(move |it| it.map(erase)).boxed();
        let (address, answer) = self.attempts(search, repeat, &send).await?;
        match answer.downcast() {
            Ok(answer) => Ok((address, *answer)),
            Err(_) => Err(Error::Protocol { address, detail: "the answer is of another call" }),
        }
    }

    async fn attempts(
        &self,
        mut search: Search<'_>,
        repeat: Repeat,
        send: &Sender<'_>,
    ) -> Result<(String, Answer), Error> {
        let mut preferred = self.watch_preferred();
        let mut asked = FuturesUnordered::new();
        let listener = self.extras.on_delay.as_ref();
        let mut tell_at = listener.map(|_| Instant::now() + NOTICED_AFTER);
        loop {
            if let Some(address) = search.next()? {
                asked.push(self.attempt(address, search.limit(), repeat, send));
            }
            let next_at = search.next_at();
            tokio::select! {
                biased;
                Some((address, answer)) = asked.next() => match answer {
                    Ok(answer) => {
                        self.prefer(&address);
                        return Ok((address, answer));
                    }
                    Err(error) => search.failed(&address, error)?,
                },
                Ok(()) = preferred.changed() => search.found(),
                () = until(next_at) => {}
                () = until(tell_at) => {
                    tell_at = None;
                    listener.inspect(|listener| listener.tell(&search.delay()));
                }
            }
        }
    }

    /// One request to one coordinator, and who it was.
    async fn attempt(
        &self,
        address: String,
        limit: Duration,
        repeat: Repeat,
        send: &Sender<'_>,
    ) -> (String, Result<Answer, Error>) {
        let channel = match self.pool.channel(&address) {
            Ok(channel) => channel,
            Err(error) => return (address, Err(error)),
        };
        let begun = Instant::now();
        let answer = match timeout(limit, send(channel, limit)).await {
            Ok(answer) => answer,
            Err(_) => Err(Status::deadline_exceeded(format!("no answer from {address}"))),
        };
        if answer.is_ok() {
            self.pace(repeat).took(begun.elapsed());
        }
        let answer = answer.map_err(|status| Error::from_status(&address, &status));
        (address, answer)
    }

    fn pace(&self, repeat: Repeat) -> &Pace {
        if repeat == Repeat::Read { &self.paces.0 } else { &self.paces.1 }
    }

    /// How long one coordinator is waited for before another is asked as well.
    pub(crate) fn patience(&self, repeat: Repeat) -> Duration {
        self.pace(repeat).patience(self.options.ask_another_after)
    }
}

async fn until(at: Option<Instant>) {
    match at {
        Some(at) => sleep_until(at).await,
        None => std::future::pending().await,
    }
}

/// Calls that change nothing: `read` is completed, every attempt may be repeated.
macro_rules! reads {
    ($client:ident: $($(#[$doc:meta])* $method:ident($request:ident) -> $response:ident;)+) => {
        impl $crate::operator::Operator {
            $($(#[$doc])*
            pub async fn $method(
                &self,
                mut request: $crate::proto::$request,
            ) -> Result<$crate::proto::$response, $crate::error::Error> {
                self.complete_read(&mut request.read);
                let repeat = $crate::call::Repeat::Read;
                self.call(request, repeat, |channel, request| async move {
                    $client::new(channel)
                        .max_decoding_message_size($crate::channel::DECODE_BYTES_MAX)
                        .$method(request)
                        .await
                })
                .await
            })+
        }
    };
}

/// Calls that change something: `write` gets a request id, so every attempt may be repeated.
macro_rules! writes {
    ($client:ident: $($(#[$doc:meta])* $method:ident($request:ident) -> $response:ident;)+) => {
        impl $crate::operator::Operator {
            $($(#[$doc])*
            pub async fn $method(
                &self,
                mut request: $crate::proto::$request,
            ) -> Result<$crate::proto::$response, $crate::error::Error> {
                self.complete_write(&mut request.write)?;
                let repeat = $crate::call::Repeat::Always;
                let made = $crate::request_id::Age::default();
                self.call(request, repeat, |channel, mut request| {
                    made.tell(&mut request.get_mut().write);
                    let mut client = $client::new(channel)
                        .max_decoding_message_size($crate::channel::DECODE_BYTES_MAX);
                    async move { client.$method(request).await }
                })
                .await
            })+
        }
    };
}

/// Pages, each at least as new as the first.
macro_rules! pages {
    ($($(#[$doc:meta])*
        $vis:vis async fn $all:ident
        = $method:ident($request:ident) -> $item:ident in $field:ident;)+) => {
        impl $crate::operator::Operator {
            $($(#[$doc])*
            $vis async fn $all(
                &self,
                mut request: $crate::proto::$request,
            ) -> Result<Vec<$crate::proto::$item>, $crate::error::Error> {
                self.complete_read(&mut request.read);
                let mut all = Vec::new();
                loop {
                    let page = self.$method(request.clone()).await?;
                    all.extend(page.$field);
                    if page.next_page_token.is_empty() {
                        return Ok(all);
                    }
                    request.page_token = page.next_page_token;
                    if let (Some(read), Some(header)) = (request.read.as_mut(), page.header) {
                        read.min_revision = read.min_revision.max(header.revision);
                    }
                }
            })+
        }
    };
}

pub(crate) use {pages, reads, writes};
