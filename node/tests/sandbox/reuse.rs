//! At level 2, programs follow each other in one set of namespaces, a cell. None finds anything of an earlier one.

use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

use super::cell::{SandboxRig, attack, cells, eventually, open, token};
use rc_node_runner::handlers::command::CommandGrants;
use rc_node_sandbox::{AccessPolicy, LaunchError, ProcessLimits, ProgramSpec, SandboxTier, SandboxedProcess};
use tokio::io::{AsyncReadExt, AsyncWriteExt};

/// Prints everything in which an earlier program could show.
const LOOK: &str = r#"
import resource
read = lambda path: open(path).read() if os.path.exists(path) else None
for path in ["/task", "/tmp", "/dev/shm", "/dev/pts"]:
    print(path, [(name, oct(os.stat(f"{path}/{name}").st_mode)) for name in os.listdir(path)], oct(os.stat(path).st_mode))
print([(top, files) for top, _, files in os.walk("/tmp/")])
print(len([name for name in os.listdir("/proc") if name.isdigit()]), read("/proc/sys/kernel/ns_last_pid"))
for name in "sysvipc/shm sysvipc/sem sysvipc/msg net/tcp net/tcp6 net/udp net/unix net/dev net/snmp net/snmp6".split():
    print(read("/proc/" + name))
print(libc.mq_open(b"/left", os.O_RDONLY), read("/proc/self/limits"), os.nice(0), os.sched_getaffinity(0))
print(os.sched_getscheduler(0), [line.split()[4:6] for line in sorted(open("/proc/self/mountinfo"), key=lambda line: line.split()[4])])
"#;

/// Leaves what a cell removes or refuses.
const LITTER: &str = r#"
import resource
for path in ["/task/a", "/tmp/b", "/dev/shm/c"]: open(path, "w").write("left")
os.chmod("/task", 0o755)
call(libc.shmget, 7, 4096, 0o1666); call(libc.semget, 7, 1, 0o1666); call(libc.msgget, 7, 0o1666)
libc.mq_open(b"/left", os.O_CREAT | os.O_RDWR, 0o666, None)
subprocess.Popen(["sleep", "1000"], start_new_session=True)
attempt("terminals", lambda: os.chmod("/dev/pts/ptmx", 0))
attempt("limits", lambda: resource.prlimit(1, resource.RLIMIT_CPU, (50, 50)))
attempt("priority", lambda: os.setpriority(os.PRIO_PROCESS, 1, 19))
attempt("priority of all", lambda: os.setpriority(os.PRIO_USER, 0, 19))
attempt("processors", lambda: os.sched_setaffinity(1, [min(os.sched_getaffinity(0))]))
attempt("scheduling", lambda: os.sched_setscheduler(1, os.SCHED_IDLE, os.sched_param(0)))
attempt("stop", lambda: os.kill(1, signal.SIGSTOP))
os.openpty(); socket.socketpair()
"#;

struct ReuseRig {
    cell: SandboxRig,
    read: Vec<PathBuf>,
    network: bool,
}

impl ReuseRig {
    async fn new() -> Self {
        let release = std::fs::read_to_string("/proc/sys/kernel/osrelease").expect("Linux has it");
        let version: Vec<u32> = release.split(['.', '-']).map_while(|number| number.parse().ok()).collect();
        rc_rig::needs!(Python, Found("Linux 5.8", version[..] >= [5, 8][..]));
        let cell = SandboxRig::new(SandboxTier::Namespaces, CommandGrants::default()).await;
        Self { cell, read: Vec::new(), network: false }
    }

    async fn launch(&self, argv: &[&str], cwd: &str) -> Result<SandboxedProcess, LaunchError> {
        let work = self.cell.shelter.work_root().join(token());
        std::fs::create_dir(&work).expect("a directory");
        open(&work, 0o700);
        std::os::unix::fs::chown(&work, self.cell.shelter.other_user().map(|user| user.uid), None).expect("its owner");
        let program = ProgramSpec {
            program: argv[0].into(),
            args: argv[1..].iter().map(Into::into).collect(),
            env: Vec::new(),
            cwd: cwd.into(),
            stdin: true,
            limits: ProcessLimits::default(),
        };
        let (network, read) = (self.network, self.read.clone());
        let hold = AccessPolicy { work, network, read, write: Vec::new(), processes_max: 64, groups: Vec::new() };
        self.cell.shelter.launch(program, &hold).await
    }

    async fn start(&self, line: &str) -> SandboxedProcess {
        self.launch(&["sh", "-c", line], "").await.expect("it starts")
    }

    /// Returns the process id of the cell, and the output.
    async fn shell(&self, line: &str) -> (i32, String) {
        finish(self.start(line).await).await
    }

    async fn python(&self, script: &str) -> (i32, String) {
        let argv: Vec<String> = serde_json::from_value(attack(script)["argv"].take()).expect("words");
        let argv: Vec<_> = argv.iter().map(String::as_str).collect();
        finish(self.launch(&argv, "").await.expect("it starts")).await
    }

