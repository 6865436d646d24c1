//! Chooses the user that tasks run as. A node that runs as root switches to another user for everything it starts. A
//! container may have no other user, or deny root the capabilities to switch. Tasks then keep root's id, without any
//! capabilities.

use std::io;
use std::io::Read;
use std::os::unix::fs::MetadataExt;
use std::path::Path;
use std::sync::OnceLock;

use super::sys::check;

/// The user that tasks run as.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct TaskUser {
    /// User id.
    pub uid: u32,
    /// Group id. Of other groups, the user has at most `render` and `video`.
    pub gid: u32,
}

/// An account that the device's owner can create for tasks.
const OWN_NAME: &str = "rc-node-task";
/// Used if the system has no account of either name.
const NOBODY: TaskUser = TaskUser { uid: 65_534, gid: 65_534 };
/// The capabilities that root needs to run tasks as another user and to exchange files with them, with their numbers in
/// `linux/capability.h`.
const SWITCH_CAPABILITIES: [(&str, u32); 4] = [("CHOWN", 0), ("DAC_OVERRIDE", 1), ("SETGID", 6), ("SETUID", 7)];
/// The groups that may use GPUs and cameras.
const HARDWARE_GROUPS: [&str; 2] = ["render", "video"];
/// The ids of those groups to which the owner has added [`OWN_NAME`]. They are looked up before any fork.
static OWN_GROUPS: OnceLock<Vec<libc::gid_t>> = OnceLock::new();
/// Most bytes that are read of the list of accounts.
const PASSWD_BYTES_MAX: u64 = 4 << 20;

#[cfg(target_os = "linux")]
impl TaskUser {
    /// The ids that this user gets in a user namespace of its own, where it must not be root either: root's programs
    /// would have all rights there.
    pub(super) fn within_namespace(self) -> Self {
        if self.uid == 0 { NOBODY } else { self }
    }
}

/// The user that tasks run as: the node's own, or if that is root, the account `rc-node-task` or else `nobody`. It is root
/// only if root cannot switch to either.
pub fn task_user() -> TaskUser {
    let own = TaskUser { uid: rustix::process::geteuid().as_raw(), gid: rustix::process::getegid().as_raw() };
    if own.uid != 0 || !missing_capabilities().is_empty() {
        return own;
    }

    let accounts = read_list("/etc/passwd");
    let named = |name: &str| accounts.lines().find_map(|line| account(line, name));
    let map = |name: &str| std::fs::read_to_string(name).unwrap_or_default();
    let users = map("/proc/self/uid_map");
    let groups = map("/proc/self/gid_map");
    let exists = |user: &TaskUser| is_mapped(&users, user.uid) && is_mapped(&groups, user.gid);
    OWN_GROUPS.get_or_init(|| {
        read_list("/etc/group").lines().filter_map(own_group).filter(|gid| is_mapped(&groups, *gid)).collect()
    });
    [named(OWN_NAME), named("nobody"), Some(NOBODY)].into_iter().flatten().find(exists).unwrap_or(own)
}

/// Tells the owner why commands keep root's id, and what follows from that.
pub(super) fn root_shortfall() -> String {
    let cause = match &missing_capabilities()[..] {
        [] => "this container has no other user".to_owned(),
        missing => format!("the node lacks the capabilities {}", missing.join(", ")),
    };
    format!("another user: commands run as root without capabilities, and so own root's files, because {cause}")
}

fn missing_capabilities() -> Vec<&'static str> {
    missing_in(&read_list("/proc/self/status"))
}

/// The [`SWITCH_CAPABILITIES`] that a process with this status lacks. Root lacks none on a system without capabilities.
fn missing_in(status: &str) -> Vec<&'static str> {
    let effective = status.lines().find_map(|line| u64::from_str_radix(line.strip_prefix("CapEff:")?.trim(), 16).ok());
    let effective = effective.unwrap_or(u64::MAX);
    SWITCH_CAPABILITIES.iter().filter(|(_, number)| effective & (1 << number) == 0).map(|(name, _)| *name).collect()
}

