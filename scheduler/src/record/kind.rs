//! Builds the kinds of facts from one table: their numbers, their keys, and the forms of the keys in hashes and on disk.

use crate::id::{DeviceId, Epoch, Incarnation, TaskId};
use alloc::vec::Vec;

/// Defines [`Fact`](super::Fact), [`FactKey`](super::FactKey) and [`FactKind`](super::FactKind). A row of the table
/// names a variant, the type of its fact, the number of its kind, and the fields that make up its key.
macro_rules! facts {
    ($($name:ident($body:ty) = $number:literal { $($field:ident: $type:ty),+ })+) => {
        /// One fact.
        #[derive(Clone, PartialEq, Eq, Debug)]
        #[expect(missing_docs, reason = "each variant wraps a documented type")]
        pub enum Fact {
            $($name($body),)+
            /// A fact of a newer version: stored and passed on, not interpreted.
            Unknown {
                /// The number of its kind on the wire.
                kind: u8,
                /// Its encoded body.
                body: Bytes,
            },
        }

        /// The key that identifies a fact.
        #[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
        #[expect(missing_docs, reason = "each variant has the fields that make up the key of the fact of its name")]
        pub enum FactKey {
            $($name($($type),+),)+
            /// Kind and hash of the body.
            Unknown(u8, [u8; 16]),
        }

        /// The kinds that this version knows, with their numbers on the wire, in hashes and on disk.
        #[derive(Clone, Copy)]
        #[repr(u8)]
        pub(crate) enum FactKind {
            $($name = $number,)+
        }

        $(const _: () = assert!(!super::kind::is_reserved($number), "this number has another meaning");)+

        /// The indices of the kinds in the table.
        enum KindIndex {
            $($name,)+
            Unknown,
        }

        impl FactKind {
            /// Whether this number has no meaning for this version of the core.
            pub(crate) const fn is_free(number: u8) -> bool {
                Self::of(number).is_none() && !super::kind::is_reserved(number)
            }

            /// The kind with this number; `None` if this version does not know it.
            pub(crate) const fn of(number: u8) -> Option<Self> {
                match number {
                    $($number => Some(Self::$name),)+
                    _ => None,
                }
            }
        }

        impl Fact {
            /// The key under which the record keeps it.
            #[must_use]
            pub fn key(&self) -> FactKey {
                match self {
                    $(Self::$name(fact) => FactKey::$name($(fact.$field),+),)+
                    Self::Unknown { kind, body } => {
                        let mut hash = [0; 16];
                        hash.copy_from_slice(&blake3::hash(body).as_bytes()[..16]);
                        FactKey::Unknown(*kind, hash)
                    }
                }
            }

            /// The index of its kind in the table of kinds, from 0.
            #[must_use]
            pub const fn kind(&self) -> usize {
                match self {
                    $(Self::$name(_) => KindIndex::$name as usize,)+
                    Self::Unknown { .. } => KindIndex::Unknown as usize,
                }
            }

            /// The writer; `None` if this version does not understand the fact.
            #[must_use]
            pub const fn writer(&self) -> Option<DeviceId> {
                match self {
                    $(Self::$name(fact) => Some(fact.by),)+
                    Self::Unknown { .. } => None,
                }
            }
        }

        impl FactKey {
            /// How many kinds of keys there are.
            pub const KINDS: usize = KindIndex::Unknown as usize + 1;

            /// The index of its kind in the table of kinds, from 0.
            #[must_use]
            pub const fn kind(&self) -> usize {
                match self {
                    $(Self::$name(..) => KindIndex::$name as usize,)+
                    Self::Unknown(..) => KindIndex::Unknown as usize,
                }
            }

            /// Calls `next` with the number of the kind, and then with each field.
            #[inline]
            fn parts(&self, mut next: impl FnMut(KeyPart)) {
                match *self {
                    // A cancel of round 0 leaves the round out, so that its key is the same as in versions without
                    // rounds.
                    Self::CancelAsked(by, 0) => {
                        next(KeyPart::Byte(FactKind::CancelAsked as u8));
                        next(by.into());
                    }
                    $(Self::$name($($field),+) => {
                        next(KeyPart::Byte($number));
                        $(next($field.into());)+
                    })+
                    Self::Unknown(kind, hash) => {
                        next(KeyPart::Byte(super::kind::UNKNOWN));
                        next(KeyPart::Byte(kind));
                        next(KeyPart::Id(hash));
                    }
                }
            }

            /// A 64-bit hash that identifies a fact.
            #[must_use]
            pub fn hash(&self) -> u64 {
                let mut mix = KeyHasher::default();
                self.parts(|part| part.mix(&mut mix));
                mix.0
            }

            /// Appends the short, exact form under which devices store the fact, at most 33 bytes.
            pub fn write(&self, out: &mut Vec<u8>) {
                self.parts(|part| part.write(out));
            }
        }
    };
}
pub(super) use facts;

/// The kind number that stands for unknown facts in hashes and on disk.
pub(super) const UNKNOWN: u8 = 9;