    /// Runs a line until two runs share a cell, and returns its output. Any new mount on the machine ends a cell.
    async fn settled(&self, line: &str) -> String {
        eventually("a cell is used again", async || self.shell(line).await.0 == self.shell(line).await.0).await;
        self.shell(line).await.1
    }
}

async fn finish(mut process: SandboxedProcess) -> (i32, String) {
    let (mut stdout, mut stderr) = (String::new(), String::new());
    drop(process.stdin.take());
    process.stdout.take().expect("a pipe").read_to_string(&mut stdout).await.expect("text");
    process.stderr.take().expect("a pipe").read_to_string(&mut stderr).await.expect("text");
    assert_eq!(process.wait().await.expect("it ends").code(), 0, "{stdout}{stderr}");
    (process.id(), stdout)
}

#[tokio::test]
#[ignore = "needs Python and sandbox level 2"]
async fn the_next_program_in_a_cell_finds_nothing_of_the_last() {
    let rig = ReuseRig::new().await;
    let (_, untouched) = rig.python(LOOK).await;
    eventually("both run in one cell", async || {
        let ((first, _), (second, seen)) = (rig.python(LITTER).await, rig.python(LOOK).await);
        assert_eq!(seen, untouched);
        first == second
    })
    .await;
}

#[tokio::test]
#[ignore = "needs Python and sandbox level 2"]
async fn an_empty_standard_input_is_not_shared() {
    for cell in cells().await {
        for _ in 0..2 {
            let seen = cell.attack("print(f'blocks: {os.get_blocking(0)}'); os.set_blocking(0, False)").await;
            assert_eq!(seen["blocks"], "True");
        }
    }
}

#[tokio::test]
#[ignore = "needs Python and sandbox level 2"]
async fn traces_in_the_loopback_or_a_terminal_reach_no_later_program() {
    let mut rig = ReuseRig::new().await;
    // Sockets that are on their way through each other stay open until the kernel looks for such cycles.
    let cycle = "a, b = socket.socketpair(); a.bind('\\0left'); socket.send_fds(a, [b'x'], [a.fileno(), b.fileno()";
    let (_, untouched) = rig.python(LOOK).await;
    for script in [
        "s = socket.create_server(('127.0.0.1', 4000)); socket.create_connection(('127.0.0.1', 4000)); s.accept()",
        "socket.socket(socket.AF_INET, socket.SOCK_DGRAM).sendto(b'x', ('127.0.0.1', 4000))",
        &format!("{cycle}])"),
    ] {
        rig.python(script).await;
        assert_eq!(rig.python(LOOK).await.1, untouched, "{script}");
    }
    rig.network = true;
    rig.python(&format!("{}, *os.openpty()])", cycle.replace("a.bind('\\0left'); ", ""))).await;
    assert_eq!(rig.shell("ls /dev/pts").await.1, "ptmx\n");
}

#[tokio::test]
#[ignore = "needs Python and sandbox level 2"]
async fn tmp_is_writable_and_private_although_a_path_below_it_is_granted() {
    let mut rig = ReuseRig::new().await;
    let dir = tempfile::tempdir_in("/tmp").unwrap();
    let granted = dir.path().join("granted");
    std::fs::create_dir(&granted).unwrap();
    open(dir.path(), 0o755);
    open(&granted, 0o777);
    rig.read = vec![granted.clone()];
    let (look, dir) = ("find /tmp /task -printf '%p %m\\n'", dir.path().display());
    let untouched = rig.settled(look).await;
    for line in ["echo x >/tmp/a", &format!("echo x >{dir}/a"), &format!("mv {dir} /tmp/moved"), "chmod 777 /tmp"] {
        rig.shell(line).await;
        assert_eq!(rig.shell(look).await.1, untouched, "{line}");
    }
    assert_eq!(rig.shell(&format!("touch {dir}/granted/a || echo refused")).await.1, "refused\n");
    assert_eq!(granted.parent().unwrap().read_dir().unwrap().count(), 1);
}

#[tokio::test]
#[ignore = "needs Python and sandbox level 2"]
async fn a_program_gets_its_own_grants_as_they_are_now() {
    let mut rig = ReuseRig::new().await;
    let (file, other) = (rig.cell.outside.join("secret"), rig.cell.outside.join("other"));
    let line = format!("cat {} || echo hidden", file.display());
    rig.read = vec![file.clone()];
    assert_eq!(rig.settled(&line).await, "secret");
    std::fs::write(&other, "replaced").unwrap();
    open(&other, 0o644);
    std::fs::rename(&other, &file).unwrap();
    assert_eq!(rig.shell(&line).await.1, "replaced");
    rig.read.clear();
    assert_eq!(rig.shell(&line).await.1, "hidden\n");
}

