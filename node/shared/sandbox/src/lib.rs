//! Starts and stops the processes of tasks, isolated as well as this device can.
//!
//! A [`Sandbox`] starts commands and other programs that the node does not trust; [`SandboxTier`] says how they are
//! isolated. [`PlainLauncher`] starts the node's own worker processes, which get a process group, limits, a clean
//! environment and die with the node. A worker first calls [`restrict_worker`], after which it can only compute and use
//! its pipes.
//!
//! Only this module uses `unsafe`: the steps between fork and exec, `wait4`, `ptrace`, [`give_back_memory`], leases and a
//! look at ignored signals have no safe form. Windows has types of the same names in `windows`, which use job objects.

#![expect(unsafe_code, reason = "system calls that have no safe form; each use states why it is sound")]

mod affinity;
#[cfg(any(target_os = "linux", target_os = "android"))]
mod alarms;
pub mod directory;
#[cfg(unix)]
mod family;
#[cfg(target_os = "linux")]
pub mod file_calls;
mod file_writers;
#[cfg(unix)]
mod freeze;
#[cfg(unix)]
mod groups;
#[cfg(unix)]
mod launcher;
#[cfg(unix)]
mod lifeline;
#[cfg(unix)]
mod limits;
#[cfg(all(
    target_os = "linux",
    any(
        target_arch = "x86_64",
        target_arch = "x86",
        target_arch = "aarch64",
        target_arch = "riscv64",
        target_arch = "arm"
    )
))]
mod linux;
#[cfg(unix)]
mod listening;
#[cfg(unix)]
mod member_search;
#[cfg(unix)]
mod memory;
#[doc(hidden)]
pub mod mount_changes;
#[cfg(unix)]
mod own_network;
pub mod own_paths;
#[cfg(unix)]
mod plain;
#[cfg(unix)]
mod process;
#[cfg(unix)]
mod process_ends;
#[cfg(unix)]
mod pty;
#[cfg(unix)]
pub mod removal;
mod report;
mod shared;
#[cfg(unix)]
mod survivors;
#[cfg(unix)]
mod sys;
#[cfg(unix)]
mod termux;
#[cfg(unix)]
mod tree;
#[cfg(all(
    unix,
    not(all(
        target_os = "linux",
        any(
            target_arch = "x86_64",
            target_arch = "x86",
            target_arch = "aarch64",
            target_arch = "riscv64",
            target_arch = "arm"
        )
    ))
))]
mod unsupported;
#[cfg(unix)]
mod user;
#[cfg(unix)]
mod user_threads;
#[cfg(windows)]
pub mod windows;
#[cfg_attr(windows, path = "windows/work_roots.rs")]
pub mod work_roots;
mod worker;

#[cfg(all(
    target_os = "linux",
    any(
        target_arch = "x86_64",
        target_arch = "x86",
        target_arch = "aarch64",
        target_arch = "riscv64",
        target_arch = "arm"
    )
))]
use linux as platform;
#[cfg(all(
    unix,
    not(all(
        target_os = "linux",
        any(
            target_arch = "x86_64",
            target_arch = "x86",
            target_arch = "aarch64",
            target_arch = "riscv64",
            target_arch = "arm"
        )
    ))
))]
use unsupported as platform;

use std::ffi::OsString;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};
use std::path::PathBuf;
use std::time::Duration;

pub use affinity::pin_thread;
pub use file_writers::has_writer;
#[cfg(unix)]
pub use freeze::{FreezeGuard, TaskProcesses, WriteAccess, WrittenFile};
#[cfg(unix)]
pub use groups::{CgroupFactory, MemoryKills, TaskCgroup};
#[cfg(unix)]
pub use launcher::Sandbox;
#[cfg(unix)]
pub use memory::give_back as give_back_memory;
#[cfg(target_os = "linux")]
pub use memory::keep_pages_small;
#[cfg(unix)]
pub use own_network::SocketSource;
#[cfg(unix)]
pub use plain::PlainLauncher;
#[cfg(unix)]
pub use platform::restrict_worker;
#[cfg(unix)]
pub use process::{ProcessExit, SandboxedProcess};
#[cfg(unix)]
pub use process_ends::ProcessEndLog;
pub use rc_node_base::system::isolation::{SandboxReport, SandboxTier};
#[cfg(unix)]
pub use rustix::process::Signal;
pub use shared::{GroupLimits, ProcessEnds, SandboxConfig, TreeActivity, TreeUsage, VICTIM_BYTES_MIN};
#[cfg(unix)]
pub use sys::own_usage;
#[cfg(unix)]
pub use sys::{detach_from_terminal, ignores, make_pipe};
#[cfg(unix)]
pub use user::{TaskUser, may_use_device, task_user};
#[cfg(windows)]
pub use windows::{
    MemoryKills, PlainLauncher, ProcessEndLog, ProcessExit, Sandbox, SandboxedProcess, Signal, SocketSource,
    TaskCgroup, TaskProcesses, TaskUser, own_usage, removal, restrict_worker, system_variables,
};
pub use worker::{WorkerGrants, WorkerRestrictions};

