//! How large a request may be.

use coordinator::Core;
use coordinator::access::limits_hit::Limit;
use milvus_guard::shown;
use state::State;
use state::keys::command::{Operation, Transaction};
use state::settings::Setting;
use tonic::Status;

use crate::errors;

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

/// Refuses a write of so many bytes if that is too large, and notes a key that soon will be.
pub(crate) fn check_write(
    core: &Core,
    write: &Transaction,
    bytes: usize,
    max: usize,
) -> Result<(), Status> {
    if bytes <= max / 5 * 4 {
        return Ok(());
    }
    let puts = write.operations().filter_map(|it| match it {
        Operation::Put(put) => Some((put.value.as_ref()?.len(), &put.key)),
        Operation::Range(_) | Operation::Delete { .. } | Operation::Part(_) => None,
    });
    let largest = puts.max().filter(|(length, _)| *length > bytes / 2);
    let what = largest.map_or("a write".into(), |(_, key)| format!("a write of {}", shown(key)));
    if bytes > max {
        return Err(limit(&what, bytes).causes(errors::too_large()));
    }
    let state = core.views.now().state;
    if let Some((length, key)) = largest
        && state.keys().get(key).is_some_and(|before| before.value.len() < length)
    {
        let name = Setting::EtcdRequestMaxBytes.name();
        let detail = format!("{} has grown to {length} bytes, and {name} is {max}", shown(key));
        core.gate.limits_hit.note_near(shown(key), &Limit { detail, ..limit(&what, bytes) });
    }
    Ok(())
}

/// For a request of so many bytes.
pub(crate) fn limit(what: &str, bytes: usize) -> Limit {
    let setting = Setting::EtcdRequestMaxBytes;
    let detail = format!("{what} has {bytes} bytes, which is more than {} allows", setting.name());
    Limit { detail, raise: setting.with_room_for(bytes).map(|enough| (setting, enough)) }
}
