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

/// Most jobs that a browser which may only run templates can follow; a new one replaces the oldest.
const JOBS_MAX: usize = 30;

/// The things that a browser may do.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum BrowserRights {
    /// All that the token allows.
    Full,
    /// See everything, and change nothing.
    ReadOnly,
    /// Run templates, and follow the jobs that it has started.
    Templates,
}

/// A signed-in browser.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct BrowserSession {
    /// The first characters of the hash, by which people name it.
    pub(crate) id: String,
    hash: String,
    /// Program and system, as the browser names them.
    pub(crate) browser: String,
    /// Also set with `templates_only`, which takes precedence.
    read_only: bool,
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    templates_only: bool,
    /// With `templates_only`: the ids of the jobs that it has started, the oldest first.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    jobs: Vec<String>,
    pub(crate) since_ms: u64,
    /// The hash of its key for invitations, if it got one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    invite_hash: Option<String>,
}

impl BrowserSession {
    pub(crate) const fn rights(&self) -> BrowserRights {
        match (self.templates_only, self.read_only) {
            (true, _) => BrowserRights::Templates,
            (false, true) => BrowserRights::ReadOnly,
            (false, false) => BrowserRights::Full,
        }
    }

    /// Whether the job with this whole id is among those that [were noted](BrowserSessions::note_job).
    pub(crate) fn has_started(&self, job: &str) -> bool {
        self.jobs.iter().any(|own| own == job)
    }

    /// Whether this is the browser's key for invitations.
    pub(crate) fn has_invite_key(&self, key: &str) -> bool {
        self.invite_hash.as_deref().is_some_and(|own| is_hash_of(own, key))
    }
}

/// A browser that has just signed in, with the secrets that only it gets.
pub(crate) struct NewSession {
    pub(crate) session: BrowserSession,
    pub(crate) cookie: String,
    /// Browsers also send the cookie to other servers on this device, so it must not suffice to become a member. The
    /// page keeps this key in its own storage.
    pub(crate) invite_key: Option<String>,
}

struct OneTimeCode {
    hash: blake3::Hash,
    made: Instant,
    rights: BrowserRights,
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
    pub(crate) fn code(&mut self, rights: BrowserRights) -> Result<String, getrandom::Error> {
        let (code, hash) = secret()?;
        self.codes.retain(|code| code.made.elapsed() < CODE_TTL);
        if self.codes.len() >= CODES_MAX {
            self.codes.remove(0);
        }
        self.codes.push(OneTimeCode { hash, made: Instant::now(), rights });
        Ok(code)
    }

    /// Signs a browser in if the code is valid. `is_private`: nobody else can read the answer.
    pub(crate) fn sign_in(
        &mut self,
        code: &str,
        browser: &str,
        is_private: bool,
    ) -> Option<Result<NewSession, SignInError>> {
        let hash = hash(code);
        let place = self.codes.iter().position(|code| code.hash == hash && code.made.elapsed() < CODE_TTL)?;
        let code = self.codes.remove(place);
        Some(self.start(code.rights, browser, is_private))
    }

    fn start(&mut self, rights: BrowserRights, browser: &str, is_private: bool) -> Result<NewSession, SignInError> {
        let (cookie, hash) = secret()?;
        let hash = hash.to_hex().to_string();
        let id = hash[..8].to_owned();
        let since_ms = clock::now().wall_ms;
        let read_only = rights != BrowserRights::Full;
        let (invite_key, invite_hash) = (is_private && !read_only).then(secret).transpose()?.unzip();
        let invite_hash = invite_hash.map(|hash| hash.to_hex().to_string());
        let session = BrowserSession {
            id,
            hash,
            browser: browser.to_owned(),
            read_only,
            templates_only: rights == BrowserRights::Templates,
            jobs: Vec::new(),
            since_ms,
            invite_hash,
        };
        if self.known.len() >= SESSIONS_MAX {
            self.known.remove(0);
        }
        self.known.push(session.clone());
        self.save()?;
        Ok(NewSession { session, cookie, invite_key })
    }

    /// The session of a cookie.
    pub(super) fn find(&self, text: &str) -> Option<BrowserSession> {
        self.known.iter().find(|session| is_hash_of(&session.hash, text)).filter(|session| !is_over(session)).cloned()
    }