/// Programs and libraries of common distributions. Read-only.
pub const SYSTEM_DIRS: [&str; 11] = [
    "/usr",
    "/bin",
    "/sbin",
    "/lib",
    "/lib32",
    "/lib64",
    "/libx32",
    "/opt",
    "/nix/store",
    "/run/current-system",
    "/gnu/store",
];

/// Path of the work directory, as a program with its own file system sees it. `/tmp` is a link to it.
#[cfg(unix)]
const WORK: &str = "/task";
/// The names of a program's work, home and temporary directories, if they lie side by side.
pub const TASK_DIRS: [&str; 3] = ["task", "home", "tmp"];
/// The directory in which a program with its own file system finds the [`TASK_DIRS`]. They share one mount, so that
/// files can be renamed from one to another.
pub const NESTED_WORK: &str = "/rc-node";

/// Appears in the temporary directory of such a program if it has left files in its `/dev/shm`, which ends with it.
pub const SHM_MARK: &str = "rc-node-shm";

/// The name of the directory with the read-only data of commands. A program with its own file system sees a granted
/// `HASH/NAME` in it in a top-level directory of this name, so the node's directories, which may lie in `/tmp`, stay
/// hidden.
pub const DATA_DIR: &str = "rc-node-data";

/// The beginning of the name of the directory with installed software. A program with its own file system sees a granted
/// subdirectory, whose name has 32 hex digits, in a top-level directory of this name: packages need a short, plain path.
pub const SOFTWARE_DIR: &str = "rc-node-software";
/// With this after its digits, such a subdirectory is seen as `current`. Files that hold their own path are then equal in all.
pub const CURRENT_SOFTWARE_SUFFIX: &str = "-env";
/// A granted directory whose name ends like this is a volume. It is seen under one path on all devices.
pub const VOLUME_SUFFIX: &str = ".rc-node-volume";
/// The same for the placeholders of missing programs. A path in `/tmp` would cost the program its usual `/tmp`.
pub const PLACEHOLDERS_SUFFIX: &str = ".rc-node-placeholders";
/// The same for the witnesses of missing programs.
pub const WITNESSES_SUFFIX: &str = ".rc-node-witnesses";

/// The path under which a program with its own file system sees a granted path.
#[cfg(unix)]
fn mounted_at(path: &std::path::Path) -> PathBuf {
    // A directory of the owner may have that name, too.
    let is_hex = |name: &[u8], digits: usize| name.len() == digits && name.iter().all(u8::is_ascii_hexdigit);
    match path.iter().rev().take(3).collect::<Vec<_>>()[..] {
        [name, hash, dir] if dir == DATA_DIR && is_hex(hash.as_encoded_bytes(), 64) => {
            PathBuf::from("/").join(DATA_DIR).join(name)
        }
        [name, dir, ..] if dir.as_encoded_bytes().starts_with(SOFTWARE_DIR.as_bytes()) => {
            match name.as_encoded_bytes().strip_suffix(CURRENT_SOFTWARE_SUFFIX.as_bytes()) {
                Some(digits) if is_hex(digits, 32) => PathBuf::from("/").join(SOFTWARE_DIR).join("current"),
                None if is_hex(name.as_encoded_bytes(), 32) => PathBuf::from("/").join(SOFTWARE_DIR).join(name),
                _ => path.to_owned(),
            }
        }
        [name, ..] if name.as_encoded_bytes().ends_with(VOLUME_SUFFIX.as_bytes()) => PathBuf::from("/rc-node-volume"),
        [name, ..] if name.as_encoded_bytes().ends_with(PLACEHOLDERS_SUFFIX.as_bytes()) => {
            PathBuf::from("/rc-node-placeholders")
        }
        [name, ..] if name.as_encoded_bytes().ends_with(WITNESSES_SUFFIX.as_bytes()) => {
            PathBuf::from("/rc-node-witnesses")
        }
        _ => path.to_owned(),
    }
}

