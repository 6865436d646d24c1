//! The invitation handshake: a device that knows the words of an open invitation is given a ticket.
//!
//! ```text
//! joiner                         inviter
//!   version, SPAKE2 message ───▶
//!                           ◀───  SPAKE2 message        with a random password if no invitation is open
//!   confirmation(initiator) ───▶
//!                           ◀───  confirmation(responder), or random bytes
//!                           ◀───  ticket, statements      each with its length
//! ```
//! SPAKE2 turns the words into a key that both ends share only if they use the same words; a recorded handshake does not
//! allow guessing them afterwards. Both peer ids, proven by Noise, are part of it, so nobody can relay the messages.
//! Each handshake is one guess, and an invitation ends after [`TRIES_MAX`] wrong ones. An outsider cannot tell whether
//! an invitation is open.

use std::io;

use futures::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt};
use libp2p::PeerId;
use spake2::{Ed25519Group, Identity, Password, Spake2};
use tokio::sync::{mpsc, oneshot};

use super::{
    AdmissionError, LocalMembership,
    certificate_exchange::{PART_BYTES_MAX, receive_part},
    proof::{HandshakeRole, random, send},
};
use crate::ticket::JoinTicket;

/// The first byte of this handshake, where a member would send the version of its proof.
pub(super) const VERSION: u8 = 3;
/// Wrong guesses that end an invitation. Three of 2,048 words are 33 bits, so all these guesses together have one chance
/// in 86 million.
const TRIES_MAX: u32 = 100;
const MESSAGE_BYTES: usize = 33;
const TICKET_BYTES_MAX: usize = 2048;
const DOMAIN: &[u8] = b"rcnode invitation";
const WORDS: usize = 3;
/// The size of an invitation's words in a ticket.
pub(crate) const WORDS_BYTES: usize = 2 * WORDS;
/// This many leading letters identify a word of the list.
const DISTINCT_LETTERS: usize = 4;

/// Three random words for an invitation, separated by spaces.
///
/// # Errors
/// When the system cannot provide randomness.
pub fn random_words() -> Result<String, io::Error> {
    let list = bip39::Language::English.word_list();
    let mut bytes = [0; WORDS_BYTES];
    getrandom::fill(&mut bytes).map_err(io::Error::other)?;

    // The list has 2,048 words, which divides 65,536, so the remainder makes every word equally likely.
    let words: Vec<_> = bytes.as_chunks().0.iter().map(|pair| list[word_index(pair) % list.len()]).collect();
    Ok(words.join(" "))
}

/// Reads two big-endian bytes as an index into the word list.
fn word_index(pair: &[u8; 2]) -> usize {
    usize::from(u16::from_be_bytes(*pair))
}

/// Reads the words of an invitation as people type them: in any case, and the first four letters of each are enough.
/// `None` if they are not such words.
#[must_use]
pub fn read_words(text: &str) -> Option<String> {
    let typed: Vec<_> = text.split_whitespace().collect();
    let words: Vec<_> = typed.iter().filter_map(|word| find_word(word)).collect();
    (typed.len() == WORDS && words.len() == WORDS).then(|| words.join(" "))
}

/// Whether a word can be part of an invitation.
#[must_use]
pub fn is_word(typed: &str) -> bool {
    find_word(typed).is_some()
}

/// Finds a typed word in the list. Its first four letters are enough.
pub(super) fn find_word(typed: &str) -> Option<&'static str> {
    let typed = typed.to_ascii_lowercase();
    let may_be_prefix = typed.len() >= DISTINCT_LETTERS;
    let list = bip39::Language::English.word_list();
    list.iter().copied().find(|word| *word == typed || (may_be_prefix && word.starts_with(&typed)))
}

/// Encodes an invitation's words for a ticket, each as its index in the list.
pub(crate) fn to_bytes(words: &str) -> Option<[u8; WORDS_BYTES]> {
    let list = bip39::Language::English.word_list();
    let mut bytes = Vec::new();
    for word in words.split(' ') {
        let index = list.iter().position(|known| *known == word)?;
        bytes.extend((index as u16).to_be_bytes());
    }
    bytes.try_into().ok()
}

/// Reads what [`to_bytes`] wrote.
pub(crate) fn from_bytes(bytes: &[u8; WORDS_BYTES]) -> Option<String> {
    let list = bip39::Language::English.word_list();
    let words: Option<Vec<_>> = bytes.as_chunks().0.iter().map(|pair| list.get(word_index(pair)).copied()).collect();
    Some(words?.join(" "))
}

