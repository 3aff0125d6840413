//! A group of one that needs no operator: it bootstraps itself or takes over an etcd's data, and
//! saves backups. Otherwise it is an ordinary member, so its group can grow.

mod accounts;
mod assessment;
mod backups;
mod etcd_files;
mod evidence;
mod nearby;
mod refusal;
mod seat;
mod survey;
mod take_over;
mod variables;
mod volume;

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use backup::Location;
use coordinator::Core;
use coordinator::door::Door;
use futures::{FutureExt, Stream};
use tokio::task::JoinSet;
use tokio_util::sync::CancellationToken;
use tracing::warn;

pub use self::assessment::{Assessment, Contents, Loss, dry_run};
use self::backups::Backups;
pub use self::evidence::quoted;
pub use self::nearby::Nearby;
pub use self::refusal::Refusal;
pub(crate) use self::seat::first_leader;
pub use self::take_over::TakeOver;
pub use self::variables::Variables;
use self::volume::Volume;
use crate::config::{AccessConfig, Config};
use crate::restore::Backup;
use crate::{Bound, Error};

/// Keys of the configuration with other defaults than under `serve`.
pub const DEFAULTS: &[(&str, &str)] =
    &[("member", "1"), ("etcd_listen", "127.0.0.1:2379"), ("milvus.require_consent", "true")];

/// What it has beside the configuration of a member.
#[derive(Debug, Clone)]
pub struct Options {
    pub backup_dir: PathBuf,
    pub backup_every: Duration,
    /// How many backups of this group stay.
    pub backup_keep: u16,
    pub take_over: TakeOver,
}

/// As [`crate::run`], with `data_dir` as the volume.
///
/// # Errors
/// Also with a [`Refusal`].
pub async fn run(
    config: &Config,
    options: &Options,
    reloads: impl Stream<Item = AccessConfig>,
    shutdown: impl Future<Output = ()>,
) -> Result<(), Error> {
    let volume = Arc::new(Volume::lock(config, options).await?);
    // Whoever sees this fail starts etcd again, so its files must not have been taken over yet.
    crate::node::check_ports(config)?;
    let (shared, (done, prepared)) = (Arc::clone(&volume), tokio::sync::oneshot::channel());
    // The runtime would wait for a thread of its own; a take-over may be cut short at any moment.
    let started = std::thread::Builder::new().spawn(move || done.send(shared.prepare()));
    started.map_err(Refusal::io(&config.data_dir))?;
    let mut shutdown = std::pin::pin!(shutdown);
    let prepared = tokio::select! {
        prepared = prepared => prepared.map_err(std::io::Error::other),
        () = &mut shutdown => return Ok(()),
    };
    let may_bootstrap = prepared.map_err(Refusal::io(&config.data_dir))??;
    let _locked = volume.etcd.lock_again()?;
    let backups = Arc::new(Backups::new(options.clone(), volume.own.clone()));
    let rolled_back = CancellationToken::new();
    let (nearby, variables) = (volume.nearby.clone(), options.take_over.variables.clone());
    let duties =
        Duties { backups, nearby, variables, may_bootstrap, rolled_back: rolled_back.clone() };
    let mut config = Config { data_dir: volume.own.clone(), ..config.clone() };
    if !config.backup.is_off {
        config.backup.to.get_or_insert(Location::Directory(options.backup_dir.clone()));
    }
    let stop = rolled_back.run_until_cancelled(shutdown).map(drop);
    crate::run_with(&config, Some(duties), reloads, stop).await?;
    match config.backup.to.filter(|_| rolled_back.is_cancelled()) {
        Some(location) => {
            let restore = evidence::restore_flag(location);
            Err(Refusal::RolledBack { own: config.data_dir, restore }.into())
        }
        None => Ok(()),
    }
}

/// A locked volume into which a backup may be restored.
pub struct Restore(Volume);

impl Restore {
    /// # Errors
    /// When the volume has a group or is in use, or the group of `backup` still runs elsewhere.
    pub async fn prepare(
        config: &Config,
        options: &Options,
        backup: &Path,
    ) -> Result<Self, Refusal> {
        let volume = Volume::lock(config, options).await?;
        volume.check_restore(backup).map(|()| Self(volume))
    }

    /// Returns the id of the new group.
    ///
    /// # Errors
    /// When the volume cannot be written; it then has no group.
    pub fn finish(self, backup: Backup, generation: u16) -> Result<String, Refusal> {
        let seed = backup.into_seed(generation).map_err(Refusal::io(&self.0.own))?;
        self.0.found(seed, &self.0.etcd.witness())
    }
}

/// What it does while it runs.
#[derive(Debug)]
pub(crate) struct Duties {
    backups: Arc<Backups>,
    nearby: Option<Nearby>,
    variables: Variables,
    may_bootstrap: bool,
    /// For a continuous backup that answers only after the start, and shows the volume to be old.
    pub(crate) rolled_back: CancellationToken,
}

impl Duties {
    pub(crate) fn doors(&self) -> Vec<Arc<dyn Door>> {
        let mut doors: Vec<Arc<dyn Door>> = vec![self.backups.clone()];
        if let Some(nearby) = self.nearby.clone() {
            doors.push(Arc::new(nearby));
        }
        doors
    }

    pub(crate) fn start(
        self,
        config: &Config,
        at: Bound,
        core: Arc<Core>,
        tasks: &mut JoinSet<()>,
    ) {
        let (me, stop) = (seat::advertised(config, at.peer, at.client), core.stop.clone());
        let both = async move {
            let seated = seat::take(&core, me, self.may_bootstrap).map(|()| self.warn(&core));
            tokio::join!(seated, self.backups.run(&core));
        };
        tasks.spawn(stop.run_until_cancelled_owned(both).map(drop).boxed());
    }

    /// Of what the operator may believe to be in use.
    fn warn(&self, core: &Core) {
        let state = &core.views.now().state;
        self.variables.unmet(state).iter().for_each(|text| warn!("{text}"));
        if let Some((text, remedy)) = self.nearby.as_ref().and_then(|it| it.finding(state)) {
            warn!("{text}: {remedy}");
        }
    }
}