/// Whether a program with its own file system and these granted paths can find a directory of its own at `path`,
/// without losing anything else that it needs.
#[must_use]
pub fn can_alias(path: &std::path::Path, granted: &[PathBuf]) -> bool {
    use std::path::{Component, Path};
    let is_name = |part| matches!(part, Component::Normal(name) if name.len() < 256);
    let bytes = path.as_os_str().as_encoded_bytes();
    let is_plain =
        path.has_root() && path.components().skip(1).all(is_name) && bytes.len() < 1024 && !bytes.contains(&0);
    let is_reserved = bytes.starts_with(NESTED_WORK.as_bytes())
        || ["/task", NESTED_WORK, "/dev", "/proc", "/sys", "/etc"].iter().any(|dir| path.starts_with(dir));

    let covers = |dir: &&str| Path::new(dir).starts_with(path);
    let is_real = || own_paths::trace(path).0 == path;
    let suits = |dir: &PathBuf| if path.starts_with(dir) { path.is_dir() && is_real() } else { !dir.starts_with(path) };
    is_plain
        && !is_reserved
        && !SYSTEM_DIRS.iter().chain(&["/tmp", "/var/tmp", "/var/lib", "/var/cache"]).any(covers)
        && SYSTEM_DIRS.iter().all(|dir| !path.starts_with(dir) || is_real())
        && granted.iter().all(suits)
}

/// Whether a [`PlacedPath`] at `path` would leave a program the sandbox's own directories, and these `taken` ones.
#[must_use]
pub fn can_place<'a>(path: &std::path::Path, taken: impl IntoIterator<Item = &'a PathBuf>) -> bool {
    use std::path::{Component, Path};
    let is_plain = path.has_root() && path.components().skip(1).all(|part| matches!(part, Component::Normal(_)));
    let overlaps = |other: &Path| path.starts_with(other) || other.starts_with(path);
    is_plain
        && !path.as_os_str().as_encoded_bytes().starts_with(NESTED_WORK.as_bytes())
        && !["/tmp", "/var/tmp"].iter().any(|dir| Path::new(dir).starts_with(path))
        && !["/task", "/dev", "/proc", "/sys"].iter().any(|dir| overlaps(dir.as_ref()))
        && !taken.into_iter().any(|other| overlaps(other))
}

/// The device through which a [served](SystemRoot::served) system is mounted.
pub const FUSE_DEVICE: &str = "/dev/fuse";

/// The kind of the process that starts programs, as passed to `worker_main`.
pub const SPAWNER_KIND: &str = "spawner";

/// The files and networks that a program may reach. Enforced from [`SandboxTier::Filters`] up.
#[derive(Debug)]
pub struct AccessPolicy {
    /// The program's work directory: an absolute path to an existing directory that belongs to the program's user.
    pub work: PathBuf,
    /// Whether it may open IPv4 and IPv6 sockets.
    pub network: bool,
    /// Paths that it may read besides the system's programs.
    pub read: Vec<PathBuf>,
    /// Paths that it may read and change besides its work directory.
    pub write: Vec<PathBuf>,
    /// Most processes and threads at a time, on tiers that can count them per program.
    pub processes_max: u64,
    /// Open `cgroup.procs` files of the control groups to join.
    #[cfg(unix)]
    pub groups: Vec<std::os::fd::OwnedFd>,
    /// Further limits of its job object.
    #[cfg(windows)]
    pub groups: Vec<GroupLimits>,
}

/// Limits that the kernel enforces on each process.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct ProcessLimits {
    /// Private memory, bytes (`RLIMIT_DATA`). A limit on address space would break runtimes that reserve more than they
    /// use.
    pub memory_bytes: Option<u64>,
    /// Largest file it may write, bytes.
    pub file_bytes: Option<u64>,
    /// Most open files. The soft limit starts at no more than 1,024.
    pub open_files: Option<u64>,
    /// Stack of the main thread, bytes.
    pub stack_bytes: Option<u64>,
}

/// A program to run. Its environment is exactly `env`: nothing is inherited.
#[derive(Debug, Clone)]
pub struct ProgramSpec {
    /// The program, looked up in the `PATH` of `env` if it has no slash.
    pub program: OsString,
    /// Its arguments, without the program name.
    pub args: Vec<OsString>,
    /// Its environment.
    pub env: Vec<(OsString, OsString)>,
    /// Its working directory. With an [`AccessPolicy`], a relative path is below the work directory.
    pub cwd: PathBuf,
    /// Whether stdin is a pipe; otherwise it is `/dev/null`.
    pub stdin: bool,
    /// Its limits.
    pub limits: ProcessLimits,
}

