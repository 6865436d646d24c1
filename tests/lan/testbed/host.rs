//! A host's own files and user: a mount namespace with an empty `/home` and `/tmp`, and an overlay over `/usr` in which
//! programs can be hidden. The machine's own files and mounts are not touched.
//!
//! Does not know the host's network, or what runs on the host.

use rc_rig::device::{CliOutput, finish, tested_program};
use rc_rig::settings::{FIXED_HARDWARE, LOOPBACK, NO_DOWNLOADS, SENSORS};
use std::fs;
use std::io::{BufRead, BufReader};
use std::os::unix::fs::chown;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};

/// The home directory of the user, on every host.
pub const HOME: &str = "/home/user";
/// The id of the user and of its group. The machine is unlikely to have an account with it.
pub const USER_ID: u32 = 4242;
const PATH: &str = "/usr/local/bin:/usr/bin:/bin:/usr/local/sbin:/usr/sbin:/sbin";

/// Makes the mounts, says `ready`, and keeps the namespaces alive until its input ends. It runs in the directory with
/// the host's files. The program and the shared directory are mounted first, because they may lie below one of the
/// directories that are covered next; for the same reason, paths are relative and must stay so (`-c`).
const SETUP: &str = r#"
set -e
name=$1 id=$2 program=$3 shared=$4 sensors=$5
umask 022
hostname "$name"
mkdir -p home/user tmp var-tmp layer shared
chmod 1777 tmp var-tmp
chown "$id:$id" home/user
mount -c -t tmpfs tmpfs layer
mkdir layer/upper layer/work layer/usr
mount -c -t overlay -o lowerdir=/usr,upperdir=layer/upper,workdir=layer/work overlay layer/usr
rm -f layer/usr/local/bin/rc-node
touch layer/usr/local/bin/rc-node
mount -c --bind "$program" layer/usr/local/bin/rc-node
cp -rT --no-preserve=mode "$sensors" layer/usr/local/sensors
mount -c --bind "$shared" shared
{ echo "user:x:$id:$id::/home/user:/bin/sh"; grep -v '^user:' /etc/passwd; } > passwd
{ echo "user:x:$id:"; grep -v '^user:' /etc/group; } > group
mount -c --bind passwd /etc/passwd
mount -c --bind group /etc/group
mount -c --rbind layer/usr /usr
mount -c --bind home /home
mount -c --bind tmp /tmp
mount -c --bind var-tmp /var/tmp
# udev gives the device this mode.
mknod -m 666 layer/fuse c 10 229
[ ! -e /dev/fuse ] || mount -c --bind layer/fuse /dev/fuse
mount -t tmpfs tmpfs /root
mount -t tmpfs tmpfs /dev/shm
mkdir -p "$shared"
mount -c --bind shared "$shared"
echo ready
exec cat
"#;

/// The bytes that have passed a host's network interface, with their headers.
#[derive(Clone, Copy, Debug)]
pub struct Traffic {
    pub sent: u64,
    pub received: u64,
}

/// A host. Its mounts end when this is dropped and its last process has ended.
pub struct Host {
    /// The process through which the namespaces are entered.
    anchor: Child,
    /// A command that root starts, and that runs each program as the user.
    pub wrapper: Vec<String>,
}

impl Host {
    /// A host in this network namespace, with its files below `dir` and the tested `rc-node` installed. The directory
    /// `shared` is the only one of the machine that the user sees and may change; it has the same path on the host.
    pub fn new(name: &str, network: &str, dir: &Path, shared: &Path) -> Self {
        fs::create_dir(dir).expect("it is new");
        let mut setup = Command::new("ip");
        setup.args(["netns", "exec", network, "unshare", "--mount", "--uts", "sh", "-c", SETUP, "sh", name]);
        setup.arg(USER_ID.to_string()).arg(tested_program()).arg(shared).arg(SENSORS).current_dir(dir);
        let mut host = Self {
            wrapper: Vec::new(),
            anchor: setup.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn().expect("it starts"),
        };
        let mut line = String::new();
        BufReader::new(host.anchor.stdout.take().expect("piped")).read_line(&mut line).expect("a pipe");
        assert_eq!(line, "ready\n", "cannot make the mounts of {name}");
        host
    }

    /// The words that start a program as root on this host.
    fn enter(&self) -> Vec<String> {
        ["nsenter", "--mount", "--net", "--uts", "--target", &self.anchor.id().to_string()].map(String::from).into()
    }

