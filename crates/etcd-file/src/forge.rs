//! Makes etcd's files for tests and the fuzzer, with the checksums that they cannot guess.

use std::path::Path;
use std::{fs, io};

use prost::{Message, encoding};

use crate::bolt::{Bucket, Layout, META_BYTES, PAGE_HEAD, checksum};
use crate::log::frames::CARRIED_CRC;
use crate::log::messages::{Entry, Identity, MemberChange, SnapFile};
use crate::log::requests::{Action, Compare, Delete, Grant, Number, Put, Request, Step, Txn};
use crate::log::requests::{Admin, Caller, Name, NewUser, Permit, UserRole};
use crate::log::scan::{ENTRY, IDENTITY};
use crate::records::CONSISTENT_INDEX;
use crate::{Accounts, Directory, Key, Permission, snapshot, wide};

/// Within the folder `member`.
pub const LOG_FILE: &str = "wal/0000000000000000-0000000000000000.wal";
/// Few keys make a deep tree.
const PAGE_BYTES: usize = 512;

/// The keys `key-0` and so on, written from revision 2; the first has lease 7.
pub fn keys(count: i64) -> impl Iterator<Item = Key> {
    (0..count).map(|number| Key {
        key: format!("key-{number}").into(),
        value: format!("value-{number}").into(),
        created: number + 2,
        modified: number + 2,
        version: 1,
        lease: if number == 0 { 7 } else { 0 },
    })
}

/// A `db` with so many [`keys`] at revision `count + 2`, which has no entry of the log.
pub fn database(count: i64) -> io::Result<Vec<u8>> {
    database_with(count, &Accounts::default())
}

/// A [`database`] with users and roles.
pub fn database_with(count: i64, accounts: &Accounts) -> io::Result<Vec<u8>> {
    bolt(|| snapshot::buckets(count + 1, &[(7, 600)], accounts, Box::new(keys(count))))
}

/// A `db` with so many [`keys`] that was never compacted, and the requests from entry 2 that made
/// it: a grant, the puts and, if `accounts` are enabled, those of [`login`].
pub fn history(count: i64, accounts: &Accounts) -> io::Result<(Vec<u8>, Vec<Vec<u8>>)> {
    let puts = keys(count).map(|Key { key, value, lease, .. }| {
        Action::Put(Put { key, value, lease, ..Put::default() })
    });
    let grant = Action::Grant(Grant { ttl_s: 600, id: 7 });
    let mut requests: Vec<_> = [grant].into_iter().chain(puts).map(request).collect();
    requests.extend(login("").into_iter().filter(|_| accounts.enabled));
    let index = (CONSISTENT_INDEX.to_vec(), wide(requests.len() + 1).to_be_bytes().to_vec());
    let buckets = || {
        let mut buckets = snapshot::buckets(0, &[(7, 600)], accounts, Box::new(keys(count)));
        buckets.retain(|(name, _)| *name != "meta");
        buckets.push(snapshot::sorted("meta", [index.clone()]));
        buckets
    };
    Ok((bolt(buckets)?, requests))
}

pub(crate) fn bolt<'a>(buckets: impl Fn() -> Vec<Bucket<'a>>) -> io::Result<Vec<u8>> {
    let mut file = Vec::new();
    let mut sink = |pages: &[u8]| io::Write::write_all(&mut file, pages);
    Layout::new(PAGE_BYTES, buckets()).write(buckets(), &mut sink).map(|()| file)
}

/// Corrects the checksums of a changed [`database`].
pub fn seal_database(bytes: &[u8]) -> Vec<u8> {
    let mut bytes = bytes.to_vec();
    for page in bytes.as_chunks_mut::<PAGE_BYTES>().0.iter_mut().take(2) {
        let (meta, rest) = page[PAGE_HEAD..].split_at_mut(META_BYTES);
        rest[..8].copy_from_slice(&checksum(meta));
    }
    bytes
}

/// The file of a Raft snapshot.
pub fn seal_snap(data: &[u8]) -> Vec<u8> {
    SnapFile { crc: crc32c::crc32c(data), data: data.to_vec().into() }.encode_to_vec()
}

/// A request.
pub fn put(key: &str, value: &str, lease: i64) -> Vec<u8> {
    let (key, value) = (key.to_owned().into(), value.to_owned().into());
    request(Action::Put(Put { key, value, lease, ..Put::default() }))
}

