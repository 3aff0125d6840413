//! How many rows go into one message: as many as were asked for, and no more than clients in any
//! language take. Used by all answers with rows, and by watches for the pieces of a state.

use std::iter::Peekable;

use prost::Message;
use proto::v1;

/// Encoded rows at which a message is closed, in bytes. Many clients take 4 MiB in all; a single
/// row may be larger than this.
const MESSAGE_BYTES_AIM: usize = 2 * 1024 * 1024;
/// The same for pieces of which many may wait for one reader.
const PIECE_BYTES_AIM: usize = 512 * 1024;
/// Rows in such a piece.
pub const PIECE_ROWS_MAX: usize = 512;
/// Encoded events of one record that are told, in bytes.
const EVENTS_BYTES_MAX: usize = 3 * 1024 * 1024;
/// What stands before a row in its message, at most.
const ROW_HEAD_BYTES: usize = 8;

/// The room in one message.
#[derive(Debug)]
pub struct Room {
    is_empty: bool,
    rows: usize,
    bytes: usize,
}

impl Room {
    /// For this many rows, as far as a message takes them.
    #[must_use]
    pub const fn for_rows(rows: usize) -> Self {
        Self { is_empty: true, rows, bytes: MESSAGE_BYTES_AIM }
    }

    /// The same for one of many pages that a caller reads in a row.
    #[must_use]
    pub const fn for_piece(rows: usize) -> Self {
        Self { is_empty: true, rows, bytes: PIECE_BYTES_AIM }
    }

    /// Whether a row of this size still goes in; the first always does.
    pub fn takes(&mut self, bytes: usize) -> bool {
        let bytes = bytes.saturating_add(ROW_HEAD_BYTES);
        let fits = self.is_empty || (self.rows > 0 && self.bytes >= bytes);
        self.is_empty = false;
        self.rows = self.rows.saturating_sub(1);
        self.bytes = self.bytes.saturating_sub(bytes);
        fits
    }
}

/// Takes rows while there is room.
fn fill<I: Iterator>(
    found: &mut Peekable<I>,
    mut room: Room,
    weigh: impl Fn(&I::Item) -> usize,
) -> Vec<I::Item> {
    std::iter::from_fn(|| found.next_if(|row| room.takes(weigh(row)))).collect()
}

/// The first rows, and whether there are more.
pub fn page<T: Message>(rows: usize, found: impl Iterator<Item = T>) -> (Vec<T>, bool) {
    page_of(rows, found, T::encoded_len)
}

/// The same for rows that are no message by themselves.
pub fn page_of<T>(
    rows: usize,
    found: impl Iterator<Item = T>,
    weigh: impl Fn(&T) -> usize,
) -> (Vec<T>, bool) {
    let mut found = found.peekable();
    let page = fill(&mut found, Room::for_rows(rows), weigh);
    (page, found.peek().is_some())
}

/// The rows of one piece of a stream, and whether there are more.
pub fn piece<T: Message>(found: impl Iterator<Item = T>) -> (Vec<T>, bool) {
    let mut found = found.peekable();
    let piece = fill(&mut found, Room::for_piece(PIECE_ROWS_MAX), T::encoded_len);
    (piece, found.peek().is_some())
}

/// The events of one record, which can't go into two messages: of ten thousand with long names the
/// last are only counted.
pub fn events(found: impl ExactSizeIterator<Item = v1::Event>) -> Vec<v1::Event> {
    let count = found.len();
    let mut found = found.peekable();
    let room = Room { is_empty: true, rows: count, bytes: EVENTS_BYTES_MAX };
    let mut events = fill(&mut found, room, v1::Event::encoded_len);
    if found.peek().is_some() {
        let text = not_shown(count - events.len());
        events.push(v1::Event { kind: String::from("NotShown"), text, ..Default::default() });
    }
    events
}

/// The same for a receipt, which has a line for each event.
pub fn lines(found: impl ExactSizeIterator<Item = String>) -> Vec<String> {
    let count = found.len();
    let mut found = found.peekable();
    let room = Room { is_empty: true, rows: count, bytes: EVENTS_BYTES_MAX };
    let mut lines = fill(&mut found, room, String::len);
    if found.peek().is_some() {
        lines.push(not_shown(count - lines.len()));
    }
    lines
}

fn not_shown(count: usize) -> String {
    format!("{count} more events, too many for one message")
}
