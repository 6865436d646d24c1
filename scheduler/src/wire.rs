//! Encodes messages and facts for links and disk: the number of the kind, then a CBOR array. Decoding enforces limits.
//! A fact of an unknown kind is kept as bytes; an unknown message is an error that the receiver counts and drops.

mod cbor;
mod fact;
mod message;

pub use fact::{decode_fact, encode_fact, write_fact};
pub use message::{decode, decode_record, encode, encode_record};

use alloc::vec::Vec;
use core::fmt;
use serde::Serialize;
use serde::de::DeserializeOwned;

/// Why bytes could not be decoded. Nothing was changed.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum WireError {
    /// Not CBOR of the expected shape.
    Malformed,
    /// A kind of message that this version does not know.
    UnknownMessage(u8),
    /// A list or text longer than allowed.
    TooLarge,
}

impl fmt::Display for WireError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Malformed => f.write_str("not a message of this protocol"),
            Self::UnknownMessage(kind) => write!(f, "message kind {kind} is not known here"),
            Self::TooLarge => f.write_str("a list or text is longer than allowed"),
        }
    }
}

impl core::error::Error for WireError {}

fn to_cbor<T: Serialize>(value: &T) -> Vec<u8> {
    let mut bytes = Vec::with_capacity(96);
    let written = ciborium::into_writer(value, &mut bytes);
    debug_assert!(written.is_ok(), "writing plain data to memory cannot fail");
    bytes
}

fn from_cbor<T: DeserializeOwned>(bytes: &[u8]) -> Result<T, WireError> {
    // Longer strings and byte strings are read in parts. The default buffer is sixteen times as long, and clearing it
    // would cost more than reading most messages.
    ciborium::de::from_reader_with_buffer(bytes, &mut [0; 256]).map_err(|_| WireError::Malformed)
}

/// Encodes a specification in CBOR, the form that the task's id is a hash of.
#[must_use]
pub fn encode_spec(spec: &crate::task::TaskSpec) -> crate::bytes::Bytes {
    to_cbor(spec).into()
}

/// Decodes a specification.
///
/// # Errors
/// [`WireError::Malformed`].
pub fn decode_spec(bytes: &[u8]) -> Result<crate::task::TaskSpec, WireError> {
    from_cbor(bytes)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::task::TaskSpec;
    use alloc::string::String;

    #[test]
    fn texts_longer_than_the_readers_buffer_are_read_whole() {
        // With characters of two and three bytes, some cross the end of the buffer.
        for length in [1, 85, 86, 127, 128, 129, 2_000] {
            let text: String = "xé€".chars().cycle().take(length).collect();
            let mut spec =
                TaskSpec { task_type: text.clone(), idempotency_key: Some(text.clone()), ..TaskSpec::idempotent() };
            spec.requirements.required_tags.insert(text);
            assert_eq!(decode_spec(&encode_spec(&spec)), Ok(spec));
        }
        assert_eq!(decode_spec(b"\x9f"), Err(WireError::Malformed));
    }
}
