//! Version 2 of a ticket: the words of an invitation, and the inviting device. The ticket grants the same access as the
//! words, and expires with the invitation.
//!
//! The content is the index of each word in the list, 2 bytes each, and the device's public key, 32 bytes.

use std::{fmt, str::FromStr};

use libp2p::{Multiaddr, PeerId};
use rc_membership::VerificationKey;

use super::{TicketError, fitting_addresses, read, write};
use crate::membership::{
    key_of, peer_of,
    words::{WORDS_BYTES, from_bytes, to_bytes},
};

const VERSION: char = '2';
const KEY_BYTES: usize = 32;

/// The words of an invitation, for a device that does not find the inviter by itself.
#[derive(Clone, PartialEq, Eq)]
pub struct WordsTicket {
    words: String,
    inviter: PeerId,
    addresses: Vec<Multiaddr>,
}

impl WordsTicket {
    /// A ticket with the first [`super::TICKET_ADDRESSES_MAX`] addresses. `None` if the words are not valid, or
    /// the device has no ed25519 key.
    #[must_use]
    pub fn new(words: &str, inviter: PeerId, addresses: impl IntoIterator<Item = Multiaddr>) -> Option<Self> {
        let is_valid = to_bytes(words).is_some() && key_of(&inviter).is_some();
        is_valid.then(|| Self { words: words.to_owned(), inviter, addresses: fitting_addresses(addresses) })
    }

    /// The words, as [`crate::read_words`] returns them.
    #[must_use]
    pub fn words(&self) -> &str {
        &self.words
    }

    /// The device that gives the invitation.
    #[must_use]
    pub fn inviter(&self) -> PeerId {
        self.inviter
    }

    /// The addresses of that device.
    #[must_use]
    pub fn addresses(&self) -> &[Multiaddr] {
        &self.addresses
    }
}

impl fmt::Display for WordsTicket {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let words = to_bytes(&self.words).ok_or(fmt::Error)?;
        let key = key_of(&self.inviter).ok_or(fmt::Error)?;
        f.write_str(&write(VERSION, &[&words[..], &key.0].concat(), &self.addresses))
    }
}

/// Hides the words, because `{:?}` puts tickets into logs.
impl fmt::Debug for WordsTicket {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("WordsTicket")
            .field("inviter", &self.inviter)
            .field("addresses", &self.addresses)
            .finish_non_exhaustive()
    }
}

impl FromStr for WordsTicket {
    type Err = TicketError;

    fn from_str(text: &str) -> Result<Self, TicketError> {
        let (content, addresses) = read::<{ WORDS_BYTES + KEY_BYTES }>(VERSION, text)?;
        let (words, key) = content.split_first_chunk::<WORDS_BYTES>().ok_or(TicketError::Malformed)?;
        let key = VerificationKey(key.try_into().map_err(|_| TicketError::Malformed)?);
        let inviter = peer_of(&key).ok_or(TicketError::Malformed)?;
        let words = from_bytes(words).ok_or(TicketError::Malformed)?;
        Ok(Self { words, inviter, addresses })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{ClusterSecret, JoinTicket};

    fn ticket() -> WordsTicket {
        let inviter = peer_of(&VerificationKey([7; 32])).expect("a peer id");
        let addresses = ["/ip4/192.168.1.20/tcp/4001", "/ip4/10.0.0.7/tcp/4001"];
        let addresses = addresses.map(|address| address.parse().expect("an address"));
        WordsTicket::new("canal ozone lizard", inviter, addresses).expect("words of the list")
    }

    /// A ticket must be readable by the next version of the program.
    #[test]
    fn text_is_stable_and_short() {
        let text = ticket().to_string();
        assert_eq!(
            text,
            "rc2aa4qccae6qcbmbyha4dqobyha4dqobyha4dqobyha4dqobyha4dqobyha4dqobyhaieajqfiaekamd5bbacauaaaa4da7ijx7yare"
        );
        assert!(text.len() < 110, "{}", text.len());
        assert_eq!(text.to_uppercase().parse(), Ok(ticket()), "QR codes are upper case");
    }

    #[test]
    fn each_version_is_told_from_the_other() {
        assert_eq!(ticket().to_string().parse::<JoinTicket>(), Err(TicketError::OtherVersion('2')));
        let secret = JoinTicket::new(ClusterSecret::from([1; 32]), []).to_string();
        assert_eq!(secret.parse::<WordsTicket>(), Err(TicketError::OtherVersion('1')));
        assert!(!format!("{:?}", ticket()).contains("canal"));
    }

    #[test]
    fn only_words_of_the_list_make_a_ticket() {
        for words in ["", "canal ozone", "canal ozone lizzard", "canal ozone lizard wagon"] {
            assert_eq!(WordsTicket::new(words, ticket().inviter(), []), None, "{words}");
        }
    }
}
