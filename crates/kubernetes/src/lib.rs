//! What the jobs of the Helm chart do. `observe` looks at the pods and the group, the pure `decide`
//! chooses one step, and `rollout` takes it. All that a job knows is in the cluster, so one that is
//! cut short can be run again. Called by `quorate kubernetes`; members never call Kubernetes.

mod api;
pub mod certificates;
mod decide;
pub mod founding;
pub mod helm;
pub mod image;
mod observe;
pub mod recovery;
mod release;
pub mod rollout;
mod secret;
pub mod users;
pub mod volumes;

pub use release::{MEMBERS_MAX, Release};
