//! An input is a row of pieces, which a target wraps in the lengths and checksums that a fuzzer
//! cannot guess. A separator ends each, so that inserting a byte leaves the others whole.

/// Also in `words.dict`.
const SEPARATOR: [u8; 3] = *b"\xfe|#";
/// In the first byte of a piece, beside its kind: it goes to the decoder as it is.
pub(crate) const RAW: u8 = 0x80;

/// What its kind means is up to the target; the inputs in `found` rely on these numbers.
pub(crate) struct Piece<'a> {
    pub(crate) kind: u8,
    pub(crate) bytes: &'a [u8],
    raw: bool,
}

impl Piece<'_> {
    pub(crate) fn sealed(&self, seal: impl FnOnce(&[u8]) -> Vec<u8>) -> Vec<u8> {
        if self.raw { self.bytes.to_vec() } else { seal(self.bytes) }
    }

    /// As a record of the raft crate.
    pub(crate) fn record(&self, kind: u8) -> Vec<u8> {
        self.sealed(|payload| raft::fuzz::seal(kind, payload))
    }
}

/// No more than 64: more of the same is slower, and finds nothing else.
pub(crate) fn split(mut input: &[u8]) -> impl Iterator<Item = Piece<'_>> {
    let pieces = std::iter::from_fn(move || {
        let (first, rest) = input.split_first()?;
        let end = rest.array_windows().position(|at| *at == SEPARATOR).unwrap_or(rest.len());
        input = rest.get(end + SEPARATOR.len()..).unwrap_or_default();
        Some(Piece { kind: first & !RAW, bytes: &rest[..end], raw: first & RAW != 0 })
    });
    pieces.take(64)
}

/// One piece of a seed.
pub(crate) fn piece(kind: u8, parts: &[&[u8]]) -> Vec<u8> {
    [&[kind], parts.concat().as_slice(), &SEPARATOR].concat()
}

/// The first `N` bytes, filled up with zeros, and the rest.
pub(crate) fn front<const N: usize>(bytes: &[u8]) -> ([u8; N], &[u8]) {
    let first = std::array::from_fn(|at| bytes.get(at).copied().unwrap_or_default());
    (first, bytes.get(N..).unwrap_or_default())
}

/// Numbers of eight bytes each.
pub(crate) fn numbers(numbers: &[u64]) -> Vec<u8> {
    numbers.iter().flat_map(|number| number.to_le_bytes()).collect()
}

/// A length as all our formats write it.
pub(crate) fn length(bytes: usize) -> [u8; 4] {
    u32::try_from(bytes).unwrap().to_le_bytes()
}
