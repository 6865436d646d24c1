//! Names of the system and the CPU, which do not change while the node runs; also runs the system's helper
//! programs.

use std::io::Read;
use std::process::{Child, Command, Stdio};
use std::task::Poll;
use std::time::{Duration, Instant};

use super::{SystemDirs, read_text};

/// Longest wait for a helper program.
pub(super) const HELPER_TIMEOUT: Duration = Duration::from_secs(5);

/// Returns `android` also for a plain Linux build on Android's kernel, as under Termux.
pub(super) fn platform(roots: &SystemDirs) -> &'static str {
    let android_kernel =
        || read_text(roots.proc.join("sys/kernel/osrelease")).is_some_and(|release| release.contains("android"));
    match std::env::consts::OS {
        "linux" if rc_node_base::system::android::is_android() || android_kernel() => "android",
        os => os,
    }
}

/// The CPU architecture, as tasks name it in their requirements.
pub(super) fn arch() -> &'static str {
    match std::env::consts::ARCH {
        #[cfg(unix)]
        "arm" => arm(rustix::system::uname().machine().to_bytes()),
        "x86" => "i686",
        arch => arch,
    }
}

/// The generation of a 32-bit ARM CPU by the kernel's name for it. A stable compiler does not tell it.
#[cfg(any(unix, test))]
fn arm(machine: &[u8]) -> &'static str {
    if machine.starts_with(b"armv6") { "armv6" } else { "armv7" }
}

/// The host name on Linux.
#[cfg(any(target_os = "linux", target_os = "android", test))]
pub(super) fn host_name(roots: &SystemDirs) -> Option<String> {
    // A machine without a name reports "(none)", and every phone reports "localhost".
    let unnamed = |name: &String| ["", "(none)", "localhost"].contains(&name.as_str());
    read_text(roots.proc.join("sys/kernel/hostname")).filter(|name| !unnamed(name))
}

/// The name and version of the system on Linux.
#[cfg(any(target_os = "linux", target_os = "android", test))]
pub(super) fn os_version(roots: &SystemDirs) -> Option<String> {
    let release = read_text(roots.etc.join("os-release")).unwrap_or_default();
    let pretty = release.lines().find_map(|line| line.strip_prefix("PRETTY_NAME="));
    let pretty = pretty.map(|name| name.trim_matches(['"', '\'']).to_owned()).filter(|name| !name.is_empty());
    let kernel = || read_text(roots.proc.join("sys/kernel/osrelease")).map(|release| format!("Linux {release}"));
    pretty.or_else(kernel)
}

/// A property of the Android system.
#[cfg(any(target_os = "linux", target_os = "android", test))]
pub(super) fn android_property(roots: &SystemDirs, name: &str) -> Option<String> {
    helper(roots, "getprop", &[name]).map(|value| value.trim().to_owned()).filter(|value| !value.is_empty())
}

/// Runs a helper program and returns its output, if it exists and succeeds in time. Blocks.
pub(super) fn helper(roots: &SystemDirs, program: &str, args: &[&str]) -> Option<String> {
    match HelperProcess::start(roots, program, args, Stdio::null())?.wait(HELPER_TIMEOUT) {
        Poll::Ready(output) => output,
        Poll::Pending => None,
    }
}

/// A helper program that was started. Dropping it kills the program and its children.
#[derive(Debug)]
pub(super) struct HelperProcess(Child);

impl HelperProcess {
    /// Starts the program, if it exists.
    pub(super) fn start(roots: &SystemDirs, program: &str, args: &[&str], stdin: Stdio) -> Option<Self> {
        let program = roots.bin.as_ref().map_or_else(|| program.into(), |bin| bin.join(program));
        let mut command = Command::new(program);
        command.args(args).stdin(stdin).stdout(Stdio::piped()).stderr(Stdio::null());
        // In its own process group, because a script may start a program that must not outlive it.
        // With a terminal, `systemd-inhibit` would ask for a password there.
        #[cfg(unix)]
        rc_node_sandbox::detach_from_terminal(&mut command);
        command.spawn().ok().map(Self)
    }

    /// Waits for its end for at most `patience`. The result is its output, if it has succeeded.
    pub(super) fn wait(&mut self, patience: Duration) -> Poll<Option<String>> {
        let deadline = Instant::now() + patience;
        loop {
            // A program that fills the pipe never ends.
            match self.0.try_wait() {
                Ok(Some(status)) if status.success() => return Poll::Ready(self.output()),
                Ok(None) if Instant::now() < deadline => std::thread::sleep(Duration::from_millis(10)),
                Ok(None) => return Poll::Pending,
                _ => return Poll::Ready(None),
            }
        }
    }

