//! Reads text as programs save it: UTF-8 with or without a byte-order mark, and UTF-16 with one, as Windows writes it.
//! Any other encoding is refused with the line where it shows, because guessing it could change the text.

/// Byte-order marks.
const UTF8: &[u8] = &[0xef, 0xbb, 0xbf];
const UTF16_LITTLE: &[u8] = &[0xff, 0xfe];
const UTF16_BIG: &[u8] = &[0xfe, 0xff];
/// The first bytes of gzip (RFC 1952).
const GZIP: &[u8] = &[0x1f, 0x8b];

/// Text in an encoding that is not read.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum NotText {
    /// A byte that UTF-8 does not have.
    #[error("line {line} is not UTF-8 text: it has the byte 0x{byte:02X}, perhaps of Windows-1252 or Latin-1")]
    Byte {
        /// The line, from 1.
        line: usize,
        /// The first such byte.
        byte: u8,
    },
    /// Most likely not text at all, but a picture, an archive or an office document.
    #[error("this is a binary file, not text")]
    Binary,
    /// A compressed file, or a request with `Content-Encoding: gzip`.
    #[error("this is compressed with gzip, not text")]
    Gzip,
    /// A NUL character, which no text has.
    #[error("line {line} has a NUL character, as in UTF-16 without a byte-order mark")]
    Nul {
        /// The line, from 1.
        line: usize,
    },
    /// Half of a UTF-16 character.
    #[error("line {line} has an incomplete character: the text is damaged UTF-16")]
    Half {
        /// The line, from 1.
        line: usize,
    },
}

impl NotText {
    /// The step that helps the user.
    pub const fn hint(self) -> &'static str {
        match self {
            Self::Binary => "name a text file; export a spreadsheet as CSV, and unpack an archive first",
            Self::Gzip => "unpack it first, e.g. with `gunzip`",
            Self::Byte { .. } => "save it as UTF-8, e.g. with an editor or `iconv -f WINDOWS-1252 -t UTF-8 OLD > NEW`",
            Self::Nul { .. } => "save it as UTF-8, e.g. with an editor or `iconv -f UTF-16LE -t UTF-8 OLD > NEW`",
            Self::Half { .. } => "save it again as UTF-8, e.g. with an editor",
        }
    }
}

/// The text without its byte-order mark.
///
/// # Errors
/// Names the line that is not text.
pub fn decode(mut bytes: Vec<u8>) -> Result<String, NotText> {
    let text = if let Some(rest) = bytes.strip_prefix(UTF16_LITTLE) {
        utf16(rest, u16::from_le_bytes)?
    } else if let Some(rest) = bytes.strip_prefix(UTF16_BIG) {
        utf16(rest, u16::from_be_bytes)?
    } else if bytes.starts_with(GZIP) {
        return Err(NotText::Gzip);
    } else if is_binary(&bytes) {
        return Err(NotText::Binary);
    } else {
        if bytes.starts_with(UTF8) {
            bytes.drain(..UTF8.len());
        }
        String::from_utf8(bytes).map_err(|error| {
            let at = error.utf8_error().valid_up_to();
            let bytes = error.as_bytes();
            NotText::Byte { line: line_of(&bytes[..at]), byte: bytes.get(at).copied().unwrap_or_default() }
        })?
    };
    match text.find('\0') {
        Some(at) => Err(NotText::Nul { line: line_of(&text.as_bytes()[..at]) }),
        None => Ok(text),
    }
}

/// The lines of a list as its writer meant them: without empty ones, and without the spaces at their ends. A tab there
/// stands before an empty column. Old programs end lines with a CR alone.
pub fn list_of(text: &str) -> impl Iterator<Item = &str> {
    let end = if text.contains('\n') { '\n' } else { '\r' };
    text.split(end)
        .map(|line| line.trim_end_matches(|c: char| c.is_whitespace() && c != '\t'))
        .filter(|line| !line.trim().is_empty())
}

/// Line and column of an error in JSON text. Where the text ends too early, that is its last character, not the line
/// after it.
pub fn place_of(error: &serde_json::Error, text: &str) -> (usize, usize) {
    if !error.is_eof() {
        return (error.line().max(1), error.column().max(1));
    }
    let text = text.trim_end();
    let last = text.rsplit('\n').next().unwrap_or_default();
    (line_of(text.as_bytes()), last.chars().count().max(1))
}

/// An error's message without the number of the system's error, which means nothing to most users.
pub fn strip_os_error_code(error: &impl std::fmt::Display) -> String {
    let text = error.to_string();
    match text.split_once(" (os error ") {
        Some((before, rest)) => format!("{before}{}", rest.split_once(')').map_or("", |(_, after)| after)),
        None => text,
    }
}

/// The first byte of a text that is not a mark, half a UTF-16 character or white space, while the rest may still be on
/// its way.
pub fn first_sign(bytes: &[u8]) -> Option<u8> {
    let marks = [UTF8, UTF16_LITTLE, UTF16_BIG];
    let rest = marks.iter().find_map(|mark| bytes.strip_prefix(*mark)).unwrap_or(bytes);
    rest.iter().copied().find(|byte| !byte.is_ascii_whitespace() && *byte != 0)
}

