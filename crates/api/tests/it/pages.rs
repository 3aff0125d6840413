//! Pages and pieces end by rows or by bytes.

use api::pages::{PIECE_ROWS_MAX, events, page, piece};
use prost::Message;
use proto::v1;

fn event(bytes: usize) -> v1::Event {
    v1::Event { text: "x".repeat(bytes), ..Default::default() }
}

#[test]
fn a_page_ends_by_rows_or_by_bytes_and_has_one_row_at_least() {
    let rows = |count: usize, bytes| (0..count).map(move |_| event(bytes));
    let taken = |(page, more): (Vec<v1::Event>, bool)| (page.len(), more);
    assert_eq!(taken(page(10, rows(10, 1))), (10, false));
    assert_eq!(taken(page(10, rows(11, 1))), (10, true));
    assert_eq!(taken(page(10, rows(10, 1_000_000))), (2, true));
    assert_eq!(taken(page(10, rows(2, 5_000_000))), (1, true));
    assert_eq!(taken(page(10, rows(0, 1))), (0, false));
}

#[test]
fn pieces_are_smaller_than_pages() {
    let taken = |(piece, more): (Vec<v1::Event>, bool)| (piece.len(), more);
    assert_eq!(taken(piece((0..2_000).map(|_| event(1)))), (PIECE_ROWS_MAX, true));
    assert_eq!(taken(piece((0..10).map(|_| event(200_000)))), (2, true));
    assert_eq!(taken(piece((0..2).map(|_| event(200_000)))), (2, false));
}

#[test]
fn too_many_events_are_counted() {
    let told = events((0..10_000).map(|_| event(1_000)));
    let bytes: usize = told.iter().map(Message::encoded_len).sum();
    assert!(bytes < 4 * 1024 * 1024, "{bytes}");
    let left = 10_000 - (told.len() - 1);
    let last = told.last().map(|event| event.text.clone());
    assert_eq!(last, Some(format!("{left} more events, too many for one message")));
    assert_eq!(events((0..10).map(|_| event(1_000))).len(), 10);
}
