//! Text files as editors and shells save them. What the text means is up to the caller.

use std::fs::File;
use std::io::{self, Error, ErrorKind, Read};
use std::path::Path;

use bytesize::ByteSize;

/// Whether the path stands for standard input. A file that is really called `-` comes first.
pub fn is_stdin(path: &Path) -> bool {
    path == Path::new("-") && !path.exists()
}

/// Reads a file or standard input, with a bound: a pipe may never end.
pub fn read(path: &Path, bytes_max: u64) -> io::Result<Vec<u8>> {
    let too_large =
        || Error::new(ErrorKind::FileTooLarge, format!("larger than {}", ByteSize(bytes_max)));
    let source: Box<dyn Read> = if is_stdin(path) {
        Box::new(io::stdin())
    } else if path.metadata()?.len() > bytes_max {
        return Err(too_large());
    } else {
        Box::new(File::open(path)?)
    };
    let mut source = source.take(bytes_max.saturating_add(1));
    let mut bytes = Vec::new();
    source.read_to_end(&mut bytes)?;
    if source.limit() == 0 { Err(too_large()) } else { Ok(bytes) }
}

/// Turns UTF-16 into UTF-8, drops byte-order marks, and ends every line with a line feed.
/// Other encodings are not guessed: [`text`] refuses them.
pub fn decode(bytes: &[u8]) -> io::Result<Vec<u8>> {
    // Without a mark, the zeros tell: JSON and TOML begin with an ASCII character.
    let mut bytes = match bytes {
        [_, _, 0, 0, ..] | [0, 0, ..] => return Err(undecodable(&[], "UTF-32, or no text at all")),
        [0xff, 0xfe, ..] | [_, 0, ..] => utf16(bytes, u16::from_le_bytes)?,
        [0xfe, 0xff, ..] | [0, _, ..] => utf16(bytes, u16::from_be_bytes)?,
        _ => bytes.to_vec(),
    };
    let mark = "\u{feff}".as_bytes();
    let marks = bytes.chunks(mark.len()).take_while(|chunk| *chunk == mark).count();
    bytes.drain(..marks * mark.len());
    let mut previous = 0;
    bytes.retain_mut(|byte| {
        let ends_crlf = (previous, *byte) == (b'\r', b'\n');
        previous = *byte;
        if *byte == b'\r' {
            *byte = b'\n';
        }
        !ends_crlf
    });
    Ok(bytes)
}

/// Decoded bytes as text; the error names the first line that is none.
pub fn text(bytes: &[u8]) -> io::Result<&str> {
    str::from_utf8(bytes)
        .map_err(|error| undecodable(&bytes[..error.valid_up_to()], "neither UTF-8 nor UTF-16"))
}

/// What a file may mean as a password that another program has set: its text without blanks at
/// the ends, its bytes as they are, and those without the last line break. None twice.
pub fn passwords(bytes: &[u8]) -> io::Result<Vec<String>> {
    let decoded = decode(bytes)?;
    let (text, mut found) = (text(&decoded)?, Vec::new());
    let exact = str::from_utf8(bytes).unwrap_or(text);
    let unmarked = text.replace('\u{feff}', "");
    for password in [unmarked.trim(), exact, text.strip_suffix('\n').unwrap_or(text)] {
        if !password.is_empty() && !found.iter().any(|it| it == password) {
            found.push(password.to_owned());
        }
    }
    Ok(found)
}

fn utf16(bytes: &[u8], unit: fn([u8; 2]) -> u16) -> io::Result<Vec<u8>> {
    let (pairs, odd) = bytes.as_chunks();
    let mut text = String::new();
    for char in char::decode_utf16(pairs.iter().copied().map(unit)) {
        let char = char.map_err(|_error| undecodable(text.as_bytes(), "broken UTF-16"))?;
        text.push(char);
    }
    if !odd.is_empty() {
        return Err(undecodable(text.as_bytes(), "UTF-16 that ends within a character"));
    }
    Ok(text.into_bytes())
}

fn undecodable(before: &[u8], found: &str) -> Error {
    let line = before.split(|byte| *byte == b'\n').count();
    Error::new(ErrorKind::InvalidData, format!("line {line} is {found}; save the file as UTF-8"))
}
