//! Paths on this device: the data directory, the configuration file and the socket.

#[cfg(unix)]
use rc_node_base::file_system::set_mode;
use rc_node_device::identity::make_dir;
use std::ffi::OsString;
use std::io;
use std::path::{Path, PathBuf};

/// The file in the data directory with the token for the HTTP port.
pub const TOKEN_FILE: &str = "http-token";

const SOCKET_FILE: &str = "node.sock";
/// Names the socket, if that is not in the data directory.
const SOCKET_PATH_FILE: &str = "socket-path";

/// Characters of a hash that name the socket of a data directory.
const HASH_CHARS: usize = 24;

/// Reads one environment variable.
pub type EnvLookup<'a> = &'a dyn Fn(&'static str) -> Option<OsString>;

fn dir(env: EnvLookup<'_>, name: &'static str) -> Option<PathBuf> {
    let path = PathBuf::from(env(name)?);
    path.is_absolute().then_some(path)
}

/// The user's directory of one kind: on Windows the variable `windows` names it, elsewhere it is `unix` below `HOME`.
fn base(env: EnvLookup<'_>, windows: &'static str, unix: &str) -> Option<PathBuf> {
    // Some shells on Windows set HOME and others do not, and the choice must not depend on the shell.
    if cfg!(windows) { dir(env, windows) } else { Some(dir(env, "HOME")?.join(unix)) }
}

/// `$XDG_DATA_HOME/rc-node`, usually `~/.local/share/rc-node`, on Windows `%LOCALAPPDATA%\rc-node`; `None` without a
/// home directory.
#[must_use]
pub fn data_dir(env: EnvLookup<'_>) -> Option<PathBuf> {
    let base = dir(env, "XDG_DATA_HOME").or_else(|| base(env, "LOCALAPPDATA", ".local/share"))?;
    Some(base.join("rc-node"))
}

/// The data directory that `RC_NODE_DATA_DIR` names, or else the [default](data_dir).
#[must_use]
pub fn chosen_data_dir(env: EnvLookup<'_>) -> Option<PathBuf> {
    let named = env("RC_NODE_DATA_DIR").filter(|dir| !dir.is_empty());
    named.map(PathBuf::from).or_else(|| data_dir(env))
}

/// `$XDG_CONFIG_HOME/rc-node/config.toml`, usually `~/.config/rc-node/config.toml`, on Windows
/// `%APPDATA%\rc-node\config.toml`.
#[must_use]
pub fn config_file(env: EnvLookup<'_>) -> Option<PathBuf> {
    let base = dir(env, "XDG_CONFIG_HOME").or_else(|| base(env, "APPDATA", ".config"))?;
    Some(base.join("rc-node").join("config.toml"))
}

/// Creates a directory that only its owner can access, unless it exists.
///
/// # Errors
/// The directory cannot be created, or the path is not a directory.
pub fn make_private_dir(path: &Path) -> io::Result<()> {
    make_dir(path)
}

/// The name for the socket of a data directory.
fn hash(path: &Path) -> String {
    blake3::hash(path.as_os_str().as_encoded_bytes()).to_hex()[..HASH_CHARS].to_owned()
}

/// The socket of the node with this data directory. It lies in the data directory if the path is short enough for the
/// system; otherwise in a private directory of this user, under a name derived from the data directory's path.
///
/// # Errors
/// The private directory belongs to another user.
#[cfg(unix)]
pub fn socket(data_dir: &Path, env: EnvLookup<'_>) -> io::Result<PathBuf> {
    use std::os::unix::fs::MetadataExt;
    /// Longest path of a unix socket that all supported systems accept, including its closing zero.
    const SOCKET_PATH_BYTES_MAX: usize = 100;
    const ROOT_DIR: &str = "/var/run/rc-node-sockets";

    let whole = std::path::absolute(data_dir)?;
    let direct = whole.join(SOCKET_FILE);
    if direct.as_os_str().len() <= SOCKET_PATH_BYTES_MAX {
        return Ok(direct);
    }

    // Different ways to write the same directory must give the same socket.
    let name = format!("{}.sock", hash(&std::fs::canonicalize(&whole).unwrap_or(whole)));
    let uid = rustix::process::geteuid().as_raw();
    let base = match dir(env, "XDG_RUNTIME_DIR") {
        Some(runtime) if runtime.as_os_str().len() <= SOCKET_PATH_BYTES_MAX - 40 => runtime.join("rc-node"),
        // Apps have no `/tmp`.
        _ if rc_node_base::system::android::is_android() => std::env::temp_dir().join(format!("rc-node-{uid}")),
        // `/tmp` is cleaned. `stop` and `restart` must still find an outdated node that listens there.
        _ if uid == 0
            && !Path::new("/tmp/rc-node-0").join(&name).exists()
            && make_private_dir(ROOT_DIR.as_ref()).is_ok() =>
        {
            ROOT_DIR.into()
        }
        _ => PathBuf::from(format!("/tmp/rc-node-{uid}")),
    };

    make_private_dir(&base)?;
    let meta = std::fs::symlink_metadata(&base)?;
    if !meta.is_dir() || meta.uid() != uid {
        let why = format!("{} belongs to another user", base.display());
        return Err(io::Error::new(io::ErrorKind::PermissionDenied, why));
    }

    if meta.mode() & 0o077 != 0 {
        set_mode(&base, 0o700)?;
    }
    Ok(base.join(name))
}

/// Notes in the data directory where its socket is, if that is elsewhere, for programs that cannot compute the place.
/// The file's second line is the directory's canonical path, by which readers notice a copied directory.
///
/// # Errors
/// The file cannot be written.
pub fn record_socket(data_dir: &Path, socket: &Path) -> io::Result<()> {
    if socket.parent() == Some(&std::path::absolute(data_dir)?) {
        return Ok(());
    }
    let lines =
        [socket, &std::fs::canonicalize(data_dir)?].map(|path| [path.as_os_str().as_encoded_bytes(), b"\n"].concat());
    std::fs::write(data_dir.join(SOCKET_PATH_FILE), lines.concat())
}

/// The socket of the node that has last run with this data directory, whatever its user and its variables were.
#[must_use]
pub fn recorded_socket(data_dir: &Path) -> PathBuf {
    let text = std::fs::read_to_string(data_dir.join(SOCKET_PATH_FILE)).unwrap_or_default();
    let is_for_here = |dir: &str| std::fs::canonicalize(data_dir).is_ok_and(|here| here == Path::new(dir.trim_end()));
    let recorded = text.split_once('\n').filter(|(_, dir)| is_for_here(dir));
    recorded.map_or_else(|| data_dir.join(SOCKET_FILE), |(socket, _)| socket.into())
}

/// The time at which the latest node of this data directory has started, which tells one run from another.
#[must_use]
pub fn started_at(data_dir: &Path) -> Option<std::time::SystemTime> {
    // A pipe has no date.
    let file = if cfg!(windows) { data_dir.join(SOCKET_PATH_FILE) } else { recorded_socket(data_dir) };
    std::fs::metadata(file).ok()?.modified().ok()
}

/// The pipe of the node with this data directory.
///
/// # Errors
/// The data directory's path is empty.
#[cfg(not(unix))]
pub fn socket(data_dir: &Path, _: EnvLookup<'_>) -> io::Result<PathBuf> {
    // Not the canonical path, which is only known once the directory exists. Names differ only in more than their case.
    let whole = std::path::absolute(data_dir)?.components().collect::<PathBuf>().as_os_str().to_ascii_lowercase();
    Ok(PathBuf::from(format!(r"\\.\pipe\rc-node-{}", hash(Path::new(&whole)))))
}
