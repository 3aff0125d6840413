//! Ranges of keys, and their listing. Each page is read at the newest revision: Milvus' usual etcd
//! keeps only 1,000, so a fixed one can be compacted half-way.

use bytes::Bytes;
use console::Failure;
use proto::etcdserverpb as pb;

use crate::source::Source;

/// Large, since etcd counts all remaining keys for each page.
const PAGE_BYTES: usize = 4 << 20;
/// The lowest key, and as an end: none.
pub(crate) const EDGE: Bytes = Bytes::from_static(&[0]);

/// As etcd's protocol has it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Span {
    pub(crate) start: Bytes,
    pub(crate) end: Bytes,
}

impl Span {
    pub(crate) const ALL: Self = Self { start: EDGE, end: EDGE };

    pub(crate) fn of_prefix(prefix: &[u8]) -> Self {
        let start = if prefix.is_empty() { EDGE } else { Bytes::copy_from_slice(prefix) };
        let last = prefix.iter().rposition(|byte| *byte < u8::MAX);
        let end = last.map_or(EDGE, |at| [&prefix[..at], &[prefix[at] + 1]].concat().into());
        Self { start, end }
    }

    /// Ascending, and none inside another.
    pub(crate) fn of_prefixes(mut prefixes: Vec<&[u8]>) -> Vec<Self> {
        prefixes.sort_unstable();
        prefixes.dedup_by(|longer, shorter| longer.starts_with(shorter));
        prefixes.into_iter().map(Self::of_prefix).collect()
    }

    /// All that is not in these, which ascend.
    pub(crate) fn around(spans: Vec<Self>) -> Vec<Self> {
        let (mut gaps, mut next) = (Vec::new(), Some(EDGE));
        for Self { start: end, end: behind } in spans {
            gaps.extend(next.filter(|start| *start < end).map(|start| Self { start, end }));
            next = Some(behind).filter(|behind| *behind != EDGE);
        }
        gaps.extend(next.map(|start| Self { start, end: EDGE }));
        gaps
    }

    pub(crate) fn first(&self, limit: i64) -> pb::RangeRequest {
        let (key, range_end) = (self.start.clone(), self.end.clone());
        pb::RangeRequest { key, range_end, limit, ..Default::default() }
    }

    /// How many keys it has, and at which revision.
    pub(crate) async fn count(&self, source: &Source) -> Result<(u64, i64), Failure> {
        let answer = source.range(pb::RangeRequest { count_only: true, ..self.first(0) }).await?;
        Ok((answer.count.unsigned_abs(), answer.header.unwrap_or_default().revision))
    }
}

pub(crate) struct Pages {
    /// The next is the last.
    left: Vec<Span>,
    limit: usize,
}

impl Pages {
    pub(crate) fn of(spans: &[Span]) -> Self {
        Self { left: spans.iter().rev().cloned().collect(), limit: 16 }
    }

    pub(crate) async fn next(
        &mut self,
        source: &Source,
    ) -> Result<Option<pb::RangeResponse>, Failure> {
        let Some(span) = self.left.pop() else { return Ok(None) };
        let page = source.range(span.first(self.limit.try_into().unwrap_or(1))).await?;
        if let Some(last) = page.kvs.last().filter(|_| page.more) {
            self.left.push(Span { start: [&*last.key, &[0]].concat().into(), ..span });
            let bytes: usize = page.kvs.iter().map(|it| it.key.len() + it.value.len() + 64).sum();
            self.limit = (PAGE_BYTES * page.kvs.len() / bytes).clamp(1, page.kvs.len() * 4);
        }
        Ok(Some(page))
    }
}

#[cfg(test)]
mod tests {
    use super::{EDGE, Span};

    #[test]
    fn every_key_is_in_one_prefix_or_in_one_gap() {
        let bytes = [0, 1, 254, 255];
        let mut keys: Vec<Vec<u8>> =
            bytes.iter().flat_map(|a| bytes.map(|b| vec![*a, b])).collect();
        keys.extend(bytes.map(|byte| vec![byte]));
        for (one, other) in keys.iter().flat_map(|one| keys.iter().map(move |it| (one, it))) {
            let spans = Span::of_prefixes(vec![one, other]);
            for key in &keys {
                let has = |it: &&Span| it.start <= key && (it.end == EDGE || it.end > key);
                let is_named = key.starts_with(one) || key.starts_with(other);
                assert_eq!(spans.iter().filter(has).count(), usize::from(is_named));
                assert_eq!(
                    Span::around(spans.clone()).iter().filter(has).count(),
                    usize::from(!is_named)
                );
            }
        }
    }
}
