//! Cuts links between members on purpose. Only tests and simulations cut; a default value cuts
//! nothing. Asked by `network.rs` and `election` before each call and while a stream runs.

use std::collections::BTreeSet;
use std::sync::Arc;

use parking_lot::Mutex;
use tokio::sync::watch;

/// Links that are cut; clones share them.
#[derive(Clone, Debug)]
pub struct Faults {
    cuts: Arc<Mutex<BTreeSet<(u64, u64)>>>,
    /// Members whose new connections to another one are refused, though all others go on.
    refusals: Arc<Mutex<BTreeSet<(u64, u64)>>>,
    changed: watch::Sender<u64>,
}

impl Default for Faults {
    fn default() -> Self {
        Self { cuts: Arc::default(), refusals: Arc::default(), changed: watch::Sender::new(0) }
    }
}

impl Faults {
    /// Lets nothing through from one member to another; the other way stays open.
    pub fn cut(&self, from: u64, to: u64) {
        self.edit(|cuts| {
            cuts.insert((from, to));
        });
    }

    /// Cuts a member from all others, both ways.
    pub fn isolate(&self, member: u64, others: &[u64]) {
        self.edit(|cuts| {
            for &other in others.iter().filter(|&&other| other != member) {
                cuts.insert((member, other));
                cuts.insert((other, member));
            }
        });
    }

    /// Refuses new connections from one member to another, as a firewall or a wrong name does.
    /// Those that the other one made stay.
    pub fn refuse(&self, from: u64, to: u64) {
        self.refusals.lock().insert((from, to));
        self.edit(|_| {});
    }

    /// Opens all links.
    pub fn heal(&self) {
        self.refusals.lock().clear();
        self.edit(BTreeSet::clear);
    }

    pub(crate) fn is_cut(&self, from: u64, to: u64) -> bool {
        self.cuts.lock().contains(&(from, to))
    }

    pub(crate) fn is_refused(&self, from: u64, to: u64) -> bool {
        self.refusals.lock().contains(&(from, to))
    }

    /// Ends when new connections begin to be refused.
    pub(crate) async fn refusal_of(&self, from: u64, to: u64) {
        let mut changed = self.changed.subscribe();
        while !self.is_refused(from, to) {
            if changed.changed().await.is_err() {
                std::future::pending::<()>().await;
            }
        }
    }

    /// Ends when the link is cut.
    pub(crate) async fn cut_of(&self, from: u64, to: u64) {
        let mut changed = self.changed.subscribe();
        while !self.is_cut(from, to) {
            if changed.changed().await.is_err() {
                std::future::pending::<()>().await;
            }
        }
    }

    fn edit(&self, change: impl FnOnce(&mut BTreeSet<(u64, u64)>)) {
        change(&mut self.cuts.lock());
        self.changed.send_modify(|version| *version = version.wrapping_add(1));
    }
}