/// Whether no kind may have this number. [`UNKNOWN`] also means a copied lease on the wire, and 10 means a tombstone on
/// disk.
pub(super) const fn is_reserved(number: u8) -> bool {
    matches!(number, 0 | UNKNOWN | 10)
}

/// A part of a key: an id, or an integer in the width that it has on disk.
pub(super) enum KeyPart {
    Byte(u8),
    Number(u32),
    Long(u64),
    Id([u8; 16]),
}

impl From<u32> for KeyPart {
    fn from(number: u32) -> Self {
        Self::Number(number)
    }
}

impl From<Epoch> for KeyPart {
    fn from(epoch: Epoch) -> Self {
        Self::Long(epoch.0)
    }
}

impl From<Incarnation> for KeyPart {
    fn from(inc: Incarnation) -> Self {
        Self::Long(u64::from(inc.boots) << 32 | u64::from(inc.wakes))
    }
}

impl From<DeviceId> for KeyPart {
    fn from(device: DeviceId) -> Self {
        Self::Id(device.0)
    }
}

impl From<TaskId> for KeyPart {
    fn from(task: TaskId) -> Self {
        Self::Id(task.0)
    }
}

impl KeyPart {
    pub(super) fn write(self, out: &mut Vec<u8>) {
        match self {
            Self::Byte(byte) => out.push(byte),
            Self::Number(number) => out.extend_from_slice(&number.to_be_bytes()),
            Self::Long(number) => out.extend_from_slice(&number.to_be_bytes()),
            Self::Id(id) => out.extend_from_slice(&id),
        }
    }

    pub(super) fn mix(self, into: &mut KeyHasher) {
        match self {
            Self::Byte(byte) => into.word(byte.into()),
            Self::Number(number) => into.word(number.into()),
            Self::Long(number) => into.word(number),
            Self::Id(id) => into.id(&id),
        };
    }
}

/// A small multiplicative hash (the finaliser of SplitMix64 over a running sum).
pub(super) struct KeyHasher(pub(super) u64);

impl Default for KeyHasher {
    fn default() -> Self {
        Self(0x9e37_79b9_7f4a_7c15)
    }
}

impl KeyHasher {
    pub(super) fn word(&mut self, word: u64) -> &mut Self {
        let mut z = (self.0 ^ word).wrapping_add(0x9e37_79b9_7f4a_7c15);
        z = (z ^ (z >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
        z = (z ^ (z >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
        self.0 = z ^ (z >> 31);
        self
    }

    pub(super) fn tag(&mut self, tag: u8) -> &mut Self {
        self.word(u64::from(tag))
    }

    pub(super) fn id(&mut self, id: &[u8; 16]) -> &mut Self {
        let id = u128::from_le_bytes(*id);
        let low = id as u64;
        let high = (id >> 64) as u64;
        self.word(low).word(high)
    }
}

#[cfg(test)]
mod tests {
    use super::super::FactKey;
    use crate::id::{DeviceId, Epoch, Incarnation, TaskId};
    use alloc::string::String;
    use alloc::vec::Vec;

    /// Devices of all versions compare these hashes, and read the keys that earlier versions stored.
    #[test]
    fn hashes_and_stored_keys_never_change() {
        let (by, inc) = (DeviceId([1; 16]), Incarnation { boots: 3, wakes: 4 });
        let (epoch, dep) = (Epoch::new(7, 1, 0xabc), TaskId(core::array::from_fn(|n| n as u8)));
        for (key, hash, stored) in [
            (FactKey::Submitted(by), 0x03816cdbadfa4b40, "0101010101010101010101010101010101"),
            (FactKey::Leased(epoch), 0xcca1cd4f1a272db0, "020000000701000abc"),
            (
                FactKey::Closed(epoch, by, inc),
                0x8592cbd791a131d8,
                "030000000701000abc010101010101010101010101010101010000000300000004",
            ),
            (FactKey::CancelAsked(by, 0), 0xaafd7b817657c12d, "0401010101010101010101010101010101"),
            (FactKey::CancelAsked(by, 2), 0xa7c44ef9c493bd9c, "040101010101010101010101010101010100000002"),
            (FactKey::Reopened(2, by), 0x8a399f8c6f622857, "050000000201010101010101010101010101010101"),
            (
                FactKey::DepDone(dep, by),
                0x414b7e39431cd40e,
                "06000102030405060708090a0b0c0d0e0f01010101010101010101010101010101",
            ),
            (
                FactKey::Settled(2, 9, by, inc),
                0x3da2790502dea245,
                "070000000200000009010101010101010101010101010101010000000300000004",
            ),
            (FactKey::Committed(2, 9, by), 0xe60f5ae84722a453, "08000000020000000901010101010101010101010101010101"),
            (FactKey::Unknown(77, dep.0), 0xc083d1c95a1da99e, "094d000102030405060708090a0b0c0d0e0f"),
        ] {
            let mut bytes = Vec::new();
            key.write(&mut bytes);
            let hex: String = bytes.iter().map(|byte| alloc::format!("{byte:02x}")).collect();
            assert_eq!((key.hash(), hex.as_str()), (hash, stored), "{key:?}");
        }
    }
}
