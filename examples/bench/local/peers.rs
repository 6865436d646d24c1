//! Runs the jobs of the benchmark `local` in two other ways, on new hosts with the same link:
//!
//! - `--with apt:`. Only the laptop reaches Debian's packages, by a way that is not limited.
//! - Outrun from PyPI, which also fetches files when they are opened. It needs `sshd`, FUSE 3, and root on the worker.

use super::jobs::LocalJob;
use super::{LAPTOP, WORKER, exec_on, median_run, new_lan};
use crate::BenchResult;
use crate::emulation::output_of;
use crate::host::Host;
use crate::lan::Lan;
use crate::testbed::proxy::connect_first_host;
use rustix::process::Signal;

const OUTRUN: &str = "outrun==1.1.0";
/// The connection is opened before the first run and reused, like that of two nodes.
const SSH_CONFIG: &str = "User root\nPort 2222\nStrictHostKeyChecking no\nLogLevel ERROR\nControlMaster auto\n\
    ControlPath /tmp/%h\nControlPersist 900\n";
/// Outrun refuses to start unless `lsmod` lists FUSE, which fails on a kernel that has FUSE built in.
const FAKE_LSMOD: &str = r"printf '#!/bin/sh\necho fuse\n' > /usr/local/bin/lsmod; chmod +x /usr/local/bin/lsmod";

pub(super) fn measure_apt(job: &LocalJob, runs: usize) -> BenchResult<()> {
    let mut lan = new_lan(2);
    let mut proxy = connect_first_host(&mut lan);
    job.hide_programs(&lan.hosts[WORKER]);
    lan.start_cluster(|_| vec!["--allow=command,software".to_owned()]);

    let flags = Vec::from_iter(job.packages.iter().map(|package| format!("--with apt:{package}")));
    measure(job, "apt", &lan.hosts[LAPTOP], &exec_on(WORKER, &flags.join(" ")), runs);

    drop(proxy.stdin.take());
    proxy.wait()?;
    Ok(())
}

pub(super) fn measure_outrun(job: &LocalJob, runs: usize) -> BenchResult<()> {
    rc_rig::needs!(Program("ssh"), Program("fusermount3"), Found("sshd", rc_rig::succeeds("test -x /usr/sbin/sshd")));

    // The worker keeps its programs, because Outrun itself needs Python. The command sees none of them.
    let hosts = SshHosts(new_lan(2));
    let lan = &hosts.0;
    let venv = lan.shared().join("outrun").display().to_string();
    output_of(&format!("umask 022; /usr/bin/python3 -m venv {venv} && {venv}/bin/pip install -q {OUTRUN}"))?;
    for host in &lan.hosts {
        host.run_as_root(&format!("ln -s {venv}/bin/outrun /usr/local/bin"));
    }
    lan.hosts[WORKER].run_as_root(FAKE_LSMOD);

    hosts.connect();
    measure(job, "outrun", &lan.hosts[LAPTOP], &format!("outrun {}", lan.net.address(WORKER)), runs);
    Ok(())
}

fn measure(job: &LocalJob, peer: &str, laptop: &Host, prefix: &str, runs: usize) {
    job.prepare(laptop);
    job.time(laptop, prefix).report(job, &format!("{peer}_cold"));
    median_run(runs, || job.time(laptop, prefix)).report(job, &format!("{peer}_warm"));
}

/// Hosts whose processes end when this is dropped.
struct SshHosts(Lan);

impl SshHosts {
    /// Logs the laptop's user in as root on the worker.
    fn connect(&self) {
        let laptop = &self.0.hosts[LAPTOP];
        let address = self.0.net.address(WORKER);
        let key = laptop.run("ssh-keygen -q -N '' -t ed25519 -f ~/.ssh/id_ed25519; cat ~/.ssh/id_ed25519.pub");
        laptop.write(".ssh/config", SSH_CONFIG);

        // Both `/root` and this `/run` belong to the host alone.
        self.0.hosts[WORKER].run_as_root(&format!(
            "mount -t tmpfs -o mode=755 tmpfs /run; mkdir /run/sshd; cd /root; chmod 700 .
            mkdir .ssh; echo '{key}' > .ssh/authorized_keys; ssh-keygen -q -N '' -t ed25519 -f host
            /usr/sbin/sshd -f /dev/null -h /root/host -o ListenAddress={address}:2222"
        ));
        laptop.run(&format!("ssh -o ConnectionAttempts=10 {address} true"));
    }
}

impl Drop for SshHosts {
    fn drop(&mut self) {
        for host in [LAPTOP, WORKER] {
            self.0.net.signal(host, Signal::KILL);
        }
    }
}
