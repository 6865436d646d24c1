//! The membership proof: four messages of fixed size that prove to each end that the other holds the cluster's
//! secret.
//!
//! ```text
//! initiator                      responder
//!   version, nonce a  ─────────▶
//!                     ◀─────────  version, nonce b
//!   proof(initiator)  ─────────▶              checked first, so that an outsider learns nothing
//!                     ◀─────────  proof(responder)
//! ```
//! A proof is a keyed blake3 hash over a domain, the role, both peer ids and both nonces; its key is derived from the
//! secret. Noise has just authenticated the peer ids, so a proof cannot be relayed or reflected. The nonces make
//! every proof unique, so an outsider sees random bytes and cannot tell one cluster from another. A responder that
//! rejects a proof answers with random bytes instead of closing: the initiator then knows that it was refused, and
//! cannot mistake a crash for a refusal. The transport applies the timeouts.

use futures::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt};
use libp2p::PeerId;

use super::{AdmissionError, LocalMembership, certificate_exchange, words};

/// The handshake version of a cluster in which the secret alone makes a member.
const PLAIN: u8 = 1;
/// The handshake version of a certified cluster. The proof only admits the peer to the [`certificate_exchange`].
const CERTIFIED: u8 = 2;
const NONCE_BYTES: usize = 32;
const HELLO_BYTES: usize = 1 + NONCE_BYTES;
const DOMAIN: &[u8] = b"rcnode membership";

type HandshakeNonce = [u8; NONCE_BYTES];

#[derive(Clone, Copy)]
pub(super) enum HandshakeRole {
    Initiator = 1,
    Responder = 2,
}

/// 32 random bytes.
pub(super) fn random() -> Result<HandshakeNonce, AdmissionError> {
    let mut nonce = [0; NONCE_BYTES];
    getrandom::fill(&mut nonce).map_err(|error| AdmissionError::Io(std::io::Error::other(error)))?;
    Ok(nonce)
}

/// The values from the two hello messages that a proof covers.
#[derive(Clone, Copy)]
struct HandshakeTranscript<'a> {
    version: u8,
    initiator_nonce: &'a HandshakeNonce,
    responder_nonce: &'a HandshakeNonce,
}

fn proof(
    key: &[u8; 32],
    role: HandshakeRole,
    prover: &PeerId,
    verifier: &PeerId,
    transcript: HandshakeTranscript<'_>,
) -> blake3::Hash {
    let mut hasher = blake3::Hasher::new_keyed(key);
    hasher.update(DOMAIN).update(&[transcript.version, role as u8]);
    for id in [prover, verifier] {
        let id = id.to_bytes();
        // The lengths keep two different pairs of ids from producing the same bytes.
        hasher.update(&(id.len() as u64).to_be_bytes()).update(&id);
    }
    hasher.update(transcript.initiator_nonce).update(transcript.responder_nonce);
    hasher.finalize()
}

pub(super) async fn send<S: AsyncWrite + Unpin>(stream: &mut S, bytes: &[u8]) -> Result<(), AdmissionError> {
    stream.write_all(bytes).await?;
    stream.flush().await?;
    Ok(())
}

async fn send_hello<S: AsyncWrite + Unpin>(
    stream: &mut S,
    version: u8,
    nonce: &HandshakeNonce,
) -> Result<(), AdmissionError> {
    let mut hello = [0; HELLO_BYTES];
    hello[0] = version;
    hello[1..].copy_from_slice(nonce);
    send(stream, &hello).await
}

async fn receive_version<S: AsyncRead + Unpin>(stream: &mut S) -> Result<u8, AdmissionError> {
    let mut version = [0; 1];
    stream.read_exact(&mut version).await?;
    Ok(version[0])
}

async fn receive_nonce<S: AsyncRead + Unpin>(stream: &mut S) -> Result<HandshakeNonce, AdmissionError> {
    let mut nonce = [0; NONCE_BYTES];
    stream.read_exact(&mut nonce).await?;
    Ok(nonce)
}

async fn receive_proof<S: AsyncRead + Unpin>(stream: &mut S) -> Result<blake3::Hash, AdmissionError> {
    let mut bytes = [0; blake3::OUT_LEN];
    stream.read_exact(&mut bytes).await?;
    Ok(blake3::Hash::from_bytes(bytes))
}

/// Runs the proof on the side that dialled.
pub(super) async fn initiate<S>(
    stream: &mut S,
    membership: &LocalMembership,
    peer: &PeerId,
) -> Result<(), AdmissionError>
where
    S: AsyncRead + AsyncWrite + Unpin,
{
    let key = &membership.key;
    let me = &membership.me;
    if membership.is_revoked(peer) {
        return Err(AdmissionError::NotAMember(*peer));
    }

    let certified = membership.is_certified();
    let own_nonce = random()?;
    send_hello(stream, if certified { CERTIFIED } else { PLAIN }, &own_nonce).await?;

    let version = receive_version(stream).await?;
    let is_supported = match version {
        PLAIN => !certified,
        // A device that has agreed to certify the cluster may not know yet that the cluster is certified.
        CERTIFIED => certified || membership.promised().is_some(),
        _ => false,
    };
    let peer_nonce = receive_nonce(stream).await?;
    if !is_supported {
        // For a device of a certified cluster, a peer that does not answer `CERTIFIED` is an outsider.
        return Err(if certified { AdmissionError::NotAMember(*peer) } else { AdmissionError::Version(version) });
    }

    let transcript = HandshakeTranscript { version, initiator_nonce: &own_nonce, responder_nonce: &peer_nonce };
    send(stream, proof(key, HandshakeRole::Initiator, me, peer, transcript).as_bytes()).await?;
    // Comparing two `blake3::Hash` values takes constant time.
    if receive_proof(stream).await? != proof(key, HandshakeRole::Responder, peer, me, transcript) {
        return Err(AdmissionError::NotAMember(*peer));
    }

    if version == CERTIFIED { certificate_exchange::initiate(stream, membership, peer).await } else { Ok(()) }
}

