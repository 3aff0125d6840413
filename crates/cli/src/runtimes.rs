//! The threads of this process, by what it is to do.

use std::io;

use net::heap;
use tokio::runtime::{Builder, Runtime};

use crate::args::Command;

/// They end in this order.
pub(crate) struct Runtimes {
    _aside: Option<Runtime>,
    pub(crate) main: Runtime,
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
        // The log, the machine and the kernel's network need the other half.
        if std::env::var_os("TOKIO_WORKER_THREADS").is_none() {
            main.worker_threads(half);
        }
    }
    Ok(Runtimes { _aside: aside, main: main.enable_all().build()? })
}
