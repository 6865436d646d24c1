//! The second half of the handshake in a certified cluster. Both ends prove that they belong to the cluster and
//! exchange all statements (certificates and revocations), so that membership changes arrive before any other data.
//!
//! ```text
//! initiator                                         responder
//!   hash of its statements, certificates ─────────▶
//!                                        ◀─────────  admitted, all statements     or: refused, and why
//!   admitted, all statements             ─────────▶                               or: refused, and why
//! ```
//! The statements are left out if the hashes are equal.

use std::io;

use futures::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt};
use libp2p::PeerId;

use super::proof::send;
use super::{AdmissionError, LocalMembership};

/// Limit on the bytes of one message. It fits the statements of thousands of devices.
pub(super) const PART_BYTES_MAX: usize = 4 << 20;
const HASH_BYTES: usize = 32;

const REFUSED: u8 = 0;
const ADMITTED: u8 = 1;

/// Sends `head` and `rest` as one length-prefixed message, which is called a part.
async fn send_part<S: AsyncWrite + Unpin>(stream: &mut S, head: &[u8], rest: &[u8]) -> Result<(), AdmissionError> {
    let length = u32::try_from(head.len() + rest.len()).map_err(io::Error::other)?;
    send(stream, &[&length.to_be_bytes(), head, rest].concat()).await
}

/// Receives a length-prefixed message.
pub(super) async fn receive_part<S>(stream: &mut S, bytes_max: usize) -> Result<Vec<u8>, AdmissionError>
where
    S: AsyncRead + Unpin,
{
    let mut length = [0; 4];
    stream.read_exact(&mut length).await?;
    let length = u32::from_be_bytes(length) as usize;
    if length > bytes_max {
        return Err(io::Error::new(io::ErrorKind::InvalidData, "the message is too long").into());
    }

    let mut part = Vec::new();
    // The buffer grows as bytes arrive, so that a length alone takes no memory.
    stream.take(length as u64).read_to_end(&mut part).await?;
    if part.len() < length { Err(io::Error::from(io::ErrorKind::UnexpectedEof).into()) } else { Ok(part) }
}

/// Tells the peer whether it belongs to the cluster. A member gets all statements, unless it has them already. A
/// refused peer gets the reasons, and the function fails.
async fn send_verdict<S>(
    stream: &mut S,
    membership: &LocalMembership,
    peer: &PeerId,
    is_member: bool,
    is_up_to_date: bool,
) -> Result<(), AdmissionError>
where
    S: AsyncWrite + Unpin,
{
    if !is_member {
        send_part(stream, &[REFUSED], &membership.encode_refusal(peer)).await?;
        stream.close().await?;
        return Err(AdmissionError::NotAMember(*peer));
    }

    let statements = if is_up_to_date { Vec::new() } else { membership.encode_statements() };
    send_part(stream, &[ADMITTED], &statements).await
}

/// Reads the peer's verdict and merges the statements in it. Returns whether the peer sent none, which means that both
/// ends have the same statements.
async fn read_verdict<S>(stream: &mut S, membership: &LocalMembership, peer: &PeerId) -> Result<bool, AdmissionError>
where
    S: AsyncRead + Unpin,
{
    let part = receive_part(stream, PART_BYTES_MAX).await?;
    let Some((verdict, statements)) = part.split_first() else {
        return Err(io::Error::from(io::ErrorKind::InvalidData).into());
    };
    membership.merge_received(peer, statements);
    if *verdict == ADMITTED { Ok(statements.is_empty()) } else { Err(AdmissionError::NotAMember(*peer)) }
}

/// Runs on the side that dialled.
pub(super) async fn initiate<S>(
    stream: &mut S,
    membership: &LocalMembership,
    peer: &PeerId,
) -> Result<(), AdmissionError>
where
    S: AsyncRead + AsyncWrite + Unpin,
{
    send_part(stream, &membership.statements_hash(), &membership.encode_certificates()).await?;
    let is_up_to_date = read_verdict(stream, membership, peer).await?;
    let is_member = membership.belongs(peer);
    send_verdict(stream, membership, peer, is_member, is_up_to_date).await
}

/// Runs on the side that was dialled.
pub(super) async fn respond<S>(
    stream: &mut S,
    membership: &LocalMembership,
    peer: &PeerId,
) -> Result<(), AdmissionError>
where
    S: AsyncRead + AsyncWrite + Unpin,
{
    let part = receive_part(stream, PART_BYTES_MAX).await?;
    let (hash, certificates) = part.split_at_checked(HASH_BYTES).ok_or(io::Error::from(io::ErrorKind::InvalidData))?;
    let is_member = membership.merge_received(peer, certificates);
    let is_up_to_date = hash == membership.statements_hash();

    send_verdict(stream, membership, peer, is_member, is_up_to_date).await?;
    read_verdict(stream, membership, peer).await?;
    // Checked again, because the statements that came with the peer's verdict may have ended its membership.
    if membership.belongs(peer) { Ok(()) } else { Err(AdmissionError::NotAMember(*peer)) }
}

#[cfg(test)]
mod tests {
    use rc_membership::{CertifiedRights, DeviceStanding, SecretKey, SignedStatement, StatementSet};

    use super::*;
    use crate::membership::{ClusterSecret, certified::peer_of, key_of, proof};
    use crate::parsers::MemoryPipe;

