//! What a member takes from its machine: connections, listeners, threads. A simulation puts its own
//! in their place for the thread that it runs on; everybody else gets those of the system.

use std::any::Any;
use std::cell::RefCell;
use std::fmt;
use std::io::{self, IoSlice};
use std::net::{Ipv4Addr, Ipv6Addr, SocketAddr};
use std::os::fd::AsRawFd;
use std::pin::Pin;
use std::rc::Rc;
use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::Duration;

use futures::future::{BoxFuture, FutureExt, ready};
use futures::stream::{BoxStream, StreamExt};
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::net::{TcpListener, TcpSocket, TcpStream};
use tokio::task::{JoinError, JoinHandle};
use tokio_util::task::AbortOnDropHandle;
use tonic::transport::server::{Connected, TcpIncoming};
use tonic::transport::{Channel, Endpoint};

pub use crate::connection_limit::{ConnectionLimit, Excess, Permit};
use crate::tls::{MemberTls, Protocol};
use crate::{Coalescing, Remote, Stream, arrivals};

/// Connections that may wait to be accepted.
const BACKLOG: u32 = 1_024;
/// A machine that vanishes before its first request must not count towards its limit for ever.
const KEEP_ALIVE: Duration = Duration::from_secs(60);
/// Control groups count the buffers of sockets against a member's memory, and by default each
/// client that stops reading would fill megabytes of them.
#[cfg(target_os = "linux")]
const UNSENT_BYTES_MAX: u32 = 256 << 10;

type Output = Box<dyn Any + Send>;

/// Connections that come in.
pub type Incoming = BoxStream<'static, io::Result<Connection>>;

/// A machine that is only simulated.
pub trait Simulated {
    /// Begins to listen.
    ///
    /// # Errors
    /// When somebody listens there.
    fn listen(&self, address: SocketAddr) -> io::Result<Incoming>;
    /// Connects to an address.
    fn connect(&self, address: &str) -> BoxFuture<'static, io::Result<Connection>>;
    /// A channel that connects when it is used.
    fn channel(&self, endpoint: &Endpoint) -> Channel;
    /// Asks its name server for `host:port`.
    fn lookup(&self, address: &str) -> BoxFuture<'static, io::Result<Vec<SocketAddr>>>;
}

thread_local! {
    static HOST: RefCell<Option<Rc<dyn Simulated>>> = const { RefCell::new(None) };
}

/// From now on whoever runs on this thread has this machine, and no threads of its own: what would
/// block is done in place, so that one seed gives one run.
pub fn simulate(host: Rc<dyn Simulated>) {
    HOST.set(Some(host));
}

fn simulated<T>(with: impl FnOnce(&dyn Simulated) -> T) -> Option<T> {
    HOST.with_borrow(Clone::clone).map(|host| with(&*host))
}

/// Whether this thread runs in a simulation.
#[must_use]
pub fn is_simulated() -> bool {
    HOST.with_borrow(Option::is_some)
}

/// Does what [`tokio::spawn`] does. That is compiled four times for each type of task, and here
/// all tasks with the same output have one type.
pub fn spawn<T: Send + 'static>(task: impl Future<Output = T> + Send + 'static) -> JoinHandle<T> {
    tokio::spawn(task.boxed())
}

/// Begins blocking work where it holds up nobody, as [`tokio::task::spawn_blocking`] does.
pub fn spawn_blocking<T: Send + 'static, W: FnOnce() -> T + Send + 'static>(
    work: W,
) -> impl Future<Output = Result<T, JoinError>> + Send + Unpin + use<T, W> {
    begin(Box::new(move || Box::new(work()))).map(|done| match done?.downcast() {
        Ok(output) => Ok(*output),
        Err(_) => unreachable!("the output was boxed in this function"),
    })
}

/// Without a type parameter, for the same reason as [`spawn`].
fn begin(work: Box<dyn FnOnce() -> Output + Send>) -> JoinHandle<Output> {
    if is_simulated() {
        return spawn(async move { work() });
    }
    tokio::task::spawn_blocking(move || {
        let output = work();
        memory::heap::free_own_pages();
        output
    })
}

/// Gives a thread to a task that works for long between two waits.
///
/// # Errors
/// When no thread can be made.
pub fn spawn_thread(name: &str, task: impl Future<Output = ()> + Send + 'static) -> io::Result<()> {
    if is_simulated() {
        spawn(task);
        return Ok(());
    }
    let runtime = tokio::runtime::Builder::new_current_thread().enable_time().build()?;
    runtime.spawn(memory::heap::follow());
    std::thread::Builder::new().name(name.into()).spawn(move || runtime.block_on(task))?;
    Ok(())
}

