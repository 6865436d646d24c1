//! Finds out where this node may create control groups.

use std::fs;
use std::io;
use std::path::{Component, Path, PathBuf};

use super::{COMMANDS_NICE, CgroupController};
use rc_node_base::system::processes::descendants;

/// Most processes in the node's control group for it to count as the node's own. The node has only just started.
const OWN_PROCESSES_MAX: usize = 8;

/// Version of the control group interface.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum CgroupVersion {
    One,
    Two,
}

/// A directory of this node, in which one directory for each task is created.
#[derive(Debug)]
pub(super) struct CgroupParent {
    pub(super) dir: PathBuf,
    pub(super) version: CgroupVersion,
    pub(super) controllers: Vec<CgroupController>,
}

impl CgroupParent {
    /// Creates a group for a task. Recreates the node's directory if needed: a node in another PID namespace may have
    /// removed it as a leftover.
    pub(super) fn make(&self, name: &str) -> io::Result<PathBuf> {
        let dir = self.dir.join(name);
        match fs::create_dir(&dir) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => {
                make(&self.dir)?;
                self.enable_controllers()?;
                fs::create_dir(&dir)?;
            }
            made => made?,
        }
        Ok(dir)
    }

    fn enable_controllers(&self) -> io::Result<()> {
        let on = |controller: &CgroupController| {
            fs::write(self.dir.join("cgroup.subtree_control"), format!("+{}", controller.name()))
        };
        if self.version == CgroupVersion::Two { self.controllers.iter().try_for_each(on) } else { Ok(()) }
    }
}

/// Directories of nodes are named with this prefix, the process id and the key.
const PREFIX: &str = "rc-node-";

/// Removes directories that dead nodes left: those with this key, and those whose process is gone. The kernel keeps
/// groups that still have processes.
fn sweep(parent: &Path, proc: &Path, key: &str) {
    let dirs = |dir: &Path| {
        let entries = fs::read_dir(dir).into_iter().flatten().flatten();
        entries.filter(|entry| entry.file_type().is_ok_and(|kind| kind.is_dir())).map(|entry| entry.path())
    };
    for dir in dirs(parent) {
        let name = dir.file_name().and_then(|name| name.to_str()).and_then(|name| name.strip_prefix(PREFIX));
        let Some((pid, other)) = name.and_then(|name| name.split_once('-')) else { continue };
        let own = pid == std::process::id().to_string();
        if own || (!other.starts_with(key) && proc.join(pid).exists()) {
            continue;
        }

        for below in dirs(&dir).chain([dir.clone()]) {
            // Another node that starts may have been faster.
            if let Err(error) = fs::remove_dir(&below)
                && error.kind() != io::ErrorKind::NotFound
            {
                tracing::warn!(%error, group = %below.display(), "cannot remove an old control group");
            }
        }
    }
}

impl Drop for CgroupParent {
    fn drop(&mut self) {
        // Fails while it contains a task's group; the next start then removes both.
        let _ = fs::remove_dir(&self.dir);
    }
}

/// Parses `/proc/self/cgroup`: for each hierarchy its controllers (none for version 2) and the path in it.
fn lines(text: &str) -> impl Iterator<Item = (Vec<&str>, &str)> {
    text.lines().filter_map(|line| {
        let mut parts = line.splitn(3, ':').skip(1);
        let controllers = parts.next()?;
        let path = parts.next()?;
        Some((controllers.split(',').filter(|name| !name.is_empty()).collect(), path))
    })
}

/// The directory of a group. In a container the path may not exist, and the mount itself is the group.
fn directory(mount: &Path, path: &str) -> PathBuf {
    let inner: PathBuf = Path::new(path).components().filter(|part| matches!(part, Component::Normal(_))).collect();
    let dir = mount.join(inner);
    if dir.is_dir() { dir } else { mount.to_owned() }
}

