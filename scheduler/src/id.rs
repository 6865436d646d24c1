//! Identifiers of devices, tasks, batches, incarnations and epochs. Each is a small `Copy` value with one text form.

use alloc::string::String;
use core::cmp::Ordering;
use core::fmt;
use core::str::FromStr;
use serde::de::{Deserialize, Deserializer, Error as _};
use serde::ser::{Serialize, Serializer};

/// A device's id: the first 128 bits of the blake3 hash of its public key. The network proves it; the core only
/// compares it.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Default)]
pub struct DeviceId(pub [u8; 16]);

/// A list of devices that is usually too short to need the heap.
pub(crate) type FewDevices = smallvec::SmallVec<DeviceId, 4>;

/// A task's id: 48 bits of wall-clock milliseconds, for people only, and 80 bits of a hash of the request.
///
/// The first 48 bits are zero for a task with an idempotency key, so that the same key and specification give the same
/// id on any device.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Default)]
pub struct TaskId(pub [u8; 16]);

/// A batch's id: 48 bits of wall-clock milliseconds, or zero with an idempotency key, and 80 bits that distinguish it
/// from others.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Default)]
pub struct BatchId(pub [u8; 16]);

impl BatchId {
    /// Stands before the last two bytes in the ids of a large batch.
    const LARGE: [u8; 3] = *b"prt";

    /// The id of a large batch, which has more tasks than one submit takes, or of one of its parts. Number 0 is the
    /// batch as a whole. Replaces the last five bytes.
    #[must_use]
    pub fn with_part(mut self, number: u16) -> Self {
        self.0[11..14].copy_from_slice(&Self::LARGE);
        self.0[14..].copy_from_slice(&number.to_be_bytes());
        self
    }

    /// The number that [`Self::with_part`] was given; `None` for an ordinary batch.
    #[must_use]
    pub fn part(self) -> Option<u16> {
        (self.0[11..14] == Self::LARGE).then(|| u16::from_be_bytes([self.0[14], self.0[15]]))
    }

    /// The batch that users know: the large one if this is a part, else this one.
    #[must_use]
    pub fn whole(self) -> Self {
        if self.part().is_some() { self.with_part(0) } else { self }
    }
}

/// One life of a device: it ends whenever the device may have missed something.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug, Default, serde::Serialize, serde::Deserialize)]
pub struct Incarnation {
    /// Times the process has started; on disk before the first frame leaves.
    pub boots: u32,
    /// Times since then that the device slept or was declared dead by a peer.
    pub wakes: u32,
}

/// The fencing token of a lease: `term << 32 | n << 24 | tag`, so that a later lease is greater and two granters never
/// share one.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug, Default, serde::Serialize, serde::Deserialize)]
#[serde(transparent)]
pub struct Epoch(pub u64);

/// A coordinator's term of office: larger than every term it had heard of when it began.
pub type Term = u32;

impl Epoch {
    /// Builds an epoch; `n` counts leases within a term (8 bits), `tag` distinguishes coordinators (24 bits).
    #[must_use]
    pub const fn new(term: Term, n: u32, tag: u32) -> Self {
        Self(((term as u64) << 32) | (((n & 0xff) as u64) << 24) | (tag & 0xff_ffff) as u64)
    }

    /// The term in which the lease was granted.
    #[must_use]
    pub const fn term(self) -> Term {
        (self.0 >> 32) as u32
    }

    /// The number of the lease within its term.
    #[must_use]
    pub const fn n(self) -> u32 {
        ((self.0 >> 24) & 0xff) as u32
    }

    /// The term and the number of the lease that directly follows.
    pub(crate) const fn next(self) -> (Term, u32) {
        match self.n() {
            0xff => (self.term().saturating_add(1), 0),
            n => (self.term(), n + 1),
        }
    }
}

impl fmt::Display for Epoch {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}.{}.{:06x}", self.term(), self.n(), self.0 & 0xff_ffff)
    }
}

impl fmt::Display for Incarnation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}.{}", self.boots, self.wakes)
    }
}

impl TaskId {
    /// Ids of keyed tasks are below this one, all others are not.
    pub(crate) const FIRST_TIMED: Self = Self([0, 0, 0, 0, 0, 1, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0]);

