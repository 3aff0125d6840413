//! A second runtime for callers whose work is not cut into slices. Raft can then do with fewer
//! threads, which wake each other less often, and still never waits behind such work.

use std::sync::OnceLock;

use futures::future::{BoxFuture, FutureExt};
use tokio::runtime::Handle;
use tokio_util::task::AbortOnDropHandle;

static RUNTIME: OnceLock<Handle> = OnceLock::new();

/// For this process. Without it, such work runs where it is awaited.
pub fn set(runtime: Handle) {
    let _first_stays = RUNTIME.set(runtime);
}

/// Runs a task there, with all that it spawns. Dropping this cancels it.
pub fn run(task: impl Future<Output = ()> + Send + 'static) -> BoxFuture<'static, ()> {
    call(task).map(drop).boxed()
}

/// The same with its result. None: the process is exiting, or the task panicked.
pub fn call<T: Send + 'static>(
    task: impl Future<Output = T> + Send + 'static,
) -> BoxFuture<'static, Option<T>> {
    match RUNTIME.get() {
        Some(it) => AbortOnDropHandle::new(it.spawn(task.boxed())).map(Result::ok).boxed(),
        None => task.map(Some).boxed(),
    }
}
