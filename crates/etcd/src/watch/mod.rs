//! Watches: one stream of a client carries any number. The hub says which of them have news, and
//! they read it from the history, so a watch goes on at any member from the revision it saw last.

mod changed;
mod events;
mod hub;
mod index;
mod latest;

use std::borrow::Cow;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use bytes::Bytes;
use coordinator::access::refusal::Refusal;
use futures::{FutureExt, TryStreamExt};
use memory::{Purpose, Share};
use proto::etcdserverpb as pb;
use proto::etcdserverpb::watch_create_request::FilterType;
use proto::etcdserverpb::watch_request::RequestUnion;
use state::keys::ChangeLog;
use state::keys::command::KeyRange;
use state::keys::record::KeyRevision;
use tokio::time::{Instant, sleep_until};
use tonic::Status;
use tonic::body::Body;
use tonic::codegen::http::Request;

use self::events::{ANSWER_EVENTS_AIM, Events, Wanted};
pub(crate) use self::hub::Hub;
use self::hub::{News, Subscription};
use self::latest::Latest;
use crate::wire::{Incoming, Message, Methods, Outgoing, Piece, Served, decode};
use crate::{Etcd, errors, response};

/// Watches of one stream.
const WATCHES_MAX: usize = 100_000;
/// What each watch takes beside its keys.
const WATCH_BYTES: usize = 1_024;
/// Requests that are taken before events are sent again.
const TOGETHER_MAX: usize = 256;
/// A watch that asked for it hears this often how far it has come.
const PROGRESS_EVERY: Duration = Duration::from_secs(60);
const PROGRESS_LOOK: Duration = Duration::from_secs(2);
/// What answers say that belong to no watch.
const NO_WATCH: i64 = -1;
/// As etcd's Go client expects it.
const REVOKED: &str = "a watch has lost its permission: open this stream again";
const DENIED: &str = "rpc error: code = PermissionDenied desc = etcdserver: permission denied";

#[derive(Clone)]
pub(crate) struct Watch;

/// One watch.
struct Watched {
    wanted: Wanted,
    /// Nothing before this is left to be sent.
    next: KeyRevision,
    /// The hub has known it for all later revisions.
    created: KeyRevision,
    fragment: bool,
    _room: Share,
}

/// The watches of one client.
struct Stream {
    etcd: Etcd,
    out: Outgoing,
    subscription: Subscription,
    /// None: it was compacted, and its client may still cancel it.
    watches: BTreeMap<i64, Option<Watched>>,
    /// Those that may have something to send.
    due: BTreeSet<i64>,
    /// Those that were asked to start in the future, with that revision.
    future: BTreeMap<i64, KeyRevision>,
    /// Those that asked for progress, with the time of their last answer.
    notified: BTreeMap<i64, Instant>,
    progress_requests: usize,
    next_id: i64,
}

impl Methods for Watch {
    const NAME: &str = pb::watch_server::SERVICE_NAME;

    async fn call(etcd: Etcd, _: &str, request: Request<Body>) -> Served {
        etcd.present()?;
        let mut out = etcd.outgoing(request.extensions());
        out.stall_max = Duration::MAX;
        let incoming = Incoming(request.into_body());
        Ok(out.stream(&etcd.clone(), |out| {
            let subscription = etcd.hub.subscribe();
            let (watches, due, future, notified) = Default::default();
            let stream = Stream {
                etcd,
                out,
                subscription,
                watches,
                due,
                future,
                notified,
                progress_requests: 0,
                next_id: 0,
            };
            stream.serve(incoming)
        }))
    }
}