/// The size of a terminal in characters.
#[derive(Debug, Clone, Copy, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
#[non_exhaustive]
pub struct WindowSize {
    /// The height.
    pub rows: u16,
    /// The width.
    pub columns: u16,
}

impl WindowSize {
    /// A window of this height and width.
    pub const fn new(rows: u16, columns: u16) -> Self {
        Self { rows, columns }
    }
}

/// The ways to reach a program besides its pipes, and the places of its directories.
#[derive(Debug, Clone, Default)]
pub struct ProgramChannels {
    /// It gets a terminal of this size in place of its pipes.
    pub terminal: Option<WindowSize>,
    /// The node gets sockets in its network. Needs [`SandboxTier::Namespaces`], and no access to the device's network.
    pub sockets: bool,
    /// Addresses in that network on which sockets listen before the program starts. The node takes those from
    /// `SocketSource::listener`, in this order.
    pub listeners: Vec<std::net::SocketAddrV4>,
    /// Further host names. Needs [`SandboxTier::Namespaces`].
    pub hosts: Vec<(String, std::net::Ipv4Addr)>,
    /// Needs [`SandboxTier::Namespaces`], and that they [are possible](PortDetours::are_possible).
    pub detours: PortDetours,
    /// Sees its changes to names before they happen. Needs [`SandboxTier::Namespaces`], and that
    /// [calls can be watched](file_calls::can_watch).
    #[cfg(target_os = "linux")]
    pub watcher: Option<std::sync::Arc<dyn file_calls::FileCallWatcher>>,
    /// It runs in the namespaces of another program, and has that one's files and network.
    pub joins: Option<SandboxEntrance>,
    /// Its other processes outlive the first one, until `SandboxedProcess::stop` ends them. Not on Windows.
    pub is_spared: bool,
    /// It may write to `/proc` in its namespaces, as CUDA does to name its threads.
    pub writes_proc: bool,
    /// Its directory is not the work directory itself, but holds the [`TASK_DIRS`].
    ///
    /// This field and the next four count only for [`SandboxTier::Namespaces`].
    pub is_nested: bool,
    /// Readable paths that it also finds in its work directory, each with the existing path there that it covers.
    pub mounts: Vec<(PathBuf, PathBuf)>,
    /// The mount points among those that are read-only, whatever their sources are.
    pub read_only: Vec<PathBuf>,
    /// The mount points among those at which a `file_calls::MountTripwire` shows whether it has used them.
    pub tripwires: Vec<PathBuf>,
    /// A path below its work directory, and an absolute one that [`can_alias`] at which it finds the same.
    pub alias: Option<(PathBuf, PathBuf)>,
    /// Symbolic links to make at further such paths, each with its target.
    pub links: Vec<(PathBuf, PathBuf)>,
    /// Files and directories that it also finds at other paths, each directory before its content.
    pub places: Vec<PlacedPath>,
    /// The granted paths that its task has chosen. It does not start if another task has put a link into one meanwhile.
    pub chosen: Vec<PathBuf>,
    /// The protected paths among those that it sees. The sandbox adds the node's own.
    pub guards: Vec<(PathBuf, own_paths::PathGuard)>,
    /// All of the node's own paths, which a disk that is mounted later must not show. The sandbox fills them in.
    pub own_paths: Vec<PathBuf>,
    /// A locked file that its processes inherit, at [`SandboxTier::Limits`] on Unix.
    pub lock: Option<std::sync::Arc<std::fs::File>>,
    /// The system that it sees in place of the device's. Needs [`SandboxTier::Namespaces`].
    pub system: Option<SystemRoot>,
}

/// A second path of something that a program with its own file system sees anyway. It has the same rights at both.
#[derive(Debug, Clone, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
#[non_exhaustive]
pub struct PlacedPath {
    /// The path at which the program sees it.
    pub source: PathBuf,
    /// An absolute path that [`can_place`].
    pub path: PathBuf,
    /// Whether it is a directory.
    pub is_dir: bool,
    /// It gives way to whatever the program would find at that path, and then is left out.
    pub is_optional: bool,
}

impl PlacedPath {
    /// One that covers whatever is at `path`.
    pub const fn new(source: PathBuf, path: PathBuf, is_dir: bool) -> Self {
        Self { source, path, is_dir, is_optional: false }
    }

