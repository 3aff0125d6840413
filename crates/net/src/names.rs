//! Turns the host names of other members into addresses, and keeps the last answer. Without that, a
//! new leader could open no connection while the name server is down.

use std::collections::BTreeMap;
use std::io;
use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;
use std::time::Duration;

use hyper_util::rt::TokioIo;
use parking_lot::Mutex;
use tokio::net::TcpStream;
use tokio::time::{Instant, timeout, timeout_at};
use tokio_util::sync::CancellationToken;
use tonic::transport::{Channel, Endpoint, Uri};

use crate::dialer::{self, Dialer};
use crate::host::{self, Connection};
use crate::remote::Stream;

/// How long a connection waits for a lookup if an address is known already.
const LOOKUP_WAIT: Duration = Duration::from_millis(100);
/// The same if none is. A lookup that takes longer counts as failed, but goes on.
const FIRST_LOOKUP_WAIT: Duration = Duration::from_millis(1_500);
/// A running member calls the others several times within this time.
const CALL_LASTS: Duration = Duration::from_secs(3);
const NO_ANSWER: &str = "the name server does not answer";

/// What is known of each `host:port`. Clones share it.
#[derive(Clone, Debug, Default)]
pub struct Names(Arc<Mutex<BTreeMap<String, Name>>>);

#[derive(Debug, Default)]
struct Name {
    /// The answer to the last lookup that succeeded.
    found: Vec<SocketAddr>,
    /// When the newest lookup began; cancelled when it ends. Each may block a thread for many
    /// seconds, so there is one at a time.
    lookup: Option<(Instant, CancellationToken)>,
    failure: Option<String>,
    /// Where its member has last called from, and when.
    caller: Option<(SocketAddr, Instant)>,
    prefers_caller: bool,
}

impl Name {
    fn caller(&self) -> Option<SocketAddr> {
        let (address, at) = self.caller?;
        (at.elapsed() < CALL_LASTS && !self.found.contains(&address)).then_some(address)
    }
}

/// Whether it needs no lookup.
pub(crate) fn is_numeric(address: &str) -> bool {
    address.parse::<SocketAddr>().is_ok()
}

impl Names {
    /// A channel without TLS that connects when it is used.
    #[must_use]
    pub fn channel(&self, endpoint: &Endpoint) -> Channel {
        let address = Dialer::new(endpoint, None).address().to_owned();
        if is_numeric(&address) {
            return host::channel(endpoint);
        }
        if !host::is_simulated() {
            return dialer::channel(
                endpoint,
                Some(self.clone()),
                |it| async move { it.dial().await },
            );
        }
        let names = self.clone();
        endpoint.connect_with_connector_lazy(tower::service_fn(move |_: Uri| {
            let (names, address) = (names.clone(), address.clone());
            async move { names.connect(&address).await.map(TokioIo::new) }
        }))
    }

    /// Connects to `host:port`.
    ///
    /// # Errors
    /// When no address is known for it, or nobody accepts the connection there.
    pub async fn connect(&self, address: &str) -> io::Result<Connection> {
        if is_numeric(address) {
            return host::connect(address).await;
        }
        let connect = |found: Vec<SocketAddr>| async move {
            match found.first().filter(|_| host::is_simulated()) {
                Some(first) => host::connect(&first.to_string()).await,
                None => TcpStream::connect(&found[..]).await.map(|it| Stream::Left(it).into()),
            }
        };
        self.reach(address, connect).await
    }

    /// The member at this address has called from there. After it has moved, name servers may go on
    /// giving its old address for as long as their records last.
    pub fn note_caller(&self, address: &str, from: IpAddr) {
        let port = address.rsplit_once(':').and_then(|(_, port)| port.parse().ok());
        if let Some((name, port)) = self.0.lock().get_mut(address).zip(port)
            && !from.is_unspecified()
        {
            name.caller = Some((SocketAddr::new(from, port), Instant::now()));
        }
    }

    /// Somebody else answers where this name has led.
    pub fn forget(&self, address: &str) {
        if let Some(name) = self.0.lock().get_mut(address) {
            (name.found, name.caller, name.prefers_caller) = (Vec::new(), None, false);
        }
    }

    /// Forgets all others.
    pub fn retain(&self, is_kept: impl Fn(&str) -> bool) {
        self.0.lock().retain(|address, _| is_kept(address));
    }

    /// Why its last lookup has failed, if it has. It is then looked up again: with its connections
    /// open, nobody else would find out that it resolves by now.
    #[must_use]
    pub fn check(&self, address: &str) -> Option<String> {
        let failure = self.0.lock().get(address)?.failure.clone()?;
        self.look_up(address);
        Some(failure)
    }

    /// Calls `connect` with the addresses that are most likely to be right.
    pub(crate) async fn reach<C, F: Future<Output = io::Result<C>>>(
        &self,
        address: &str,
        connect: impl FnOnce(Vec<SocketAddr>) -> F,
    ) -> io::Result<C> {
        let (begun, ended) = self.look_up(address);
        let is_known = self.with(address, |it| !it.found.is_empty() || it.caller().is_some());
        let until = if is_known { begun + LOOKUP_WAIT } else { Instant::now() + FIRST_LOOKUP_WAIT };
        let _slow = timeout_at(until, ended.cancelled()).await;
        let (tried, is_caller) = self.with(address, |name| {
            let caller = name.caller().filter(|_| name.prefers_caller || name.found.is_empty());
            // Behind a proxy the caller's address is not the member's, so the two take turns. It is
            // noted first, since a caller that gives up drops this future.
            name.prefers_caller = caller.is_none();
            (caller.map_or_else(|| name.found.clone(), |it| vec![it]), caller.is_some())
        });
        if tried.is_empty() {
            let why = self.with(address, |name| name.failure.clone());
            let why = why.as_deref().unwrap_or(NO_ANSWER);
            return Err(io::Error::other(format!("cannot resolve {address}: {why}")));
        }
        let connection = connect(tried).await?;
        self.with(address, |name| name.prefers_caller = is_caller);
        Ok(connection)
    }

