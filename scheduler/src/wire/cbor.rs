//! A minimal CBOR reader and writer for the most frequent facts and messages, without intermediate values. Supports
//! definite lengths and the few types that facts consist of; everything else is left to the general reader.

use alloc::vec::Vec;

const UINT: u8 = 0;
const BYTES: u8 = 2;
const TEXT: u8 = 3;
const ARRAY: u8 = 4;
const MAP: u8 = 5;
const FALSE: u8 = 0xf4;
const TRUE: u8 = 0xf5;
const NULL: u8 = 0xf6;

/// Writes items in sequence. The caller of `array` or `map` has to write as many items as announced.
pub(super) struct CborWriter<'a>(pub(super) &'a mut Vec<u8>);

impl CborWriter<'_> {
    fn head(&mut self, major: u8, n: u64) -> &mut Self {
        let major = major << 5;
        let bytes = n.to_be_bytes();
        match n {
            0..=0x17 => self.0.push(major | n as u8),
            0x18..=0xff => self.0.extend_from_slice(&[major | 0x18, bytes[7]]),
            0x100..=0xffff => {
                self.0.push(major | 0x19);
                self.0.extend_from_slice(&bytes[6..]);
            }
            0x1_0000..=0xffff_ffff => {
                self.0.push(major | 0x1a);
                self.0.extend_from_slice(&bytes[4..]);
            }
            _ => {
                self.0.push(major | 0x1b);
                self.0.extend_from_slice(&bytes);
            }
        }
        self
    }

    /// Writes an unsigned integer.
    pub(super) fn uint(&mut self, n: impl Into<u64>) -> &mut Self {
        self.head(UINT, n.into())
    }

    /// Writes a byte string.
    pub(super) fn bytes(&mut self, bytes: &[u8]) -> &mut Self {
        self.head(BYTES, bytes.len() as u64).0.extend_from_slice(bytes);
        self
    }

    /// Writes a text.
    pub(super) fn text(&mut self, text: &str) -> &mut Self {
        self.head(TEXT, text.len() as u64).0.extend_from_slice(text.as_bytes());
        self
    }

    /// Starts an array with this many items.
    pub(super) fn array(&mut self, items: usize) -> &mut Self {
        self.head(ARRAY, items as u64)
    }

    /// Starts a map with one entry, which is how an enum variant with fields is encoded.
    pub(super) fn variant(&mut self, name: &str) -> &mut Self {
        self.map(1).text(name)
    }

    /// Starts a map with this many entries.
    pub(super) fn map(&mut self, entries: usize) -> &mut Self {
        self.head(MAP, entries as u64)
    }

    /// Writes true or false.
    pub(super) fn bool(&mut self, is: bool) -> &mut Self {
        self.0.push(if is { TRUE } else { FALSE });
        self
    }

    /// Writes null.
    pub(super) fn null(&mut self) -> &mut Self {
        self.0.push(NULL);
        self
    }
}

/// Reads items in sequence; `None` if the next item is not of the requested type.
#[derive(Clone, Copy)]
pub(super) struct CborReader<'a>(pub(super) &'a [u8]);

impl<'a> CborReader<'a> {
    fn take(&mut self, length: usize) -> Option<&'a [u8]> {
        let (taken, rest) = self.0.split_at_checked(length)?;
        self.0 = rest;
        Some(taken)
    }

    fn head(&mut self, major: u8) -> Option<u64> {
        let (first, rest) = self.0.split_first()?;
        if first >> 5 != major {
            return None;
        }
        self.0 = rest;
        let length = match first & 0x1f {
            n @ 0..=0x17 => return Some(u64::from(n)),
            n @ 0x18..=0x1b => 1 << (n - 0x18),
            _ => return None,
        };
        Some(self.take(length)?.iter().fold(0, |n, byte| n << 8 | u64::from(*byte)))
    }

    /// Reads an unsigned integer that fits `T`.
    pub(super) fn uint<T: TryFrom<u64>>(&mut self) -> Option<T> {
        T::try_from(self.head(UINT)?).ok()
    }

    /// Reads a byte string.
    pub(super) fn bytes(&mut self) -> Option<&'a [u8]> {
        let length = self.head(BYTES)?;
        self.take(usize::try_from(length).ok()?)
    }

    /// Reads an id of 16 bytes.
    pub(super) fn id(&mut self) -> Option<[u8; 16]> {
        self.bytes()?.try_into().ok()
    }

    /// Reads exactly this text.
    pub(super) fn word(&mut self, text: &str) -> Option<()> {
        let length = self.head(TEXT)?;
        (self.take(usize::try_from(length).ok()?)? == text.as_bytes()).then_some(())
    }

    /// Reads the start of an array and returns its length.
    pub(super) fn items(&mut self) -> Option<usize> {
        usize::try_from(self.head(ARRAY)?).ok()
    }

    /// Reads the start of an array of this length.
    pub(super) fn array(&mut self, items: usize) -> Option<()> {
        (self.items()? == items).then_some(())
    }

    /// Reads the start of a map with this many entries.
    pub(super) fn map(&mut self, entries: u64) -> Option<()> {
        (self.head(MAP)? == entries).then_some(())
    }

    /// Reads the start of this enum variant.
    pub(super) fn variant(&mut self, name: &str) -> Option<()> {
        self.map(1)?;
        self.word(name)
    }

    /// Reads true or false.
    pub(super) fn bool(&mut self) -> Option<bool> {
        match self.take(1)? {
            [FALSE] => Some(false),
            [TRUE] => Some(true),
            _ => None,
        }
    }

    /// Reads null.
    pub(super) fn null(&mut self) -> Option<()> {
        (self.take(1)? == [NULL]).then_some(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::wire::to_cbor;

    #[test]
    fn numbers_and_strings_equal_those_of_the_general_encoder() {
        for n in [0, 23, 24, 255, 256, 65_535, 65_536, u64::from(u32::MAX), 1 << 32, u64::MAX] {
            let mut bytes = Vec::new();
            CborWriter(&mut bytes).uint(n);
            assert_eq!(bytes, to_cbor(&n));
            assert_eq!(CborReader(&bytes).uint(), Some(n));
            assert_eq!(CborReader(&bytes).uint::<u8>().map(u64::from), u8::try_from(n).ok().map(u64::from));
            assert_eq!(CborReader(&bytes[..bytes.len() - 1]).uint::<u64>(), None);
        }
        for length in [0, 23, 24, 300] {
            let (data, mut bytes) = (alloc::vec![7; length], Vec::new());
            CborWriter(&mut bytes).bytes(&data);
            assert_eq!(bytes, to_cbor(&crate::bytes::Bytes::from(data.clone())));
            assert_eq!(CborReader(&bytes).bytes(), Some(&data[..]));
            assert_eq!(CborReader(&bytes).uint::<u64>(), None);
        }
    }
}
