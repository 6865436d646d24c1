//! Unpacks the two devices of a release, and runs today's program on them.
//!
//! Journals and receipts know files by their absolute paths, and the devices remember each other's addresses. So each
//! release has a fixed directory and fixed addresses on loopback, and a lock keeps other tests from using them meanwhile.

use rc_rig::account::{NOBODY, is_stuck_as_root};
use rc_rig::device::{CliOutput, Device, finish, tested_program};
use rc_rig::receiver::WebhookReceiver;
use rc_rig::settings::NO_DOWNLOADS;
use rc_rig::wait::{PATIENCE, until};
use rustix::net::Shutdown;
use serde_json::Value;
use std::fs::{self, File};
use std::net::TcpListener;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::{Duration, SystemTime};

const NAMES: [&str; 2] = ["attic", "barn"];
/// The longest time for one question, in seconds.
const QUESTION_TIME_MAX: &str = "180";

/// The order of the fields matters: the nodes end before their directory is removed.
pub struct Household {
    nodes: Vec<Device>,
    /// The words before a command line that give it the household's user and variables.
    prefix: Vec<String>,
    /// The socket of the stored notification target.
    webhook: TcpListener,
    root: LockedDirectory,
}

impl Drop for Household {
    fn drop(&mut self) {
        // Frees the address for the next test, although the receiver's thread has a copy of the socket.
        _ = rustix::net::shutdown(&self.webhook, Shutdown::Both);
    }
}

