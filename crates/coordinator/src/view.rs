//! What readers see: the state after the last applied batch, and how to wait for a fresh enough
//! one. The machine publishes; everything else in this crate reads through here. Nothing is written
//! here.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use state::State;
use state::epoch::{Revision, Timestamp};
use state::ids::NodeId;
use state::keys::record::KeyRevision;
use state::serving::command::QueryCommand;
use tokio::sync::{broadcast, watch};
use tokio::time::timeout;

use crate::machine::Outcomes;

/// Views that a follower of outcomes may be behind.
const FOLLOWER_LAG_MAX: usize = 8_192;
/// How long a command waits for new nodes to join their resource groups.
const JOIN_WAIT: Duration = Duration::from_secs(5);

/// What led from one view to the next.
#[derive(Debug)]
pub struct Applied {
    /// With their log index; none: the state came from a snapshot.
    pub entries: Vec<(u64, Arc<Outcomes>)>,
    /// Where the key space is afterwards.
    pub key_revision: KeyRevision,
}

/// The applied state with its place in the log. Cheap to share.
#[derive(Debug, Clone)]
pub struct View {
    /// After everything up to `index`.
    pub state: Arc<State>,
    /// Log index of the last applied entry.
    pub index: u64,
    /// Raft term of that entry.
    pub term: u64,
    /// Set in a view of the past: the time of its revision.
    pub past: Option<Timestamp>,
}

/// The view did not get there in time, or the machine stopped.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum WaitError {
    /// Not within the time allowed.
    #[error("not applied within {0:?}")]
    Timeout(Duration),
    /// No view will ever be published again.
    #[error("this coordinator is stopping")]
    Stopped,
}

/// Hands out views.
#[derive(Debug, Clone)]
pub struct Views {
    receiver: watch::Receiver<View>,
    beyond_keys: watch::Receiver<()>,
    applied: broadcast::Sender<Arc<Applied>>,
    epoch: Arc<AtomicU64>,
}

/// Where the machine puts a new view.
#[derive(Debug)]
pub struct Publisher {
    sender: watch::Sender<View>,
    beyond_keys: watch::Sender<()>,
    applied: broadcast::Sender<Arc<Applied>>,
    epoch: Arc<AtomicU64>,
}

impl Publisher {
    /// A publisher that starts with this state, and the views it feeds.
    #[must_use]
    pub fn new(state: State) -> (Self, Views) {
        let first = View { state: Arc::new(state), index: 0, term: 0, past: None };
        let (sender, receiver) = watch::channel(first);
        let applied = broadcast::Sender::new(FOLLOWER_LAG_MAX);
        let (beyond_keys, epoch) = (watch::Sender::new(()), Arc::default());
        let views = Views {
            receiver,
            beyond_keys: beyond_keys.subscribe(),
            applied: applied.clone(),
            epoch: Arc::clone(&epoch),
        };
        (Self { sender, beyond_keys, applied, epoch }, views)
    }

    /// Lets go of the state. Until the next is published, the view is that of a member that has
    /// applied nothing, and nobody is woken for it. See [`Views::epoch`].
    pub(crate) fn vacate(&self) {
        self.epoch.fetch_or(1, Ordering::SeqCst);
        let mut other = View { state: Arc::new(State::new(0)), index: 0, term: 0, past: None };
        // The old one is freed outside the lock.
        self.sender.send_if_modified(|view| {
            std::mem::swap(view, &mut other);
            false
        });
    }

    /// Makes this state the present one.
    pub fn publish(&self, state: State, index: u64, term: u64) {
        self.publish_keys(state, index, term);
        if self.epoch.load(Ordering::SeqCst) % 2 == 1 {
            self.epoch.fetch_add(1, Ordering::SeqCst);
        }
        self.beyond_keys.send_replace(());
    }

    /// The same for a state to which only transactions on keys have led.
    pub(crate) fn publish_keys(&self, state: State, index: u64, term: u64) {
        self.sender.send_replace(View { state: Arc::new(state), index, term, past: None });
    }

