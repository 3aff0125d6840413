//! A refused connection as a sign that a process has exited. It counts only at an address that has
//! accepted one from this member before: a firewall may refuse from the start.

use std::io::ErrorKind;
use std::time::Duration;

use tokio::time::{sleep, timeout};
use tokio_util::task::AbortOnDropHandle;

use super::rules::{self, QueryNodeSigns};

const CONNECT_WAIT: Duration = Duration::from_millis(500);
const PROBE_AGAIN: Duration = Duration::from_secs(5);

/// Connects to an address until it accepts once, and sends nothing.
#[derive(Debug)]
pub struct PortProbe {
    /// As the process has registered it.
    pub address: String,
    task: AbortOnDropHandle<()>,
}

impl PortProbe {
    /// Goes on in the background until it is answered or dropped.
    #[must_use]
    pub fn begin(address: String) -> Self {
        let probed = address.clone();
        let task = AbortOnDropHandle::new(net::host::spawn(async move {
            while connect(&probed).await.is_err() {
                sleep(PROBE_AGAIN).await;
            }
        }));
        Self { address, task }
    }

    /// Whether the address has accepted a connection.
    #[must_use]
    pub fn was_answered(&self) -> bool {
        self.task.is_finished()
    }

    /// Tries the address if the verdict depends on it. `has_hung_up` is asked again afterwards,
    /// since the process may have come back meanwhile.
    pub async fn has_exited(&self, has_hung_up: impl Fn() -> bool) -> bool {
        let has_answered = self.was_answered();
        let refuses_now = has_answered
            && has_hung_up()
            && connect(&self.address).await.err() == Some(ErrorKind::ConnectionRefused);
        rules::has_exited(QueryNodeSigns { has_hung_up: has_hung_up(), has_answered, refuses_now })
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
