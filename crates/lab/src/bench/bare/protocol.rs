//! What the members of the bare write send: records of a fixed size one way, and counts of durable
//! records back. The thread that reads a message also acts on it, without waking another one.

use std::io::{self, BufReader, Read, Write};
use std::net::{Ipv4Addr, Shutdown, TcpListener, TcpStream};
use std::sync::{Arc, Mutex, PoisonError};
use std::thread::Builder;

// The first byte of a connection says what it is for.
pub(super) const PING: u8 = 1;
pub(super) const WRITES: u8 = 2;
const APPENDS: u8 = 3;

/// About what a key and the framing add to a value.
const OVERHEAD_BYTES: usize = 64;

/// Returns when these records are durable.
type Persist = Box<dyn Fn(&[u8]) -> io::Result<()> + Send + Sync>;

pub(super) struct Member {
    pub(super) is_leader: bool,
    /// On loopback, the leader's first.
    pub(super) ports: [u16; 3],
    pub(super) record_bytes: usize,
    pub(super) persist: Persist,
}

pub(super) fn record_bytes(value_bytes: u32) -> usize {
    OVERHEAD_BYTES + usize::try_from(value_bytes).unwrap_or(0)
}

impl Member {
    /// Returns only if it can take no more connections. An error on one of them closes that one.
    pub(super) fn serve(self, listener: &TcpListener) -> io::Result<()> {
        let member = Arc::new(self);
        loop {
            let (member, (stream, _)) = (Arc::clone(&member), listener.accept()?);
            Builder::new().spawn(move || member.answer(&stream))?;
        }
    }

    fn answer(&self, mut stream: &TcpStream) -> io::Result<()> {
        stream.set_nodelay(true)?;
        match receive(stream)? {
            [PING] => stream.write_all(&[PING]),
            [WRITES] if self.is_leader => self.lead(stream),
            [WRITES] => self.forward(stream),
            [APPENDS] => self.follow(stream),
            _ => Err(io::ErrorKind::InvalidData.into()),
        }
    }

    fn lead(&self, client: &TcpStream) -> io::Result<()> {
        let followers = [connect(self.ports[1], APPENDS)?, connect(self.ports[2], APPENDS)?];
        let quorum = &Quorum { client, synced: Mutex::default() };
        std::thread::scope(|scope| {
            let listening = (1..).zip(&followers).try_for_each(|(member, follower)| {
                let listen = move || quorum.listen(member, follower);
                Builder::new().spawn_scoped(scope, listen).map(drop)
            });
            let ended = listening.and_then(|()| self.replicate(&followers, quorum));
            // This ends the threads that the scope waits for.
            for follower in &followers {
                let _closed_already = follower.shutdown(Shutdown::Both);
            }
            ended
        })
    }

    fn replicate(&self, followers: &[TcpStream], quorum: &Quorum<'_>) -> io::Result<()> {
        let (mut client, mut record) = (quorum.client, vec![0; self.record_bytes]);
        (1..).try_for_each(|count| {
            client.read_exact(&mut record)?;
            // Sent first, so that all three sync at the same time.
            followers.iter().try_for_each(|mut follower| follower.write_all(&record))?;
            (self.persist)(&record)?;
            quorum.note(0, count)
        })
    }

    fn follow(&self, mut leader: &TcpStream) -> io::Result<()> {
        let (mut incoming, mut records, mut count) = (BufReader::new(leader), Vec::new(), 0_u64);
        loop {
            let start = records.len();
            records.resize(start + self.record_bytes, 0);
            incoming.read_exact(&mut records[start..])?;
            count += 1;
            // As in the stores, a follower that has fallen behind catches up with one sync.
            if incoming.buffer().len() < self.record_bytes {
                (self.persist)(&records)?;
                leader.write_all(&count.to_be_bytes())?;
                records.clear();
            }
        }
    }

    fn forward(&self, mut client: &TcpStream) -> io::Result<()> {
        let mut leader = connect(self.ports[0], WRITES)?;
        let mut record = vec![0; self.record_bytes];
        loop {
            client.read_exact(&mut record)?;
            leader.write_all(&record)?;
            client.write_all(&receive::<8>(&leader)?)?;
        }
    }
}

/// Answers a client once any two members have synced its record.
struct Quorum<'a> {
    client: &'a TcpStream,
    /// How many of this client's records each member has synced.
    synced: Mutex<[u64; 3]>,
}