    /// After the view that it led to.
    pub(crate) fn announce(&self, applied: Applied) {
        let _nobody_follows = self.applied.send(Arc::new(applied));
    }

    /// Nothing but the place in the log changed.
    pub fn advance(&self, index: u64, term: u64) {
        self.sender.send_modify(|view| {
            view.index = index;
            view.term = term;
        });
    }
}

/// See [`Views::subscribe_beyond_keys`].
#[derive(Debug)]
pub struct BeyondKeys(Views);

impl BeyondKeys {
    /// The present state, which counts as seen. To hold it while waiting keeps old keys alive.
    pub fn state(&mut self) -> Arc<State> {
        self.0.beyond_keys.mark_unchanged();
        self.0.now().state
    }

    /// Waits for a state that was not seen.
    ///
    /// # Errors
    /// When none will come any more.
    pub async fn changed(&mut self) -> Result<(), watch::error::RecvError> {
        self.0.beyond_keys.changed().await
    }
}

impl Views {
    /// The present view.
    #[must_use]
    pub fn now(&self) -> View {
        self.receiver.borrow().clone()
    }

    /// None while this member holds no state, because it installs a snapshot. Whoever finds the
    /// same number before and after its work has seen only true views.
    #[must_use]
    pub fn epoch(&self) -> Option<u64> {
        Some(self.epoch.load(Ordering::SeqCst)).filter(|it| it % 2 == 0)
    }

    /// A receiver of its own, to wait for changes with.
    #[must_use]
    pub fn subscribe(&self) -> watch::Receiver<View> {
        self.receiver.clone()
    }

    /// The same for duties that keys do not concern, and that every put would wake in vain.
    #[must_use]
    pub fn subscribe_beyond_keys(&self) -> BeyondKeys {
        BeyondKeys(self.clone())
    }

    /// Gives every outcome from now on, each after its view. They are kept until they are taken.
    #[must_use]
    pub fn follow(&self) -> broadcast::Receiver<Arc<Applied>> {
        self.applied.subscribe()
    }

    /// Waits until `ready` holds.
    ///
    /// # Errors
    /// [`WaitError`] when `wait` has passed, or no view will come any more.
    pub async fn wait_for(
        &self,
        wait: Duration,
        mut ready: impl FnMut(&View) -> bool,
    ) -> Result<View, WaitError> {
        if let Some(present) = Some(self.now()).filter(&mut ready) {
            return Ok(present);
        }
        let mut receiver = self.receiver.clone();
        match Box::pin(timeout(wait, receiver.wait_for(ready))).await {
            Ok(Ok(view)) => Ok(view.clone()),
            Ok(Err(_)) => Err(WaitError::Stopped),
            Err(_) => Err(WaitError::Timeout(wait)),
        }
    }

    /// Waits until this log index is applied.
    ///
    /// # Errors
    /// See [`Views::wait_for`].
    pub async fn at_index(&self, index: u64, wait: Duration) -> Result<View, WaitError> {
        self.wait_for(wait, |view| view.index >= index).await
    }

    /// Waits until this revision is applied.
    ///
    /// # Errors
    /// See [`Views::wait_for`].
    pub async fn at_revision(&self, revision: Revision, wait: Duration) -> Result<View, WaitError> {
        self.wait_for(wait, |view| view.state.revision() >= revision).await
    }

    /// To be awaited before this command is proposed. Apply counts only the nodes that are in a
    /// resource group, and the planner puts a node there a moment after it has registered. Until
    /// then, whoever has just added nodes would be told to add nodes.
    pub async fn until_nodes_count_for(&self, command: &QueryCommand) {
        use QueryCommand::{Load, TransferNodes, TransferReplicas, UpdateLoad};
        if matches!(
            command,
            Load(_) | UpdateLoad(_) | TransferNodes { .. } | TransferReplicas { .. }
        ) {
            let joining: Vec<NodeId> = self.now().state.joining().collect();
            let have_joined = |view: &View| !view.state.joining().any(|it| joining.contains(&it));
            // If the planner is held up, the command is judged by the nodes that have joined.
            drop(self.wait_for(JOIN_WAIT, have_joined).await);
        }
    }
}
