//! The bare write: three processes that do only the sends and syncs of a replicated put. It shows
//! what this machine allows a lone client. Started and driven here, for the comparison with etcd.

pub(super) mod member;
mod protocol;

use std::ffi::OsString;
use std::io;
use std::net::Ipv4Addr;
use std::path::Path;

use console::{Code, Failure};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio::time::{Instant, timeout, timeout_at};

use super::PATIENCE;
use super::closed_loop::{self, Client, Shape};
use super::etcd::At;
use super::report::Measured;
use crate::group::{Home, Process, wait};

/// The processes, of which the first leads. They use no CPU between turns, and end with this.
pub(super) struct Bare {
    processes: Vec<Process>,
    record: Vec<u8>,
    /// Last, so that it is dropped after the processes.
    home: Home,
}

impl Bare {
    /// They always run this binary: the one of `--program` may be too old to know the bare write.
    pub(super) async fn start(directory: &Path, value_bytes: u32) -> Result<Self, Failure> {
        let home = Home::take(directory, false, &[None; 3])?;
        let ports = home.ports().iter().map(u16::to_string).collect::<Vec<_>>().join(" ");
        let mut record = vec![0; protocol::record_bytes(value_bytes)];
        blake3::Hasher::new().finalize_xof().fill(&mut record);
        let mut bare = Self { processes: Vec::new(), record, home };
        for number in 1..=3 {
            let line = format!(
                "bench --spawn --bare-member {number} --bare-ports {ports} \
                 --value-bytes {value_bytes} --data-dir"
            );
            let mut arguments: Vec<OsString> = line.split(' ').map(OsString::from).collect();
            arguments.push(bare.home.directory().into());
            let process = Process::new(&format!("bare-{number}"), &mut bare.home, arguments)?;
            bare.processes.push(process);
        }
        bare.processes.iter_mut().try_for_each(Process::start)?;
        bare.confirm().await?;
        Ok(bare)
    }

    /// One turn of one client, in the same loop that drives the stores.
    pub(super) async fn measure(&mut self, at: At, shape: Shape) -> Result<Measured, Failure> {
        let shape = Shape { clients: 1, connections: 1, ..shape };
        let port = self.home.ports()[usize::from(at != At::Leader)];
        let turn = async {
            let stream = connect(port, protocol::WRITES).await.map_err(broken)?;
            let mut writer = Writer { stream, record: self.record.clone() };
            // The members connect to each other for the first write, which is therefore not timed.
            writer.request(0).await?;
            closed_loop::metered("bare", shape, vec![writer], || ()).await
        };
        let measured = timeout(shape.warm_up + shape.duration + PATIENCE, turn).await;
        // A member that has exited or hangs voids what was measured, or explains its failure.
        self.confirm().await?;
        Ok(measured.map_err(|late| broken(late.into()))??.0)
    }

    /// Waits until all three answer. The error of an exit names a log, so the directory is kept.
    async fn confirm(&mut self) -> Result<(), Failure> {
        let until = Instant::now() + PATIENCE;
        for (process, port) in self.processes.iter_mut().zip(self.home.ports().to_vec()) {
            while !matches!(timeout_at(until, ping(port)).await, Ok(Ok(_))) {
                process.check().inspect_err(|_| self.home.keep())?;
                wait(until, &format!("{} to answer", process.name())).await?;
            }
        }
        Ok(())
    }
}

struct Writer {
    stream: TcpStream,
    record: Vec<u8>,
}

impl Client for Writer {
    async fn request(&mut self, _count: u64) -> Result<(), Failure> {
        self.stream.write_all(&self.record).await.map_err(broken)?;
        self.stream.read_u64().await.map(drop).map_err(broken)
    }
}

async fn ping(port: u16) -> io::Result<u8> {
    connect(port, protocol::PING).await?.read_u8().await
}

async fn connect(port: u16, purpose: u8) -> io::Result<TcpStream> {
    let mut stream = TcpStream::connect((Ipv4Addr::LOCALHOST, port)).await?;
    stream.set_nodelay(true)?;
    stream.write_u8(purpose).await?;
    Ok(stream)
}

fn broken(error: io::Error) -> Failure {
    Failure::new(Code::Unavailable, format!("a bare write got no answer: {error}"))
}
