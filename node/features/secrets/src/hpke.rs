//! Single-shot HPKE (RFC 9180) in base mode, with DHKEM(X25519, HKDF-SHA256), HKDF-SHA256 and ChaCha20-Poly1305.

use ring::aead::{Aad, CHACHA20_POLY1305, LessSafeKey, Nonce, UnboundKey};
use ring::hmac;
use x25519_dalek::{X25519_BASEPOINT_BYTES, x25519};

/// The `suite_id` of section 4.1, and that of section 5.1.
const KEM_SUITE: &[u8] = b"KEM\x00\x20";
const SUITE: &[u8] = b"HPKE\x00\x20\x00\x01\x00\x03";
const VERSION: &[u8] = b"HPKE-v1";

/// Encrypts to an X25519 key, and returns `enc` followed by the ciphertext. `ephemeral` must be random and used once.
/// `None` if the key has a low order.
#[must_use]
pub fn seal(to: [u8; 32], ephemeral: [u8; 32], info: &[u8], aad: &[u8], plain: &[u8]) -> Option<Vec<u8>> {
    let enc = x25519(ephemeral, X25519_BASEPOINT_BYTES);
    let (key, nonce) = key_schedule(x25519(ephemeral, to), &[enc, to].concat(), info)?;
    Some([&enc[..], &encrypt(&key, nonce, aad, plain)?].concat())
}

/// Decrypts the result of [`seal`] with the private key.
#[must_use]
pub fn open(private: [u8; 32], info: &[u8], aad: &[u8], sealed: &[u8]) -> Option<Vec<u8>> {
    let (enc, ciphertext) = sealed.split_first_chunk::<32>()?;
    let own = x25519(private, X25519_BASEPOINT_BYTES);
    let (key, nonce) = key_schedule(x25519(private, *enc), &[*enc, own].concat(), info)?;
    decrypt(&key, nonce, aad, ciphertext)
}

/// The key and the base nonce: `ExtractAndExpand` of section 4.1, then `KeySchedule` of section 5.1.
fn key_schedule(dh: [u8; 32], kem_context: &[u8], info: &[u8]) -> Option<(Vec<u8>, [u8; 12])> {
    // Section 7.1.4.
    if dh.iter().fold(0, |any, byte| any | byte) == 0 {
        return None;
    }
    let shared = expand(KEM_SUITE, &extract(KEM_SUITE, b"", b"eae_prk", &dh), b"shared_secret", kem_context, 32);
    let context = [vec![0], extract(SUITE, b"", b"psk_id_hash", b""), extract(SUITE, b"", b"info_hash", info)].concat();
    let secret = extract(SUITE, &shared, b"secret", b"");
    let nonce = expand(SUITE, &secret, b"base_nonce", &context, 12).try_into().ok()?;
    Some((expand(SUITE, &secret, b"key", &context, 32), nonce))
}

/// `LabeledExtract`.
fn extract(suite: &[u8], salt: &[u8], label: &[u8], ikm: &[u8]) -> Vec<u8> {
    mac(salt, &[VERSION, suite, label, ikm].concat())
}

/// `LabeledExpand` for at most one block.
fn expand(suite: &[u8], prk: &[u8], label: &[u8], info: &[u8], bytes: u8) -> Vec<u8> {
    let mut block = mac(prk, &[&[0, bytes], VERSION, suite, label, info, &[1]].concat());
    block.truncate(bytes.into());
    block
}

/// HMAC-SHA256.
pub(crate) fn mac(key: &[u8], message: &[u8]) -> Vec<u8> {
    hmac::sign(&hmac::Key::new(hmac::HMAC_SHA256, key), message).as_ref().to_vec()
}

/// Compares with [`mac`] in constant time.
pub(crate) fn is_mac(key: &[u8], message: &[u8], tag: &[u8]) -> bool {
    hmac::verify(&hmac::Key::new(hmac::HMAC_SHA256, key), message, tag).is_ok()
}

pub(crate) fn encrypt(key: &[u8], nonce: [u8; 12], aad: &[u8], plain: &[u8]) -> Option<Vec<u8>> {
    let key = LessSafeKey::new(UnboundKey::new(&CHACHA20_POLY1305, key).ok()?);
    let mut bytes = plain.to_vec();
    key.seal_in_place_append_tag(Nonce::assume_unique_for_key(nonce), Aad::from(aad), &mut bytes).ok()?;
    Some(bytes)
}

pub(crate) fn decrypt(key: &[u8], nonce: [u8; 12], aad: &[u8], ciphertext: &[u8]) -> Option<Vec<u8>> {
    let key = LessSafeKey::new(UnboundKey::new(&CHACHA20_POLY1305, key).ok()?);
    let mut bytes = ciphertext.to_vec();
    Some(key.open_in_place(Nonce::assume_unique_for_key(nonce), Aad::from(aad), &mut bytes).ok()?.to_vec())
}