    /// Notes that the browser with this id has started a job.
    pub(crate) fn note_job(&mut self, id: &str, job: String) -> std::io::Result<()> {
        let Some(session) = self.known.iter_mut().find(|session| session.id == id) else { return Ok(()) };
        if session.jobs.len() >= JOBS_MAX {
            session.jobs.remove(0);
        }
        session.jobs.push(job);
        self.save()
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

fn is_hash_of(hex: &str, text: &str) -> bool {
    blake3::Hash::from_hex(hex).is_ok_and(|own| own == hash(text))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_code_signs_one_browser_in() {
        let dir = tempfile::tempdir().unwrap();
        let mut sessions = BrowserSessions::load(dir.path());
        let code = sessions.code(BrowserRights::ReadOnly).unwrap();
        assert!(sessions.sign_in("AAAA", "x", true).is_none());
        let signed_in = sessions.sign_in(&code.to_lowercase(), "Firefox", true).expect("a valid code").unwrap();
        let NewSession { cookie: secret, session, .. } = signed_in;
        assert!(session.read_only && sessions.find(&secret).is_some());
        assert!(sessions.sign_in(&code, "Firefox", true).is_none(), "a code works once");

        let file = std::fs::read_to_string(dir.path().join(FILE)).unwrap();
        assert!(!file.contains(&secret), "the file must not sign anybody in");
        let mut again = BrowserSessions::load(dir.path());
        assert!(again.find(&secret).is_some(), "a restart signs nobody out");
        assert_eq!(again.end(&session.id).unwrap(), 1);
        assert!(again.find(&secret).is_none() && BrowserSessions::load(dir.path()).all().is_empty());
    }

    #[test]
    fn only_a_private_browser_that_may_change_things_gets_a_key_for_invitations() {
        let dir = tempfile::tempdir().unwrap();
        let mut sessions = BrowserSessions::load(dir.path());
        let mut sign_in = |rights, is_private| {
            let code = sessions.code(rights).unwrap();
            sessions.sign_in(&code, "", is_private).unwrap().unwrap()
        };
        assert!(sign_in(BrowserRights::ReadOnly, true).invite_key.is_none());
        assert!(sign_in(BrowserRights::Templates, true).invite_key.is_none());
        assert!(sign_in(BrowserRights::Full, false).invite_key.is_none());
        let NewSession { cookie, invite_key, .. } = sign_in(BrowserRights::Full, true);
        let key = invite_key.unwrap();
        let session = BrowserSessions::load(dir.path()).find(&cookie).unwrap();
        assert!(session.has_invite_key(&key) && !session.has_invite_key(&cookie));
        assert!(!std::fs::read_to_string(dir.path().join(FILE)).unwrap().contains(&key));
    }

    #[test]
    fn the_newest_jobs_of_all_browsers_outlast_a_restart() {
        let dir = tempfile::tempdir().unwrap();
        let mut sessions = BrowserSessions::load(dir.path());
        let code = sessions.code(BrowserRights::Templates).unwrap();
        let NewSession { cookie, session, .. } = sessions.sign_in(&code, "Firefox, Android", true).unwrap().unwrap();
        let job = |number: usize| format!("{number:026}");
        (0..=JOBS_MAX).for_each(|number| sessions.note_job(&session.id, job(number)).unwrap());

        let session = BrowserSessions::load(dir.path()).find(&cookie).unwrap();
        assert_eq!(session.rights(), BrowserRights::Templates);
        assert!(!session.has_started(&job(0)) && session.has_started(&job(1)));
        assert!(SESSIONS_MAX as u64 * dir.path().join(FILE).metadata().unwrap().len() < FILE_BYTES_MAX);
    }

    #[test]
    fn the_oldest_codes_and_sessions_make_room() {
        let dir = tempfile::tempdir().unwrap();
        let mut sessions = BrowserSessions::load(dir.path());
        let first = sessions.code(BrowserRights::Full).unwrap();
        for _ in 0..CODES_MAX {
            sessions.code(BrowserRights::Full).unwrap();
        }
        assert!(sessions.sign_in(&first, "", true).is_none());
        for number in 0..=SESSIONS_MAX {
            let code = sessions.code(BrowserRights::Full).unwrap();
            sessions.sign_in(&code, &number.to_string(), true).unwrap().unwrap();
        }
        let all = sessions.all();
        assert_eq!((all.len(), all[0].browser.as_str()), (SESSIONS_MAX, "1"));
    }
}
