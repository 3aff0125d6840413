//! A protobuf message that is never whole in memory. Its lists are walked twice, since lengths
//! stand before what they measure: once to count, and once to write.

use std::sync::Arc;

use bytes::{BufMut, Bytes};
use memory::Purpose;
use prost::encoding::{WireType, encode_key, encode_varint, encoded_len_varint};
use proto::etcdserverpb as pb;
use state::keys::command::Field;
use state::keys::record::{Change, Entry, KeyRevision};
use state::keys::{Found, Pair, Scan};
use tonic::Status;

use super::incoming::PREFIX_BYTES;
use super::{Outgoing, SMALL_BYTES};

/// Numbers of fields: `RangeResponse.kvs`, and `WatchResponse.events`.
const KVS: u32 = 2;
const EVENTS: u32 = 11;

/// Fields in the order in which they are written. All numbers of fields are below 16.
#[derive(Default)]
pub(crate) struct Message {
    pieces: Vec<Piece>,
    bytes: usize,
}

pub(crate) enum Piece {
    Encoded(Vec<u8>),
    /// Begins an inner message; its length is filled in by measuring.
    Open {
        field: u32,
        bytes: usize,
    },
    Close,
    Pairs {
        field: u32,
        pairs: Arc<[Pair]>,
        keys_only: bool,
    },
    /// All of a `RangeResponse` but its header.
    Scan(Box<Scan>),
    List(Box<dyn List>),
}

/// Elements of a repeated field, the same each time. None stands for work that gave no element.
pub(crate) trait List: Send + Sync {
    fn elements(&self) -> Box<dyn Iterator<Item = Option<Element<'_>>> + Send + '_>;
}

pub(crate) enum Element<'a> {
    Bytes(u32, &'a [u8]),
    /// A message whose only field is this number.
    Id(u32, i64),
    Event(Event<'a>),
}

/// An event of a watch, as a field of a `WatchResponse`.
pub(crate) struct Event<'a> {
    is_delete: bool,
    now: Record<'a>,
    before: Option<Record<'a>>,
}

/// A `KeyValue` that borrows its bytes.
#[derive(Clone, Copy)]
pub(crate) struct Record<'a> {
    pub(crate) key: &'a [u8],
    pub(crate) value: &'a [u8],
    /// Revisions of creation and of the last change, version, lease.
    pub(crate) numbers: [i64; 4],
}

/// One of the two walks.
struct Walk<'a> {
    out: &'a mut Outgoing,
    writes: bool,
    bytes: usize,
    max_bytes: usize,
}

impl<'a> Record<'a> {
    pub(crate) fn new(key: &'a [u8], entry: &'a Entry) -> Self {
        let lease = entry.lease().map_or(0, |lease| lease.0);
        let numbers = [entry.created.0, entry.modified.0, entry.version, lease];
        Self { key, value: &entry.value, numbers }
    }

    /// What the event of a delete shows.
    const fn deleted(key: &'a [u8], revision: KeyRevision) -> Self {
        Self { key, value: &[], numbers: [0, revision.0, 0, 0] }
    }

    pub(crate) fn len(&self) -> usize {
        let bytes =
            [self.key, self.value].map(|it| if it.is_empty() { 0 } else { delimited(it.len()) });
        bytes.into_iter().chain(self.numbers.map(number_len)).sum()
    }

    /// What is encoded before the key, between key and value, and after the value.
    fn frame(&self, field: u32) -> [Short; 3] {
        let [created, modified, version, lease] = self.numbers;
        let [mut head, mut middle, mut tail] = [Short::new(), Short::new(), Short::new()];
        head.open(field, self.len()).open(1, self.key.len());
        middle.number(2, created).number(3, modified).number(4, version);
        if !self.value.is_empty() {
            middle.open(5, self.value.len());
        }
        tail.number(6, lease);
        [head, middle, tail]
    }

    fn parts<'b>(&'b self, [head, middle, tail]: &'b [Short; 3]) -> [&'b [u8]; 5] {
        [head.bytes(), self.key, middle.bytes(), self.value, tail.bytes()]
    }
}

impl<'a> Event<'a> {
    /// `before`: the former value, if it is to be shown.
    pub(crate) fn new(
        change: &'a Change,
        revision: KeyRevision,
        before: Option<&'a Entry>,
    ) -> Self {
        let (key, after) = (&change.key, change.after.as_deref());
        Self {
            is_delete: after.is_none(),
            now: after.map_or(Record::deleted(key, revision), |entry| Record::new(key, entry)),
            before: before.map(|entry| Record::new(key, entry)),
        }
    }

