//! Restricts a process and everything it starts with Landlock: to the granted files, and to signals and abstract
//! sockets within the task. Needs no privileges and cannot be undone.

use std::io;
use std::path::Path;

use landlock::{
    ABI, Access, AccessFs, CompatLevel, Compatible, LandlockStatus, Ruleset, RulesetAttr, RulesetCreatedAttr, Scope,
    path_beneath_rules,
};

/// The newest Landlock version whose rights were reviewed. Older kernels enforce the rights that they know.
const KNOWN: ABI = ABI::V7;

/// The restrictions that this kernel enforces.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub(super) struct LandlockSupport {
    /// Only granted paths can be opened.
    pub(super) files: bool,
    /// Other files cannot be changed in any way. The first versions let a program empty every file by its name.
    pub(super) changes: bool,
    /// Processes outside cannot be signalled, and their abstract sockets cannot be reached.
    pub(super) scopes: bool,
}

/// Restricts the calling thread to these paths and everything below them. Skips paths that do not exist. Sets
/// `no_new_privs`.
///
/// # Errors
/// The kernel supports Landlock but refuses.
pub(super) fn confine<'a>(
    read: impl IntoIterator<Item = &'a Path>,
    write: impl IntoIterator<Item = &'a Path>,
) -> io::Result<LandlockSupport> {
    let restricted = (|| {
        Ruleset::default()
            .set_compatibility(CompatLevel::BestEffort)
            .handle_access(AccessFs::from_all(KNOWN))?
            .scope(Scope::from_all(KNOWN))?
            .create()?
            .add_rules(path_beneath_rules(read, AccessFs::from_read(KNOWN)))?
            // Without the right to create devices, which no task has anyway.
            .add_rules(path_beneath_rules(
                write,
                AccessFs::from_all(KNOWN) & !(AccessFs::MakeChar | AccessFs::MakeBlock),
            ))?
            .restrict_self()
    })();

    let status = restricted.map_err(io::Error::other)?.landlock;
    let LandlockStatus::Available { effective_abi, .. } = status else { return Ok(LandlockSupport::default()) };
    Ok(LandlockSupport {
        files: effective_abi >= ABI::V1,
        changes: effective_abi >= ABI::V3,
        scopes: effective_abi >= ABI::V6,
    })
}

/// Whether Landlock refuses every move of a file into another directory, as its first version does (Linux 5.13 to
/// 5.18).
pub(super) fn forbids_moves() -> bool {
    version() == 1
}

/// Whether Landlock can keep a program from sending signals to others (since Linux 6.12).
pub(crate) fn guards_signals() -> bool {
    version() >= 6
}

/// The version that the kernel has; less than 1 without Landlock.
fn version() -> libc::c_long {
    /// `LANDLOCK_CREATE_RULESET_VERSION`
    const ASK: libc::c_uint = 1;
    // SAFETY: with this flag the call takes no attributes and creates nothing.
    unsafe { libc::syscall(libc::SYS_landlock_create_ruleset, std::ptr::null::<u8>(), 0_usize, ASK) }
}
