//! An idle connection to the port of a Milvus process. The kernel closes it when the process exits,
//! but neither SIGSTOP nor a firewall does: it is replaced before either side has a reason to send.

use std::io::{self, ErrorKind};
use std::sync::Arc;
use std::time::Duration;

use coordinator::greeting::connect;
use net::host::Connection;
use parking_lot::Mutex;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::time::{Instant, sleep};
use tokio_util::task::AbortOnDropHandle;

/// Go's listeners probe a connection that has been idle for 15 s.
const HOLD: Duration = Duration::from_secs(10);
/// A server that does not speak first expects TLS, and its shutdown waits for that handshake.
const HOLD_UNGREETED: Duration = Duration::from_secs(2);
/// An exit closes the connections and the listener one after the other, in no certain order.
const EXIT: Duration = Duration::from_millis(100);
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
pub(super) struct Port {
    /// None: the first attempt is under way.
    pub(super) was_reached: Option<bool>,
    pub(super) is_held: bool,
    /// The last time.
    pub(super) closed: Option<Closed>,
    pub(super) has_spoken: bool,
}

/// The other side has ended the connection.
#[derive(Debug, Clone, Copy)]
pub(super) struct Closed {
    pub(super) at: Instant,
    /// Its server said that it shuts down, which is some time before the process exits.
    pub(super) was_announced: bool,
    pub(super) then_refused: bool,
}

/// Goes on in the background until it is dropped.
pub(super) struct Tether {
    port: Arc<Mutex<Port>>,
    _task: AbortOnDropHandle<()>,
}

impl Tether {
    pub(super) fn begin(address: String) -> Self {
        let port = Arc::<Mutex<Port>>::default();
        let task = net::host::spawn(keep(address, Arc::clone(&port)));
        Self { port, _task: AbortOnDropHandle::new(task) }
    }

    pub(super) fn port(&self) -> Port {
        *self.port.lock()
    }
}

async fn keep(address: String, port: Arc<Mutex<Port>>) {
    let mut pause = EXIT;
    loop {
        let (began, mut next) = (Instant::now(), connect(&address).await.ok());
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
async fn hold(connection: Connection, address: &str, port: &Mutex<Port>) -> Option<Connection> {
    let began = Instant::now();
    let replace = async {
        sleep(HOLD_UNGREETED).await;
        if port.lock().has_spoken {
            sleep(HOLD - HOLD_UNGREETED).await;
        }
        let next = connect(address).await.ok();
        sleep(EXIT).await;
        next
    };
    let end = tokio::select! {
        end = listen(connection, port) => end.map_err(|error| error.kind()),
        next = replace => return next,
    };
    // Firewalls reset connections. An exit does so only where nobody has accepted them.
    let is_exit = end == Err(ErrorKind::UnexpectedEof)
        || (end == Err(ErrorKind::ConnectionReset) && !port.lock().has_spoken);
    // After a pause of this member, the other side may have given up on us long ago.
    if (is_exit || end.is_ok()) && began.elapsed() < HOLD + AGAIN {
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

/// Returns when the server says that it shuts down, for which it would otherwise wait for us.
async fn listen(mut connection: Connection, port: &Mutex<Port>) -> io::Result<()> {
    for number in 0..FRAMES_MAX {
        let mut head = [0; 9];
        connection.read_exact(&mut head).await?;
        let [0, 0, length, kind, ..] = head else { break };
        connection.read_exact(&mut vec![0; length.into()]).await?;
        if kind == GO_AWAY {
            return Ok(());
        } else if (number, kind) == (0, SETTINGS) {
            port.lock().has_spoken = true;
            connection.write_all(HANDSHAKE).await?;
            connection.flush().await?;
        }
    }
    Err(ErrorKind::InvalidData.into())
}