impl Stream {
    /// A client that closes its side goes on hearing.
    async fn serve(mut self, incoming: Incoming) -> Result<(), Status> {
        let mut incoming = incoming.polled_when_woken();
        let _watcher = self.etcd.core.raft.watcher();
        let (mut is_open, mut look_at) = (true, Instant::now());
        loop {
            let mut next = tokio::select! {
                biased;
                asked = incoming.try_next(), if is_open => Some(asked),
                () = self.subscription.wake.notified() => None,
                () = async {}, if !self.due.is_empty() => None,
                () = async { sleep_until(look_at).await }, if !self.notified.is_empty() => None,
            };
            for left in (0..TOGETHER_MAX).rev() {
                let Some(asked) = next.take().transpose()? else { break };
                is_open = asked.is_some();
                let Some(asked) = asked else { break };
                Box::pin(self.hear(asked)).await?;
                if left > 0 && self.progress_requests == 0 {
                    next = incoming.try_next().now_or_never();
                }
            }
            let revision = self.round().await?;
            self.answer_progress(revision).await?;
            if !self.notified.is_empty() && look_at <= Instant::now() {
                look_at = Instant::now() + PROGRESS_LOOK;
                self.notify_progress(revision).await?;
            }
            self.out.flush().await?;
            self.out.rest();
        }
    }

    async fn hear(&mut self, asked: Bytes) -> Result<(), Status> {
        match decode::<pb::WatchRequest>(asked, &mut self.out.pace).await?.request_union {
            Some(RequestUnion::CreateRequest(asked)) => self.create(&asked).await?,
            Some(RequestUnion::CancelRequest(asked)) => self.cancel(asked.watch_id).await?,
            Some(RequestUnion::ProgressRequest(_)) => {
                self.present().await;
                self.progress_requests += 1;
            }
            None => {}
        }
        Ok(())
    }

    async fn create(&mut self, asked: &pb::WatchCreateRequest) -> Result<(), Status> {
        let key = if asked.key.is_empty() { &[0] } else { &*asked.key };
        let keys = KeyRange { key: key.into(), end: (*asked.range_end).into() };
        let mut answer = pb::WatchResponse { created: true, ..Default::default() };
        let permitted = self.etcd.core.gate.permit(|rights| rights.may_read(&keys)).await;
        let room = match self.admit(asked, &keys, self.is_permitted(permitted)?) {
            Ok(room) => room,
            Err(reason) => {
                (answer.watch_id, answer.canceled, answer.cancel_reason) =
                    (NO_WATCH, true, reason.into());
                return self.send(self.present().await, answer).await;
            }
        };
        let watch_id = if asked.watch_id == 0 { self.unused() } else { asked.watch_id };
        self.subscription.add(watch_id, &keys);
        let (created, start) = (self.present().await, KeyRevision(asked.start_revision));
        let next = if start.0 > 0 { start } else { created.next() };
        self.due.extend((next <= created).then_some(watch_id));
        self.future.extend((start > created).then_some((watch_id, start)));
        self.notified.extend(asked.progress_notify.then(|| (watch_id, Instant::now())));
        let [puts, deletes] =
            [FilterType::Noput, FilterType::Nodelete].map(|it| !asked.filters.contains(&it.into()));
        let wanted = Wanted { keys, puts, deletes, former: asked.prev_kv };
        let watched = Watched { wanted, next, created, fragment: asked.fragment, _room: room };
        self.watches.insert(watch_id, Some(watched));
        self.send(created, pb::WatchResponse { watch_id, ..answer }).await
    }

    async fn cancel(&mut self, watch_id: i64) -> Result<(), Status> {
        if self.watches.remove(&watch_id).is_none() {
            return Ok(());
        }
        self.forget(watch_id);
        let ended = pb::WatchResponse { watch_id, canceled: true, ..Default::default() };
        self.send(self.present().await, ended).await
    }

    /// False: a permission is missing. Any other refusal ends the stream.
    fn is_permitted(&self, checked: Result<(), Refusal>) -> Result<bool, Status> {
        match checked {
            Ok(()) => Ok(true),
            Err(Refusal::Permission { .. }) => Ok(false),
            Err(refusal) => Err(errors::not_admitted(&self.etcd.core.gate.of_stream(refusal))),
        }
    }

