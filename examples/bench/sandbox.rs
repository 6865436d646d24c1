//! Measures the cost of sandboxing: starts the same small program without a sandbox, behind filters, and in namespaces.
//! Prints the mean, median and 99th percentile of the time from the request to the program's end, with its output read.
//!
//! `sandbox [ROUNDS]`; run it both as root and as an ordinary user.

use super::{BenchArgs, BenchResult};

#[cfg(not(target_os = "linux"))]
pub(crate) fn run(_: BenchArgs) -> BenchResult<()> {
    Err("this benchmark needs Linux".into())
}

#[cfg(target_os = "linux")]
pub(crate) fn run(mut args: BenchArgs) -> BenchResult<()> {
    linux::run(args.next().map_or(Ok(1000), |rounds| rounds.parse())?);
    Ok(())
}

#[cfg(target_os = "linux")]
mod linux {
    use rc_node_sandbox::{
        AccessPolicy, ProcessLimits, ProgramSpec, Sandbox, SandboxConfig, SandboxTier, SandboxedProcess, own_executable,
    };
    use std::path::{Path, PathBuf};
    use std::time::{Duration, Instant};
    use tokio::io::AsyncReadExt;

    #[tokio::main]
    pub(super) async fn run(rounds: usize) {
        let dir = std::env::temp_dir().join(format!("rc-node-bench-{}", std::process::id()));
        make_dir(&dir, 0o711);
        println!("/bin/true, {rounds} runs in sequence, microseconds");
        println!("{:<22} {:>8} {:>8} {:>8}", "", "mean", "p50", "p99");

        let mut plain = Vec::new();
        for _ in 0..rounds {
            let begin = Instant::now();
            let output = tokio::process::Command::new("/bin/true").env_clear().output().await.expect("it starts");
            assert!(output.status.success());
            plain.push(begin.elapsed());
        }
        let plain_mean = report("plain spawn", plain);

        for tier in [SandboxTier::Limits, SandboxTier::Filters, SandboxTier::Namespaces] {
            let program = own_executable().expect("it is known");
            let config = SandboxConfig { program, work_root: dir.clone(), tier_max: tier };
            let sandbox = Sandbox::new(config).await.expect("a thread");
            if sandbox.tier() != tier {
                println!("{:<22} not available: {:?}", tier.text(), sandbox.shortfalls());
                continue;
            }

            let work = dir.join(format!("work-{}", tier as u8));
            make_dir(&work, 0o700);
            give_to_task_user(&work);
            let mut times = Vec::new();
            for _ in 0..rounds {
                times.push(time_launch(&sandbox, &work).await);
            }
            let mean = report(tier.text(), times);
            println!("{:<22} {:>8}", "  more than plain", mean.saturating_sub(plain_mean).as_micros());
        }

        let _ = std::fs::remove_dir_all(dir);
    }

    async fn time_launch(sandbox: &Sandbox, work: &Path) -> Duration {
        let begin = Instant::now();
        let program = ProgramSpec {
            program: "/bin/true".into(),
            args: Vec::new(),
            env: vec![("PATH".into(), "/usr/bin:/bin".into())],
            cwd: PathBuf::new(),
            stdin: false,
            limits: ProcessLimits { file_bytes: Some(100_000_000), open_files: Some(256), ..ProcessLimits::default() },
        };
        let policy = AccessPolicy {
            work: work.to_owned(),
            network: false,
            read: Vec::new(),
            write: Vec::new(),
            processes_max: 64,
            groups: Vec::new(),
        };

        let mut process = sandbox.launch(program, &policy).await.expect("it starts");
        drain(&mut process).await;
        let exit = process.wait().await.expect("it ends");
        assert_eq!(exit.code(), 0);
        begin.elapsed()
    }

    async fn drain(process: &mut SandboxedProcess) {
        let mut bytes = Vec::new();
        if let Some(mut pipe) = process.stdout.take() {
            let _ = pipe.read_to_end(&mut bytes).await;
        }
        if let Some(mut pipe) = process.stderr.take() {
            let _ = pipe.read_to_end(&mut bytes).await;
        }
    }

    fn report(name: &str, mut times: Vec<Duration>) -> Duration {
        times.sort_unstable();
        let mean = times.iter().sum::<Duration>() / u32::try_from(times.len().max(1)).unwrap_or(u32::MAX);
        let at = |percent: usize| times.get(times.len() * percent / 100).copied().unwrap_or_default().as_micros();
        println!("{name:<22} {:>8} {:>8} {:>8}", mean.as_micros(), at(50), at(99));
        mean
    }

    fn make_dir(path: &Path, mode: u32) {
        use std::os::unix::fs::PermissionsExt;
        std::fs::create_dir_all(path).expect("a directory");
        std::fs::set_permissions(path, std::fs::Permissions::from_mode(mode)).expect("its mode");
    }

    fn give_to_task_user(path: &Path) {
        let user = rc_node_sandbox::task_user();
        std::os::unix::fs::chown(path, Some(user.uid), Some(user.gid)).expect("its owner");
    }
}
