//! The recovery phrase: twelve words on paper, from which a certified cluster's root key is derived. It is never
//! stored.

use std::{fmt, io, str::FromStr};

use bip39::{Language, Mnemonic};
use rc_membership::SecretKey;

use super::words::find_word;

const ENTROPY_BYTES: usize = 16;

/// The recovery phrase of a cluster. It gives full control over the cluster.
#[derive(Clone, PartialEq, Eq)]
pub struct RecoveryPhrase([u8; ENTROPY_BYTES]);

/// Why a text is not a recovery phrase.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum PhraseError {
    /// A word that no phrase contains.
    #[error("word {0} is in no recovery phrase: check its first four letters")]
    Word(usize),
    /// Too many or too few words.
    #[error("a recovery phrase has 12 words, not {0}")]
    Length(usize),
    /// The checksum in the last word does not match.
    #[error("a word is wrong, or two are in the wrong order")]
    Checksum,
}

impl RecoveryPhrase {
    /// A new phrase from the system's randomness.
    ///
    /// # Errors
    /// When the system cannot provide randomness.
    pub fn generate() -> Result<Self, io::Error> {
        let mut entropy = [0; ENTROPY_BYTES];
        getrandom::fill(&mut entropy).map_err(io::Error::other)?;
        Ok(Self(entropy))
    }

    /// The root key.
    #[must_use]
    pub fn key(&self) -> SecretKey {
        SecretKey::new(&blake3::derive_key("rcnode 2026-12 recovery phrase v1", &self.0))
    }
}

/// The words, separated by spaces.
impl fmt::Display for RecoveryPhrase {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        Mnemonic::from_entropy(&self.0).map_err(|_| fmt::Error)?.fmt(f)
    }
}

/// Hides the words, because `{:?}` puts them into logs.
impl fmt::Debug for RecoveryPhrase {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Phrase(..)")
    }
}

impl FromStr for RecoveryPhrase {
    type Err = PhraseError;

    fn from_str(text: &str) -> Result<Self, PhraseError> {
        let mut words = Vec::new();
        for (index, word) in text.split_whitespace().enumerate() {
            words.push(find_word(word).ok_or(PhraseError::Word(index + 1))?);
        }
        if words.len() != 12 {
            return Err(PhraseError::Length(words.len()));
        }

        let phrase =
            Mnemonic::parse_in_normalized(Language::English, &words.join(" ")).map_err(|_| PhraseError::Checksum)?;
        let (entropy, _) = phrase.to_entropy_array();
        let entropy = entropy.first_chunk().copied().ok_or(PhraseError::Checksum)?;
        Ok(Self(entropy))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_phrase_is_read_as_it_was_written_down() {
        let phrase = RecoveryPhrase::generate().expect("randomness");
        let text = phrase.to_string();
        assert_eq!(text.split(' ').count(), 12);
        assert_eq!(text.to_uppercase().parse::<RecoveryPhrase>().as_ref(), Ok(&phrase));
        let mut words: Vec<_> = text.split(' ').collect();
        assert_eq!(words[1..].join(" ").parse::<RecoveryPhrase>(), Err(PhraseError::Length(11)));
        words[3] = "lizzard";
        assert_eq!(words.join(" ").parse::<RecoveryPhrase>(), Err(PhraseError::Word(4)));
    }

    /// The root key of existing clusters must remain the same.
    #[test]
    fn a_phrase_always_makes_the_same_key() {
        let phrase = RecoveryPhrase([0; ENTROPY_BYTES]);
        assert!(phrase.to_string().starts_with("abandon abandon") && phrase.to_string().ends_with(" about"));
        let secret = blake3::derive_key("rcnode 2026-12 recovery phrase v1", &[0; 16]);
        assert_eq!(phrase.key().public(), SecretKey::new(&secret).public());
    }
}
