//! A group of one that needs no operator: it bootstraps itself or takes over an etcd's data, and
//! saves backups. Otherwise it is an ordinary member, so its group can grow.

mod backups;
mod membership;
mod nearby;

use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use backup::Location;
use coordinator::Core;
use coordinator::verdict::check::Check;
use futures::{FutureExt, Stream};
use milvus_guard::advice::Restore;
use restore::destination::volume::{Access, Setup, Volume};
use restore::source::etcd::Variables;
use restore::{Refusal, Request};
use tokio::task::JoinSet;
use tokio_util::sync::CancellationToken;
use tracing::warn;

use self::backups::Backups;
pub(crate) use self::membership::first_leader;
use self::nearby::EtcdNearby;
use crate::config::{AccessConfig, Config};
use crate::{Bound, Error};

/// Keys of the configuration with other defaults than under `serve`.
pub const DEFAULTS: &[(&str, &str)] = &[("member", "1"), ("etcd_listen", "127.0.0.1:2379")];

/// What it has beside the configuration of a member.
#[derive(Debug, Clone)]
pub struct Options {
    pub backup_dir: PathBuf,
    pub backup_every: Duration,
    /// How many backups of this group stay.
    pub backup_keep: u16,
    /// How an etcd on the volume is taken over.
    pub take_over: Request,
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
    let setup = setup(config, options.take_over.clone());
    let mut volume = Volume::lock(&setup, &options.backup_dir).await?;
    let mut shutdown = std::pin::pin!(shutdown);
    tokio::select! {
        biased;
        () = volume.wait_for_backups() => {}
        () = &mut shutdown => return Ok(()),
    }
    // Whoever sees this fail starts etcd again, so its files must not have been taken over yet.
    crate::node::check_ports(config)?;
    let (done, prepared) = tokio::sync::oneshot::channel();
    // The runtime would wait for a thread of its own; a take-over may be cut short at any moment.
    let started =
        std::thread::Builder::new().spawn(move || done.send((volume.prepare(), volume)).is_ok());
    started.map_err(Refusal::io(&config.data_dir))?;
    let prepared = tokio::select! {
        prepared = prepared => prepared.map_err(std::io::Error::other),
        () = &mut shutdown => return Ok(()),
    };
    let (may_bootstrap, volume) = prepared.map_err(Refusal::io(&config.data_dir))?;
    let (may_bootstrap, _locked) = (may_bootstrap?, volume.lock_etcd()?);
    let backups = Arc::new(Backups::new(options.clone(), volume.own.clone()));
    let rolled_back = CancellationToken::new();
    let (nearby, variables) = (volume.nearby.clone().map(EtcdNearby), setup.request.etcd.variables);
    let first = if volume.is_own_root() { ", move its files away," } else { "," };
    let restore = Restore {
        preparation: format!("stop Quorate{first} and"),
        target: volume.replacing_flags(),
    };
    let duties = Duties {
        backups,
        nearby,
        variables,
        may_bootstrap,
        restore,
        rolled_back: rolled_back.clone(),
    };
    let mut config = Config { data_dir: volume.own.clone(), ..config.clone() };
    if !config.backup.is_off {
        config.backup.to.get_or_insert(Location::Directory(options.backup_dir.clone()));
    }
    let stop = rolled_back.run_until_cancelled(shutdown).map(drop);
    crate::run_with(&config, Some(duties), reloads, stop).await?;
    if rolled_back.is_cancelled() { Err(volume.rolled_back_later().await.into()) } else { Ok(()) }
}

/// What its volume has to know of this configuration.
#[must_use]
pub fn setup(config: &Config, mut request: Request) -> Setup {
    let access = match (&config.tls, config.access.requires_login) {
        (Some(_), requires_login) if requires_login || !config.insecure => Access::Certificates,
        (_, true) => Access::Login,
        (_, false) => Access::Open,
    };
    request.etcd.memory_bytes = config.memory_bytes;
    let me = membership::advertised(config, config.peer_listen, config.client_listen);
    let (root, backup_to) = (config.data_dir.clone(), config.backup.to.clone());
    Setup { root, me, backup_to, access, has_tls: config.tls.is_some(), request }
}

/// What it does while it runs.
#[derive(Debug)]
pub(crate) struct Duties {
    backups: Arc<Backups>,
    nearby: Option<EtcdNearby>,
    variables: Variables,
    may_bootstrap: bool,
    /// How a backup takes the place of this volume.
    pub(crate) restore: Restore,
    /// For a continuous backup that answers only after the start, and shows the volume to be old.
    /// A volume with a Milvus stays up instead, and the guard decides.
    pub(crate) rolled_back: CancellationToken,
}

impl Duties {
    pub(crate) fn checks(&self) -> Vec<Arc<dyn Check>> {
        let mut checks: Vec<Arc<dyn Check>> = vec![self.backups.clone()];
        if let Some(nearby) = self.nearby.clone() {
            checks.push(Arc::new(nearby));
        }
        checks
    }

    pub(crate) fn start(
        self,
        config: &Config,
        at: Bound,
        core: Arc<Core>,
        tasks: &mut JoinSet<()>,
    ) {
        let (me, stop) = (membership::advertised(config, at.peer, at.client), core.stop.clone());
        let both = async move {
            let established =
                membership::establish(&core, me, self.may_bootstrap).map(|()| self.warn(&core));
            tokio::join!(established, self.backups.run(&core));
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