impl Household {
    pub fn unpack(release: &str) -> Self {
        let root = LockedDirectory::create(format!("/tmp/rc-node-stored-{}", release.replace('+', "-")).into());
        let archive = format!("{}/{release}.tar.gz", super::CASES);
        shell(r#"tar -C "$1" --no-same-owner -xzpf "$2""#, &[&root.path, archive.as_ref()]);
        renew_dates(&root.path);

        let mut prefix = Vec::new();
        if is_stuck_as_root() {
            move_work_to_place_of_root(&root.path.join("attic"));
        } else if rustix::process::geteuid().is_root() {
            // The files are those of an ordinary user. A node of root keeps some of them in other places.
            shell(&format!(r#"chown -R {NOBODY}:{NOBODY} "$1""#), &[&root.path]);
            let setpriv = format!("setpriv --reuid {NOBODY} --regid {NOBODY} --clear-groups");
            prefix.extend(setpriv.split(' ').map(String::from));
        }
        shell(r#"ln -L "$1" "$2" || cp "$1" "$2""#, &[&tested_program(), &root.path.join("bin/rc-node")]);

        let top = root.path.display();
        let started = SystemTime::UNIX_EPOCH.elapsed().expect("a clock").as_secs();
        prefix.extend(["env", "-i", "LC_ALL=C", "TZ=UTC"].map(String::from));
        prefix.extend([
            format!("PATH={top}/bin:/usr/bin:/bin"),
            format!("HOME={top}/home"),
            format!("STARTED={started}"),
        ]);
        prefix.extend(NO_DOWNLOADS.map(|(name, value)| format!("{name}={value}")));

        let address = fs::read_to_string(root.path.join("webhook-address")).expect("an address");
        let webhook = TcpListener::bind(address.trim()).expect("the address is free");
        WebhookReceiver::serve(webhook.try_clone().expect("a socket"));

        Self { nodes: Vec::new(), prefix, webhook, root }
    }

    /// Starts both nodes, and waits until they have found each other.
    pub fn start(&mut self) {
        self.prefix.push("RC_NO_FUSE=true".to_owned());
        self.start_behind(&[]);
    }

    /// The same for nodes that can use `--with local`.
    #[cfg(target_arch = "x86_64")]
    pub fn start_with_fuse(&mut self) {
        self.start_behind(&rc_rig::fuse::with_open_device());
    }

    fn start_behind(&mut self, words: &[String]) {
        for name in NAMES {
            let mut node = Device::new(&self.root.path, name, &[]);
            node.prefix = [words, &self.prefix].concat();
            node.program = self.root.path.join("bin").join(name);
            node.spawn();
            self.nodes.push(node);
        }

        self.nodes.iter_mut().for_each(Device::ready);
        for node in &self.nodes {
            until("the devices meet", PATIENCE, || match node.sees() {
                seen if seen.len() == NAMES.len() => Ok(()),
                seen => Err(format!("{} sees {seen:?}", node.name)),
            });
        }
    }

    #[cfg(target_arch = "x86_64")]
    pub fn sandbox_level(&self) -> u8 {
        self.nodes[0].sandbox_level()
    }

    /// Runs a shell line in a directory of the user's home.
    pub fn run(&self, directory: &str, line: &str) -> CliOutput {
        let mut command = Command::new(&self.prefix[0]);
        command.args(&self.prefix[1..]).args(["timeout", QUESTION_TIME_MAX, "sh", "-ec", line]);
        command.current_dir(self.root.path.join("home").join(directory));
        finish(command, b"")
    }
}

/// An empty directory that only this test uses, until it is dropped.
struct LockedDirectory {
    path: PathBuf,
    _lock: File,
}

impl LockedDirectory {
    fn create(path: PathBuf) -> Self {
        // Another user's tests may have created the file, which can then only be read.
        let lock_path = path.with_added_extension("lock");
        let lock = File::create_new(&lock_path).or_else(|_| File::open(&lock_path)).expect("a lock file");
        lock.lock().expect("a lock");

        remove(&path);
        shell(r#"mkdir -m 700 "$1""#, &[&path]);
        Self { path, _lock: lock }
    }
}

impl Drop for LockedDirectory {
    fn drop(&mut self) {
        remove(&self.path);
    }
}

/// Removes a directory, also if parts of it are read-only. If that fails, the next `mkdir` says so.
fn remove(path: &Path) {
    shell(r#"rm -rf "$1" || { chmod -R u+rwX "$1" && rm -rf "$1"; } || true"#, &[path]);
}

#[track_caller]
fn shell(script: &str, paths: &[&Path]) {
    let said = Command::new("sh").args(["-ec", script, "sh"]).args(paths).output().expect("a shell");
    assert!(said.status.success(), "{script}: {}", String::from_utf8_lossy(&said.stderr));
}

/// Makes it look as if the nodes had just stopped, because journals, caches and the directories of failed commands
/// expire by the calendar. The user's files keep their dates, by which the journals know them.
fn renew_dates(root: &Path) {
    let packed = root.join("packed").metadata().and_then(|metadata| metadata.modified()).expect("a date");
    let age = packed.elapsed().unwrap_or_default();
    let age_ms = u64::try_from(age.as_millis()).expect("a plausible age");

    for name in NAMES {
        let work = root.join(name).join("work");
        for cache in entries(&work.join("caches")) {
            let path = cache.join("note");
            let mut note: Value = serde_json::from_slice(&fs::read(&path).expect("a note")).expect("JSON");
            note["used_ms"] = (note["used_ms"].as_u64().expect("a date") + age_ms).into();
            fs::write(path, note.to_string()).expect("room");
        }

        // The name of such a directory begins with TASK-DATE.
        for kept in entries(&work.join("kept")) {
            let name = kept.file_name().and_then(|name| name.to_str()).expect("a name");
            let kept_ms: u64 = name.split('-').nth(1).and_then(|date| date.parse().ok()).expect("a date");
            let renewed = name.replacen(&kept_ms.to_string(), &(kept_ms + age_ms).to_string(), 1);
            fs::rename(&kept, kept.with_file_name(renewed)).expect("the same directory");
        }

        // Environments and volumes notice changes by the dates of their files.
        for entry in entries(&root.join(name)) {
            if !entry.ends_with("rc-node-software") && !entry.ends_with("volumes") {
                postpone_files(&entry, packed, age);
            }
        }
    }
}

/// Adds `age` to the dates up to `packed` in a directory.
fn postpone_files(path: &Path, packed: SystemTime, age: Duration) {
    let metadata = path.symlink_metadata().expect("it is listed");
    if metadata.is_symlink() {
        return;
    }

    let modified = metadata.modified().expect("a date");
    if modified <= packed {
        File::open(path).and_then(|file| file.set_modified(modified + age)).expect("an own file");
    }
    for entry in entries(path) {
        postpone_files(&entry, packed, age);
    }
}

fn entries(dir: &Path) -> Vec<PathBuf> {
    dir.read_dir().into_iter().flatten().flatten().map(|entry| entry.path()).collect()
}

/// Moves the caches and the directories of failed commands to where a node of root has them.
fn move_work_to_place_of_root(data_dir: &Path) {
    let hash = blake3::hash(data_dir.as_os_str().as_encoded_bytes()).to_hex();
    let place = PathBuf::from(format!("/var/cache/rc-node/rc-node-work-{}", &hash[..16]));
    shell(
        r#"mkdir -p -m 711 "${2%/*}"; rm -rf "$2"; [ ! -e "$1" ] || mv "$1" "$2""#,
        &[&data_dir.join("work"), &place],
    );
}
