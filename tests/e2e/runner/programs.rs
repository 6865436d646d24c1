//! Real programs of the system do in the sandbox what they do outside.

use crate::trio::device;
use rc_rig::device::{CliOutput, Device, finish};
use std::process::Command;

/// A program, and a script whose output must be the same in both places. `.ci/systems` runs those in files, too.
type ProgramCase = (&'static str, &'static str);

const AT_EVERY_LEVEL: &[ProgramCase] = &[
    (
        "ffmpeg",
        "ffmpeg -v error -f lavfi -i testsrc=d=0.2:s=64x48 -vf drawtext=text=hi -threads 1 a.mp4; ffmpeg -v error -i a.mp4 -f md5 -",
    ),
    (
        "convert",
        "convert -size 90x30 xc:white -font DejaVu-Sans -annotate +5+20 Hello a.png; identify -format '%#' a.png",
    ),
    (
        "tesseract",
        "convert -size 300x60 xc:white -font DejaVu-Serif -pointsize 36 -annotate +10+40 'Hello 42' a.png; tesseract a.png -",
    ),
    ("node", include_str!("../../programs/node.sh")),
    ("git", include_str!("../../programs/git.sh")),
    ("python3", include_str!("../../programs/multiprocessing.sh")),
    ("python3", include_str!("../../programs/psutil.sh")),
    ("timeout", include_str!("../../programs/timeout.sh")),
    ("mktemp", include_str!("../../programs/mktemp.sh")),
    ("python3", FORK_SERVER),
    ("python3", READ_CHILD),
    ("sh", "ulimit -n 2048; ulimit -n"),
    // It collects the output with `tmpfile`.
    ("make", "echo 'all: ; echo collected' > Makefile; make -j2 --output-sync"),
    ("lscpu", "lscpu | grep '^Model name'"),
    ("python3", r#"python3 -c 'import socket; print(socket.gethostbyname("localhost"))'"#),
    (
        "make",
        r#"echo 'int puts(const char *); int main() { puts("built"); }' > a.c; echo 'all: a; ./a' > Makefile; make -j2 CC=gcc"#,
    ),
    (
        "sqlite3",
        "sqlite3 a.db 'pragma journal_mode = wal; create table t(n); insert into t values (1), (2); vacuum; select sum(n) from t'",
    ),
];

/// At level 1, these need `--allow-network`.
const WITH_A_LOOPBACK: &[ProgramCase] = &[
    ("java", JAVA),
    ("pytest-3", PYTEST),
    ("node", include_str!("../../programs/node-server.sh")),
    ("python3", include_str!("../../programs/jupyter.sh")),
];

const NOT_AT_LEVEL_1: &[ProgramCase] = &[
    ("python3", UNIX_SOCKETS),
    ("python3", "python3 -c 'import os, pty; print(os.isatty(pty.openpty()[1]))'"),
    ("script", "script -qec 'test -t 0 && stty rows 7 cols 9 && stty size' /dev/null"),
    ("ps", "ps -e >list; echo listed"),
    ("mktemp", "file=$(mktemp -p /var/tmp); rm $file; echo removed"),
    ("sh", "file=/dev/shm/rc-node-$$; echo a >$file; test -f $file; rm $file; echo removed"),
    ("mktemp", "file=$(mktemp -p /tmp); rm $file; echo removed"),
];

const JAVA: &str = r#"cat > A.java <<'END'
import java.net.*;
public class A {
    public static void main(String[] args) throws Exception {
        var server = new ServerSocket(0, 1, InetAddress.getByName("localhost"));
        new Socket("localhost", server.getLocalPort()).getOutputStream().write(42);
        System.out.println(server.accept().getInputStream().read() + " " + java.time.ZoneId.systemDefault());
        System.out.println(java.security.MessageDigest.getInstance("SHA-256").digest()[0]);
        java.io.File.createTempFile("any", null).delete();
    }
}
END
java -XX:TieredStopAtLevel=1 -Djava.io.tmpdir="${TMPDIR:-/tmp}" A.java"#;

const PYTEST: &str = r#"cat > test_server.py <<'END'
import http.server, mimetypes, threading, urllib.request
def test_server(tmp_path):
    server = http.server.HTTPServer(("localhost", 0), http.server.SimpleHTTPRequestHandler)
    threading.Thread(target=server.serve_forever, daemon=True).start()
    assert b"test_server.py" in urllib.request.urlopen(f"http://localhost:{server.server_port}/").read()
    print(mimetypes.guess_type("a.flac"))
END
pytest-3 -qs > report || { cat report; exit 1; }; sed 's/ in .*s$//' report"#;

/// The default since Python 3.14.
const FORK_SERVER: &str = r#"cat > pool.py <<'END'
import concurrent.futures, multiprocessing
def double(n): return 2 * n
if __name__ == "__main__":
    multiprocessing.set_start_method("forkserver")
    with multiprocessing.Pool(2) as pool, concurrent.futures.ProcessPoolExecutor(1) as executor:
        print(pool.map(double, [1, 2]), executor.submit(double, 3).result())
END
python3 pool.py"#;

/// As the ranks of MPICH exchange large messages.
const READ_CHILD: &str = r#"python3 -c 'import ctypes, os, signal
text = ctypes.create_string_buffer(b"sent")
child = os.fork() or signal.pause()
text.value, part = b"lost", (ctypes.c_size_t * 2)(ctypes.addressof(text), 4)
print(ctypes.CDLL(None).process_vm_readv(child, part, 1, part, 1, 0), text.value)
os.kill(child, 9)'"#;

const UNIX_SOCKETS: &str = r#"cat > pool.py <<'END'
import multiprocessing
if __name__ == "__main__":
    with multiprocessing.get_context("forkserver").Pool(2) as pool, multiprocessing.Manager() as manager:
        print(pool.map(abs, [-1, -2]), manager.dict(a=1))
END
python3 pool.py"#;

fn node_at(level: u8, dir: &tempfile::TempDir) -> (u8, Device) {
    let mut node = device(dir, &format!("level-{level}"), &["--allow", "command,network_access"]);
    node.prefix = rc_rig::sandbox_level::at_level(level);
    node.start();
    node.prefix.clear();

    rc_rig::needs!(SandboxLevel(level, node.sandbox_level()));
    assert_eq!(node.sandbox_level(), level);
    (level, node)
}

fn run_outside(script: &str) -> CliOutput {
    let home = tempfile::tempdir().expect("a temporary directory");
    let mut shell = Command::new("/bin/sh");
    shell.args(["-ec", script]).current_dir(&home).env_clear().env("HOME", home.path());
    shell.envs([("PATH", "/usr/bin:/bin"), ("LANG", "C.UTF-8")]);

    let outside = finish(shell, b"");
    assert!(outside.code == 0 && !outside.out.is_empty(), "{script}: {outside:?}");
    outside
}

fn run_inside(node: &Device, flags: &[&str], script: &str) -> CliOutput {
    node.say(&[&["exec", "--env=PATH=/usr/bin:/bin"], flags, &["--", "sh", "-ec", script]].concat())
}

/// Runs each case at each level. If there is a `remedy`, a flag or a step, a case fails at level 1 and names it.
fn compare(cases: &[ProgramCase], remedy: Option<&str>) {
    let has_modules = rc_rig::succeeds("cd /usr/lib/python3/dist-packages && ls -d ipykernel psutil");
    rc_rig::needs!(Python, Found("python3-ipykernel and python3-psutil", has_modules));
    let dir = tempfile::tempdir().expect("a temporary directory");
    let nodes: Vec<_> = (0..=2).map(|level| node_at(level, &dir)).collect();

    let mut wrong = Vec::new();
    for (program, script) in cases {
        rc_rig::needs!(Program(&format!("/usr/bin/{program}")));
        let outside = run_outside(script);
        for (level, node) in &nodes {
            let mut inside = run_inside(node, &[], script);
            if let (1, Some(remedy)) = (level, remedy) {
                if inside.code == 0 || !inside.err.contains("the sandbox") || !inside.err.contains(remedy) {
                    wrong.push(format!("{program} does not name {remedy}: {inside:?}"));
                }
                if !remedy.starts_with("--") {
                    continue;
                }
                inside = run_inside(node, &[remedy], script);
            }

            // Programs that miss their settings often only complain.
            let complaints = inside.err.lines().filter(|line| !line.starts_with("rc-node: not fetched")).count();
            if (inside.code, &inside.out, complaints) != (0, &outside.out, outside.err.lines().count()) {
                wrong.push(format!("{program} at level {level}: {inside:?}\noutside: {outside:?}"));
            }
        }
    }
    assert!(wrong.is_empty(), "{}", wrong.join("\n"));
}

#[test]
#[ignore = "needs Python, the programs that it runs and sandbox level 2"]
fn what_level_1_refuses_names_level_2() {
    compare(NOT_AT_LEVEL_1, Some("level 2"));
}

#[test]
fn a_command_knows_its_device_and_its_cores() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let mut node = device(&dir, "attic", &["--allow", "command"]);
    node.start();
    let cores = node.json(&["peers"])[0]["cpu_cores"].as_f64().expect("a number");
    assert_eq!(node.say(&["exec", "--", "sh", "-c", "echo $RC_DEVICE $RC_CORES"]).out, format!("attic {cores}\n"));
}

