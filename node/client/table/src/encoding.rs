//! Decodes a table. Unlike other text it may be in Windows-1252, because Excel saves "CSV" that way in Western countries.

use crate::SweepError;
use rc_node_base::text::{self, NotText};

/// The characters of Windows-1252 for the bytes 0x80 to 0x9F, with `?` for unused ones. The others are those of Unicode.
const WINDOWS_1252: &str = "€?‚ƒ„…†‡ˆ‰Š‹Œ?Ž??‘’“”•–—˜™š›œ?žŸ";

/// The text, and a notice if its encoding is a guess.
pub(crate) fn decode(file: &str, bytes: Vec<u8>) -> Result<(String, Option<String>), SweepError> {
    let western = std::str::from_utf8(&bytes).is_err().then(|| western(&bytes)).flatten();
    match (text::decode(bytes), western) {
        (Ok(text), _) => Ok((text, None)),
        (Err(NotText::Byte { line, .. }), Some(text)) => {
            let mut words = text.split(|c: char| c.is_ascii() && !c.is_alphanumeric());
            let word: String = words.find(|word| !word.is_ascii()).unwrap_or_default().chars().take(40).collect();
            let notice = format!(
                "{file}:{line}: read as Windows-1252, because it is not UTF-8; if {word:?} is wrong, save it as \"CSV UTF-8\""
            );
            Ok((text, Some(notice)))
        }
        (Err(NotText::Byte { line, byte }), None) => Err(SweepError::new(
            format!("{file}:{line}: the byte 0x{byte:02X} is not UTF-8, and the text does not look like Windows-1252"),
            "save it as \"CSV UTF-8\", or convert it: iconv -f ENCODING -t UTF-8 OLD > NEW",
        )),
        (Err(error), _) => Err(SweepError::new(format!("{file}: {error}"), error.hint())),
    }
}

/// The text in Windows-1252. `None` for damaged UTF-8, and for other scripts, whose words have no ASCII letters.
fn western(bytes: &[u8]) -> Option<String> {
    let is_other_script = bytes.windows(3).any(|three| three.iter().all(|byte| !byte.is_ascii()));
    if is_other_script || bytes.contains(&0) || bytes.utf8_chunks().any(|chunk| !chunk.valid().is_ascii()) {
        return None;
    }
    let character = |byte: &u8| match byte {
        0x80..=0x9f => WINDOWS_1252.chars().nth(usize::from(byte - 0x80)).filter(|c| *c != '?'),
        _ => Some(char::from(*byte)),
    };
    bytes.iter().map(character).collect()
}