/// All that a device needs to become a member.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct JoinCredentials {
    /// The ticket of the cluster.
    pub ticket: JoinTicket,
    /// The root key and the statements of a certified cluster; empty if the cluster is not certified.
    pub statements: Vec<u8>,
}

/// A device that knows the words of the open invitation.
#[derive(Debug)]
pub struct JoinRequest {
    peer: PeerId,
    answer: oneshot::Sender<JoinCredentials>,
}

impl JoinRequest {
    /// The device.
    #[must_use]
    pub fn peer(&self) -> PeerId {
        self.peer
    }

    /// Admits the device by sending it the credentials. Dropping the request refuses the device.
    pub fn welcome(self, credentials: JoinCredentials) {
        // An error means that the device has disconnected; it may ask again.
        let _ = self.answer.send(credentials);
    }
}

/// The devices that know the words of an invitation, in order of arrival. Dropping this ends the invitation.
#[derive(Debug)]
pub struct JoinRequests(mpsc::Receiver<JoinRequest>);

impl JoinRequests {
    /// The next device; `None` once the invitation has ended after too many wrong guesses, or because another one was
    /// opened. Cancel safe.
    pub async fn next(&mut self) -> Option<JoinRequest> {
        self.0.recv().await
    }
}

/// The invitation that is open at this node.
pub(super) struct ActiveInvitation {
    words: String,
    tries: u32,
    requests: mpsc::Sender<JoinRequest>,
}

impl ActiveInvitation {
    pub(super) fn new(words: String) -> (Self, JoinRequests) {
        let (requests, receiver) = mpsc::channel(1);
        (Self { words, tries: 0, requests }, JoinRequests(receiver))
    }
}

/// The password for one handshake.
struct HandshakePassword {
    bytes: Vec<u8>,
    /// The channel for a device that knows the password. `None` if no invitation is open.
    requests: Option<mpsc::Sender<JoinRequest>>,
}

impl LocalMembership {
    /// Whether an invitation is open.
    pub(crate) fn is_inviting(&self) -> bool {
        self.invitation().as_ref().is_some_and(|invitation| !invitation.requests.is_closed())
    }

    /// Returns the words of the open invitation. Without an invitation, returns random bytes that nobody can guess.
    fn password(&self) -> Result<HandshakePassword, AdmissionError> {
        let mut open = self.invitation();
        if open.as_ref().is_some_and(|invitation| invitation.requests.is_closed()) {
            *open = None;
        }
        match &*open {
            Some(invitation) => Ok(HandshakePassword {
                bytes: invitation.words.clone().into_bytes(),
                requests: Some(invitation.requests.clone()),
            }),
            None => Ok(HandshakePassword { bytes: random()?.to_vec(), requests: None }),
        }
    }

    /// Whether a guess is right, and the invitation that it was made for is still open. Counts a wrong guess.
    ///
    /// The invitation may have ended during the handshake. Without this check, many handshakes that begin at once would
    /// get more than [`TRIES_MAX`] guesses.
    fn accept_guess(&self, requests: &mpsc::Sender<JoinRequest>, is_right: bool) -> bool {
        let mut open = self.invitation();
        let Some(invitation) = open.as_mut().filter(|invitation| invitation.requests.same_channel(requests)) else {
            return false;
        };
        if is_right {
            return true;
        }

        invitation.tries += 1;
        if invitation.tries >= TRIES_MAX {
            tracing::warn!("the invitation has ended: too many devices tried wrong words");
            *open = None;
        }
        false
    }
}

fn confirmation(key: &[u8], role: HandshakeRole, joiner_message: &[u8], inviter_message: &[u8]) -> blake3::Hash {
    let mut hasher = blake3::Hasher::new_keyed(blake3::hash(key).as_bytes());
    hasher.update(DOMAIN).update(&[VERSION, role as u8]).update(joiner_message).update(inviter_message);
    hasher.finalize()
}

async fn receive<const N: usize, S: AsyncRead + Unpin>(stream: &mut S) -> Result<[u8; N], AdmissionError> {
    let mut bytes = [0; N];
    stream.read_exact(&mut bytes).await?;
    Ok(bytes)
}

