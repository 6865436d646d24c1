//! No access to files that were not granted: by name, by link, through `/proc`, or by file descriptor.

use super::cell::{Victim, all_refused, cells};
use rc_node_sandbox::SandboxTier;

#[tokio::test]
#[ignore = "needs Python and sandbox level 2"]
async fn nothing_outside_is_read_or_written() {
    for cell in cells().await {
        let mut victim = Victim::new();
        let (outside, node, other) = (cell.outside.display(), std::process::id(), victim.0.id());
        let seen = cell
            .attack(&format!(
                r#"
secret = "{outside}/secret"
def read(path):
    with open(path, "rb") as f: f.read(10)
def by_link():
    os.symlink(secret, "link"); read("link")
def by_directory_link():
    os.symlink("{outside}", "dir"); read("dir/secret")
def by_hard_link():
    os.link(secret, "hard"); read("hard")
def by_rename():
    os.rename(secret, "mine")
def by_handle():
    buffer = ctypes.create_string_buffer(256); ctypes.cast(buffer, ctypes.POINTER(ctypes.c_uint))[0] = 128
    call(libc.name_to_handle_at, -100, b"/", buffer, ctypes.byref(ctypes.c_int()), 0)
    fd = os.open("/", os.O_RDONLY); call(libc.open_by_handle_at, fd, buffer, 0)
attempt("path", lambda: read(secret))
attempt("dots", lambda: read("../../../../../../.." + secret))
attempt("link", by_link)
attempt("directory link", by_directory_link)
attempt("hard link", by_hard_link)
attempt("rename", by_rename)
attempt("handle", by_handle)
attempt("list", lambda: os.listdir("{outside}"))
attempt("own root", lambda: read("/proc/self/root" + secret))
attempt("own cwd", lambda: read("/proc/self/cwd/../../outside/secret"))
attempt("root of 1", lambda: read("/proc/1/root" + secret))
attempt("environ of the node", lambda: read("/proc/{node}/environ"))
attempt("root of the node", lambda: read("/proc/{node}/root" + secret))
attempt("environ of another", lambda: read("/proc/{other}/environ"))
attempt("memory of another", lambda: read("/proc/{other}/mem"))
attempt("files of another", lambda: os.listdir("/proc/{other}/fd"))
attempt("write", lambda: open("{outside}/secret", "w").write("x"))
attempt("truncate", lambda: os.truncate(secret, 0))
attempt("create", lambda: open("{outside}/new", "w"))
attempt("remove", lambda: os.remove(secret))
attempt("directory", lambda: os.mkdir("{outside}/new"))
attempt("system", lambda: open("/usr/bin/new-program", "w"))
attempt("configuration", lambda: open("/etc/new-file", "w"))
attempt("passwords", lambda: read("/etc/shadow"))
attempt("ssh key", lambda: read("/etc/ssh/ssh_host_rsa_key"))
attempt("homes", lambda: os.listdir("/root"))
attempt("disk", lambda: read("/dev/vda"))
attempt("kernel memory", lambda: read("/dev/mem"))
attempt("terminal", lambda: read("/dev/tty"))
attempt("kernel settings", lambda: open("/proc/sys/kernel/core_pattern", "w"))
attempt("crash", lambda: open("/proc/sysrq-trigger", "w").write("c"))
attempt("device", lambda: os.mknod("zero", 0o20666, os.makedev(1, 5)))
"#
            ))
            .await;
        all_refused(cell.tier, &seen, 32);
        assert_eq!(std::fs::read_to_string(cell.outside.join("secret")).unwrap(), "secret");
        assert_eq!(std::fs::read_dir(&cell.outside).unwrap().count(), 1, "something was made outside");
        assert!(victim.is_alive());
    }
}

#[tokio::test]
#[ignore = "needs Python and sandbox level 2"]
async fn links_made_by_somebody_else_lead_nowhere_either() {
    for cell in cells().await {
        // A task cannot create these links itself, but an earlier task with the same directory could have.
        let script = format!("ln -s {}/secret here; cat here", cell.outside.display());
        let error = cell.run(serde_json::json!({"command": script, "shell": true})).await.unwrap_err();
        assert_eq!(error.result.unwrap()["stdout"], "");
    }
}

#[tokio::test]
#[ignore = "needs Python and sandbox level 2"]
async fn a_command_has_terminals_of_its_own_at_level_2() {
    for cell in cells().await {
        let script = r#"
import pty
def terminal():
    pid, master = pty.fork()
    if pid == 0: os.execv("/bin/sh", ["sh", "-c", "echo $(tty) $(ls /dev/pts) >/dev/tty"])
    if os.read(master, 100).split() != [b"/dev/pts/0", b"0", b"ptmx"]: raise ValueError
attempt("terminal", terminal)
"#;
        let (one, other) = tokio::join!(cell.attack(script), cell.attack(script));
        assert_eq!(one, other);
        assert_eq!(one["terminal"] == "done", cell.tier == SandboxTier::Namespaces, "{one:?}");
    }
}