    /// The same, but [optional](Self::is_optional).
    #[must_use]
    pub fn optional(self) -> Self {
        Self { is_optional: true, ..self }
    }
}

/// The addresses that stand for free ports, for a program in the device's network.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct PortDetours {
    /// Each TCP connection to one of these addresses goes to its port on 127.0.0.1.
    pub services: Vec<(std::net::Ipv4Addr, u16)>,
    /// A port that it seems to listen on, and the real one.
    pub own: Option<(u16, u16)>,
}

impl PortDetours {
    /// Whether this system can make them.
    pub fn are_possible() -> bool {
        #[cfg(unix)]
        return platform::can_hold_calls();
        #[cfg(windows)]
        false
    }
}

/// The way into the namespaces of a running program that [is spared](ProgramChannels::is_spared).
#[derive(Debug, Clone)]
#[doc(hidden)]
#[non_exhaustive]
pub struct SandboxEntrance {
    #[cfg(target_os = "linux")]
    socket: std::sync::Arc<std::sync::Mutex<std::os::unix::net::UnixStream>>,
}

/// The addresses besides localhost from which a [`SocketSource`] can connect in the network of an image. They are
/// private addresses, because some programs accept only clients from a LAN.
pub const STRANGER_ADDRESSES: [IpAddr; 2] =
    [IpAddr::V4(Ipv4Addr::new(10, 0, 2, 100)), IpAddr::V6(Ipv6Addr::new(0xfd00, 0, 0, 0, 0, 0, 0, 0x100))];

/// A directory with the `usr`, `etc`, `var` and `opt` of a Linux system.
#[derive(Debug, Clone)]
#[non_exhaustive]
pub struct SystemRoot {
    /// The directory.
    pub path: PathBuf,
    /// The program may change it, and seems to be root: it has no capabilities, and changes of owner do nothing.
    pub is_installing: bool,
    /// The directory is a whole root. The program's changes go to this existing directory in [`Self::OVERLAYS`], and its
    /// changes of owner do nothing.
    pub overlay: Option<String>,
    /// The home directory in the program's account, if it is not the task's. Java and OpenSSH ignore `HOME`.
    pub home: Option<PathBuf>,
    /// The name of the program's account, if it is not `task`. The system then has the account `root`, too.
    pub login: Option<String>,
    /// Serves the files below the overlay, in place of `path`.
    #[cfg(target_os = "linux")]
    pub server: Option<std::sync::Arc<dyn RootServer>>,
}

/// Serves the files of a [`SystemRoot`] by FUSE.
#[cfg(target_os = "linux")]
pub trait RootServer: std::fmt::Debug + Send + Sync {
    /// Answers the requests on an open `/dev/fuse` until its sandbox has ended. Gets a thread of its own.
    fn serve(&self, connection: std::os::fd::OwnedFd);
}

impl SystemRoot {
    /// The file in which a program with network access finds the certificates that the device trusts.
    pub const CERTIFICATES: &str = "/etc/ssl/certs/ca-certificates.crt";
    /// The directory beside the [`TASK_DIRS`] that has the overlays. Programs do not see into it.
    pub const OVERLAYS: &str = "overlays";
    /// The directory in an overlay with the files that the program has written.
    pub const CHANGED_FILES: &str = "files";

    /// The read-only system in this directory.
    pub const fn new(path: PathBuf) -> Self {
        Self {
            path,
            is_installing: false,
            overlay: None,
            home: None,
            login: None,
            #[cfg(target_os = "linux")]
            server: None,
        }
    }

    /// The system that a server has. It needs [an overlay](Self::with_overlay), and a sandbox that
    /// [can serve roots](Sandbox::can_serve_roots).
    #[cfg(target_os = "linux")]
    pub fn served(server: std::sync::Arc<dyn RootServer>) -> Self {
        Self { server: Some(server), ..Self::new(PathBuf::new()) }
    }

    /// The same as a container image. The name has only letters and digits.
    #[must_use]
    pub fn with_overlay(self, name: &str) -> Self {
        Self { overlay: Some(name.to_owned()), ..self }
    }

    /// The same for its package manager.
    #[must_use]
    pub fn for_installing(self) -> Self {
        Self { is_installing: true, ..self }
    }
}

