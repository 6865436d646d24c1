//! Base32 of RFC 4648, written in lower case without padding and read in either case.

use data_encoding::BASE32_NOPAD;

/// The result of decoding a text.
pub(super) struct DecodedBase32 {
    pub(super) bytes: Vec<u8>,
    /// Whether encoding the bytes yields the same text, without left-over bits or extra characters.
    pub(super) canonical: bool,
}

pub(super) fn encode(bytes: &[u8]) -> String {
    BASE32_NOPAD.encode(bytes).to_ascii_lowercase()
}

/// Returns the bytes, or the index of the first character outside the alphabet.
pub(super) fn decode(text: &str) -> Result<DecodedBase32, usize> {
    // `A` is the digit zero. Padding to a whole block of 8 digits makes a text of any length decodable, so that the caller
    // can report a truncated ticket as such. The bytes that the padding adds are cut off again: a digit has 5 bits.
    let mut blocks = text.to_ascii_uppercase().into_bytes();
    blocks.resize(text.len().next_multiple_of(8), b'A');
    let mut bytes = BASE32_NOPAD.decode(&blocks).map_err(|error| error.position)?;
    bytes.truncate(text.len() * 5 / 8);
    Ok(DecodedBase32 { canonical: encode(&bytes).eq_ignore_ascii_case(text), bytes })
}