pub(crate) fn request(action: Action) -> Vec<u8> {
    Request { action: Some(action), ..Request::default() }.encode_to_vec()
}

/// Grant lease 8, put `new` with it, fail to put `lost`, delete `key-1`, and revoke lease 7.
pub fn requests() -> Vec<Vec<u8>> {
    let delete = Some(Delete { key: "key-1".into(), end: "key-10".into(), reads: false });
    let txn = Txn {
        compares: vec![Compare { key: "new".into(), version: 1, ..Compare::default() }],
        success: vec![Step { delete, ..Step::default() }],
        failure: Vec::new(),
    };
    vec![
        request(Action::Grant(Grant { ttl_s: 900, id: 8 })),
        put("new", "value", 8),
        put("lost", "value", 9),
        request(Action::Txn(txn)),
        request(Action::Revoke(Number { number: 7 })),
    ]
}

/// The request of a user, whose token has this revision of the accounts.
pub fn by(user: &'static str, revision: u64, request: Vec<u8>) -> Vec<u8> {
    let caller = Some(Caller { request_id: 1, user: user.into(), revision });
    [request, Request { caller, ..Request::default() }.encode_to_vec()].concat()
}

/// Requests after which a login is required, at revision 7, and `ann` has the keys from `a` to `b`.
pub fn login(password: &'static str) -> Vec<Vec<u8>> {
    let user = |name: &'static str| NewUser { user: name.into(), ..NewUser::default() };
    let role =
        |name: &'static str| Admin::GrantRole(UserRole { user: name.into(), role: name.into() });
    let permission = Some(Permission { kind: 2, key: "a".into(), end: "b".into() });
    let changes = [
        Admin::AddUser(NewUser { hash: "aGFzaA==".into(), ..user("root") }),
        role("root"),
        Admin::AddUser(NewUser { plain: password.into(), ..user("ann") }),
        Admin::AddRole(Name { name: "ann".into() }),
        Admin::Permit(Permit { role: "ann".into(), permission }),
        role("ann"),
        Admin::Enable(()),
    ];
    changes.map(|it| Request { admin: Some(it), ..Request::default() }.encode_to_vec()).into()
}

/// Kind and data of the record with this request.
pub fn entry(index: u64, request: &[u8]) -> (u8, Vec<u8>) {
    (ENTRY, Entry { kind: 0, term: 2, index, data: request.to_vec().into() }.encode_to_vec())
}

/// The record that adds a voter. As entry 1, it founds a cluster with an empty store.
pub fn voter(index: u64, member: u64, peer_url: &str) -> (u8, Vec<u8>) {
    let details = format!(r#"{{"id":{member},"peerURLs":["{peer_url}"]}}"#).into();
    let data = MemberChange { kind: 0, member, details }.encode_to_vec().into();
    (ENTRY, Entry { kind: 1, term: index.min(2), index, data }.encode_to_vec())
}

/// The log of member 1 with these records, and eight of the zeros that follow them.
pub fn log(records: impl IntoIterator<Item = (u8, Vec<u8>)>) -> Vec<u8> {
    let identity = Identity { member: 1, cluster: 1 }.encode_to_vec();
    let (mut file, mut sum) = (Vec::new(), 0);
    for (kind, data) in [(CARRIED_CRC, vec![]), (IDENTITY, identity)].into_iter().chain(records) {
        sum = crc32c::crc32c_append(sum, &data);
        let mut record = Vec::new();
        encoding::uint32::encode(1, &kind.into(), &mut record);
        encoding::uint32::encode(2, &sum, &mut record);
        encoding::bytes::encode(3, &data, &mut record);
        file.extend(wide(record.len()).to_le_bytes());
        file.extend(record);
        file.resize(file.len().next_multiple_of(8), 0);
    }
    [file, vec![0; 8]].concat()
}

/// The log with these requests, from entry 1.
pub fn log_of(requests: &[Vec<u8>]) -> Vec<u8> {
    log((1..).zip(requests).map(|(index, request)| entry(index, request)))
}

/// Writes the folder `member`.
pub fn directory(member: &Path, database: &[u8], log: &[u8]) -> io::Result<()> {
    ["snap", "wal"].iter().try_for_each(|name| fs::create_dir_all(member.join(name)))?;
    fs::write(Directory::database(member), database)?;
    fs::write(member.join(LOG_FILE), log)
}
