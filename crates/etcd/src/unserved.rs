//! The calls of etcd that are left out on purpose, and what to use in their place.

use tonic::Status;

/// By the beginning of service and method.
const ADVICE: [(&str, &str); 5] = [
    ("Cluster/MemberAdd", "use `quorate member add`"),
    ("Cluster/MemberPromote", "`quorate member add` promotes a member once it has caught up"),
    ("Cluster/MemberRemove", "use `quorate member remove`"),
    ("Cluster/MemberUpdate", "use `quorate member replace`"),
    ("Maintenance/Downgrade", "a group keeps its behaviour until `quorate member raise-level`"),
];

pub(crate) fn refusal(path: &str) -> Option<Status> {
    let call = path.strip_prefix("/etcdserverpb.")?;
    let (_, advice) = ADVICE.iter().find(|(start, _)| call.starts_with(start))?;
    Some(Status::unimplemented(format!("Quorate does not serve this call: {advice}")))
}
