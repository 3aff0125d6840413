//! Makes etcd's files for tests and the fuzzer, with the checksums that they cannot guess.

use std::path::Path;
use std::{fs, io};

use prost::Message;

use crate::bolt::{Layout, META_BYTES, PAGE_HEAD, checksum};
use crate::directory::frames::{CARRIED_CRC, crc};
use crate::directory::log::{ENTRY, IDENTITY};
use crate::directory::messages::{Compare, Delete, Entry, Grant, Identity, Number, Put, Record};
use crate::directory::messages::{Request, SnapFile, Step, Txn};
use crate::{Directory, Key, snapshot, wide};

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
    let buckets = || snapshot::buckets(count + 1, &[(7, 600)], Box::new(keys(count)));
    let mut file = Vec::new();
    let mut sink = |pages: &[u8]| io::Write::write_all(&mut file, pages);
    Layout::new(PAGE_BYTES, buckets()).write(buckets(), &mut sink).map(|()| file)
}

/// Corrects the checksums of a changed [`database`].
pub fn seal_database(bytes: &[u8]) -> Vec<u8> {
    let mut bytes = bytes.to_vec();
    for page in bytes.chunks_exact_mut(PAGE_BYTES).take(2) {
        let (meta, rest) = page[PAGE_HEAD..].split_at_mut(META_BYTES);
        rest[..8].copy_from_slice(&checksum(meta));
    }
    bytes
}

/// The file of a Raft snapshot.
pub fn seal_snap(data: &[u8]) -> Vec<u8> {
    SnapFile { crc: crc(0, data), data: data.to_vec().into() }.encode_to_vec()
}

/// A request.
pub fn put(key: &str, value: &str, lease: i64) -> Vec<u8> {
    let (key, value) = (key.to_owned().into(), value.to_owned().into());
    Request { put: Some(Put { key, value, lease, ..Put::default() }), ..Request::default() }
        .encode_to_vec()
}

/// Grant lease 8, put `new` with it, fail to put `lost`, delete `key-1`, and revoke lease 7.
pub fn requests() -> Vec<Vec<u8>> {
    let none = Request::default;
    let delete = Some(Delete { key: "key-1".into(), end: "key-10".into() });
    let txn = Txn {
        compares: vec![Compare { key: "new".into(), version: 1, ..Compare::default() }],
        success: vec![Step { delete, ..Step::default() }],
        failure: Vec::new(),
    };
    vec![
        Request { grant: Some(Grant { ttl_s: 900, id: 8 }), ..none() }.encode_to_vec(),
        put("new", "value", 8),
        put("lost", "value", 9),
        Request { txn: Some(txn), ..none() }.encode_to_vec(),
        Request { revoke: Some(Number { number: 7 }), ..none() }.encode_to_vec(),
    ]
}

/// Kind and data of the record with this request.
pub fn entry(index: u64, request: &[u8]) -> (i64, Vec<u8>) {
    (ENTRY, Entry { kind: 0, index, data: request.to_vec().into() }.encode_to_vec())
}

/// The log of member 1 with these records.
pub fn log(records: impl IntoIterator<Item = (i64, Vec<u8>)>) -> Vec<u8> {
    let first = [(CARRIED_CRC, Vec::new()), (IDENTITY, Identity { member: 1 }.encode_to_vec())];
    let (mut file, mut sum) = (Vec::new(), 0);
    for (kind, data) in first.into_iter().chain(records) {
        sum = crc(sum, &data);
        let record = Record { kind, crc: sum, data: data.into() }.encode_to_vec();
        file.extend(wide(record.len()).to_le_bytes());
        file.extend(record);
        file.resize(file.len().next_multiple_of(8), 0);
    }
    file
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