/// A process could not be started. Nothing of it is left running.
#[derive(Debug, thiserror::Error)]
pub enum LaunchError {
    /// The system refused to start the program.
    #[error("cannot start `{program}`: {source}")]
    Spawn {
        /// The program.
        program: String,
        /// The system's error.
        source: std::io::Error,
    },
    /// The working directory does not exist or cannot be entered.
    #[error("cannot enter the working directory: {0}")]
    Directory(std::io::Error),
    /// The program could not be isolated, so it was not run.
    #[error("the sandbox failed: {0}")]
    Hold(String),
    /// The launcher has ended.
    #[error("the process launcher is not running")]
    Gone,
}

/// The umask of programs, unless their files go back to a user who expects another one.
pub const PRIVATE_UMASK: u32 = 0o077;

/// How long to wait for pipes that a process outside the task's group keeps open.
pub const PIPE_GRACE: Duration = Duration::from_millis(500);

/// Starts processes.
#[async_trait::async_trait]
pub trait ProcessLauncher: Send + Sync {
    /// Starts a program as the leader of its own process group.
    ///
    /// # Errors
    /// The program could not be started.
    async fn launch(&self, program: ProgramSpec) -> Result<SandboxedProcess, LaunchError>;
}

/// Path of the running program. Still works after an update has replaced its file.
///
/// # Errors
/// The system does not report the path.
pub fn own_executable() -> std::io::Result<PathBuf> {
    rc_node_base::system::own_program::running_version()
}

/// The variables of this process without which the system's programs fail. On Android, Termux's preloaded library
/// finds `/usr/bin/env`, and its commands for sensors start Android's runtime.
#[cfg(unix)]
#[must_use]
pub fn system_variables() -> Vec<(OsString, OsString)> {
    const NAMES: [&str; 4] = ["LD_PRELOAD", "LD_LIBRARY_PATH", "PREFIX", "EXTERNAL_STORAGE"];
    const CLASS_PATHS: [&str; 3] = ["BOOTCLASSPATH", "DEX2OATBOOTCLASSPATH", "SYSTEMSERVERCLASSPATH"];
    if !rc_node_base::system::android::is_android() {
        return Vec::new();
    }
    let is_needed = |name: &str| {
        NAMES.contains(&name)
            || CLASS_PATHS.contains(&name)
            || name.starts_with("ANDROID_")
            || name.starts_with("TERMUX_")
    };
    std::env::vars_os().filter(|(name, _)| name.to_str().is_some_and(is_needed)).collect()
}

/// Prepares this process for systems that end a program for an unknown system call, as Android does to apps, and for
/// parents that ignore SIGCHLD: that is inherited, and no exit code of a child could be read.
#[cfg(unix)]
pub fn survive_refusals() {
    // Without it the program works on all other systems.
    let _ = platform::survive();
    // SAFETY: installs no handler, and runs before anything here has installed one.
    unsafe { libc::signal(libc::SIGCHLD, libc::SIG_DFL) };
}

/// Runs the process that starts programs for a node. Serves requests on standard input, a socket, until the node closes
/// it.
#[cfg(unix)]
pub fn serve_spawner() -> std::process::ExitCode {
    platform::serve()
}

#[cfg(all(test, unix))]
mod tests {
    use super::*;

    #[test]
    fn a_place_leaves_the_sandbox_and_the_grants_as_they_are() {
        let granted = ["/srv/media".into()];
        for path in ["/etc/app.conf", "/media", "/srv/other", "/var/tmp/a", "/var/lib/app", "/usr/share/nginx/html"] {
            assert!(can_place(path.as_ref(), &granted), "{path}");
        }
        for path in "/ etc /a/../proc /proc/1 /dev /task/a /rc-node-data/a /tmp /var /srv /srv/media/a".split(' ') {
            assert!(!can_place(path.as_ref(), &granted), "{path}");
        }
    }

    #[test]
    fn only_data_and_installed_software_are_seen_at_another_path() {
        let seen = |path: &str| mounted_at(path.as_ref());
        assert_eq!(seen(&format!("/base/rc-node-data/{}/12ab", "0f".repeat(32))), PathBuf::from("/rc-node-data/12ab"));
        let software = format!("/rc-node-software/{}", "0f".repeat(16));
        assert_eq!(seen(&format!("/my disk{software}")), PathBuf::from(software));
        for path in
            ["/srv/rc-node-software/bin", "/srv/rc-node-data", "/srv/rc-node-data/photos", "/srv/rc-node-data/venv/bin"]
        {
            assert_eq!(seen(path), PathBuf::from(path));
        }
    }
}