#[test]
fn a_job_leaves_a_device_whose_cpu_is_too_old() {
    let trio = crate::trio::Trio::start(&["--allow", "command", "--max-concurrent-tasks", "1"]);
    let attic = &trio.nodes[0];
    let line = "[ $RC_DEVICE = barn ] || kill -ILL $$";
    let said =
        attic.say(&["batch", "submit", "--array", "1-12", "--max-retries", "0", "--wait", "--", "sh", "-c", line]);
    assert_eq!(said.code, 0, "{said:?}");

    let said = attic.say(&["exec", "--only-device", "attic", "--", "sh", "-c", line]);
    assert!(said.code == 132 && said.err.contains("CPU lacks an instruction"), "{said:?}");
}

#[test]
#[ignore = "needs Python"]
fn the_output_of_python_appears_while_it_runs() {
    rc_rig::needs!(Python);
    let dir = tempfile::tempdir().expect("a temporary directory");
    let mut node = device(&dir, "attic", &["--allow", "command"]);
    node.start();

    let task =
        node.say(&["exec", "-d", "--", "/usr/bin/python3", "-c", "import time; print('epoch 1'); time.sleep(900)"]).out;
    rc_rig::wait::until("logs has the line", crate::trio::PATIENCE, || {
        let said = node.say(&["logs", task.trim()]);
        if said.out == "epoch 1\n" { Ok(()) } else { Err(format!("{said:?}")) }
    });
}