    /// For an event that is small, and sent to many.
    pub(crate) fn to_vec(&self) -> Vec<u8> {
        let mut bytes = self.head().bytes().to_vec();
        for (field, record) in self.records() {
            record.parts(&record.frame(field)).iter().for_each(|it| bytes.extend_from_slice(it));
        }
        bytes
    }

    fn head(&self) -> Short {
        let (mut head, kind) = (Short::new(), i64::from(self.is_delete));
        let records: usize = self.records().map(|(_, record)| delimited(record.len())).sum();
        head.open(EVENTS, number_len(kind) + records).number(1, kind);
        head
    }

    fn records(&self) -> impl Iterator<Item = (u32, Record<'a>)> + Send + use<'a> {
        [(2, self.now)].into_iter().chain(self.before.map(|record| (3, record)))
    }
}

impl Message {
    /// What gRPC allows.
    pub(crate) const BYTES_MAX: usize = (1 << 31) - 1;

    pub(crate) fn of(fields: &impl prost::Message) -> Self {
        Self { pieces: vec![Piece::Encoded(fields.encode_to_vec())], bytes: 0 }
    }

    pub(crate) fn add(&mut self, fields: &impl prost::Message) {
        self.push(Piece::Encoded(fields.encode_to_vec()));
    }

    pub(crate) fn push(&mut self, piece: Piece) {
        self.pieces.push(piece);
    }

    pub(crate) fn nest(&mut self, field: u32, fill: impl FnOnce(&mut Self)) {
        self.push(Piece::Open { field, bytes: 0 });
        fill(self);
        self.push(Piece::Close);
    }

    /// Its bytes, if nothing is left to encode.
    pub(super) fn encoded(&self) -> Option<&[u8]> {
        if let [Piece::Encoded(bytes)] = &*self.pieces { Some(bytes) } else { None }
    }

    /// How many records its scans look at, at most.
    pub(crate) fn cost(&self) -> usize {
        self.pieces.iter().map(|it| if let Piece::Scan(scan) = it { scan.cost() } else { 0 }).sum()
    }

    /// As the generated type, unless it has more than so many bytes.
    pub(crate) async fn build<M: prost::Message + Default>(
        mut self,
        mut out: Outgoing,
        max_bytes: usize,
    ) -> Result<M, Status> {
        self.measure(&mut out, max_bytes).await?;
        self.write(&mut out).await?;
        super::decode(Bytes::from(out.buffer).slice(PREFIX_BYTES..), &mut out.pace).await
    }

    pub(super) async fn measure(
        &mut self,
        out: &mut Outgoing,
        max_bytes: usize,
    ) -> Result<usize, Status> {
        let (mut walk, mut open) = (Walk { out, writes: false, bytes: 0, max_bytes }, Vec::new());
        for piece in &mut self.pieces {
            match piece {
                Piece::Open { bytes, .. } => open.push((bytes, walk.bytes)),
                Piece::Close => {
                    let Some((bytes, start)) = open.pop() else { continue };
                    *bytes = walk.bytes - start;
                    walk.bytes = start + delimited(*bytes);
                }
                _ => walk.piece(piece).await?,
            }
        }
        self.bytes = walk.bytes;
        Ok(self.bytes)
    }

    /// After measuring.
    pub(super) async fn write(mut self, out: &mut Outgoing) -> Result<(), Status> {
        for piece in self.pieces.iter_mut().filter(|_| self.bytes > SMALL_BYTES) {
            if let Piece::Scan(scan) = piece {
                **scan = Box::pin(out.pace.narrow(Scan::clone(scan))).await?;
            }
        }
        out.buffer
            .reserve(self.bytes.min(SMALL_BYTES).saturating_add(PREFIX_BYTES).min(out.room()));
        out.write(&super::outgoing::prefix(self.bytes)).await?;
        let mut walk = Walk { out, writes: true, bytes: 0, max_bytes: usize::MAX };
        for piece in self.pieces {
            walk.piece(&piece).await?;
        }
        Ok(())
    }
}

impl Walk<'_> {
    async fn piece(&mut self, piece: &Piece) -> Result<(), Status> {
        self.out.pace.step(1).await;
        match piece {
            Piece::Encoded(bytes) => self.put(bytes).await,
            Piece::Open { field, bytes } => {
                self.put(Short::new().open(*field, *bytes).bytes()).await
            }
            Piece::Close => Ok(()),
            Piece::Pairs { field, pairs, keys_only } => self.pairs(*field, pairs, *keys_only).await,
            Piece::Scan(scan) => Box::pin(self.scan(scan)).await,
            Piece::List(list) => {
                for element in list.elements() {
                    self.out.pace.step(1).await;
                    if let Some(element) = element {
                        self.element(element).await?;
                    }
                }
                Ok(())
            }
        }
    }