/// Whether the beginning has characters that no text has. UTF-16 without a mark has none but NUL.
fn is_binary(bytes: &[u8]) -> bool {
    const LOOKED_AT: usize = 1_024;
    let strange = |byte: &u8| matches!(byte, 1..=6 | 14..=26 | 28..=31);
    bytes[..bytes.len().min(LOOKED_AT)].iter().filter(|byte| strange(byte)).count() > 3
}

fn utf16(bytes: &[u8], unit: fn([u8; 2]) -> u16) -> Result<String, NotText> {
    let (pairs, odd) = bytes.as_chunks::<2>();
    let mut text = String::with_capacity(bytes.len() / 2);
    for read in char::decode_utf16(pairs.iter().copied().map(unit)) {
        text.push(read.map_err(|_| NotText::Half { line: line_of(text.as_bytes()) })?);
    }
    if odd.is_empty() { Ok(text) } else { Err(NotText::Half { line: line_of(text.as_bytes()) }) }
}

/// The number of the line that begins or continues after these bytes.
pub fn line_of(before: &[u8]) -> usize {
    1 + before.iter().filter(|byte| **byte == b'\n').count()
}

/// Whether encoded data contain a word: much cheaper than decoding them to find that a rare field is missing.
pub fn mentions(encoded: &[u8], word: &[u8]) -> bool {
    // `memmem` prepares for longer than it takes to search the usual few dozen bytes.
    if encoded.len() > 1024 {
        return memchr::memmem::find(encoded, word).is_some();
    }
    memchr::memchr_iter(word[0], encoded).any(|at| encoded[at..].starts_with(word))
}

#[cfg(test)]
mod tests {
    use super::*;

    const TEXT: &str = "film one.mkv\r\nGröße 𝄞.mkv\r\n";

    fn utf16_of(text: &str, mark: &[u8], bytes: fn(u16) -> [u8; 2]) -> Vec<u8> {
        mark.iter().copied().chain(text.encode_utf16().flat_map(bytes)).collect()
    }

    #[test]
    fn numbers_of_system_errors_are_left_out() {
        let missing = std::io::Error::from_raw_os_error(2);
        let alone = strip_os_error_code(&missing);
        assert!(!alone.is_empty() && !alone.contains("os error"), "{alone}");
        assert_eq!(strip_os_error_code(&format!("x: {missing}; try y")), format!("x: {alone}; try y"));
        assert_eq!(strip_os_error_code(&"a (b)"), "a (b)");
    }

    #[test]
    fn marked_text_is_read_in_every_encoding() {
        let saved = [
            TEXT.as_bytes().to_vec(),
            [UTF8, TEXT.as_bytes()].concat(),
            utf16_of(TEXT, UTF16_LITTLE, u16::to_le_bytes),
            utf16_of(TEXT, UTF16_BIG, u16::to_be_bytes),
        ];
        for bytes in saved {
            assert_eq!(first_sign(&bytes), Some(b'f'), "{bytes:?}");
            assert_eq!(decode(bytes).as_deref(), Ok(TEXT));
        }
        assert_eq!(decode(Vec::new()).as_deref(), Ok(""));
        assert_eq!(first_sign(b" \r\n[1]"), Some(b'['));
    }

    #[test]
    fn a_list_has_the_lines_that_its_writer_sees() {
        for text in ["a b\nc\n", "a b \r\n\r\nc \r\n \t\r\n", "a b\rc\r"] {
            assert_eq!(list_of(text).collect::<Vec<_>>(), ["a b", "c"], "{text:?}");
        }
        assert_eq!(list_of(" a").collect::<Vec<_>>(), [" a"]);
        assert_eq!(list_of("a\tb\t\r\n\t\tc\n").collect::<Vec<_>>(), ["a\tb\t", "\t\tc"], "empty columns stay");
    }

    #[test]
    fn a_binary_file_is_called_one() {
        let zip = [b"PK\x03\x04\x14\0\x06\0\x08\0\0\0!\0".as_slice(), &[0xf6, 1, 2, 3]].concat();
        assert_eq!(decode(zip), Err(NotText::Binary));
    }

    #[test]
    fn json_that_ends_too_early_is_wrong_at_its_last_character() {
        let place = |text: &str| place_of(&serde_json::from_str::<serde_json::Value>(text).unwrap_err(), text);
        assert_eq!(place("{\"a\": 1,\n\"b\": [2\n\n"), (2, 7));
        assert_eq!(place(""), (1, 1));
        assert_eq!(place("[1,\n,]"), (2, 1));
    }

    #[test]
    fn other_encodings_are_refused_with_their_line() {
        assert_eq!(decode(b"a\r\nb\nGr\xf6\xdfe\n".to_vec()), Err(NotText::Byte { line: 3, byte: 0xf6 }));
        assert_eq!(decode(utf16_of("a\nb", &[], u16::to_le_bytes)), Err(NotText::Nul { line: 1 }));
        assert_eq!(decode(b"one\ntwo\0".to_vec()), Err(NotText::Nul { line: 2 }));
        let mut cut = utf16_of("a\n𝄞", UTF16_LITTLE, u16::to_le_bytes);
        cut.pop();
        assert_eq!(decode(cut.clone()), Err(NotText::Half { line: 2 }));
        cut.pop();
        assert_eq!(decode(cut), Err(NotText::Half { line: 2 }));
    }
}
