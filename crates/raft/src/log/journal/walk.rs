//! Goes through the files of a journal, write after write, and names what is missing between them.
//! A start ends at the first damage; `salvage.rs` reads on behind it.

use super::files::Folder;
use super::frame::{self, Write};
use super::segment::{self, Contents, Piece, Segment};
use crate::log::backend::LogError;

/// Is told what a journal holds, in the order in which it was written.
pub(super) trait Reader {
    /// The writes of this file follow.
    fn file(&mut self, segment: &Segment);
    /// A write of the frame that begins at that byte of that file.
    fn write(&mut self, segment: u64, frame: u64, write: &Write<'_>);
    /// Writes are missing here. An error ends the walk.
    fn gap(&mut self, cause: LogError) -> Result<(), LogError>;
}

/// Returns the last file.
pub(super) fn walk(
    folder: &dyn Folder,
    reader: &mut dyn Reader,
) -> Result<Option<Segment>, LogError> {
    let mut tail: Option<Segment> = None;
    for number in segment::numbers(folder)? {
        let (segment, contents) = match Segment::open(folder, number) {
            Ok(Some(opened)) => opened,
            // A file whose making was cut short is made again when it is needed.
            Ok(None) => continue,
            Err(cause) => {
                reader.gap(cause)?;
                tail = None;
                continue;
            }
        };
        if let Some(previous) = &tail {
            if segment.was_given_up(previous) {
                continue;
            }
            segment.follows(previous).or_else(|cause| reader.gap(cause))?;
        }
        reader.file(&segment);
        frames(number, contents, reader)?;
        tail = Some(segment);
    }
    Ok(tail)
}

fn frames(number: u64, contents: Contents, reader: &mut dyn Reader) -> Result<(), LogError> {
    for piece in contents.pieces {
        match piece {
            Piece::Frame(place) => {
                let at = u64::try_from(place.start).unwrap_or(u64::MAX);
                let frame = contents.bytes.get(place).unwrap_or_default();
                frame::visit(frame, |write| reader.write(number, at, &write))?;
            }
            Piece::Damaged(place) => reader.gap(LogError::Damaged(format!(
                "{}: the {} bytes from {} on are not what was written",
                segment::name(number),
                place.len(),
                place.start
            )))?,
        }
    }
    Ok(())
}