/// Connects to an address.
pub async fn connect(address: &str) -> io::Result<Connection> {
    match simulated(|host| host.connect(address)) {
        Some(connected) => connected.await,
        None => TcpStream::connect(address).await.map(Stream::Left).map(Connection::from),
    }
}

pub(crate) async fn lookup(address: &str) -> io::Result<Vec<SocketAddr>> {
    match simulated(|host| host.lookup(address)) {
        Some(found) => found.await,
        None => tokio::net::lookup_host(address).await.map(Vec::from_iter),
    }
}

/// A channel that connects when it is used.
pub fn channel(endpoint: &Endpoint) -> Channel {
    simulated(|host| host.channel(endpoint)).unwrap_or_else(|| endpoint.connect_lazy())
}

/// An address that is taken. Until somebody listens there, connections are refused.
#[derive(Debug)]
pub struct Taken {
    address: SocketAddr,
    socket: Option<TcpSocket>,
}

impl Taken {
    /// Takes an address; port 0 picks one. `[::]` stands for every address of the machine, of IPv4
    /// too, and so becomes `0.0.0.0` on a system without IPv6.
    ///
    /// # Errors
    /// When it is not there, or somebody else has it.
    pub fn take(wanted: SocketAddr) -> io::Result<Self> {
        if is_simulated() {
            return Ok(Self { address: wanted, socket: None });
        }
        match Self::bind(wanted) {
            // Kernels and sandboxes have several errors for the lack of IPv6.
            Err(error)
                if wanted.ip() == Ipv6Addr::UNSPECIFIED
                    && error.kind() != io::ErrorKind::AddrInUse =>
            {
                tracing::info!(%error, port = wanted.port(), "no IPv6: listening on IPv4 alone");
                Self::bind((Ipv4Addr::UNSPECIFIED, wanted.port()).into())
            }
            taken => taken,
        }
    }

    fn bind(wanted: SocketAddr) -> io::Result<Self> {
        let v4 = wanted.is_ipv4();
        let socket = if v4 { TcpSocket::new_v4() } else { TcpSocket::new_v6() }?;
        if !v4 {
            // Otherwise `net.ipv6.bindv6only` decides.
            socket2::SockRef::from(&socket).set_only_v6(false)?;
        }
        socket.set_reuseaddr(true)?;
        socket.bind(wanted)?;
        // Two sockets that both allow reuse can hold one address for as long as neither listens.
        socket.set_reuseaddr(false)?;
        Ok(Self { address: socket.local_addr()?, socket: Some(socket) })
    }

    /// The address.
    #[must_use]
    pub fn address(&self) -> SocketAddr {
        self.address
    }

    /// Begins to listen.
    ///
    /// # Errors
    /// When somebody else listens there.
    pub fn listen(self) -> io::Result<Listener> {
        let address = self.address;
        if let Some(socket) = self.socket {
            socket.set_reuseaddr(true)?;
            return Ok(Listener::Tcp(socket.listen(BACKLOG)?));
        }
        let incoming = simulated(|host| host.listen(address));
        let incoming = incoming.unwrap_or_else(|| Err(io::ErrorKind::NotConnected.into()))?;
        Ok(Listener::Simulated(incoming))
    }
}

/// Somebody listens.
pub enum Listener {
    /// On an address of this machine.
    Tcp(TcpListener),
    /// In a simulation.
    Simulated(Incoming),
}

impl fmt::Debug for Listener {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Tcp(listener) => listener.fmt(f),
            Self::Simulated(_) => f.write_str("Simulated"),
        }
    }
}

impl Listener {
    /// The connections, which send small messages at once.
    pub fn incoming(
        self,
        tls: Option<Arc<MemberTls>>,
        protocol: Protocol,
        limit: ConnectionLimit,
    ) -> Incoming {
        let listener = match self {
            Self::Tcp(listener) => listener,
            Self::Simulated(incoming) => return incoming,
        };
        let port = listener.local_addr().map_or(0, |address| address.port());
        // Accepted sockets inherit it.
        #[cfg(target_os = "linux")]
        if let Err(error) =
            socket2::SockRef::from(&listener).set_tcp_notsent_lowat(UNSENT_BYTES_MAX)
        {
            tracing::debug!(%error, port, "sockets keep their usual buffers");
        }
        let sockets = TcpIncoming::from(listener).with_nodelay(Some(true));
        let sockets = arrivals::patient(sockets.with_keepalive(Some(KEEP_ALIVE)));
        let admit = move |socket: TcpStream| {
            let from = socket.peer_addr().ok()?.ip().to_canonical();
            Some((limit.admit(from, port, socket.as_raw_fd())?, socket))
        };
        let sockets = sockets.filter_map(move |socket| ready(socket.ok().and_then(&admit)));
        let counted = |stream, permit| Ok(Connection::Tcp(Coalescing::new(stream), Some(permit)));
        let Some(tls) = tls else {
            return sockets.map(move |(permit, tcp)| counted(Stream::Left(tcp), permit)).boxed();
        };
        let handshakes = sockets.map(move |(permit, tcp)| {
            let tls = Arc::clone(&tls);
            let accepted = async move { Some(counted(tls.accept(tcp, protocol).await?, permit)) };
            AbortOnDropHandle::new(spawn(accepted))
        });
        // With any bound, so many silent connections would keep all others out.
        let accepted = handshakes.buffer_unordered(usize::MAX);
        accepted.filter_map(|connection| ready(connection.ok().flatten())).boxed()
    }
}