    /// The words that start a program as the user, in the home directory. The program replaces the started process.
    pub fn login(&self) -> Vec<String> {
        let mut words = self.enter();
        if self.wrapper.is_empty() {
            words.extend([format!("--setuid={USER_ID}"), format!("--setgid={USER_ID}")]);
        }
        words.extend(["env", "--chdir", HOME].map(String::from));
        // These name directories of the machine.
        let names = std::env::vars_os().map(|(name, _)| name.to_string_lossy().into_owned());
        let names =
            names.filter(|name| name.starts_with("XDG_")).chain(["TMPDIR", "RC_NODE_DATA_DIR"].map(String::from));
        words.extend(names.map(|name| format!("--unset={name}")));
        // The host's network belongs to the test.
        let settings = [&LOOPBACK[..], &NO_DOWNLOADS, &FIXED_HARDWARE].concat();
        words.extend(settings.iter().map(|(name, _)| format!("--unset={name}")));
        // The nodes of a benchmark measure their machine.
        if cfg!(test) {
            words.extend(
                FIXED_HARDWARE.map(|(name, value)| format!("{name}={value}").replace(SENSORS, "/usr/local/sensors")),
            );
        }
        words.extend([format!("HOME={HOME}"), "USER=user".to_owned(), format!("PATH={PATH}")]);
        words.extend(self.wrapper.clone());
        words
    }

    /// Prepares a line for the user's shell. In it, `rc-node` uses the same data directory as the host's `Device`.
    pub fn shell(&self, line: &str) -> Command {
        let words = self.login();
        let mut shell = Command::new(&words[0]);
        shell.args(&words[1..]).args(["sh", "-c", line]).env_clear().env("PATH", PATH).stdin(Stdio::null());
        // The hosts share the battery of the machine, which may be low.
        shell.env("RC_NODE_POLICY", "battery.min=off; charge_only=off; temp.max=off");
        shell
    }

    /// Runs a line in the user's shell.
    pub fn say(&self, line: &str) -> CliOutput {
        finish(self.shell(line), b"")
    }

    /// Runs a line that must succeed, and returns its output without the last line break.
    pub fn run(&self, line: &str) -> String {
        succeeded(line, &self.say(line))
    }

    /// The same as root. Changes below `/usr`, `/home` and `/tmp` stay on this host; the rest is the machine's.
    pub fn run_as_root(&self, line: &str) -> String {
        let words = self.enter();
        let mut shell = Command::new(&words[0]);
        shell.args(&words[1..]).args(["sh", "-ec", line]).env("PATH", PATH);
        succeeded(line, &finish(shell, b""))
    }

    /// The path at which the test finds a file of the host. A relative path begins in the home directory.
    pub fn path(&self, path: &str) -> PathBuf {
        format!("/proc/{}/root{}", self.anchor.id(), Path::new(HOME).join(path).display()).into()
    }

    /// Writes a file that belongs to the user.
    pub fn write(&self, path: &str, bytes: impl AsRef<[u8]>) {
        fs::write(self.path(path), bytes).unwrap_or_else(|error| panic!("{path}: {error}"));
        chown(self.path(path), Some(USER_ID), Some(USER_ID)).expect("root may");
    }

    /// Removes a program from this host.
    pub fn hide(&self, program: &str) {
        // `find` follows no link, which might lead out of the overlay.
        self.run_as_root(&format!("find /usr/bin /usr/sbin /usr/local/*bin -maxdepth 1 -name '{program}' -delete"));
        let found = self.say(&format!("command -v '{program}'"));
        assert_ne!(found.code, 0, "{program} is not below /usr, and cannot be hidden: {found:?}");
    }

    /// Makes the home directory, with the node's data, a disk of this size. It must be empty at the first call; later
    /// calls change the size.
    pub fn limit_home(&self, mib: u64) {
        let new =
            format!("rmdir {HOME}; mkdir {HOME}; mount -t tmpfs -o uid={USER_ID},gid={USER_ID},mode=755 disk {HOME}");
        self.run_as_root(&format!("mountpoint -q {HOME} || {{ {new}; }}; mount -o remount,size={mib}m {HOME}"));
    }

    /// The traffic since the host's interface was made.
    pub fn traffic(&self) -> Traffic {
        let count = |name: &str| {
            let text = fs::read_to_string(self.path(&format!("/sys/class/net/eth0/statistics/{name}_bytes")));
            text.expect("an interface").trim().parse().expect("a number")
        };
        Traffic { sent: count("tx"), received: count("rx") }
    }
}

fn succeeded(line: &str, said: &CliOutput) -> String {
    assert_eq!(said.code, 0, "{line}\n{}{}", said.out, said.err);
    said.out.trim_end_matches('\n').to_owned()
}

impl Drop for Host {
    fn drop(&mut self) {
        // It has ended already if the setup failed.
        let _ = self.anchor.kill();
        let _ = self.anchor.wait();
    }
}
