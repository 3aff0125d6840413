//! A refused connection as a sign that a process has exited. It counts only at an address that has
//! accepted one from this member before: a firewall may refuse from the start.

use std::io::ErrorKind;
use std::time::Duration;

use tokio::time::{sleep, timeout};
use tokio_util::task::AbortOnDropHandle;

const CONNECT_WAIT: Duration = Duration::from_millis(500);
const GREET_AGAIN: Duration = Duration::from_secs(5);

/// Connects to an address until it accepts once, and sends nothing.
#[derive(Debug)]
pub struct Greeting {
    /// As the process has registered it.
    pub address: String,
    task: AbortOnDropHandle<()>,
}

impl Greeting {
    /// Goes on in the background until it is answered or dropped.
    #[must_use]
    pub fn begin(address: String) -> Self {
        let greeted = address.clone();
        let task = AbortOnDropHandle::new(net::host::spawn(async move {
            while connect(&greeted).await.is_err() {
                sleep(GREET_AGAIN).await;
            }
        }));
        Self { address, task }
    }

    /// Whether the address has accepted a connection.
    #[must_use]
    pub fn was_answered(&self) -> bool {
        self.task.is_finished()
    }

    /// Whether it has accepted one before, and refuses one now.
    pub async fn is_refused_now(&self) -> bool {
        self.was_answered()
            && connect(&self.address).await.err() == Some(ErrorKind::ConnectionRefused)
    }
}

/// One brief attempt.
///
/// # Errors
/// When the address refuses, or does not answer in time.
pub async fn connect(address: &str) -> Result<net::host::Connection, ErrorKind> {
    let connected = timeout(CONNECT_WAIT, net::host::connect(address)).await;
    connected.map_err(|_| ErrorKind::TimedOut)?.map_err(|error| error.kind())
}
