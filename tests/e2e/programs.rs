//! Real programs of the system do in the sandbox what they do outside.

use crate::trio::device;
use rc_rig::device::finish;
use rc_rig::{Prerequisite, require};
use std::process::Command;

/// Each program, and a script whose output must be the same in both places.
const PROGRAMS: [(&str, &str); 11] = [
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
    ("java", JAVA),
    ("node", NODE),
    ("git", GIT),
    (
        "make",
        r#"echo 'int puts(const char *); int main() { puts("built"); }' > a.c; echo 'all: a; ./a' > Makefile; make -j2 CC=gcc"#,
    ),
    ("pytest-3", PYTEST),
    ("python3", MULTIPROCESSING),
    ("script", "script -qec 'test -t 0 && stty rows 7 cols 9 && stty size' /dev/null"),
    (
        "sqlite3",
        "sqlite3 a.db 'pragma journal_mode = wal; create table t(n); insert into t values (1), (2); vacuum; select sum(n) from t'",
    ),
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
java -XX:TieredStopAtLevel=1 A.java"#;

const NODE: &str = r#"node -e '
const server = require("http").createServer((_, answer) => answer.end("served")).listen(0, "127.0.0.1", async () => {
    console.log(await (await fetch("http://127.0.0.1:" + server.address().port)).text());
    console.log(require("child_process").execSync("echo child") + "", require("os").cpus().length);
    process.exit();
})'"#;

const GIT: &str = "export GIT_AUTHOR_DATE=2020-01-01T00:00Z GIT_COMMITTER_DATE=2020-01-01T00:00Z
git init -qb main a; echo text > a/file; git -C a add file; git -C a -c user.name=A -c user.email=a@example.org commit -qm one
git clone -q file://$PWD/a b; git -C b gc -q; git -C b log --format='%H %s'";

const PYTEST: &str = r#"cat > test_server.py <<'END'
import http.server, mimetypes, pty, os, threading, urllib.request
def test_server(tmp_path):
    server = http.server.HTTPServer(("localhost", 0), http.server.SimpleHTTPRequestHandler)
    threading.Thread(target=server.serve_forever, daemon=True).start()
    assert b"test_server.py" in urllib.request.urlopen(f"http://localhost:{server.server_port}/").read()
    print(mimetypes.guess_type("a.flac"), os.isatty(pty.openpty()[1]))
END
pytest-3 -qs > report; sed 's/ in .*s$//' report"#;

const MULTIPROCESSING: &str = r#"cat > pool.py <<'END'
import multiprocessing
from multiprocessing.shared_memory import SharedMemory
if __name__ == "__main__":
    for method in ("fork", "spawn", "forkserver"):
        with multiprocessing.get_context(method).Pool(2) as pool:
            print(pool.map(abs, [-1, -2]))
    with multiprocessing.Manager() as manager:
        print(manager.dict(a=1))
    SharedMemory(create=True, size=1).unlink()
END
python3 pool.py"#;

#[test]
fn programs_give_the_same_output_as_outside() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let mut node = device(&dir, "attic", &["--allow", "command"]);
    node.start();
    // Only level 2 has a loopback.
    rc_rig::needs!(SandboxLevel(2, node.sandbox_level()));
    let mut wrong = Vec::new();
    for (program, script) in PROGRAMS {
        if !require(Prerequisite::Program(&format!("/usr/bin/{program}"))) {
            continue;
        }
        let home = tempfile::tempdir().expect("a temporary directory");
        let mut shell = Command::new("/bin/sh");
        shell.args(["-ec", script]).current_dir(&home).env_clear().env("HOME", home.path());
        shell.envs([("PATH", "/usr/bin:/bin"), ("LANG", "C.UTF-8")]);
        let outside = finish(shell, b"");
        assert!(outside.code == 0 && !outside.out.is_empty(), "{program}: {outside:?}");
        let inside = node.say(&["exec", "--env", "PATH=/usr/bin:/bin", "--", "sh", "-ec", script]);
        // Programs that miss their settings often only complain.
        let complaints = inside.err.lines().filter(|line| !line.starts_with("rc-node: not fetched")).count();
        if (inside.code, &inside.out, complaints) != (0, &outside.out, outside.err.lines().count()) {
            wrong.push(format!("{program}: {inside:?}\noutside: {outside:?}"));
        }
    }
    assert!(wrong.is_empty(), "{}", wrong.join("\n"));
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