    /// Devices are called by a number, from which their keys are made; 0 is the recovery phrase.
    fn key(device: u8) -> SecretKey {
        SecretKey::new(&[device; 32])
    }

    fn certificate(device: u8, by: u8, rights: CertifiedRights) -> SignedStatement {
        SignedStatement::certificate(key(0).public(), &key(by), key(device).public(), rights)
    }

    fn revocation(device: u8, by: u8) -> SignedStatement {
        SignedStatement::revocation(key(0).public(), &key(by), key(device).public(), [])
    }

    fn node(device: u8, known: impl IntoIterator<Item = SignedStatement>) -> LocalMembership {
        let mut all = StatementSet::new(key(0).public());
        all.merge(known);
        plain(device).with_statements(Some(all), None)
    }

    fn plain(device: u8) -> LocalMembership {
        let me = peer_of(&key(device).public()).expect("a peer id");
        LocalMembership::new(&ClusterSecret::from([1; 32]), me, [], 8)
    }

    fn standing(at: &LocalMembership, device: u8) -> Option<DeviceStanding> {
        at.statements().map(|all| all.view().standing(key(device).public()))
    }

    /// Whether both ends admit each other; they always agree.
    async fn meet(one: &LocalMembership, other: &LocalMembership) -> bool {
        let (left, right) = tokio::io::duplex(1 << 20);
        let one_me = one.me();
        let other_me = other.me();
        // Each end closes the connection when it is done.
        let initiator = async move { proof::initiate(&mut MemoryPipe(left), one, &other_me).await };
        let responder = async move { proof::respond(&mut MemoryPipe(right), other, &one_me).await };
        let (one, other) = tokio::join!(initiator, responder);
        assert_eq!(one.is_ok(), other.is_ok(), "{one:?} {other:?}");
        one.is_ok()
    }

    #[test]
    fn a_peer_id_and_its_key_lead_to_the_same_device() {
        let me = peer_of(&key(1).public()).expect("a peer id");
        assert_eq!(key_of(&me), Some(key(1).public()));
        assert_eq!(key(1).public().device().0, blake3::hash(&me.to_bytes()).as_bytes()[..16]);
    }

    #[tokio::test]
    async fn devices_that_meet_know_the_same_afterwards() {
        let members = [certificate(1, 0, CertifiedRights::MEMBER), certificate(2, 0, CertifiedRights::MEMBER)];
        // Each has let in a device that the other has not heard of.
        let one = node(1, members.iter().cloned().chain([certificate(3, 1, CertifiedRights::WORKER)]));
        let two = node(2, members.iter().cloned().chain([certificate(4, 2, CertifiedRights::WORKER)]));
        assert!(meet(&one, &two).await);
        assert_eq!(one.statements_hash(), two.statements_hash());
        assert_eq!(standing(&two, 3), Some(DeviceStanding::In(CertifiedRights::WORKER)));
        // A new device shows its own papers to one that has not heard of it.
        let five = node(5, members.iter().cloned().chain([certificate(5, 1, CertifiedRights::WORKER)]));
        assert!(meet(&five, &two).await && meet(&two, &five).await);
    }

    #[tokio::test]
    async fn a_revoked_device_is_refused_and_learns_why() {
        let all = [
            certificate(1, 0, CertifiedRights::MEMBER),
            certificate(2, 0, CertifiedRights::MEMBER),
            certificate(3, 1, CertifiedRights::WORKER),
        ];
        let one = node(1, all.iter().cloned().chain([revocation(3, 2)]));
        let three = node(3, all.clone());
        assert!(!meet(&three, &one).await);
        assert_eq!(standing(&three, 3), Some(DeviceStanding::Revoked));
        // A thief with the key of a revoked member tells his own statements to nobody who knows.
        let thief = node(2, all.iter().cloned().chain([revocation(1, 2), certificate(9, 2, CertifiedRights::WORKER)]));
        let knows = node(1, all.iter().cloned().chain([revocation(2, 1)]));
        assert!(!meet(&thief, &knows).await && !meet(&knows, &thief).await);
        assert_eq!(
            (standing(&knows, 1), standing(&knows, 9)),
            (Some(DeviceStanding::In(CertifiedRights::MEMBER)), Some(DeviceStanding::Unknown))
        );
    }

    #[test]
    fn a_device_says_itself_that_it_leaves() {
        let all = [certificate(1, 0, CertifiedRights::MEMBER), certificate(2, 1, CertifiedRights::WORKER)];
        let one = node(1, all.clone());
        let two = node(2, all.iter().cloned().chain([revocation(2, 2)]));
        assert!(!one.merge_received(&two.me(), &two.encode_statements()));
        assert_eq!(standing(&one, 2), Some(DeviceStanding::Revoked));
    }

    #[tokio::test]
    async fn the_secret_alone_opens_nothing_in_a_certified_cluster() {
        let one = node(1, [certificate(1, 0, CertifiedRights::MEMBER), certificate(2, 0, CertifiedRights::MEMBER)]);
        assert!(!meet(&plain(3), &one).await && !meet(&one, &plain(3)).await);
        // A device that agreed, and missed the rest.
        let two = plain(2);
        assert!(!meet(&two, &one).await, "it did not agree to this root key");
        two.promise(key(0).public());
        assert!(meet(&two, &one).await);
        assert_eq!(standing(&two, 1), Some(DeviceStanding::In(CertifiedRights::MEMBER)));
        assert!(meet(&one, &two).await, "from now on, it is certified");
    }
}