/// Runs the proof on the side that was dialled, or the handshake of an invitation if the peer begins that one.
pub(super) async fn respond<S>(
    stream: &mut S,
    membership: &LocalMembership,
    peer: &PeerId,
) -> Result<(), AdmissionError>
where
    S: AsyncRead + AsyncWrite + Unpin,
{
    let key = &membership.key;
    let me = &membership.me;
    let certified = membership.is_certified();
    let version = match receive_version(stream).await? {
        words::VERSION => {
            words::answer(stream, membership, peer).await?;
            return Err(AdmissionError::Guest);
        }
        // The peer is a member that has missed that the cluster was certified. It learns that from this handshake.
        PLAIN if certified && membership.belongs(peer) => CERTIFIED,
        // In a certified cluster, this peer is an outsider. It is refused below, in the same way as a wrong proof.
        PLAIN => PLAIN,
        CERTIFIED if certified => CERTIFIED,
        other => return Err(AdmissionError::Version(other)),
    };

    let peer_nonce = receive_nonce(stream).await?;
    let own_nonce = random()?;
    send_hello(stream, version, &own_nonce).await?;

    let transcript = HandshakeTranscript { version, initiator_nonce: &peer_nonce, responder_nonce: &own_nonce };
    let proven = receive_proof(stream).await? == proof(key, HandshakeRole::Initiator, peer, me, transcript);
    let lacks_certificate = certified && version == PLAIN;
    if !proven || membership.is_revoked(peer) || lacks_certificate {
        // Random bytes in place of the proof tell the peer that it is refused, and nothing else.
        send(stream, &random()?).await?;
        stream.close().await?;
        return Err(AdmissionError::NotAMember(*peer));
    }

    send(stream, proof(key, HandshakeRole::Responder, me, peer, transcript).as_bytes()).await?;
    if version == CERTIFIED { certificate_exchange::respond(stream, membership, peer).await } else { Ok(()) }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::membership::ClusterSecret;
    use crate::parsers::MemoryPipe;

    fn member(secret: u8) -> LocalMembership {
        LocalMembership::new(&ClusterSecret::from([secret; 32]), PeerId::random(), [], 8)
    }

    async fn run_proof(
        a: &LocalMembership,
        b: &LocalMembership,
    ) -> (Result<(), AdmissionError>, Result<(), AdmissionError>) {
        let (left, right) = tokio::io::duplex(256);
        let mut left = MemoryPipe(left);
        let mut right = MemoryPipe(right);
        tokio::join!(initiate(&mut left, a, &b.me), respond(&mut right, b, &a.me))
    }

    #[tokio::test]
    async fn members_with_the_same_secret_admit_each_other() {
        let (a, b) = run_proof(&member(1), &member(1)).await;
        assert!(a.is_ok() && b.is_ok(), "{a:?} {b:?}");
    }

    #[tokio::test]
    async fn different_secrets_are_refused_on_both_sides() {
        let (a, b) = run_proof(&member(1), &member(2)).await;
        assert!(matches!(a, Err(AdmissionError::NotAMember(_))), "{a:?}");
        assert!(matches!(b, Err(AdmissionError::NotAMember(_))), "{b:?}");
    }

    #[tokio::test]
    async fn a_revoked_member_is_an_outsider() {
        let a = member(1);
        let b = member(1);
        assert!(b.revoke(a.me));
        let (a, b) = run_proof(&a, &b).await;
        assert!(matches!((a, b), (Err(AdmissionError::NotAMember(_)), Err(AdmissionError::NotAMember(_)))));
    }

    fn transcript<'a>(
        version: u8,
        initiator_nonce: &'a HandshakeNonce,
        responder_nonce: &'a HandshakeNonce,
    ) -> HandshakeTranscript<'a> {
        HandshakeTranscript { version, initiator_nonce, responder_nonce }
    }

    #[test]
    fn a_proof_is_bound_to_role_ids_and_nonces() {
        let key = [7; 32];
        let a = PeerId::random();
        let b = PeerId::random();
        let m = [1; 32];
        let n = [2; 32];
        let base = proof(&key, HandshakeRole::Initiator, &a, &b, transcript(PLAIN, &m, &n));
        for other in [
            proof(&[8; 32], HandshakeRole::Initiator, &a, &b, transcript(PLAIN, &m, &n)),
            proof(&key, HandshakeRole::Responder, &a, &b, transcript(PLAIN, &m, &n)),
            proof(&key, HandshakeRole::Initiator, &b, &a, transcript(PLAIN, &m, &n)),
            proof(&key, HandshakeRole::Initiator, &a, &b, transcript(PLAIN, &n, &m)),
            proof(&key, HandshakeRole::Initiator, &a, &b, transcript(CERTIFIED, &m, &n)),
            proof(&key, HandshakeRole::Initiator, &a, &b, transcript(PLAIN, &m, &m)),
        ] {
            assert_ne!(base, other);
        }
    }
}
