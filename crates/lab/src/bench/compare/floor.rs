//! What a replicated write takes on this machine before any store has computed anything.

use std::io::{self, Read, Seek, Write};
use std::net::{Ipv4Addr, TcpListener, TcpStream};
use std::path::Path;
use std::time::{Duration, Instant};

use console::Failure;
use serde::Serialize;

use crate::bench::etcd::At;

/// About a put, on the wire and in a log.
const MESSAGE_BYTES: usize = 512;
const SAMPLES: usize = 1_000;
/// A slow disk gives fewer samples.
pub(super) const ENOUGH: Duration = Duration::from_millis(500);
const STALL: Duration = Duration::from_millis(40);
const CALM_ATTEMPTS: u32 = 10;

/// Medians.
#[derive(Debug, Default, Serialize)]
pub(super) struct Floor {
    pub(super) sync_us: f64,
    pub(super) round_trip_us: f64,
    /// A bare write. It takes longer than the sum of its parts: the members share disk and cores.
    pub(super) write_at_leader_us: f64,
    /// The same, forwarded by a follower.
    pub(super) write_at_follower_us: f64,
}

impl Floor {
    pub(super) fn note_write(&mut self, at: At, median_us: f64) {
        match at {
            At::Leader => self.write_at_leader_us = median_us,
            At::Follower | At::All => self.write_at_follower_us = median_us,
        }
    }
}

/// The sync and the round trip; the writes are still to be noted.
pub(super) async fn measure(directory: &Path) -> Result<Floor, Failure> {
    let (sync_us, round_trip_us) =
        probe(directory, |place| Ok((sync_us(place)?, round_trip_us()?))).await?;
    Ok(Floor { sync_us, round_trip_us, ..Floor::default() })
}

/// Waits until no sync has stalled for so long; false if that does not happen. A virtual machine
/// that returns the memory of killed processes to its host stalls its disk again and again.
pub(super) async fn calm_disk(directory: &Path, length: Duration) -> Result<bool, Failure> {
    let (begun, mut stalled) = (Instant::now(), Instant::now());
    while stalled.elapsed() < length && begun.elapsed() < length * CALM_ATTEMPTS {
        let sent = Instant::now();
        probe(directory, |place| {
            let mut file = tempfile::tempfile_in(place)?;
            file.write_all(&[1]).and_then(|()| file.sync_data())
        })
        .await?;
        if sent.elapsed() > STALL {
            stalled = Instant::now();
        }
        tokio::time::sleep(STALL / 4).await;
    }
    Ok(stalled.elapsed() >= length)
}

async fn probe<T: Send + 'static>(
    directory: &Path,
    work: fn(&Path) -> io::Result<T>,
) -> Result<T, Failure> {
    let place = directory.to_owned();
    let done = net::host::spawn_blocking(move || work(&place)).await;
    done.map_err(io::Error::other).and_then(|found| found).map_err(|error| {
        Failure::failed(format!("cannot time the disk of --data-dir and the loopback: {error}"))
    })
}

/// The cheapest kind: the blocks exist already, so no metadata has to be made durable.
fn sync_us(directory: &Path) -> io::Result<f64> {
    let mut file = tempfile::tempfile_in(directory)?;
    (0..SAMPLES).try_for_each(|_| file.write_all(&[0; MESSAGE_BYTES]))?;
    file.sync_all()?;
    file.rewind()?;
    median_us(&mut || {
        file.write_all(&[1; MESSAGE_BYTES])?;
        file.sync_data()
    })
}

fn round_trip_us() -> io::Result<f64> {
    let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0))?;
    let mut near = TcpStream::connect(listener.local_addr()?)?;
    let (mut far, _) = listener.accept()?;
    for end in [&near, &far] {
        end.set_nodelay(true)?;
        end.set_read_timeout(Some(Duration::from_secs(10)))?;
    }
    let mut message = [0; MESSAGE_BYTES];
    // It exits when the near end closes.
    std::thread::Builder::new().spawn(move || {
        while far.read_exact(&mut message).and_then(|()| far.write_all(&message)).is_ok() {}
    })?;
    median_us(&mut || near.write_all(&message).and_then(|()| near.read_exact(&mut message)))
}

fn median_us(work: &mut dyn FnMut() -> io::Result<()>) -> io::Result<f64> {
    let (mut times, until) = (Vec::new(), Instant::now() + ENOUGH);
    while times.is_empty() || (times.len() < SAMPLES && Instant::now() < until) {
        let begun = Instant::now();
        work()?;
        times.push(begun.elapsed().as_secs_f64() * 1e6);
    }
    times.sort_by(f64::total_cmp);
    Ok(times[times.len() / 2])
}
