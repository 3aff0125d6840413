//! `milvus.revoke_dead_processes`: gathers the signs of every role, process by process.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::time::Duration;

use coordinator::leases::attendance::Census;
use state::keys::Keys;
use state::keys::diary::{Happening, Topic};
use state::keys::record::{LeaseId, LeaseRef};
use tokio::time::Instant;

use super::signs::{Signs, is_dead};
use super::tether::Tether;
use super::{Registered, Sessions};

/// Each takes a file descriptor. Further sessions only have their leases.
const TETHERS_MAX: usize = 512;
/// A hang-up is dated only as exactly as the members answer.
const DATING_MS: u64 = 250;

#[derive(Default)]
pub(super) struct Processes {
    tethers: BTreeMap<(LeaseRef, String), Tether>,
    /// By address. A new leader needs none of this: it counts only connections that it has held.
    shared_at: BTreeMap<String, Instant>,
}

impl Processes {
    pub(super) fn follow(&mut self, sessions: &Sessions) {
        let announces =
            |lease: &_, at: &str| sessions.get(lease).is_some_and(|it| it.address() == at);
        self.tethers.retain(|(lease, address), _| announces(lease, address));
        for (lease, role) in sessions.iter().filter(|(_, it)| !it.address().is_empty()) {
            if self.tethers.len() < TETHERS_MAX {
                let tether = self.tethers.entry((*lease, role.address().into()));
                tether.or_insert_with(|| Tether::begin(role.address().into()));
            }
        }
    }

    /// The leases of each dead process. `keys` has the hang-ups of this census.
    pub(super) fn dead(
        &mut self,
        keys: &Keys,
        sessions: &Sessions,
        census: &Census,
    ) -> Vec<Vec<LeaseRef>> {
        let (mut by_address, mut by_process) = (BTreeMap::new(), BTreeMap::new());
        for role in sessions.values() {
            by_address.entry(role.address()).or_insert_with(Vec::new).push(role);
            by_process.entry(role.process()).or_insert_with(Vec::new).push(role);
        }
        self.note_shared(keys, &mut by_address);
        let has_hung_up = |it: &&&Registered| census.hung_up.contains_key(&it.lease.lease);
        let dead = by_process.into_values().filter_map(|roles| {
            roles.iter().find(has_hung_up)?;
            let signs = roles.iter().map(|it| self.signs(it, &by_address[it.address()], census));
            let leases = roles.iter().filter(has_hung_up).map(|it| it.lease);
            is_dead(&Vec::from_iter(signs)).then(|| leases.collect())
        });
        dead.collect()
    }

    /// Unless one process had hung up when the next came, two hosts may have the same address, and
    /// what happens there says nothing about either.
    fn note_shared(&mut self, keys: &Keys, by_address: &mut BTreeMap<&str, Vec<&Registered>>) {
        self.shared_at.retain(|address, _| by_address.contains_key(address.as_str()));
        let mut starts = None;
        for (address, roles) in by_address {
            roles.sort_by_key(|it| it.created);
            let pairs = roles.iter().zip(&roles[1..]);
            for (older, newer) in pairs.filter(|(one, next)| one.process() != next.process()) {
                let start_ms =
                    starts.get_or_insert_with(|| starts_ms(keys)).get(&newer.lease.lease);
                let times = keys.disconnected_at(older.lease.lease).zip(start_ms);
                if times.is_none_or(|(end, start_ms)| end.0.saturating_sub(*start_ms) > DATING_MS) {
                    self.shared_at.insert((*address).into(), Instant::now());
                }
            }
        }
    }

    fn signs(&self, role: &Registered, at_address: &[&Registered], census: &Census) -> Signs {
        let (lease, address) = (role.lease.lease, role.address());
        let tether = self.tethers.get(&(role.lease, address.into()));
        let own = address.parse().ok().map(|it: SocketAddr| it.ip().to_canonical());
        let ago = census.hung_up.get(&lease).copied().map(Duration::from_millis);
        let succeeds = |next: &&&Registered| {
            (&next.root, &next.role, &next.session.host)
                == (&role.root, &role.role, &role.session.host)
                && !next.session.host.is_empty()
                && next.process() != role.process()
                && next.created > role.created
        };
        let successor = tether.and_then(|_| at_address.iter().rfind(succeeds));
        let is_direct =
            |it: &Registered| own.is_some_and(|own| census.came_from(it.lease.lease, own));
        Signs {
            is_connected: census.connected.contains(&lease),
            hung_up_at: ago.and_then(|ago| census.at.checked_sub(ago)),
            was_direct: is_direct(role) && successor.is_some_and(|it| is_direct(it)),
            port: tether.map(Tether::port).unwrap_or_default(),
            has_successor: successor.is_some(),
            shared_at: self.shared_at.get(address).copied(),
        }
    }
}

fn starts_ms(keys: &Keys) -> BTreeMap<LeaseId, u64> {
    let starts = keys.notes(Topic::Processes).rev().filter_map(|note| {
        let Happening::Started { lease, .. } = note.what else { return None };
        Some((lease, note.at.0))
    });
    starts.collect()
}