#[test]
fn a_command_cannot_pretend_to_change_its_device() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let bin = tempfile::tempdir().expect("a temporary directory");
    let path = bin.path().to_str().expect("UTF-8");
    let mut node = device(&dir, "attic", &["--allow", "command", "--software", path]);
    assert!(rc_rig::succeeds(&format!("chmod 755 '{path}' && install '{}' '{path}/rc-node'", node.program.display())));
    node.start();

    let inside = |line: &str| node.say(&["exec", "--all", "--", "sh", "-c", &format!("'{path}/rc-node' {line}")]);
    for line in ["config set tags fast", "policy pause", "name barn"] {
        let said = inside(line);
        assert!(said.code != 0 && said.err.contains("on the device itself"), "{said:?}");
    }
    assert_eq!(inside("config --config own.toml set tags fast").code, 0);
}

#[test]
#[ignore = "needs Python and sandbox level 2"]
fn a_script_that_does_without_tmp_succeeds_at_level_1() {
    rc_rig::needs!(Python);
    let dir = tempfile::tempdir().expect("a temporary directory");
    let (_, node) = node_at(1, &dir);
    let said = run_inside(&node, &[], "mktemp -p /tmp || mktemp");
    assert!(said.code == 0 && said.err.contains("Permission denied"), "{said:?}");
}

mod slow {
    use super::*;

    #[test]
    #[ignore = "needs Python, the programs that it runs and sandbox level 2"]
    fn servers_do_so_too_but_need_the_network_at_level_1() {
        compare(WITH_A_LOOPBACK, Some("--allow-network"));
    }

    #[test]
    #[ignore = "needs Python, the programs that it runs and sandbox level 2"]
    fn programs_give_the_same_output_as_outside() {
        compare(AT_EVERY_LEVEL, None);
    }
}