pub(super) fn find(proc: &Path, sys: &Path, key: &str) -> Vec<CgroupParent> {
    let text = fs::read_to_string(proc.join("self/cgroup")).unwrap_or_default();
    let mut places = Vec::new();
    for (controllers, path) in lines(&text) {
        if controllers.is_empty() {
            let mount = if sys.join("cgroup.controllers").exists() { sys.to_owned() } else { sys.join("unified") };
            let own = directory(&mount, path);
            sweep(&own, proc, key);
            match version_two(&own, &mount, key) {
                Ok(place) => places.insert(0, place),
                Err(why) => tracing::debug!(why, "cannot use control groups version 2"),
            }
            continue;
        }
        for controller in
            CgroupController::ALL.into_iter().filter(|controller| controllers.contains(&controller.name()))
        {
            let parent = directory(&sys.join(controller.name()), path);
            sweep(&parent, proc, key);
            let dir = parent.join(name(key));
            match make(&dir) {
                Ok(()) => places.push(CgroupParent { dir, version: CgroupVersion::One, controllers: vec![controller] }),
                Err(error) => tracing::debug!(%error, dir = %dir.display(), "cannot use control groups version 1"),
            }
        }
    }
    places
}

fn name(key: &str) -> String {
    format!("{PREFIX}{}-{key}", std::process::id())
}

fn make(dir: &Path) -> io::Result<()> {
    match fs::create_dir(dir) {
        Err(error) if error.kind() != io::ErrorKind::AlreadyExists => Err(error),
        _ => Ok(()),
    }
}

/// Creates a place below the node's own group. A group that delegates controllers must not contain processes itself
/// (except the root group), so the node moves into a group beside those of its tasks. That is only right if the node
/// has the group to itself, as a service manager sets it up.
fn version_two(own: &Path, mount: &Path, key: &str) -> Result<CgroupParent, String> {
    let text = |path: PathBuf| fs::read_to_string(path).unwrap_or_default();
    let offered = text(own.join("cgroup.controllers"));
    let wanted: Vec<_> = CgroupController::ALL
        .into_iter()
        .filter(|controller| offered.split_whitespace().any(|name| name == controller.name()))
        .collect();
    if wanted.is_empty() {
        return Err(format!("{} has none of the needed controllers", own.display()));
    }

    let failed = |what: &str, error: io::Error| format!("{what} {}: {error}", own.display());
    let dir = own.join(name(key));
    make(&dir).map_err(|error| failed("cannot create a group in", error))?;
    let mut place = CgroupParent { dir, version: CgroupVersion::Two, controllers: Vec::new() };
    let is_root = own == mount && !own.join("cgroup.type").exists();
    if !is_root {
        let pids = text(own.join("cgroup.procs"));
        if pids.split_whitespace().count() > OWN_PROCESSES_MAX || !only_own_processes(&pids) {
            return Err(format!("other processes use {}", own.display()));
        }

        let node_group = own.join(format!("{}-self", name(key)));
        make(&node_group).map_err(|error| failed("cannot create a group in", error))?;
        for pid in pids.split_whitespace() {
            match fs::write(node_group.join("cgroup.procs"), pid) {
                Err(error) if error.raw_os_error() == Some(libc::ESRCH) => {}
                moved => moved.map_err(|error| failed("cannot move processes within", error))?,
            }
        }
    }

    for controller in wanted {
        let on = format!("+{}", controller.name());
        let enabled = |dir: &Path| fs::write(dir.join("cgroup.subtree_control"), &on);
        if enabled(own).and_then(|()| enabled(&place.dir)).is_ok() {
            place.controllers.push(controller);
        }
    }

    if place.controllers.is_empty() {
        return Err(format!("cannot enable controllers in {}", own.display()));
    }
    if is_root {
        // There the group competes with the owner's programs. The file is missing without the controller for CPU time.
        let _ = fs::write(place.dir.join("cpu.weight.nice"), COMMANDS_NICE);
    }
    Ok(place)
}

/// Whether a group contains only this process and its descendants, such as the spawner and its cells.
fn only_own_processes(pids: &str) -> bool {
    let proc = Path::new("/proc");
    let me = std::process::id().cast_signed();
    let own = descendants(proc, me);

    // 0 stands for a process in another namespace.
    let has_ended = |pid: i32| pid > 0 && !proc.join(pid.to_string()).exists();
    pids.split_whitespace().flat_map(str::parse).all(|pid| pid == me || own.contains(&pid) || has_ended(pid))
}
