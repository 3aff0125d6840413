//! How large a request may be.

use state::State;
use state::settings::Setting;

/// What gRPC's own limit in etcd is above that of a request.
const OVERHEAD_BYTES: usize = 512 * 1024;

/// Released versions answer a read of this size.
pub(crate) const READ_BYTES_MAX: usize = 8 << 20;

/// The largest write.
pub(crate) fn request_bytes(state: &State) -> usize {
    usize::try_from(state.number(Setting::EtcdRequestMaxBytes)).unwrap_or_default()
}

/// The largest message that etcd would read.
pub(crate) fn message_bytes(state: &State) -> usize {
    request_bytes(state) + OVERHEAD_BYTES
}
