//! The threads of this process, by what it is to do.

use std::{io, thread};

use memory::{heap, huge_pages};
use tokio::runtime::{Builder, Runtime, RuntimeFlavor};
use tokio::sync::oneshot;

use crate::args::{Benches, Command};

const WORKERS: &str = "TOKIO_WORKER_THREADS";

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
    let processors = thread::available_parallelism().map_or(1, usize::from);
    let given = given_workers(&std::env::var_os(WORKERS).unwrap_or_default().to_string_lossy())?;
    let (all, half) = (given.unwrap_or(processors), processors.div_ceil(2));
    let (mut main, mut aside) = (Builder::new_multi_thread(), None);
    main.worker_threads(all);
    if let Command::Bench(Benches { other: None, .. }) = command {
        // Each quiet session has a connection of its own.
        server::raise_open_files();
        // The other half of the processors is left to the servers that it measures.
        main.worker_threads(half);
    } else if let Command::Serve(_) | Command::Standalone(_) = command {
        crate::allocator::hand_over();
        // The log, the machine and the kernel's network need the other half.
        match given.unwrap_or(half) {
            // Tasks run strictly in the order in which they were woken. So many calls take the same
            // step one after the other, while its code is in the processor's cache.
            1 => main = Builder::new_current_thread(),
            several => _ = main.worker_threads(several),
        }
        main.on_thread_park(heap::on_idle);
        let callers = Builder::new_multi_thread()
            .worker_threads(all)
            .thread_name("callers")
            .on_thread_park(heap::on_idle)
            .enable_all()
            .build()?;
        (0..callers.metrics().num_workers()).for_each(|_| drop(callers.spawn(heap::follow())));
        net::aside::set(callers.handle().clone());
        aside = Some(callers);
    }
    // A member's budget decides that by its size, and beside a member they would be wasted.
    huge_pages::allow(aside.is_none() && !memory::guest::has_neighbours());
    let main = main.enable_all().build()?;
    // A thread that is always busy never parks.
    (0..main.metrics().num_workers()).for_each(|_| drop(main.spawn(heap::follow())));
    Ok(Runtimes { aside, main })
}

/// tokio would read the variable itself, and panic unless it is a number.
fn given_workers(text: &str) -> io::Result<Option<usize>> {
    match text.trim().parse() {
        Ok(count @ 1..) => Ok(Some(count)),
        _ if text.trim().is_empty() => Ok(None),
        _ => Err(io::Error::other(format!("{WORKERS} is {text:?}, not a number above 0"))),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_number_of_workers_is_read_as_people_type_it() {
        let read = |text| given_workers(text).unwrap();
        assert_eq!(["", " ", " 1", "3\r"].map(read), [None, None, Some(1), Some(3)]);
        for text in ["0", "-1", "abc", "500m"] {
            assert!(given_workers(text).unwrap_err().to_string().contains(WORKERS));
        }
    }
}