/// Whether an id exists in this user namespace. Each line of the map has the first id inside, the first one outside,
/// and their number. Systems without namespaces have no map, and all ids.
fn is_mapped(map: &str, id: u32) -> bool {
    let has = |line: &str| {
        let numbers: Vec<u32> = line.split_whitespace().filter_map(|number| number.parse().ok()).collect();
        matches!(numbers[..], [first, _, count] if id >= first && id - first < count)
    };
    map.trim().is_empty() || map.lines().any(has)
}

fn read_list(path: &str) -> String {
    let mut bytes = Vec::new();
    if let Ok(file) = std::fs::File::open(path) {
        // A partly read list only means that fewer accounts are found.
        let _ = file.take(PASSWD_BYTES_MAX).read_to_end(&mut bytes);
    }
    String::from_utf8_lossy(&bytes).into_owned()
}

/// Reads the account from a line if it has this name. Skips other names for root.
fn account(line: &str, name: &str) -> Option<TaskUser> {
    let mut fields = line.split(':');
    if fields.next() != Some(name) {
        return None;
    }
    let uid = fields.nth(1)?.parse().ok()?;
    let gid = fields.next()?.parse().ok()?;
    (uid != 0 && gid != 0).then_some(TaskUser { uid, gid })
}

/// Reads the id from a line of the list of groups, if it is one for hardware and has the tasks' account as a member.
fn own_group(line: &str) -> Option<libc::gid_t> {
    let [name, _, gid, members] = line.split(':').collect::<Vec<_>>()[..] else { return None };
    let is_own = HARDWARE_GROUPS.contains(&name) && members.split(',').any(|member| member == OWN_NAME);
    gid.parse().ok().filter(|gid| is_own && *gid != 0)
}

fn own_groups() -> &'static [libc::gid_t] {
    OWN_GROUPS.get().map_or(&[], Vec::as_slice)
}

/// Whether programs may read and write a device node. `other` is their user, if that is not the node's.
pub fn may_use_device(path: &Path, other: Option<TaskUser>) -> bool {
    use rustix::fs::Access;
    let Some(user) = other else { return rustix::fs::access(path, Access::READ_OK | Access::WRITE_OK).is_ok() };
    path.metadata().is_ok_and(|node| {
        let is_member = node.gid() == user.gid || own_groups().contains(&node.gid());
        let bits = if node.uid() == user.uid {
            0o600
        } else if is_member {
            0o060
        } else {
            0o006
        };
        node.mode() & bits == bits
    })
}

/// Drops root permanently; does nothing for other users. Makes only system calls.
///
/// # Errors
/// The system refuses. The process may have lost some of its privileges and should exit.
pub(super) fn drop_root(user: TaskUser) -> io::Result<()> {
    if !rustix::process::geteuid().is_root() {
        return Ok(());
    }
    if user.uid == 0 {
        return give_up_capabilities();
    }

    // SAFETY: plain integers, and a list with its length. For root, each call changes the real, effective and saved
    // id.
    unsafe {
        check(libc::setgroups(own_groups().len() as _, own_groups().as_ptr()))?;
        check(libc::setgid(user.gid))?;
        check(libc::setuid(user.uid))?;
    }

    if rustix::process::geteuid().is_root() || rustix::process::getuid().is_root() {
        return Err(io::Error::from_raw_os_error(libc::EPERM));
    }
    Ok(())
}

/// Does some work in a thread that has the rights of the tasks' user to files. Needs root.
#[cfg(target_os = "linux")]
pub(super) fn with_task_users_rights<T: Send>(work: impl FnOnce() -> T + Send) -> std::io::Result<T> {
    let as_user = || use_files_as(super::task_user()).map(|()| work());
    std::thread::scope(|threads| threads.spawn(as_user).join().unwrap_or_else(|it| std::panic::resume_unwind(it)))
}

