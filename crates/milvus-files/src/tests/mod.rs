//! A model of Milvus' keys beside real files. The real 2.3.5 is the judge in
//! tests/milvus/test_files.py.

mod ages;
mod damages;
mod layouts;

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::convert::Infallible;
use std::fs::{self, File};
use std::path::PathBuf;
use std::time::{Duration, UNIX_EPOCH};

use backup::Location;
use milvus_guard::Look;
use prost::Message;

use crate::values::{FieldLogs, Log, SegmentIndex, SegmentInfo};
use crate::{Page, Report, Source, Verdict};

type Step = Box<dyn Fn(&Milvus)>;
type Written = Vec<(String, Vec<u8>)>;

const ROOT: &[u8] = b"by-dev/meta";
const START_MS: u64 = 1_800_000_000_000;

type Pairs = BTreeMap<Vec<u8>, Vec<u8>>;

struct Milvus {
    folder: tempfile::TempDir,
    keys: RefCell<Pairs>,
    now_ms: Cell<u64>,
    last_id: Cell<i64>,
    /// Called before each page.
    meanwhile: Option<Step>,
}

impl Source for Milvus {
    type Error = Infallible;

    async fn page(&self, prefix: &[u8], from: &[u8], limit: usize) -> Result<Page, Infallible> {
        self.meanwhile.iter().for_each(|work| work(self));
        let keys = self.keys.borrow();
        let mut all = keys.range(from.to_vec()..).take_while(|it| it.0.starts_with(prefix));
        let first = all.by_ref().take(limit.min(7));
        let pairs = first.map(|(key, value)| (key.clone().into(), value.clone().into())).collect();
        Ok(Page { pairs, more: all.next().is_some() })
    }
}

impl Milvus {
    /// With the collection `books`, whose id is 7.
    fn new() -> Self {
        let (keys, now_ms, last_id) = Default::default();
        let it =
            Self { folder: tempfile::tempdir().unwrap(), keys, now_ms, last_id, meanwhile: None };
        it.now_ms.set(START_MS);
        it.start();
        it.put("root-coord/database/collection-info/1/7", b"\x12\x07\x0a\x05books".into());
        it.put("field-index/7/9", Vec::new());
        it
    }

    fn start(&self) {
        self.last_id.set(i64::try_from(self.now_ms.get() << 18).unwrap());
        self.set_clock("idTimestamp");
        self.set_clock("timestamp");
    }

    fn set_clock(&self, name: &str) {
        let nanos = (self.now_ms.get() + 3_000) * 1_000_000;
        self.keys
            .borrow_mut()
            .insert(format!("by-dev/kv/gid/{name}").into(), nanos.to_be_bytes().into());
    }

    /// While it runs.
    fn pass(&self, ms: u64) {
        self.idle(ms);
        self.set_clock("timestamp");
    }

    fn idle(&self, ms: u64) {
        self.now_ms.set(self.now_ms.get() + ms);
    }

    fn id(&self) -> i64 {
        self.last_id.set(self.last_id.get() + 1);
        self.last_id.get()
    }

    fn put(&self, path: &str, value: Vec<u8>) {
        self.keys.borrow_mut().insert(format!("by-dev/meta/{path}").into(), value);
    }

    fn path(&self, path: &str) -> PathBuf {
        self.folder.path().join(path)
    }

    fn write(&self, path: &str, content: &[u8]) {
        fs::create_dir_all(self.path(path).parent().unwrap()).unwrap();
        fs::write(self.path(path), content).unwrap();
        self.touch(path);
    }

    fn touch(&self, path: &str) {
        let file = File::options().write(true).open(self.path(path)).unwrap();
        file.set_modified(UNIX_EPOCH + Duration::from_millis(self.now_ms.get())).unwrap();
    }

    /// The files of a segment of 100 rows, the last of which is of `row_ms`, and its keys. Without
    /// that time they have no head, as in Milvus 2.6.
    fn upload(&self, row_ms: Option<u64>) -> (i64, Vec<String>, Written) {
        let (segment, mut content) = (self.id(), vec![b'P'; 80]);
        if let Some(row_ms) = row_ms {
            content[..4].copy_from_slice(&[0xbc, 0xfa, 0xff, 0]);
            content[4..12].copy_from_slice(&(self.now_ms.get() << 18).to_le_bytes());
            content[37..45].copy_from_slice(&segment.to_le_bytes());
            content[61..69].copy_from_slice(&(row_ms << 18).to_le_bytes());
        }
        let (mut paths, mut keys) = (Vec::new(), Vec::new());
        for (folder, list, field, bytes) in [
            ("insert_log", "binlog", "/100", 12_345),
            ("delta_log", "deltalog", "", 80),
            ("stats_log", "statslog", "/100", 80),
        ] {
            let id = self.id();
            paths.push(format!("{folder}/7/8/{segment}{field}/{id}"));
            let logs = FieldLogs { field: 100, logs: vec![Log { id, bytes, ..Log::default() }] };
            keys.push((format!("datacoord-meta/{list}/7/8/{segment}/100"), logs.encode_to_vec()));
        }
        let (build, files) = (self.id(), vec!["HNSW".into()]);
        paths.push(format!("index_files/{build}/1/8/{segment}/HNSW"));
        let index = SegmentIndex { index: 9, version: 1, state: 3, files, is_deleted: false };
        keys.push((format!("segment-index/7/8/{segment}/{build}"), index.encode_to_vec()));
        paths.iter().for_each(|path| self.write(path, &content));
        (segment, paths, keys)
    }

    fn flush_of(&self, row_ms: Option<u64>) -> (i64, Vec<String>) {
        let (segment, paths, keys) = self.upload(row_ms);
        keys.into_iter().for_each(|(path, value)| self.put(&path, value));
        self.set_state(segment, 4);
        (segment, paths)
    }

    fn flush(&self) -> (i64, Vec<String>) {
        self.flush_of(Some(self.now_ms.get()))
    }

    fn set_state(&self, segment: i64, state: u64) {
        let info = SegmentInfo { rows: 100, state, ..SegmentInfo::default() };
        self.put(&format!("datacoord-meta/s/7/8/{segment}"), info.encode_to_vec());
    }

    fn forget(&self, segment: i64) {
        let name = format!("/8/{segment}");
        self.keys.borrow_mut().retain(|key, _| !str::from_utf8(key).unwrap().contains(&name));
    }

    fn storage(&self) -> Location {
        Location::Directory(self.folder.path().into())
    }

    async fn verify_in(&self, storage: &Location) -> Report {
        let Ok(report) = crate::verify(self, ROOT, storage, || self.now_ms.get(), &drop).await;
        report
    }

    async fn verify(&self) -> Report {
        self.verify_in(&self.storage()).await
    }

    async fn look(&self) -> Look {
        let Ok(look) = crate::look(self, ROOT, &self.storage(), self.now_ms.get(), true).await;
        look
    }
}
