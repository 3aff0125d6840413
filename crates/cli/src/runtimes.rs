//! The threads of this process, by what it is to do.

use std::{io, thread};

use net::heap;
use tokio::runtime::{Builder, Runtime, RuntimeFlavor};
use tokio::sync::oneshot;

use crate::args::Command;

/// They end in this order.
pub(crate) struct Runtimes {
    aside: Option<Runtime>,
    main: Runtime,
}

impl Runtimes {
    /// Runs the command on this thread, and its tasks on others, so that it may block.
    pub(crate) fn block_on<T>(self, command: impl Future<Output = T>) -> io::Result<T> {
        thread::scope(|scope| {
            let (_running, ended) = oneshot::channel::<()>();
            if self.main.handle().runtime_flavor() == RuntimeFlavor::CurrentThread {
                let worker = thread::Builder::new().name("tokio-rt-worker".into());
                worker.spawn_scoped(scope, || self.main.block_on(ended))?;
            }
            let result = self.main.handle().block_on(command);
            drop(self.aside);
            Ok(result)
        })
    }
}

pub(crate) fn start(command: &Command) -> io::Result<Runtimes> {
    let half = std::thread::available_parallelism().map_or(1, usize::from).div_ceil(2);
    let (mut main, mut aside) = (Builder::new_multi_thread(), None);
    if let Command::Bench(_) = command {
        // Each quiet session has a connection of its own.
        server::raise_open_files();
        // The other half of the processors is left to the servers that it measures.
        main.worker_threads(half);
    } else if let Command::Serve(_) | Command::Standalone(_) = command {
        crate::allocator::tune_for_a_member();
        main = for_a_member(half);
        main.on_thread_park(heap::on_idle);
        #[cfg(target_os = "linux")]
        let huge_pages = server::huge_pages::defer();
        let callers = Builder::new_multi_thread()
            .thread_name("callers")
            .on_thread_park(heap::on_idle)
            .enable_all()
            .build()?;
        (0..callers.metrics().num_workers()).for_each(|_| drop(callers.spawn(heap::follow())));
        #[cfg(target_os = "linux")]
        callers.spawn(huge_pages);
        net::aside::set(callers.handle().clone());
        aside = Some(callers);
    }
    Ok(Runtimes { aside, main: main.enable_all().build()? })
}

/// The log, the machine and the kernel's network need the other half of the processors.
fn for_a_member(half: usize) -> Builder {
    let mut several = Builder::new_multi_thread();
    match std::env::var_os("TOKIO_WORKER_THREADS") {
        Some(given) if given != "1" => {}
        None if half > 1 => _ = several.worker_threads(half),
        // Tasks run strictly in the order in which they were woken. So many calls take the same
        // step one after the other, while its code is in the processor's cache.
        Some(_) | None => return Builder::new_current_thread(),
    }
    several
}