    async fn scan(&mut self, scan: &Scan) -> Result<(), Status> {
        let (keys_only, mut more) = (scan.query().keys_only, false);
        if scan.query().sort_by == Field::Key {
            let mut left = scan.limit();
            for found in scan.steps() {
                self.out.pace.step(1).await;
                let Some(found) = found else { continue };
                more = left == 0;
                if more {
                    break;
                }
                left -= 1;
                self.found(KVS, found, keys_only).await?;
            }
        } else {
            let bytes = scan.keys_max().min(scan.limit()) * size_of::<Pair>();
            let _held = self.out.share(Purpose::Sorting, bytes).await?;
            let own = scan.clone();
            let sorted = self.out.pace.whole(scan.cost(), move || own.collect()).await?;
            more = sorted.more;
            self.pairs(KVS, &sorted.pairs, keys_only).await?;
        }
        self.out.pace.step(scan.count_cost() / 16).await;
        let count = crate::response::count(scan.count());
        let rest = pb::RangeResponse { more, count, ..Default::default() };
        self.put(&prost::Message::encode_to_vec(&rest)).await
    }

    async fn pairs(&mut self, field: u32, pairs: &[Pair], keys_only: bool) -> Result<(), Status> {
        for pair in pairs {
            self.out.pace.step(1).await;
            self.found(field, (&pair.key, &pair.entry), keys_only).await?;
        }
        Ok(())
    }

    async fn found(
        &mut self,
        field: u32,
        (key, entry): Found<'_>,
        keys_only: bool,
    ) -> Result<(), Status> {
        let record = Record::new(key, entry);
        self.record(field, if keys_only { Record { value: &[], ..record } } else { record }).await
    }

    async fn element(&mut self, element: Element<'_>) -> Result<(), Status> {
        match element {
            Element::Bytes(field, bytes) => {
                self.put(Short::new().open(field, bytes.len()).bytes()).await?;
                self.put(bytes).await
            }
            Element::Id(field, id) => {
                self.put(Short::new().open(field, number_len(id)).number(1, id).bytes()).await
            }
            Element::Event(event) => {
                self.put(event.head().bytes()).await?;
                for (field, record) in event.records() {
                    self.record(field, record).await?;
                }
                Ok(())
            }
        }
    }

    async fn record(&mut self, field: u32, record: Record<'_>) -> Result<(), Status> {
        if !self.writes {
            return self.count(delimited(record.len()));
        }
        let frame = record.frame(field);
        for part in record.parts(&frame) {
            if part.len() <= self.out.room() {
                self.out.buffer.extend_from_slice(part);
            } else {
                self.out.write(part).await?;
            }
        }
        Ok(())
    }

    async fn put(&mut self, bytes: &[u8]) -> Result<(), Status> {
        if self.writes { self.out.write(bytes).await } else { self.count(bytes.len()) }
    }

    fn count(&mut self, bytes: usize) -> Result<(), Status> {
        self.bytes += bytes;
        if self.bytes > self.max_bytes {
            return Err(crate::errors::answer_too_large(self.bytes, self.max_bytes));
        }
        Ok(())
    }
}

/// Up to four numbers of fields, each with a number or a length.
struct Short {
    bytes: [u8; 44],
    len: usize,
}

impl Short {
    const fn new() -> Self {
        Self { bytes: [0; 44], len: 0 }
    }

    fn open(&mut self, field: u32, bytes: usize) -> &mut Self {
        self.add(field, WireType::LengthDelimited, u64::try_from(bytes).unwrap_or(u64::MAX))
    }

    fn number(&mut self, field: u32, number: i64) -> &mut Self {
        if number == 0 { self } else { self.add(field, WireType::Varint, number.cast_unsigned()) }
    }

    fn add(&mut self, field: u32, kind: WireType, number: u64) -> &mut Self {
        let size = self.bytes.len();
        let mut rest = &mut self.bytes[self.len..];
        encode_key(field, kind, &mut rest);
        encode_varint(number, &mut rest);
        self.len = size - rest.remaining_mut();
        self
    }

    fn bytes(&self) -> &[u8] {
        &self.bytes[..self.len]
    }
}

fn delimited(bytes: usize) -> usize {
    1 + prost::length_delimiter_len(bytes) + bytes
}

const fn number_len(number: i64) -> usize {
    if number == 0 { 0 } else { 1 + encoded_len_varint(number.cast_unsigned()) }
}