/// Both directions of a connection.
pub trait Duplex: AsyncRead + AsyncWrite + Send + Unpin {}

impl<T: AsyncRead + AsyncWrite + Send + Unpin> Duplex for T {}

/// One end of a connection.
pub enum Connection {
    /// Over TCP, with or without TLS. One that was accepted has a permit.
    Tcp(Coalescing<Stream>, Option<Permit>),
    /// In a simulation.
    Simulated(Box<dyn Duplex>),
}

impl From<Stream> for Connection {
    fn from(stream: Stream) -> Self {
        Self::Tcp(Coalescing::new(stream), None)
    }
}

impl fmt::Debug for Connection {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Tcp(stream, _) => stream.fmt(f),
            Self::Simulated(_) => f.write_str("Simulated"),
        }
    }
}

impl Connected for Connection {
    type ConnectInfo = Remote;

    fn connect_info(&self) -> Remote {
        match self {
            Self::Tcp(tcp, permit) => Remote {
                excess: permit.as_ref().and_then(Permit::excess),
                account: permit.as_ref().map_or(memory::Account::UNLIMITED, Permit::account),
                ending: permit.as_ref().map(|permit| Arc::clone(&permit.ending)),
                ..Remote::of(tcp.get_ref())
            },
            Self::Simulated(_) => Remote::UNKNOWN,
        }
    }
}

/// Also for writes: a connection whose client has stopped reading may wait for nothing else.
fn check(permit: &mut Option<Permit>, cx: &mut Context<'_>) -> io::Result<()> {
    let has_ended = permit.as_mut().is_some_and(|permit| permit.has_ended(cx));
    if has_ended { Err(io::ErrorKind::TimedOut.into()) } else { Ok(()) }
}

fn seen<T>(
    permit: Option<&Permit>,
    polled: Poll<io::Result<T>>,
    is_end: bool,
) -> Poll<io::Result<T>> {
    if let Some(permit) = permit {
        permit.ending.see(&polled, is_end);
    }
    polled
}

impl AsyncRead for Connection {
    fn poll_read(
        self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        into: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        match self.get_mut() {
            Self::Tcp(stream, permit) => {
                check(permit, cx)?;
                let room = into.remaining();
                let polled = Pin::new(stream).poll_read(cx, into);
                seen(permit.as_ref(), polled, room > 0 && room == into.remaining())
            }
            Self::Simulated(stream) => Pin::new(stream).poll_read(cx, into),
        }
    }
}

impl AsyncWrite for Connection {
    fn poll_write(
        self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        match self.get_mut() {
            Self::Tcp(stream, permit) => {
                check(permit, cx)?;
                seen(permit.as_ref(), Pin::new(stream).poll_write(cx, bytes), false)
            }
            Self::Simulated(stream) => Pin::new(stream).poll_write(cx, bytes),
        }
    }

    fn poll_write_vectored(
        self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        pieces: &[IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        match self.get_mut() {
            Self::Tcp(stream, permit) => {
                check(permit, cx)?;
                Pin::new(stream).poll_write_vectored(cx, pieces)
            }
            Self::Simulated(stream) => Pin::new(stream).poll_write_vectored(cx, pieces),
        }
    }

    fn is_write_vectored(&self) -> bool {
        match self {
            Self::Tcp(stream, _) => stream.is_write_vectored(),
            Self::Simulated(stream) => stream.is_write_vectored(),
        }
    }

    fn poll_flush(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        match self.get_mut() {
            Self::Tcp(stream, permit) => {
                check(permit, cx)?;
                seen(permit.as_ref(), Pin::new(stream).poll_flush(cx), false)
            }
            Self::Simulated(stream) => Pin::new(stream).poll_flush(cx),
        }
    }

    fn poll_shutdown(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        match self.get_mut() {
            Self::Tcp(stream, permit) => {
                permit.iter().for_each(|permit| permit.ending.close());
                Pin::new(stream).poll_shutdown(cx)
            }
            Self::Simulated(stream) => Pin::new(stream).poll_shutdown(cx),
        }
    }
}
