//! Goal: a member needs rights to its data directory, and none to what is around it. Method: real
//! processes without the capabilities that let root read everything.

use std::fs::{self, Permissions};
use std::os::unix::fs::PermissionsExt;

use tests::members::{Group, Writer};

#[test]
fn a_group_is_founded_below_a_directory_that_may_not_be_read() {
    let parent = tempfile::tempdir().unwrap();
    fs::set_permissions(parent.path(), Permissions::from_mode(0o311)).unwrap();
    let mut group = Group::found(None, |member| {
        member.data = parent.path().join(member.number.to_string());
        if rustix::process::geteuid().is_root() {
            let plain = ["setpriv", "--bounding-set=-all", "--inh-caps=-all"];
            member.launcher = plain.map(Into::into).into();
        }
    });
    Writer::start(&mut group, 1).finish(&mut group);
    fs::set_permissions(parent.path(), Permissions::from_mode(0o700)).unwrap();
}
