//! Where the other members last said that they serve their clients. The file is only a cache for
//! the time that they are down: a line that cannot be read is left out.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use parking_lot::Mutex;
use proto::raft::v1::ProbeResponse;

use crate::log::data_dir::set_file;
use crate::member::Member;

const FILE: &str = "addresses";

/// Addresses by the name of their service.
type Services = BTreeMap<String, String>;

pub(crate) struct Addresses {
    /// With the peer address: a member that was replaced keeps its number, but not its machine.
    known: Mutex<BTreeMap<u64, (String, Services)>>,
    /// Locked while the file is written.
    dir: Mutex<PathBuf>,
}

impl Addresses {
    pub(crate) fn read(dir: &Path) -> Arc<Self> {
        let mut known = BTreeMap::new();
        for line in std::fs::read_to_string(dir.join(FILE)).unwrap_or_default().lines() {
            if let [member, peer, name, address] = line.split(' ').collect::<Vec<_>>()[..]
                && let Ok(member) = member.parse()
            {
                let (_, services) = known.entry(member).or_insert((peer.into(), Services::new()));
                services.insert(name.into(), address.into());
            }
        }
        Arc::new(Self { known: Mutex::new(known), dir: Mutex::new(dir.to_owned()) })
    }

    pub(crate) fn of(&self, member: &Member) -> Option<Services> {
        let (peer, services) = self.known.lock().get(&member.member)?.clone();
        (peer == member.peer_address).then_some(services)
    }

    pub(crate) fn note(self: &Arc<Self>, member: &Member, told: &ProbeResponse) {
        let services = told.services.iter().map(|it| (it.name.clone(), it.address.clone()));
        let services: Services = services.collect();
        let is_news = self.of(member).unwrap_or_default() != services;
        self.known.lock().insert(member.member, (member.peer_address.clone(), services));
        if is_news {
            // Not waited for: probes go on while a disk hangs.
            let addresses = Arc::clone(self);
            drop(net::host::spawn_blocking(move || addresses.write()));
        }
    }

    fn write(&self) {
        let (dir, mut text) = (self.dir.lock(), String::new());
        for (member, (peer, services)) in &*self.known.lock() {
            text.extend(services.iter().map(|(name, at)| format!("{member} {peer} {name} {at}\n")));
        }
        if let Err(error) = set_file(&dir, FILE, Some(text.as_bytes())) {
            tracing::warn!(%error, "cannot store the addresses of the other members");
        }
    }
}
