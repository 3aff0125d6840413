//! The ways in which stores want their requests, and which of them a refusal asks for. A dialect
//! is learnt anew by every process, so nothing is stored and nothing can be out of date.

use super::refusal::{Action, Refusal, cause};
use super::setup::Setup;

#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Dialect {
    pub(super) region: String,
    /// The bucket is in the host name, not in the path.
    pub(super) is_virtual_host: bool,
    /// Not by default, since some stores refuse the header.
    pub(super) sends_checksums: bool,
    pub(super) deletes_singly: bool,
}

impl Dialect {
    /// None: the error does not ask for another one.
    pub(super) fn wanted(
        &self,
        setup: &Setup,
        action: Action,
        error: &object_store::Error,
    ) -> Option<Self> {
        let mut wanted = self.clone();
        let Some(refusal) = cause::<Refusal>(error) else {
            wanted.deletes_singly |= error.to_string().contains("invalid DeleteObjects response");
            return Some(wanted).filter(|it| it != self);
        };
        // A store that has found the bucket in the host name takes it for a key in the path.
        let is_named_twice =
            action == Action::List && refusal.code == "NoSuchKey" && setup.has_bucket_in_host();
        if let Some(region) = refusal.region.as_ref().filter(|it| **it != self.region) {
            wanted.region.clone_from(region);
        } else if refusal.wants_virtual_host() || is_named_twice {
            wanted.is_virtual_host |= setup.may_use_virtual_host();
        } else if action == Action::Delete {
            // Stores without the batch delete refuse it in many ways.
            wanted.deletes_singly |= !refusal.is_passing() && refusal.code != "AccessDenied";
        } else {
            wanted.sends_checksums |= refusal.wants_checksum();
        }
        Some(wanted).filter(|it| it != self)
    }
}
