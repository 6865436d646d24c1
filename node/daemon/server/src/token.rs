//! The secret token for the TCP port: 256 random bits in a file that only the node's owner can read.

use rc_node_config::paths::TOKEN_FILE;
use rc_node_device::identity::write_private;
use std::fs::File;
use std::io::Read;
use std::path::{Path, PathBuf};
use std::sync::Arc;

/// Longest token file that is read, in bytes.
const FILE_BYTES_MAX: u64 = 256;

/// The token; compared in constant time and never printed.
#[derive(Clone)]
pub struct ApiToken {
    hash: blake3::Hash,
    path: Arc<Path>,
    opens_tasks: bool,
}

/// The token cannot be used.
#[derive(Debug, thiserror::Error)]
pub enum TokenError {
    /// The file cannot be read or created.
    #[error("{path}: {source}")]
    Io {
        /// The file.
        path: PathBuf,
        /// The reason.
        source: std::io::Error,
    },
    /// Other users can read the file.
    #[error("{0} can be read by others; its mode must be 0600")]
    Exposed(PathBuf),
    /// The file holds no valid token.
    #[error("{0} does not hold a token of 32 to 256 characters")]
    Malformed(PathBuf),
    /// The system provides no random numbers.
    #[error("cannot get random numbers: {0}")]
    Random(getrandom::Error),
}

impl ApiToken {
    /// Reads the token of a data directory, or creates it.
    ///
    /// # Errors
    /// See [`TokenError`].
    pub fn load_or_create(data_dir: &Path) -> Result<Self, TokenError> {
        let path = data_dir.join(TOKEN_FILE);
        let io = |source| TokenError::Io { path: path.clone(), source };
        match File::open(&path) {
            Ok(file) => Self::read(file, &path),
            Err(error) if error.kind() == std::io::ErrorKind::NotFound => {
                let mut bytes = [0u8; 32];
                getrandom::fill(&mut bytes).map_err(TokenError::Random)?;
                let text = blake3::Hash::from_bytes(bytes).to_hex();
                write_private(&path, format!("{text}\n").as_bytes()).map_err(io)?;
                Ok(Self::from_text(&text, &path))
            }
            Err(error) => Err(io(error)),
        }
    }

    fn read(file: File, path: &Path) -> Result<Self, TokenError> {
        let io = |source| TokenError::Io { path: path.to_owned(), source };
        if is_exposed(&file).map_err(io)? {
            return Err(TokenError::Exposed(path.to_owned()));
        }
        let mut text = String::new();
        file.take(FILE_BYTES_MAX).read_to_string(&mut text).map_err(io)?;
        let text = text.trim();
        if text.len() < 32 {
            return Err(TokenError::Malformed(path.to_owned()));
        }
        Ok(Self::from_text(text, path))
    }

    fn from_text(text: &str, path: &Path) -> Self {
        Self { hash: blake3::hash(text.as_bytes()), path: path.into(), opens_tasks: false }
    }

    /// Lets programs on this device use the older routes, `/tasks`, without the token.
    #[must_use]
    pub fn open_tasks(self, opens_tasks: bool) -> Self {
        Self { opens_tasks, ..self }
    }

    /// Whether the older routes are open to programs on this device.
    pub(super) const fn opens_tasks(&self) -> bool {
        self.opens_tasks
    }

    /// The file that holds the token.
    pub(super) fn path(&self) -> &Path {
        &self.path
    }

    /// Whether `text` is the token; compares hashes in constant time.
    #[must_use]
    pub fn matches(&self, text: &str) -> bool {
        self.hash == blake3::hash(text.as_bytes())
    }
}

#[cfg(unix)]
fn is_exposed(file: &File) -> std::io::Result<bool> {
    use std::os::unix::fs::MetadataExt;
    Ok(file.metadata()?.mode() & 0o077 != 0)
}

/// Windows decides by the directory, which lies in the user's profile.
#[cfg(not(unix))]
fn is_exposed(_: &File) -> std::io::Result<bool> {
    Ok(false)
}

impl std::fmt::Debug for ApiToken {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("ApiToken")
    }
}
