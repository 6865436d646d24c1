//! Signed-in browsers, and the codes that let new ones in. Only hashes of their secrets are stored, so that the file
//! signs nobody in.

use data_encoding::BASE32_NOPAD;
use rc_node_base::clock;
use rc_node_device::identity::{read_private, write_private};
use serde::{Deserialize, Serialize};
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

/// The file in the data directory.
const FILE: &str = "page-sessions.json";
const FILE_BYTES_MAX: u64 = 64 * 1024;

/// How long a code can be used, once.
pub(crate) const CODE_TTL: Duration = Duration::from_secs(5 * 60);
/// More codes than anyone uses at once; a new one replaces the oldest.
const CODES_MAX: usize = 16;
/// More browsers than a household has; a new one replaces the oldest.
const SESSIONS_MAX: usize = 32;
/// How long a browser stays signed in.
pub(crate) const SESSION_TTL: Duration = Duration::from_secs(90 * 24 * 3_600);

/// A signed-in browser.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct BrowserSession {
    /// The first characters of the hash, by which people name it.
    pub(crate) id: String,
    hash: String,
    /// Program and system, as the browser names them.
    pub(crate) browser: String,
    /// Whether it may only look.
    pub(crate) read_only: bool,
    pub(crate) since_ms: u64,
}

struct OneTimeCode {
    hash: blake3::Hash,
    made: Instant,
    read_only: bool,
}

/// The codes and sessions of a node.
pub(crate) struct BrowserSessions {
    path: PathBuf,
    codes: Vec<OneTimeCode>,
    known: Vec<BrowserSession>,
}

impl BrowserSessions {
    /// Reads the sessions of a data directory. A damaged file signs everybody out.
    pub(super) fn load(data_dir: &Path) -> Self {
        let path = data_dir.join(FILE);
        let known = match read_private(&path, FILE_BYTES_MAX) {
            Ok(Some(bytes)) => serde_json::from_slice(&bytes).unwrap_or_else(|error| {
                tracing::warn!(%error, "{FILE} is damaged; sign in to the page again");
                Vec::new()
            }),
            Ok(None) => Vec::new(),
            Err(error) => {
                tracing::warn!(%error, "cannot read {FILE}; sign in to the page again");
                Vec::new()
            }
        };
        Self { path, codes: Vec::new(), known }
    }

    /// Creates a code that signs one browser in.
    pub(crate) fn code(&mut self, read_only: bool) -> Result<String, getrandom::Error> {
        let (code, hash) = secret()?;
        self.codes.retain(|code| code.made.elapsed() < CODE_TTL);
        if self.codes.len() >= CODES_MAX {
            self.codes.remove(0);
        }
        self.codes.push(OneTimeCode { hash, made: Instant::now(), read_only });
        Ok(code)
    }

    /// Signs a browser in if the code is valid. Returns the secret for its cookie.
    pub(crate) fn sign_in(
        &mut self,
        code: &str,
        browser: &str,
    ) -> Option<Result<(String, BrowserSession), SignInError>> {
        let hash = hash(code);
        let place = self.codes.iter().position(|code| code.hash == hash && code.made.elapsed() < CODE_TTL)?;
        let code = self.codes.remove(place);
        Some(self.start(code.read_only, browser))
    }

    fn start(&mut self, read_only: bool, browser: &str) -> Result<(String, BrowserSession), SignInError> {
        let (text, hash) = secret()?;
        let hash = hash.to_hex().to_string();
        let id = hash[..8].to_owned();
        let since_ms = clock::now().wall_ms;
        let session = BrowserSession { id, hash, browser: browser.to_owned(), read_only, since_ms };
        if self.known.len() >= SESSIONS_MAX {
            self.known.remove(0);
        }
        self.known.push(session.clone());
        self.save()?;
        Ok((text, session))
    }

    /// The session of a cookie.
    pub(super) fn find(&self, text: &str) -> Option<BrowserSession> {
        let hash = hash(text);
        let is_own = |session: &&BrowserSession| blake3::Hash::from_hex(&session.hash).is_ok_and(|own| own == hash);
        self.known.iter().find(is_own).filter(|session| !is_over(session)).cloned()
    }

    /// The browsers that are signed in, the oldest first.
    pub(crate) fn all(&self) -> Vec<BrowserSession> {
        self.known.iter().filter(|session| !is_over(session)).cloned().collect()
    }

    /// Signs out the browser with this id, or `all`. Returns how many there were.
    pub(crate) fn end(&mut self, id: &str) -> std::io::Result<usize> {
        let before = self.known.len();
        self.known.retain(|session| id != "all" && session.id != id);
        let ended = before - self.known.len();
        if ended > 0 {
            self.save()?;
        }
        Ok(ended)
    }

    fn save(&self) -> std::io::Result<()> {
        write_private(&self.path, &serde_json::to_vec(&self.known)?)
    }
}

fn is_over(session: &BrowserSession) -> bool {
    let now_ms = clock::now().wall_ms;
    clock::are_comparable(now_ms, session.since_ms) && now_ms > session.since_ms + SESSION_TTL.as_millis() as u64
}

/// A browser could not be signed in.
#[derive(Debug, thiserror::Error)]
pub(crate) enum SignInError {
    #[error("cannot get random numbers: {0}")]
    Random(#[from] getrandom::Error),
    #[error("cannot save the session: {0}")]
    Disk(#[from] std::io::Error),
}

/// A new secret of 160 bits, in characters that a QR code stores densely, and its hash.
fn secret() -> Result<(String, blake3::Hash), getrandom::Error> {
    let mut bytes = [0u8; 20];
    getrandom::fill(&mut bytes)?;
    let text = BASE32_NOPAD.encode(&bytes);
    let hash = hash(&text);
    Ok((text, hash))
}

/// Comparing two of them takes the same time for all strings.
fn hash(text: &str) -> blake3::Hash {
    blake3::hash(text.trim().to_ascii_uppercase().as_bytes())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_code_signs_one_browser_in() {
        let dir = tempfile::tempdir().unwrap();
        let mut sessions = BrowserSessions::load(dir.path());
        let code = sessions.code(true).unwrap();
        assert!(sessions.sign_in("AAAA", "x").is_none());
        let (secret, session) = sessions.sign_in(&code.to_lowercase(), "Firefox").expect("a valid code").unwrap();
        assert!(session.read_only && sessions.find(&secret).is_some());
        assert!(sessions.sign_in(&code, "Firefox").is_none(), "a code works once");

        let file = std::fs::read_to_string(dir.path().join(FILE)).unwrap();
        assert!(!file.contains(&secret), "the file must not sign anybody in");
        let mut again = BrowserSessions::load(dir.path());
        assert!(again.find(&secret).is_some(), "a restart signs nobody out");
        assert_eq!(again.end(&session.id).unwrap(), 1);
        assert!(again.find(&secret).is_none() && BrowserSessions::load(dir.path()).all().is_empty());
    }

    #[test]
    fn the_oldest_codes_and_sessions_make_room() {
        let dir = tempfile::tempdir().unwrap();
        let mut sessions = BrowserSessions::load(dir.path());
        let first = sessions.code(false).unwrap();
        for _ in 0..CODES_MAX {
            sessions.code(false).unwrap();
        }
        assert!(sessions.sign_in(&first, "").is_none());
        for number in 0..=SESSIONS_MAX {
            let code = sessions.code(false).unwrap();
            sessions.sign_in(&code, &number.to_string()).unwrap().unwrap();
        }
        let all = sessions.all();
        assert_eq!((all.len(), all[0].browser.as_str()), (SESSIONS_MAX, "1"));
    }
}
