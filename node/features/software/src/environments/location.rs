//! Chooses the directory of the environments: in the data directory, unless commands cannot use software there.

use rc_node_base::file_system::{directory_builder, set_mode};
use std::fs::{self, File};
use std::io;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

use rc_node_sandbox::removal::remove_path;
use rc_node_sandbox::work_roots::places_on_disk;
use rc_node_sandbox::{SOFTWARE_DIR, Sandbox, SandboxTier};

/// Directories outside the data directory that survive a restart, the best first. Only root can write to the first.
const SHARED: [&str; 2] = ["/var/cache", "/var/tmp"];
/// Compiled conda packages have room for a prefix of 255 bytes, and an environment adds 37 to this path.
const PATH_BYTES_MAX: usize = 200;

/// The directory that holds all environments of a node.
pub(super) struct SoftwareRoot {
    path: PathBuf,
    /// The places that an earlier run may have chosen.
    alternatives: Vec<PathBuf>,
    /// Locked, because systemd deletes old files in temporary directories that are not.
    _open: File,
}

impl SoftwareRoot {
    /// Creates the directory. Blocks.
    pub(super) fn choose(data_dir: &Path, sandbox: &Sandbox) -> io::Result<Self> {
        let data_dir = data_dir.canonicalize()?;
        let temp = std::env::temp_dir();
        let name = format!("{SOFTWARE_DIR}-{}", &blake3::hash(data_dir.as_os_str().as_encoded_bytes()).to_hex()[..16]);
        let lasting = places_on_disk(&SHARED, &data_dir).into_iter().filter(|dir| dir.parent().is_some());
        let mut shared: Vec<_> = lasting.chain([temp]).flat_map(fs::canonicalize).collect();
        // The software of a temporary node must not outlast its data.
        shared.sort_by_key(|dir| !data_dir.starts_with(dir));

        let own = data_dir.join(SOFTWARE_DIR);
        let mut places: Vec<_> = [own.clone()].into_iter().chain(shared.iter().map(|dir| dir.join(&name))).collect();
        let has_other_user = sandbox.other_user().is_some();
        let suits = |place: &PathBuf| {
            let is_reachable = || *place != own && place.ancestors().skip(1).all(can_anybody_enter);
            (!has_other_user || is_reachable()) && (sandbox.tier() == SandboxTier::Namespaces || is_plain(place))
        };
        let mut error = io::Error::other("its path must be short, without spaces, and open to the user of commands");

        for path in places.clone().into_iter().filter(suits) {
            match make_own(&path, has_other_user) {
                Ok(open) => {
                    places.retain(|place| *place != path);
                    return Ok(Self { path, alternatives: places, _open: open });
                }
                Err(refusal) if path == own => return Err(refusal),
                Err(refusal) => error = refusal,
            }
        }

        Err(io::Error::new(error.kind(), format!("cannot create a directory for software (set TMPDIR): {error}")))
    }

    pub(super) fn path(&self) -> &Path {
        &self.path
    }

    /// Removes the environments in other places, which hold a path that commands no longer see. Blocks.
    pub(super) fn remove_alternatives(&self) {
        for path in self.alternatives.iter().filter(|path| is_own(path)) {
            if let Err(error) = remove_path(path) {
                tracing::warn!(%error, path = %path.display(), "cannot remove unused software");
            }
        }
    }
}

impl Drop for SoftwareRoot {
    fn drop(&mut self) {
        // Succeeds only if it is empty.
        let _ = fs::remove_dir(&self.path);
    }
}

/// Whether packages can write a path into scripts, URLs and programs as it is.
fn is_plain(path: &Path) -> bool {
    let bytes = path.as_os_str().as_encoded_bytes();
    bytes.len() <= PATH_BYTES_MAX && bytes.iter().all(|byte| byte.is_ascii_alphanumeric() || b"/._-".contains(byte))
}

fn can_anybody_enter(dir: &Path) -> bool {
    dir.metadata().is_ok_and(|about| about.mode() & 0o001 != 0)
}

/// Whether a path is a directory of this user, and not a link to one.
fn is_own(path: &Path) -> bool {
    path.symlink_metadata().is_ok_and(|about| about.is_dir() && about.uid() == rustix::process::geteuid().as_raw())
}

/// Creates and opens a directory, and checks its owner: in a shared directory, anybody could have created it first.
pub(super) fn make_own(path: &Path, has_other_user: bool) -> io::Result<File> {
    let mode = if has_other_user { 0o711 } else { 0o700 };
    match directory_builder(mode).create(path) {
        Err(error) if error.kind() != io::ErrorKind::AlreadyExists => return Err(error),
        _ if !is_own(path) => return Err(io::Error::other(format!("{} belongs to another user", path.display()))),
        _ => set_mode(path, mode)?,
    }
    let open = File::open(path)?;
    // Some file systems have no locks.
    let _ = open.try_lock_shared();
    Ok(open)
}