    /// Builds an id from wall milliseconds (zero for a keyed task) and a hash.
    #[must_use]
    pub fn new(wall_ms: u64, hash: &[u8; 32]) -> Self {
        let mut id = [0; 16];
        id[..6].copy_from_slice(&wall_ms.to_be_bytes()[2..]);
        id[6..].copy_from_slice(&hash[..10]);
        Self(id)
    }

    /// The milliseconds in the id; zero for a keyed task.
    #[must_use]
    pub fn wall_ms(&self) -> u64 {
        self.0[..6].iter().fold(0, |ms, byte| ms << 8 | u64::from(*byte))
    }
}

impl TaskId {
    /// The first and last id whose text starts with this prefix; `None` if there are none.
    #[must_use]
    pub fn with_prefix(prefix: &str) -> Option<(Self, Self)> {
        let bound = |fill: char| -> Option<Self> {
            let mut text = String::from(prefix);
            // The first character encodes only three bits.
            let first = if fill == 'z' && prefix.is_empty() { "7" } else { "" };
            text.push_str(first);
            while text.len() < ID_CHARS {
                text.push(fill);
            }
            text.parse().ok()
        };
        Some((bound('0')?, bound('z')?))
    }
}

/// Crockford's base 32, lower case, without `i l o u`, so that an id can be read aloud.
const ALPHABET: &[u8; 32] = b"0123456789abcdefghjkmnpqrstvwxyz";

/// Characters in a written id.
pub const ID_CHARS: usize = 26;

/// The text is not an id.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct ParseIdError;

impl fmt::Display for ParseIdError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "an id is {ID_CHARS} characters of 0-9 and a-z without i, l, o, u")
    }
}

impl core::error::Error for ParseIdError {}

fn write_base32(id: &[u8; 16], f: &mut fmt::Formatter<'_>) -> fmt::Result {
    let mut value = u128::from_be_bytes(*id);
    let mut text = [0u8; ID_CHARS];
    for slot in text.iter_mut().rev() {
        *slot = ALPHABET[(value & 31) as usize];
        value >>= 5;
    }
    f.pad(core::str::from_utf8(&text).unwrap_or_default())
}

fn read_base32(text: &str) -> Result<[u8; 16], ParseIdError> {
    if text.len() != ID_CHARS {
        return Err(ParseIdError);
    }
    let mut value = 0u128;
    for (place, byte) in text.bytes().enumerate() {
        let digit = ALPHABET.binary_search(&byte.to_ascii_lowercase()).map_err(|_| ParseIdError)?;
        if place == 0 && digit > 7 {
            return Err(ParseIdError);
        }
        value = value << 5 | digit as u128;
    }
    Ok(value.to_be_bytes())
}

macro_rules! id_traits {
    ($name:ident) => {
        /// The order of the written ids. Comparing two integers is faster than sixteen bytes, and maps are searched by
        /// id all the time.
        impl Ord for $name {
            #[inline]
            fn cmp(&self, other: &Self) -> Ordering {
                u128::from_be_bytes(self.0).cmp(&u128::from_be_bytes(other.0))
            }
        }
        impl PartialOrd for $name {
            #[inline]
            fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
                Some(self.cmp(other))
            }
        }
        impl fmt::Display for $name {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                write_base32(&self.0, f)
            }
        }
        impl fmt::Debug for $name {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                write_base32(&self.0, f)
            }
        }
        impl FromStr for $name {
            type Err = ParseIdError;
            fn from_str(text: &str) -> Result<Self, ParseIdError> {
                read_base32(text).map(Self)
            }
        }
        impl Serialize for $name {
            fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
                if serializer.is_human_readable() {
                    serializer.serialize_str(&alloc::format!("{self}"))
                } else {
                    serializer.serialize_bytes(&self.0)
                }
            }
        }
        impl<'de> Deserialize<'de> for $name {
            fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
                if deserializer.is_human_readable() {
                    String::deserialize(deserializer)?.parse().map_err(D::Error::custom)
                } else {
                    serde_bytes::deserialize::<serde_bytes::ByteArray<16>, D>(deserializer)
                        .map(|bytes| Self(bytes.into_array()))
                }
            }
        }
    };
}

id_traits!(DeviceId);
id_traits!(TaskId);
id_traits!(BatchId);