    fn admit(
        &mut self,
        asked: &pb::WatchCreateRequest,
        keys: &KeyRange,
        is_permitted: bool,
    ) -> Result<Share, Cow<'static, str>> {
        let watch_id = asked.watch_id;
        // "Now minus 100" on a young store: to start at the present would skip events silently.
        if asked.start_revision < 0 {
            return Err(errors::COMPACTED.into());
        }
        if !is_permitted {
            return Err(DENIED.into());
        }
        if !keys.contains(&keys.key) {
            return Err("mvcc: watcher range is empty".into());
        }
        if watch_id != 0 && matches!(self.watches.get(&watch_id), Some(Some(_))) {
            return Err("mvcc: duplicate watch ID provided on the WatchStream".into());
        }
        if self.watches.len() > self.subscription.len() * 2 + TOGETHER_MAX {
            self.watches.retain(|_, watched| watched.is_some());
        }
        if self.subscription.len() >= WATCHES_MAX {
            return Err("etcdserver: too many requests".into());
        }
        // Watches stay, so a wait would not help.
        let bytes = WATCH_BYTES + keys.key.len() * 2 + keys.end.len();
        let room = self.out.account.take(Purpose::Streams, bytes);
        room.map_err(|shortage| self.etcd.lacks_memory(shortage).message().to_owned().into())
    }

    fn unused(&mut self) -> i64 {
        loop {
            let watch_id = self.next_id;
            self.next_id = watch_id.wrapping_add(1).max(0);
            if !self.watches.contains_key(&watch_id) {
                return watch_id;
            }
        }
    }

    fn forget(&mut self, watch_id: i64) {
        self.subscription.remove(watch_id);
        self.due.remove(&watch_id);
        self.future.remove(&watch_id);
        self.notified.remove(&watch_id);
    }

    /// Where this member is; the next round gets at least that far.
    async fn present(&self) -> KeyRevision {
        let revision = self.etcd.core.views.now().state.keys().revision();
        self.etcd.hub.reach(revision).await;
        revision
    }

    /// Sends one answer for each watch that has news. Those that are not due afterwards have heard
    /// all up to the returned revision, and none has heard of a later one.
    async fn round(&mut self) -> Result<KeyRevision, Status> {
        let (revision, News { concerned, is_for_few, latest }) = self.subscription.take();
        if is_for_few {
            self.out.pace.rest();
        }
        self.etcd.present()?;
        for (watch_id, first) in concerned {
            if let Some(latest) = latest.as_deref().filter(|it| is_for_few && it.first == first)
                && self.send_latest(watch_id, latest, revision)
            {
                continue;
            }
            if let Some(Some(watched)) = self.watches.get_mut(&watch_id)
                && self.due.insert(watch_id)
            {
                watched.next = watched.next.max(first);
            }
        }
        for watch_id in std::mem::take(&mut self.due) {
            let Some(Some(Watched { wanted, .. })) = self.watches.get(&watch_id) else { continue };
            // This state has every revocation that came before one of the events.
            let core = &self.etcd.core;
            let checked = core.gate.check(&core.views.now().state, |it| it.may_read(&wanted.keys));
            if !self.is_permitted(checked)? {
                // Go clients drop the reason if a watch that is open is cancelled. After this they
                // create their watches again: each resumes, or fails with "permission denied".
                return Err(Status::unavailable(REVOKED));
            }
            Box::pin(self.advance(watch_id, revision)).await?;
        }
        Ok(revision)
    }

    /// For a watch whose only news this is. False: [`Self::round`] has to advance or cancel it.
    fn send_latest(&mut self, watch_id: i64, latest: &Latest, until: KeyRevision) -> bool {
        let Some(Some(watched)) = self.watches.get_mut(&watch_id) else { return false };
        let (core, wanted) = (&self.etcd.core, &watched.wanted);
        if watched.next > latest.first
            || self.due.contains(&watch_id)
            || !core.gate.allows(&core.views.now().state, |it| it.may_read(&wanted.keys))
        {
            return false;
        }
        if latest.events(wanted).next().is_some() {
            let header = self.etcd.header(response::header(until));
            let head = pb::WatchResponse { header, watch_id, ..Default::default() };
            if !self.out.try_send(&head, latest.events(wanted)) {
                return false;
            }
            self.notified.entry(watch_id).and_modify(|at| *at = Instant::now());
        }
        watched.next = until.next();
        true
    }

    async fn advance(&mut self, watch_id: i64, until: KeyRevision) -> Result<(), Status> {
        let Some(Some(watched)) = self.watches.get_mut(&watch_id) else { return Ok(()) };
        if watched.next > until {
            return Ok(());
        }
        let pace = &mut self.out.pace;
        pace.step(if watched.next <= watched.created { 128 } else { 16 }).await;
        let source = match watched.source(&self.etcd) {
            Ok(source) => source,
            Err(KeyRevision(compact_revision)) => {
                self.watches.insert(watch_id, None);
                self.forget(watch_id);
                let ended = pb::WatchResponse {
                    watch_id,
                    canceled: true,
                    compact_revision,
                    ..Default::default()
                };
                // It has heard of no revision, and must not resume behind one.
                return self.send(KeyRevision(0), ended).await;
            }
        };
        let (changes, last) = watched.wanted.gather(source, watched.next..=until, pace).await;
        watched.next = last.next();
        self.due.extend((last < until).then_some(watch_id));
        let header = self.etcd.header(response::header(last));
        let mut pieces = watched.wanted.split(&changes, watched.fragment, pace).await.into_iter();
        while let Some(positions) = pieces.next() {
            let fragment = pieces.len() > 0;
            let mut message = Message::of(&pb::WatchResponse {
                header,
                watch_id,
                fragment,
                ..Default::default()
            });
            let (wanted, changes) = (watched.wanted.clone(), changes.clone());
            message.push(Piece::List(Box::new(Events { wanted, changes, positions })));
            self.out.send(message).await?;
            self.notified.entry(watch_id).and_modify(|at| *at = Instant::now());
        }
        Ok(())
    }

    /// A client resumes every watch of the stream behind this revision. So there is no answer
    /// before all have got there, and none that would take one back before its start.
    async fn answer_progress(&mut self, revision: KeyRevision) -> Result<(), Status> {
        if self.progress_requests == 0 || !self.due.is_empty() {
            return Ok(());
        }
        let requests = std::mem::take(&mut self.progress_requests);
        self.out.pace.step(self.future.len()).await;
        self.future.retain(|_, start| *start > revision);
        if self.future.is_empty() && self.subscription.len() > 0 {
            for _ in 0..requests {
                self.send(revision, pb::WatchResponse { watch_id: NO_WATCH, ..Default::default() })
                    .await?;
            }
        }
        Ok(())
    }

    /// Tells those who asked for it, and heard nothing for a while, how far they are.
    async fn notify_progress(&mut self, revision: KeyRevision) -> Result<(), Status> {
        let (now, mut idle) = (Instant::now(), Vec::new());
        for (watch_id, at) in &mut self.notified {
            if now.duration_since(*at) >= PROGRESS_EVERY
                && !self.due.contains(watch_id)
                && self.future.get(watch_id).is_none_or(|start| *start <= revision)
            {
                *at = now;
                idle.push(*watch_id);
            }
        }
        for watch_id in idle {
            self.send(revision, pb::WatchResponse { watch_id, ..Default::default() }).await?;
        }
        Ok(())
    }

    async fn send(&mut self, revision: KeyRevision, told: pb::WatchResponse) -> Result<(), Status> {
        let header = self.etcd.header(response::header(revision));
        self.out.send(Message::of(&pb::WatchResponse { header, ..told })).await
    }
}

impl Watched {
    /// Changes that include all that it has yet to hear; or else where the history begins.
    fn source(&self, etcd: &Etcd) -> Result<ChangeLog, KeyRevision> {
        let state = etcd.core.views.now().state;
        let (keys, kept) = (state.keys(), state.keys().watchable_from());
        // At the compacted revision itself the history lacks the former values.
        if self.next <= kept
            && self.next > self.created
            && let Some(recent) = etcd.hub.recent(self.next)
        {
            return Ok(recent);
        }
        if self.next < kept {
            return Err(kept);
        }
        // The index pays where few of many changes concern it.
        let few = ANSWER_EVENTS_AIM.min(keys.changes().count_since(self.next) / 16);
        let own = (few > 0).then(|| keys.changes_of(&self.wanted.keys, self.next, few));
        Ok(own.flatten().unwrap_or_else(|| keys.changes().clone()))
    }
}
