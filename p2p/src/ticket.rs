//! Tickets: strings with which a device joins a cluster, and a few addresses to connect to first.
//!
//! `rc`, the version, and base32 (lower case, no padding) of `length u16 | content | count u8 | (length u8, multiaddr)… |
//! checksum 4`, all big-endian. The checksum is the first four bytes of the blake3 hash of everything before it. Case does
//! not matter when reading, so a QR code may use its compact upper-case mode.
//!
//! The content of version 1 is the cluster's secret, 32 bytes. Version 2 is in [`words`].

use std::{collections::HashSet, fmt, str::FromStr};

use libp2p::Multiaddr;

use crate::membership::ClusterSecret;

mod base32;
#[cfg(test)]
mod tests;
mod words;

pub use words::WordsTicket;

/// More addresses would make the QR code too dense to scan easily.
pub const TICKET_ADDRESSES_MAX: usize = 4;

const VERSION: char = '1';
const LENGTH_BYTES: usize = 2;
const SECRET_BYTES: usize = 32;
const CHECKSUM_BYTES: usize = 4;
/// Longer strings are rejected unread; a ticket with four of the longest addresses is shorter.
const TEXT_BYTES_MAX: usize = 2048;

/// An invitation to a cluster. It contains the cluster's secret: show it only to people you invite.
#[derive(Clone, PartialEq, Eq)]
pub struct JoinTicket {
    secret: ClusterSecret,
    addresses: Vec<Multiaddr>,
}

/// Why a text is not a usable ticket.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum TicketError {
    /// The text does not start like a ticket, or is far too long.
    #[error("this is not a ticket: tickets start with \"rc1\" or \"rc2\"")]
    NotATicket,
    /// The ticket has a format version that this program cannot read.
    #[error("this ticket has version {0}, which this program cannot read: install the same rc-node on both devices")]
    OtherVersion(char),
    /// A character that no ticket contains.
    #[error("character {position} of the ticket is invalid")]
    Character {
        /// Counted from 1.
        position: usize,
    },
    /// The end is missing, or the length at the beginning is wrong.
    #[error("the ticket is incomplete or contains a typing error")]
    Truncated,
    /// Some characters are wrong, or there are too many.
    #[error("the ticket contains a typing error: its checksum does not match")]
    Checksum,
    /// The checksum is right, but the content is invalid.
    #[error("the ticket is damaged: create another with `rc-node invite`")]
    Malformed,
}

impl JoinTicket {
    /// A ticket with the first [`TICKET_ADDRESSES_MAX`] addresses; skips addresses longer than 255 bytes.
    #[must_use]
    pub fn new(secret: ClusterSecret, addresses: impl IntoIterator<Item = Multiaddr>) -> Self {
        Self { secret, addresses: fitting_addresses(addresses) }
    }

    /// The ticket with these addresses in front of its own, as far as they fit.
    #[must_use]
    pub fn with_first_addresses(self, first: impl IntoIterator<Item = Multiaddr>) -> Self {
        let mut seen = HashSet::new();
        let distinct = first.into_iter().chain(self.addresses).filter(|address| seen.insert(address.clone()));
        Self::new(self.secret, distinct)
    }

    /// The cluster's secret.
    #[must_use]
    pub fn secret(&self) -> &ClusterSecret {
        &self.secret
    }

    /// The addresses to connect to first.
    #[must_use]
    pub fn addresses(&self) -> &[Multiaddr] {
        &self.addresses
    }
}

/// The first addresses that fit into a ticket.
fn fitting_addresses(addresses: impl IntoIterator<Item = Multiaddr>) -> Vec<Multiaddr> {
    addresses.into_iter().filter(|address| u8::try_from(address.len()).is_ok()).take(TICKET_ADDRESSES_MAX).collect()
}

/// Encodes a ticket as text.
fn write(version: char, content: &[u8], addresses: &[Multiaddr]) -> String {
    let mut body = content.to_vec();
    body.push(addresses.len() as u8);
    for address in addresses {
        body.push(address.len() as u8);
        body.extend_from_slice(address.as_ref());
    }

    let mut bytes = (body.len() as u16).to_be_bytes().to_vec();
    bytes.extend_from_slice(&body);
    let checksum = blake3::hash(&bytes);
    bytes.extend_from_slice(&checksum.as_bytes()[..CHECKSUM_BYTES]);
    format!("rc{version}{}", base32::encode(&bytes))
}

/// Reads the content of a ticket of this version, and the addresses.
fn read<const N: usize>(version: char, text: &str) -> Result<([u8; N], Vec<Multiaddr>), TicketError> {
    let text = text.trim();
    let head = text.get(..2).ok_or(TicketError::NotATicket)?;
    if !head.eq_ignore_ascii_case("rc") || text.len() > TEXT_BYTES_MAX {
        return Err(TicketError::NotATicket);
    }

    let mut rest = text[2..].chars();
    match rest.next() {
        Some(known) if known == version => {}
        Some(other) if other.is_ascii_digit() => return Err(TicketError::OtherVersion(other)),
        Some(_) => return Err(TicketError::NotATicket),
        None => return Err(TicketError::Truncated),
    }

    // The index counts from 0 and after the three characters of "rc1"; the position counts from 1 in the whole ticket.
    let decoded = base32::decode(rest.as_str()).map_err(|index| TicketError::Character { position: index + 4 })?;
    let bytes = decoded.bytes;
    let (length, _) = bytes.split_first_chunk::<LENGTH_BYTES>().ok_or(TicketError::Truncated)?;
    let checksum_start = LENGTH_BYTES + usize::from(u16::from_be_bytes(*length));
    let expected_length = checksum_start + CHECKSUM_BYTES;
    if bytes.len() < expected_length {
        return Err(TicketError::Truncated);
    }

    let (checksummed, checksum) = bytes.split_at(checksum_start);
    if !decoded.canonical
        || bytes.len() > expected_length
        || blake3::hash(checksummed).as_bytes()[..CHECKSUM_BYTES] != *checksum
    {
        return Err(TicketError::Checksum);
    }

    let (content, rest) = checksummed[LENGTH_BYTES..].split_first_chunk::<N>().ok_or(TicketError::Malformed)?;
    Ok((*content, read_addresses(rest).ok_or(TicketError::Malformed)?))
}

fn read_addresses(bytes: &[u8]) -> Option<Vec<Multiaddr>> {
    let (&count, mut rest) = bytes.split_first()?;
    if usize::from(count) > TICKET_ADDRESSES_MAX {
        return None;
    }

    let mut addresses = Vec::with_capacity(usize::from(count));
    for _ in 0..count {
        let (&length, tail) = rest.split_first()?;
        let (address, tail) = tail.split_at_checked(usize::from(length))?;
        addresses.push(Multiaddr::try_from(address.to_vec()).ok()?);
        rest = tail;
    }
    rest.is_empty().then_some(addresses)
}

impl fmt::Display for JoinTicket {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&write(VERSION, self.secret.as_bytes(), &self.addresses))
    }
}

/// Hides the secret, because `{:?}` puts tickets into logs.
impl fmt::Debug for JoinTicket {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Ticket").field("addresses", &self.addresses).finish_non_exhaustive()
    }
}

impl FromStr for JoinTicket {
    type Err = TicketError;

    fn from_str(text: &str) -> Result<Self, TicketError> {
        let (secret, addresses) = read::<SECRET_BYTES>(VERSION, text)?;
        Ok(Self { secret: ClusterSecret::from(secret), addresses })
    }
}