    fn output(&mut self) -> Option<String> {
        let stdout = self.0.stdout.take()?;
        // The program has ended, so its output is complete. Reads without blocking, because a child may still hold the
        // pipe open.
        #[cfg(unix)]
        rustix::io::ioctl_fionbio(&stdout, true).ok()?;
        let mut bytes = Vec::new();
        match stdout.take(64 * 1024).read_to_end(&mut bytes) {
            Err(error) if error.kind() != std::io::ErrorKind::WouldBlock => None,
            _ => Some(String::from_utf8_lossy(&bytes).into_owned()),
        }
    }
}

impl Drop for HelperProcess {
    fn drop(&mut self) {
        // Until the process has been waited for, its pid cannot belong to another one.
        if matches!(self.0.try_wait(), Ok(None)) {
            #[cfg(unix)]
            if let Some(group) = i32::try_from(self.0.id()).ok().and_then(rustix::process::Pid::from_raw) {
                let _ = rustix::process::kill_process_group(group, rustix::process::Signal::KILL);
            }
            let _ = self.0.kill();
            let _ = self.0.wait();
        }
    }
}

#[cfg(test)]
mod tests {
    use super::super::fixture::FixtureDir;
    use super::*;

    #[test]
    #[cfg(target_os = "linux")]
    fn a_helper_leads_a_session_without_a_terminal() {
        let fixture = FixtureDir::new(&[]);
        fixture.script("probe", "set -- $(cat /proc/$$/stat); echo $(($6 == $$)) $7");
        let mut probe = HelperProcess::start(&fixture.roots(), "probe", &[], Stdio::null()).unwrap();
        assert_eq!(probe.wait(rc_rig::wait::PATIENCE), Poll::Ready(Some("1 0\n".to_owned())));
    }

    #[test]
    fn the_system_is_named_or_unknown() {
        let fixture = FixtureDir::new(&[
            ("proc/sys/kernel/hostname", "attic\n"),
            ("proc/sys/kernel/osrelease", "5.10.157-android13-4-00001\n"),
            ("etc/os-release", "ID=debian\nPRETTY_NAME=\"Debian GNU/Linux 12 (bookworm)\"\n"),
        ]);
        assert_eq!(host_name(&fixture.roots()).as_deref(), Some("attic"));
        assert_eq!(os_version(&fixture.roots()).as_deref(), Some("Debian GNU/Linux 12 (bookworm)"));
        if cfg!(target_os = "linux") {
            assert_eq!(platform(&fixture.roots()), "android");
        }
        fixture.write("proc/sys/kernel/hostname", "(none)\n");
        fixture.write("etc/os-release", "PRETTY_NAME=\"\"\n");
        assert_eq!(host_name(&fixture.roots()), None);
        assert_eq!(os_version(&fixture.roots()).as_deref(), Some("Linux 5.10.157-android13-4-00001"));
        let nothing = FixtureDir::new(&[]);
        assert_eq!((host_name(&nothing.roots()), os_version(&nothing.roots())), (None, None));
    }

    #[cfg(unix)]
    #[test]
    fn missing_and_failing_helpers_return_nothing() {
        let system = SystemDirs { bin: None, ..SystemDirs::below(std::path::Path::new("/")) };
        assert_eq!(helper(&system, "rc-node-no-such-helper", &[]), None);
        assert_eq!(helper(&system, "false", &[]), None);
        assert_eq!(helper(&system, "echo", &["yes"]).as_deref(), Some("yes\n"));
        assert_eq!(helper(&system, "sh", &["-c", "sleep 60 & echo yes"]).as_deref(), Some("yes\n"));
        let fixture = FixtureDir::new(&[]);
        assert_eq!(helper(&fixture.roots(), "echo", &["yes"]), None, "the system's program is not used");
        fixture.program("echo", "{\"recorded\": true}");
        assert_eq!(helper(&fixture.roots(), "echo", &["yes"]).as_deref(), Some("{\"recorded\": true}\n"));
    }

    #[test]
    fn only_the_first_boards_are_armv6() {
        let named = ["armv6l", "armv7l", "armv8l", "aarch64"].map(|machine| arm(machine.as_bytes()));
        assert_eq!(named, ["armv6", "armv7", "armv7", "armv7"]);
    }
}