    fn with<T>(&self, address: &str, work: impl FnOnce(&mut Name) -> T) -> T {
        work(self.0.lock().entry(address.to_owned()).or_default())
    }

    /// The lookup that is under way, which may begin now.
    fn look_up(&self, address: &str) -> (Instant, CancellationToken) {
        let (lookup, is_new) = self.with(address, |name| {
            let is_new = name.lookup.take_if(|(_, ended)| ended.is_cancelled()).is_some()
                || name.lookup.is_none();
            let begin = || (Instant::now(), CancellationToken::new());
            (name.lookup.get_or_insert_with(begin).clone(), is_new)
        });
        if is_new {
            let (names, address, ended) = (self.clone(), address.to_owned(), lookup.1.clone());
            let ended = ended.drop_guard();
            host::spawn(async move {
                names.resolve(&address).await;
                drop(ended);
            });
        }
        lookup
    }

    async fn resolve(&self, address: &str) {
        let mut answer = std::pin::pin!(host::lookup(address));
        let answer = if let Ok(answer) = timeout(FIRST_LOOKUP_WAIT, &mut answer).await {
            answer
        } else {
            self.note(address, Err(NO_ANSWER.to_owned()));
            answer.await
        };
        self.note(address, answer.map_err(|error| error.to_string()));
    }

    fn note(&self, address: &str, answer: Result<Vec<SocketAddr>, String>) {
        let mut names = self.0.lock();
        let Some(name) = names.get_mut(address) else { return };
        match answer {
            Ok(found) => {
                if name.failure.take().is_some() {
                    tracing::info!(address, ?found, "a member's name resolves again");
                }
                name.found = found;
            }
            Err(error) => {
                if name.failure.is_none() {
                    let last = &name.found;
                    tracing::warn!(address, %error, ?last, "a member's name does not resolve");
                }
                name.failure = Some(error);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use std::cell::RefCell;
    use std::rc::Rc;

    use futures::future::{BoxFuture, FutureExt, pending, ready};

    use super::*;
    use crate::host::{Incoming, Simulated};

    const NAME: &str = "member-2:7421";

    /// Its answer, or none for a server that is silent; and how often it was asked.
    #[derive(Default)]
    struct NameServer(RefCell<(Option<Result<u8, &'static str>>, u32)>);

    impl Simulated for NameServer {
        fn listen(&self, _: SocketAddr) -> io::Result<Incoming> {
            unreachable!()
        }

        fn connect(&self, _: &str) -> BoxFuture<'static, io::Result<Connection>> {
            unreachable!()
        }

        fn channel(&self, _: &Endpoint) -> Channel {
            unreachable!()
        }

        fn lookup(&self, _: &str) -> BoxFuture<'static, io::Result<Vec<SocketAddr>>> {
            let (answer, asked) = &mut *self.0.borrow_mut();
            *asked += 1;
            let Some(answer) = *answer else { return pending().boxed() };
            ready(answer.map(|host| vec![at(host)]).map_err(io::Error::other)).boxed()
        }
    }

    fn at(host: u8) -> SocketAddr {
        ([10, 0, 0, host], 7421).into()
    }

    fn resolving_to(host: u8) -> (Names, Rc<NameServer>) {
        let server = Rc::new(NameServer(RefCell::new((Some(Ok(host)), 0))));
        host::simulate(server.clone());
        (Names::default(), server)
    }

    /// Whether a connection reaches a member that runs on this host.
    async fn reaches(names: &Names, host: u8) -> bool {
        let connect = |tried: Vec<_>| {
            ready(if tried == [at(host)] { Ok(()) } else { Err(io::ErrorKind::TimedOut.into()) })
        };
        names.reach(NAME, connect).await.is_ok()
    }

    #[tokio::test(start_paused = true)]
    async fn the_last_address_serves_while_lookups_fail_or_hang() {
        let (names, server) = resolving_to(2);
        assert!(reaches(&names, 2).await);
        server.0.borrow_mut().0 = Some(Err("server failure"));
        assert!(reaches(&names, 2).await);
        server.0.borrow_mut().0 = Some(Ok(3));
        assert_eq!(names.check(NAME).as_deref(), Some("server failure"));
        assert!(reaches(&names, 3).await);
        assert_eq!(names.check(NAME), None);

        *server.0.borrow_mut() = (None, 0);
        let begun = Instant::now();
        for _ in 0..10 {
            assert!(reaches(&names, 3).await);
        }
        assert_eq!((begun.elapsed(), server.0.borrow().1), (LOOKUP_WAIT, 1));
        names.forget(NAME);
        let error = names.reach(NAME, |_| ready(Ok(()))).await.unwrap_err();
        assert_eq!(error.to_string(), format!("cannot resolve {NAME}: {NO_ANSWER}"));
    }

    #[tokio::test(start_paused = true)]
    async fn a_caller_is_followed_past_a_stale_record_but_a_proxy_costs_only_every_other_try() {
        let (names, _server) = resolving_to(2);
        assert!(!reaches(&names, 9).await);
        names.note_caller(NAME, at(9).ip());
        assert!(reaches(&names, 9).await && reaches(&names, 9).await);
        assert!(!reaches(&names, 2).await);
        assert!(reaches(&names, 2).await && reaches(&names, 2).await);
        tokio::time::sleep(CALL_LASTS).await;
        assert!(!reaches(&names, 9).await && !reaches(&names, 9).await);
    }
}