#[tokio::test]
#[ignore = "needs root, Python and sandbox level 2"]
async fn changes_of_the_device_reach_the_next_program() {
    const INSIDE: &str = "RC_NODE_TEST_OWN_MOUNTS";
    if std::env::var_os(INSIDE).is_none() {
        rc_rig::needs!(Root, Python);
        let mut run = Command::new("unshare");
        run.arg("-m").arg(std::env::current_exe().unwrap()).env(INSIDE, "1");
        let output =
            run.args(["--ignored", "--exact", "reuse::changes_of_the_device_reach_the_next_program"]).output().unwrap();
        let text = String::from_utf8_lossy(&output.stdout);
        assert!(text.contains(" 1 passed"), "{text}");
        return;
    }
    let change = |line: &str| assert!(Command::new("sh").args(["-ec", line]).status().unwrap().success(), "{line}");
    change("for dir in /etc /opt /var; do mount -t tmpfs -o mode=755 none $dir; done; mkdir /opt/disk");
    let mut rig = ReuseRig::new().await;
    rig.network = true;
    for (line, file) in [
        ("mkdir /etc/java-99; echo 1 >/etc/java-99/new", "/etc/java-99/new"),
        ("mkdir -p /var/cache/fontconfig; echo 1 >/var/cache/fontconfig/new", "/var/cache/fontconfig/new"),
        ("echo 1 >/etc/resolv.conf", "/etc/resolv.conf"),
        ("echo 2 >/etc/new; mv /etc/new /etc/resolv.conf", "/etc/resolv.conf"),
        ("mkdir /var/run; echo 3 >/var/run/stub; ln -sf /var/run/stub /etc/resolv.conf", "/etc/resolv.conf"),
        ("echo 4 >/var/run/new; mv /var/run/new /var/run/stub", "/etc/resolv.conf"),
        ("mount -t tmpfs none /opt/disk; echo 1 >/opt/disk/new", "/opt/disk/new"),
    ] {
        rig.settled("true").await;
        change(&format!("umask 022; {line}"));
        assert_eq!(rig.shell(&format!("cat {file}")).await.1, std::fs::read_to_string(file).unwrap(), "{line}");
    }
    // A cell that waits would keep the disk busy.
    let (waiting, _) = rig.shell("true").await;
    change("umount /opt/disk");
    eventually("the cell ends", async || !is_alive(waiting)).await;
}

fn is_alive(pid: i32) -> bool {
    Path::new(&format!("/proc/{pid}")).exists()
}

#[tokio::test]
#[ignore = "needs Python and sandbox level 2"]
async fn usage_and_signals_of_one_program_do_not_reach_the_next() {
    let rig = ReuseRig::new().await;
    let burn = "import time\nheld = b'x' * (64 << 20)\nwhile time.process_time() < 0.3: pass";
    eventually("both run in one cell", async || {
        let mut first = rig.launch(&["/usr/bin/python3", "-c", burn], "").await.unwrap();
        let (suspend, used) = (first.suspender(), first.wait().await.unwrap().usage);
        assert!(used.cpu_micros >= Some(290_000) && used.memory_bytes_max > Some(64 << 20), "{used:?}");
        let cell = first.id();
        drop(first);
        let mut second = rig.start("read line").await;
        assert!(second.usage_sampler()().unwrap().cpu_micros < 200_000);
        assert!(suspend(true));
        second.stdin.take().unwrap().write_all(b"\n").await.unwrap();
        let end = tokio::time::timeout(Duration::from_secs(60), second.wait()).await.expect("it is not suspended");
        let used = end.unwrap().usage;
        assert!(used.cpu_micros < Some(200_000) && used.memory_bytes_max < Some(64 << 20), "{used:?}");
        second.id() == cell
    })
    .await;
}

#[tokio::test]
#[ignore = "needs Python and sandbox level 2"]
async fn one_cell_at_most_waits_for_long_and_a_dead_one_is_replaced() {
    let rig = ReuseRig::new().await;
    let mut cells = Vec::new();
    for process in [rig.start("cat").await, rig.start("cat").await, rig.start("cat").await] {
        cells.push(finish(process).await.0);
    }
    eventually("the others end", async || cells.iter().filter(|pid| is_alive(**pid)).count() <= 1).await;
    let (waiting, _) = rig.shell("true").await;
    rc_rig::signals::send("KILL", waiting);
    assert_eq!(rig.shell("echo x >>once; cat once").await.1, "x\n");
}

#[tokio::test]
#[ignore = "needs Python and sandbox level 2"]
async fn no_open_file_of_the_cell_serves_as_a_working_directory() {
    let rig = ReuseRig::new().await;
    for cwd in (3..24).flat_map(|number| [format!("/proc/self/fd/{number}"), format!("/proc/1/fd/{number}")]) {
        let launched = rig.launch(&["true"], &cwd).await;
        assert!(matches!(launched, Err(LaunchError::Directory(_))), "{cwd}: {launched:?}");
    }
}
