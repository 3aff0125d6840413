//! What one member adds to the core: its doors, and the checks of `health`. `node.rs` starts them.

use std::net::SocketAddr;
use std::sync::Arc;

use coordinator::door::Door;
use coordinator::verdict::check::Check;
use etcd::EtcdDoor;
use milvus::{DoorConfig, MilvusDoor};
use milvus_guard::{Guard, Revoking};

use crate::Bound;
use crate::config::Config;
use crate::continuous::Continuous;
use crate::empty_member::EmptyMember;
use crate::standalone::Duties;
use crate::storage::Storage;

pub(crate) struct Parts {
    pub(crate) etcd: Arc<EtcdDoor>,
    milvus: Arc<MilvusDoor>,
    pub(crate) guard: Arc<Guard>,
    pub(crate) backup: Arc<Continuous>,
    pub(crate) empty: Option<Arc<EmptyMember>>,
}

impl Parts {
    pub(crate) fn new(
        config: &Config,
        bound: Bound,
        standalone: Option<&Duties>,
        budget: &memory::Budget,
    ) -> Self {
        let told =
            |at: SocketAddr| config.milvus.advertise.clone().unwrap_or_else(|| at.to_string());
        let milvus =
            DoorConfig { root: config.milvus.root.clone(), advertised: bound.milvus.map(told) };
        let guarding = milvus_guard::Config {
            has_etcd_port: bound.etcd.is_some(),
            requires_consent: config.milvus.require_consent,
            revoking: match (config.milvus.revoke_dead_processes, config.milvus.revoke_dead_nodes) {
                (true, _) => Revoking::Processes,
                (false, true) => Revoking::QueryNodes,
                (false, false) => Revoking::Nothing,
            },
        };
        let backup = Arc::new(Continuous::new(config, standalone.map(|it| it.restore.clone())));
        let storage = config.milvus.storage.clone();
        let storage = storage.map(|it| -> Arc<dyn milvus_guard::Storage> { Arc::new(Storage(it)) });
        let guard = Arc::new(Guard::new(guarding, backup.clone(), storage));
        // The volume of a standalone has looked for backups already.
        let looks_into = config.backup.to.clone().filter(|_| standalone.is_none());
        Self {
            etcd: Arc::new(EtcdDoor::new(bound.etcd.is_some(), Arc::clone(&guard), budget)),
            milvus: Arc::new(MilvusDoor::new(milvus)),
            guard,
            backup,
            empty: looks_into.map(|location| Arc::new(EmptyMember::new(location))),
        }
    }

    pub(crate) fn doors(&self) -> Vec<Arc<dyn Door>> {
        vec![
            self.etcd.clone(),
            self.milvus.clone(),
            self.guard.clone(),
            Arc::new(api::ApiDoor),
            self.backup.clone(),
        ]
    }

    pub(crate) fn checks(&self, standalone: Option<&Duties>) -> Vec<Arc<dyn Check>> {
        let mut checks: Vec<Arc<dyn Check>> =
            vec![self.etcd.clone(), self.milvus.clone(), self.guard.clone(), self.backup.clone()];
        checks.extend(self.empty.clone().map(|it| -> Arc<dyn Check> { it }));
        checks.extend(standalone.into_iter().flat_map(Duties::checks));
        checks
    }
}