impl Quorum<'_> {
    fn listen(&self, member: usize, follower: &TcpStream) -> io::Result<()> {
        while let Ok(count) = receive(follower) {
            self.note(member, u64::from_be_bytes(count))?;
        }
        // The figures would be those of two members.
        self.client.shutdown(Shutdown::Both)
    }

    fn note(&self, member: usize, count: u64) -> io::Result<()> {
        let committed = |mut counts: [u64; 3]| {
            counts.sort_unstable();
            counts[1]
        };
        let mut synced = self.synced.lock().unwrap_or_else(PoisonError::into_inner);
        let before = committed(*synced);
        synced[member] = count;
        let (mut client, now) = (self.client, committed(*synced));
        drop(synced);
        if now > before { client.write_all(&now.to_be_bytes()) } else { Ok(()) }
    }
}

fn connect(port: u16, purpose: u8) -> io::Result<TcpStream> {
    let mut stream = TcpStream::connect((Ipv4Addr::LOCALHOST, port))?;
    stream.set_nodelay(true)?;
    stream.write_all(&[purpose])?;
    Ok(stream)
}

fn receive<const BYTES: usize>(mut stream: &TcpStream) -> io::Result<[u8; BYTES]> {
    let mut message = [0; BYTES];
    stream.read_exact(&mut message).map(|()| message)
}

#[cfg(test)]
mod tests {
    use std::sync::mpsc::{Receiver, SyncSender, sync_channel};
    use std::time::Duration;

    use super::*;

    const PATIENCE: Duration = Duration::from_secs(30);
    const SILENCE: Duration = Duration::from_millis(30);

    /// Shows each sync as it begins, and lets the test decide when it ends.
    struct Disk(Receiver<(Vec<u8>, SyncSender<()>)>);

    impl Disk {
        /// Calling the result completes the sync; dropping it makes the sync fail.
        fn begins(&self, expected: &[u8]) -> impl Fn() + use<> {
            let (records, done) = self.0.recv_timeout(PATIENCE).unwrap();
            assert_eq!(records, expected);
            move || done.send(()).unwrap()
        }
    }

    fn group() -> ([u16; 3], [Disk; 3]) {
        let listeners = [0; 3].map(|any| TcpListener::bind((Ipv4Addr::LOCALHOST, any)).unwrap());
        let port = |listener: &TcpListener| listener.local_addr().unwrap().port();
        let ports = listeners.each_ref().map(port);
        let start = |listener| {
            let (begun, syncs) = sync_channel(1);
            let persist = Box::new(move |records: &[u8]| {
                let (done, wait) = sync_channel(1);
                begun.send((records.to_vec(), done)).map_err(io::Error::other)?;
                wait.recv().map_err(io::Error::other)
            });
            let is_leader = port(&listener) == ports[0];
            let member = Member { is_leader, ports, record_bytes: 3, persist };
            std::thread::spawn(move || member.serve(&listener));
            Disk(syncs)
        };
        (ports, listeners.map(start))
    }

    fn answer(stream: &TcpStream, within: Duration) -> Result<u64, io::ErrorKind> {
        stream.set_read_timeout(Some(within)).unwrap();
        receive(stream).map(u64::from_be_bytes).map_err(|error| error.kind())
    }

    #[test]
    fn a_write_is_answered_when_any_two_have_synced_it_and_no_sooner() {
        for asked in [0, 1] {
            let (ports, disks) = group();
            let mut client = connect(ports[asked], WRITES).unwrap();
            for (count, [first, second, last]) in (1..).zip([[0, 1, 2], [1, 2, 0], [2, 0, 1]]) {
                client.write_all(&[count; 3]).unwrap();
                let complete = disks.each_ref().map(|disk| disk.begins(&[count; 3]));
                complete[first]();
                assert_eq!(answer(&client, SILENCE), Err(io::ErrorKind::WouldBlock), "{first}");
                complete[second]();
                assert_eq!(answer(&client, PATIENCE), Ok(count.into()));
                // This must neither answer again nor count for the next write.
                complete[last]();
            }
        }
    }

    #[test]
    fn a_failed_sync_ends_the_turn() {
        for failing in 0..3 {
            let (ports, disks) = group();
            let mut client = connect(ports[1], WRITES).unwrap();
            client.write_all(b"one").unwrap();
            let mut syncs = Vec::from(disks.each_ref().map(|disk| disk.begins(b"one")));
            drop(syncs.remove(failing));
            assert_eq!(answer(&client, PATIENCE), Err(io::ErrorKind::UnexpectedEof));
        }
    }

    #[test]
    fn a_follower_syncs_all_whole_records_that_have_arrived_at_once() {
        let (ports, disks) = group();
        let mut leader = connect(ports[1], APPENDS).unwrap();
        leader.write_all(b"onetwos").unwrap();
        disks[1].begins(b"onetwo")();
        assert_eq!(answer(&leader, PATIENCE), Ok(2));
        leader.write_all(b"ix").unwrap();
        disks[1].begins(b"six")();
        assert_eq!(answer(&leader, PATIENCE), Ok(3));
    }
}
