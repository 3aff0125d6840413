//! The guard of a running member. The etcd door shows it every write and read before it serves
//! them; it applies the [rule](crate::rule), keeps the records that the rule reads, and tells
//! `health`.

mod admission;
mod coordinators;
mod files;
mod findings;
mod readers;
mod reserve;
mod upkeep;

use std::fmt::Debug;
use std::sync::Arc;

use coordinator::Core;
use coordinator::door::Door;
use coordinator::forward::{self, Forwarded, Reply};
use coordinator::leader::LeaderTerm;
use coordinator::view::View;
use futures::future::BoxFuture;
use parking_lot::Mutex;
use proto::etcdserverpb::TxnRequest;
use proto::members::answered::Answer;
use proto::members::asked::Call;
use remedy::Remedy;
use state::keys::Keys;
use state::octets::Octets;
use tokio::time::Instant;
use tonic::Status;
use tracing::warn;

pub use self::files::{Look, Storage};
pub use self::readers::settings_of;
pub use self::reserve::fit_reserve;
use crate::advice::Restore;
use crate::missed::Ahead;
use crate::monitor::{self, Revoking};

/// The author of the guard's own writes.
const ACTOR: &str = "milvus-guard";

/// What a member has set.
#[derive(Debug, Clone, Copy)]
pub struct Config {
    pub has_etcd_port: bool,
    /// False: the operator's consent to every new Milvus.
    pub requires_consent: bool,
    pub revoking: Revoking,
}

/// What a member can say of the continuous backup.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Sight {
    /// It has no `backup.to`.
    NoBackup,
    Unseen,
    /// The timelines that have writes which the group lacks.
    Seen(Vec<Ahead>),
}

/// The backups of this group, as the guard needs them.
#[tonic::async_trait]
pub trait Backups: Debug + Send + Sync {
    /// What this member has seen itself. None: another member uploads.
    fn own_sight(&self) -> Option<Sight>;

    /// The same, or else what the leader has seen. Of that, only the names are known.
    async fn sight(&self, core: &Core) -> Sight;

    /// How to restore a file in place of this group.
    fn restore(&self, core: &Core) -> Restore;

    /// How to restore this timeline, in words that follow "stop Milvus;".
    fn restore_timeline(&self, core: &Core, timeline: &str) -> Remedy;
}

/// The door through which Milvus' calls come.
#[tonic::async_trait]
pub trait Port: Sync {
    fn core(&self) -> &Core;

    /// A view that has all that was acknowledged before this call.
    async fn fresh(&self) -> Result<View, Status>;
}

/// See the head of the file. Every member has one, with or without an etcd port.
#[derive(Debug)]
pub struct Guard {
    config: Config,
    backups: Arc<dyn Backups>,
    /// None: this member has no `milvus.storage`.
    files: Option<files::Files>,
    /// The last that was seen. A new leader has to look again, but the disks of a running member
    /// have not become older.
    seen: Mutex<Option<Vec<Ahead>>>,
    /// Since when starts at this member have waited for the backup.
    waiting_since: Mutex<Option<Instant>>,
    /// The last meta root that was refused here for having no keys.
    refused: Mutex<Option<Octets>>,
    readers: readers::Readers,
    connections: readers::Connections,
}

impl Guard {
    #[must_use]
    pub fn new(
        config: Config,
        backups: Arc<dyn Backups>,
        storage: Option<Arc<dyn Storage>>,
    ) -> Self {
        let files = storage.map(files::Files::new);
        let (seen, waiting_since, refused, readers, connections) = Default::default();
        Self { config, backups, files, seen, waiting_since, refused, readers, connections }
    }

    fn needs_consent(&self, keys: &Keys) -> bool {
        self.config.requires_consent || keys.expects_milvus()
    }
}

#[tonic::async_trait]
impl Door for Guard {
    async fn answer(&self, forwarded: &Forwarded<'_>, call: &Call) -> Option<Reply> {
        Some(Ok(match call {
            Call::ConfigRead(asked) => (0, Answer::ConfigRead(self.readers.answer(asked))),
            Call::FilesCompared(root) => {
                let views = &forwarded.core.views;
                let is_compared = self.has_compared_files(&views.now().state, root);
                // The member must have what was recorded before it relies on that.
                (views.now().index, Answer::FilesCompared(is_compared))
            }
            _ => return None,
        }))
    }

    fn milvus_storage(&self) -> Option<String> {
        self.files.as_ref().map(|it| it.storage.location())
    }

    async fn objection_to_new_milvus(&self, core: &Core) -> Option<String> {
        let storage = &self.files.as_ref()?.storage;
        let location = storage.location();
        match storage.files_without_keys(core).await {
            Ok(0) => None,
            Ok(1) => Some(format!("{location} has 1 file of a Milvus")),
            Ok(count) => Some(format!("{location} has {count} files of a Milvus")),
            Err(why) => {
                Some(format!("{location} may have files of a Milvus, and cannot be read ({why})"))
            }
        }
    }

    fn duty(&self, core: &Arc<Core>, term: &Arc<LeaderTerm>) -> Option<BoxFuture<'static, ()>> {
        Some(Box::pin(monitor::keep(Arc::clone(core), Arc::clone(term), self.config.revoking)))
    }
}

/// As the member itself: Milvus' user may have no right to these keys.
async fn ask(core: &Core, call: Call) -> Result<Answer, Status> {
    forward::ask(core, ACTOR.into(), call, forward::USUAL).await.map_err(|error| match error {
        forward::Error::Unanswered(error) => Status::unavailable(error.to_string()),
        forward::Error::Refused(status) => status,
    })
}

async fn write(core: &Core, request: TxnRequest) -> Result<(), Status> {
    ask(core, Call::Transaction(request)).await.map(drop)
}

/// Also in the member's own log, for an operator who never sees that of Milvus.
fn refusal(core: &Core, text: Remedy) -> Status {
    let text = match &core.pod {
        Some(pod) => pod.run_here(text),
        None => text,
    };
    warn!("{text}");
    Status::failed_precondition(text.to_string())
}
