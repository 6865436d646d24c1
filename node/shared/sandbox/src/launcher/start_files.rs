//! The module that Python reads at its start at sandbox level 1.

use std::io;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::sync::Mutex;

use rc_node_base::durable::{Survives, replace};
use rc_node_base::locks::locked;

use crate::{AccessPolicy, ProgramSpec};

const VARIABLE: &str = "PYTHONPATH";

/// The directory with that module.
pub(super) fn directory(work_root: &Path) -> PathBuf {
    work_root.join("python")
}

/// Writes the module unless it exists, and returns its directory.
fn provide(work_root: &Path) -> io::Result<PathBuf> {
    static WRITING: Mutex<()> = Mutex::new(());
    let _turn = locked(&WRITING);
    let dir = std::path::absolute(directory(work_root))?;
    let module = dir.join("sitecustomize.py");
    if !module.exists() {
        std::fs::create_dir_all(&dir)?;
        std::fs::set_permissions(&dir, PermissionsExt::from_mode(0o755))?;
        replace(&module, include_bytes!("sitecustomize.py"), 0o444, Survives::Crash)?;
    }
    Ok(dir)
}

/// Keeps Python's process pools working without namespaces. Since 3.14 they use a Unix socket, and a filter cannot allow
/// that one without all others of the device. Returns a policy that lets the program read the module.
pub(super) fn adapt_python(
    program: &mut ProgramSpec,
    policy: &AccessPolicy,
    work_root: &Path,
) -> io::Result<AccessPolicy> {
    let dir = provide(work_root)?;
    match program.env.iter_mut().rfind(|(name, _)| name == VARIABLE).filter(|(_, list)| !list.is_empty()) {
        Some((_, list)) => list.extend([":".as_ref(), dir.as_os_str()]),
        None => program.env.push((VARIABLE.into(), dir.clone().into())),
    }
    Ok(AccessPolicy {
        work: policy.work.clone(),
        read: [&policy.read[..], &[dir]].concat(),
        write: policy.write.clone(),
        groups: policy.groups.iter().map(|group| group.try_clone()).collect::<io::Result<_>>()?,
        ..*policy
    })
}
