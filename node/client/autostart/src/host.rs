//! The device as a unit sees it: the user who installs it, and the system's programs. Does not know units.

use std::ffi::{OsStr, OsString};
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

/// The device and its user.
#[derive(Debug, Clone)]
pub struct AutostartHost {
    /// The directory of the system's files; on Windows, that of its programs.
    pub root: PathBuf,
    /// The user's home directory.
    pub home: PathBuf,
    /// The user's id; on Windows, 0 with an administrator's rights.
    pub uid: u32,
    /// The user who got root's rights for this one command.
    pub sudo_user: Option<String>,
    /// The user's security identifier on Windows.
    pub(crate) sid: String,
    /// The directory with the user's settings on Windows.
    pub(crate) app_data: String,
    /// Directories with programs.
    path: Vec<PathBuf>,
}

impl AutostartHost {
    /// This device; `None` if the user has no home directory.
    pub fn new() -> Option<Self> {
        let text = |name| std::env::var(name).ok().filter(|text| !text.is_empty());
        let uid = uid();
        let sudo_user = text("SUDO_USER").or_else(|| text("DOAS_USER")).filter(|user| uid == 0 && user != "root");
        Some(Self {
            root: text("ProgramFiles").filter(|_| cfg!(windows)).map_or_else(|| "/".into(), PathBuf::from),
            #[cfg(windows)]
            sid: rc_node_sandbox::windows::user_sid().ok()?,
            #[cfg(not(windows))]
            sid: String::new(),
            app_data: text("APPDATA").unwrap_or_default(),
            home: std::env::home_dir().filter(|home| home.is_absolute())?,
            uid,
            sudo_user,
            path: std::env::split_paths(&search_path()).collect(),
        })
    }

    /// A device in a directory, for tests.
    #[cfg(test)]
    pub fn below(root: &Path, uid: u32, path: Vec<PathBuf>) -> Self {
        let sid = "S-1-5-21-7".to_owned();
        let app_data = "settings".to_owned();
        Self { root: root.to_owned(), home: root.join("home"), uid, sudo_user: None, sid, app_data, path }
    }

    /// The path of a program, if the system has it.
    pub fn program(&self, name: &str) -> Option<PathBuf> {
        self.path.iter().map(|dir| dir.join(name)).find(|file| file.is_file())
    }
}

#[cfg(unix)]
fn uid() -> u32 {
    rustix::process::geteuid().as_raw()
}

#[cfg(not(unix))]
fn uid() -> u32 {
    (!rc_node_sandbox::windows::is_elevated()).into()
}

/// The user that a directory belongs to, unless it is root or the directory does not exist.
#[cfg(unix)]
pub fn owner(dir: &Path) -> Option<String> {
    let uid = std::os::unix::fs::MetadataExt::uid(&std::fs::metadata(dir).ok()?);
    if uid == 0 { None } else { run(&["id", "-nu", &uid.to_string()]).ok() }
}

/// Other systems have no owners.
#[cfg(not(unix))]
pub const fn owner(_: &Path) -> Option<String> {
    None
}

/// The `PATH`, and where service managers are on systems that keep them from ordinary users' `PATH`.
fn search_path() -> OsString {
    let path = std::env::var_os("PATH").unwrap_or_default();
    let own = std::env::split_paths(&path).filter(|dir| !dir.as_os_str().is_empty());
    let more = ["/usr/sbin", "/sbin"].map(PathBuf::from);
    // Fails only for a directory whose name cannot be in a `PATH`.
    std::env::join_paths(own.chain(more)).unwrap_or(path)
}

/// Runs a program and returns what it prints; if it fails, what it says about it.
pub fn run(words: &[impl AsRef<OsStr>]) -> Result<String, String> {
    let Some((program, args)) = words.split_first() else { return Ok(String::new()) };
    let mut command = Command::new(program);
    command.args(args).env("PATH", search_path()).stdin(Stdio::null());
    let output = command.output().map_err(|error| error.to_string())?;
    let text = |bytes: &[u8]| String::from_utf8_lossy(bytes).trim().to_owned();
    if output.status.success() {
        return Ok(text(&output.stdout));
    }
    let said = [text(&output.stderr), text(&output.stdout)].into_iter().find(|text| !text.is_empty());
    Err(said.unwrap_or_else(|| output.status.to_string()))
}

/// Whether this is a Mac that keeps a user's units from the local network (Apple's technote TN3179).
pub fn restricts_agents() -> bool {
    let version = run(&["sw_vers", "-productVersion"]).unwrap_or_default();
    version.split('.').next().and_then(|major| major.parse::<u32>().ok()).is_some_and(|major| major >= 15)
}

/// The home directory of a user.
pub fn home_of(user: &str) -> Option<PathBuf> {
    let is_plain = user.chars().all(|c| c.is_alphanumeric() || "._-@".contains(c));
    let home = is_plain.then(|| run(&["sh", "-c", &format!("echo ~{user}")]))?.ok()?;
    Some(PathBuf::from(home)).filter(|home| home.is_absolute())
}

/// Whether this is Linux inside of Windows.
pub fn is_wsl() -> bool {
    std::env::var_os("WSL_DISTRO_NAME").is_some() || Path::new("/run/WSL").exists()
}
