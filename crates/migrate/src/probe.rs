//! Whether a member of the frozen etcd still runs.

use std::error::Error;
use std::io::ErrorKind;

use console::Failure;
use futures::FutureExt;
use futures::future::join_all;
use proto::etcdserverpb as pb;
use tokio::net::TcpStream;
use tokio::time::{Instant, timeout};
use tonic::Streaming;

use crate::changes::watch;
use crate::conflict;
use crate::forward::plain;
use crate::pages::EDGE;
use crate::source::{CONNECT_WAIT, Member, PING, Source, limited};
use crate::target::{KeySpace, is_group};

pub(crate) struct Probe<'a> {
    source: &'a Source,
    member: &'a Member,
    /// After SIGTERM etcd refuses new calls at once, but keeps watches for seconds. A Milvus that
    /// writes to the group while it watches there loses the channels of new collections.
    idle: Option<Streaming<pb::WatchResponse>>,
    /// The other end has closed that watch, which a cut network does not.
    has_hung_up: bool,
    /// When its machine last answered.
    heard_at: Instant,
}

/// What becomes of a new connection.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Port {
    Refuses,
    Unreachable,
    /// As a forward does that cannot reach its server, for whatever reason.
    Closes,
    Holds,
}

impl<'a> Probe<'a> {
    pub(crate) async fn open(source: &'a Source, member: &'a Member) -> Self {
        let asked = pb::WatchCreateRequest { key: EDGE, ..Default::default() };
        let opened = limited(source.patience, watch(member.channel.clone(), asked, source)).await;
        let idle = opened.ok().map(|(_, idle)| idle);
        Self { source, member, idle, has_hung_up: false, heard_at: Instant::now() }
    }

    /// Its address, unless it is gone. Fails if it has gone beyond the compared revision.
    /// `was_stopped`: --stop-command has succeeded, which settles what the network leaves open.
    pub(crate) async fn running(
        &mut self,
        revision: i64,
        was_stopped: bool,
    ) -> Result<Option<&'a str>, Failure> {
        let (source, member) = (self.source, self.member);
        let answer = timeout(CONNECT_WAIT, source.status(&member.channel)).await;
        let heard = self.idle.as_mut().and_then(|idle| idle.message().now_or_never());
        if let Some(Ok(None) | Err(_)) = heard {
            // We drop a silent connection ourselves after twice this time, with the same error.
            (self.idle, self.has_hung_up) = (None, self.heard_at.elapsed() < PING * 3 / 2);
        }
        let may_be_cut_off = !self.has_hung_up && !was_stopped;
        let runs = match answer {
            Ok(Ok(status)) => {
                let header = status.header.unwrap_or_default();
                let is_etcd = header.cluster_id == source.cluster_id;
                if is_etcd && header.revision > revision {
                    return Err(conflict(
                        "etcd took a write after the freeze: was its alarm cleared?",
                    ));
                }
                if is_etcd {
                    self.heard_at = Instant::now();
                }
                is_etcd || may_be_cut_off
            }
            // An error without a cause of its own is one that a server sent.
            Ok(Err(status)) if status.source().is_none() => true,
            _ => match knock(&member.address).await {
                Port::Refuses => {
                    self.heard_at = Instant::now();
                    false
                }
                Port::Unreachable => may_be_cut_off,
                Port::Closes => !was_stopped,
                // It hangs and may wake up, or it no longer accepts our certificate.
                Port::Holds => true,
            },
        };
        Ok((runs || self.idle.is_some()).then_some(&member.address))
    }
}

/// The members that --from has not reached, and that are found alive where they advertise.
pub(crate) async fn others(source: &Source, listed: &[pb::Member]) -> Vec<Member> {
    let look = async |(id, url): (u64, &String)| {
        let member = Member { id, ..source.member(url).ok()? };
        let is_named = source.named.iter().any(|it| plain(&it.address) == plain(url));
        let lives = match limited(CONNECT_WAIT, source.status(&member.channel)).await {
            Ok(status) => status.header?.cluster_id == source.cluster_id,
            Err(_) => is_named && knock(&member.address).await == Port::Holds,
        };
        lives.then_some(member)
    };
    let missed = listed.iter().filter(|it| source.members.iter().all(|other| other.id != it.id));
    let urls = missed.flat_map(|it| it.client_ur_ls.iter().map(|url| (it.id, url)));
    join_all(urls.map(look)).await.into_iter().flatten().collect()
}

/// Fails while an address of --from takes connections, unless the group answers there.
pub(crate) async fn check_stopped(source: &Source, group: &KeySpace) -> Result<(), Failure> {
    for member in &source.named {
        if matches!(knock(&member.address).await, Port::Refuses | Port::Unreachable) {
            continue;
        }
        let cause = match source.cluster_at(member).await {
            Ok(cluster) if is_group(group, cluster) => continue,
            Ok(cluster) if cluster == group.source => {
                return Err(conflict("the etcd still answers: repeat without --etcd-is-stopped"));
            }
            Ok(_) => String::from("another cluster answers there"),
            Err(failure @ Failure::Because(console::Code::Denied, _)) => return Err(failure),
            Err(failure) => failure.reason().unwrap_or_default().to_owned(),
        };
        return Err(conflict(format!(
            "{} takes connections, so the etcd may still run ({cause}). Stop what listens there, \
             or give --from the members' own addresses",
            member.address
        )));
    }
    Ok(())
}

async fn knock(address: &str) -> Port {
    match timeout(CONNECT_WAIT, TcpStream::connect(address)).await {
        Ok(Ok(socket)) => match timeout(CONNECT_WAIT, socket.peek(&mut [0])).await {
            Ok(Ok(0) | Err(_)) => Port::Closes,
            Ok(Ok(_)) | Err(_) => Port::Holds,
        },
        Ok(Err(error)) if error.kind() == ErrorKind::ConnectionRefused => Port::Refuses,
        Ok(Err(_)) | Err(_) => Port::Unreachable,
    }
}
