//! An idle connection to the port of a Milvus process. The kernel closes it when the process exits,
//! but neither SIGSTOP nor a firewall does: it is replaced before either side has a reason to send.

use std::io::{self, ErrorKind};
use std::sync::Arc;
use std::time::Duration;

use net::host::Connection;
use parking_lot::Mutex;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::time::{Instant, sleep};
use tokio_util::task::AbortOnDropHandle;

use super::port_probe::connect;

/// Go's listeners probe a connection that has been idle for 15 s.
const HOLD: Duration = Duration::from_secs(10);
/// A server that does not speak first expects TLS, and its shutdown waits for that handshake.
const HOLD_SILENT: Duration = Duration::from_secs(2);
/// An exit closes the connections and the listener one after the other, in no certain order.
const EXIT: Duration = Duration::from_millis(100);
/// Milvus' servers then ping, and close a connection that does not answer.
const PINGED_AFTER: Duration = Duration::from_secs(60);
const AGAIN: Duration = Duration::from_secs(1);
/// HTTP/2's client preface, empty settings, and the acknowledgement of the server's.
const HANDSHAKE: &[u8] =
    b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n\0\0\0\x04\0\0\0\0\0\0\0\0\x04\x01\0\0\0\0";
const SETTINGS: u8 = 4;
const GO_AWAY: u8 = 7;
/// A gRPC server sends three or four small ones on an idle connection.
const FRAMES_MAX: usize = 16;

/// What this leader has seen of an address.
#[derive(Debug, Clone, Copy, Default)]
pub struct Port {
    /// None: the first attempt is under way.
    pub was_reached: Option<bool>,
    pub is_held: bool,
    /// The last time.
    pub closed: Option<Closed>,
    pub has_spoken: bool,
}

/// The other side has ended the connection.
#[derive(Debug, Clone, Copy)]
pub struct Closed {
    pub at: Instant,
    /// Its server said that it shuts down, which is some time before the process exits.
    pub was_announced: bool,
    pub then_refused: bool,
}

/// Goes on in the background until it is dropped.
#[derive(Debug)]
pub struct IdleConnection {
    port: Arc<Mutex<Port>>,
    _task: AbortOnDropHandle<()>,
}

impl IdleConnection {
    #[must_use]
    pub fn begin(address: String) -> Self {
        let port = Arc::<Mutex<Port>>::default();
        let task = net::host::spawn(keep(address, Arc::clone(&port)));
        Self { port, _task: AbortOnDropHandle::new(task) }
    }

    #[must_use]
    pub fn port(&self) -> Port {
        *self.port.lock()
    }
}

async fn keep(address: String, port: Arc<Mutex<Port>>) {
    let mut pause = EXIT;
    loop {
        let (began, mut next) = (Instant::now(), Link::open(&address).await);
        let was_reached = next.is_some() || port.lock().was_reached == Some(true);
        port.lock().was_reached = Some(was_reached);
        while let Some(connection) = next {
            port.lock().is_held = true;
            next = hold(connection, &address, &port).await;
        }
        port.lock().is_held = false;
        pause = if began.elapsed() > AGAIN { EXIT } else { AGAIN.min(pause * 2) };
        sleep(pause).await;
    }
}

/// Returns the connection that replaces this one.
async fn hold(mut link: Link, address: &str, port: &Mutex<Port>) -> Option<Link> {
    let began = Instant::now();
    let replace = async {
        sleep(HOLD_SILENT).await;
        if port.lock().has_spoken {
            sleep(HOLD - HOLD_SILENT).await;
        }
        let mut next = Link::open(address).await;
        // A stopped process accepts nothing, and only the old connection would show its exit.
        if let Some(link) = next.as_mut().filter(|_| port.lock().has_spoken)
            && link.frame(port).await.is_err()
        {
            next = None;
        }
        sleep(EXIT).await;
        next
    };
    let end = tokio::select! {
        end = link.listen(port) => end.map_err(|error| error.kind()),
        next = replace => return next,
    };
    drop(link);
    // Firewalls reset connections. An exit does so only where nobody has accepted them.
    let is_exit = end == Err(ErrorKind::UnexpectedEof)
        || (end == Err(ErrorKind::ConnectionReset) && !port.lock().has_spoken);
    if (is_exit || end.is_ok()) && began.elapsed() < PINGED_AFTER {
        let at = Instant::now();
        let is_refused =
            async || connect(address).await.err() == Some(ErrorKind::ConnectionRefused);
        let mut then_refused = is_refused().await;
        if !then_refused {
            sleep(EXIT).await;
            then_refused = is_refused().await;
        }
        port.lock().closed = Some(Closed { at, was_announced: end.is_ok(), then_refused });
    }
    None
}

struct Link {
    connection: Connection,
    frames: usize,
}

impl Link {
    async fn open(address: &str) -> Option<Self> {
        Some(Self { connection: connect(address).await.ok()?, frames: 0 })
    }

    /// Returns when the server says that it shuts down, for which it would otherwise wait for us.
    async fn listen(&mut self, port: &Mutex<Port>) -> io::Result<()> {
        while self.frame(port).await? != GO_AWAY {}
        Ok(())
    }

    /// The kind of the next frame. The first is answered with the handshake.
    async fn frame(&mut self, port: &Mutex<Port>) -> io::Result<u8> {
        let mut head = [0; 9];
        self.connection.read_exact(&mut head).await?;
        self.frames += 1;
        let ([0, 0, length, kind, ..], ..=FRAMES_MAX) = (head, self.frames) else {
            return Err(ErrorKind::InvalidData.into());
        };
        self.connection.read_exact(&mut vec![0; length.into()]).await?;
        if (self.frames, kind) == (1, SETTINGS) {
            port.lock().has_spoken = true;
            self.connection.write_all(HANDSHAKE).await?;
            self.connection.flush().await?;
        }
        Ok(kind)
    }
}

#[cfg(test)]
mod tests {
    use tokio::net::TcpListener;

    use super::*;

    #[tokio::test]
    async fn the_exit_of_a_process_that_has_stopped_answering_is_seen() {
        let listener = TcpListener::bind("127.32.0.1:0").await.unwrap();
        let connection = IdleConnection::begin(listener.local_addr().unwrap().to_string());
        let (mut first, _) = listener.accept().await.unwrap();
        first.write_all(&[0, 0, 0, SETTINGS, 0, 0, 0, 0, 0]).await.unwrap();
        first.read_exact(&mut [0; HANDSHAKE.len()]).await.unwrap();
        let _unanswered = listener.accept().await.unwrap();
        let left = tokio::time::timeout(5 * EXIT, first.read_u8()).await;
        assert!(left.is_err(), "the connection that was answered stays");
        drop((listener, first));
        while connection.port().is_held {
            sleep(EXIT).await;
        }
        assert!(connection.port().closed.unwrap().then_refused);
    }
}