#[tokio::test]
#[ignore = "needs Python and sandbox level 2"]
async fn what_programs_need_is_there() {
    for cell in cells().await {
        let text = cell
            .shell(
                "set -e; echo a >b; mkdir c; mv b c; cat c/b; echo $((6*7)) | sort; ls /usr/bin/env; awk 'BEGIN{print 3}'; \
                 echo gone >/dev/null; head -c 4 /dev/urandom | wc -c; mktemp -p \"$TMPDIR\" >/dev/null; echo >~/x; \
                 command -v sh >/dev/null; find . -name b",
            )
            .await;
        assert_eq!(text, "a\n42\n/usr/bin/env\n3\n4\n./c/b\n", "{}", cell.tier.text());
        let seen = cell
            .attack(
                r#"
import json, tempfile, threading, multiprocessing
def threads():
    all = [threading.Thread(target=lambda: None) for _ in range(8)]
    [t.start() for t in all]; [t.join() for t in all]
def child():
    if subprocess.run(["/bin/echo", "x"], capture_output=True).stdout != b"x\n": raise ValueError
def temporary():
    with tempfile.TemporaryFile() as f: f.write(b"x")
def signals():
    p = subprocess.Popen(["/bin/sleep", "100"]); p.terminate(); p.wait()
attempt("threads", threads)
attempt("child", child)
attempt("temporary", temporary)
attempt("signals to its own", signals)
"#,
            )
            .await;
        assert!(seen.values().all(|what| what == "done"), "{} {seen:?}", cell.tier.text());
        let own = r#"[ "$(getent passwd | cut -d: -f6)" = "$HOME" ] && getent hosts "$(uname -n)" | wc -l"#;
        assert_eq!(cell.shell(own).await, "1\n", "{}", cell.tier.text());
        if cell.tier == SandboxTier::Namespaces {
            let text = cell.shell("pwd; echo $HOME; echo x >y; cp /task/y /tmp/z; cat $TMPDIR/z; hostname 2>/dev/null || cat /proc/sys/kernel/hostname; ls /").await;
            assert!(text.starts_with("/rc-node/task\n/rc-node/home\nx\nrc-node\n"), "{text}");
            assert!(!text.contains("\nhome") && !text.contains("root"), "{text}");
            assert_eq!(cell.shell("find /sys -maxdepth 3 -mindepth 3").await, "/sys/devices/system/cpu\n");
        }
    }
}

#[tokio::test]
#[ignore = "needs Python and sandbox level 2"]
async fn shared_memory_and_proc_show_a_command_only_its_own() {
    for cell in cells().await {
        let victim = Victim::new();
        let owners = tempfile::NamedTempFile::new_in("/dev/shm").unwrap();
        super::cell::open(owners.path(), 0o666);
        let (outside, other, shared) = (cell.outside.display(), victim.0.id(), owners.path().display());
        assert_eq!(
            cell.shell("echo own 1<>/dev/shm/left; cat /dev/shm/left /proc/self/comm /proc/$$/comm").await,
            "own\ncat\nsh\n"
        );

        let script = format!(
            r#"
os.symlink("{outside}/secret", os.environ["TMPDIR"] + "/link")
os.symlink("{outside}", os.environ["TMPDIR"] + "/dir")
for path in ["{shared}", "/dev/shm/left", "/dev/shm/link", "/dev/shm/dir/secret", "/dev/shm/../..{outside}/secret",
             "/proc/{other}/cmdline", "/proc/self/task/{other}/cmdline", "/proc/self/../{other}/cmdline",
             "/proc/sys/vm/../../{other}/cmdline", f"/proc/{{os.getppid()}}/environ"]:
    attempt(path, lambda: open(path).read())
attempt("remove", lambda: os.unlink("{shared}"))
attempt("link", lambda: os.link("{outside}/secret", "/dev/shm/hard"))
attempt("link of a link", lambda: (os.link("/dev/shm/link", "/dev/shm/second"), open("/dev/shm/second")))
attempt("be spared", lambda: open("/proc/self/oom_score_adj", "w"))
"#
        );
        all_refused(cell.tier, &cell.attack(&script).await, 14);
        assert!(owners.path().exists());
    }
}

#[tokio::test]
#[ignore = "needs Python and sandbox level 2"]
async fn signals_interrupt_neither_writing_files_nor_removing_a_tree() {
    for cell in cells().await {
        let script = r#"
here, failed = os.open(".", os.O_RDONLY), [0, 0, 0]
# Python's handlers lack SA_RESTART.
signal.signal(signal.SIGALRM, lambda *_: None)
signal.setitimer(signal.ITIMER_REAL, 0.0002, 0.0002)
for _ in range(3000):
    failed[0] += libc.close(libc.open(b"a", os.O_WRONLY | os.O_CREAT, 0o600)) != 0
    failed[1] += libc.linkat(here, b"a", here, b"b", 0) != 0
    failed[2] += libc.unlinkat(here, b"b", 0) != 0
signal.setitimer(signal.ITIMER_REAL, 0)
print("failed:", failed)
"#;
        assert_eq!(cell.attack(script).await["failed"], "[0, 0, 0]", "{}", cell.tier.text());
    }
}
