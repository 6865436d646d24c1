//! The processes of tasks end when their node is killed: the kernel ends them, because no other process can.
#![cfg(any(target_os = "linux", target_os = "android"))]

use std::io::{BufRead, BufReader};
use std::path::Path;
use std::process::{Command, Stdio};
use std::time::{Duration, Instant};

use rc_node_sandbox::{PlainLauncher, ProcessLauncher, ProcessLimits, ProgramSpec};

const ROLE: &str = "RC_NODE_TEST_ROLE";

#[test]
fn a_killed_node_takes_its_processes_along_but_a_thread_that_ends_does_not() {
    let mut node = Command::new(std::env::current_exe().unwrap())
        .args(["--ignored", "--exact", "orphans::child_process::a_process_with_a_child", "--nocapture"])
        .env(ROLE, "node")
        .stdout(Stdio::piped())
        .spawn()
        .unwrap();
    let lines = BufReader::new(node.stdout.take().unwrap()).lines();
    let pid = lines.map(Result::unwrap).find_map(|line| line.strip_prefix("child ").map(str::to_owned)).unwrap();
    // A zombie counts as gone.
    let stat = || std::fs::read_to_string(Path::new("/proc").join(&pid).join("stat")).unwrap_or_default();
    let alive = || !stat().is_empty() && !stat().contains(") Z ");
    assert!(alive(), "the thread that asked for it is gone");
    node.kill().unwrap();
    node.wait().unwrap();
    let begin = Instant::now();
    while alive() {
        assert!(begin.elapsed().as_secs() < 60, "process {pid} outlived its node");
        std::thread::sleep(Duration::from_millis(5));
    }
}

mod child_process {
    use super::*;

    /// Not a test: the process that the test above kills. It starts a program from a runtime thread that ends right away,
    /// prints the program's process id, and waits.
    #[test]
    #[ignore = "run by the test below as a separate process"]
    fn a_process_with_a_child() {
        if std::env::var_os(ROLE).is_none() {
            return;
        }
        let launcher = PlainLauncher::new().unwrap();
        let program = ProgramSpec {
            program: "/bin/sleep".into(),
            args: vec!["1000".into()],
            env: Vec::new(),
            cwd: "/".into(),
            stdin: false,
            limits: ProcessLimits::default(),
        };
        let started = std::thread::spawn(move || {
            let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
            let process = runtime.block_on(launcher.launch(program)).unwrap();
            (launcher, process, runtime)
        });
        let (_launcher, process, _runtime) = started.join().unwrap();
        println!("\nchild {}", process.id());
        loop {
            std::thread::park();
        }
    }
}
