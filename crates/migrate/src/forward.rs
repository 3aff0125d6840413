//! Whether something may stand between this command and a member of etcd. If that breaks, etcd
//! looks stopped while it serves its clients.

use std::fs;
use std::net::{IpAddr, SocketAddr};
use std::path::{Path, PathBuf};

use proto::etcdserverpb as pb;
use tokio::net::lookup_host;

use crate::source::Member;

const LISTENING: &str = "0A";

/// Why its address may be a forwarded port.
pub(crate) async fn suspect(member: &Member, listed: &[pb::Member]) -> Option<String> {
    let address = &member.address;
    let mut urls = listed.iter().filter(|it| it.id == member.id).flat_map(|it| &it.client_ur_ls);
    if !urls.any(|url| plain(url) == plain(address)) {
        return Some(format!("etcd does not advertise {address} (see `etcdctl member list`)"));
    }
    // An etcd in a container advertises such an address too, and means another machine by it.
    let is_local =
        |it: &SocketAddr| it.ip().to_canonical().is_loopback() || it.ip().is_unspecified();
    let local = Vec::from_iter(lookup_host(address).await.into_iter().flatten().filter(is_local));
    (!local.is_empty() && !etcd_listens(&local))
        .then(|| format!("{address} is a loopback address, and etcd is not seen to listen there"))
}

/// Without its scheme, to be compared.
pub(crate) fn plain(url: &str) -> String {
    url.rsplit("://").next().unwrap_or(url).replace("localhost", "127.0.0.1")
}

/// Whether one process has both these sockets and a database of etcd open. Only Linux tells, and
/// only to root and to the user of that process.
fn etcd_listens(addresses: &[SocketAddr]) -> bool {
    let tables = ["tcp", "tcp6"].map(|name| fs::read_to_string(format!("/proc/self/net/{name}")));
    let all = tables.iter().flatten().flat_map(|table| table.lines().filter_map(listener));
    let serves = |at: SocketAddr, asked: &SocketAddr| {
        let is_any = at.ip().is_unspecified() || asked.ip().is_unspecified();
        at.port() == asked.port() && (is_any || at.ip().to_canonical() == asked.ip().to_canonical())
    };
    let sockets = Vec::from_iter(all.filter(|(at, _)| addresses.iter().any(|it| serves(*at, it))));
    let holds = |process: PathBuf| {
        let open = Vec::from_iter(entries(&process.join("fd")).flat_map(fs::read_link));
        open.iter().any(|file| file.ends_with("member/snap/db"))
            && sockets.iter().all(|(_, socket)| open.contains(socket))
    };
    !sockets.is_empty() && entries(Path::new("/proc")).any(holds)
}

fn entries(folder: &Path) -> impl Iterator<Item = PathBuf> {
    fs::read_dir(folder).into_iter().flatten().flatten().map(|entry| entry.path())
}

/// Its address, and its name among the open files of a process.
fn listener(line: &str) -> Option<(SocketAddr, PathBuf)> {
    let fields = Vec::from_iter(line.split_whitespace());
    let [_, local, _, LISTENING, _, _, _, _, _, inode, ..] = fields[..] else { return None };
    let (host, port) = local.split_once(':')?;
    let word = |at: usize| u32::from_str_radix(host.get(at..at + 8)?, 16).ok();
    let bytes =
        Vec::from_iter([0, 8, 16, 24].into_iter().map_while(word).flat_map(u32::to_ne_bytes));
    let ip = match bytes[..] {
        [a, b, c, d] => IpAddr::from([a, b, c, d]),
        _ => IpAddr::from(<[u8; 16]>::try_from(bytes).ok()?),
    };
    Some(((ip, u16::from_str_radix(port, 16).ok()?).into(), format!("socket:[{inode}]").into()))
}