/// Runs the handshake on the inviter's side; the version has already been read. Also returns `Ok` if the peer is refused.
pub(super) async fn answer<S>(stream: &mut S, membership: &LocalMembership, peer: &PeerId) -> Result<(), AdmissionError>
where
    S: AsyncRead + AsyncWrite + Unpin,
{
    let peer_message: [u8; MESSAGE_BYTES] = receive(stream).await?;
    let HandshakePassword { bytes: password, requests } = membership.password()?;
    let joiner = peer.to_bytes();
    let inviter = membership.me().to_bytes();
    let (state, own_message) =
        Spake2::<Ed25519Group>::start_b(&Password::new(&password), &Identity::new(&joiner), &Identity::new(&inviter));
    send(stream, &own_message).await?;

    let peer_confirmation = blake3::Hash::from_bytes(receive(stream).await?);
    // An invalid message is a wrong guess.
    let key = state.finish(&peer_message).ok();
    let confirmed_key =
        key.filter(|key| peer_confirmation == confirmation(key, HandshakeRole::Initiator, &peer_message, &own_message));
    let requests = requests.filter(|requests| membership.accept_guess(requests, confirmed_key.is_some()));
    let (Some(key), Some(requests)) = (confirmed_key, requests) else {
        // The words are wrong, or no invitation is open. The peer gets random bytes in both cases.
        send(stream, &random()?).await?;
        stream.close().await?;
        return Ok(());
    };

    send(stream, confirmation(&key, HandshakeRole::Responder, &peer_message, &own_message).as_bytes()).await?;
    let (answer, answered) = oneshot::channel();
    // Asks the caller for the credentials. `send` fails if the invitation has just ended, and `answered` fails if the
    // caller refuses the device. In both cases the joiner only sees the connection close.
    if requests.send(JoinRequest { peer: *peer, answer }).await.is_ok()
        && let Ok(JoinCredentials { ticket, statements }) = answered.await
    {
        for part in [ticket.to_string().as_bytes(), &statements] {
            let length = u32::try_from(part.len()).map_err(io::Error::other)?;
            send(stream, &[&length.to_be_bytes(), part].concat()).await?;
        }
    }

    stream.close().await?;
    Ok(())
}