/// Leaves this thread of root with only a user's rights to files.
#[cfg(target_os = "linux")]
pub(super) fn use_files_as(user: TaskUser) -> io::Result<()> {
    if user.uid == 0 {
        return give_up_capabilities();
    }
    // SAFETY: plain integers, and an empty list. The C library's `setgroups` would change all threads. The other calls
    // report no error, only the earlier id.
    let ids = unsafe {
        check(libc::syscall(libc::SYS_setgroups, 0, std::ptr::null::<libc::gid_t>()))?;
        [(); 2].map(|()| (libc::setfsgid(user.gid).cast_unsigned(), libc::setfsuid(user.uid).cast_unsigned()))
    };
    if ids[1] == (user.gid, user.uid) { Ok(()) } else { Err(io::Error::from_raw_os_error(libc::EPERM)) }
}

/// Drops all capabilities. With `no_new_privs`, programs that root starts do not get them back.
#[cfg(any(target_os = "linux", target_os = "android"))]
pub(super) fn give_up_capabilities() -> io::Result<()> {
    /// From `linux/capability.h`: the header, and two sets of three words.
    #[repr(C)]
    struct CapabilityHeader {
        version: u32,
        pid: i32,
    }
    const VERSION_3: u32 = 0x2008_0522;
    let header = CapabilityHeader { version: VERSION_3, pid: 0 };
    let none = [0_u32; 6];
    // SAFETY: structures of version 3, alive for the call.
    check(unsafe { libc::syscall(libc::SYS_capset, &raw const header, none.as_ptr()) }).map(drop)
}

/// These systems have neither capabilities nor users that do not exist.
#[cfg(not(any(target_os = "linux", target_os = "android")))]
fn give_up_capabilities() -> io::Result<()> {
    Err(io::ErrorKind::Unsupported.into())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_groups_for_hardware_are_kept() {
        let lines =
            ["render:x:105:ann,rc-node-task", "video:x:44:ann", "sudo:x:27:rc-node-task", "video:x:0:rc-node-task"];
        assert_eq!(lines.map(own_group), [Some(105), None, None, None]);
    }

    #[test]
    fn only_mapped_users_exist() {
        let rootless = "         0       1000          1\n         1     100000      65536\n";
        assert!(is_mapped(rootless, 0) && is_mapped(rootless, 65_534) && is_mapped(rootless, 65_536));
        assert!(!is_mapped(rootless, 65_537));
        assert!(!is_mapped("         0          0          1\n", 65_534));
        assert!(is_mapped("         0          0 4294967295\n", 65_534) && is_mapped("", 65_534));
        #[cfg(target_os = "linux")]
        assert_eq!((NOBODY.within_namespace(), TaskUser { uid: 0, gid: 0 }.within_namespace()), (NOBODY, NOBODY));
    }

    #[test]
    fn an_account_is_never_root() {
        let nobody = account("nobody:x:65534:65533:n:/:/bin/false", "nobody");
        assert_eq!(nobody, Some(TaskUser { uid: 65_534, gid: 65_533 }));
        assert_eq!(account("nobody2:x:5:5::/:", "nobody"), None);
        for root in ["nobody:x:0:5::/:", "nobody:x:5:0::/:", "nobody:x::5::/:", "nobody"] {
            assert_eq!(account(root, "nobody"), None, "{root}");
        }
        assert_eq!(task_user().uid == 0, rc_rig::account::is_stuck_as_root());
    }

    #[test]
    fn root_needs_capabilities_to_switch_users() {
        let missing = |mask: &str| missing_in(&format!("CapPrm:\t000001ffffffffff\nCapEff:\t{mask}\n")).join(" ");
        assert_eq!(missing("00000000a80425fb"), "", "Docker's default");
        assert_eq!(missing("00000000000000c0"), "CHOWN DAC_OVERRIDE");
        assert_eq!(missing("0000000000000000"), "CHOWN DAC_OVERRIDE SETGID SETUID");
        assert!(missing_in("").is_empty());
    }
}