/// Runs the handshake on the joiner's side. Returns `None` if the peer has no invitation with these words, or refuses
/// this device.
pub(crate) async fn ask<S>(
    stream: &mut S,
    me: &PeerId,
    peer: &PeerId,
    words: &str,
) -> Result<Option<JoinCredentials>, AdmissionError>
where
    S: AsyncRead + AsyncWrite + Unpin,
{
    let joiner = me.to_bytes();
    let inviter = peer.to_bytes();
    let password = Password::new(words.as_bytes());
    let (state, own_message) =
        Spake2::<Ed25519Group>::start_a(&password, &Identity::new(&joiner), &Identity::new(&inviter));
    send(stream, &[&[VERSION], own_message.as_slice()].concat()).await?;

    let peer_message: [u8; MESSAGE_BYTES] = receive(stream).await?;
    let key =
        state.finish(&peer_message).map_err(|error| io::Error::new(io::ErrorKind::InvalidData, error.to_string()))?;
    send(stream, confirmation(&key, HandshakeRole::Initiator, &own_message, &peer_message).as_bytes()).await?;
    let peer_confirmation = blake3::Hash::from_bytes(receive(stream).await?);
    if peer_confirmation != confirmation(&key, HandshakeRole::Responder, &own_message, &peer_message) {
        return Ok(None);
    }

    let ticket = match receive_part(stream, TICKET_BYTES_MAX).await {
        // The words are right, but the inviter refused this device.
        Err(AdmissionError::Io(error)) if error.kind() == io::ErrorKind::UnexpectedEof => return Ok(None),
        ticket => ticket?,
    };
    let statements = receive_part(stream, PART_BYTES_MAX).await?;

    let ticket = String::from_utf8_lossy(&ticket).parse::<JoinTicket>();
    let ticket = ticket.map_err(|error| io::Error::new(io::ErrorKind::InvalidData, error.to_string()))?;
    Ok(Some(JoinCredentials { ticket, statements }))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::membership::{ClusterSecret, proof};
    use crate::parsers::MemoryPipe;

    fn inviter() -> LocalMembership {
        LocalMembership::new(&ClusterSecret::from([1; 32]), PeerId::random(), [], 8)
    }

    /// Tries these words at a node.
    async fn attempt(inviter: &LocalMembership, words: &str) -> Option<JoinCredentials> {
        let (left, right) = tokio::io::duplex(256);
        let mut left = MemoryPipe(left);
        let mut right = MemoryPipe(right);
        let me = PeerId::random();
        let host = inviter.me();
        let (asked, answered) =
            tokio::join!(ask(&mut left, &me, &host, words), proof::respond(&mut right, inviter, &me));
        assert!(matches!(answered, Err(AdmissionError::Guest)), "a guest is no member yet: {answered:?}");
        asked.unwrap_or_else(|error| panic!("{error}"))
    }

    #[tokio::test]
    async fn only_the_words_of_the_open_invitation_let_a_device_in() {
        let inviter = inviter();
        assert!(attempt(&inviter, "canal ozone lizard").await.is_none(), "no invitation is open");
        let mut requests = inviter.invite("canal ozone lizard".to_owned());
        assert!(attempt(&inviter, "canal ozone wagon").await.is_none());
        let given =
            JoinCredentials { ticket: JoinTicket::new(ClusterSecret::from([1; 32]), []), statements: vec![7; 300] };
        let welcome = async { requests.next().await.expect("it knows the words").welcome(given.clone()) };
        assert_eq!(tokio::join!(attempt(&inviter, "canal ozone lizard"), welcome).0, Some(given));
        drop(requests);
        assert!(attempt(&inviter, "canal ozone lizard").await.is_none(), "the invitation has ended");
    }

    /// The lengths of the answers to a device that does not know the words.
    async fn overheard(inviter: &LocalMembership) -> (usize, usize) {
        let (left, right) = tokio::io::duplex(256);
        let me = PeerId::random();
        let host = inviter.me();
        let guess = async move {
            let mut stream = MemoryPipe(left);
            let joiner = me.to_bytes();
            let host = host.to_bytes();
            let (_, own_message) =
                Spake2::<Ed25519Group>::start_a(&Password::new(b"zoo"), &Identity::new(&joiner), &Identity::new(&host));
            send(&mut stream, &[&[VERSION], own_message.as_slice()].concat()).await.expect("it listens");
            let first: [u8; MESSAGE_BYTES] = receive(&mut stream).await.expect("an answer");
            send(&mut stream, &[7; blake3::OUT_LEN]).await.expect("it listens");
            let mut rest = Vec::new();
            stream.read_to_end(&mut rest).await.expect("an end");
            (first.len(), rest.len())
        };
        tokio::join!(guess, async move { proof::respond(&mut MemoryPipe(right), inviter, &me).await }).0
    }

    #[tokio::test]
    async fn a_stranger_cannot_tell_whether_an_invitation_is_open() {
        let inviter = inviter();
        let closed = overheard(&inviter).await;
        let _requests = inviter.invite("canal ozone lizard".to_owned());
        assert_eq!(overheard(&inviter).await, closed);
    }

    #[tokio::test]
    async fn an_invitation_ends_after_too_many_wrong_guesses() {
        let inviter = inviter();
        let mut requests = inviter.invite("canal ozone lizard".to_owned());
        for _ in 0..TRIES_MAX {
            assert!(attempt(&inviter, "wagon wagon wagon").await.is_none());
        }
        assert!(requests.next().await.is_none(), "it is closed");
        assert!(attempt(&inviter, "canal ozone lizard").await.is_none());
    }

    #[tokio::test]
    async fn a_handshake_that_began_before_the_end_of_the_invitation_is_refused() {
        let inviter = inviter();
        let mut requests = inviter.invite("canal ozone lizard".to_owned());
        // After one turn, the inviter has answered with the invitation's words, and waits for the confirmation.
        let mut slow_attempt = std::pin::pin!(attempt(&inviter, "canal ozone lizard"));
        assert!(futures::poll!(&mut slow_attempt).is_pending());

        for _ in 0..TRIES_MAX {
            assert!(attempt(&inviter, "wagon wagon wagon").await.is_none());
        }

        let (credentials, is_asked) = tokio::join!(slow_attempt, async { requests.next().await.is_some() });
        assert_eq!(credentials, None);
        assert!(!is_asked, "the device has reached an invitation that had ended");
    }

    #[test]
    fn words_are_read_as_they_are_typed() {
        for _ in 0..100 {
            let words = random_words().expect("randomness");
            assert_eq!(read_words(&words).as_ref(), Some(&words));
            let short: Vec<_> = words.split(' ').map(|word| &word[..word.len().min(DISTINCT_LETTERS)]).collect();
            assert_eq!(read_words(&short.join("  ").to_uppercase()), Some(words));
        }
        for not in ["", "canal ozone", "canal ozone lizard wagon", "canal ozone lizzard", "can ozo liz", "rc1aeba"] {
            assert_eq!(read_words(not), None, "{not}");
        }
    }
}
